//! The same writes produce the same events here and in the Python library hare-orm, except for the
//! differences that the rustdoc of `OperationFormat` lists.
//!
//! `write.py` creates the tables, makes its writes and leaves the tables empty. One strategy is
//! enough here, because `tests/triggers/column_types.rs` compares both with the triggers.

use std::process::Command;

use hare_seaorm_tests::database::run_test;
use hare_seaorm_tests::{Backend, TestDb};
use sea_orm::prelude::*;
use sea_orm::{Set, Unchanged};
use serde_json::json;

use crate::entities::entity;

#[derive(Clone, Copy, Debug, PartialEq, Eq, EnumIter, DeriveActiveEnum)]
#[sea_orm(rs_type = "String", db_type = "Text")]
pub enum Status {
    #[sea_orm(string_value = "open")]
    Open,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, EnumIter, DeriveActiveEnum)]
#[sea_orm(rs_type = "i16", db_type = "SmallInteger")]
pub enum Grade {
    #[sea_orm(num_value = -1)]
    Low,
}

entity!(specimen, "specimen", [payload = "before_and_after", operation_format = "past_tense"], {
    #[sea_orm(primary_key, auto_increment = false)]
    pub id: i32,
    pub title: String,
    pub nothing: Option<String>,
    pub flag: bool,
    pub large: i64,
    pub ratio: f64,
    pub infinite: f64,
    pub price: Decimal,
    pub zero: Decimal,
    #[sea_orm(select_as = "text", save_as = "numeric")]
    pub zero_as_text: String,
    pub tiny: Decimal,
    pub big: BigDecimal,
    pub big_whole: BigDecimal,
    pub uuid: Uuid,
    pub day: Date,
    pub clock: Time,
    #[sea_orm(select_as = "text", save_as = "timetz")]
    pub zoned_clock: String,
    pub naive: DateTime,
    pub instant: DateTimeWithTimeZone,
    pub bytes: Vec<u8>,
    pub status: super::Status,
    pub grade: super::Grade,
    pub document: Json,
    pub numbers: Vec<i32>,
    #[sea_orm(select_as = "text", save_as = "interval")]
    pub duration: String,
    pub micros: i64,
    pub host: IpNetwork,
    pub address: IpNetwork,
    pub network: IpNetwork,
    pub card: sea_orm::sea_query::value::prelude::MacAddress,
    #[sea_orm(select_as = "text", save_as = "int4range")]
    pub span: Option<String>,
});

entity!(leaflet, "leaflet", [payload = "keys", operation_format = "past_tense", hooks], {
    #[sea_orm(primary_key, auto_increment = false)]
    pub id: i32,
    pub title: String,
    pub body: String,
    pub slug: String,
    pub saved_at: DateTimeUtc,
});

#[hare_seaorm::behavior]
impl ActiveModelBehavior for leaflet::ActiveModel {
    async fn before_save<C: ConnectionTrait>(mut self, _: &C, _: bool) -> Result<Self, DbErr> {
        self.slug = Set(self.title.clone().unwrap().to_lowercase());
        self.saved_at = Set(chrono::Utc::now());
        Ok(self)
    }
}

/// The fields whose form differs in every image: `[field, ours, hare-orm's]`.
fn differing_forms() -> Json {
    json!([
        ["zero", "0", "0.00"],
        ["tiny", "0.00000001", "1E-8"],
        ["big", "12.5000", "12.50"],
        ["big_whole", "12", "12.00"],
        ["zoned_clock", "01:02:03+00", "01:02:03+00:00"],
        ["duration", "00:01:30.5", 90.5],
        ["micros", 90_500_000, 90.5],
        ["host", "10.0.0.1/32", "10.0.0.1"],
        ["address", "10.0.0.1/32", "10.0.0.1"],
    ])
}

/// The differences of single events: `[pointer into the list of events, ours, hare-orm's]`.
fn differing_events() -> Json {
    json!([
        // hare-orm does not read an inserted row back.
        [
            "/0/payload/after/card",
            "08:00:2b:01:02:03",
            "08:00:2B:01:02:03"
        ],
        // Its `update()` lists the fields in the caller's order.
        ["/5/payload/changed", ["title", "body"], ["body", "title"]],
        // It omits an `auto_now` field.
        ["/6/payload/changed", ["slug", "saved_at"], ["slug"]],
        // It also omits a field that the hook sets to its old value.
        ["/7/payload/changed", ["body", "slug", "saved_at"], ["body"]],
    ])
}

fn new_specimen(span: Option<&str>) -> specimen::ActiveModel {
    specimen::ActiveModel {
        id: Set(1),
        title: Set("é \"a\"\n".to_owned()),
        nothing: Set(None),
        flag: Set(true),
        large: Set(i64::MAX),
        ratio: Set(0.1),
        infinite: Set(f64::NEG_INFINITY),
        price: Set(Decimal::new(125, 1)),
        zero: Set(Decimal::new(0, 2)),
        zero_as_text: Set("0.00".to_owned()),
        tiny: Set(Decimal::new(1, 8)),
        big: Set("12.5".parse().unwrap()),
        big_whole: Set("12".parse().unwrap()),
        uuid: Set(Uuid::from_u128(255)),
        day: Set("2026-12-01".parse().unwrap()),
        clock: Set("01:02:03.5".parse().unwrap()),
        zoned_clock: Set("01:02:03+00:00".to_owned()),
        naive: Set("2026-12-01T12:00:00".parse().unwrap()),
        instant: Set("2026-12-01T14:00:00.12+02:00".parse().unwrap()),
        bytes: Set(vec![0, 255]),
        status: Set(Status::Open),
        grade: Set(Grade::Low),
        document: Set(json!({"a": [1.5, null]})),
        numbers: Set(vec![2, -1]),
        duration: Set("90.5 seconds".to_owned()),
        micros: Set(90_500_000),
        host: Set("10.0.0.1".parse().unwrap()),
        address: Set("10.0.0.1".parse().unwrap()),
        network: Set("10.0.0.0/8".parse().unwrap()),
        card: Set("08:00:2B:01:02:03".parse().unwrap()),
        span: Set(span.map(str::to_owned)),
    }
}

