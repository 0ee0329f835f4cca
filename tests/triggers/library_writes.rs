//! The triggers skip exactly the rows whose events the library writes.

#[expect(dead_code, reason = "these tests need only one pool mode")]
#[path = "../databases/pgbouncer.rs"]
mod pgbouncer;

use futures_util::future::join_all;
use hare_seaorm::capture::{backfill, insert_select, update_each};
use hare_seaorm::{Connection, Error};
use hare_seaorm_tests::statements::Statements;
use hare_seaorm_tests::{TestDb, on_backends};
use sea_orm::sea_query::{CommonTableExpression, Expr, InsertStatement, OnConflict, Query};
use sea_orm::{
    ActiveModelTrait, ConnectionTrait, DbErr, QueryFilter, QueryTrait, TransactionTrait,
};

use self::pgbouncer::{PgBouncer, Pooling};
use crate::fixture::take_summaries;
use crate::lending::{
    add_parent, assert_events, change_key, delete_all, reader, renewal, row, seed, set_up,
};

/// An entity of the multi-statement strategy, and one of the single-statement strategy.
const STRATEGIES: [(&str, &str); 2] = [("reader", "Reader"), ("renewal", "Renewal")];

/// Runs every kind of write with both strategies, and returns the expected events.
async fn write_all(db: &impl ConnectionTrait) -> Result<String, DbErr> {
    macro_rules! write_to {
        ($module:ident) => {{
            use $module::{Column, Entity};
            let new = |id| row!($module, id);
            let raw = concat!("UPDATE ", stringify!($module), " SET id = 1 WHERE id = 1");
            new(1).insert(db).await?;
            db.execute_unprepared(raw).await?;
            new(1).update(db).await?;
            ActiveModelTrait::update(new(1), db).await?;
            update_each(db, [new(1)]).await?;
            Entity::delete_by_id(9).exec(db).await?;
            db.execute_unprepared(raw).await?;

            Entity::insert_many([new(1), new(2)])
                .on_conflict_do_nothing()
                .exec(db)
                .await?;
            let upsert = Entity::insert_many([new(3), new(2)]).on_conflict(update_status());
            upsert.exec_without_returning(db).await?;
            let select = Query::select().expr(Expr::val(4)).take();
            insert_select::<Entity, _>(db, [Column::Id], select).await?;

            // Without parentheses, the first operand would bypass the mark.
            let either = || Expr::cust("id + 0 = 1 OR id + 0 = 9");
            let update = Entity::update_many().col_expr(Column::Status, Expr::val("lost"));
            update.filter(either()).exec(db).await?;
            Entity::delete_many().filter(either()).exec(db).await?;
            new(2).delete(db).await?;
            // A delete of several rows would report them in their physical order, which varies.
            Entity::delete_by_id(3).exec(db).await?;
            Entity::delete_many().exec_with_returning(db).await?;
        }};
    }
    write_to!(reader);
    write_to!(renewal);
    let events = "*insert _:1, update _:1, *update _:1, *update _:1, *update _:1, update _:1, \
        *insert _:2, *insert _:3, *update _:2, *insert _:4, \
        *update _:1, *delete _:1, *delete _:2, *delete _:3, *delete _:4";
    Ok(STRATEGIES
        .map(|(_, name)| events.replace('_', name))
        .join(", "))
}

fn update_status() -> OnConflict {
    OnConflict::column("id").update_column("status").to_owned()
}

fn insert(table: &'static str, ids: impl IntoIterator<Item = i32>) -> InsertStatement {
    let rows = ids.into_iter().map(|id| [Expr::val(id)]);
    Query::insert()
        .into_table(table)
        .columns(["id"])
        .values_from_panic(rows)
        .take()
}

async fn start_pgbouncer(t: &TestDb) -> PgBouncer {
    let settings = "ignore_startup_parameters = extra_float_digits\ndefault_pool_size = 2";
    PgBouncer::start(t, Pooling::TransactionsWithStatements, settings).await
}

#[on_backends(postgres, postgres18)]
async fn every_write_is_captured_once_on_every_connection(t: TestDb) {
    set_up(&t).await;
    let pgbouncer = start_pgbouncer(&t).await;
    for db in [t.db.clone(), pgbouncer.pool(2).await] {
        let expected = write_all(&db).await.unwrap();
        assert_events(&t, &expected).await;

        let txn = db.begin().await.unwrap();
        write_all(&txn).await.unwrap();
        txn.commit().await.unwrap();
        assert_events(&t, &expected).await;

        let txn = hare_seaorm::begin(&db).await.unwrap();
        write_all(&txn).await.unwrap();
        txn.commit().await.unwrap();
        assert_events(&t, &expected).await;

        write_all(&Connection::new(db)).await.unwrap();
        assert_events(&t, &expected).await;
    }
}

