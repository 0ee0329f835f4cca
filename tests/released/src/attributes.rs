//! Uses every key of every attribute that the baselines document.

use std::sync::Arc;

use hare_seaorm::capture::{
    CaptureProfile, CapturedChange, CapturedEntity, ChangeSink, Extension, Payload,
};
use hare_seaorm::{InProcessWakeup, OutboxWakeup, outbox};
use sea_orm::ConnectionTrait;

type BoxError = Box<dyn std::error::Error + Send + Sync>;

/// Declares the same entity once for each list of capture options.
macro_rules! entities {
    ($($name:ident, $table:literal: [$($capture:tt)*];)*) => {$(
        pub mod $name {
            use hare_seaorm::ChangeCapture;
            use sea_orm::entity::prelude::*;

            #[derive(Clone, Debug, PartialEq, DeriveEntityModel, ChangeCapture)]
            #[sea_orm(table_name = $table)]
            #[hare(capture($($capture)*))]
            pub struct Model {
                #[sea_orm(primary_key)]
                pub id: i32,
                pub name: String,
                #[hare(sensitive)]
                pub secret: Option<String>,
                #[hare(json_with = super::length)]
                pub text: String,
            }

            #[derive(Copy, Clone, Debug, EnumIter, DeriveRelation)]
            pub enum Relation {}
        }
    )*};
}

entities! {
    named, "named": [
        app = "library", name = "Named", payload = "keys", operations(insert, update, delete),
        strategy = "portable",
    ];
    chosen, "chosen": [
        outbox = hare_seaorm::outbox::Entity, payload = "after", fields(id, secret),
        on_pool = "refuse", strategy = "auto",
    ];
    left_out, "left_out": [
        exclude(name), operations(), unordered, on_pool = "non_atomic", envelope = "plain",
    ];
    templates, "templates": [
        topic = "{app}.{model}.{table}.{operation}",
        ordering_key = "{label}:{pk}:{app}:{model}:{table}", envelope = "cloudevents",
    ];
    functions, "functions": [
        topic_with = super::topic, ordering_key_with = super::ordering_key, extend = super::extend,
    ];
    many, "many": [extend_many = super::extend_many];
    of_profile, "of_profile": [profile = super::Library];
    trail, "trail": [sink = super::Trail];
    hooked, "hooked": [hooks];
    unshadowed, "unshadowed": [no_shadow(
        insert, update, save, delete, update_without_returning, delete_links, delete_links_self,
        establish_links, establish_links_self, establish_links_self_rev, model_delete,
        entity_insert, insert_many, entity_update, update_many, entity_delete, delete_many,
        delete_by_id,
    )];
}

/// The keys that e9e1b68 added.
#[cfg(not(feature = "before-e9e1b68"))]
mod since_e9e1b68 {
    use super::length;

    entities! {
        audited, "audited": [history, renamed_from("Checked"), removed_fields("fax")];
        past_tense, "past_tense": [operation_format = "past_tense", skip_unchanged];
        ignoring, "ignoring": [operation_format = "imperative", skip_unchanged(ignore(name))];
        copied, "copied": [
            outbox = crate::tables::billing_outbox::Entity, outbox_columns(tenant = name),
        ];
    }
}

/// The derive that e72e732 added. Its new key, `triggers`, is in `fines.rs`.
#[cfg(not(feature = "before-e72e732"))]
#[derive(hare_seaorm::connection::ConnectionWrapper)]
#[hare(crate = "hare_seaorm")]
struct Tenant {
    name: String,
    #[hare(connection)]
    db: sea_orm::DatabaseConnection,
}

/// The keys, profile constants and tenant topics that 6ae9f33 added.
#[cfg(not(feature = "before-6ae9f33"))]
mod since_6ae9f33 {
    use hare_seaorm::capture::{
        CaptureProfile, CapturedChange, Entities, ProfileColumn, ProfileEntity,
    };

    use super::length;

