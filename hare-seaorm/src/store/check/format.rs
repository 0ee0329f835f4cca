//! The format version of an outbox table.
//!
//! Format 1 is the table of the first release. The migration to each later format finishes by
//! adding an empty marker column, such as `hare_format_2`. The marker is a column because that
//! works on every database, is visible to any role that can read the table, and stays with the
//! table.
//!
//! Each library version supports its own format and the next one. Rolling upgrades depend on that.

/// The format that this version's migrations create.
pub(crate) const NEWEST: u32 = 1;

/// The format after [`NEWEST`], which this version also supports during a rolling upgrade.
pub(crate) const NEXT: u32 = NEWEST + 1;

/// Returns the format of a table with these columns: the highest marker, or 1 if there is none.
pub(crate) fn of(columns: &[String]) -> u32 {
    let markers = columns
        .iter()
        .filter_map(|column| column.strip_prefix("hare_format_")?.parse().ok());
    markers.max().unwrap_or(1)
}

#[cfg(test)]
mod tests {
    #[test]
    fn the_highest_marker_column_determines_the_format() {
        let of = |columns: &[&str]| {
            super::of(&columns.iter().map(ToString::to_string).collect::<Vec<_>>())
        };
        assert_eq!(of(&["sequence", "format_of_answer", "hare_format_"]), 1);
        assert_eq!(
            of(&["sequence", "hare_format_2", "format_9", "hare_format_3"]),
            3
        );
    }
}
