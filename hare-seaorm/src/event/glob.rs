//! Shell-style glob patterns for topics.
//!
//! | Syntax | Matches |
//! |---|---|
//! | `*` | Any sequence of characters, including dots and the empty sequence |
//! | `?` | One character |
//! | `[abc]`, `[a-z]` | One character in the set |
//! | `[!abc]` | One character that is not in the set |
//!
//! Every other character matches itself. A `]` at the start of a set is a member of the set. To
//! match a special character literally, put it in a set: `[]]`, `[[]` or `[*]`. Matching is
//! case-sensitive, and a pattern must match the whole topic.
//!
//! Invariant: matching takes O(pattern length × topic length) time for any input. A mismatch
//! backtracks only to the most recent `*`, because that `*` can consume anything that an earlier
//! `*` could.

use std::ops::RangeInclusive;
use std::str::Chars;

/// A parsed pattern.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Glob {
    tokens: Vec<Token>,
    /// The characters before the first wildcard or set.
    literal_prefix: String,
}

/// One element of a pattern.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Token {
    /// `*`
    AnySequence,
    /// `?`
    AnyChar,
    Literal(char),
    /// `[...]`, or `[!...]` if negated. A single character is stored as a range of one.
    Set {
        ranges: Vec<RangeInclusive<char>>,
        is_negated: bool,
    },
}

impl Glob {
    /// Parses `pattern`.
    ///
    /// # Errors
    ///
    /// Returns a message if the pattern is empty, has an unclosed `[` or has a reversed range.
    pub(crate) fn parse(pattern: &str) -> Result<Self, String> {
        if pattern.is_empty() {
            return Err("it is empty".to_owned());
        }
        let mut rest = pattern.chars();
        let mut tokens = Vec::new();
        while let Some(next) = rest.next() {
            tokens.push(match next {
                '*' => Token::AnySequence,
                '?' => Token::AnyChar,
                '[' => parse_set(&mut rest)?,
                literal => Token::Literal(literal),
            });
        }
        let literal_prefix = tokens
            .iter()
            .map_while(|token| match token {
                Token::Literal(literal) => Some(*literal),
                _ => None,
            })
            .collect();
        Ok(Self {
            tokens,
            literal_prefix,
        })
    }

    /// Returns `true` if the pattern may match a topic that starts with `prefix`.
    pub(super) fn overlaps(&self, prefix: &str) -> bool {
        prefix.starts_with(&self.literal_prefix) || self.literal_prefix.starts_with(prefix)
    }

    pub(crate) fn tokens(&self) -> &[Token] {
        &self.tokens
    }

    /// Returns the text before the first wildcard or set. Every matching topic starts with it.
    pub(crate) fn literal_prefix(&self) -> &str {
        &self.literal_prefix
    }

    /// Returns `true` if the pattern has the form `prefix*`, so that it matches every topic that
    /// starts with its [literal prefix](Self::literal_prefix).
    pub(crate) fn is_prefix(&self) -> bool {
        let rest = &self.tokens[self.literal_prefix.chars().count()..];
        !rest.is_empty() && rest.iter().all(|token| *token == Token::AnySequence)
    }

    /// Returns `true` if the pattern has no wildcards or sets, so that it matches only its own
    /// text.
    pub(crate) fn is_exact(&self) -> bool {
        self.tokens
            .iter()
            .all(|token| matches!(token, Token::Literal(_)))
    }

    /// Returns `true` if the pattern matches the whole of `topic`.
    pub(crate) fn matches(&self, topic: &str) -> bool {
        let mut tokens = self.tokens();
        let mut rest = topic.chars();
        // The tokens after the most recent `*`, and the input that this `*` has not consumed.
        let mut backtrack = None;
        loop {
            tokens = match tokens {
                // A `*` starts by consuming nothing.
                [Token::AnySequence, following @ ..] => {
                    backtrack = Some((following, rest.clone()));
                    following
                }
                // `rest.next()` consumes a character even if `token` rejects it. This is harmless,
                // because the last arm then resets `rest` or returns `false`.
                [token, following @ ..] if rest.next().is_some_and(|next| token.accepts(next)) => {
                    following
                }
                [] if rest.as_str().is_empty() => return true,
                // On a mismatch, let the most recent `*` consume one more character and retry.
                _ => match &mut backtrack {
                    Some((following, unconsumed)) if !unconsumed.as_str().is_empty() => {
                        unconsumed.next();
                        rest = unconsumed.clone();
                        following
                    }
                    _ => return false,
                },
            };
        }
    }
}

