//! Every kind of raw write gets exactly one event per changed row.

use hare_seaorm::capture::BypassDetector;
use hare_seaorm_tests::database::until_someone_waits_for_a_lock;
use hare_seaorm_tests::role::Role;
use hare_seaorm_tests::{TestDb, on_backends};
use sea_orm::sqlx::postgres::PgPoolCopyExt;
use sea_orm::{
    ConnectionTrait, DbBackend, Delete, Deleter, EntityTrait, Insert, Inserter, IsolationLevel,
    QueryTrait, Statement, TransactionTrait, TryInsert, Update,
};
use serde_json::json;

use crate::fixture::{CREATE_LOAN, install, loan, payload, take};
use crate::lending::{
    add_parent, assert_events, assert_script, change_key, delete_all, renewal, row, seed, set_up,
};

#[on_backends(postgres, postgres18)]
async fn every_kind_of_statement_is_captured(t: TestDb) {
    install(&t, CREATE_LOAN, &["Loan"]).await;
    let pool = t.db.get_postgres_connection_pool();
    let mut copy = pool.copy_in_raw("COPY loan (id) FROM STDIN").await.unwrap();
    copy.send(&b"1\n2\n"[..]).await.unwrap();
    copy.finish().await.unwrap();
    assert_events(&t, "insert Loan:1, insert Loan:2").await;

    let script = "\
        UPDATE loan SET status = status => update Loan:1, update Loan:2
        UPDATE loan SET status = 'late' WHERE false =>
        INSERT INTO loan VALUES (2), (3) ON CONFLICT DO NOTHING => insert Loan:3
        INSERT INTO loan VALUES (3), (4) ON CONFLICT (id) DO UPDATE SET status = 'late' \
            => update Loan:3, insert Loan:4
        WITH gone AS (DELETE FROM loan WHERE id = 1 RETURNING id) INSERT INTO loan TABLE gone \
            => delete Loan:1, insert Loan:1
        WITH unread AS (DELETE FROM loan WHERE id = 1) SELECT => delete Loan:1
        CREATE VIEW late AS SELECT id FROM loan WHERE status = 'late' =>
        UPDATE late SET id = 5; DELETE FROM late => update Loan:5, delete Loan:5
        INSERT INTO late VALUES (6) => insert Loan:6
        BEGIN; DELETE FROM loan; ROLLBACK =>
        DO $$ BEGIN DELETE FROM loan; RAISE 'undo'; \
            EXCEPTION WHEN raise_exception THEN DELETE FROM loan WHERE id = 6; END $$ \
            => delete Loan:6";
    assert_script(&t, script).await;

    if t.is_postgres_from(15).await {
        let merge = "MERGE INTO loan USING (VALUES (2), (4), (7)) AS s (id) ON loan.id = s.id \
            WHEN MATCHED AND s.id = 2 THEN UPDATE SET status = 'late' WHEN MATCHED THEN DELETE \
            WHEN NOT MATCHED THEN INSERT VALUES (s.id) \
            => update Loan:2, delete Loan:4, insert Loan:7";
        assert_script(&t, merge).await;
    }
}

#[on_backends(postgres, postgres18)]
async fn cascades_follow_their_parent(t: TestDb) {
    set_up(&t).await;
    add_parent(&t, "reader", "shelf_room", "SET NULL").await;
    add_parent(&t, "renewal", "reader", "CASCADE").await;
    let script = "\
        INSERT INTO shelf_room VALUES (1) =>
        INSERT INTO reader VALUES (1, 1), (2, 1) => insert Reader:1, insert Reader:2
        INSERT INTO renewal VALUES (1, 1), (2, 2) => insert Renewal:1, insert Renewal:2
        UPDATE reader SET id = 3 WHERE id = 1 => update Reader:3, update Renewal:1
        DELETE FROM reader WHERE id = 3 => delete Reader:3, delete Renewal:1
        DELETE FROM shelf_room => update Reader:2
        TRUNCATE shelf_room CASCADE => delete Reader:2, delete Renewal:2
        TRUNCATE reader, renewal =>";
    assert_script(&t, script).await;
}

