//! Triggers respect the capture options. The entities use the multi-statement strategy, so the
//! expected events come from the Rust encoder.

use hare_seaorm::contract::Contract;
use hare_seaorm::{Connection, outbox};
use hare_seaorm_migration::OutboxTable;
use hare_seaorm_tests::{TestDb, on_backends};
use sea_orm::sea_query::{ColumnDef, Query};
use sea_orm::{ConnectionTrait, FromQueryResult};
use sea_orm_migration::SchemaManager;

use crate::comparison::{assert_contract_satisfied, assert_same, normalized};
use crate::fixture::{entity, install};

mod donor_outbox {
    use sea_orm::entity::prelude::*;

    #[hare_seaorm::outbox_event(table_name = "donor_outbox")]
    pub struct Model {
        pub hue: crate::column_types::Hue,
        pub region: Option<String>,
    }
}

macro_rules! donor {
    ($module:ident, $table:literal, $($capture:tt)*) => {
        entity!($module, $table, [triggers, strategy = "portable", $($capture)*], {
            #[sea_orm(primary_key, auto_increment = false)]
            pub id: i32,
            #[sea_orm(column_name = "Full name")]
            pub name: String,
            pub visits: i32,
            pub city: String,
            pub hue: crate::column_types::Hue,
            #[hare(sensitive)]
            pub iban: String,
        });
    };
}

donor!(
    donor_key,
    "donor_key",
    payload = "keys",
    unordered,
    operation_format = "past_tense",
    operations(update, delete)
);
donor!(
    donor_card,
    "donor_card",
    envelope = "cloudevents",
    fields(id, name),
    skip_unchanged,
    topic = "{table}.{operation}.{app}",
    ordering_key = "{{{label}}}'\\{pk}"
);
donor!(
    donor,
    "donor",
    payload = "before_and_after",
    history,
    exclude(city),
    skip_unchanged(ignore(visits)),
    outbox = super::donor_outbox::Entity,
    outbox_columns(hue, region = city)
);

const CREATE_HUE: &str = "CREATE TYPE hue AS ENUM ('red')";

/// Installs the triggers, and runs the same writes first with the library and then without it.
async fn write_twice(t: &TestDb, table: &'static str, name: &str) {
    let ddl = format!(
        r#"CREATE TABLE {table} (id int PRIMARY KEY, "Full name" text DEFAULT 'Ada',
        visits int DEFAULT 0, city char(5) DEFAULT 'Rome', hue hue DEFAULT 'red',
        iban text DEFAULT 'secret')"#
    );
    install(t, &ddl, &[name]).await;
    write(&Connection::new(t.db.clone()), table).await;
    write(&t.db, table).await;
}

async fn write(db: &impl ConnectionTrait, table: &'static str) {
    let mut insert = Query::insert();
    insert.into_table(table).columns(["id"]);
    db.execute(insert.values_panic([1.into()])).await.unwrap();
    for assignment in [
        ("Full name", "Bob".into()),
        ("visits", 1.into()),
        ("city", "Oslo".into()),
        ("iban", "new secret".into()),
    ] {
        db.execute(Query::update().table(table).values([assignment]))
            .await
            .unwrap();
    }
    db.execute(Query::delete().from_table(table)).await.unwrap();
}

/// Asserts that both runs of [`write_twice`] wrote the same to `table`, and returns the raw events.
async fn compare(t: &TestDb, table: &str) -> Vec<outbox::Model> {
    let rows = t
        .rows(&format!("SELECT * FROM {table} ORDER BY sequence"))
        .await;
    let decode = |row| outbox::Model::from_query_result(row, "").unwrap();
    let mut captured: Vec<_> = rows.iter().map(decode).collect();
    let raw = captured.split_off(rows.len() / 2);
    assert_same(&raw, &captured);
    assert!(
        raw.iter()
            .all(|event| !event.payload.as_str().contains("secret"))
    );
    raw
}

#[on_backends(postgres, postgres18)]
async fn key_payloads_unordered_and_the_operation_options_apply(t: TestDb) {
    t.execute(CREATE_HUE).await;
    write_twice(&t, "donor_key", "DonorKey").await;
    let events = compare(&t, "hare_outbox").await;
    assert_eq!(events.len(), 5);
    let expected = concat!(
        r#"library.donorkey.updated - {"model":"library.DonorKey","operation":"updated","#,
        r#""pk":1,"changed":["name"],"occurred_at":"TIME"}"#
    );
    assert_eq!(normalized(&events[0]), expected);
}

#[on_backends(postgres, matrix(postgres18))]
async fn cloud_events_templates_and_fields_apply(t: TestDb) {
    t.execute(CREATE_HUE).await;
    write_twice(&t, "donor_card", "DonorCard").await;
    let events = compare(&t, "hare_outbox").await;
    let update = normalized(&events[1]);
    let start =
        r#"donor_card.updated.library {library.DonorCard}'\1 {"specversion":"1.0","id":"ID""#;
    let end = r#""before":null,"after":{"id":1,"name":"Bob"},"occurred_at":"TIME"}}"#;
    assert!(
        update.starts_with(start) && update.ends_with(end),
        "{update}"
    );
    let contract = Contract::new("museum", "1").entity::<donor_card::Entity>();
    assert_contract_satisfied(&contract, &events).await;
}

#[on_backends(postgres, postgres18)]
async fn history_skip_unchanged_exclude_and_outbox_columns_apply(t: TestDb) {
    t.execute(CREATE_HUE).await;
    let manager = SchemaManager::new(&t.db);
    let outbox = OutboxTable::new("donor_outbox")
        .column(ColumnDef::new("hue").custom("hue").not_null())
        .column(ColumnDef::new("region").text());
    outbox.create(&manager).await.unwrap();
    write_twice(&t, "donor", "Donor").await;

    assert_eq!(compare(&t, "donor_outbox").await.len(), 5);
    assert_eq!(compare(&t, "hare_history").await.len(), 6);
    assert_eq!(
        t.count("donor_outbox JOIN hare_history USING (id)").await,
        10
    );
    let rows = t
        .rows("SELECT concat(region, hue) FROM donor_outbox ORDER BY sequence")
        .await;
    let copied: Vec<String> = rows
        .iter()
        .map(|row| row.try_get_by_index(0).unwrap())
        .collect();
    assert_eq!(
        copied,
        ["Rome red", "Rome red", "Oslo red", "Oslo red", "Oslo red"].repeat(2)
    );

    t.execute("INSERT INTO donor VALUES (2); UPDATE donor SET visits = 0; TRUNCATE donor")
        .await;
    assert_eq!(t.count("donor_outbox").await, 10 + 2);
    assert_eq!(t.count("hare_history").await, 12 + 2);
}
