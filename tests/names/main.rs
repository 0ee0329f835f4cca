//! Entities that share a label, some by mistake and some legitimately. This is a separate binary
//! because the duplicates prevent relays from starting.
#![allow(clippy::unwrap_used, reason = "a test may panic")]

use hare_seaorm::{MemoryDelivery, OutboxRelay, capture};
use hare_seaorm_tests::{Backend, TestDb, config_problems};

/// Declares an entity in a module named `item`, so that every use gets the same label.
macro_rules! item {
    ($table:literal $($capture:tt)*) => {
        pub mod item {
            use hare_seaorm::ChangeCapture;
            use sea_orm::entity::prelude::*;

            #[derive(Clone, Debug, PartialEq, Eq, DeriveEntityModel, ChangeCapture)]
            #[sea_orm(table_name = $table)]
            #[hare(capture(app = "shop" $($capture)*))]
            pub struct Model {
                #[sea_orm(primary_key)]
                pub id: i32,
            }

            #[derive(Copy, Clone, Debug, EnumIter, DeriveRelation)]
            pub enum Relation {}
        }
    };
}

mod a {
    item!("item_a");
}

mod b {
    item!("item_b");
}

/// Uses the same table as `a`.
mod again {
    item!("item_a", payload = "keys");
}

/// Emits its events to another outbox.
mod elsewhere {
    item!("item_c", outbox = crate::other_outbox::Entity);
}

/// Emits no events.
mod silent {
    item!("item_d", operations());
}

mod other_outbox {
    #[hare_seaorm::outbox_event(table_name = "other_outbox")]
    pub struct Model {}
}

const PROBLEM: &str = "`names::a::item` (table `item_a`) and `names::b::item` \
    (table `item_b`) are called `shop.Item`, so their events have the same topics and ordering \
    keys: give each a unique name with `#[hare(capture(name = \"...\"))]`";

#[tokio::test]
async fn the_check_names_both_entities_and_the_fix() {
    let t = TestDb::new(Backend::Sqlite).await;
    let report = capture::check_only(&t.db, |label| label == "shop.Item")
        .await
        .unwrap();
    let about_names = report
        .problems()
        .iter()
        .filter(|problem| problem.contains("are called"));
    assert_eq!(about_names.collect::<Vec<_>>(), [PROBLEM]);
}

#[tokio::test]
async fn a_relay_of_the_affected_outbox_does_not_start() {
    let t = TestDb::new(Backend::Sqlite).await;
    let relay = OutboxRelay::new(t.db.clone(), MemoryDelivery::default());
    assert_eq!(config_problems(relay.start().await.unwrap_err()), [PROBLEM]);
    assert_eq!(
        config_problems(relay.run_until(std::future::ready(())).await.unwrap_err()),
        [PROBLEM]
    );
    assert_eq!(
        config_problems(relay.flush(1).await.unwrap_err()),
        [PROBLEM]
    );
    assert_eq!(
        config_problems(relay.poll_once().await.unwrap_err()),
        [PROBLEM]
    );
}

#[tokio::test]
async fn a_relay_of_another_outbox_starts() {
    let t = TestDb::new(Backend::Sqlite).await;
    let table = hare_seaorm_migration::OutboxTable::new("other_outbox");
    table
        .create(&sea_orm_migration::SchemaManager::new(&t.db))
        .await
        .unwrap();
    let delivery = MemoryDelivery::<other_outbox::Model>::default();
    let relay = OutboxRelay::for_outbox::<other_outbox::Entity>(t.db.clone(), delivery);
    relay.start().await.unwrap().stop().await;
}