#[on_backends(postgres, postgres18)]
async fn orm_writes_that_bypass_the_library_are_captured(t: TestDb) {
    set_up(&t).await;
    let (db, new) = (&t.db, |id| row!(renewal, id));
    Insert::one(new(1)).exec(db).await.unwrap();
    Insert::many([new(2)]).exec(db).await.unwrap();
    TryInsert::one(new(3)).exec(db).await.unwrap();
    let inserter = Inserter::<renewal::ActiveModel>::new(None, Insert::one(new(4)).into_query());
    inserter.exec_without_returning(db).await.unwrap();
    Delete::one(new(1)).exec(db).await.unwrap();
    Deleter::new(delete_all("renewal")).exec(db).await.unwrap();
    let each = |verb| {
        [1, 2, 3, 4]
            .map(|id| format!("{verb} Renewal:{id}"))
            .join(", ")
    };
    assert_events(&t, &["insert", "delete"].map(each).join(", ")).await;

    add_parent(&t, "renewal", "shelf_room", "CASCADE").await;
    seed(
        &t,
        "INSERT INTO shelf_room VALUES (1); INSERT INTO renewal VALUES (1, 1)",
    )
    .await;
    Update::one(new(1)).exec(db).await.unwrap();
    Update::many(renewal::Entity)
        .set(new(1))
        .exec(db)
        .await
        .unwrap();
    let generic = <renewal::Entity as EntityTrait>::update_many();
    generic.set(new(1)).exec(db).await.unwrap();
    db.execute(&change_key("shelf_room", 1, 2)).await.unwrap();
    let update = change_key("renewal", 1, 1).returning_all().take();
    db.execute(&update).await.unwrap();
    db.query_one(&update).await.unwrap();
    db.query_all(&update).await.unwrap();
    let raw = renewal::Entity::find().from_raw_sql(DbBackend::Postgres.build(&update));
    raw.one(&hare_seaorm::Connection::new(db.clone()))
        .await
        .unwrap();
    assert_events(&t, &["update Renewal:1"; 8].join(", ")).await;

    seed(&t, "INSERT INTO renewal VALUES (2)").await;
    renewal::Entity::delete_by_parent_id(2)
        .exec(db)
        .await
        .unwrap();
    Delete::many(renewal::Entity).exec(db).await.unwrap();
    assert_events(&t, "delete Renewal:1, delete Renewal:2").await;
}

#[on_backends(postgres, postgres18)]
async fn only_the_declared_operations_are_captured(t: TestDb) {
    set_up(&t).await;
    let script = "\
        INSERT INTO visit VALUES (1) =>
        INSERT INTO visit VALUES (1), (2) ON CONFLICT (id) DO UPDATE SET id = 1 => update Visit:1
        DELETE FROM visit WHERE id = 1; TRUNCATE visit =>
        INSERT INTO reader_link VALUES (1, 1) => insert ReaderLink:1:1
        UPDATE reader_link SET renewal_id = 2 =>
        TRUNCATE reader_link => delete ReaderLink:1:2";
    assert_script(&t, script).await;
}

#[on_backends(postgres, postgres18)]
async fn truncate_includes_rows_committed_while_it_waits(t: TestDb) {
    install(&t, CREATE_LOAN, &["Loan"]).await;
    let txn = t.db.begin().await.unwrap();
    let row = loan::ActiveModel {
        id: sea_orm::Set(1),
        ..Default::default()
    };
    row.insert(&txn).await.unwrap();
    tokio::join!(t.execute("TRUNCATE loan"), async {
        until_someone_waits_for_a_lock(&t).await;
        txn.commit().await.unwrap();
    });
    assert_events(&t, "*insert Loan:1, delete Loan:1").await;
}

async fn assert_truncate_is_refused(db: &impl ConnectionTrait) {
    let error = db.execute_unprepared("TRUNCATE loan").await.unwrap_err();
    assert!(error.to_string().contains("use DELETE"), "{error}");
}

#[on_backends(postgres, postgres18)]
async fn truncate_is_refused_above_read_committed(t: TestDb) {
    install(&t, CREATE_LOAN, &["Loan"]).await;
    seed(&t, "INSERT INTO loan VALUES (1)").await;
    for level in [IsolationLevel::RepeatableRead, IsolationLevel::Serializable] {
        let txn = t.db.begin_with_config(Some(level), None).await.unwrap();
        assert_truncate_is_refused(&txn).await;
        txn.rollback().await.unwrap();
    }
    let script = "BEGIN ISOLATION LEVEL READ UNCOMMITTED; TRUNCATE loan; COMMIT => delete Loan:1";
    assert_script(&t, script).await;
}

