//! Every column type on every write path of MariaDB and MySQL.
//!
//! An upsert reads the old row as JSON inside the server, while the other paths read it through the
//! driver. All of them must produce the same images.

use hare_seaorm_tests::{TestDb, on_backends};
use sea_orm::prelude::*;
use sea_orm::sea_query::OnConflict;
use sea_orm::{IntoActiveModel, Iterable};
use serde_json::json;

use crate::entities::{entity, event_summaries};

#[derive(Clone, Debug, PartialEq, Eq, EnumIter, DeriveActiveEnum)]
#[sea_orm(rs_type = "String", db_type = "Enum", enum_name = "shade")]
pub enum Shade {
    #[sea_orm(string_value = "dark")]
    Dark,
    #[sea_orm(string_value = "light")]
    Light,
}

entity!(sample, "sample", [name = "Sample", payload = "before_and_after"], {
    #[sea_orm(primary_key, auto_increment = false)]
    pub id: Uuid,
    pub flag: Option<bool>,
    pub bit: Option<bool>,
    pub tiny: Option<i8>,
    pub large: Option<i64>,
    pub natural: Option<u64>,
    pub padded: Option<u32>,
    pub single: Option<f32>,
    pub double: Option<f64>,
    pub price: Option<Decimal>,
    pub huge: Option<BigDecimal>,
    pub text: Option<String>,
    pub western: Option<String>,
    pub exact: Option<String>,
    pub shade: Option<super::Shade>,
    pub bytes: Option<Vec<u8>>,
    pub blob: Option<Vec<u8>>,
    pub uuid: Option<Uuid>,
    pub document: Option<Json>,
    pub document_text: Option<Json>,
    pub date: Option<Date>,
    pub time: Option<Time>,
    pub naive: Option<DateTime>,
    pub aware: Option<DateTimeUtc>,
    pub other_time: Option<TimeDateTimeWithTimeZone>,
});

const SAMPLE: &str = "CREATE TABLE sample (id binary(16) PRIMARY KEY, flag bool, `bit` bit(1),
    tiny tinyint, large bigint, `natural` bigint unsigned, padded int(8) zerofill, single float,
    `double` double, price decimal(20, 4), huge decimal(60, 10), text text,
    western varchar(20) CHARACTER SET latin1, exact char(20) COLLATE utf8mb4_bin,
    shade enum('dark', 'light'), bytes varbinary(200), `blob` longblob, uuid binary(16),
    document json, document_text longtext, date date, time time(6), naive datetime(6),
    aware timestamp(6) NULL, other_time timestamp(6) NULL) CHARACTER SET utf8mb4";

/// Returns two rows with the same key that differ in every other column.
fn samples() -> [sample::Model; 2] {
    [0_u8, 1].map(|n| sample::Model {
        id: Uuid::from_u128(u128::MAX - 7),
        flag: Some(n == 1),
        bit: Some(n == 0),
        tiny: Some(i8::MIN + n.cast_signed()),
        large: Some(i64::MIN + i64::from(n)),
        natural: Some(u64::MAX - u64::from(n)),
        padded: Some(u32::from(n)),
        single: Some(0.123_456_79 + f32::from(n)),
        double: Some(1.234_567_890_123_456_7e300 * f64::from(n + 1)),
        price: Some(Decimal::new(-125_000 + i64::from(n), 4)),
        huge: Some(
            format!("12345678901234567890123456789012345.{n}5")
                .parse()
                .unwrap(),
        ),
        text: Some(format!("注文 🚫 \"{n}\"\n\\\0")),
        western: Some(format!("Grüße {n}")),
        exact: Some(format!("Ab 🚫{n}")),
        shade: Some([Shade::Dark, Shade::Light][usize::from(n)].clone()),
        bytes: Some([0xff, 0, n].repeat(60)),
        blob: Some(vec![0xfe; usize::from(n) * 100]),
        uuid: Some(Uuid::from_u128(u128::MAX - u128::from(n))),
        document: Some(json!({"long key": [n, null, "🚫", 0.1], "z": u64::MAX})),
        document_text: Some(json!({"long key": n, "z": "a"})),
        date: Some(format!("2026-12-0{}", n + 1).parse().unwrap()),
        time: Some(format!("01:02:03.00000{n}").parse().unwrap()),
        naive: Some(format!("2026-12-01T01:02:03.{n}").parse().unwrap()),
        aware: Some(format!("2026-12-01T01:02:03.{n}Z").parse().unwrap()),
        other_time: TimeDateTimeWithTimeZone::from_unix_timestamp(1_800_000_000 + i64::from(n))
            .ok(),
    })
}

/// Declares an entity whose primary key has a part of each type that can be a key.
macro_rules! keyed {
    ($module:ident, $payload:literal) => {
        entity!($module, "keyed", [name = "Keyed", payload = $payload], {
            #[sea_orm(primary_key, auto_increment = false)]
            pub uuid: Uuid,
            #[sea_orm(primary_key, auto_increment = false)]
            pub bytes: Vec<u8>,
            #[sea_orm(primary_key, auto_increment = false)]
            pub text: String,
            #[sea_orm(primary_key, auto_increment = false)]
            pub price: Decimal,
            #[sea_orm(primary_key, auto_increment = false)]
            pub date: Date,
            #[sea_orm(primary_key, auto_increment = false)]
            pub time: Time,
            #[sea_orm(primary_key, auto_increment = false)]
            pub aware: DateTimeUtc,
            #[sea_orm(primary_key, auto_increment = false)]
            pub flag: bool,
            pub n: i32,
        });
    };
}

keyed!(keys, "keys");
keyed!(after, "after");
keyed!(both, "before_and_after");