impl Token {
    /// Returns `true` if the token can consume `character`.
    pub(super) fn accepts(&self, character: char) -> bool {
        match self {
            Token::AnySequence | Token::AnyChar => true,
            Token::Literal(literal) => *literal == character,
            Token::Set { ranges, is_negated } => {
                let is_member = ranges.iter().any(|range| range.contains(&character));
                is_member != *is_negated
            }
        }
    }
}

/// Parses a set whose opening `[` has been consumed, and advances `rest` past the closing `]`.
///
/// # Errors
///
/// Returns a message if the set is not closed or has a reversed range.
fn parse_set(rest: &mut Chars<'_>) -> Result<Token, String> {
    let is_negated = rest.as_str().starts_with('!');
    if is_negated {
        rest.next();
    }
    let mut ranges = Vec::new();
    while let Some(first) = rest.next() {
        // A `]` at the start of the set is a member, and does not close it.
        if first == ']' && !ranges.is_empty() {
            return Ok(Token::Set { ranges, is_negated });
        }
        let mut lookahead = rest.clone();
        let last = match (lookahead.next(), lookahead.next()) {
            // A `-` directly before the closing `]` is a member, and does not form a range.
            (Some('-'), Some(last)) if last != ']' => {
                *rest = lookahead;
                last
            }
            _ => first,
        };
        if last < first {
            return Err(format!("the range `{first}-{last}` ends before it begins"));
        }
        ranges.push(first..=last);
    }
    Err("a `[` is not closed (to match a literal `[`, write `[[]`)".to_owned())
}

#[cfg(test)]
mod tests {
    use std::time::{Duration, Instant};

    use rand::{RngExt, SeedableRng, rngs::StdRng};

    use super::*;

    fn glob(pattern: &str) -> Glob {
        Glob::parse(pattern).unwrap_or_else(|problem| panic!("{pattern}: {problem}"))
    }

    #[test]
    fn each_kind_of_pattern() {
        for (pattern, matching, not_matching) in [
            (
                "library.*",
                &["library.", "library.loan.inserted"][..],
                &["library", "Library.loan"][..],
            ),
            (
                "*.inserted",
                &["library.loan.inserted", ".inserted"],
                &["inserted", "a.inserted.b"],
            ),
            ("*", &["", "a", "a.b", "ä/\\{}\n"], &[]),
            (
                "a*b*c",
                &["abc", "a-b-b-c-c", "abcbc"],
                &["ab", "abcd", "xabc", "acb"],
            ),
            ("a**c", &["ac", "abc"], &["a"]),
            ("a?c", &["abc", "a.c", "aéc"], &["ac", "abbc", "abc."]),
            ("a[bc]d", &["abd", "acd"], &["ad", "abcd", "aBd", "a[bc]d"]),
            ("a[!bc]d", &["axd", "a!d", "aBd"], &["abd", "acd", "ad"]),
            ("v[0-9].*", &["v1.x"], &["v.x", "va.x", "v-.x"]),
            ("[!a-cx]", &["d", "-"], &["a", "b", "c", "x"]),
            ("[]]", &["]"], &["[]]", ""]),
            ("[!]]", &["a"], &["]"]),
            ("[[]*[*][?]", &["[*?", "[abc*?"], &["[a"]),
            ("[a-]", &["a", "-"], &["b"]),
            ("[-a]", &["a", "-"], &["b"]),
            ("[a!]", &["a", "!"], &["b"]),
            // Nothing else is special.
            ("a/b", &["a/b"], &["a.b"]),
            ("{a,b}", &["{a,b}"], &["a", "b"]),
            ("a\\*", &["a\\", "a\\b"], &["a*"]),
            ("a]-b", &["a]-b"], &["a"]),
            ("**/a", &["/a", "b/c/a"], &["a"]),
        ] {
            for topic in matching {
                assert!(glob(pattern).matches(topic), "{pattern} must match {topic}");
            }
            for topic in not_matching {
                assert!(
                    !glob(pattern).matches(topic),
                    "{pattern} must not match {topic}"
                );
            }
        }
    }