#[on_backends(postgres, postgres18)]
async fn truncate_is_refused_only_under_forced_row_level_security(t: TestDb) {
    let (owner, writer) = (Role::new(&t).await, Role::new(&t).await);
    owner.grant_only(&["INSERT ON hare_outbox"]).await;
    let ddl = format!(
        "{CREATE_LOAN}; INSERT INTO loan VALUES (1);
         ALTER TABLE loan OWNER TO {}, ENABLE ROW LEVEL SECURITY, FORCE ROW LEVEL SECURITY",
        owner.name
    );
    install(&t, &ddl, &["Loan"]).await;
    writer.grant_only(&["TRUNCATE ON loan"]).await;
    assert_truncate_is_refused(&writer.db).await;
    t.execute("ALTER TABLE loan NO FORCE ROW LEVEL SECURITY")
        .await;
    writer.db.execute_unprepared("TRUNCATE loan").await.unwrap();
    writer.drop().await;
    owner.drop().await;
    assert_events(&t, "delete Loan:1").await;
}

#[on_backends(postgres, postgres18)]
async fn changes_that_fire_no_trigger_have_no_events(t: TestDb) {
    install(&t, CREATE_LOAN, &["Loan"]).await;
    let script = "\
        BEGIN; SET LOCAL session_replication_role = replica; INSERT INTO loan VALUES (1); COMMIT =>
        ALTER TABLE loan ALTER status TYPE text USING 'lost' =>";
    assert_script(&t, script).await;
}

#[on_backends(postgres, postgres18)]
async fn events_have_only_the_columns_of_the_entity(t: TestDb) {
    install(&t, CREATE_LOAN, &["Loan"]).await;
    seed(
        &t,
        "INSERT INTO loan VALUES (1); ALTER TABLE loan ADD password text",
    )
    .await;
    t.execute(
        "SET LOCAL TimeZone = 'Asia/Tokyo'; SET LOCAL DateStyle = 'German';
         UPDATE loan SET id = id, status = 'late', password = 'secret'",
    )
    .await;
    let mut event = payload(&take(&t).await[0]);
    assert!(
        event["occurred_at"]
            .take()
            .as_str()
            .unwrap()
            .ends_with("+00:00")
    );
    let expected = json!({
        "model": "library.Loan", "operation": "update", "pk": 1, "changed": ["status"],
        "before": {"id": 1, "status": "open"}, "after": {"id": 1, "status": "late"},
        "occurred_at": null,
    });
    assert_eq!(event, expected);
}

#[on_backends(postgres, sqlite)]
async fn the_bypass_detector_reports_only_tables_without_triggers(t: TestDb) {
    let (mut db, detector) = (t.db.clone(), BypassDetector::new());
    detector.install(&mut db);
    for table in ["shelf", "renewal"] {
        t.execute(&format!("CREATE TABLE {table} (id int)")).await;
        let sql = format!("DELETE FROM {table}");
        db.execute_raw(Statement::from_string(db.get_database_backend(), sql))
            .await
            .unwrap();
    }
    let tables: Vec<_> = detector
        .take()
        .into_iter()
        .map(|found| found.table)
        .collect();
    if t.is(DbBackend::Postgres) {
        assert_eq!(tables, ["shelf"]);
    } else {
        assert_eq!(tables, ["shelf", "renewal"]);
    }
}

#[on_backends(postgres, sqlite)]
async fn a_connection_accepts_a_raw_write_only_once_the_triggers_are_installed(t: TestDb) {
    const INSERT: &str = "INSERT INTO loan (id) VALUES (1)";
    t.execute(CREATE_LOAN).await;
    let db = hare_seaorm::Connection::new(t.db.clone());
    let error = db.execute_unprepared(INSERT).await.unwrap_err().to_string();
    assert!(error.contains("`library.Loan`"), "{error}");
    if t.is(DbBackend::Postgres) {
        assert!(error.contains("triggers::install"), "{error}");
        install(&t, "SELECT", &["Loan"]).await;
        db.execute_unprepared(INSERT).await.unwrap();
        assert_events(&t, "insert Loan:1").await;
    }
}
