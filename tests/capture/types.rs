//! How values of every column type are serialized in the envelope.

use hare_seaorm_tests::{Backend, TestDb, on_backends, on_every_backend};
use sea_orm::prelude::*;
use sea_orm::sea_query::value::prelude::MacAddress;
use sea_orm::{Iterable, Set};
use serde_json::json;

/// Types that every database can store.
mod common {
    use hare_seaorm::ChangeCapture;
    use sea_orm::entity::prelude::*;
    use serde::{Deserialize, Serialize};

    #[derive(Clone, Debug, PartialEq, Eq, EnumIter, DeriveActiveEnum)]
    #[sea_orm(rs_type = "i32", db_type = "Integer")]
    pub enum Level {
        #[sea_orm(num_value = 3)]
        High,
    }

    #[derive(Clone, Debug, PartialEq, Eq, EnumIter, DeriveActiveEnum)]
    #[sea_orm(rs_type = "String", db_type = "Enum", enum_name = "colour")]
    pub enum Colour {
        #[sea_orm(string_value = "red")]
        Red,
    }

    #[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, FromJsonQueryResult)]
    pub struct Address {
        #[serde(rename = "postCode")]
        pub post_code: String,
        pub lines: Vec<String>,
    }

    #[derive(Clone, Debug, PartialEq, DeriveEntityModel, ChangeCapture)]
    #[sea_orm(table_name = "common")]
    #[hare(capture(app = "types"))]
    pub struct Model {
        #[sea_orm(primary_key, auto_increment = false)]
        pub id: i64,
        pub flag: bool,
        pub small: i16,
        pub text: String,
        pub single: f32,
        pub double: f64,
        #[sea_orm(column_type = "Decimal(Some((16, 4)))")]
        pub price: Decimal,
        #[sea_orm(column_type = "VarBinary(StringLen::N(20))")]
        pub bytes: Vec<u8>,
        pub document: Json,
        #[sea_orm(column_type = "Json")]
        pub address: Address,
        pub level: Level,
        pub colour: Colour,
        pub uuid: Uuid,
        pub date: Date,
        pub time: Time,
        pub naive: DateTime,
        pub aware: DateTimeUtc,
        pub nothing: Option<String>,
    }

    #[derive(Copy, Clone, Debug, EnumIter, DeriveRelation)]
    pub enum Relation {}
}

/// Types that only PostgreSQL can store.
mod postgres_only {
    use hare_seaorm::ChangeCapture;
    use sea_orm::entity::prelude::*;
    use sea_orm::sea_query::value::prelude::MacAddress;

    #[derive(Clone, Debug, PartialEq, DeriveEntityModel, ChangeCapture)]
    #[sea_orm(table_name = "postgres_only")]
    #[hare(capture(app = "types"))]
    pub struct Model {
        #[sea_orm(primary_key, auto_increment = false)]
        pub id: i32,
        pub doubles: Vec<f64>,
        pub texts: Vec<String>,
        pub uuids: Vec<Uuid>,
        #[sea_orm(column_type = "Array(RcOrArc::new(ColumnType::Decimal(Some((10, 3)))))")]
        pub prices: Vec<Decimal>,
        #[sea_orm(column_type = "Custom(\"cidr\".into())")]
        pub network: sea_orm::prelude::IpNetwork,
        pub card: MacAddress,
        pub offset: DateTimeWithTimeZone,
        pub not_a_number: f64,
        pub infinite: f32,
        pub big: BigDecimal,
    }

    #[derive(Copy, Clone, Debug, EnumIter, DeriveRelation)]
    pub enum Relation {}
}

/// The date and time columns of `common`, with types from the `time` crate.
mod timed {
    use hare_seaorm::ChangeCapture;
    use sea_orm::entity::prelude::*;

    #[derive(Clone, Debug, PartialEq, DeriveEntityModel, ChangeCapture)]
    #[sea_orm(table_name = "timed")]
    #[hare(capture(app = "types"))]
    pub struct Model {
        #[sea_orm(primary_key, auto_increment = false)]
        pub id: i32,
        pub date: TimeDate,
        pub time: TimeTime,
        pub naive: TimeDateTime,
        pub aware: TimeDateTimeWithTimeZone,
    }

    #[derive(Copy, Clone, Debug, EnumIter, DeriveRelation)]
    pub enum Relation {}
}

