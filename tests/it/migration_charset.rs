//! The library's text columns are converted to `utf8mb4` on MariaDB and MySQL.

use hare_seaorm::admin::OutboxAdmin;
use hare_seaorm::outbox::{self, OutboxMessage};
use hare_seaorm::{CallableDelivery, OutboxRelay};
use hare_seaorm_migration::{OutboxTable, install};
use hare_seaorm_tests::{Empty, Migrator, TestDb, on_backends, unique_name, within};
use sea_orm::TransactionTrait;
use sea_orm_migration::{MigratorTrait, SchemaManager};

use crate::install::sql_after;
use crate::migration_rerun::schema;
use crate::migration_upgrade::create_released_outbox;

/// The number of migrations before the conversion.
const EARLIER_MIGRATIONS: u32 = 19;
const EMOJI: &str = "é 注文 🚫";

/// Creates the library's tables in `charset`, without converting them.
async fn create_unconverted(t: &TestDb, charset: &str) {
    t.execute(&format!("ALTER DATABASE CHARACTER SET {charset}"))
        .await;
    let db = t.another_pool(1).await;
    Migrator::up(&db, Some(EARLIER_MIGRATIONS)).await.unwrap();
    db.close().await.unwrap();
}

/// Returns the columns of the database `name`, an SQL expression, that are not `utf8mb4`.
async fn unconverted(t: &TestDb, name: &str) -> Vec<String> {
    let sql = format!(
        "SELECT CAST(CONCAT(TABLE_NAME, '.', COLUMN_NAME) AS CHAR) FROM information_schema.COLUMNS \
         WHERE TABLE_SCHEMA = {name} AND CHARACTER_SET_NAME <> 'utf8mb4' \
         AND COLUMN_NAME <> 'version' ORDER BY 1"
    );
    let rows = t.rows(&sql).await;
    Vec::from_iter(rows.iter().map(|row| row.try_get_by_index(0).unwrap()))
}

/// Asserts that a relay's name, an error, an operator and a reason can have any character.
async fn assert_emoji_are_stored(t: &TestDb) {
    let message = OutboxMessage::new("new", &1).unwrap();
    let event = outbox::enqueue(&t.db, message).await.unwrap().event;
    let fail = CallableDelivery::new(|event: outbox::Model| async move {
        assert_eq!(event.leased_by.as_deref(), Some(EMOJI));
        Err::<(), _>(std::io::Error::other(EMOJI))
    });
    let relay = OutboxRelay::new(t.db.clone(), fail).name(EMOJI);
    relay.max_delivery_attempts(1).poll_once().await.unwrap();
    let admin = OutboxAdmin::new(t.db.clone()).operator(EMOJI);
    admin.pause("new").reason(EMOJI).await.unwrap();
    assert!(admin.resume("new").await.unwrap());

    // Collations can treat all emoji as equal.
    let is = |column: &str| format!("HEX({column}) = HEX('{EMOJI}')");
    for rows in [
        format!(
            "hare_outbox WHERE sequence = {} AND {}",
            event.sequence,
            is("last_error")
        ),
        format!("hare_attempt WHERE {} AND {}", is("relay"), is("error")),
        format!(
            "hare_operation WHERE {} AND {} AND {}",
            is("operator"),
            is("reason"),
            is("ended_by")
        ),
    ] {
        assert_eq!(t.count(&rows).await, 1, "{rows}");
    }
}

#[on_backends(mariadb, mysql)]
async fn every_route_converts_the_columns_and_keeps_their_text(t: Empty) {
    for (charset, text, route) in [
        ("latin1", "Größe €", "migrator"),
        ("utf8mb3", "é 注文", "install"),
        ("latin1", "Größe €", "sql"),
    ] {
        let t = TestDb::empty(t.backend).await;
        create_unconverted(&t, charset).await;
        let old = [
            ("last_error", format!("'{text}'")),
            ("leased_by", format!("'{text}'")),
            ("published_at", "NOW()".to_owned()),
        ];
        for _ in 0..2 {
            t.insert_event("hare_outbox", &old).await.unwrap();
        }
        t.execute("DELETE FROM hare_outbox WHERE sequence = 2")
            .await;
        assert_eq!(unconverted(&t, "DATABASE()").await.len(), 11);

        match route {
            "migrator" => Migrator::up(&t.db, None).await.unwrap(),
            "install" => install(&t.db).await.unwrap(),
            _ => t.execute(&sql_after(t.backend, "19").await).await,
        }
        assert_eq!(unconverted(&t, "DATABASE()").await, [""; 0], "{route}");
        assert_emoji_are_stored(&t).await;
        let [old, new] = t.outbox().await.try_into().unwrap();
        assert_eq!(old.last_error.as_deref(), Some(text));
        assert_eq!(old.leased_by.as_deref(), Some(text));
        // Copying the table must not make the server reuse the deleted event's sequence.
        assert!(new.sequence > 2);
    }
}

