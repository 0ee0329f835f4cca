//! Values that a model cannot represent exactly, and column names and types that the generated
//! statements could confuse with others.

use hare_seaorm::capture::CapturedEntity;
use hare_seaorm_tests::{Backend, TestDb, on_backends, on_every_backend};
use sea_orm::sea_query::OnConflict;
use sea_orm::{ColumnTrait, EntityTrait, QueryFilter, Set, Unchanged};

use crate::entities::{event_summaries, on_every_write_path, repeat_per_write_path};
use serde_json::json;

mod payment {
    use crate::entities::both_strategies;

    both_strategies!("payment", [name = "Payment", payload = "before_and_after"], {
        #[sea_orm(primary_key, auto_increment = false)]
        pub id: i32,
        pub state: String,
        pub body: Option<Json>,
    });
}

/// The numbers in the document. They are matched one by one, because `jsonb` adds whitespace.
const DIGITS: [&str; 3] = ["1234567890123456789012", "0.10", "1.5e+300"];

#[on_every_backend]
async fn numbers_in_documents_keep_every_digit(t: TestDb) {
    t.create_table(payment::auto::Entity).await;
    if t.backend == Backend::MySql {
        // Its `JSON` type rounds numbers when it stores them.
        t.execute("ALTER TABLE payment MODIFY body longtext").await;
    }
    let insert = "INSERT INTO payment (id, state, body) VALUES (1, 'new', \
        '{\"wei\": 1234567890123456789012, \"fee\": 0.10, \"x\": 1.5e+300}')";
    on_every_write_path!(t, payment, |db| {
        use sea_orm::ConnectionTrait;
        let insert = db.execute_unprepared(insert);
        hare_seaorm::without_capture(insert).await.unwrap();
        let row = Entity::find_by_id(1).one(db).await.unwrap().unwrap();
        let changed = ActiveModel {
            id: Unchanged(1),
            state: Set("paid".to_owned()),
            ..Default::default()
        };
        changed.update(db).await.unwrap();
        Entity::update_many()
            .col_expr(Column::State, "sent".into())
            .filter(Column::Id.eq(1))
            .exec(db)
            .await
            .unwrap();
        let twin = ActiveModel {
            id: Set(1),
            state: Set("twin".to_owned()),
            ..Default::default()
        };
        let replaced = OnConflict::column(Column::Id)
            .update_column(Column::State)
            .to_owned();
        Entity::insert(twin)
            .on_conflict(replaced)
            .exec(db)
            .await
            .unwrap();
        row.delete(db).await.unwrap();
    });
    let events = t.take_events().await;
    assert_eq!(events.len(), 6 * 4);
    for event in events {
        let images = if event.operation() == "delete" { 1 } else { 2 };
        // The timestamp could contain the same digits.
        let (text, _) = event.text.split_once("occurred_at").unwrap();
        for digits in DIGITS {
            let large = digits == "1.5e+300" && !text.contains(digits);
            assert!(
                large || text.matches(digits).count() == images,
                "{digits}: {text}"
            );
        }
    }
}

mod visit {
    use crate::entities::both_strategies;

    both_strategies!("visit", [name = "Visit", payload = "before_and_after"], {
        #[sea_orm(primary_key, auto_increment = false)]
        pub id: i32,
        pub state: String,
        pub at: DateTimeUtc,
        pub day: Date,
    });
}

