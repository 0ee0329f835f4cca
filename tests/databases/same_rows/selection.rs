//! On MariaDB and MySQL, the locking read chooses the rows, and the write takes no further locks.

use std::cell::RefCell;
use std::collections::{HashMap, HashSet};

use hare_seaorm_tests::statements::{Statements, pool_interrupted_by};
use hare_seaorm_tests::{Backend, TestDb, on_backends};
use sea_orm::sea_query::{Expr, ExprTrait, Query};
use sea_orm::{ConnectionTrait, QueryFilter, TransactionTrait};

use super::case::{Api, Case, Scope, for_each_case, for_each_case_of};
use super::tables::{Schema, Table};
use super::write::Write;

/// Returns a number of owners at which a SELECT of one owner's rows uses their index. A write with
/// the same filter, or with a subquery, scans the table.
fn owners(t: &TestDb) -> u64 {
    if t.backend == Backend::MySql { 3 } else { 9 }
}

/// Returns how many of `statements` write the table of a case.
fn count_writes(statements: &Statements) -> usize {
    let is_write = |sql: &&String| sql.starts_with("UPDATE") || sql.starts_with("DELETE");
    statements.take().iter().filter(is_write).count()
}

#[on_backends(mariadb, mysql)]
async fn a_write_does_not_wait_for_a_row_that_its_locking_read_skips(t: TestDb) {
    t.execute("CREATE TABLE owner (id int PRIMARY KEY); INSERT INTO owner VALUES (1)")
        .await;
    let pool = t.another_pool(1).await;
    pool.execute_unprepared("SET innodb_lock_wait_timeout = 1")
        .await
        .unwrap();
    let owners = owners(&t);
    for_each_case(&t, Schema::Children, async |case| {
        // Without capture, these writes may scan the table.
        if case.api == Api::Plain || case.scope == Scope::Pool {
            return;
        }
        for filter in ["parent_id = 1", "parent_id IN (SELECT id FROM owner)"] {
            case.fill(90).await;
            case.execute(&format!(
                "UPDATE $table SET parent_id = id % {owners}; ANALYZE TABLE $table, lot_child"
            ))
            .await;
            let other = t.db.begin().await.unwrap();
            for table in [case.table.name(), "lot_child"] {
                let lock = format!("UPDATE {table} SET n = n WHERE id = 45");
                other.execute_unprepared(&lock).await.unwrap();
            }
            let filter = || Some(case.expr(filter));
            let update = case.update("n", "0", filter());
            if case.table != Table::Uncaptured {
                case.run_on(&pool, update).await.assert_count(90 / owners);
            }
            let outcome = case.run_on(&pool, case.delete(filter())).await;
            other.rollback().await.unwrap();
            outcome.assert_count(90 / owners);
        }
    })
    .await;
}

crate::entities::entity!(lot_line, "lot_line", [], {
    #[sea_orm(primary_key, auto_increment = false)]
    pub code: String,
    #[sea_orm(primary_key, auto_increment = false)]
    pub id: i32,
    pub owner_id: i32,
    pub n: i32,
});

#[on_backends(mariadb, mysql)]
async fn a_write_by_a_composite_key_locks_no_other_row(t: TestDb) {
    t.execute(
        "CREATE TABLE lot_line (code varchar(5), id int, owner_id int, n int, \
         PRIMARY KEY (code, id), KEY (owner_id))",
    )
    .await;
    let pool = t.another_pool(1).await;
    pool.execute_unprepared("SET innodb_lock_wait_timeout = 1")
        .await
        .unwrap();
    for (code, owners) in [("a", owners(&t)), ("ä", owners(&t)), ("a", 90)] {
        t.execute(&format!(
            "DELETE FROM lot_line; INSERT INTO lot_line SELECT '{code}', n, n % {owners}, 0 \
             FROM {}; ANALYZE TABLE lot_line",
            hare_seaorm_tests::numbers(90)
        ))
        .await;
        let other = t.db.begin().await.unwrap();
        let lock = format!("UPDATE lot_line SET n = 1 WHERE code = '{code}' AND id = 45");
        other.execute_unprepared(&lock).await.unwrap();
        let filter = || Expr::cust("owner_id = 1");
        let update = lot_line::Entity::update_many().col_expr("n", Expr::val(2));
        let updated = update.filter(filter()).exec(&pool).await.unwrap();
        let delete = lot_line::Entity::delete_many().filter(filter());
        let deleted = delete.exec(&pool).await.unwrap();
        other.rollback().await.unwrap();
        assert_eq!(
            [updated.rows_affected, deleted.rows_affected],
            [90 / owners; 2]
        );
    }
}

