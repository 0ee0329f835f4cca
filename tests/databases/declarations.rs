//! Tests each option in the table in the documentation of `ChangeCapture`, spelled as it is there.
#![allow(clippy::unwrap_used, reason = "a test may panic")]

use hare_seaorm::capture::{
    BoxError, CaptureProfile, CapturedChange, CapturedEntity, ChangeSink, Extension, Payload,
};
use hare_seaorm::{Error, outbox};
use hare_seaorm_migration::OutboxTable;
use hare_seaorm_tests::{TestDb, on_every_backend};
use sea_orm::{ActiveModelBehavior, ActiveModelTrait, ConnectionTrait, DbErr, EntityTrait, Set};
use sea_orm_migration::SchemaManager;
use serde_json::{Value as Json, json};

/// Declares an entity with the given options. All of these entities share one table.
macro_rules! declared {
    ($module:ident, $(#[$attribute:meta])*) => {
        mod $module {
            use hare_seaorm::ChangeCapture;
            use sea_orm::entity::prelude::*;

            #[derive(Clone, Debug, PartialEq, Eq, DeriveEntityModel, ChangeCapture)]
            #[sea_orm(table_name = "declared")]
            $(#[$attribute])*
            pub struct Model {
                #[sea_orm(primary_key)]
                pub id: i32,
                pub name: String,
                pub note: Option<String>,
            }

            #[derive(Copy, Clone, Debug, EnumIter, DeriveRelation)]
            pub enum Relation {}
        }
    };
}

declared!(nothing,);
declared!(app, #[hare(capture(app = "library"))]);
declared!(name, #[hare(capture(app = "shop", name = "Loan"))]);
declared!(custom_outbox, #[hare(capture(app = "shop", outbox = super::declared_outbox::Entity))]);
declared!(payload_keys, #[hare(capture(app = "shop", payload = "keys"))]);
declared!(payload_after, #[hare(capture(app = "shop", payload = "after"))]);
declared!(payload_both, #[hare(capture(app = "shop", payload = "before_and_after"))]);
declared!(operations, #[hare(capture(app = "shop", operations(update, delete)))]);
declared!(no_operations, #[hare(capture(app = "shop", operations()))]);
declared!(fields, #[hare(capture(app = "shop", fields(note, id)))]);
declared!(exclude, #[hare(capture(app = "shop", exclude(note)))]);
declared!(profile, #[hare(capture(profile = super::Profile))]);
declared!(topic, #[hare(capture(app = "shop", topic = "{app}/{model}/{table}/{operation}"))]);
declared!(
    ordering_key,
    #[hare(capture(app = "shop", ordering_key = "{label}/{pk}/{app}/{model}/{table}"))]
);
declared!(unordered, #[hare(capture(app = "shop", unordered))]);
declared!(
    functions,
    #[hare(capture(
        app = "shop",
        topic_with = super::topic,
        ordering_key_with = super::ordering_key
    ))]
);
declared!(
    plain_functions,
    #[hare(capture(
        app = "shop",
        topic_with = super::plain_topic,
        ordering_key_with = super::plain_ordering_key
    ))]
);
declared!(
    short_functions,
    #[hare(capture(
        app = "shop",
        topic_with = super::short_topic,
        ordering_key_with = super::short_ordering_key
    ))]
);
declared!(
    opaque_functions,
    #[hare(capture(
        app = "shop",
        topic_with = super::opaque_topic,
        ordering_key_with = super::opaque_ordering_key
    ))]
);
declared!(envelope_plain, #[hare(capture(app = "shop", envelope = "plain"))]);
declared!(cloudevents, #[hare(capture(app = "shop", envelope = "cloudevents"))]);
declared!(extend, #[hare(capture(app = "shop", extend = super::extend))]);
declared!(extend_many, #[hare(capture(app = "shop", extend_many = super::extend_many))]);
declared!(sink, #[hare(capture(app = "shop", sink = super::Refusing))]);
declared!(hooks, #[hare(capture(app = "shop", hooks))]);
declared!(no_shadow, #[hare(capture(app = "shop", no_shadow(insert, update)))]);
declared!(refuse, #[hare(capture(app = "shop", on_pool = "refuse"))]);
declared!(non_atomic, #[hare(capture(app = "shop", on_pool = "non_atomic"))]);
declared!(auto, #[hare(capture(app = "shop", strategy = "auto"))]);
declared!(portable, #[hare(capture(app = "shop", strategy = "portable"))]);

mod declared_outbox {
    #[hare_seaorm::outbox_event(table_name = "declared_outbox")]
    pub struct Model {}
}

pub struct Profile;

impl CaptureProfile for Profile {
    type Outbox = outbox::Entity;
    type Functions = ();
    const APP: Option<&'static str> = Some("profiled");
    const PAYLOAD: Payload = Payload::Keys;
}

/// Returns the row's name. Fails for the name `refused`, so that row gets no topic or ordering key.
fn name(change: &CapturedChange<functions::Entity>) -> Result<&str, Error> {
    let name = change.row().map_or("", |row| &row.name);
    match name {
        "refused" => Err(Error::Validation {
            what: "the name".to_owned(),
            reason: "it is refused".to_owned(),
            source: None,
        }),
        name => Ok(name),
    }
}

fn topic(change: &CapturedChange<functions::Entity>) -> Result<String, Error> {
    Ok(format!("named.{}", name(change)?))
}

fn ordering_key(change: &CapturedChange<functions::Entity>) -> Result<Option<String>, Error> {
    Ok(Some(name(change)?.to_owned()).filter(|name| name != "loose"))
}

fn plain_topic<E: CapturedEntity>(change: &CapturedChange<E>) -> String {
    format!("plain.{}", change.operation())
}

fn plain_ordering_key<E: CapturedEntity>(_: &CapturedChange<E>) -> Option<String> {
    None
}

fn short_topic(change: &CapturedChange<short_functions::Entity>) -> &str {
    change.row().map_or("none", |row| &row.name)
}

fn short_ordering_key<E: CapturedEntity>(_: &CapturedChange<E>) -> String {
    "always".to_owned()
}

fn opaque_topic<E: CapturedEntity>(_: &CapturedChange<E>) -> impl Into<String> + use<E> {
    "opaque"
}

fn opaque_ordering_key<E: CapturedEntity>(
    _: &CapturedChange<E>,
) -> impl Into<Option<String>> + use<E> {
    "opaque".to_owned()
}

async fn extend<C: ConnectionTrait>(
    _: &C,
    change: CapturedChange<extend::Entity>,
) -> Result<Option<Extension>, DbErr> {
    Ok(Some(
        Extension::new().envelope("twice", &(change.pk() * 2))?,
    ))
}

async fn extend_many<C: ConnectionTrait>(
    _: &C,
    changes: Vec<CapturedChange<extend_many::Entity>>,
) -> Result<Vec<Option<Extension>>, Error> {
    let together = changes.len();
    let each = changes
        .iter()
        .map(|_| Extension::new().envelope("together", &together).map(Some));
    each.collect()
}

struct Refusing;

impl<E: CapturedEntity> ChangeSink<E> for Refusing {
    async fn write<C: ConnectionTrait>(
        _: &C,
        changes: Vec<CapturedChange<E>>,
    ) -> Result<(), BoxError> {
        Err(format!("the sink has {}", changes.len()).into())
    }
}

#[hare_seaorm::behavior]
impl ActiveModelBehavior for hooks::ActiveModel {
    async fn before_save<C: ConnectionTrait>(mut self, _: &C, _: bool) -> Result<Self, DbErr> {
        self.name = Set("hooked".to_owned());
        Ok(self)
    }
}

/// Builds a new row with the given name.
macro_rules! new {
    ($module:ident, $name:literal) => {
        $module::ActiveModel {
            name: Set($name.to_owned()),
            ..Default::default()
        }
    };
}

/// Inserts a row named `nut` and returns its only event.
macro_rules! inserted {
    ($t:ident, $module:ident) => {{
        new!($module, "nut").insert(&$t.db).await.unwrap();
        $t.event().await
    }};
}

async fn generic_insert<A>(row: A, db: &impl ConnectionTrait) -> Result<(), DbErr>
where
    A: ActiveModelTrait + ActiveModelBehavior + Send,
    <A::Entity as EntityTrait>::Model: sea_orm::IntoActiveModel<A>,
{
    row.insert(db).await.map(drop)
}

fn keys(images: &Json) -> Vec<&String> {
    images.as_object().unwrap().keys().collect()
}

#[on_every_backend]
async fn options_set_the_label_and_the_payload(t: TestDb) {
    t.create_table(nothing::Entity).await;
    assert_eq!(
        inserted!(t, nothing).payload["model"],
        "hare-seaorm-tests.Nothing"
    );
    assert_eq!(inserted!(t, app).payload["model"], "library.App");
    assert_eq!(inserted!(t, name).payload["model"], "shop.Loan");
    assert_eq!(inserted!(t, payload_keys).payload["after"], Json::Null);
    assert_eq!(inserted!(t, payload_after).payload["after"]["name"], "nut");
    let row = new!(payload_both, "nut").insert(&t.db).await.unwrap();
    t.take_events().await;
    payload_both::ActiveModel {
        id: Set(row.id),
        name: Set("bolt".to_owned()),
        ..Default::default()
    }
    .update(&t.db)
    .await
    .unwrap();
    assert_eq!(t.event().await.payload["before"]["name"], "nut");
    assert_eq!(keys(&inserted!(t, fields).payload["after"]), ["id", "note"]);
    assert_eq!(
        keys(&inserted!(t, exclude).payload["after"]),
        ["id", "name"]
    );
    let profiled = inserted!(t, profile).payload;
    assert_eq!(
        (&profiled["model"], &profiled["after"]),
        (&json!("profiled.Profile"), &Json::Null)
    );
    assert_eq!(inserted!(t, envelope_plain).payload["operation"], "insert");
    assert_eq!(
        inserted!(t, cloudevents).payload["data"]["operation"],
        "insert"
    );
}

#[on_every_backend]
async fn options_select_the_operations_and_the_outbox_or_sink(t: TestDb) {
    t.create_table(nothing::Entity).await;
    OutboxTable::new("declared_outbox")
        .create(&SchemaManager::new(&t.db))
        .await
        .unwrap();
    new!(custom_outbox, "nut").insert(&t.db).await.unwrap();
    assert_eq!(
        declared_outbox::Entity::find()
            .all(&t.db)
            .await
            .unwrap()
            .len(),
        1
    );
    new!(operations, "nut")
        .insert(&t.db)
        .await
        .unwrap()
        .delete(&t.db)
        .await
        .unwrap();
    new!(no_operations, "nut")
        .insert(&t.db)
        .await
        .unwrap()
        .delete(&t.db)
        .await
        .unwrap();
    assert_eq!(t.event().await.operation(), "delete");
    let error = new!(sink, "nut").insert(&t.db).await.unwrap_err();
    assert!(format!("{error:?}").contains("the sink has 1"), "{error:?}");
    assert_eq!(t.events().await, []);
}

#[on_every_backend]
async fn options_set_the_topic_and_the_ordering_key(t: TestDb) {
    t.create_table(nothing::Entity).await;
    assert_eq!(inserted!(t, topic).topic, "shop/topic/declared/inserted");
    let event = inserted!(t, ordering_key);
    let key = format!(
        "shop.OrderingKey/{}/shop/orderingkey/declared",
        event.payload["pk"]
    );
    assert_eq!(event.ordering_key, Some(key));
    assert_eq!(inserted!(t, unordered).ordering_key, None);
    let routing = |event: hare_seaorm_tests::Event| (event.topic, event.ordering_key);
    let expected = |topic: &str, key: Option<&str>| (topic.to_owned(), key.map(str::to_owned));
    assert_eq!(
        routing(inserted!(t, functions)),
        expected("named.nut", Some("nut"))
    );
    assert_eq!(
        routing(inserted!(t, plain_functions)),
        expected("plain.insert", None)
    );
    assert_eq!(
        routing(inserted!(t, short_functions)),
        expected("nut", Some("always"))
    );
    assert_eq!(
        routing(inserted!(t, opaque_functions)),
        expected("opaque", Some("opaque"))
    );
}

#[on_every_backend]
async fn a_topic_or_ordering_key_function_can_reject_the_write(t: TestDb) {
    t.create_table(nothing::Entity).await;
    new!(functions, "loose").insert(&t.db).await.unwrap();
    assert_eq!(t.event().await.ordering_key, None);
    let error = new!(functions, "refused").insert(&t.db).await.unwrap_err();
    let refused = Error::find(&error).unwrap().to_string();
    assert_eq!(refused, "the name is not valid: it is refused");
    assert_eq!(functions::Entity::find().all(&t.db).await.unwrap().len(), 1);
    assert_eq!(t.events().await, []);
}

#[on_every_backend]
async fn options_enable_callbacks_and_select_the_write_path(t: TestDb) {
    t.create_table(nothing::Entity).await;
    let event = inserted!(t, extend).payload;
    assert_eq!(
        event["twice"].as_i64(),
        event["pk"].as_i64().map(|pk| pk * 2)
    );
    let rows = [new!(extend_many, "nut"), new!(extend_many, "bolt")];
    extend_many::Entity::insert_many(rows)
        .exec(&t.db)
        .await
        .unwrap();
    let together: Vec<Json> = t
        .take_events()
        .await
        .into_iter()
        .map(|event| event.payload["together"].clone())
        .collect();
    assert_eq!(together, [2, 2]);
    assert_eq!(inserted!(t, hooks).payload["after"]["name"], "hooked");
    // Without the shadowing method this calls SeaORM's trait method, which is rejected on a pool.
    let error = new!(no_shadow, "nut").insert(&t.db).await.unwrap_err();
    assert!(Error::find(&error).is_some(), "{error:?}");
    assert!(generic_insert(new!(refuse, "nut"), &t.db).await.is_err());
    generic_insert(new!(non_atomic, "nut"), &t.db)
        .await
        .unwrap();
    assert_eq!(t.event().await.payload["model"], "shop.NonAtomic");
    let (auto, portable) = (inserted!(t, auto).payload, inserted!(t, portable).payload);
    assert_eq!(keys(&auto), keys(&portable));
}