#[on_backends(mariadb, mysql)]
async fn rows_with_zero_dates_can_be_updated_and_deleted(t: TestDb) {
    t.execute(
        "CREATE TABLE visit (id int PRIMARY KEY, state varchar(20) NOT NULL, at datetime NOT NULL, \
         day date NOT NULL)",
    )
    .await;
    on_every_write_path!(t, visit, |db| {
        use sea_orm::ConnectionTrait;
        let old = "INSERT IGNORE INTO visit VALUES (1, 'old', '0000-00-00', '2026-12-01'), \
            (2, 'old', '2026-12-01 10:00:00', '0000-00-00')";
        let insert = db.execute_unprepared(old);
        hare_seaorm::without_capture(insert).await.unwrap();
        Entity::update_many()
            .col_expr(Column::State, "new".into())
            .exec(db)
            .await
            .unwrap();
        Entity::delete_many().exec(db).await.unwrap();
    });
    let image = |id, state: &str| match id {
        1 => json!({"id": 1, "state": state, "at": "0000-00-00 00:00:00", "day": "2026-12-01"}),
        _ => {
            json!({"id": 2, "state": state, "at": "2026-12-01T10:00:00+00:00", "day": "0000-00-00"})
        }
    };
    let expected = [
        json!(["update", image(1, "old"), image(1, "new")]),
        json!(["update", image(2, "old"), image(2, "new")]),
        json!(["delete", image(1, "new"), null]),
        json!(["delete", image(2, "new"), null]),
    ];
    assert_eq!(
        event_summaries(&t.take_events().await),
        repeat_per_write_path(&expected)
    );

    // A model cannot represent a zero date. The error names the column and the value.
    t.execute("INSERT IGNORE INTO visit VALUES (1, 'old', '0000-00-00', '2026-12-01')")
        .await;
    let change = visit::auto::ActiveModel {
        id: Unchanged(1),
        state: Set("new".to_owned()),
        ..Default::default()
    };
    let error = change.update(&t.db).await.unwrap_err().to_string();
    assert!(
        error.contains("`at`") && error.contains("0000-00-00"),
        "{error}"
    );
}

/// Field names that could collide with aliases in a generated statement.
mod entry {
    use crate::entities::both_strategies;

    both_strategies!("entry", [name = "Entry", payload = "before_and_after"], {
        #[sea_orm(primary_key, auto_increment = false)]
        pub tenant: i32,
        #[sea_orm(primary_key, auto_increment = false)]
        pub id: i32,
        pub key: String,
        pub event_id: i32,
        pub envelope: String,
        pub event: String,
        pub was: i32,
        pub now_0: i32,
        pub subject: String,
        pub headers: String,
        pub topic: String,
        pub occurred_at: i32,
    });
}

/// Field names that could collide with aliases in a statement that builds a CloudEvent.
mod note {
    use crate::entities::both_strategies;

    both_strategies!("note", [name = "Note", envelope = "cloudevents"], {
        #[sea_orm(primary_key, auto_increment = false)]
        pub id: i32,
        pub event_id: i32,
        pub envelope: String,
        pub subject: String,
        pub cloud_event: String,
    });
}

/// A table name that could collide with a name in a generated statement.
mod setting {
    use crate::entities::both_strategies;

    both_strategies!("setting", [name = "Setting", payload = "before_and_after"], {
        #[sea_orm(primary_key, auto_increment = false)]
        pub id: i32,
        pub value: f64,
    });
}

mod price {
    use crate::entities::both_strategies;

    both_strategies!("price", [name = "Price"], {
        #[sea_orm(primary_key, auto_increment = false)]
        pub id: i32,
        #[sea_orm(primary_key, auto_increment = false)]
        pub is_net: bool,
        pub cents: i32,
    });
}