/// Declares an entity with more columns than a PostgreSQL function accepts arguments.
macro_rules! wide {
    ($($column:ident)*) => {
        mod wide {
            use hare_seaorm::ChangeCapture;
            use sea_orm::entity::prelude::*;

            #[derive(Clone, Debug, PartialEq, Eq, DeriveEntityModel, ChangeCapture)]
            #[sea_orm(table_name = "wide")]
            #[hare(capture(app = "types", payload = "before_and_after"))]
            pub struct Model {
                #[sea_orm(primary_key, auto_increment = false)]
                pub id: i32,
                $(pub $column: i32,)*
            }

            #[derive(Copy, Clone, Debug, EnumIter, DeriveRelation)]
            pub enum Relation {}
        }
    };
}

wide!(
    c000 c001 c002 c003 c004 c005 c006 c007 c008 c009 c010 c011 c012 c013 c014
    c015 c016 c017 c018 c019 c020 c021 c022 c023 c024 c025 c026 c027 c028 c029
    c030 c031 c032 c033 c034 c035 c036 c037 c038 c039 c040 c041 c042 c043 c044
    c045 c046 c047 c048 c049 c050 c051 c052 c053 c054 c055 c056 c057 c058 c059
    c060 c061 c062 c063 c064 c065 c066 c067 c068 c069 c070 c071 c072 c073 c074
    c075 c076 c077 c078 c079 c080 c081 c082 c083 c084 c085 c086 c087 c088 c089
    c090 c091 c092 c093 c094 c095 c096 c097 c098 c099 c100 c101 c102 c103 c104
    c105 c106 c107 c108 c109 c110 c111 c112 c113 c114 c115 c116 c117 c118 c119
    c120 c121 c122 c123 c124 c125 c126 c127 c128 c129 c130 c131 c132 c133 c134
    c135 c136 c137 c138 c139 c140 c141 c142 c143 c144 c145 c146 c147 c148 c149
);

async fn after(t: &TestDb) -> String {
    let event = t.event().await;
    let (_, rest) = event.text.split_once("\"after\":").unwrap();
    rest.split_once(",\"occurred_at\"").unwrap().0.to_owned()
}

#[on_every_backend]
async fn every_common_type_matches_the_expected_json_byte_for_byte(t: TestDb) {
    t.create_table(common::Entity).await;
    let day = chrono::NaiveDate::from_ymd_opt(2026, 12, 1).unwrap();
    let new = common::ActiveModel {
        id: Set(9_007_199_254_740_993),
        flag: Set(true),
        small: Set(-7),
        text: Set("Grüße \"zitiert\"\n".to_owned()),
        single: Set(0.1),
        double: Set(1.5e300),
        price: Set(Decimal::new(125_000, 4)),
        bytes: Set(vec![0, 1, 255]),
        document: Set(json!({"a": [1, null, "x"]})),
        address: Set(common::Address {
            post_code: "1010".to_owned(),
            lines: vec!["A".to_owned()],
        }),
        level: Set(common::Level::High),
        colour: Set(common::Colour::Red),
        uuid: Set(Uuid::parse_str("0190163D-8694-739B-AEA5-966C26F8AD91").unwrap()),
        date: Set(day),
        time: Set(chrono::NaiveTime::from_hms_opt(1, 2, 3).unwrap()),
        naive: Set(day.and_hms_opt(12, 0, 0).unwrap()),
        aware: Set(day.and_hms_opt(12, 0, 0).unwrap().and_utc()),
        nothing: Set(None),
    };
    new.clone().insert(&t.db).await.unwrap();
    // SQLite stores a decimal as a floating-point number, which loses its scale.
    let price = if t.backend == Backend::Sqlite {
        "12.5"
    } else {
        "12.5000"
    };
    let expected = format!(
        concat!(
            r#"{{"id":9007199254740993,"flag":true,"small":-7,"text":"Grüße \"zitiert\"\n","#,
            r#""single":0.1,"double":1.5e+300,"price":"{price}","bytes":"AAH/","#,
            r#""document":{{"a":[1,null,"x"]}},"address":{{"lines":["A"],"postCode":"1010"}},"#,
            r#""level":3,"colour":"red","uuid":"0190163d-8694-739b-aea5-966c26f8ad91","#,
            r#""date":"2026-12-01","time":"01:02:03","naive":"2026-12-01T12:00:00","#,
            r#""aware":"2026-12-01T12:00:00+00:00","nothing":null}}"#,
        ),
        price = price
    );
    let found = after(&t).await;
    assert_eq!(found, expected);

    // Rows beyond a chunk are packed, and pass through a temporary file.
    hare_seaorm::__private::set_chunk_rows(1);
    let copies = (1..10).map(|id| common::ActiveModel {
        id: Set(id),
        ..new.clone()
    });
    sea_orm::Insert::many(copies)
        .exec_without_returning(&t.db)
        .await
        .unwrap();
    common::Entity::delete_many().exec(&t.db).await.unwrap();
    let events = t.take_events().await;
    let (_, columns) = expected.split_once(',').unwrap();
    assert_eq!(events.len(), 10);
    for event in events {
        assert!(event.text.contains(columns), "{}", event.text);
    }
}

