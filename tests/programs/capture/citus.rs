//! Runs the programs on a Citus cluster.
//!
//! Books and their pages are colocated, and the other tables are reference tables. Each node logs
//! the changes to its own shards, and the coordinator those to the reference tables.

use hare_seaorm::capture::{CaptureProfile, Strategy};
use hare_seaorm_tests::TestDb;
use hare_seaorm_tests::citus::{Cluster, enable_two_phase_commit};

use super::schema::{self, Profile};

#[test]
#[ignore = "run by `scripts/soak citus`"]
fn events_match_the_trigger_log() {
    assert_eq!(Profile::STRATEGY, Strategy::Portable, "set HARE_TEST_CITUS");
    hare_seaorm_tests::database::run_test(Box::pin(async {
        let settings = ["--citus.enable_unsafe_triggers=on", "--deadlock_timeout=20"];
        let cluster = Cluster::start(&settings).await;
        let t = cluster.database().await;
        schema::create(&t).await;
        distribute(&t).await;
        enable_two_phase_commit(&t).await;
        super::run_programs(&t, "Citus").await;
    }));
}

async fn distribute(t: &TestDb) {
    for sql in [
        // Citus cannot cascade to a distribution column, and the library rejects a cascade from a
        // reference table to a distributed one.
        r#"ALTER TABLE press_book DROP CONSTRAINT "fk-press_book-author_id""#,
        r#"ALTER TABLE press_page DROP CONSTRAINT "fk-press_page-book_id",
           ADD FOREIGN KEY (book_id) REFERENCES press_book ON DELETE CASCADE"#,
        "SELECT create_reference_table('press_author')",
        "SELECT create_reference_table('press_note')",
        "SELECT create_reference_table('press_folder')",
        "SELECT create_reference_table('press_label')",
        "SELECT create_distributed_table('press_book', 'id')",
        "SELECT create_distributed_table('press_page', 'book_id')",
        // On the coordinator, `shadow_log` becomes a view of the logs of all nodes.
        "SELECT run_command_on_workers($$CREATE TABLE shadow_log (id bigserial,
           entity text, operation text, before_image text, after_image text)$$)",
        "ALTER TABLE shadow_log RENAME TO own_log",
        "CREATE VIEW shadow_log AS SELECT * FROM own_log UNION ALL SELECT log.*
         FROM run_command_on_workers('SELECT json_agg(shadow_log) FROM shadow_log'),
           json_populate_recordset(NULL::own_log, nullif(result, '')::json) AS log
         WHERE entity IN ('press_book', 'press_page')",
        "CREATE RULE log AS ON INSERT TO shadow_log DO INSTEAD
         INSERT INTO own_log (entity, operation, before_image, after_image)
         VALUES (new.entity, new.operation, new.before_image, new.after_image)",
        "CREATE RULE clear AS ON DELETE TO shadow_log DO INSTEAD
         (DELETE FROM own_log; SELECT run_command_on_workers('DELETE FROM shadow_log'))",
    ] {
        t.execute(sql).await;
    }
}