#[on_every_backend]
async fn fields_may_have_any_name(t: TestDb) {
    t.create_table(entry::auto::Entity).await;
    on_every_write_path!(t, entry, |db| {
        let text = |text: &str| Set(text.to_owned());
        let row = |key| ActiveModel {
            tenant: Set(1),
            id: Set(2),
            key: text(key),
            event_id: Set(3),
            envelope: text("a"),
            event: text("b"),
            was: Set(4),
            now_0: Set(5),
            subject: text("c"),
            headers: text("d"),
            topic: text("e"),
            occurred_at: Set(6),
        };
        row("new").insert(db).await.unwrap();
        let replaced = OnConflict::columns([Column::Tenant, Column::Id])
            .update_column(Column::Key)
            .to_owned();
        Entity::insert(row("met"))
            .on_conflict(replaced)
            .exec(db)
            .await
            .unwrap();
        let changed = ActiveModel {
            tenant: Unchanged(1),
            id: Unchanged(2),
            key: text("changed"),
            ..Default::default()
        };
        changed.update(db).await.unwrap();
        Entity::delete_by_id((1, 2)).exec(db).await.unwrap();
    });
    let image = |key: &str| {
        json!({
            "tenant": 1, "id": 2, "key": key, "event_id": 3, "envelope": "a", "event": "b",
            "was": 4, "now_0": 5, "subject": "c", "headers": "d", "topic": "e", "occurred_at": 6,
        })
    };
    let expected = [
        json!(["insert", null, image("new")]),
        json!(["update", image("new"), image("met")]),
        json!(["update", image("met"), image("changed")]),
        json!(["delete", image("changed"), null]),
    ];
    let events = t.take_events().await;
    assert_eq!(event_summaries(&events), repeat_per_write_path(&expected));
    for event in events {
        assert_eq!(
            event.payload["pk"],
            json!({"tenant": 1, "id": 2}),
            "{}",
            event.text
        );
        assert_eq!(event.ordering_key.as_deref(), Some("shop.Entry:1:2"));
    }
}

#[on_every_backend]
async fn fields_may_have_any_name_in_a_cloud_event(t: TestDb) {
    t.create_table(note::auto::Entity).await;
    on_every_write_path!(t, note, |db| {
        let text = |text: &str| Set(text.to_owned());
        let row = ActiveModel {
            id: Set(1),
            event_id: Set(2),
            envelope: text("a"),
            subject: text("b"),
            cloud_event: text("c"),
        };
        row.insert(db).await.unwrap();
        Entity::delete_many().exec(db).await.unwrap();
    });
    let image =
        json!({"id": 1, "event_id": 2, "envelope": "a", "subject": "b", "cloud_event": "c"});
    let events = t.take_events().await;
    let summaries = events
        .iter()
        .map(|event| json!([event.payload["subject"], event.payload["data"]["after"]]));
    assert_eq!(
        summaries.collect::<Vec<_>>(),
        repeat_per_write_path(&[json!(["1", image]), json!(["1", null])])
    );
}

#[on_every_backend]
async fn a_table_may_have_any_name(t: TestDb) {
    t.create_table(setting::auto::Entity).await;
    on_every_write_path!(t, setting, |db| {
        let row = |value| ActiveModel {
            id: Set(1),
            value: Set(value),
        };
        row(1.5).insert(db).await.unwrap();
        let replaced = OnConflict::column(Column::Id)
            .update_column(Column::Value)
            .to_owned();
        Entity::insert(row(2.5))
            .on_conflict(replaced)
            .exec(db)
            .await
            .unwrap();
        Entity::delete_many().exec(db).await.unwrap();
    });
    let image = |value: f64| json!({"id": 1, "value": value});
    let expected = [
        json!(["insert", null, image(1.5)]),
        json!(["update", image(1.5), image(2.5)]),
        json!(["delete", image(2.5), null]),
    ];
    assert_eq!(
        event_summaries(&t.take_events().await),
        repeat_per_write_path(&expected)
    );
}

#[on_every_backend]
async fn a_boolean_key_gives_the_same_ordering_key_on_every_write_path(t: TestDb) {
    t.create_table(price::auto::Entity).await;
    on_every_write_path!(t, price, |db| {
        let row = |cents| ActiveModel {
            id: Set(1),
            is_net: Set(true),
            cents: Set(cents),
        };
        let stored = row(5).insert(db).await.unwrap();
        assert_eq!(
            Entity::ordering_key(&stored).unwrap().as_deref(),
            Some("shop.Price:1:true")
        );
        let replaced = OnConflict::columns([Column::Id, Column::IsNet])
            .update_column(Column::Cents)
            .to_owned();
        Entity::insert(row(6))
            .on_conflict(replaced)
            .exec(db)
            .await
            .unwrap();
        Entity::update_many()
            .col_expr(Column::Cents, 7.into())
            .exec(db)
            .await
            .unwrap();
        Entity::delete_by_id((1, true)).exec(db).await.unwrap();
    });
    let events = t.take_events().await;
    let keys = events.iter().map(|event| event.ordering_key.as_deref());
    assert_eq!(
        keys.collect::<Vec<_>>(),
        repeat_per_write_path(&[Some("shop.Price:1:true"); 4])
    );
}

