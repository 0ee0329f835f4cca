//! For every column type, a trigger's event equals the event of both capture strategies.

use std::collections::HashSet;

use hare_seaorm::contract::Contract;
use hare_seaorm::handler::EntityChange;
use hare_seaorm::history::{self, Change};
use hare_seaorm::json::JsonText;
use hare_seaorm::{Connection, MemoryDelivery, OutboxRelay, outbox};
use hare_seaorm_tests::{TestDb, on_backends, within};
use sea_orm::entity::prelude::*;
use sea_orm::sea_query::Query;
use serde_json::json;
use serde_json::value::RawValue;
use uuid::Variant;

use crate::comparison::{assert_contract_satisfied, assert_same};
use crate::fixture::{CREATE_LOAN, entity, install, payload, take};

#[derive(Clone, Copy, Debug, PartialEq, Eq, EnumIter, DeriveActiveEnum)]
#[sea_orm(rs_type = "String", db_type = "Enum", enum_name = "hue")]
pub enum Hue {
    #[sea_orm(string_value = "red")]
    Red,
    #[sea_orm(string_value = "dark \"blue\"")]
    DarkBlue,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, EnumIter, DeriveActiveEnum)]
#[sea_orm(rs_type = "i32", db_type = "Integer")]
pub enum Grade {
    #[sea_orm(num_value = -1)]
    Low,
}