#[on_backends(mariadb, mysql)]
async fn a_converted_column_keeps_its_definition_and_its_index(t: Empty) {
    create_unconverted(&t, "latin1").await;
    // In this row format, the converted `relay` would be too long for its index.
    t.execute(
        "ALTER TABLE hare_attempt ROW_FORMAT = COMPACT, ADD INDEX by_relay (relay), \
         MODIFY relay varchar(255) COLLATE latin1_bin NOT NULL DEFAULT 'it''s', \
         MODIFY error mediumtext COLLATE latin1_general_ci NULL COMMENT 'why', ADD note text",
    )
    .await;
    let attempts = async || {
        let mut lines = schema(&t).await;
        lines.retain(|line| line.starts_with("hare_attempt"));
        lines.join("\n")
    };
    let expected = attempts()
        .await
        .replace("latin1_bin", "utf8mb4_bin")
        .replace("latin1_general_ci", "utf8mb4_general_ci");
    Migrator::up(&t.db, None).await.unwrap();
    assert_eq!(attempts().await, expected);
    assert_eq!(unconverted(&t, "DATABASE()").await, ["hare_attempt.note"]);
    for rows in [
        "COLUMNS WHERE COLUMN_COMMENT = 'why'",
        "STATISTICS WHERE INDEX_NAME = 'by_relay' AND SUB_PART IS NULL",
    ] {
        let rows = format!("information_schema.{rows} AND TABLE_SCHEMA = DATABASE()");
        assert_eq!(t.count(&rows).await, 1, "{rows}");
    }
}

#[on_backends(mariadb, mysql)]
async fn a_table_that_needs_no_conversion_is_not_altered(t: Empty) {
    create_unconverted(&t, "utf8mb4").await;
    t.execute("ALTER TABLE hare_operation MODIFY reason text CHARACTER SET latin1")
        .await;
    // Any `ALTER TABLE` of the outbox would wait for this transaction.
    let writer = t.db.begin().await.unwrap();
    let message = OutboxMessage::new("a", &1).unwrap();
    outbox::enqueue(&writer, message).await.unwrap();
    within(Migrator::up(&t.db, None)).await.unwrap();
    assert_eq!(unconverted(&t, "DATABASE()").await, [""; 0]);
    let steps = sql_after(t.backend, "19").await;
    let (conversion, _) = steps.split_once("-- Step 23").unwrap();
    within(t.execute(conversion)).await;
    writer.commit().await.unwrap();
}

#[on_backends(mariadb, mysql)]
async fn upgrade_converts_a_custom_outbox_and_its_side_tables_but_no_extra_column(t: Empty) {
    let other = unique_name();
    t.execute(&format!(
        "ALTER DATABASE CHARACTER SET utf8mb3; CREATE DATABASE {other} CHARACTER SET latin1"
    ))
    .await;
    create_released_outbox(&t, Some(&other)).await;
    let name = format!("{other}.billing_outbox");
    let row = ["tenant", "answer", "last_error"].map(|column| (column, "'Größe'".to_owned()));
    t.insert_event(&name, &row).await.unwrap();

    let db = t.another_pool(1).await;
    let manager = SchemaManager::new(&db);
    let table = OutboxTable::new("billing_outbox").schema(&other);
    table.upgrade(&manager).await.unwrap();
    let in_other = async || unconverted(&t, &format!("'{other}'")).await;
    assert_eq!(in_other().await, ["billing_outbox.answer"]);
    assert_eq!(unconverted(&t, "DATABASE()").await, [""; 0]);
    let kept = format!("{name} WHERE HEX(last_error) = HEX('Größe')");
    assert_eq!(t.count(&kept).await, 1);

    // New tables are converted too.
    let new = OutboxTable::new("new_outbox").schema(&other);
    new.create(&manager).await.unwrap();
    new.drop_subscription_tables(&manager).await.unwrap();
    new.create_subscription_tables(&manager).await.unwrap();
    assert_eq!(in_other().await, ["billing_outbox.answer"]);
    t.execute(&format!("DROP DATABASE {other}")).await;
}