#[on_backends(mariadb, mysql)]
async fn a_filter_and_an_assignment_have_the_same_time(t: TestDb) {
    // Each filter matches a tenth of the rows, and another tenth one microsecond later.
    for_each_case(&t, Schema::Flat, async |case| {
        for (filter, value) in [
            (
                "MICROSECOND(NOW(6)) % 10",
                "MICROSECOND(CURRENT_TIMESTAMP(6))",
            ),
            ("MICROSECOND(CURTIME(6)) % 10", "MICROSECOND(UTC_TIME(6))"),
            (
                "(SELECT MICROSECOND(UTC_TIMESTAMP(6)) % 10)",
                "MICROSECOND(NOW(6))",
            ),
        ] {
            case.fill(20).await;
            let filter = case.expr(&format!("id % 10 = {filter}"));
            let outcome = case
                .run(case.update("parent_id", value, Some(filter)))
                .await;
            outcome.assert_count(2);
            let mut written = outcome
                .rows
                .iter()
                .filter_map(|row| row.parent_id.zip(Some(row.id)));
            assert!(written.all(|(time, id)| time % 10 == id % 10));
        }
    })
    .await;
}

#[on_backends(mariadb, mysql)]
async fn each_clock_function_keeps_its_type(t: TestDb) {
    let pool = t.another_pool(1).await;
    pool.execute_unprepared("SET time_zone = '+02:00', timestamp = 1800000000.25")
        .await
        .unwrap();
    for_each_case_of(&t, Schema::Flat, &[Table::Default], async |case| {
        for (value, expected) in [
            ("NOW() + 0", "20270115100000"),
            ("localtimestamp (3)", "2027-01-15 10:00:00.250"),
            ("CURRENT_DATE + 0", "20270115"),
            ("CURDATE() + INTERVAL 1 DAY", "2027-01-16"),
            ("UTC_TIME + 0", "80000"),
            ("CURTIME(2)", "10:00:00.25"),
            ("UNIX_TIMESTAMP() / 7", "257142857.1429"),
            ("UNIX_TIMESTAMP(NOW()) + 1", "1800000001"),
        ] {
            case.fill(2).await;
            let filter = case.expr(&format!("{value} IS NOT NULL"));
            let update = case.update("note", &format!("CONCAT({value})"), Some(filter));
            let outcome = case.run_on(&pool, update).await;
            outcome.assert_count(2);
            assert_eq!(outcome.rows[0].note, expected);
        }
    })
    .await;
}

// The keys exceed the bind limit, so the caller's statement runs.
#[on_backends(mariadb, matrix(mysql))]
async fn a_backlog_of_expiring_rows_is_deleted_at_the_first_attempt(t: TestDb) {
    let case = Case::create(&t, Schema::Flat, Table::Default).await;
    case.fill(72_000).await;
    // The last 6,000 rows expire during the next minute.
    case.execute("UPDATE $table SET note = NOW(6) + INTERVAL (id - 66000) * 10000 MICROSECOND")
        .await;
    let mut pool = t.another_pool(1).await;
    let statements = Statements::watch(&mut pool);
    let filter = case.expr("note < CURRENT_TIMESTAMP(6) AND tenant IN (SELECT 1)");
    let deleted = case.delete(Some(filter)).by_entity(case.table, &pool).await;
    let deleted = deleted.unwrap() as i64;
    assert!(deleted >= 66_000, "{deleted}");
    assert_eq!(t.count("lot").await, 72_000 - deleted);
    assert_eq!(t.count("hare_outbox").await, deleted);
    assert_eq!(count_writes(&statements), 1);
}