    #[test]
    fn a_pattern_without_special_characters_is_exact() {
        assert!(glob("library.loan").is_exact() && glob("a]b!c-\\{}").is_exact());
        for pattern in ["a*", "a?", "[a]"] {
            assert!(!glob(pattern).is_exact(), "{pattern}");
        }
    }

    #[test]
    fn the_literal_prefix_ends_at_the_first_wildcard_or_set() {
        for (pattern, prefix, is_prefix) in [
            ("*", "", true),
            ("é.**", "é.", true),
            ("a.b", "a.b", false),
            ("a*b*", "a", false),
            ("a[b]*", "a", false),
        ] {
            assert_eq!(glob(pattern).literal_prefix(), prefix);
            assert_eq!(glob(pattern).is_prefix(), is_prefix, "{pattern}");
        }
    }

    #[test]
    fn invalid_patterns_report_the_problem() {
        for (pattern, part) in [
            ("", "it is empty"),
            ("a[", "not closed"),
            ("a[]", "not closed"),
            ("a[!]", "not closed"),
            ("a[!", "not closed"),
            ("[abc", "not closed"),
            ("[a-", "not closed"),
            ("[z-a]", "the range `z-a` ends before it begins"),
        ] {
            let problem = Glob::parse(pattern).unwrap_err();
            assert!(problem.contains(part), "{pattern}: {problem}");
        }
    }

    /// A reference implementation of [`Glob::matches`] that is simple but can take exponential
    /// time.
    fn matches_naively(tokens: &[Token], topic: &[char]) -> bool {
        match (tokens.split_first(), topic.split_first()) {
            (None, None) => true,
            (Some((Token::AnySequence, after)), None) => matches_naively(after, topic),
            (Some((Token::AnySequence, after)), Some((_, rest))) => {
                matches_naively(after, topic) || matches_naively(tokens, rest)
            }
            (Some((token, after)), Some((next, rest))) => {
                token.accepts(*next) && matches_naively(after, rest)
            }
            _ => false,
        }
    }

    #[test]
    fn random_patterns_agree_with_the_reference_implementation() {
        let mut random = StdRng::seed_from_u64(7);
        let mut random_string = |alphabet: &[char], max_length: usize| -> String {
            let length = random.random_range(0..=max_length);
            (0..length)
                .map(|_| alphabet[random.random_range(0..alphabet.len())])
                .collect()
        };
        let mut matched = 0;
        let mut unmatched = 0;
        for _ in 0..200_000 {
            let Ok(pattern) = Glob::parse(&random_string(
                &['*', '*', '?', 'a', 'b', '.', '[', ']', '!', '-'],
                9,
            )) else {
                continue;
            };
            let topic = random_string(&['a', 'b', '.', ']'], 9);
            let expected = matches_naively(pattern.tokens(), &topic.chars().collect::<Vec<_>>());
            assert_eq!(pattern.matches(&topic), expected, "{pattern:?} and {topic}");
            if expected {
                matched += 1;
            } else {
                unmatched += 1;
            }
        }
        assert!(
            matched > 5_000 && unmatched > 5_000,
            "{matched} and {unmatched}"
        );
    }

    #[test]
    fn many_stars_do_not_take_exponential_time() {
        let pattern = glob(&"*a".repeat(120));
        let topic = "a".repeat(119) + &"b".repeat(136);
        let started = Instant::now();
        assert!(!pattern.matches(&topic));
        assert!(
            started.elapsed() < Duration::from_secs(1),
            "backtracking would take years"
        );
    }
}