/// A composite key with columns of many types.
mod mark {
    use crate::entities::both_strategies;

    both_strategies!("mark", [name = "Mark"], {
        #[sea_orm(primary_key, auto_increment = false)]
        pub rate: f64,
        #[sea_orm(primary_key, auto_increment = false)]
        pub day: Date,
        #[sea_orm(primary_key, auto_increment = false)]
        pub time: Time,
        #[sea_orm(primary_key, auto_increment = false)]
        pub at: DateTimeUtc,
        #[sea_orm(primary_key, auto_increment = false)]
        pub uuid: Uuid,
        #[sea_orm(primary_key, auto_increment = false)]
        pub price: Decimal,
        #[sea_orm(primary_key, auto_increment = false)]
        pub bytes: Vec<u8>,
        #[sea_orm(primary_key, auto_increment = false)]
        pub padded: String,
    });
}

/// Columns whose type in the model differs from their type in the database.
mod invoice {
    use crate::entities::both_strategies;

    both_strategies!("invoice", [name = "Invoice", payload = "before_and_after"], {
        #[sea_orm(primary_key, auto_increment = false)]
        pub id: i32,
        pub state: String,
        #[sea_orm(select_as = "text", save_as = "numeric")]
        pub total: String,
        #[sea_orm(select_as = "text", save_as = "json")]
        pub lines: String,
    });
}

mod clipping {
    use crate::entities::entity;

    // Without `select_as` no model can be read.
    entity!(captured, "clipping", [name = "Clipping"], {
        #[sea_orm(primary_key, auto_increment = false)]
        pub id: i32,
        #[sea_orm(save_as = "json")]
        pub body: String,
    });
}

#[on_backends(postgres)]
async fn every_key_type_gives_the_same_ordering_key_on_every_write_path(t: TestDb) {
    t.execute(
        "CREATE TABLE mark (rate double precision, day date, time time, at timestamptz, uuid uuid, \
         price numeric(10, 2), bytes bytea, padded char(4), \
         PRIMARY KEY (rate, day, time, at, uuid, price, bytes, padded))",
    )
    .await;
    let mut keys = Vec::new();
    on_every_write_path!(t, mark, |db| {
        let row = ActiveModel {
            rate: Set(f64::INFINITY),
            day: Set("2026-12-01".parse().unwrap()),
            time: Set("10:00:00.5".parse().unwrap()),
            at: Set("2026-12-01T10:00:00+02:00".parse().unwrap()),
            uuid: Set(sea_orm::prelude::Uuid::from_u128(7)),
            price: Set("-12.50".parse().unwrap()),
            bytes: Set(vec![0, 255]),
            padded: Set("ab".to_owned()),
        };
        let row = row.insert(db).await.unwrap();
        Entity::delete_many().exec(db).await.unwrap();
        let key = Entity::ordering_key(&row).unwrap();
        keys.extend([key.clone(), key]);
    });
    let events = t.take_events().await;
    assert_eq!(
        events
            .into_iter()
            .map(|event| event.ordering_key)
            .collect::<Vec<_>>(),
        keys
    );
}

