//! Filters that select the topics of one delivery of a router.
//!
//! A router's routes form a decision list: exact names first, then globs in order, then the default
//! route. [`RouteFilter::partition`] derives one list per delivery, in which each rule only says
//! whether the topic goes to that delivery.
//!
//! Invariant: every topic passes exactly one filter of a router, in Rust and in SQL. All filters
//! evaluate the same rules in the same order. A rule is left out only if the literal prefixes of
//! the rules prove that it cannot change the result, and `store/sql/routes.rs` compares those
//! prefixes byte for byte. The invariant therefore holds even if a database evaluates a wildcard
//! differently from [`Glob::matches`]. Tested below and in `tests/relay/route_sql.rs`.

use std::collections::{BTreeMap, HashMap, VecDeque};
use std::sync::Arc;

use super::glob::Glob;

/// Selects the topics that a router sends to one delivery.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum RouteFilter {
    List(DecisionList),
    /// Selects a topic that passes all filters of at least one path. A receiver has several paths
    /// if nested routers share it.
    AnyPath(Vec<Vec<Arc<RouteFilter>>>),
}

/// A list of rules, each with its verdict. The first rule that matches a topic decides whether the
/// topic is included.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct DecisionList {
    /// The exact topics, which take precedence over `globs`.
    pub(crate) names: BTreeMap<String, bool>,
    pub(crate) globs: Vec<(Glob, bool)>,
    /// The verdict for a topic that matches no rule.
    pub(crate) otherwise: bool,
}

impl RouteFilter {
    /// Returns one filter for each of the targets `0..target_count`.
    ///
    /// `names` and `globs` map topics to targets, and `otherwise` is the target of all other
    /// topics.
    pub(crate) fn partition<'a>(
        names: &HashMap<String, usize>,
        globs: impl IntoIterator<Item = (&'a Glob, usize)>,
        mut otherwise: usize,
        target_count: usize,
    ) -> Vec<Self> {
        let mut reachable: Vec<(&Glob, usize)> = Vec::new();
        for (glob, target) in globs {
            if covers(glob, "") {
                otherwise = target;
                break;
            }
            let prefix = glob.literal_prefix();
            if !reachable.iter().any(|(earlier, _)| covers(earlier, prefix)) {
                reachable.push((glob, target));
            }
        }
        (0..target_count)
            .map(|target| Self::List(DecisionList::new(target, names, &reachable, otherwise)))
            .collect()
    }

    /// Returns true if the filter selects `topic`.
    pub(crate) fn includes(&self, topic: &str) -> bool {
        match self {
            Self::List(list) => list.includes(topic),
            Self::AnyPath(paths) => paths
                .iter()
                .any(|path| path.iter().all(|filter| filter.includes(topic))),
        }
    }

    /// Returns the verdict for all topics if the filter has no rules, and `None` otherwise.
    pub(crate) fn constant_verdict(&self) -> Option<bool> {
        match self {
            Self::List(list) if list.names.is_empty() && list.globs.is_empty() => {
                Some(list.otherwise)
            }
            _ => None,
        }
    }
}

impl DecisionList {
    /// Creates the list that selects the topics of `target`, without its redundant rules.
    fn new(
        target: usize,
        names: &HashMap<String, usize>,
        globs: &[(&Glob, usize)],
        otherwise: usize,
    ) -> Self {
        let otherwise = otherwise == target;
        // Whether a rule is redundant depends on the rules after it, so start with the last.
        let mut kept_globs = VecDeque::new();
        for &(glob, glob_target) in globs.iter().rev() {
            let verdict = glob_target == target;
            if common_verdict(glob.literal_prefix(), &kept_globs, otherwise) != Some(verdict) {
                kept_globs.push_front((glob.clone(), verdict));
            }
        }
        let mut kept_names = BTreeMap::new();
        for (name, &name_target) in names {
            let verdict = name_target == target;
            if common_verdict(name, &kept_globs, otherwise) != Some(verdict) {
                kept_names.insert(name.clone(), verdict);
            }
        }
        Self {
            names: kept_names,
            globs: kept_globs.into(),
            otherwise,
        }
    }

    fn includes(&self, topic: &str) -> bool {
        if let Some(&verdict) = self.names.get(topic) {
            return verdict;
        }
        self.globs
            .iter()
            .find(|(glob, _)| glob.matches(topic))
            .map_or(self.otherwise, |(_, verdict)| *verdict)
    }
}

