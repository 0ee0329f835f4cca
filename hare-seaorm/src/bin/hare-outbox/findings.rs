//! The findings that `check --accept` takes.

use clap::builder::{PossibleValuesParser, TypedValueParser};
use hare_seaorm::capture::Finding;

/// The findings that a check without entities can report, under the names that it prints.
const FINDINGS: [(&str, Finding); 9] = [
    ("CitusOnePhaseCommit", Finding::CitusOnePhaseCommit),
    ("CitusPlacement", Finding::CitusPlacement),
    ("ColumnType", Finding::ColumnType),
    ("HiddenSubscription", Finding::HiddenSubscription),
    ("MissingUniqueKey", Finding::MissingUniqueKey),
    ("PublicEvents", Finding::PublicEvents),
    ("PublicInsert", Finding::PublicInsert),
    ("UnorderedSequence", Finding::UnorderedSequence),
    ("UntestedEngine", Finding::UntestedEngine),
];

pub(crate) fn finding_parser() -> impl TypedValueParser<Value = Finding> {
    PossibleValuesParser::new(FINDINGS.map(|(name, _)| name)).try_map(|wanted| {
        let found = FINDINGS.into_iter().find(|(name, _)| *name == wanted);
        found.map(|(_, finding)| finding).ok_or("unknown finding")
    })
}