/// Writes events 0 to 3.
async fn write_specimen(db: &DatabaseConnection) {
    let mut row = specimen::ActiveModel::from(new_specimen(None).insert(db).await.unwrap());
    row.title = Set("b".to_owned());
    row.update(db).await.unwrap();
    let update =
        specimen::Entity::update_many().col_expr(specimen::Column::Flag, Expr::value(false));
    update.exec(db).await.unwrap();
    specimen::Entity::delete_by_id(1).exec(db).await.unwrap();
}

/// Writes events 4 to 8.
async fn write_leaflet(db: &DatabaseConnection) {
    let new = leaflet::ActiveModel {
        id: Set(1),
        title: Set("A".to_owned()),
        body: Set(String::new()),
        ..Default::default()
    };
    new.insert(db).await.unwrap();
    leaflet::Entity::update_many()
        .col_expr(leaflet::Column::Body, Expr::value("first"))
        .col_expr(leaflet::Column::Title, Expr::value("B"))
        .exec(db)
        .await
        .unwrap();
    let mut row = leaflet::ActiveModel {
        id: Unchanged(1),
        title: Unchanged("B".to_owned()),
        ..Default::default()
    };
    row.clone().update(db).await.unwrap();
    row.body = Set("second".to_owned());
    row.update(db).await.unwrap();
    leaflet::Entity::delete_by_id(1).exec(db).await.unwrap();
}

/// Runs `write.py`, and returns its list of events.
fn hare_orm_events(t: &TestDb) -> Json {
    let python = std::env::var("HARE_TEST_HARE_ORM_PYTHON").expect("run `scripts/soak hare-orm`");
    let script = concat!(env!("CARGO_MANIFEST_DIR"), "/databases/hare_orm/write.py");
    let output = Command::new(python)
        .arg(script)
        .arg(&t.url)
        .output()
        .unwrap();
    assert!(
        output.status.success(),
        "{}",
        String::from_utf8_lossy(&output.stderr)
    );
    serde_json::from_slice(&output.stdout).unwrap()
}

/// Takes our events, in the shape that `write.py` prints.
async fn take_our_events(t: &TestDb) -> Json {
    let rows = t.outbox().await;
    t.execute("DELETE FROM hare_outbox").await;
    let parse = |text: &str| serde_json::from_str::<Json>(text).unwrap();
    let events = rows.iter().map(|row| {
        json!({
            "topic": row.topic, "ordering_key": row.ordering_key,
            "headers": parse(row.headers.as_str()), "payload": parse(row.payload.as_str()),
        })
    });
    Json::Array(events.collect())
}

/// Asserts that the events are equal, apart from `occurred_at` and exactly the listed differences.
fn assert_only_listed_differences(mut ours: Json, mut theirs: Json) {
    let count = ours.as_array().unwrap().len();
    assert_eq!((count, theirs.as_array().unwrap().len()), (9, 9));

    let mut differences = differing_events().as_array().unwrap().clone();
    for index in 0..count {
        for image in ["before", "after"] {
            if !ours[index]["payload"][image].is_object() {
                continue;
            }
            for form in differing_forms().as_array().unwrap() {
                let pointer = format!("/{index}/payload/{image}/{}", form[0].as_str().unwrap());
                differences.push(json!([pointer, form[1], form[2]]));
            }
        }
        for events in [&mut ours, &mut theirs] {
            let time = events[index]["payload"]["occurred_at"].take();
            let time = time.as_str().unwrap();
            assert!(time.ends_with("+00:00"), "{time}");
            chrono::DateTime::parse_from_rfc3339(time).unwrap();
        }
    }
    for expected in differences {
        let pointer = expected[0].as_str().unwrap();
        let take = |events: &mut Json| events.pointer_mut(pointer).map(Json::take);
        assert_eq!(
            json!([pointer, take(&mut ours), take(&mut theirs)]),
            expected
        );
    }
    for index in 0..count {
        assert_eq!(ours[index], theirs[index], "event {index}");
    }
}

#[test]
#[ignore = "run by `scripts/soak hare-orm`"]
fn events_equal_those_of_hare_orm_except_for_the_listed_differences() {
    run_test(Box::pin(async {
        let t = TestDb::new(Backend::Postgres).await;
        let theirs = hare_orm_events(&t);
        write_specimen(&t.db).await;
        write_leaflet(&t.db).await;
        assert_only_listed_differences(take_our_events(&t).await, theirs);

        // `write.py` has checked that hare-orm cannot capture a range.
        new_specimen(Some("[1,5)")).insert(&t.db).await.unwrap();
        assert_eq!(t.event().await.payload["after"]["span"], "[1,5)");
    }));
}
