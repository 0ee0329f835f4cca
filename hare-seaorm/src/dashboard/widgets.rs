//! Small HTML elements that several pages use.

use maud::{Html, html};

use super::params::{quote_if_needed, quote_marker};

/// Renders a link that is styled as a button.
pub(super) fn link_button(label: &str, link: &str) -> Html {
    html! { a.button href=(link) { (label) } }
}

/// Renders a link in a navigation bar. `aria_current` is the value of the `aria-current` attribute.
/// Pass `Some` only if the link leads to the current page or selection.
pub(super) fn nav_link(label: &str, link: &str, aria_current: Option<&str>) -> Html {
    html! { a href=(link) aria-current=[aria_current] { (label) } }
}

/// Wraps the `<li>` elements of `alerts` in a list. Returns `None` if there are none.
pub(super) fn alert_list(alerts: Html) -> Option<Html> {
    let is_empty = alerts.clone().into_string().is_empty();
    (!is_empty).then(|| html! { ul.needs { (alerts) } })
}

/// A text input that submits its value unchanged unless the user edits it.
#[derive(Default)]
pub(super) struct TextInput<'a> {
    pub(super) name: &'a str,
    pub(super) placeholder: Option<&'a str>,
    pub(super) size: Option<u8>,
    pub(super) is_search: bool,
    pub(super) is_required: bool,
}

impl TextInput<'_> {
    /// A value with control characters or surrounding whitespace is shown as a JSON string. A
    /// hidden input marks it as encoded, so the server decodes it.
    pub(super) fn render(&self, value: Option<&str>) -> Html {
        let value = value.unwrap_or_default();
        html! {
            input name=(self.name) value=(quote_if_needed(value))
                type=[self.is_search.then_some("search")] placeholder=[self.placeholder]
                size=[self.size] autocapitalize="none" required[self.is_required];
            @if let Some((marker, name)) = quote_marker(self.name, value) {
                input type="hidden" name=(marker) value=(name);
            }
        }
    }
}