/// Returns the verdict that `globs` and `otherwise` give to every topic that starts with `prefix`.
/// Returns `None` if such topics may get different verdicts.
fn common_verdict(prefix: &str, globs: &VecDeque<(Glob, bool)>, otherwise: bool) -> Option<bool> {
    let mut common = None;
    for (glob, verdict) in globs.iter().filter(|(glob, _)| glob.overlaps(prefix)) {
        if *common.get_or_insert(*verdict) != *verdict {
            return None;
        }
        if covers(glob, prefix) {
            return common;
        }
    }
    (common != Some(!otherwise)).then_some(otherwise)
}

/// Returns true if `glob` matches every topic that starts with `prefix`.
fn covers(glob: &Glob, prefix: &str) -> bool {
    glob.is_prefix() && prefix.starts_with(glob.literal_prefix())
}

#[cfg(test)]
mod tests {
    use rand::{RngExt, SeedableRng, rngs::StdRng};

    use super::*;

    impl RouteFilter {
        /// Returns the filters of a router with these patterns and targets.
        pub(crate) fn of_routes(routes: &[(&str, usize)], otherwise: usize) -> Vec<Self> {
            let mut names = HashMap::new();
            let mut globs = Vec::new();
            let mut last_target = otherwise;
            for &(pattern, target) in routes {
                let glob = Glob::parse(pattern).unwrap();
                if glob.is_exact() {
                    names.entry(pattern.to_owned()).or_insert(target);
                } else {
                    globs.push((glob, target));
                }
                last_target = last_target.max(target);
            }
            let globs = globs.iter().map(|(glob, target)| (glob, *target));
            Self::partition(&names, globs, otherwise, last_target + 1)
        }
    }

    fn list(names: &[(&str, bool)], globs: &[(&str, bool)], otherwise: bool) -> RouteFilter {
        RouteFilter::List(DecisionList {
            names: names
                .iter()
                .map(|&(name, verdict)| (name.to_owned(), verdict))
                .collect(),
            globs: globs
                .iter()
                .map(|&(pattern, verdict)| (Glob::parse(pattern).unwrap(), verdict))
                .collect(),
            otherwise,
        })
    }

    #[test]
    fn a_filter_keeps_only_the_rules_that_affect_it() {
        let routes = [
            ("shop.*", 0),
            ("mail.*", 1),
            ("mail.sent", 1),
            ("shop.mail", 1),
            ("audit.*", 2),
        ];
        assert_eq!(
            RouteFilter::of_routes(&routes, 2),
            [
                list(&[("shop.mail", false)], &[("shop.*", true)], false),
                list(&[("shop.mail", true)], &[("mail.*", true)], false),
                list(&[], &[("shop.*", false), ("mail.*", false)], true),
            ]
        );
    }

    #[test]
    fn unreachable_routes_select_nothing() {
        let routes = [("a.*", 0), ("a.?.b", 1), ("*", 0), ("b.*", 2)];
        let verdicts: Vec<_> = RouteFilter::of_routes(&routes, 3)
            .iter()
            .map(RouteFilter::constant_verdict)
            .collect();
        assert_eq!(
            verdicts,
            [Some(true), Some(false), Some(false), Some(false)]
        );
    }

    #[test]
    fn every_topic_passes_only_the_filter_of_its_route() {
        let patterns = [
            "a", "b", "ab", "ba", "aab", "*", "a*", "b*", "aa*", "ab*", "*a", "*b", "a?", "?b",
            "a*b", "[!a]*",
        ];
        let topics = ["a", "b", "c", "aa", "ab", "ba", "bb", "aab", "aba", "cb"];
        let mut random = StdRng::seed_from_u64(7);
        for _ in 0..2_000 {
            let mut routes: Vec<(&str, usize)> = Vec::new();
            for _ in 0..random.random_range(0..7_usize) {
                let pattern = patterns[random.random_range(0..patterns.len())];
                routes.push((pattern, random.random_range(0..3_usize)));
            }
            let otherwise = random.random_range(0..4_usize);
            let filters = RouteFilter::of_routes(&routes, otherwise);
            for topic in topics {
                let by_name = routes.iter().find(|route| route.0 == topic);
                let by_glob = routes
                    .iter()
                    .find(|route| Glob::parse(route.0).unwrap().matches(topic));
                let expected = by_name.or(by_glob).map_or(otherwise, |route| route.1);
                let passed: Vec<usize> = (0..filters.len())
                    .filter(|&target| filters[target].includes(topic))
                    .collect();
                assert_eq!(passed, [expected], "{topic} in {routes:?} or {otherwise}");
            }
        }
    }
}