#[on_backends(mariadb, mysql)]
async fn a_view_that_reads_the_clock_does_not_defeat_a_delete_on_a_pool(t: TestDb) {
    let case = Case::create(&t, Schema::Flat, Table::Default).await;
    case.fill(20_000).await;
    t.execute(
        "CREATE TABLE lease (id int PRIMARY KEY, due datetime(6)); \
         CREATE VIEW expired AS SELECT id FROM lease WHERE due < NOW(6); \
         INSERT INTO lease SELECT id, NOW(6) + INTERVAL id * 500 MICROSECOND FROM lot",
    )
    .await;
    let delete = case.delete(Some(case.expr("id IN (SELECT id FROM expired)")));
    let deleted = delete.by_entity(case.table, &t.db).await.unwrap() as i64;
    assert!(deleted > 0);
    assert_eq!(t.count(&format!("lot WHERE id <= {deleted}")).await, 0);
    assert_eq!(t.count("hare_outbox").await, deleted);
}

#[on_backends(mariadb, mysql)]
async fn a_limited_delete_does_not_count_the_rows_that_its_cascade_removes(t: TestDb) {
    let mut pool = t.another_pool(1).await;
    let statements = Statements::watch(&mut pool);
    for_each_case(&t, Schema::Tree("CASCADE"), async |case| {
        // Threads of one comment and nine replies.
        for (limit, rest) in [(2, 21..41), (3, 31..41), (5, 0..0)] {
            case.fill(40).await;
            case.execute("UPDATE $table SET parent_id = id - 1 WHERE id % 10 <> 1")
                .await;
            statements.take();
            let delete = case.delete(None).first_by("id", limit);
            case.run_on(&pool, delete)
                .await
                .assert(Ord::min(limit, 4), rest);
            assert_eq!(count_writes(&statements), 1);
        }
    })
    .await;
}

#[on_backends(mariadb, mysql)]
async fn a_limited_delete_of_trees_can_list_thousands_of_keys(t: TestDb) {
    let case = Case::create(&t, Schema::Tree("CASCADE"), Table::Default).await;
    case.fill(3_000).await;
    case.execute("UPDATE $table SET parent_id = id - 1 WHERE id % 3 <> 1")
        .await;
    let outcome = case.run(case.delete(None).first_by("id", 500)).await;
    outcome.assert(500, 1_501..=3_000);
}

#[on_backends(mariadb, mysql)]
async fn a_limited_delete_of_trees_can_follow_a_secondary_index(t: TestDb) {
    for_each_case_of(
        &t,
        Schema::Tree("CASCADE"),
        &[Table::Default],
        async |case| {
            case.fill(400).await;
            case.execute(
                "UPDATE $table SET n = -id, parent_id = IF(id % 2 = 1, id + 1, NULL); \
             CREATE INDEX by_n ON $table (n); ANALYZE TABLE $table",
            )
            .await;
            let delete = case.delete(Some(case.expr("n < -380")));
            let outcome = case.run(delete.first_by("n", 3)).await;
            case.execute("DROP INDEX by_n ON $table").await;
            outcome.assert(3, (1..=394).map(|id| -id));
        },
    )
    .await;
}

#[on_backends(mariadb, mysql)]
async fn a_write_that_depends_on_the_order_of_an_index_keeps_that_order(t: TestDb) {
    for_each_case_of(
        &t,
        Schema::Tree("RESTRICT"),
        &[Table::Default],
        async |case| {
            case.execute("UPDATE $table SET parent_id = NULL").await;
            case.fill(200).await;
            case.execute(
            "UPDATE $table SET n = 1000 - id, parent_id = IF(id BETWEEN 2 AND 4, id - 1, NULL); \
             CREATE UNIQUE INDEX by_n ON $table (n); ANALYZE TABLE $table",
        )
        .await;
            // Only the index's order moves each row into a gap, and deletes each child first.
            case.execute("UPDATE $table SET n = 0 WHERE id = 5").await;
            let shift = case.update("n", "n - 1", Some(case.expr("n > 995")));
            let shifted = case.run(shift).await;
            let deleted = case.run(case.delete(Some(case.expr("n > 994")))).await;
            case.execute("DROP INDEX by_n ON $table").await;
            shifted.assert_count(4);
            deleted.assert_count(4);
        },
    )
    .await;
}

