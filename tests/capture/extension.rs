//! Callbacks that run for each change: their input, the data they add, and how their errors undo
//! the write.

use std::cell::Cell;
use std::sync::atomic::{AtomicUsize, Ordering};

use hare_seaorm::capture::{CapturedChange, CapturedEntity, Extension, Operation};
use hare_seaorm::{Error, OutboxMessage, outbox};
use hare_seaorm_tests::database::until_someone_waits_for_a_lock;
use hare_seaorm_tests::shop::outbox::{billing, tenants};
use hare_seaorm_tests::shop::{customer, plain};
use hare_seaorm_tests::{Shop, on_backends, on_every_backend};
use sea_orm::prelude::{Decimal, Uuid};
use sea_orm::sea_query::{ArrayType, ColumnType, Nullable, ValueType, ValueTypeErr};
use sea_orm::{
    ActiveModelBehavior, ActiveModelTrait, ActiveValue, ColIdx, ConnectionTrait, DbErr,
    EntityTrait, IntoActiveModel, IntoActiveValue, QueryOrder, QueryResult, Set, TransactionTrait,
    TryGetError, TryGetable, Unchanged,
};
use serde_json::json;

widget!(
    seen,
    app = "shop",
    name = "Widget",
    payload = "before_and_after",
    extend = super::record_change
);

/// Checks that a query sees the changed row, and copies parts of the change into the envelope.
async fn record_change<C: ConnectionTrait>(
    db: &C,
    change: CapturedChange<seen::Entity>,
) -> Result<Option<Extension>, DbErr> {
    let stored = seen::Entity::find_by_id(change.pk()).one(db).await?;
    assert_eq!(stored.as_ref(), change.after());
    assert_eq!(change.row(), change.after().or(change.before()));
    assert_eq!(change.label(), "shop.Widget");
    let sizes = (change.before(), change.after());
    let sizes = [sizes.0.map(|row| row.size), sizes.1.map(|row| row.size)];
    let extension = Extension::new()
        .envelope("sizes", &sizes)?
        .envelope("named", &change.changed())?
        .envelope("at", &change.occurred_at().timestamp_micros())?;
    Ok(Some(extension))
}

// Its callback ignores the result of its own write.
widget!(
    careless,
    app = "shop",
    extend = super::write_ignoring_errors
);

async fn write_ignoring_errors<C: ConnectionTrait>(
    db: &C,
    _: CapturedChange<careless::Entity>,
) -> Result<Option<Extension>, DbErr> {
    drop(
        db.execute_unprepared("UPDATE plain SET name = 'counted'")
            .await,
    );
    Ok(None)
}

widget!(
    added,
    app = "shop",
    name = "Widget",
    outbox = super::billing::Entity,
    extend = super::add
);

async fn add<C: ConnectionTrait>(
    db: &C,
    change: CapturedChange<added::Entity>,
) -> Result<Option<Extension<billing::Entity>>, DbErr> {
    if change.operation() == Operation::Delete {
        return Ok(None);
    }
    let customer = customer::Entity::find().one(db).await?;
    let extension = Extension::for_outbox::<billing::Entity>()
        .envelope(
            "customer",
            &customer.as_ref().map(|customer| &customer.name),
        )?
        .envelope("twice", &1)?
        .envelope("twice", &2)?
        .header("actor", &17)?
        .set(
            billing::Column::CustomerId,
            customer.map(|customer| i64::from(customer.id)),
        )
        .set(billing::Column::Origin, "web");
    Ok(Some(extension))
}

widget!(
    of_tenant,
    app = "shop",
    outbox = super::tenants::Entity,
    extend = super::set_tenant
);

async fn set_tenant<C: ConnectionTrait>(
    _: &C,
    change: CapturedChange<of_tenant::Entity>,
) -> Result<Option<Extension<tenants::Entity>>, DbErr> {
    let tenant = change.row().map(|row| row.name.clone());
    Ok(Some(
        Extension::for_outbox().set(tenants::Column::Tenant, tenant),
    ))
}

