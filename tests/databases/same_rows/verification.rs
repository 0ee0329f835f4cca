//! Writes whose locking read can select other rows than the statement does.

use futures_util::FutureExt;
use hare_seaorm_tests::database::{isolates_snapshots, until_someone_waits_for_a_lock};
use hare_seaorm_tests::role::Role;
use hare_seaorm_tests::statements::Statements;
use hare_seaorm_tests::{Backend, TestDb, numbers, on_backends, on_every_backend};
use sea_orm::sea_query::{Expr, ExprTrait, Query};
use sea_orm::{ActiveModelTrait, ConnectionTrait, QueryFilter, Set, TransactionTrait};

use super::case::{Api, Case, Scope, for_each_case, for_each_case_of};
use super::tables::{Schema, Table, lot};
use super::write::Write;

/// Returns a volatile condition that is always true.
fn random(t: &TestDb) -> &'static str {
    if t.backend.is_mysql_family() {
        "RAND() < 2"
    } else {
        "random() IS NOT NULL"
    }
}

#[on_backends(postgres)]
async fn a_row_that_appears_after_the_locking_read_gets_its_events(t: TestDb) {
    let tables = [Table::PortableBothImages, Table::Uncaptured];
    for_each_case_of(&t, Schema::Children, &tables, async |case| {
        // A plain statement does not see the row.
        if case.api == Api::Plain {
            return;
        }
        case.fill(3).await;
        case.execute("CREATE TABLE IF NOT EXISTS link (id int); TRUNCATE link; INSERT INTO link VALUES (1), (2)").await;
        let other = t.db.begin().await.unwrap();
        let change = format!("SELECT FROM {} FOR UPDATE; UPDATE link SET id = 3 WHERE id = 2", case.table.name());
        other.execute_unprepared(&change).await.unwrap();
        let delete = case.delete(Some(case.expr("id IN (SELECT id FROM link)")));
        let commit = async {
            until_someone_waits_for_a_lock(&t).await;
            other.commit().await.unwrap();
        };
        tokio::join!(case.run(delete), commit).0.assert(2, [2]);
    })
    .await;
}

#[on_every_backend]
async fn keys_that_exceed_the_bind_limit_still_restrict_a_statement(t: TestDb) {
    let limit = if t.backend == Backend::Sqlite {
        32_766
    } else {
        65_535
    };
    for_each_case_of(&t, Schema::Children, &[Table::Default], async |case| {
        if (case.api, case.scope) == (Api::Entity, Scope::Pool) {
            case.fill(5).await;
            let filter = Expr::col("n").is_in(2..limit).and(case.expr(random(&t)));
            case.run(case.delete(Some(filter))).await.assert(4, [1]);
        }
    })
    .await;
}

#[on_backends(mariadb)]
async fn keys_that_exceed_the_packet_size_are_refused(t: TestDb) {
    Schema::Flat.create(&t, Table::Default).await;
    let keys = numbers(66_000);
    t.execute(&format!("INSERT INTO lot (id) SELECT n FROM {keys}"))
        .await;
    let setting = t.rows("SELECT CAST(@@max_allowed_packet AS SIGNED)").await;
    let max_bytes: i64 = setting[0].try_get_by_index(0).unwrap();
    // The statement leaves too little room for the keys.
    let padding = "x".repeat(max_bytes as usize - 10_000);
    let filter = Expr::cust(format!("note <> '{padding}' AND RAND() < 2"));
    let delete = lot::Entity::delete_many().filter(filter);
    let error = delete.exec(&t.db).await.unwrap_err();
    assert!(error.to_string().contains("write fewer rows"), "{error}");
    assert_eq!(t.count("lot").await, 66_000);
}

#[on_backends(mariadb, mysql)]
async fn verifying_an_update_of_one_row_takes_no_statement(t: TestDb) {
    for_each_case_of(&t, Schema::Flat, &[Table::BothImages], async |case| {
        let mut pool = t.another_pool(1).await;
        let statements = Statements::watch(&mut pool);
        let mut counts = Vec::new();
        // The first write may also fill caches.
        for filter in ["n = 2", "n = 2", "n = 2 AND NOW() > 0", "n = (SELECT 2)"] {
            case.fill(3).await;
            let update = case.update("n", "0", Some(case.expr(filter)));
            case.run_on(&pool, update).await.assert(1, [1, 0, 3]);
            counts.push(statements.take().len());
        }
        assert_eq!(counts[2..], [counts[1]; 2]);
    })
    .await;
}