#[on_backends(postgres, postgres18)]
async fn marks_do_not_reach_other_clients_of_pgbouncer(t: TestDb) {
    set_up(&t).await;
    let pgbouncer = start_pgbouncer(&t).await;
    let db = pgbouncer.pool(6).await;
    join_all((10..40).map(async |id| {
        let txn = db.begin().await.unwrap();
        ActiveModelTrait::insert(row!(renewal, id), &txn)
            .await
            .unwrap();
        txn.commit().await.unwrap();
        row!(renewal, id).update(&db).await.unwrap();
        db.execute(&change_key("renewal", id, id)).await.unwrap();
    }))
    .await;
    let events = take_summaries(&t).await;
    for id in 10..40 {
        let key = format!(" Renewal:{id}");
        let of_row: Vec<_> = events
            .iter()
            .filter_map(|event| event.strip_suffix(&key))
            .collect();
        assert_eq!(of_row, ["*insert", "*update", "update"]);
    }
}

#[on_backends(postgres, postgres18)]
async fn chunked_writes_are_captured_once(t: TestDb) {
    set_up(&t).await;
    let db = Connection::new(t.db.clone());
    for (table, _) in STRATEGIES {
        db.execute(&insert(table, 0..5_001)).await.unwrap();
        db.execute(Query::update().table(table).value("status", "late"))
            .await
            .unwrap();
        db.execute(&delete_all(table)).await.unwrap();
    }
    let distinct = "(SELECT DISTINCT topic, ordering_key FROM hare_outbox) AS changes";
    assert_eq!(t.count(distinct).await, 6 * 5_001);
    assert_eq!(t.count("hare_outbox").await, 6 * 5_001);
}

#[on_backends(postgres, postgres18)]
async fn a_backfill_fires_no_trigger(t: TestDb) {
    set_up(&t).await;
    seed(
        &t,
        "INSERT INTO reader VALUES (1); INSERT INTO renewal VALUES (1)",
    )
    .await;
    backfill::<reader::Entity>(&t.db).await.unwrap();
    backfill::<renewal::Entity>(&t.db).await.unwrap();
    assert_events(&t, "*snapshot Reader:1, *snapshot Renewal:1").await;
}

#[on_backends(postgres, postgres18)]
async fn cascades_are_captured_once_whichever_table_has_triggers(t: TestDb) {
    // Each table, and the events of changing a key to 2 and of deleting that row.
    const TABLES: [(&str, &str, &str); 5] = [
        ("reader", "*update Reader:2", "*delete Reader:2"),
        ("renewal", "*update Renewal:2", "*delete Renewal:2"),
        ("visit", "*update Visit:2", ""),
        ("shelf_sign", "*update ShelfSign:2", "*delete ShelfSign:2"),
        ("shelf_room", "", ""),
    ];
    set_up(&t).await;
    for (parent, parent_update, parent_delete) in TABLES {
        for (child, update, delete) in TABLES {
            for (action, effect) in [("CASCADE", delete), ("SET NULL", update)] {
                add_parent(&t, child, parent, action).await;
                seed(&t, &format!("INSERT INTO {parent} VALUES (1)")).await;
                seed(&t, &format!("INSERT INTO {child} VALUES (7, 1)")).await;
                // A connection caches the foreign keys of uncaptured tables for a second.
                let db = Connection::new(t.db.clone());
                db.execute(&change_key(parent, 1, 2)).await.unwrap();
                let either = Expr::cust("id + 0 = 2 OR id + 0 = 9");
                db.execute(delete_all(parent).and_where(either))
                    .await
                    .unwrap();

                let [update, effect] = [update, effect].map(|event| event.replace('2', "7"));
                let mut expected = vec![&*update, parent_update, &effect, parent_delete];
                expected.retain(|event| !event.is_empty());
                assert_eq!(
                    take_summaries(&t).await,
                    expected,
                    "{parent} {action} {child}"
                );
                let reset =
                    format!("DELETE FROM {child}; ALTER TABLE {child} DROP CONSTRAINT parent");
                t.execute(&reset).await;
            }
        }
    }
}

