//! A pause applies to exactly one outbox, also after its database or schema gets another name.

use hare_seaorm::admin::OutboxAdmin;
use hare_seaorm::{Error, MemoryDelivery};
use hare_seaorm_migration::OutboxTable;
use hare_seaorm_tests::bench::{foreign_token, relay, write};
use hare_seaorm_tests::{TestDb, on_backends};
use sea_orm::{ConnectionTrait, DatabaseConnection};
use sea_orm_migration::SchemaManager;

fn admin(db: &DatabaseConnection) -> OutboxAdmin {
    OutboxAdmin::new(db.clone())
}

fn database(t: &TestDb) -> &str {
    t.url.rsplit_once('/').unwrap().1
}

async fn paused(admin: &OutboxAdmin) -> Vec<String> {
    let pauses = admin.pauses().await.unwrap();
    pauses.into_iter().map(|pause| pause.topic).collect()
}

async fn flush(db: &DatabaseConnection) -> usize {
    let outcome = relay(db, MemoryDelivery::new()).flush(10).await;
    outcome.unwrap().delivered
}

/// Stores a pause as release `31edf3e` does.
async fn released_pause(t: &TestDb, outbox: &str, topic: &str) {
    let id = foreign_token(t);
    t.execute(&format!(
        "INSERT INTO hare_operation (id, outbox, action, topic) \
         VALUES ({id}, '{outbox}', 'pause', '{topic}')"
    ))
    .await;
}

/// Copies the rows of `from` into `to`, as restoring a dump does.
async fn restore(from: &TestDb, to: &TestDb) {
    for table in ["hare_outbox", "hare_operation"] {
        let source = database(from);
        to.execute(&format!(
            "INSERT INTO {table} SELECT * FROM {source}.{table}"
        ))
        .await;
    }
}

#[on_backends(mariadb, mysql)]
async fn pauses_survive_a_restore_under_another_database_name(t: TestDb) {
    let original = t.twin().await;
    for topic in ["mail.sent", "sms.sent", "other"] {
        write(&original, topic, None).await;
    }
    released_pause(
        &original,
        &format!("{}.hare_outbox", database(&original)),
        "sms.*",
    )
    .await;
    admin(&original.db).pause("mail.*").await.unwrap();
    let stored = format!(
        "hare_operation WHERE outbox = '{}.hare_outbox'",
        database(&original)
    );
    assert_eq!(
        original.count(&stored).await,
        2,
        "pauses are stored under the name that earlier releases read"
    );

    restore(&original, &t).await;
    let restored = admin(&t.db);
    assert_eq!(flush(&t.db).await, 1);
    assert_eq!(paused(&restored).await, ["sms.*", "mail.*"]);
    assert!(restored.resume("sms.*").await.unwrap());
    assert_eq!(flush(&t.db).await, 1);
    assert_eq!(paused(&admin(&original.db)).await, ["sms.*", "mail.*"]);

    drop(original);
    assert_eq!(flush(&t.db).await, 0);
    assert!(restored.resume("mail.*").await.unwrap());
    assert_eq!(flush(&t.db).await, 1);
}

#[on_backends(mariadb, mysql)]
async fn a_pause_of_a_namesake_in_another_database_stays_with_it(t: TestDb) {
    let (other, copy) = (t.twin().await, t.twin().await);
    let name = format!("{}.hare_outbox", database(&other));
    write(&t, "mail.sent", None).await;
    admin(&t.db).table(&name).pause("mail.*").await.unwrap();
    restore(&t, &copy).await;
    for db in [&t.db, &copy.db] {
        assert!(!admin(db).resume("mail.*").await.unwrap());
        assert_eq!(flush(db).await, 1);
        assert_eq!(paused(&admin(db).table(&name)).await, ["mail.*"]);
    }
}

#[on_backends(mariadb, mysql)]
async fn a_released_pause_of_a_namesake_in_another_database_stays_with_it(t: TestDb) {
    let other = t.twin().await;
    other.execute("DROP TABLE hare_operation").await;
    let name = format!("{}.hare_outbox", database(&other));
    released_pause(&t, &name, "mail.*").await;
    write(&t, "mail.sent", None).await;
    assert!(!admin(&t.db).resume("mail.*").await.unwrap());
    assert_eq!(flush(&t.db).await, 1);
    assert!(admin(&t.db).table(&name).resume("mail.*").await.unwrap());
}

#[on_backends(postgres)]
async fn pauses_survive_a_renamed_schema_and_stay_with_their_outbox(t: TestDb) {
    for topic in ["mail.sent", "sms.sent", "push.sent"] {
        write(&t, topic, None).await;
    }
    for schema in ["accounts", "dropped"] {
        t.execute(&format!("CREATE SCHEMA {schema}")).await;
        OutboxTable::new("hare_outbox")
            .schema(schema)
            .create(&SchemaManager::new(&t.db))
            .await
            .unwrap();
    }
    admin(&t.db).pause("mail.*").await.unwrap();
    released_pause(&t, "accounts.hare_outbox", "sms.*").await;
    admin(&t.db)
        .table("dropped.hare_outbox")
        .pause("push.*")
        .await
        .unwrap();
    t.execute("DROP SCHEMA dropped CASCADE; ALTER SCHEMA public RENAME TO shop")
        .await;
    let db = t.another_pool(1).await;
    db.execute_unprepared("SET search_path = shop")
        .await
        .unwrap();

    assert_eq!(flush(&db).await, 2);
    assert_eq!(
        paused(&admin(&db).table("accounts.hare_outbox")).await,
        ["sms.*"]
    );
    assert!(admin(&db).resume("mail.*").await.unwrap());
    assert_eq!(flush(&db).await, 1);
}

#[on_backends(sqlite)]
async fn a_pause_applies_however_the_table_name_is_capitalised(t: TestDb) {
    write(&t, "mail.sent", None).await;
    admin(&t.db)
        .table("HARE_OUTBOX")
        .pause("mail.*")
        .await
        .unwrap();
    assert_eq!(flush(&t.db).await, 0);
    assert!(admin(&t.db).resume("mail.*").await.unwrap());
}

#[on_backends(postgres, sqlite, matrix(mariadb, mysql))]
async fn only_an_existing_outbox_can_be_paused(t: TestDb) {
    for table in ["no_such_table", "hare_attempt", "nowhere.hare_outbox"] {
        let admin = admin(&t.db).table(table);
        let results = [
            admin.pause("a").await,
            admin.resume("a").await.map(drop),
            admin.pauses().await.map(drop),
        ];
        for result in results {
            let is_named = matches!(
                &result,
                Err(Error::Config(error)) if error.to_string().contains(&format!("`{table}`"))
            );
            assert!(is_named, "{table}: {result:?}");
        }
    }
    assert_eq!(t.count("hare_operation").await, 0);
}
