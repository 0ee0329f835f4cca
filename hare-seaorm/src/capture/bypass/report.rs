//! Detected statements, and the report that names their fixes.

use std::fmt;

use itertools::Itertools;

use crate::capture::sql::BypassKind;

/// A statement that wrote to a captured table without producing an event. See
/// [`BypassDetector`](super::BypassDetector).
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct Bypass {
    /// The name of the table, as its entity declares it.
    pub table: String,
    /// The labels of the entities whose events are missing, such as `library.Loan`.
    pub entities: Vec<String>,
    /// The kind of statement.
    pub kind: BypassKind,
    /// The SQL text without parameter values, literals or comments, truncated to about 1,000 bytes.
    pub sql: String,
    /// The number of times that the statement was run.
    pub times: usize,
}

impl fmt::Display for Bypass {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (table, kind, sql, times) = (&self.table, self.kind, &self.sql, self.times);
        let entities = self.entities.join(", ");
        write!(f, "{kind} on `{table}` ({entities}), {times} times: {sql}")
    }
}

/// Lists `found` by table and kind, with the fix for each group.
pub(super) fn report(found: &[Bypass]) -> String {
    if found.is_empty() {
        return "no uncaptured writes found".to_owned();
    }
    let sorted = found
        .iter()
        .sorted_by_key(|&bypass| (&bypass.table, bypass.kind.as_str()));
    let mut lines = vec!["captured tables were changed without an event:".to_owned()];
    for ((table, kind), group) in &sorted.chunk_by(|&bypass| (&bypass.table, bypass.kind)) {
        lines.push(format!("\n{table}: {kind}"));
        lines.extend(group.map(|bypass| format!("  {bypass}")));
        lines.push(format!("  fix: use the entity's {}", replacement(kind)));
        if matches!(
            kind,
            BypassKind::Insert | BypassKind::Update | BypassKind::Delete
        ) {
            lines.push(
                "  or, if generic code or sea-query built the statement: run it on a \
                 `hare_seaorm::Connection`"
                    .to_owned(),
            );
        }
    }
    lines.join("\n")
}

/// Returns the captured methods that can replace a statement.
fn replacement(kind: BypassKind) -> &'static str {
    match kind {
        BypassKind::Insert => "`insert` or `insert_many`, or `capture::insert_select`",
        BypassKind::Update => "`update` or `update_many`, or `capture::update_each`",
        BypassKind::Delete => "`delete_by_id` or `delete_many`",
        BypassKind::Truncate => "`delete_many`",
        BypassKind::Replace => "`insert_many` with `on_conflict`",
        BypassKind::Merge => "`insert_many` with `on_conflict`, `update_many` and `delete_many`",
    }
}
