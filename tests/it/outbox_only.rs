//! The main paths work with only `migrations()`. Claims and cleanups then run different SQL.

use std::time::Duration;

use hare_seaorm::MemoryDelivery;
use hare_seaorm_tests::bench::{MINUTE, at, relay, sequences, write_keys};
use hare_seaorm_tests::cli::{objects, run};
use hare_seaorm_tests::role::Role;
use hare_seaorm_tests::shop::widget;
use hare_seaorm_tests::{OutboxOnly, TestDb, on_backends, on_every_backend};
use sea_orm::Set;

async fn backdate_published_events(t: &TestDb) {
    let an_hour_ago = at(t, -3600.0);
    t.execute(&format!(
        "UPDATE hare_outbox SET published_at = {an_hour_ago} WHERE published_at IS NOT NULL"
    ))
    .await;
}

#[on_every_backend]
async fn a_change_is_captured_delivered_and_cleaned_up(t: OutboxOnly) {
    t.create_table(widget::after::Entity).await;
    let receiver = MemoryDelivery::new();
    let relay = relay(&t.db, receiver.clone());
    for name in ["nut", "bolt"] {
        let new = widget::after::ActiveModel {
            name: Set(name.to_owned()),
            ..Default::default()
        };
        new.insert(&t.db).await.unwrap();
        assert_eq!(relay.flush(10).await.unwrap().delivered, 1);
        assert_eq!(receiver.take()[0].topic, "shop.widget.inserted");
    }

    let pending = write_keys(&t, ["k"]).await;
    backdate_published_events(&t).await;
    assert_eq!(relay.cleanup_published(MINUTE).await.unwrap(), 2);
    assert_eq!(relay.cleanup_published(Duration::ZERO).await.unwrap(), 0);
    assert_eq!(sequences(&t.outbox().await), pending);
}

#[on_every_backend]
async fn the_cli_reports_the_status_and_finds_no_problem(t: OutboxOnly) {
    write_keys(&t, ["k"; 2]).await;
    assert_eq!(objects(&t.url, &["status"]).await[0]["pending"], 2);
    let (code, output, errors) = run(&t.url, &["check"]).await;
    assert_eq!(code, 0, "{output}{errors}");
}

#[on_backends(postgres)]
async fn a_relay_needs_privileges_only_on_the_outbox(t: OutboxOnly) {
    let role = Role::new(&t).await;
    role.grant_only(&["SELECT, UPDATE, DELETE ON hare_outbox"])
        .await;
    write_keys(&t, ["k"; 2]).await;
    let relay = relay(&role.db, MemoryDelivery::new());
    assert_eq!(relay.flush(10).await.unwrap().delivered, 2);
    backdate_published_events(&t).await;
    assert_eq!(relay.cleanup_published(MINUTE).await.unwrap(), 2);
    role.drop().await;
}