// The row's `note` selects a scenario in which the callback fails or returns something invalid.
widget!(
    refused,
    app = "shop",
    payload = "keys",
    extend_many = super::refuse
);

async fn refuse<C: ConnectionTrait>(
    db: &C,
    changes: Vec<CapturedChange<refused::Entity>>,
) -> Result<Vec<Option<Extension>>, Box<dyn std::error::Error + Send + Sync>> {
    let mut extensions = Vec::new();
    for change in changes {
        assert_eq!((change.before(), change.after()), (None, None));
        let row = refused::Entity::find_by_id(change.pk()).one(db).await?;
        let scenario = row.and_then(|row| row.note).unwrap_or_default();
        let extension = Extension::new();
        let extension = match scenario.split_once(' ') {
            Some(("key", name)) => extension.envelope(name, &1)?,
            Some(("column", "topic")) => extension.set(outbox::Column::Topic, "t"),
            Some(("column", "id")) => extension.set(outbox::Column::Id, Uuid::now_v7()),
            Some(("column", "attempts")) => extension.set(outbox::Column::Attempts, 1),
            Some(("id", "4")) => extension.id("e28e3b3b-a4c9-4f52-8a59-c4a4b7a8d0c1".parse()?),
            Some(("id", _)) => extension.id(CUSTOM_ID),
            Some(("nan", _)) => extension.envelope("deep", &[[f64::NAN]])?,
            Some(("header", _)) => extension.header("", &1)?,
            Some(("nul", "key")) => extension.envelope("nul", "a\0b")?,
            Some(("nul", "header")) => extension.header("nul", "a\0b")?,
            Some(("own", _)) => return Err("no row of this kind".into()),
            Some(("missing", _)) => {
                let missing = plain::ActiveModel {
                    id: Unchanged(-1),
                    name: Set(String::new()),
                    ..Default::default()
                };
                missing.update(db).await?;
                extension
            }
            Some(("sql", _)) => {
                let duplicate = refused::ActiveModel {
                    id: Set(change.pk()),
                    name: Set(String::new()),
                    ..Default::default()
                };
                refused::Entity::insert(duplicate).exec(db).await?;
                extension
            }
            Some(("count", "fewer")) => continue,
            Some(("count", _)) => {
                extensions.push(None);
                extension
            }
            _ => extension,
        };
        extensions.push(Some(extension));
    }
    Ok(extensions)
}

const CUSTOM_ID: Uuid = Uuid::from_u128(0x0198_0000_0000_7000_8000_0000_0000_0001);

fn row_with_scenario(scenario: &str) -> refused::ActiveModel {
    refused::ActiveModel {
        note: Set(Some(scenario.to_owned())),
        ..new_widget!(refused)
    }
}

widget!(
    functions,
    app = "shop",
    topic_with = super::topic_of,
    ordering_key_with = super::key_of
);

fn topic_of(change: &CapturedChange<functions::Entity>) -> String {
    match change.row().and_then(|row| row.note.as_deref()) {
        Some("empty topic") => String::new(),
        Some("long topic") => "ä".repeat(256),
        Some("nul topic") => "a\0".to_owned(),
        _ => format!("rows.{}", change.operation().as_str()),
    }
}

fn key_of(change: &CapturedChange<functions::Entity>) -> Option<String> {
    let row = change.row()?;
    match row.note.as_deref() {
        Some("empty key") => Some(String::new()),
        Some("long key") => Some("ä".repeat(256)),
        Some("longest key") => Some("ä".repeat(255)),
        Some("no key") => None,
        _ => Some(row.name.clone()),
    }
}

// Its callback also writes to the database.
widget!(writing, app = "shop", extend = super::write_more);