#[on_backends(mariadb, mysql)]
async fn a_random_filter_keeps_the_errors_of_its_other_operands(t: TestDb) {
    for_each_case(&t, Schema::Flat, async |case| {
        case.fill(2).await;
        let update = case.update("n", "0", Some(case.expr("note = 0 AND RAND() < 2")));
        case.run(update).await.assert_error("Truncated incorrect");
    })
    .await;
}

#[on_backends(mariadb, mysql)]
async fn a_limited_delete_removes_no_row_of_another_tenant(t: TestDb) {
    for_each_case(&t, Schema::Tenants, async |case| {
        for filter in ["tenant = 2 AND NOW() > 0", "tenant = 2 OR NOW() < 0"] {
            case.execute("DELETE FROM $table; INSERT INTO $table (tenant, id, n) VALUES (1, 1, 1), (2, 1, 2)").await;
            let delete = case.delete(Some(case.expr(filter))).first_by("id", 1);
            case.run(delete).await.assert_unless_refused(1, [1]);
        }
    })
    .await;
}

#[on_backends(mariadb, mysql)]
async fn a_write_sees_the_current_rows_of_a_view_despite_its_snapshot(t: TestDb) {
    t.execute("CREATE TABLE link (id int); CREATE VIEW linked AS SELECT id FROM link GROUP BY id")
        .await;
    for_each_case(&t, Schema::Flat, async |case| {
        if case.scope == Scope::Pool {
            return;
        }
        let filter = || Some(case.expr("id IN (SELECT id FROM linked)"));
        let moved = "UPDATE link SET id = 1";
        let added = "INSERT INTO link VALUES (1)";
        for (change, write, expected) in [
            (moved, case.delete(filter()), vec![2]),
            (moved, case.update("n", "0", filter()), vec![0, 2]),
            (added, case.delete(filter()).first_by("id", 1), vec![2]),
            (
                added,
                case.update("n", "0", filter()).first_by("id", 1),
                vec![0, 2],
            ),
        ] {
            case.fill(2).await;
            t.execute("DELETE FROM link; INSERT INTO link VALUES (2)")
                .await;
            let session = case.open(&t.db).await;
            session.execute("SELECT * FROM link").await;
            t.execute(change).await;
            let outcome = case.observe(session.finish(write).boxed_local()).await;
            if isolates_snapshots() {
                outcome.assert_record_changed();
            } else {
                outcome.assert(1, expected);
            }
        }
    })
    .await;
}

#[on_backends(mariadb, mysql)]
async fn an_insert_emits_no_event_for_a_key_that_only_its_snapshot_selects(t: TestDb) {
    t.execute(
        "CREATE TABLE counter (id int); \
         CREATE VIEW next_id AS SELECT max(id) + 1 AS id FROM counter",
    )
    .await;
    let json_table = "JSON_TABLE('[1]', '$[*]' COLUMNS (step int PATH '$')) AS j";
    let joined = format!("(SELECT id + step FROM counter, {json_table})");
    for_each_case_of(&t, Schema::Flat, &[Table::Default], async |case| {
        if case.scope == Scope::Pool {
            return;
        }
        for next_id in ["(SELECT id FROM next_id)", &joined] {
            case.fill(1).await;
            t.execute("DELETE FROM counter; INSERT INTO counter VALUES (1)")
                .await;
            let session = case.open(&t.db).await;
            session.execute("SELECT * FROM counter").await;
            case.execute("UPDATE counter SET id = 2; INSERT INTO $table (id, n) VALUES (2, 2)")
                .await;
            let select = Query::select()
                .exprs([case.expr(next_id), Expr::val(3)])
                .take();
            let mut insert = Query::insert();
            insert.into_table(case.table.name()).columns(["id", "n"]);
            insert.select_from(select).unwrap();
            let outcome = case
                .observe(session.finish(Write::Insert(insert.into())))
                .await;
            if isolates_snapshots() {
                outcome.assert_record_changed();
            } else if outcome.rows.len() == 3 || case.api == Api::Plain {
                // Which of these queries reads the snapshot depends on the server.
                outcome.assert(1, [1, 2, 3]);
            } else {
                outcome.assert_error("retry the transaction");
            }
        }
    })
    .await;
}

