//! Warns of topic patterns that match nothing.

use std::collections::BTreeSet;

use hare_seaorm::__private::{correct_topic, matches_any};

use crate::text::sanitize;

/// The maximum number of topics that a hint lists.
const MAX_LISTED_TOPICS: usize = 20;

/// Returns a warning with a hint if `pattern` matches none of the `known` topics.
pub(crate) fn unknown_topic_warning(pattern: &str, known: &BTreeSet<String>) -> Option<String> {
    if known.iter().any(|topic| matches_any(&[pattern], topic)) {
        return None;
    }
    let shown = sanitize(pattern);
    let mut warning = format!("warning: `{shown}` matches no recently used topic\n");
    if let Some(suggestion) = correct_topic(pattern, known.iter().cloned()) {
        warning += &format!("hint: did you mean `{}`?\n", sanitize(&suggestion));
    } else if !known.is_empty() {
        let listed = known.iter().take(MAX_LISTED_TOPICS).map(String::as_str);
        let ellipsis = (known.len() > MAX_LISTED_TOPICS).then_some("...");
        let list = sanitize(&Vec::from_iter(listed.chain(ellipsis)).join(", "));
        warning += &format!("hint: recently used topics: {list}\n");
    }
    Some(warning)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn known() -> BTreeSet<String> {
        BTreeSet::from(["bücher.neu", "mail.sent", "order.paid"].map(str::to_owned))
    }

    #[test]
    fn a_pattern_that_matches_gets_no_warning() {
        for pattern in ["*", "mail.*", "mail.sent", "mail.sent*"] {
            assert_eq!(unknown_topic_warning(pattern, &known()), None, "{pattern}");
        }
    }

    #[test]
    fn a_similar_topic_is_suggested() {
        for (typed, meant) in [
            ("Mail.*", "mail.*"),
            ("MAIL.SENT", "mail.sent"),
            ("BÜCHER.*", "bücher.*"),
            ("mial.*", "mail.*"),
            ("orders.*", "order.*"),
            ("ordr*", "order.*"),
            ("mail.send", "mail.sent"),
            ("mail", "mail.*"),
        ] {
            assert_eq!(
                correct_topic(typed, known()).as_deref(),
                Some(meant),
                "{typed}"
            );
        }
    }

    #[test]
    fn without_a_similar_topic_the_known_ones_are_listed() {
        let warning = "warning: `sms.*` matches no recently used topic\n";
        let hint = "hint: recently used topics: bücher.neu, mail.sent, order.paid\n";
        assert_eq!(
            unknown_topic_warning("sms.*", &known()),
            Some(format!("{warning}{hint}"))
        );
        assert_eq!(
            unknown_topic_warning("sms.*", &BTreeSet::new()).as_deref(),
            Some(warning)
        );
    }
}
