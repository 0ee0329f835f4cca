//! Recognises the view through which old processes write a table that was renamed or moved.
//!
//! PostgreSQL turns a write of such a view into a write of its table, and fires the table's
//! triggers (<https://www.postgresql.org/docs/current/sql-createview.html>, "Updatable Views").
//!
//! Invariant: a view stands for its table only if the engine finds all cascades through it
//! (`schema/catalog/read.rs`). Otherwise its mark would hide rows that get no event from the
//! library. Tested in `tests/triggers/renames.rs`.

/// Returns SQL for the OID of the table that the relation `view` stands for. The result is NULL
/// unless it is an updatable view of all rows of one relation, without rules or triggers.
pub(super) fn table_behind(view: &str) -> String {
    // 28 combines the bits for UPDATE (4), INSERT (8) and DELETE (16).
    format!(
        "(SELECT CASE WHEN count(DISTINCT d.refobjid) = 1 AND bool_and(r.ev_type = '1')
        AND pg_relation_is_updatable(min(r.ev_class), false) = 28
        AND strpos(pg_get_viewdef(min(r.ev_class)), ' WHERE ') = 0 THEN min(d.refobjid) END
      FROM pg_catalog.pg_rewrite r JOIN pg_catalog.pg_depend d ON d.objid = r.oid
        AND d.classid = CAST('pg_catalog.pg_rewrite' AS regclass)
        AND d.refclassid = CAST('pg_catalog.pg_class' AS regclass) AND d.refobjid <> r.ev_class
      WHERE r.ev_class = {view}
        AND NOT EXISTS (SELECT FROM pg_catalog.pg_trigger WHERE tgrelid = r.ev_class))"
    )
}
