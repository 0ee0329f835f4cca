//! The result of a schema check.

use std::fmt;

use crate::error::{ConfigError, Error};

/// The findings of [`check`](super::check()): problems, warnings and notes.
///
/// Each finding is a message that describes what was found and, where possible, how to fix it. If
/// several entities or columns share a cause, one finding describes the first and lists the others.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
#[must_use = "a report has no effect unless you read it or call `into_result`"]
pub struct Report {
    problems: Vec<String>,
    warnings: Vec<String>,
    notes: Vec<String>,
}

/// The severity of a finding.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Level {
    Problem,
    Warning,
    Note,
}

impl Report {
    /// Returns the problems: findings that make captured writes fail, or cause events to be lost,
    /// reordered or written twice.
    pub fn problems(&self) -> &[String] {
        &self.problems
    }

    /// Returns the warnings: findings that do not make writes fail but are probably unintended.
    pub fn warnings(&self) -> &[String] {
        &self.warnings
    }

    /// Returns the notes, which are informational. They list the limits that apply only if the
    /// application runs certain writes or migrations, and the checks that were skipped because the
    /// role lacks privileges.
    pub fn notes(&self) -> &[String] {
        &self.notes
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

    /// Adds a problem unless it is already listed. Two entities with the same label and table
    /// produce identical messages.
    pub(crate) fn add_problem(&mut self, problem: String) {
        if !self.problems.contains(&problem) {
            self.problems.push(problem);
        }
    }

    /// Adds a warning unless it is already listed.
    pub(crate) fn add_warning(&mut self, warning: String) {
        if !self.warnings.contains(&warning) {
            self.warnings.push(warning);
        }
    }

    pub(super) fn findings_mut(&mut self, level: Level) -> &mut Vec<String> {
        match level {
            Level::Problem => &mut self.problems,
            Level::Warning => &mut self.warnings,
            Level::Note => &mut self.notes,
        }
    }

    pub(super) fn add_note(&mut self, note: String) {
        if !self.notes.contains(&note) {
            self.notes.push(note);
        }
    }
}

/// Prints one finding per line: problems, then warnings, then notes. If there are no problems or
/// warnings, the first line says so.
impl fmt::Display for Report {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let problems = self
            .problems
            .iter()
            .map(|problem| format!("problem: {problem}"));
        let warnings = self
            .warnings
            .iter()
            .map(|warning| format!("warning: {warning}"));
        let mut lines: Vec<String> = problems.chain(warnings).collect();
        if lines.is_empty() {
            lines.push("no problems found in the database".to_owned());
        }
        lines.extend(self.notes.iter().map(|note| format!("note: {note}")));
        f.write_str(&lines.join("\n"))
    }
}
