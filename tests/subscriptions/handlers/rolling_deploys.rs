//! The warning for a handler that gets a substitute for a field that may have another value.

use hare_seaorm::inbox::ChangeDelivery;
use hare_seaorm::{EntityChange, OutboxDelivery, PartialChange, Subscription, Transaction, outbox};
use hare_seaorm_tests::subscriptions::{empty_relay, flush};
use hare_seaorm_tests::{TestDb, logs, on_backends};
use sea_orm::DbErr;
use serde_json::{Value as Json, json};

use super::fixtures::{Calls, record, relay, write_update};

const WARNING: &str = "hare.field_substituted";

mod dues {
    use sea_orm::entity::prelude::*;

    #[sea_orm::model]
    #[derive(Clone, Debug, PartialEq, DeriveEntityModel, hare_seaorm::ChangeCapture)]
    #[sea_orm(table_name = "club_dues")]
    #[hare(capture(app = "club", payload = "before_and_after"))]
    pub struct Model {
        #[sea_orm(primary_key)]
        pub id: i32,
        pub status: String,
        #[hare(renamed_from("unit"))]
        pub currency: String,
        pub note: Option<String>,
    }
}

type Whole = EntityChange<dues::Entity>;

/// Writes an update that sets `status`, by a version whose other fields are `fields`.
async fn update(t: &TestDb, status: &str, fields: Json) -> outbox::Model {
    let row = |status: &str| {
        let mut row = fields.clone();
        (row["id"], row["status"]) = (1.into(), status.into());
        row
    };
    let members = json!({"model": "club.Dues", "before": row("open"), "after": row(status)});
    write_update(t, members).await
}

async fn by_old_version(t: &TestDb) -> outbox::Model {
    update(t, "paid", json!({})).await
}

async fn by_new_version(t: &TestDb) -> outbox::Model {
    update(t, "open", json!({"currency": "USD", "note": "secret"})).await
}

fn with_default(subscription: Subscription) -> Subscription {
    subscription
        .topics(["club.*"])
        .default_value(dues::Column::Currency, "EUR")
}

fn whole(name: &str) -> Subscription {
    with_default(Subscription::with_state(
        name,
        Calls::<Whole>::new(),
        record,
    ))
}

/// Returns the fields that the warnings of a subscription name.
fn reported(subscription: &str) -> Vec<String> {
    let mut lines = logs::about(&subscription);
    lines.retain(|line| line.name == WARNING);
    for line in &lines {
        let values = ["USD", "EUR", "secret"];
        assert!(!values.iter().any(|it| line.text.contains(it)), "{line:?}");
    }
    Vec::from_iter(lines.iter().map(|line| line.fields["field"].clone()))
}

#[on_backends(sqlite)]
async fn each_kind_of_handler_warns_once_per_substituted_field(t: TestDb) {
    async fn bill(_: &Transaction, _: Whole) -> Result<(), DbErr> {
        Ok(())
    }
    logs::listen();
    by_new_version(&t).await;
    for _ in 0..3 {
        by_old_version(&t).await;
    }
    let calls = Calls::<PartialChange<dues::Entity>>::new();
    let partial = Subscription::with_state("dues-partial", calls, record);
    // Its condition skips the only event that has the fields.
    let once = Subscription::once("dues-once", t.db.clone(), bill)
        .when_becomes(dues::Column::Status, "paid");
    let relay = empty_relay(&t.db)
        .subscribe(whole("dues-whole"))
        .subscribe(with_default(partial))
        .subscribe(with_default(once.concurrency(1)));
    flush(&relay).await;

    assert_eq!(t.count("hare_delivery WHERE published_at IS NULL").await, 0);
    assert_eq!(reported("dues-whole"), ["currency", "note"]);
    assert_eq!(reported("dues-once"), ["currency", "note"]);
    // The `Option` is `NotSet`, which is true.
    assert_eq!(reported("dues-partial"), ["currency"]);
}

#[on_backends(sqlite)]
async fn events_from_before_the_first_other_value_cause_no_warning(t: TestDb) {
    logs::listen();
    by_old_version(&t).await;
    update(&t, "open", json!({"currency": "EUR", "note": null})).await;
    by_old_version(&t).await;
    by_new_version(&t).await;
    let relay = relay(&t, whole("dues-safe"));
    flush(&relay).await;

    let subscription = relay.subscription("dues-safe").await.unwrap();
    subscription.replay().await.unwrap();
    t.execute("UPDATE hare_delivery SET published_at = NULL WHERE sequence > 0")
        .await;
    assert_eq!(flush(&relay).await.delivered, 4);
    assert!(reported("dues-safe").is_empty());
}

#[on_backends(sqlite)]
async fn the_warning_follows_the_order_of_events_and_not_of_calls(t: TestDb) {
    logs::listen();
    let events = [
        by_old_version(&t).await,
        update(&t, "open", json!({"unit": "USD", "note": null})).await,
        by_old_version(&t).await,
        update(&t, "open", json!({"currency": "USD", "note": null})).await,
    ];
    let cases: [(&[usize], bool); 5] = [
        (&[1, 0], false),
        (&[3, 2, 0], false),
        (&[2, 1], true),
        (&[2, 0, 3, 1], true),
        (&[1, 3, 2, 2], true),
    ];
    for (calls, warns) in cases {
        let delivery = ChangeDelivery::new(|_: Whole| async { Ok::<_, DbErr>(()) })
            .default_value(dues::Column::Currency, "EUR");
        for &index in calls {
            delivery.deliver(&events[index]).await.unwrap();
        }
        let lines = logs::take_own(WARNING);
        assert_eq!(lines.len(), usize::from(warns), "{calls:?}: {lines:?}");
        for line in lines {
            let sequences = ["earlier_sequence", "sequence"].map(|name| line.fields[name].clone());
            assert_eq!(sequences, [1, 2].map(|at| events[at].sequence.to_string()));
        }
    }
}