#[on_backends(postgres)]
async fn images_use_the_select_as_type_of_a_column(t: TestDb) {
    t.execute(
        "CREATE TABLE invoice (id int PRIMARY KEY, state text NOT NULL, \
         total numeric(10, 2) NOT NULL, lines json NOT NULL)",
    )
    .await;
    on_every_write_path!(t, invoice, |db| {
        let text = |text: &str| Set(text.to_owned());
        let row = |state| ActiveModel {
            id: Set(1),
            state: text(state),
            total: text("12.50"),
            lines: text("{\"a\": 1}"),
        };
        row("new").insert(db).await.unwrap();
        let replaced = OnConflict::column(Column::Id)
            .update_column(Column::State)
            .to_owned();
        Entity::insert(row("met"))
            .on_conflict(replaced)
            .exec(db)
            .await
            .unwrap();
        Entity::update_many()
            .col_expr(Column::State, "paid".into())
            .exec(db)
            .await
            .unwrap();
        Entity::delete_many().exec(db).await.unwrap();
    });
    let image =
        |state: &str| json!({"id": 1, "state": state, "total": "12.50", "lines": "{\"a\": 1}"});
    let expected = [
        json!(["insert", null, image("new")]),
        json!(["update", image("new"), image("met")]),
        json!(["update", image("met"), image("paid")]),
        json!(["delete", image("paid"), null]),
    ];
    assert_eq!(
        event_summaries(&t.take_events().await),
        repeat_per_write_path(&expected)
    );
}

#[on_backends(postgres)]
async fn a_string_saved_as_json_is_emitted_as_a_string(t: TestDb) {
    t.execute("CREATE TABLE clipping (id int PRIMARY KEY, body json NOT NULL)")
        .await;
    let row = clipping::captured::ActiveModel {
        id: Set(1),
        body: Set("{\"a\": 1}".to_owned()),
    };
    clipping::captured::Entity::insert(row)
        .exec_without_returning(&t.db)
        .await
        .unwrap();
    assert_eq!(
        t.event().await.payload["after"],
        json!({"id": 1, "body": "{\"a\": 1}"})
    );
}

mod remark {
    use crate::entities::both_strategies;

    both_strategies!("remark", [name = "Remark", payload = "before_and_after"], {
        #[sea_orm(primary_key, auto_increment = false)]
        pub id: i32,
        pub state: String,
        pub body: String,
    });
}

#[on_backends(mariadb, mysql)]
async fn a_string_in_a_json_column_is_emitted_as_a_string(t: TestDb) {
    t.execute(
        "CREATE TABLE remark (id int PRIMARY KEY, state varchar(20) NOT NULL, body json NOT NULL)",
    )
    .await;
    if t.backend == Backend::MySql {
        // Plain SeaORM cannot read MySQL's `JSON` type into a `String`. This is MariaDB's
        // `JSON`.
        t.execute("INSERT INTO remark VALUES (1, 'old', '{}')")
            .await;
        remark::auto::Entity::find().all(&t.db).await.unwrap_err();
        t.execute(
            "TRUNCATE remark; ALTER TABLE remark MODIFY body longtext NOT NULL \
             CHECK (JSON_VALID(body))",
        )
        .await;
    }
    on_every_write_path!(t, remark, |db| {
        let text = |text: &str| Set(text.to_owned());
        let row = |state| ActiveModel {
            id: Set(1),
            state: text(state),
            body: text("{\"a\": 1}"),
        };
        row("new").insert(db).await.unwrap();
        let replaced = OnConflict::column(Column::Id)
            .update_column(Column::State)
            .to_owned();
        Entity::insert(row("met"))
            .on_conflict(replaced)
            .exec(db)
            .await
            .unwrap();
        Entity::delete_many().exec(db).await.unwrap();
    });
    let image = |state: &str| json!({"id": 1, "state": state, "body": "{\"a\": 1}"});
    let expected = [
        json!(["insert", null, image("new")]),
        json!(["update", image("new"), image("met")]),
        json!(["delete", image("met"), null]),
    ];
    assert_eq!(
        event_summaries(&t.take_events().await),
        repeat_per_write_path(&expected)
    );
}