#[on_backends(mariadb, mysql)]
async fn a_filter_can_read_the_catalog(t: TestDb) {
    // On MariaDB 11.8, reading other databases would fail the write while another test runs DDL.
    let tables = "information_schema.tables WHERE table_schema = DATABASE()";
    let view = format!("CREATE VIEW engine AS SELECT table_name AS name FROM {tables}");
    t.execute(&view).await;
    for_each_case(&t, Schema::Children, async |case| {
        for source in [tables, "engine WHERE name = 'hare_outbox'"] {
            case.fill(3).await;
            let filter = || case.expr(&format!("id > 1 AND EXISTS (SELECT 1 FROM {source})"));
            let update = case.update("n", "0", Some(filter()));
            case.run(update).await.assert(2, [1, 0, 0]);
            case.run(case.delete(Some(filter()))).await.assert(2, [1]);
        }
    })
    .await;
    for_each_case_of(&t, Schema::Flat, &[Table::Default], async |case| {
        case.fill(1).await;
        let copy = case.copy(case.expr(&format!("EXISTS (SELECT 1 FROM {tables})")));
        case.run(copy).await.assert(1, [1, 1]);
    })
    .await;
}

#[on_backends(mariadb, mysql)]
async fn a_subquery_keeps_its_errors(t: TestDb) {
    t.execute("CREATE TABLE link (id int PRIMARY KEY); INSERT INTO link VALUES (0)")
        .await;
    for_each_case(&t, Schema::Flat, async |case| {
        case.fill(3).await;
        let update = |filter| -> Write { case.update("n", "0", Some(case.expr(filter))) };
        let outcome = case.run(update("note + 0 IN (SELECT id FROM link)")).await;
        outcome.assert_error("Truncated incorrect");
        if t.backend == Backend::MySql {
            for filter in [
                "n IN (SELECT n FROM $table)",
                "n > (SELECT MAX(n) FROM $table)",
            ] {
                case.run(update(filter)).await.assert_error("target table");
            }
        }
    })
    .await;
}

#[on_backends(mariadb, mysql)]
async fn an_assignment_reads_an_earlier_one_as_it_does_without_capture(t: TestDb) {
    t.execute(&format!(
        "CREATE TABLE owner (id int PRIMARY KEY, n int); INSERT INTO owner SELECT n, n FROM {}",
        hare_seaorm_tests::numbers(50)
    ))
    .await;
    // The value depends on the server and on its plan.
    let plain = RefCell::new(HashMap::new());
    for_each_case(&t, Schema::Flat, async |case| {
        for filter in [
            "parent_id IN (SELECT id FROM owner WHERE n = 1)",
            "id IN (SELECT id FROM owner WHERE n = 1)",
            "id IN (SELECT id FROM (SELECT id FROM $table LIMIT 3 FOR UPDATE SKIP LOCKED) j)",
        ] {
            case.fill(200).await;
            case.execute("UPDATE $table SET parent_id = id % 50; ANALYZE TABLE $table, owner")
                .await;
            let mut update = Query::update();
            update
                .table(case.table.name())
                .value("n", Expr::cust("n + 1"))
                .value("note", Expr::cust("n * 10"))
                .and_where(case.expr(filter));
            let outcome = case.run(Write::Update(update.into())).await;
            let changed = outcome.rows.iter().filter(|row| row.n != row.id);
            outcome.assert_count(changed.count() as u64);
            let mut plain = plain.borrow_mut();
            assert!(*plain.entry(filter).or_insert(outcome.rows.clone()) == outcome.rows);
        }
    })
    .await;
}

#[on_backends(mariadb, mysql)]
async fn a_filter_can_search_a_full_text_index(t: TestDb) {
    let case = Case::create(&t, Schema::Flat, Table::Default).await;
    case.fill(3).await;
    case.execute(
        "UPDATE $table SET note = 'apple' WHERE id > 1; ALTER TABLE $table ADD FULLTEXT (note)",
    )
    .await;
    let filter = || Some(case.expr("MATCH(note) AGAINST('apple' IN BOOLEAN MODE)"));
    let update = case.update("n", "0", filter());
    case.run(update).await.assert(2, [1, 0, 0]);
    case.run(case.delete(filter())).await.assert(2, [1]);
}