/// MySQL 8.0.33 and 8.4.2 ignore the subquery's filter in these writes, but not in the locking
/// read. MySQL 9.6 applies it in both.
#[on_backends(mysql)]
async fn a_server_that_selects_the_wrong_rows_causes_no_wrong_events(t: TestDb) {
    for_each_case(&t, Schema::Flat, async |case| {
        if case.api == Api::Plain {
            return;
        }
        let copy = "SELECT id, n FROM $table ORDER BY id LIMIT 100";
        let filter = format!("id IN (SELECT id FROM ({copy}) AS copy WHERE n > 3)");
        let filter = || Some(case.expr(&filter));
        for (write, expected) in [
            (case.update("n", "0", filter()), vec![1, 2, 3, 0, 0]),
            (case.delete(filter()), vec![1, 2, 3]),
        ] {
            case.fill(5).await;
            let outcome = case.run(write.first_by("id", 2)).await;
            outcome.assert_unless_refused(2, expected);
        }
    })
    .await;
}

#[on_backends(mariadb, mysql)]
async fn the_select_limit_of_a_session_hides_no_rows(t: TestDb) {
    let pool = t.another_pool(1).await;
    pool.execute_unprepared("SET sql_select_limit = 20")
        .await
        .unwrap();
    for_each_case(&t, Schema::Children, async |case| {
        case.fill(30).await;
        case.run_on(&pool, case.delete(None)).await.assert(30, []);
    })
    .await;
}

/// Returns a role that may select, update and delete the rows that match these conditions.
async fn role_with_policies<'t>(case: Case<'t>, conditions: [&str; 3]) -> Role<'t> {
    let role = Role::new(case.t).await;
    role.grant_only(&["ALL ON ALL TABLES IN SCHEMA public"])
        .await;
    case.execute("ALTER TABLE $table ENABLE ROW LEVEL SECURITY")
        .await;
    for (command, condition) in ["SELECT", "UPDATE", "DELETE"].into_iter().zip(conditions) {
        let name = &role.name;
        case.execute(&format!(
            "CREATE POLICY may_{command} ON $table FOR {command} TO {name} USING ({condition})"
        ))
        .await;
    }
    role
}

#[on_backends(postgres)]
async fn policies_can_allow_deleting_other_rows_than_locking(t: TestDb) {
    let tables = [Table::Default, Table::Uncaptured];
    for_each_case_of(&t, Schema::Children, &tables, async |case| {
        case.fill(3).await;
        let role = role_with_policies(case, ["true", "id = 1", "id = 2"]).await;
        let outcome = case
            .run_on(&role.db, case.delete(Some(case.expr("id > 0"))))
            .await;
        role.drop().await;
        outcome.assert(1, [1, 3]);
    })
    .await;
}

#[on_backends(postgres)]
async fn a_delete_of_uncaptured_parents_that_it_cannot_select_fails(t: TestDb) {
    for_each_case_of(&t, Schema::Children, &[Table::Uncaptured], async |case| {
        if case.api == Api::Builder {
            case.fill(2).await;
            let role = role_with_policies(case, ["id = 1", "true", "true"]).await;
            let outcome = case.run_on(&role.db, case.delete(None)).await;
            role.drop().await;
            outcome.assert_error("did not match the rows");
        }
    })
    .await;
}

#[on_backends(postgres)]
async fn a_generic_delete_needs_no_update_policy(t: TestDb) {
    for_each_case_of(&t, Schema::Flat, &[Table::Default], async |case| {
        if (case.api, case.scope) != (Api::Entity, Scope::Transaction) {
            return;
        }
        case.fill(2).await;
        let role = role_with_policies(case, ["true", "false", "true"]).await;
        let delete = async {
            let txn = role.db.begin().await?;
            let row = lot::ActiveModel {
                id: Set(1),
                ..Default::default()
            };
            let result = ActiveModelTrait::delete(row, &txn).await?;
            txn.commit().await.map(|()| result.rows_affected)
        };
        let outcome = case.observe(delete.boxed_local()).await;
        role.drop().await;
        outcome.assert(1, [2]);
    })
    .await;
}

#[on_backends(postgres)]
async fn the_check_notes_a_write_policy_that_no_select_policy_covers(t: TestDb) {
    Schema::Flat.create(&t, Table::Default).await;
    t.execute("ALTER TABLE lot ENABLE ROW LEVEL SECURITY").await;
    for (policy, is_noted) in [
        ("deletes ON lot FOR DELETE", true),
        ("reads ON lot FOR SELECT", false),
    ] {
        t.execute(&format!("CREATE POLICY {policy} USING (tenant = 1)"))
            .await;
        let report = hare_seaorm::capture::check_only(&t.db, |label| label == "shop.Lot")
            .await
            .unwrap();
        let mut notes = report.notes().iter();
        assert_eq!(
            notes.any(|note| note.contains("cannot be selected")),
            is_noted
        );
    }
}