async fn write_more<C: ConnectionTrait>(
    db: &C,
    change: CapturedChange<writing::Entity>,
) -> Result<Option<Extension>, DbErr> {
    plain::ActiveModel {
        name: Set("beside".to_owned()),
        ..Default::default()
    }
    .insert(db)
    .await?;
    let row = captured_row(change.pk() + 1000).insert(db).await?;
    generic_insert(db, captured_row(change.pk() + 2000)).await?;
    // A failed write leaves nothing behind, and the callback can continue.
    let failing = row_with_scenario("own x").insert(db).await;
    assert!(failing.is_err());
    let message = |topic: &str| OutboxMessage::new(topic, &change.pk());
    outbox::enqueue(db, message("one")?).await?;
    outbox::enqueue_many(db, [message("many")?, message("many")?]).await?;
    row.delete(db).await?;
    match change.row().and_then(|row| row.note.as_deref()) {
        Some("fail") => Err(DbErr::Custom("after all that".to_owned())),
        _ => Ok(None),
    }
}

fn captured_row(id: i32) -> functions::ActiveModel {
    functions::ActiveModel {
        id: Set(id),
        ..new_widget!(functions)
    }
}

async fn generic_insert<A, C>(db: &C, new: A) -> Result<<A::Entity as EntityTrait>::Model, DbErr>
where
    A: ActiveModelTrait + ActiveModelBehavior + Send,
    <A::Entity as EntityTrait>::Model: IntoActiveModel<A>,
    C: ConnectionTrait,
{
    new.insert(db).await
}

/// A column type that is not `Sync`, so a model that contains it is not `Sync` either.
#[derive(Clone, Debug, PartialEq)]
struct Unshared(Cell<i32>);

impl Unshared {
    fn new(value: i32) -> Self {
        Self(Cell::new(value))
    }
}

impl From<Unshared> for sea_orm::Value {
    fn from(value: Unshared) -> Self {
        value.0.get().into()
    }
}

impl TryGetable for Unshared {
    fn try_get_by<I: ColIdx>(row: &QueryResult, index: I) -> Result<Self, TryGetError> {
        i32::try_get_by(row, index).map(Self::new)
    }
}

impl ValueType for Unshared {
    fn try_from(value: sea_orm::Value) -> Result<Self, ValueTypeErr> {
        <i32 as ValueType>::try_from(value).map(Self::new)
    }
    fn type_name() -> String {
        "Unshared".to_owned()
    }
    fn array_type() -> ArrayType {
        ArrayType::Int
    }
    fn column_type() -> ColumnType {
        ColumnType::Integer
    }
}

impl Nullable for Unshared {
    fn null() -> sea_orm::Value {
        i32::null()
    }
}

impl IntoActiveValue<Unshared> for Unshared {
    fn into_active_value(self) -> ActiveValue<Unshared> {
        Set(self)
    }
}

mod unshared {
    use hare_seaorm::ChangeCapture;
    use sea_orm::entity::prelude::*;

    use super::{Unshared, double};

    #[derive(Clone, Debug, PartialEq, DeriveEntityModel, ChangeCapture)]
    #[sea_orm(table_name = "unshared")]
    #[hare(capture(app = "shop", extend = double))]
    pub(super) struct Model {
        #[sea_orm(primary_key)]
        pub(super) id: i32,
        pub(super) size: Unshared,
        #[sea_orm(column_type = "Decimal(Some((16, 4)))")]
        pub(super) price: Decimal,
    }

    #[derive(Copy, Clone, Debug, EnumIter, DeriveRelation)]
    pub enum Relation {}
}

async fn double<C: ConnectionTrait>(
    db: &C,
    change: CapturedChange<unshared::Entity>,
) -> Result<Option<Extension>, DbErr> {
    let (size, price) = change
        .after()
        .map_or((0, Decimal::ZERO), |row| (row.size.0.get(), row.price));
    let rows = unshared::Entity::find().all(db).await?.len();
    let extension = Extension::new()
        .envelope("double", &(size * 2))?
        .envelope("price", &(price * Decimal::TWO).normalize().to_string())?
        .envelope("rows", &rows)?;
    Ok(Some(extension))
}