/// Declares an entity for each strategy, and `COLUMNS`.
macro_rules! columns {
    ($($(#[$($option:tt)*])? $name:ident: [$($rust:tt)*] $sql:literal $values:tt,)*) => {
        /// The name, the SQL type and the sample values of each column outside the key.
        const COLUMNS: &[(&str, &str, &[&str])] = &[$((stringify!($name), $sql, &$values)),*];

        columns!(@entity specimen, "specimen", [triggers],
            $($(#[$($option)*])? pub $name: Option<$($rust)*>,)*);
        columns!(@entity specimen_twin, "specimen_twin", [strategy = "portable"],
            $($(#[$($option)*])? pub $name: Option<$($rust)*>,)*);
    };
    (@entity $module:ident, $table:literal, [$($capture:tt)*], $($fields:tt)*) => {
        entity!($module, $table, [
            payload = "before_and_after", topic = "specimen.{operation}", ordering_key = "{pk}",
            $($capture)*
        ], {
            #[sea_orm(primary_key, auto_increment = false)]
            pub id: i64,
            #[sea_orm(primary_key, auto_increment = false)]
            pub site: String,
            #[sea_orm(primary_key, auto_increment = false)]
            pub found: DateTimeUtc,
            $($fields)*
        });
    };
}

columns! {
    flag: [bool] "boolean" ["t", "f"],
    small: [i16] "smallint" ["-32768", "32767"],
    number: [i32] "int" ["-2147483648", "0"],
    large: [i64] "bigint" ["9223372036854775807", "-9223372036854775808"],
    unsigned: [u32] "int" ["0", "2147483647"],
    single: [f32] "real" ["0.12345679", "NaN", "1e12", "-0", "1e-45"],
    double: [f64] "float8" ["0.30000000000000004", "-Infinity", "1.5e15", "1e-5", "1e300"],
    text: [String] "text" ["", "注文 🚫 \"'\\\n\t\u{1}\u{7f}\u{2028}", "null"],
    without_case: [String] "citext" ["Ada"],
    padded: [String] "char(9)" ["a", ""],
    short: [String] "short_text" ["a "],
    hue: [super::Hue] "hue" ["red", "dark \"blue\""],
    grade: [super::Grade] "int" ["-1"],
    bytes: [Vec<u8>] "bytea" ["", "\\x00ff"],
    document: [Json] "jsonb" ["null", r#"{"b":[1.10,null],"a":"é"}"#, "12345678901234567890123"],
    written: [Json] "json" [r#"{"b" : 1e2,"a":"\u00e9"}"#, "null", "[]"],
    uuid: [Uuid] "uuid" ["FFFFFFFF-0000-4000-8000-000000000001"],
    date: [Date] "date" ["2020-02-01", "0044-03-15 BC", "12000-01-01", "0001-01-01 BC"],
    time: [Time] "time" ["01:02:03.5", "00:00", "23:59:59.999999"],
    naive: [DateTime] "timestamp" ["2020-02-01 01:02", "0044-03-15 01:02:03.000001 BC"],
    aware: [DateTimeUtc] "timestamptz" ["2020-02-01 01:02:03.12+05:45", "12000-01-01 00:00Z"],
    zoned: [DateTimeWithTimeZone] "timestamptz" ["1800-02-01 01:02-03"],
    price: [Decimal] "numeric(16, 4)" ["0", "-12.5"],
    exact: [BigDecimal] "numeric" ["1.5", "0.00", "123456789012345678901234567890123.00001"],
    network: [IpNetwork] "inet" ["10.0.0.1", "2001:db8::/32"],
    card: [sea_orm::sea_query::value::prelude::MacAddress] "macaddr" ["08:00:2B:01:02:03"],
    day: [TimeDate] "date" ["2020-02-01", "0044-03-15 BC"],
    clock: [TimeTime] "time" ["00:00", "01:02:03.000001"],
    local: [TimeDateTime] "timestamp" ["9999-12-31 23:59:59.999999"],
    instant: [TimeDateTimeWithTimeZone] "timestamptz" ["2020-02-01 01:02+14"],
    numbers: [Vec<i32>] "int[]" ["{}", "{2,-1}"],
    doubles: [Vec<f64>] "float8[]" ["{0.30000000000000004,NaN,1}", "{}"],
    texts: [Vec<String>] "text[]" [r#"{"NULL","","a,\"b"}"#],
    prices: [Vec<Decimal>] "numeric(10, 2)[]" ["{0,1.5}"],
    moments: [Vec<DateTimeUtc>] "timestamptz[]" ["{2020-02-01T01:02+03}"],
    hues: [Vec<super::Hue>] "hue[]" [r#"{red,"dark \"blue\""}"#, "{}"],
    flags: [Vec<bool>] "boolean[]" ["{t,f}"],
    blobs: [Vec<Vec<u8>>] "bytea[]" [r#"{"\\x00ff",""}"#],
    days: [Vec<Date>] "date[]" ["{2020-02-01}"],
    documents: [Vec<Json>] "jsonb[]" [r#"{"null","{\"a\":[1,2]}"}"#],
    #[sea_orm(select_as = "text", save_as = "interval")]
    old: [String] "interval" ["1 year -2 days 03:04:05"],
    #[sea_orm(select_as = "text", save_as = "tstzrange")]
    new: [String] "tstzrange" ["[2020-02-01 01:02Z,)"],
    #[sea_orm(select_as = "text", save_as = "point")]
    place: [String] "point" ["(0.30000000000000004,1)"],
    #[sea_orm(select_as = "text", save_as = "bytea")]
    digits: [String] "bytea" ["\\x00ff"],
}

const SAMPLES: usize = 6;

const UNUSUAL_SETTINGS: &str = "SET TimeZone = 'Asia/Kathmandu'; SET DateStyle = 'German, DMY';
    SET IntervalStyle = iso_8601; SET extra_float_digits = -10; SET bytea_output = escape;
    SET standard_conforming_strings = off; SET backslash_quote = off; SET array_nulls = off;
    SET transform_null_equals = on; SET quote_all_identifiers = on";

/// Creates the entities' tables, and the table `sample` with the sample values. Its last row has a
/// long key and TOASTed values.
async fn create(t: &TestDb) {
    let columns: Vec<_> = COLUMNS
        .iter()
        .map(|(name, kind, _)| format!("{name} {kind}"))
        .collect();
    let ddl = format!(
        r#"CREATE EXTENSION citext; CREATE TYPE hue AS ENUM ('red', 'dark "blue"');
        CREATE DOMAIN short_text AS varchar(300) CHECK (value <> 'never');
        CREATE TABLE specimen (id bigint, site text DEFAULT 'a:"b"',
            found timestamptz DEFAULT '2020-02-01 01:02Z', {}, PRIMARY KEY (id, site, found));
        CREATE TABLE specimen_twin (LIKE specimen INCLUDING ALL);
        CREATE TABLE sample (LIKE specimen INCLUDING ALL)"#,
        columns.join(", ")
    );
    install(t, &ddl, &["Specimen"]).await;
    for id in 0..SAMPLES {
        let values = COLUMNS.iter().map(|(.., values)| values[id % values.len()]);
        let values = values.collect::<Vec<_>>().join("$$, $$");
        t.execute(&format!(
            "INSERT INTO sample VALUES ({id}, DEFAULT, DEFAULT, $${values}$$)"
        ))
        .await;
    }
    t.execute(&format!(
        "UPDATE sample SET site = repeat('é', 300), text = long, bytes = long::bytea,
            document = to_jsonb(long), texts = ARRAY[repeat('a', 9000)]
        FROM (SELECT string_agg(md5(n::text), '') AS long FROM generate_series(1, 400) n) AS noise
        WHERE id = {SAMPLES} - 1"
    ))
    .await;
}

/// Inserts one sample into `table`, and updates it three times. Each update changes every column
/// that it assigns, so `changed` must be equal too.
async fn write(db: &impl ConnectionTrait, table: &'static str, id: usize) {
    let value = |name| Expr::cust(format!("(SELECT {name} FROM sample WHERE id = {id})"));
    let names = || COLUMNS.iter().map(|(name, ..)| *name);
    let all = || ["id", "site", "found"].into_iter().chain(names());
    let mut insert = Query::insert();
    insert.into_table(table).columns(all());
    db.execute(insert.values_panic(all().map(value)))
        .await
        .unwrap();
    for values in [
        names().map(|name| (name, Expr::null())).collect(),
        names().map(|name| (name, value(name))).collect(),
        vec![("small", Expr::val(1))],
    ] {
        db.execute(Query::update().table(table).values(values))
            .await
            .unwrap();
    }
}

/// Applies the two differences between the strategies: the Rust encoder removes the whitespace in
/// JSON documents, and writes the sign of a positive exponent.
fn respell(mut events: Vec<outbox::Model>) -> Vec<outbox::Model> {
    for event in &mut events {
        let text = event.payload.as_str();
        let text = text
            .replace(" : ", ":")
            .replace(": ", ":")
            .replace(", ", ",")
            .replace(":1e300", ":1e+300");
        event.payload = JsonText::of(&RawValue::from_string(text).unwrap()).unwrap();
    }
    events
}

#[on_backends(postgres, matrix(postgres18))]
async fn events_equal_those_of_both_strategies_whatever_the_session_settings(t: TestDb) {
    create(&t).await;
    let capturing = Connection::new(t.db.clone());
    let unusual = t.another_pool(1).await;
    unusual.execute_unprepared(UNUSUAL_SETTINGS).await.unwrap();
    for id in 0..SAMPLES {
        let mut strategies = Vec::new();
        for table in ["specimen", "specimen_twin"] {
            write(&capturing, table, id).await;
            capturing
                .execute(Query::delete().from_table(table))
                .await
                .unwrap();
            strategies.push(take(&t).await);
        }
        for db in [&t.db, &unusual] {
            for delete in ["DELETE FROM specimen", "TRUNCATE specimen"] {
                write(db, "specimen", id).await;
                db.execute_unprepared(delete).await.unwrap();
                let raw = take(&t).await;
                assert_eq!(raw.len(), 5);
                assert_same(&raw, &strategies[0]);
                assert_same(&respell(raw), &strategies[1]);
            }
        }
    }
}

#[on_backends(postgres, matrix(postgres18))]
async fn events_satisfy_the_contract_and_decode_as_models(t: TestDb) {
    create(&t).await;
    t.execute("INSERT INTO specimen TABLE sample").await;
    let models = specimen::Entity::find().all(&t.db).await.unwrap();
    // The update stores the TOASTed text again, which is not a change.
    t.execute("UPDATE specimen SET text = text || ''; TRUNCATE specimen")
        .await;
    let mut events = take(&t).await;
    assert_eq!(events.len(), 3 * SAMPLES);
    for event in &events {
        let change = EntityChange::<specimen::Entity>::from_event(event.clone()).unwrap();
        let model = models.iter().find(|model| model.id == change.key().0);
        // Unlike `==`, the text treats NaN as equal to itself.
        let row = change.after().or(change.before());
        assert_eq!(format!("{row:?}"), format!("{model:?}"));
        let is_update = event.topic == "specimen.updated";
        assert_eq!(change.changed, is_update.then(Vec::new));
    }
    // The other samples have years that the `date` format of JSON Schema excludes.
    events.retain(|event| matches!(payload(event)["pk"]["id"].as_i64(), Some(0 | 4)));
    let contract = Contract::new("museum", "1").entity::<specimen::Entity>();
    assert_contract_satisfied(&contract, &events).await;
}

#[on_backends(postgres, postgres18)]
async fn undo_restores_every_column_type(t: TestDb) {
    create(&t).await;
    t.execute("INSERT INTO specimen TABLE sample").await;
    let images = async || {
        let events = take(&t).await;
        let mut rows: Vec<_> = events
            .iter()
            .map(|event| payload(event)["after"].take())
            .collect();
        rows.sort_by_key(|row| row["id"].as_i64());
        rows
    };
    let original = images().await;
    t.execute("TRUNCATE specimen").await;
    let changes: Vec<_> = take(&t)
        .await
        .iter()
        .filter_map(Change::from_event)
        .collect();
    history::undo(&changes, &t.db).await.unwrap();
    assert_eq!(images().await, original);
}

#[on_backends(postgres, matrix(postgres18))]
async fn changed_lists_values_that_differ_but_compare_as_equal(t: TestDb) {
    create(&t).await;
    t.execute(
        "INSERT INTO specimen (id, double, without_case) VALUES (1, 0, 'ada');
        UPDATE specimen SET flag = NULL, double = '-0', without_case = 'Ada', document = 'null'",
    )
    .await;
    let update = payload(&take(&t).await[1]);
    assert_eq!(
        update["changed"],
        json!(["double", "without_case", "document"])
    );
    assert_eq!(update["hare_exact"], json!({"after": {"document": null}}));
}

#[on_backends(postgres, postgres18)]
async fn values_that_a_model_cannot_hold_do_not_stall_a_relay(t: TestDb) {
    create(&t).await;
    t.execute("ALTER TYPE hue ADD VALUE 'new'").await;
    t.execute("INSERT INTO specimen (id) VALUES (1)").await;
    let assignments = [
        "document = (repeat('[', 2000) || repeat(']', 2000))::jsonb",
        "hue = 'new', grade = 7, unsigned = -1",
        "date = 'infinity', aware = '-infinity', naive = '294276-01-01', day = '294276-01-01'",
        "price = 'NaN', exact = 'NaN'",
        "numbers = '{{1,NULL},{3,4}}', doubles = '[0:1]={NULL,1}', hues = '{NULL}'",
        r#"written = '["\u0000", "\ud800", 1e999999]'"#,
        r#"written = '"\u0000"'"#,
    ];
    for assignment in assignments {
        t.execute(&format!("UPDATE specimen SET {assignment}"))
            .await;
    }
    let delivery = MemoryDelivery::new();
    let relay = OutboxRelay::new(t.db.clone(), delivery.clone());
    within(relay.flush(100)).await.unwrap();
    let events = delivery.take();
    assert_eq!(events.len(), 1 + assignments.len());
    for event in events.into_iter().skip(1) {
        assert!(Change::from_event(&event).is_some());
        assert!(EntityChange::<specimen::Entity>::from_event(event).is_err());
    }
}

#[on_backends(postgres, postgres18)]
async fn ids_are_distinct_version_7_uuids_with_the_time_of_the_event(t: TestDb) {
    install(&t, CREATE_LOAN, &["Loan"]).await;
    t.execute("INSERT INTO loan SELECT generate_series(1, 200); TRUNCATE loan")
        .await;
    let mut ids = HashSet::new();
    for event in take(&t).await {
        assert_eq!(event.id.get_version_num(), 7);
        assert_eq!(event.id.get_variant(), Variant::RFC4122);
        let time: DateTimeUtc = payload(&event)["occurred_at"]
            .as_str()
            .unwrap()
            .parse()
            .unwrap();
        let id_time = i64::try_from(event.id.as_u128() >> 80).unwrap();
        assert!(id_time.abs_diff(time.timestamp_millis()) <= 1);
        ids.insert(event.id);
    }
    assert_eq!(ids.len(), 400);
}
