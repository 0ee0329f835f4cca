//! What a page is asked for, and links to others.
//!
//! Every page has the address of the dashboard itself, and says in its query what it shows: so links work under any prefix, and behind any proxy.

use percent_encoding::{NON_ALPHANUMERIC, percent_decode_str, utf8_percent_encode};

/// Names with their values, of a query or of a form.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(super) struct Asked(Vec<(String, String)>);

impl Asked {
    /// Reads `application/x-www-form-urlencoded`: <https://url.spec.whatwg.org/#urlencoded-parsing>.
    pub(super) fn read(text: &str) -> Self {
        let decoded = |text: &str| {
            let spaced = text.replace('+', " ");
            percent_decode_str(&spaced).decode_utf8_lossy().into_owned()
        };
        let pairs = text.split('&').filter(|pair| !pair.is_empty()).map(|pair| {
            let (name, value) = pair.split_once('=').unwrap_or((pair, ""));
            (decoded(name), decoded(value))
        });
        Self(pairs.collect())
    }

    /// The value of this name without the spaces around it, unless it is empty.
    pub(super) fn get(&self, name: &str) -> Option<&str> {
        let value = self.0.iter().find(|(known, _)| known == name)?.1.trim();
        (!value.is_empty()).then_some(value)
    }

    /// The value of this name as another type, if it is one.
    pub(super) fn parsed<T: std::str::FromStr>(&self, name: &str) -> Option<T> {
        self.get(name)?.parse().ok()
    }
}

/// A link with these query parameters, leaving out the empty ones.
pub(super) fn link<'a>(pairs: impl IntoIterator<Item = (&'a str, &'a str)>) -> String {
    let pairs = pairs.into_iter().filter(|(_, value)| !value.is_empty());
    let pairs = pairs.map(|(name, value)| format!("{name}={}", utf8_percent_encode(value, NON_ALPHANUMERIC)));
    format!("?{}", pairs.collect::<Vec<_>>().join("&"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_a_link_says_is_asked_for() {
        let hostile = "a&b=c d+e%\"<ä";
        let link = link([("q", hostile), ("topic", ""), ("show", "events")]);
        let asked = Asked::read(&link[1..]);
        assert_eq!(
            (asked.get("q"), asked.get("show")),
            (Some(hostile), Some("events"))
        );
        assert_eq!(asked.get("topic"), None);
    }

    #[test]
    fn a_form_is_read_as_browsers_write_it() {
        let asked = Asked::read("reason=it+is+down%2C+since+9&empty=&&number=7&bad=%ff");
        assert_eq!(asked.get("reason"), Some("it is down, since 9"));
        assert_eq!(
            (asked.get("empty"), asked.parsed::<u64>("number")),
            (None, Some(7))
        );
        assert_eq!(asked.get("bad"), Some("\u{fffd}"));
    }
}
