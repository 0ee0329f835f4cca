//! A handler gets no substitute for a field that has another value.

use hare_seaorm::inbox::ChangeDelivery;
use hare_seaorm::{EntityChange, OutboxDelivery, PartialChange, Subscription, Transaction, outbox};
use hare_seaorm_tests::subscriptions::{empty_relay, flush};
use hare_seaorm_tests::{TestDb, on_backends};
use sea_orm::DbErr;
use serde_json::{Value as Json, json};

use super::fixtures::{Calls, record, relay, write_update};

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

#[on_backends(sqlite)]
async fn each_kind_of_handler_fails_on_a_wrong_substitute(t: TestDb) {
    async fn bill(_: &Transaction, _: Whole) -> Result<(), DbErr> {
        Ok(())
    }
    let calls = Calls::<PartialChange<dues::Entity>>::new();
    let partial = |name: &str| Subscription::with_state(name, calls.clone(), record);
    // Its condition skips the only event that has the fields.
    let once = Subscription::once("dues-once", t.db.clone(), bill)
        .when_becomes(dues::Column::Status, "paid");
    let relay = empty_relay(&t.db)
        .subscribe(whole("dues-whole"))
        .subscribe(with_default(partial("dues-partial")))
        // Its fields are `NotSet`, which is true.
        .subscribe(partial("dues-unset").topics(["club.*"]))
        .subscribe(with_default(once.concurrency(1)));
    by_new_version(&t).await;
    flush(&relay).await;
    by_old_version(&t).await;
    flush(&relay).await;

    let pending = "hare_delivery WHERE published_at IS NULL";
    assert_eq!(t.count(pending).await, 3);
    let explained = format!(
        "{pending} AND last_error LIKE '%`currency`%`PartialChange`%' \
         AND last_error NOT LIKE '%USD%'"
    );
    assert_eq!(t.count(&explained).await, 3);
}

#[on_backends(sqlite)]
async fn events_from_before_the_first_other_value_get_substitutes(t: TestDb) {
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
}

#[on_backends(sqlite)]
async fn only_the_last_known_value_of_the_same_row_causes_a_failure(t: TestDb) {
    let without_fields = |operation: &str, id: i32| {
        let after = json!({"id": id, "status": "open"});
        json!({"model": "club.Dues", "operation": operation, "pk": id, "after": after})
    };
    let events = [
        by_old_version(&t).await,
        update(&t, "open", json!({"unit": "USD", "note": null})).await,
        by_old_version(&t).await,
        update(&t, "open", json!({"currency": "USD", "note": null})).await,
        write_update(&t, without_fields("insert", 1)).await,
        write_update(&t, without_fields("update", 2)).await,
        update(&t, "open", json!({"currency": "EUR", "note": null})).await,
        by_old_version(&t).await,
    ];
    let cases: [(&[usize], usize); 6] = [
        (&[1, 0], 0),
        (&[3, 2, 0], 0),
        (&[1, 4, 7], 0),
        (&[1, 5], 0),
        (&[1, 6, 7], 0),
        (&[1, 0, 2, 2], 2),
    ];
    for (calls, expected) in cases {
        let delivery = ChangeDelivery::new(|_: Whole| async { Ok::<_, DbErr>(()) })
            .default_value(dues::Column::Currency, "EUR");
        let mut failures = 0;
        for &index in calls {
            failures += usize::from(delivery.deliver(&events[index]).await.is_err());
        }
        assert_eq!(failures, expected, "{calls:?}");
    }
}

#[on_backends(sqlite)]
async fn neither_another_outbox_nor_a_converted_null_causes_a_failure(t: TestDb) {
    let delivery = ChangeDelivery::new(|_: Whole| async { Ok::<_, DbErr>(()) })
        .default_value(dues::Column::Currency, "EUR")
        .upcast(|row| {
            if let Some(remark) = row.as_object_mut().unwrap().remove("remark") {
                row["note"] = remark;
            }
        });
    let with_values = by_new_version(&t).await;
    let mut of_another_tenant = by_old_version(&t).await;
    of_another_tenant.created_at = with_values.created_at - chrono::TimeDelta::hours(1);
    let cleared = update(&t, "open", json!({"currency": "USD", "remark": null})).await;
    for event in [with_values, of_another_tenant, cleared] {
        delivery.deliver(&event).await.unwrap();
    }
}
