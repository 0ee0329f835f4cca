//! Triggers follow the entities and columns that a profile lists.

use hare_seaorm::capture::{CaptureProfile, Entities, ProfileColumn, backfill, triggers};
use hare_seaorm_tests::{TestDb, on_backends};

use crate::fixture::{entity, install, named};
use crate::installation::{assert_finding, assert_healthy};

entity!(keycard, "keycard", [profile = super::Doors], {
    #[sea_orm(primary_key)]
    pub id: i32,
    pub pin: String,
});

entity!(old_keycard, "old_keycard", [profile = super::Doors], {
    #[sea_orm(primary_key)]
    pub id: i32,
});

pub struct Doors;

impl CaptureProfile for Doors {
    type Outbox = hare_seaorm::outbox::Entity;
    type Functions = ();
    const TRIGGERS: bool = true;
    const ENTITIES: Entities = Entities::Only(&[keycard::Entity.listed()]);
    const SENSITIVE: &[ProfileColumn] = &[keycard::Column::Pin.listed()];
}

#[on_backends(postgres)]
async fn triggers_omit_sensitive_columns_and_unlisted_entities(t: TestDb) {
    install(
        &t,
        "CREATE TABLE keycard (id int PRIMARY KEY, pin text)",
        &["Keycard"],
    )
    .await;
    t.execute("INSERT INTO keycard VALUES (1, 'hunter2')").await;
    assert!(!t.event().await.text.contains("hunter2"));

    // The table keeps its triggers, and now belongs to the unlisted entity.
    t.execute("ALTER TABLE keycard RENAME TO old_keycard").await;
    assert_finding(&t.db, "OldKeycard", "warning", "still produce events").await;
    let error = backfill::<old_keycard::Entity>(&t.db).await.unwrap_err();
    assert!(
        error.to_string().contains("`ENTITIES` leaves it out"),
        "{error}"
    );
    for setup in [triggers::remove(), triggers::install()] {
        setup.only(named(&["OldKeycard"])).run(&t.db).await.unwrap();
        assert_healthy(&t.db, &["OldKeycard"]).await;
    }
}