#[on_backends(postgres, postgres18)]
async fn a_row_that_references_itself_is_captured_once(t: TestDb) {
    set_up(&t).await;
    let db = Connection::new(t.db.clone());
    for (table, name) in STRATEGIES {
        add_parent(&t, table, table, "CASCADE").await;
        seed(&t, &format!("INSERT INTO {table} VALUES (1, 1)")).await;
        db.execute(&change_key(table, 1, 2)).await.unwrap();
        db.execute(&delete_all(table)).await.unwrap();
        assert_events(&t, &format!("*update {name}:2, *delete {name}:2")).await;
    }
}

#[on_backends(postgres, postgres18)]
async fn raw_sql_in_the_extend_function_of_a_parent_is_captured(t: TestDb) {
    set_up(&t).await;
    add_parent(&t, "renewal", "shelf", "CASCADE").await;
    seed(&t, "INSERT INTO shelf VALUES (1, NULL, 'closed')").await;
    seed(&t, "INSERT INTO renewal VALUES (7, 1)").await;
    let db = Connection::new(t.db.clone());
    db.execute(&change_key("shelf", 1, 2)).await.unwrap();
    assert_events(&t, "*update Renewal:7, update Renewal:7, *update Shelf:2").await;
}

#[on_backends(postgres, postgres18)]
async fn an_upsert_emits_only_the_declared_operations(t: TestDb) {
    set_up(&t).await;
    let db = Connection::new(t.db.clone());
    for ids in [1..2, 1..3] {
        db.execute(insert("visit", ids).on_conflict(update_status()))
            .await
            .unwrap();
    }
    assert_events(&t, "*update Visit:1").await;
}

#[on_backends(postgres, postgres18)]
async fn a_savepoint_rollback_does_not_revive_a_mark(t: TestDb) {
    set_up(&t).await;
    for (table, name) in STRATEGIES {
        let raw = format!("UPDATE {table} SET status = 'late'");
        let txn = hare_seaorm::begin(&t.db).await.unwrap();
        txn.execute(&insert(table, [1])).await.unwrap();
        let savepoint = txn.begin().await.unwrap();
        savepoint.execute_unprepared(&raw).await.unwrap();
        savepoint.execute(&insert(table, [2])).await.unwrap();
        savepoint.execute(&insert(table, [3, 1])).await.unwrap_err();
        savepoint.rollback().await.unwrap();
        txn.execute_unprepared(&raw).await.unwrap();
        txn.execute(&delete_all(table)).await.unwrap();
        txn.commit().await.unwrap();
        assert_events(
            &t,
            &format!("*insert {name}:1, update {name}:1, *delete {name}:1"),
        )
        .await;
    }
}

#[on_backends(postgres, postgres18)]
async fn a_with_clause_can_write_only_other_tables(t: TestDb) {
    set_up(&t).await;
    seed(
        &t,
        "INSERT INTO reader VALUES (1); INSERT INTO renewal VALUES (1)",
    )
    .await;
    let delete_with = |table| {
        let mut clause = CommonTableExpression::new();
        clause.table_name("gone").query(delete_all(table));
        let mut delete = reader::Entity::delete_many();
        QueryTrait::query(&mut delete).with_cte(clause);
        delete.exec(&t.db)
    };
    let error = delete_with("reader").await.unwrap_err();
    assert!(
        matches!(Error::find(&error), Some(Error::Unsupported { .. })),
        "{error}"
    );
    delete_with("renewal").await.unwrap();
    assert_events(&t, "delete Renewal:1, *delete Reader:1").await;
}

#[on_backends(postgres, postgres18)]
async fn the_mark_adds_no_statement_and_needs_the_option(t: TestDb) {
    set_up(&t).await;
    let mut db = t.another_pool(1).await;
    let statements = Statements::watch(&mut db);
    let db = Connection::new(db);
    let count = async |table| {
        db.execute(&insert(table, [1])).await.unwrap();
        db.execute(insert(table, [1]).on_conflict(update_status()))
            .await
            .unwrap();
        db.execute(Query::update().table(table).value("status", "late"))
            .await
            .unwrap();
        db.execute(&delete_all(table)).await.unwrap();
        let all = statements.take();
        (
            all.len(),
            all.concat().matches("hare_seaorm.captured").count(),
        )
    };
    for (with_option, without) in [("renewal", "shelf_sign"), ("reader", "shelf")] {
        let (baseline, marks) = count(without).await;
        assert_eq!(marks, 0);
        assert_eq!(count(with_option).await, (baseline, 4));
    }
}
