//! Checks contracts against real events. The official AsyncAPI parser must accept the document, and
//! a JSON Schema validator must accept every event.

use std::process::Stdio;

use hare_seaorm::capture::backfill;
use hare_seaorm::contract::Contract;
use hare_seaorm_tests::shop::{Shop, customer, line, order};
use hare_seaorm_tests::{Backend, TestDb, on_backends, within};
use sea_orm::prelude::*;
use sea_orm::sea_query::OnConflict;
use sea_orm::sea_query::value::prelude::MacAddress;
use sea_orm::{IntoActiveModel, Set, Unchanged};
use serde_json::json;
use tokio::io::AsyncWriteExt;
use tokio::process::Command;

/// Declares an entity with a nullable column of each type that all databases support.
macro_rules! typed {
    ($($field:ident: $kind:ty $([$column:literal])?,)*) => {
        mod typed {
            use hare_seaorm::ChangeCapture;
            use sea_orm::entity::prelude::*;

            use super::Colour;

            #[derive(Clone, Debug, PartialEq, DeriveEntityModel, ChangeCapture)]
            #[sea_orm(table_name = "contract_typed")]
            #[hare(capture(app = "contract"))]
            pub struct Model {
                #[sea_orm(primary_key, auto_increment = false)]
                pub id: Uuid,
                $($(#[sea_orm(column_type = $column)])? pub $field: Option<$kind>,)*
            }

            #[derive(Copy, Clone, Debug, EnumIter, DeriveRelation)]
            pub enum Relation {}
        }
    };
}

typed! {
    flag: bool,
    small: i16,
    int: i32,
    big: i64,
    text: String,
    single: f32,
    double: f64,
    price: Decimal ["Decimal(Some((16, 4)))"],
    bytes: Vec<u8> ["VarBinary(StringLen::N(20))"],
    document: Json,
    colour: Colour,
    uuid: Uuid,
    date: Date,
    time: Time,
    naive: DateTime,
    aware: DateTimeUtc,
}

#[derive(Clone, Debug, PartialEq, Eq, EnumIter, DeriveActiveEnum)]
#[sea_orm(rs_type = "String", db_type = "Enum", enum_name = "contract_colour")]
pub enum Colour {
    #[sea_orm(string_value = "red")]
    Red,
}

/// An entity with the types that only PostgreSQL supports.
mod lists {
    use hare_seaorm::ChangeCapture;
    use sea_orm::entity::prelude::*;
    use sea_orm::sea_query::value::prelude::MacAddress;

    #[derive(Clone, Debug, PartialEq, DeriveEntityModel, ChangeCapture)]
    #[sea_orm(table_name = "contract_lists")]
    #[hare(capture(app = "contract"))]
    pub struct Model {
        #[sea_orm(primary_key, auto_increment = false)]
        pub id: i32,
        pub doubles: Vec<f64>,
        pub texts: Option<Vec<String>>,
        #[sea_orm(column_type = "Custom(\"cidr\".into())")]
        pub network: sea_orm::prelude::IpNetwork,
        pub card: MacAddress,
        pub times: Vec<Time>,
        pub ides: DateTime,
        pub offset: DateTimeWithTimeZone,
        pub infinite: f32,
        pub big: BigDecimal,
    }

    #[derive(Copy, Clone, Debug, EnumIter, DeriveRelation)]
    pub enum Relation {}
}

macro_rules! number {
    ($module:ident, $table:literal, $($capture:tt)*) => {
        mod $module {
            use hare_seaorm::ChangeCapture;
            use sea_orm::entity::prelude::*;

            #[derive(Clone, Debug, PartialEq, Eq, DeriveEntityModel, ChangeCapture)]
            #[sea_orm(table_name = $table)]
            #[hare(capture(app = "contract", $($capture)*))]
            pub struct Model {
                #[sea_orm(primary_key, auto_increment = false)]
                pub number: i32,
            }

            #[derive(Copy, Clone, Debug, EnumIter, DeriveRelation)]
            pub enum Relation {}
        }
    };
}

number!(keys, "contract_keys", payload = "keys");
number!(cloudy, "contract_cloudy", envelope = "cloudevents");

/// Asserts that the outbox has `count` events, and that all of them match the contract.
pub(crate) async fn assert_events_match(t: &TestDb, contract: Contract, count: usize) {
    let events = t.events().await;
    assert_eq!(events.len(), count, "{events:#?}");
    let events: Vec<_> = events
        .into_iter()
        .map(|event| json!([event.topic, event.payload]))
        .collect();
    // The document is the same on every database, and its parser takes seconds to load.
    let document = (t.backend == Backend::Postgres).then(|| contract.async_api());
    let input = json!({"document": document, "schemas": contract.schemas(), "events": events});
    let mut command = Command::new("node");
    command.arg(concat!(
        env!("CARGO_MANIFEST_DIR"),
        "/databases/contract/check.js"
    ));
    let mut validator = command
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .spawn()
        .unwrap();
    let mut stdin = validator.stdin.take().unwrap();
    stdin.write_all(input.to_string().as_bytes()).await.unwrap();
    drop(stdin);
    let output = within(validator.wait_with_output()).await.unwrap();
    let stdout = String::from_utf8(output.stdout).unwrap();
    assert!(
        output.status.success() && stdout == format!("{count} events fit\n"),
        "{stdout}"
    );
}

fn contract() -> Contract {
    Contract::new("tests", "1").snapshots()
}

#[on_backends(postgres, mariadb, mysql, sqlite_with_services)]
async fn events_with_every_common_type_match_the_contract(t: TestDb) {
    t.create_table(typed::Entity).await;
    let day = chrono::NaiveDate::from_ymd_opt(2026, 12, 1).unwrap();
    let noon = day.and_hms_micro_opt(12, 0, 0, 5).unwrap();
    let full = typed::ActiveModel {
        id: Set(Uuid::now_v7()),
        flag: Set(Some(true)),
        small: Set(Some(-7)),
        int: Set(Some(7)),
        big: Set(Some(9_007_199_254_740_993)),
        text: Set(Some("Zoë".to_owned())),
        single: Set(Some(0.1)),
        double: Set(Some(1.5e300)),
        price: Set(Some(Decimal::new(125_000, 4))),
        bytes: Set(Some(vec![0, 1, 255])),
        document: Set(Some(json!({"a": [1, null, "x"]}))),
        colour: Set(Some(Colour::Red)),
        uuid: Set(Some(Uuid::now_v7())),
        date: Set(Some(day)),
        time: Set(Some(noon.time())),
        naive: Set(Some(noon)),
        aware: Set(Some(noon.and_utc())),
    };
    full.insert(&t.db).await.unwrap();
    let empty = typed::ActiveModel {
        id: Set(Uuid::now_v7()),
        ..Default::default()
    };
    let row = empty.insert(&t.db).await.unwrap();
    row.delete(&t.db).await.unwrap();
    assert_events_match(&t, contract().entity::<typed::Entity>(), 3).await;
}

#[on_backends(postgres, mariadb, mysql, sqlite_with_services)]
async fn events_from_every_write_path_match_the_contract(t: Shop) {
    let ada = customer::ActiveModel {
        name: Set("Ada".to_owned()),
        password: Set("?".to_owned()),
        ..Default::default()
    };
    let ada = ada.insert(&t.db).await.unwrap();
    let new = order::ActiveModel {
        customer_id: Set(ada.id),
        status: Set(order::Status::Open),
        total: Set(Decimal::ONE),
        ..Default::default()
    };
    let order = new.insert(&t.db).await.unwrap();
    let mut paid = order.clone().into_active_model();
    paid.status = Set(order::Status::Paid);
    paid.update(&t.db).await.unwrap();
    order::Entity::update_many()
        .col_expr(order::Column::Note, Expr::value("all"))
        .exec(&t.db)
        .await
        .unwrap();
    let line = |number, quantity| line::ActiveModel {
        order_id: Set(order.id),
        number: Set(number),
        product: Set("tea".to_owned()),
        quantity: Set(quantity),
    };
    line::Entity::insert_many([line(1, 1), line(2, 2)])
        .exec(&t.db)
        .await
        .unwrap();
    let conflict = OnConflict::columns([line::Column::OrderId, line::Column::Number])
        .update_column(line::Column::Quantity)
        .to_owned();
    line::Entity::insert_many([line(2, 3), line(3, 3)])
        .on_conflict(conflict)
        .exec(&t.db)
        .await
        .unwrap();
    backfill::<line::Entity>(&t.db).await.unwrap();
    line::Entity::delete_many().exec(&t.db).await.unwrap();
    order::Entity::delete_by_id(order.id)
        .exec(&t.db)
        .await
        .unwrap();
    let contract = contract()
        .entity::<customer::Entity>()
        .entity::<order::Entity>()
        .entity::<line::Entity>();
    assert_events_match(&t, contract, 15).await;
}

#[on_backends(postgres, mariadb, mysql, sqlite_with_services)]
async fn key_only_events_and_cloud_events_match_the_contract(t: TestDb) {
    t.create_table(keys::Entity).await;
    t.create_table(cloudy::Entity).await;
    keys::ActiveModel { number: Set(3) }
        .insert(&t.db)
        .await
        .unwrap();
    keys::Entity::delete_by_id(3).exec(&t.db).await.unwrap();
    cloudy::ActiveModel { number: Set(3) }
        .insert(&t.db)
        .await
        .unwrap();
    let contract = contract()
        .entity::<keys::Entity>()
        .entity::<cloudy::Entity>();
    let document = contract.async_api();
    let messages = &document["components"]["messages"];
    assert_eq!(
        messages["contract.Cloudy.inserted"]["contentType"],
        "application/cloudevents+json"
    );
    assert_eq!(
        messages["contract.Keys.inserted"]["contentType"],
        "application/json"
    );
    assert_events_match(&t, contract, 3).await;
}

#[on_backends(postgres)]
async fn events_with_arrays_networks_and_non_finite_floats_match_the_contract(t: TestDb) {
    t.create_table(lists::Entity).await;
    let noon = chrono::NaiveTime::from_hms_opt(12, 0, 0).unwrap();
    let new = lists::ActiveModel {
        id: Set(1),
        doubles: Set(vec![1.0, f64::NAN, f64::NEG_INFINITY]),
        texts: Set(None),
        network: Set("10.0.0.0/8".parse().unwrap()),
        card: Set(MacAddress::new([8, 0, 0x2b, 0xAB, 0xCD, 0xEF])),
        times: Set(vec![noon, noon + chrono::TimeDelta::microseconds(5)]),
        // In the year 44 BC.
        ides: Set(chrono::NaiveDate::from_ymd_opt(-43, 3, 15)
            .unwrap()
            .and_time(noon)),
        offset: Set("2026-12-01T14:00:00.000005+02:00".parse().unwrap()),
        infinite: Set(f32::INFINITY),
        big: Set("12345678901234567890.1230".parse().unwrap()),
    };
    new.insert(&t.db).await.unwrap();
    let change = lists::ActiveModel {
        id: Unchanged(1),
        texts: Set(Some(vec!["a".to_owned()])),
        ..Default::default()
    };
    change.update(&t.db).await.unwrap();
    assert_events_match(&t, contract().entity::<lists::Entity>(), 2).await;
}