const KEYED: &str = "CREATE TABLE keyed (uuid binary(16), bytes varbinary(20), text varchar(20),
    price decimal(10, 2), date date, time time(6), aware timestamp(6), flag bool, n int NOT NULL,
    PRIMARY KEY (uuid, bytes, text, price, date, time, aware, flag)) CHARACTER SET utf8mb4";

macro_rules! upsert_twice {
    ($t:ident, $module:ident) => {{
        use $module::{Column, Entity, Model, PrimaryKey};
        let row = |id: u128, n| {
            let row = Model {
                uuid: Uuid::from_u128(u128::MAX - id),
                bytes: vec![0xff, 0],
                text: "注文".to_owned(),
                price: Decimal::new(1250, 2),
                date: "2026-12-01".parse().unwrap(),
                time: "01:02:03.5".parse().unwrap(),
                aware: "2026-12-01T01:02:03.5Z".parse().unwrap(),
                flag: true,
                n,
            };
            row.into_active_model()
        };
        let update = OnConflict::columns(PrimaryKey::iter())
            .update_column(Column::N)
            .to_owned();
        let upsert = |rows: Vec<_>| Entity::insert_many(rows).on_conflict(update.clone());
        upsert(vec![row(1, 1)])
            .exec_without_returning(&$t.db)
            .await
            .unwrap();
        upsert(vec![row(1, 2)])
            .exec_without_returning(&$t.db)
            .await
            .unwrap();
        upsert(vec![row(1, 3), row(2, 3)])
            .exec_without_returning(&$t.db)
            .await
            .unwrap();
        let skip = Entity::insert_many([row(2, 4), row(3, 4)]).on_conflict_do_nothing();
        skip.exec_without_returning(&$t.db).await.unwrap();
        let events = $t.take_events().await;
        let operations = Vec::from_iter(events.iter().map(|event| event.operation()));
        assert_eq!(
            operations,
            ["insert", "update", "insert", "update", "insert"]
        );
        for update in [&events[1], &events[3]] {
            assert_eq!(update.payload["pk"], events[0].payload["pk"]);
            assert_eq!(update.ordering_key, events[0].ordering_key);
        }
        $t.execute("DELETE FROM keyed").await;
    }};
}

#[on_backends(mariadb, mysql)]
async fn every_write_path_emits_the_same_images(t: TestDb) {
    use sample::{Column, Entity};
    t.execute(SAMPLE).await;
    let [old, new] = samples().map(|row| row.into_active_model().reset_all());
    let mut empty = old.clone();
    for column in Column::iter().skip(1) {
        empty.set(column, old.get(column).unwrap().as_null());
    }
    for (old, new) in [(&old, &new), (&new, &old), (&empty, &old), (&old, &empty)] {
        Entity::insert(new.clone())
            .exec_without_returning(&t.db)
            .await
            .unwrap();
        new.clone().delete(&t.db).await.unwrap();
        old.clone().insert(&t.db).await.unwrap();
        new.clone().update(&t.db).await.unwrap();
        Entity::update_many()
            .set(old.clone())
            .exec(&t.db)
            .await
            .unwrap();
        let events = event_summaries(&t.take_events().await);
        let (new_image, old_image) = (&events[0][2], &events[2][2]);
        assert_eq!(events[1], json!(["delete", new_image, null]));
        assert_eq!(
            events[3..],
            [
                json!(["update", old_image, new_image]),
                json!(["update", new_image, old_image])
            ]
        );

        // Capture wraps the first assignment of an upsert, so each column is first once.
        let mut before = old_image.clone();
        for (index, column) in Column::iter().enumerate().skip(1) {
            let mut conflict = [(); 2].map(|()| OnConflict::column(Column::Id));
            conflict[0].update_column(column);
            conflict[1].value(column, new.get(column).unwrap());
            let conflict =
                conflict[(index + usize::from(old.flag.as_ref() == &Some(true))) % 2].clone();
            let upsert = Entity::insert(new.clone())
                .on_conflict(conflict)
                .exec_without_returning(&t.db);
            upsert
                .await
                .unwrap_or_else(|error| panic!("{column:?}: {error}"));
            let mut after = before.clone();
            after[column.as_str()] = new_image[column.as_str()].clone();
            assert_eq!(
                event_summaries(&t.take_events().await),
                [json!(["update", before, after])],
                "{column:?}"
            );
            before = after;
        }
        Entity::delete_many().exec(&t.db).await.unwrap();
        assert_eq!(
            event_summaries(&t.take_events().await),
            [json!(["delete", new_image, null])]
        );
    }
}

#[on_backends(mariadb, mysql)]
async fn an_upsert_keeps_every_digit_of_a_document_in_a_text_column(t: TestDb) {
    const DOCUMENT: &str = r#"{"wei":1234567890123456789012,"a":0.10}"#;
    t.execute(SAMPLE).await;
    let [row, _] = samples().map(|row| row.into_active_model().reset_all());
    row.clone().insert(&t.db).await.unwrap();
    t.execute(&format!("UPDATE sample SET document_text = '{DOCUMENT}'"))
        .await;
    let conflict = OnConflict::column(sample::Column::Id)
        .update_column(sample::Column::Flag)
        .to_owned();
    sample::Entity::insert(row)
        .on_conflict(conflict)
        .exec_without_returning(&t.db)
        .await
        .unwrap();
    let text = &t.events().await[1].text;
    assert_eq!(text.matches(DOCUMENT).count(), 2, "{text}");
}

#[on_backends(mariadb, mysql)]
async fn an_upsert_finds_an_existing_row_by_a_key_of_any_type(t: TestDb) {
    t.execute(KEYED).await;
    upsert_twice!(t, keys);
    upsert_twice!(t, after);
    upsert_twice!(t, both);
}