#[on_every_backend]
async fn an_entity_with_150_columns_emits_all_of_them(t: TestDb) {
    t.create_table(wide::Entity).await;
    let mut new = <wide::ActiveModel as ActiveModelTrait>::default();
    for (column, value) in wide::Column::iter().zip(0_i32..) {
        new.set(column, value.into());
    }
    let row = new.insert(&t.db).await.unwrap();
    let after = t.event().await.payload["after"].clone();
    assert_eq!(after.as_object().unwrap().len(), 151);
    assert_eq!((&after["c000"], &after["c149"]), (&json!(1), &json!(150)));
    let change = wide::ActiveModel {
        id: sea_orm::Unchanged(row.id),
        c149: Set(-1),
        ..Default::default()
    };
    change.update(&t.db).await.unwrap();
    let payload = t.event().await.payload;
    assert_eq!(
        (
            &payload["before"],
            &payload["changed"],
            &payload["after"]["c149"]
        ),
        (&after, &json!(["c149"]), &json!(-1))
    );
}

#[on_every_backend]
async fn time_crate_types_serialize_like_chrono_types(t: TestDb) {
    t.create_table(timed::Entity).await;
    let date = TimeDate::from_calendar_date(2026, time::Month::December, 1).unwrap();
    let new = timed::ActiveModel {
        id: Set(1),
        date: Set(date),
        time: Set(TimeTime::from_hms(1, 2, 3).unwrap()),
        naive: Set(TimeDateTime::new(
            date,
            TimeTime::from_hms(12, 0, 0).unwrap(),
        )),
        aware: Set(TimeDateTime::new(date, TimeTime::from_hms(12, 0, 0).unwrap()).assume_utc()),
    };
    new.insert(&t.db).await.unwrap();
    assert_eq!(
        after(&t).await,
        concat!(
            r#"{"id":1,"date":"2026-12-01","time":"01:02:03","naive":"2026-12-01T12:00:00","#,
            r#""aware":"2026-12-01T12:00:00+00:00"}"#,
        )
    );
}

#[on_backends(postgres)]
async fn arrays_network_types_and_non_finite_floats_are_serialized(t: TestDb) {
    t.create_table(postgres_only::Entity).await;
    let offset = chrono::DateTime::parse_from_rfc3339("2026-12-01T14:00:00.000005+02:00").unwrap();
    let new = postgres_only::ActiveModel {
        id: Set(1),
        doubles: Set(vec![1.0, f64::NAN, f64::NEG_INFINITY]),
        texts: Set(vec!["a\"b".to_owned()]),
        uuids: Set(vec![Uuid::nil()]),
        prices: Set(vec![Decimal::new(1_500, 3), Decimal::new(-5, 1)]),
        network: Set("10.0.0.0/8".parse().unwrap()),
        card: Set(MacAddress::new([8, 0, 0x2b, 0xAB, 0xCD, 0xEF])),
        offset: Set(offset),
        not_a_number: Set(f64::NAN),
        infinite: Set(f32::INFINITY),
        big: Set("12345678901234567890.1230".parse().unwrap()),
    };
    new.insert(&t.db).await.unwrap();
    assert_eq!(
        after(&t).await,
        concat!(
            r#"{"id":1,"doubles":[1.0,"NaN","-Infinity"],"texts":["a\"b"],"#,
            r#""uuids":["00000000-0000-0000-0000-000000000000"],"prices":["1.500","-0.500"],"#,
            r#""network":"10.0.0.0/8","card":"08:00:2b:ab:cd:ef","#,
            r#""offset":"2026-12-01T12:00:00.000005+00:00","not_a_number":"NaN","#,
            r#""infinite":"Infinity","big":"12345678901234567890.1230"}"#,
        )
    );
}

/// An entity whose columns are serialized by `json_with` functions.
mod money {
    use hare_seaorm::ChangeCapture;
    use sea_orm::entity::prelude::*;
    use serde::{Serialize, Serializer};