    entities! {
        accepted, "accepted": [not_sensitive(name), uncaptured_columns("keywords")];
        listed, "listed": [profile = super::Lists];
        per_tenant, "per_tenant": [payload = "before_and_after", topic_with = super::topic];
    }

    pub struct Lists;

    impl CaptureProfile for Lists {
        type Outbox = hare_seaorm::outbox::Entity;
        type Functions = ();
        const ENTITIES: Entities = Entities::Only(&[&listed::Entity]);
        const SENSITIVE: &[&dyn ProfileColumn] = &[&listed::Column::Name];
        const NOT_SENSITIVE: &[&dyn ProfileColumn] = &[&listed::Column::Text];
        const UNCAPTURED_COLUMNS: &[(&dyn ProfileEntity, &str)] = &[(&listed::Entity, "keywords")];
    }

    fn topic(change: &CapturedChange<per_tenant::Entity>) -> Result<String, hare_seaorm::Error> {
        change.tenant_topic(per_tenant::Column::Name)
    }
}

/// The keys that ab0c7f3 added.
#[cfg(not(feature = "before-ab0c7f3"))]
mod since_ab0c7f3 {
    use super::length;

    entities! {
        regrouped, "regrouped": [ordering_key = "group:{name}", ordering_key_may_change];
    }
}

/// The keys that bb662d8 added.
#[cfg(not(feature = "before-bb662d8"))]
mod since_bb662d8 {
    use super::length;

    entities! {
        ignoring, "ignoring": [payload = "before_and_after", ignore(name)];
    }
}

fn length(text: &str) -> usize {
    text.len()
}

fn topic(change: &CapturedChange<functions::Entity>) -> String {
    format!("functions.{}", change.operation().as_str())
}

fn ordering_key(change: &CapturedChange<functions::Entity>) -> Option<String> {
    change.row().map(|row| row.name.clone())
}

async fn extend<C: ConnectionTrait>(
    _: &C,
    change: CapturedChange<functions::Entity>,
) -> Result<Option<Extension>, BoxError> {
    Ok(Some(
        Extension::new()
            .envelope("label", &change.label())?
            .header("actor", "nobody")?,
    ))
}

async fn extend_many<C: ConnectionTrait>(
    _: &C,
    changes: Vec<CapturedChange<many::Entity>>,
) -> Result<Vec<Option<Extension>>, BoxError> {
    Ok(changes.iter().map(|_| None).collect())
}

pub struct Library;

impl CaptureProfile for Library {
    type Outbox = outbox::Entity;
    type Functions = ();
    const APP: Option<&'static str> = Some("library");
    const PAYLOAD: Payload = Payload::BeforeAndAfter;
}

pub struct Trail;

impl<E: CapturedEntity> ChangeSink<E> for Trail {
    async fn write<C: ConnectionTrait>(
        _: &C,
        changes: Vec<CapturedChange<E>>,
    ) -> Result<(), BoxError> {
        for change in changes {
            println!("{}", change.envelope()?.as_str());
        }
        Ok(())
    }
}

mod hooks {
    use sea_orm::entity::prelude::*;

    use super::hooked::ActiveModel;

    #[hare_seaorm::behavior]
    impl ActiveModelBehavior for ActiveModel {
        async fn before_save<C: ConnectionTrait>(self, _: &C, _: bool) -> Result<Self, DbErr> {
            Ok(self)
        }
    }
}

pub mod accounts_outbox {
    #[hare_seaorm::outbox_event(
        table_name = "outbox",
        schema_name = "accounts",
        wakeup = super::wakeup,
        conflict(account, idempotency_key),
        crate = "hare_seaorm",
        hooks
    )]
    pub struct Model {
        pub account: i32,
    }

    impl sea_orm::ActiveModelBehavior for ActiveModel {}
}

fn wakeup() -> Arc<dyn OutboxWakeup> {
    Arc::new(InProcessWakeup::new())
}