#[on_backends(postgres, mariadb, sqlite, matrix(mysql))]
async fn extend_sees_the_uncommitted_row_and_typed_images(t: Shop) {
    let row = new_widget!(seen).insert(&t.db).await.unwrap();
    let txn = t.db.begin().await.unwrap();
    let row = seen::ActiveModel {
        id: Unchanged(row.id),
        size: Set(8),
        ..Default::default()
    }
    .update(&txn)
    .await
    .unwrap();
    txn.commit().await.unwrap();
    let capturing = hare_seaorm::begin(&t.db).await.unwrap();
    row.delete(&capturing).await.unwrap();
    capturing.commit().await.unwrap();
    let extensions: Vec<_> = t
        .take_events()
        .await
        .into_iter()
        .map(|event| {
            (
                event.payload["sizes"].clone(),
                event.payload["named"].clone(),
            )
        })
        .collect();
    assert_eq!(
        extensions,
        [
            (json!([null, 7]), json!(null)),
            (json!([7, 8]), json!(["size"])),
            (json!([8, null]), json!(null)),
        ]
    );
}

#[on_every_backend]
async fn a_model_need_not_be_sync_and_keeps_its_types(t: Shop) {
    t.create_table(unshared::Entity).await;
    let new = unshared::ActiveModel {
        size: Set(Unshared::new(4)),
        price: Set(Decimal::new(12_3450, 4)),
        ..Default::default()
    };
    new.insert(&t.db).await.unwrap();
    let event = t.event().await;
    assert_eq!(
        (&event.payload["double"], &event.payload["price"]),
        (&json!(8), &json!("24.69"))
    );
    assert_eq!(event.payload["rows"], json!(1));
}