    #[derive(Clone, Debug, PartialEq, DeriveEntityModel, ChangeCapture)]
    #[sea_orm(table_name = "money")]
    #[hare(capture(app = "shop"))]
    pub struct Model {
        #[sea_orm(primary_key)]
        pub id: i32,
        #[hare(json_with = cents)]
        pub price: i64,
        #[hare(json_with = super::money::refusing, sensitive)]
        pub r#type: Option<String>,
    }

    #[derive(Copy, Clone, Debug, EnumIter, DeriveRelation)]
    pub enum Relation {}

    #[derive(Serialize)]
    struct Price {
        cents: i64,
        text: String,
    }

    fn cents(price: &i64) -> impl Serialize + use<> {
        Price {
            cents: *price,
            text: format!("{}.{:02}", price / 100, price % 100),
        }
    }

    /// Has no JSON form for one value.
    pub fn refusing(value: &Option<String>) -> Refusing<'_> {
        Refusing(value.as_deref())
    }

    pub struct Refusing<'a>(Option<&'a str>);

    impl Serialize for Refusing<'_> {
        fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
            match self.0 {
                Some("none") => f64::NAN.serialize(serializer),
                value => value.serialize(serializer),
            }
        }
    }
}

/// The same table, where the sensitive column is named.
mod named_money {
    use hare_seaorm::ChangeCapture;
    use sea_orm::entity::prelude::*;

    #[derive(Clone, Debug, PartialEq, DeriveEntityModel, ChangeCapture)]
    #[sea_orm(table_name = "money")]
    #[hare(capture(app = "shop", fields(id, r#type)))]
    pub struct Model {
        #[sea_orm(primary_key)]
        pub id: i32,
        pub price: i64,
        #[hare(json_with = super::money::refusing, sensitive)]
        pub r#type: Option<String>,
    }

    #[derive(Copy, Clone, Debug, EnumIter, DeriveRelation)]
    pub enum Relation {}
}

#[on_every_backend]
async fn json_with_sets_a_custom_json_form_for_a_column(t: TestDb) {
    t.create_table(money::Entity).await;
    money::ActiveModel {
        price: Set(1250),
        ..Default::default()
    }
    .insert(&t.db)
    .await
    .unwrap();
    assert_eq!(
        t.event().await.payload["after"],
        serde_json::json!({"id": 1, "price": {"cents": 1250, "text": "12.50"}})
    );
    let row = named_money::ActiveModel {
        price: Set(1),
        r#type: Set(Some("cash".into())),
        ..Default::default()
    };
    row.insert(&t.db).await.unwrap();
    assert_eq!(
        t.event().await.payload["after"],
        serde_json::json!({"id": 2, "type": "cash"})
    );
}

#[on_backends(postgres, mariadb, sqlite, matrix(mysql))]
async fn a_value_without_a_json_form_fails_the_write(t: TestDb) {
    t.create_table(money::Entity).await;
    let row = named_money::ActiveModel {
        price: Set(1),
        r#type: Set(Some("none".into())),
        ..Default::default()
    };
    let error = row.insert(&t.db).await.unwrap_err();
    let hare_error = hare_seaorm::Error::find(&error).expect("a hare-seaorm error");
    assert!(
        matches!(
            hare_error,
            hare_seaorm::Error::Validation { what, .. } if what == "the column `type`"
        ),
        "{hare_error:?}"
    );
    assert_eq!(
        (t.count("money").await, t.count("hare_outbox").await),
        (0, 0)
    );
}

/// Declares an entity whose `json_with` function is a macro argument.
macro_rules! with_function {
    ($form:path) => {
        mod luggage {
            use hare_seaorm::ChangeCapture;
            use sea_orm::entity::prelude::*;

            #[derive(Clone, Debug, PartialEq, Eq, DeriveEntityModel, ChangeCapture)]
            #[sea_orm(table_name = "luggage")]
            #[hare(capture(app = "shop"))]
            pub struct Model {
                #[sea_orm(primary_key)]
                pub id: i32,
                #[hare(json_with = $form)]
                pub weight: i32,
                #[hare(json_with = model)]
                pub width: i32,
            }

            #[derive(Copy, Clone, Debug, EnumIter, DeriveRelation)]
            pub enum Relation {}

            /// Has the same name as a variable in the derive's generated code.
            fn model(width: &i32) -> String {
                format!("{width} mm")
            }
        }
    };
}

with_function!(super::grams);

fn grams(weight: &i32) -> String {
    format!("{weight} g")
}