#[on_backends(mariadb, mysql)]
async fn a_delete_whose_cascade_makes_further_rows_match_is_exact_or_fails(t: TestDb) {
    let case = Case::create(&t, Schema::Flat, Table::Default).await;
    t.execute(
        "CREATE TABLE port (id int PRIMARY KEY, \
         FOREIGN KEY (id) REFERENCES lot (id) ON DELETE CASCADE); \
         CREATE TABLE edge (source int, target int, KEY (target), \
         FOREIGN KEY (source) REFERENCES port (id) ON DELETE CASCADE)",
    )
    .await;
    let mut counts = Vec::new();
    for api in [Api::Plain, Api::Builder] {
        case.fill(4).await;
        t.execute("INSERT INTO port SELECT id FROM lot; INSERT INTO edge VALUES (1, 3), (3, 4)")
            .await;
        let filter = case.expr("NOT EXISTS (SELECT 1 FROM edge WHERE target = lot.id)");
        let delete = case.delete(Some(filter));
        counts.push(match api {
            Api::Plain => delete.by_builder(&t.db).await,
            _ => delete.by_entity(case.table, &t.db).await,
        });
    }
    assert!(counts[1].is_err() || counts[1] == counts[0], "{counts:?}");
}

#[on_backends(mariadb, mysql)]
async fn a_limited_delete_keeps_its_limit_if_new_rows_precede_its_trees(t: TestDb) {
    let case = Case::create(&t, Schema::Tree("CASCADE"), Table::Default).await;
    case.execute("INSERT INTO $table (id, n, parent_id) VALUES (5, 5, NULL), (6, 6, 5)")
        .await;
    let insert = "INSERT INTO lot (id, n) VALUES (1, 1), (2, 2), (3, 3), (4, 4)";
    let pool = pool_interrupted_by(&t, "FOR UPDATE", insert).await;
    pool.execute_unprepared("SET SESSION TRANSACTION ISOLATION LEVEL READ COMMITTED")
        .await
        .unwrap();
    let delete = case.delete(None).first_by("id", 2);
    assert_eq!(delete.by_entity(case.table, &pool).await, Ok(2));
    assert_eq!(t.count("lot WHERE id > 2").await, 4);
}

#[on_backends(mariadb)]
async fn writes_of_similar_sizes_share_a_prepared_statement(t: TestDb) {
    let case = Case::create(&t, Schema::Flat, Table::Default).await;
    case.fill(40).await;
    let mut pool = t.another_pool(1).await;
    let statements = Statements::watch(&mut pool);
    for rows in 17..=32 {
        let update = case.update("n", "n", Some(Expr::col("id").lte(rows)));
        assert_eq!(update.by_entity(case.table, &pool).await, Ok(rows));
    }
    let updates = statements
        .take()
        .into_iter()
        .filter(|sql| sql.starts_with("UPDATE"));
    assert_eq!(HashSet::<String>::from_iter(updates).len(), 1);
}

// Version 10.11 gives all three rows the same value, with or without capture.
#[on_backends(mariadb)]
async fn a_sorted_update_that_reads_its_own_table_keeps_its_plan(t: TestDb) {
    t.execute(
        "CREATE TABLE link (id int PRIMARY KEY, lot_id int); \
         INSERT INTO link VALUES (1, 1), (2, 4), (3, 8)",
    )
    .await;
    let plain = RefCell::new(None);
    for_each_case(&t, Schema::Flat, async |case| {
        case.fill(9).await;
        let mut update = Query::update();
        update
            .table(case.table.name())
            .value("n", case.expr("n + (SELECT MAX(s.n) FROM $table s)"))
            .and_where(case.expr("EXISTS (SELECT 1 FROM link WHERE lot_id = $table.id)"))
            .order_by("n", sea_orm::Order::Asc);
        let outcome = case.run(Write::Update(update.into())).await;
        let values = Vec::from_iter(outcome.rows.iter().map(|row| row.n));
        outcome.assert(3, plain.borrow_mut().get_or_insert(values).clone());
    })
    .await;
}
