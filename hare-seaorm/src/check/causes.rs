//! Merges the findings that share a cause, so that a report does not grow with the entities.
//!
//! The first case of a cause is described in full, and the others are listed after it.
//!
//! Invariant: merging never omits a case. Tested below, and in `tests/capture/check.rs`.

use std::fmt;

use itertools::Itertools;

use super::report::{Level, Report};

/// One occurrence of a cause: an entity or a table, and optionally the affected part of it.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Case {
    name: String,
    detail: Option<String>,
}

impl Case {
    pub(super) fn of(name: impl fmt::Display) -> Self {
        Self {
            name: name.to_string(),
            detail: None,
        }
    }

    /// Adds the name of the affected part, such as a field.
    pub(super) fn part(self, name: impl fmt::Display) -> Self {
        self.detail(format!("`{name}`"))
    }

    /// Adds text that is printed as it is.
    pub(super) fn detail(mut self, text: String) -> Self {
        self.detail = Some(text);
        self
    }
}

/// The findings of a check, in the order in which they were made.
#[derive(Default)]
pub(super) struct Causes(Vec<Cause>);

struct Cause {
    level: Level,
    /// `None` for a finding that is never merged.
    key: Option<String>,
    /// The description of the first case.
    message: String,
    cases: Vec<Case>,
}

impl Causes {
    pub(super) fn add(&mut self, level: Level, message: String) {
        self.0.push(Cause {
            level,
            key: None,
            message,
            cases: Vec::new(),
        });
    }

    /// Records `case`. `message` is used only if this is the first case of the cause `key`.
    pub(super) fn add_case(&mut self, level: Level, key: &str, case: Case, message: String) {
        let mut causes = self.0.iter_mut();
        match causes.find(|cause| cause.level == level && cause.key.as_deref() == Some(key)) {
            Some(cause) if cause.cases.contains(&case) => {}
            Some(cause) => cause.cases.push(case),
            None => self.0.push(Cause {
                level,
                key: Some(key.to_owned()),
                message,
                cases: vec![case],
            }),
        }
    }

    pub(super) fn into_report(self) -> Report {
        let mut report = Report::default();
        for mut cause in self.0 {
            if let [_, others @ ..] = &cause.cases[..]
                && !others.is_empty()
            {
                cause.message += &format!("; the same applies to {}", format_cases(others));
            }
            report.add(cause.level, cause.message);
        }
        report
    }
}

/// Lists each name once, with its details in parentheses.
pub(super) fn format_cases(cases: &[Case]) -> String {
    let with_details = |name: &str| {
        let own = cases.iter().filter(|case| case.name == name);
        let mut details = own.filter_map(|case| case.detail.as_deref()).unique();
        match details.join(", ").as_str() {
            "" => format!("`{name}`"),
            details => format!("`{name}` ({details})"),
        }
    };
    let names = cases.iter().map(|case| case.name.as_str()).unique();
    names.map(with_details).join(", ")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_cause_has_one_finding_that_lists_each_case_once() {
        let mut causes = Causes::default();
        causes.add(Level::Warning, "unrelated".to_owned());
        for (level, key, name, part) in [
            (Level::Warning, "odd", "A", "x"),
            (Level::Warning, "old", "A", "x"),
            (Level::Note, "odd", "B", "x"),
            (Level::Warning, "odd", "B", "x"),
            (Level::Warning, "odd", "A", "x"),
            (Level::Warning, "odd", "C", "x"),
            (Level::Warning, "odd", "B", "y"),
        ] {
            let message = format!("{name}.{part} is {key}");
            causes.add_case(level, key, Case::of(name).part(part), message);
        }
        let report = causes.into_report();
        let merged = "A.x is odd; the same applies to `B` (`x`, `y`), `C` (`x`)";
        assert_eq!(report.warnings(), ["unrelated", merged, "A.x is old"]);
        assert_eq!(report.notes(), ["B.x is odd"]);
    }
}