#[on_every_backend]
async fn extend_adds_envelope_keys_headers_and_columns(t: Shop) {
    t.create_outboxes().await;
    let ada = customer::ActiveModel {
        name: Set("Ada".into()),
        email: Set(None),
        password: Set("x".into()),
        ..Default::default()
    };
    let ada = ada.insert(&t.db).await.unwrap();
    let row = new_widget!(added).insert(&t.db).await.unwrap();
    row.delete(&t.db).await.unwrap();
    let events = billing::Entity::find()
        .order_by_asc(billing::Column::Sequence)
        .all(&t.db)
        .await
        .unwrap();
    assert_eq!(events.len(), 2);
    assert_eq!(
        (
            events[0].customer_id,
            events[0].origin.as_str(),
            events[0].headers.as_str()
        ),
        (Some(ada.id), "web", r#"{"actor":17}"#)
    );
    assert!(
        events[0]
            .payload
            .as_str()
            .ends_with(r#","customer":"Ada","twice":2}"#),
        "{}",
        events[0].payload.as_str()
    );
    // The delete event has no extension, so its columns have their defaults.
    assert_eq!(
        (
            events[1].customer_id,
            events[1].origin.as_str(),
            events[1].headers.as_str()
        ),
        (None, "till", "{}")
    );
    assert!(!events[1].payload.as_str().contains("customer"));
}

#[on_every_backend]
async fn extend_can_set_the_tenant_from_the_row(t: Shop) {
    t.create_outboxes().await;
    new_widget!(of_tenant).insert(&t.db).await.unwrap();
    let events = tenants::Entity::find().all(&t.db).await.unwrap();
    assert_eq!(
        events
            .iter()
            .map(|event| event.tenant.as_str())
            .collect::<Vec<_>>(),
        ["nut"]
    );
}

#[on_backends(postgres, mariadb, sqlite, matrix(mysql))]
async fn an_invalid_extension_is_refused_and_the_write_is_undone(t: Shop) {
    let mut scenarios: Vec<_> = [
        "model",
        "operation",
        "pk",
        "changed",
        "before",
        "after",
        "occurred_at",
    ]
    .map(|key| format!("key {key}"))
    .into();
    scenarios.extend(
        [
            "column topic",
            "column id",
            "column attempts",
            "id 4",
            "nan x",
            "header x",
        ]
        .map(str::to_owned),
    );
    if t.is(sea_orm::DbBackend::Postgres) {
        scenarios.extend(["nul key", "nul header"].map(str::to_owned));
    }
    for refused in &scenarios {
        let error = row_with_scenario(refused).insert(&t.db).await.unwrap_err();
        assert!(
            matches!(Error::find(&error), Some(Error::Validation { .. })),
            "{refused}: {error:?}"
        );
        let txn = t.db.begin().await.unwrap();
        row_with_scenario(refused).insert(&txn).await.unwrap_err();
        txn.commit().await.unwrap();
    }
    assert_eq!(
        (t.count("widget").await, t.count("hare_outbox").await),
        (0, 0)
    );

    row_with_scenario("id 7").insert(&t.db).await.unwrap();
    assert_eq!(
        t.outbox()
            .await
            .iter()
            .map(|event| event.id)
            .collect::<Vec<_>>(),
        [CUSTOM_ID]
    );
}

#[on_every_backend]
async fn a_callback_error_undoes_the_write_and_reaches_the_caller(t: Shop) {
    let error = row_with_scenario("own x").insert(&t.db).await.unwrap_err();
    let Some(
        hare_error @ Error::Validation {
            source: Some(source),
            ..
        },
    ) = Error::find(&error)
    else {
        panic!("{error:?}")
    };
    assert_eq!(
        hare_error.to_string(),
        "a change of `shop.Refused` is not valid: the entity's `extend_many` returned an error"
    );
    assert_eq!(source.to_string(), "no row of this kind");
    assert_eq!(t.count("widget").await, 0);

    // A SeaORM error is returned unchanged.
    let error = row_with_scenario("sql x").insert(&t.db).await.unwrap_err();
    assert!(error.sql_err().is_some(), "{error:?}");

    for is_capturing in [false, true] {
        let plain = || plain::ActiveModel {
            name: Set("own".to_owned()),
            ..Default::default()
        };
        if is_capturing {
            let txn = hare_seaorm::begin(&t.db).await.unwrap();
            plain().insert(&txn).await.unwrap();
            row_with_scenario("sql x").insert(&txn).await.unwrap_err();
            row_with_scenario("own x").insert(&txn).await.unwrap_err();
            assert_eq!(
                row_with_scenario("missing x").insert(&txn).await,
                Err(DbErr::RecordNotUpdated)
            );
            plain().insert(&txn).await.unwrap();
            txn.commit().await.unwrap();
        } else {
            let txn = t.db.begin().await.unwrap();
            plain().insert(&txn).await.unwrap();
            row_with_scenario("sql x").insert(&txn).await.unwrap_err();
            row_with_scenario("own x").insert(&txn).await.unwrap_err();
            assert_eq!(
                row_with_scenario("missing x").insert(&txn).await,
                Err(DbErr::RecordNotUpdated)
            );
            generic_insert(&txn, row_with_scenario("own x"))
                .await
                .unwrap_err();
            plain().insert(&txn).await.unwrap();
            txn.commit().await.unwrap();
        }
    }
    assert_eq!(
        (
            t.count("widget").await,
            t.count("plain").await,
            t.count("hare_outbox").await
        ),
        (0, 4, 0)
    );
}

#[on_backends(postgres, mariadb, sqlite, matrix(mysql))]
async fn a_wrong_number_of_extensions_undoes_the_write(t: Shop) {
    for count in ["count fewer", "count more"] {
        let error = row_with_scenario(count).insert(&t.db).await.unwrap_err();
        let Some(Error::Validation { reason, .. }) = Error::find(&error) else {
            panic!("{error:?}")
        };
        assert!(
            reason.starts_with("its `extend_many` function returned")
                && reason.contains("for 1 changes"),
            "{reason}"
        );
    }
    assert_eq!(
        (t.count("widget").await, t.count("hare_outbox").await),
        (0, 0)
    );
}

#[on_backends(postgres, mariadb, sqlite, matrix(mysql))]
async fn topic_with_and_ordering_key_with_set_the_topic_and_key(t: Shop) {
    let row = new_widget!(functions).insert(&t.db).await.unwrap();
    let row = functions::ActiveModel {
        id: Unchanged(row.id),
        note: Set(Some("no key".to_owned())),
        ..Default::default()
    }
    .update(&t.db)
    .await
    .unwrap();
    row.delete(&t.db).await.unwrap();
    let topics_and_keys: Vec<_> = t
        .take_events()
        .await
        .into_iter()
        .map(|event| (event.topic, event.ordering_key))
        .collect();
    let nut = Some("nut".to_owned());
    assert_eq!(
        topics_and_keys,
        [
            ("rows.insert".to_owned(), nut),
            ("rows.update".to_owned(), None),
            ("rows.delete".to_owned(), None)
        ]
    );
}

#[on_backends(postgres, mariadb, sqlite, matrix(mysql))]
async fn an_invalid_topic_or_key_from_a_function_is_refused_not_shortened(t: Shop) {
    let new = |note: &str| functions::ActiveModel {
        note: Set(Some(note.to_owned())),
        ..new_widget!(functions)
    };
    let mut notes = vec![
        ("long key", "the ordering key"),
        ("empty key", "the ordering key"),
        ("long topic", "the topic"),
        ("empty topic", "the topic"),
    ];
    if t.is(sea_orm::DbBackend::Postgres) {
        notes.push(("nul topic", "the topic"));
    }
    for (note, field) in notes {
        let error = new(note).insert(&t.db).await.unwrap_err();
        assert!(
            matches!(Error::find(&error), Some(Error::Validation { what, .. }) if what == field),
            "{note}: {error:?}"
        );
        assert!(error.to_string().len() < 400, "{error}");
    }
    assert_eq!(
        (t.count("widget").await, t.count("hare_outbox").await),
        (0, 0)
    );
    new("longest key").insert(&t.db).await.unwrap();
    assert_eq!(t.event().await.ordering_key.unwrap().chars().count(), 255);
}

#[on_backends(postgres, mariadb, sqlite, matrix(mysql))]
async fn extend_may_write_captured_rows_and_enqueue_events(t: Shop) {
    let topics = [
        "rows.insert",
        "rows.insert",
        "one",
        "many",
        "many",
        "rows.delete",
        "shop.writing.inserted",
    ];
    let take_topics = async || {
        t.take_events()
            .await
            .into_iter()
            .map(|event| event.topic)
            .collect::<Vec<_>>()
    };
    new_widget!(writing).insert(&t.db).await.unwrap();
    assert_eq!(take_topics().await, topics);
    let txn = t.db.begin().await.unwrap();
    new_widget!(writing).insert(&txn).await.unwrap();
    generic_insert(&txn, new_widget!(writing)).await.unwrap();
    txn.commit().await.unwrap();
    assert_eq!(take_topics().await, [topics, topics].concat());
    let capturing = hare_seaorm::begin(&t.db).await.unwrap();
    new_widget!(writing).insert(&capturing).await.unwrap();
    generic_insert(&capturing, new_widget!(writing))
        .await
        .unwrap();
    capturing.commit().await.unwrap();
    assert_eq!(take_topics().await, [topics, topics].concat());
    assert_eq!((t.count("widget").await, t.count("plain").await), (10, 5));
}

#[on_backends(postgres, mariadb, sqlite, matrix(mysql))]
async fn the_writes_of_a_failing_callback_are_undone_with_the_write(t: Shop) {
    let failing = || writing::ActiveModel {
        note: Set(Some("fail".to_owned())),
        ..new_widget!(writing)
    };
    let plain_row = || plain::ActiveModel {
        name: Set("own".to_owned()),
        ..Default::default()
    };
    assert_eq!(
        failing().insert(&t.db).await,
        Err(DbErr::Custom("after all that".to_owned()))
    );
    let txn = t.db.begin().await.unwrap();
    plain_row().insert(&txn).await.unwrap();
    failing().insert(&txn).await.unwrap_err();
    plain_row().insert(&txn).await.unwrap();
    txn.commit().await.unwrap();
    let capturing = hare_seaorm::begin(&t.db).await.unwrap();
    plain_row().insert(&capturing).await.unwrap();
    failing().insert(&capturing).await.unwrap_err();
    plain_row().insert(&capturing).await.unwrap();
    capturing.commit().await.unwrap();
    assert_eq!(
        (
            t.count("widget").await,
            t.count("plain").await,
            t.count("hare_outbox").await
        ),
        (0, 4, 0)
    );
}

#[on_backends(postgres, mariadb, sqlite, matrix(mysql))]
async fn a_callback_receives_only_captured_operations(t: Shop) {
    let row = new_widget!(deletes).insert(&t.db).await.unwrap();
    assert_eq!(CALLS.load(Ordering::SeqCst) / 1000, 0);
    row.delete(&t.db).await.unwrap();
    assert_eq!(t.event().await.operation(), "delete");
}

static CALLS: AtomicUsize = AtomicUsize::new(0);

widget!(
    deletes,
    app = "shop",
    operations(delete),
    extend_many = super::count_deletes
);

async fn count_deletes<C: ConnectionTrait>(
    _: &C,
    changes: Vec<CapturedChange<deletes::Entity>>,
) -> Result<Vec<Option<Extension>>, Error> {
    for change in &changes {
        if change.operation() != Operation::Delete {
            CALLS.fetch_add(1000, Ordering::SeqCst);
        }
    }
    Ok(changes.iter().map(|_| None).collect())
}

#[test]
fn a_declaration_reports_whether_it_has_a_callback() {
    use hare_seaorm::capture::Code;
    assert_eq!(customer::Entity::declaration().code, Code::None);
    assert_eq!(functions::Entity::declaration().code, Code::None);
    assert_eq!(seen::Entity::declaration().code, Code::Extend);
}

#[on_backends(mariadb, mysql)]
async fn a_deadlock_that_the_callback_ignores_still_undoes_the_write(t: Shop) {
    let row = new_widget!(careless).insert(&t.db).await.unwrap();
    t.take_events().await;
    // The database picks the transaction that has written less as the deadlock victim.
    let heavy = t.db.begin().await.unwrap();
    for _ in 0..10 {
        plain::ActiveModel {
            name: Set("weight".to_owned()),
            ..Default::default()
        }
        .insert(&heavy)
        .await
        .unwrap();
    }
    let change = careless::ActiveModel {
        id: Unchanged(row.id),
        size: Set(8),
        ..Default::default()
    };
    let db = t.db.clone();
    let written = tokio::spawn(async move { change.update(&db).await });
    until_someone_waits_for_a_lock(&t).await;
    heavy
        .execute_unprepared(&format!("UPDATE widget SET size = 9 WHERE id = {}", row.id))
        .await
        .unwrap();
    heavy.rollback().await.unwrap();
    let error = written.await.unwrap().unwrap_err();
    assert!(
        Error::find(&error).is_some_and(Error::is_retryable),
        "{error:?}"
    );
    assert_eq!(t.take_events().await, []);
    assert_eq!(t.count("widget WHERE size = 8").await, 0);
}
