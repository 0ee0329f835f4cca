//! Splits a list that is held in memory into pages.

use maud::{Html, html};

use crate::dashboard::format::format_number;
use crate::dashboard::view::View;

const PAGE_SIZE: usize = 100;

/// Returns the page of `items` that the `page` parameter selects, and the pagination links if there
/// is more than one page.
///
/// `params` are the other parameters of those links. `noun` is the plural name of the items.
pub(super) fn paginate<'a, T>(
    view: &View<'_>,
    params: &[(&str, &str)],
    noun: &str,
    items: &'a [T],
) -> (&'a [T], Html) {
    let last_page = items.len().div_ceil(PAGE_SIZE).max(1);
    let requested = view.params.get_parsed::<usize>("page");
    let current_page = requested.unwrap_or(1).clamp(1, last_page);
    let button = |label: &str, rel: &str, page: usize| {
        let page = page.to_string();
        let link = view.link(params.iter().copied().chain([("page", page.as_str())]));
        html! { a.button href=(link) rel=(rel) { (label) } }
    };
    let navigation = html! {
        @if last_page > 1 {
            nav.pages aria-label="Pagination" {
                span.soft {
                    "Page " (current_page) " of " (last_page)
                    " (" (format_number(items.len() as u64)) " " (noun) ")"
                }
                @if current_page > 1 { (button("Previous", "prev", current_page - 1)) }
                @if current_page < last_page { (button("Next", "next", current_page + 1)) }
            }
        }
    };
    let page = items.chunks(PAGE_SIZE).nth(current_page - 1);
    (page.unwrap_or_default(), navigation)
}
