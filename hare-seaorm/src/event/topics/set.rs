//! Sets of topics that are described by patterns, and the test whether such a set is empty.
//!
//! The test runs all patterns as automata on the same input, and searches for a topic in the set.
//!
//! Invariant: a set is reported as empty only if it is. A search that takes too long assumes that
//! there is a topic. Tested below.

use std::collections::BTreeSet;
use std::sync::Arc;

use super::TopicPattern;
use crate::event::glob::{Glob, Token};

/// The work after which a search gives up, because the number of states can grow exponentially.
const MAX_STEPS: usize = 100_000;

/// The union of some [`Term`]s. The default is empty.
#[derive(Debug, Clone, Default)]
pub(crate) struct TopicSet(Vec<Term>);

/// The topics that match all patterns of `required` and none of `excluded`.
#[derive(Debug, Clone, Default)]
struct Term {
    required: Vec<Arc<Glob>>,
    excluded: Vec<Arc<Glob>>,
}

/// The positions that an input can reach: the index of a pattern, and that of its next token.
type State = BTreeSet<(usize, usize)>;

impl TopicSet {
    pub(crate) fn all() -> Self {
        Self(vec![Term::default()])
    }

    /// Creates the set of the `included` topics, or of all for `None`, without the `excluded`.
    pub(crate) fn new(included: Option<&[TopicPattern]>, excluded: &[TopicPattern]) -> Self {
        let excluded = Vec::from_iter(excluded.iter().map(TopicPattern::to_glob));
        let every_topic = [TopicPattern::Prefix(String::new())];
        let mut set = Self::default();
        for pattern in included.unwrap_or(&every_topic) {
            set.add(Self::all().select(&pattern.to_glob(), &excluded));
        }
        set
    }

    pub(crate) fn add(&mut self, other: Self) {
        self.0.extend(other.0);
    }

    /// Returns the topics of this set that match `glob` and none of `excluded`.
    pub(super) fn select(&self, glob: &Arc<Glob>, excluded: &[Arc<Glob>]) -> Self {
        let overlaps = |other: &Arc<Glob>| other.overlaps(glob.literal_prefix());
        let narrow = |term: &Term| {
            let excluded = term.excluded.iter().chain(excluded);
            Term {
                required: term.required.iter().chain([glob]).cloned().collect(),
                excluded: excluded.filter(|other| overlaps(other)).cloned().collect(),
            }
        };
        let terms = self
            .0
            .iter()
            .filter(|term| term.required.iter().all(overlaps));
        Self(terms.map(narrow).collect())
    }

    pub(super) fn is_empty(&self) -> bool {
        self.0.iter().all(Term::is_empty)
    }
}

impl Term {
    fn is_empty(&self) -> bool {
        let globs = self.required.iter().chain(&self.excluded);
        let patterns = Vec::from_iter(globs.map(|glob| glob.tokens()));
        let required = 0..self.required.len();
        let start = skip_stars(&patterns, (0..patterns.len()).map(|index| (index, 0)));
        let mut pending = vec![start];
        let mut seen = BTreeSet::new();
        let mut steps = 0;
        while let Some(state) = pending.pop() {
            for character in distinct_characters(&patterns, &state) {
                let next = advance(&patterns, &state, character);
                let ended = next
                    .iter()
                    .filter(|&&(index, at)| at == patterns[index].len());
                steps += state.len();
                if ended.map(|&(index, _)| index).eq(required.clone()) || steps > MAX_STEPS {
                    return false;
                }
                let can_match = |wanted| next.iter().any(|&(index, _)| index == wanted);
                let excludes_the_rest = |&(index, at): &(usize, usize)| {
                    !required.contains(&index) && patterns[index][at..] == [Token::AnySequence]
                };
                if required.clone().all(can_match)
                    && !next.iter().any(excludes_the_rest)
                    && seen.insert(next.clone())
                {
                    pending.push(next);
                }
            }
        }
        true
    }
}

/// Returns the first character of each range that the next tokens of `state` treat alike.
fn distinct_characters(patterns: &[&[Token]], state: &State) -> BTreeSet<char> {
    let bounds = |first: char, last: char| (last..=char::MAX).nth(1).into_iter().chain([first]);
    let mut characters = BTreeSet::from([char::MIN]);
    for &(index, at) in state {
        match patterns[index].get(at) {
            Some(&Token::Literal(literal)) => characters.extend(bounds(literal, literal)),
            Some(Token::Set { ranges, .. }) => {
                for range in ranges {
                    characters.extend(bounds(*range.start(), *range.end()));
                }
            }
            _ => {}
        }
    }
    characters
}

/// Returns the state after one more character.
fn advance(patterns: &[&[Token]], state: &State, character: char) -> State {
    let consume = |&(index, at): &(usize, usize)| match patterns[index].get(at)? {
        Token::AnySequence => Some((index, at)),
        token => token.accepts(character).then_some((index, at + 1)),
    };
    skip_stars(patterns, state.iter().filter_map(consume))
}

/// Returns `positions`, and those that follow if a `*` consumes nothing.
fn skip_stars(patterns: &[&[Token]], positions: impl Iterator<Item = (usize, usize)>) -> State {
    let mut state = State::new();
    for (index, mut at) in positions {
        while state.insert((index, at)) && patterns[index].get(at) == Some(&Token::AnySequence) {
            at += 1;
        }
    }
    state
}

#[cfg(test)]
mod tests {
    use itertools::Itertools;
    use rand::{RngExt, SeedableRng, rngs::StdRng};

    use super::*;

    fn glob(pattern: &str) -> Arc<Glob> {
        Arc::new(Glob::parse(pattern).unwrap())
    }

    #[test]
    fn random_sets_are_empty_exactly_if_no_short_topic_is_in_them() {
        let tokens = ["*", "*", "?", "a", "b", "[!a]", "[a-b]"];
        let topics = (1..=5).flat_map(|length| {
            vec!['a'..='c'; length]
                .into_iter()
                .multi_cartesian_product()
        });
        let topics = Vec::from_iter(topics.map(String::from_iter));
        let mut random = StdRng::seed_from_u64(7);
        let mut empty = 0;
        for _ in 0..2_000 {
            let globs: [_; 4] = std::array::from_fn(|_| {
                let length = random.random_range(1..=3);
                glob(
                    &(0..length)
                        .map(|_| tokens[random.random_range(0..tokens.len())])
                        .join(""),
                )
            });
            let set = TopicSet::all()
                .select(&globs[0], &globs[2..3])
                .select(&globs[1], &globs[3..]);
            let is_member = |topic: &String| {
                globs
                    .iter()
                    .map(|glob| glob.matches(topic))
                    .eq([true, true, false, false])
            };
            assert_eq!(set.is_empty(), !topics.iter().any(is_member), "{set:?}");
            empty += usize::from(set.is_empty());
        }
        assert!((200..1_800).contains(&empty), "{empty}");
    }

    #[test]
    fn an_exponential_search_gives_up() {
        let globs = [glob(&format!("*a{}", "?".repeat(60)))];
        assert!(!TopicSet::all().select(&globs[0], &globs).is_empty());
    }
}