#[on_every_backend]
async fn json_with_accepts_a_path_passed_through_a_macro(t: TestDb) {
    t.create_table(luggage::Entity).await;
    luggage::ActiveModel {
        weight: Set(5),
        width: Set(7),
        ..Default::default()
    }
    .insert(&t.db)
    .await
    .unwrap();
    assert_eq!(
        t.event().await.payload["after"],
        json!({"id": 1, "weight": "5 g", "width": "7 mm"})
    );
}

/// An entity with a list of structs and a generated column.
mod nested {
    use hare_seaorm::ChangeCapture;
    use sea_orm::entity::prelude::*;
    use serde::{Deserialize, Serialize};

    #[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
    pub struct Part {
        #[serde(rename = "partNo")]
        pub number: i32,
        pub tags: (String, bool),
    }

    #[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, FromJsonQueryResult)]
    pub struct Parts(pub Vec<Part>);

    #[derive(Clone, Debug, PartialEq, DeriveEntityModel, ChangeCapture)]
    #[sea_orm(table_name = "nested")]
    #[hare(capture(app = "shop"))]
    pub struct Model {
        #[sea_orm(primary_key)]
        pub id: i32,
        pub price: i32,
        pub parts: Parts,
        /// Generated by the database.
        pub gross: Option<i32>,
    }

    #[derive(Copy, Clone, Debug, EnumIter, DeriveRelation)]
    pub enum Relation {}
}

/// An entity with a range column, which SeaORM supports only as text.
mod seats {
    use hare_seaorm::ChangeCapture;
    use sea_orm::entity::prelude::*;

    #[derive(Clone, Debug, PartialEq, DeriveEntityModel, ChangeCapture)]
    #[sea_orm(table_name = "seats")]
    #[hare(capture(app = "shop"))]
    pub struct Model {
        #[sea_orm(primary_key)]
        pub id: i32,
        #[sea_orm(
            column_type = "custom(\"int4range\")",
            select_as = "text",
            save_as = "int4range"
        )]
        #[hare(json_with = range)]
        pub taken: String,
    }

    #[derive(Copy, Clone, Debug, EnumIter, DeriveRelation)]
    pub enum Relation {}

    fn range(text: &str) -> serde_json::Value {
        let inside = text.trim_matches(['[', ']', '(', ')']);
        let (lower, upper) = inside.split_once(',').unwrap_or_default();
        serde_json::json!({
            "lower": lower.parse::<i32>().ok(),
            "upper": upper.parse::<i32>().ok(),
            "lower_inc": text.starts_with('['),
            "upper_inc": text.ends_with(']'),
            "is_empty": text == "empty",
        })
    }
}

#[on_every_backend]
async fn lists_of_structs_and_generated_columns_are_serialized_by_value(t: TestDb) {
    let (key, json) = match t.backend {
        Backend::Postgres => ("serial PRIMARY KEY", "json"),
        Backend::MariaDb | Backend::MySql => ("int AUTO_INCREMENT PRIMARY KEY", "json"),
        Backend::Sqlite => ("integer PRIMARY KEY", "json_text"),
    };
    t.execute(&format!(
        "CREATE TABLE nested (id {key}, price int NOT NULL, parts {json} NOT NULL, \
         gross int GENERATED ALWAYS AS (price * 2) STORED)"
    ))
    .await;
    let part = |number| nested::Part {
        number,
        tags: ("new".to_owned(), true),
    };
    let row = nested::ActiveModel {
        price: Set(21),
        parts: Set(nested::Parts(vec![part(1), part(2)])),
        ..Default::default()
    };
    row.insert(&t.db).await.unwrap();
    let parts = json!([{"partNo": 1, "tags": ["new", true]}, {"partNo": 2, "tags": ["new", true]}]);
    assert_eq!(
        t.event().await.payload["after"],
        json!({"id": 1, "price": 21, "parts": parts, "gross": 42})
    );
}

#[on_backends(postgres)]
async fn a_range_is_serialized_by_its_json_with_function(t: TestDb) {
    t.execute("CREATE TABLE seats (id serial PRIMARY KEY, taken int4range NOT NULL)")
        .await;
    seats::ActiveModel {
        taken: Set("[1,4]".to_owned()),
        ..Default::default()
    }
    .insert(&t.db)
    .await
    .unwrap();
    let range =
        json!({"lower": 1, "upper": 5, "lower_inc": true, "upper_inc": false, "is_empty": false});
    assert_eq!(
        t.event().await.payload["after"],
        json!({"id": 1, "taken": range})
    );
}
