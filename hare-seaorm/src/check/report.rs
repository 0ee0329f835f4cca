//! The result of the startup check.

use std::fmt;

use super::finding::Finding;
use crate::error::{ConfigError, Error};

/// The findings of [`check`](super::check()): problems, warnings and notes.
///
/// Each finding is a message that describes what was found and, where possible, how to fix it. If
/// several entities or columns share a cause, one finding describes the first and lists the others.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
#[must_use = "a report has no effect unless you read it or call `into_result`"]
pub struct Report {
    problems: Vec<String>,
    /// The name of each problem, if it can be accepted.
    names: Vec<Option<Finding>>,
    warnings: Vec<String>,
    notes: Vec<String>,
}

/// The severity of a finding.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Level {
    /// A problem that cannot be accepted.
    Problem,
    /// A problem that no error would reveal.
    Silent(Finding),
    Warning,
    Note,
}

impl From<Finding> for Level {
    fn from(finding: Finding) -> Self {
        Self::Silent(finding)
    }
}

impl Report {
    /// Returns the problems: findings that make writes or relays fail, or cause events to be lost,
    /// reordered or written twice.
    pub fn problems(&self) -> &[String] {
        &self.problems
    }

    /// Returns the warnings: findings that are probably mistakes, or that are normal only during a
    /// deploy.
    pub fn warnings(&self) -> &[String] {
        &self.warnings
    }

    /// Returns the notes, which are informational. They list the limits that apply only if the
    /// application runs certain writes or migrations, the accepted problems, and the checks that
    /// were skipped because the role lacks privileges.
    pub fn notes(&self) -> &[String] {
        &self.notes
    }

    /// Turns the problems of the kind `finding` into notes.
    pub fn accept(mut self, finding: Finding) -> Self {
        let is_accepted = |name: &Option<Finding>| name.is_some_and(|name| finding.covers(name));
        while let Some(index) = self.names.iter().position(is_accepted) {
            self.names.remove(index);
            let problem = self.problems.remove(index);
            self.notes.push(format!("accepted: {problem}"));
        }
        self
    }

    /// Converts the report into a `Result`, so that an application can fail at startup.
    ///
    /// Warnings and notes are discarded, so log the report first.
    ///
    /// # Errors
    /// Returns [`Error::Config`] with all problems if there is at least one.
    pub fn into_result(self) -> Result<(), Error> {
        Ok(ConfigError::check(self.problems)?)
    }

    /// Returns true if [`accept`](Self::accept) applies to one of the problems.
    pub(crate) fn has_named_problem(&self) -> bool {
        self.names.iter().any(Option::is_some)
    }

    /// Returns true if [`accept`](Self::accept) can remove every problem.
    pub(crate) fn is_acceptable(&self) -> bool {
        self.names.iter().all(Option::is_some)
    }

    pub(crate) fn add_problem(&mut self, problem: String) {
        self.add(Level::Problem, problem);
    }

    pub(crate) fn add_warning(&mut self, warning: String) {
        self.add(Level::Warning, warning);
    }

    /// Adds a finding unless it is already listed. Two entities with the same label and table
    /// produce identical messages.
    pub(super) fn add(&mut self, level: Level, mut message: String) {
        let (findings, name) = match level {
            Level::Problem => (&mut self.problems, Some(None)),
            Level::Silent(finding) => {
                message = format!("[Finding::{finding:?}] {message}");
                (&mut self.problems, Some(Some(finding)))
            }
            Level::Warning => (&mut self.warnings, None),
            Level::Note => (&mut self.notes, None),
        };
        if !findings.contains(&message) {
            findings.push(message);
            self.names.extend(name);
        }
    }
}

/// Prints one finding per line: problems, then warnings, then notes. If there are no problems or
/// warnings, the first line says so.
impl fmt::Display for Report {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let labelled = |label: &str, findings: &[String]| {
            Vec::from_iter(findings.iter().map(|finding| format!("{label}: {finding}")))
        };
        let mut lines = labelled("problem", &self.problems);
        lines.extend(labelled("warning", &self.warnings));
        if lines.is_empty() {
            lines.push("no problems found in the database".to_owned());
        }
        lines.extend(labelled("note", &self.notes));
        f.write_str(&lines.join("\n"))
    }
}
