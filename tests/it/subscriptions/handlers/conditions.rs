//! `on_insert`, `on_update`, `on_delete` and `when_becomes`.

use std::convert::Infallible;

use hare_seaorm::capture::{CapturedEntity, backfill};
use hare_seaorm::{EntityChange, MemoryDelivery, PartialChange, Start, Subscription, outbox};
use hare_seaorm_tests::shop::widget;
use hare_seaorm_tests::{on_backends, on_every_backend};
use sea_orm::{EntityTrait, Set};
use serde_json::json;

use super::fixtures::{
    Calls, Change, Club, Plan, errors, join, member, members, record, relay, set_plan, write_update,
};
use crate::subscriptions::fixtures::{HOUR, assert_error, empty_relay, flush};

mod quiet {
    use sea_orm::entity::prelude::*;

    #[sea_orm::model]
    #[derive(Clone, Debug, PartialEq, DeriveEntityModel, hare_seaorm::ChangeCapture)]
    #[sea_orm(table_name = "quiet_member")]
    #[hare(capture(
        app = "club",
        payload = "before_and_after",
        skip_unchanged(ignore(visits))
    ))]
    pub struct Model {
        #[sea_orm(primary_key)]
        pub id: i32,
        pub name: String,
        pub visits: i32,
    }
}

fn paid(subscription: Subscription) -> Subscription {
    subscription.when_becomes(member::Column::Plan, Plan::Paid)
}

/// Removes the calls, and returns their events' sequences in ascending order.
fn sequences(calls: &Calls<Change>) -> Vec<i64> {
    let mut sequences = Vec::from_iter(calls.take().iter().map(|it| it.event().sequence));
    sequences.sort_unstable();
    sequences
}

type Conditions = fn(Subscription) -> Subscription;

#[on_every_backend]
async fn conditions_combine_and_apply_to_replays(t: Club) {
    let ada = join(&t, 1, Plan::Free).await; // 0
    set_plan(&t, 1, Plan::Paid).await; // 1
    set_plan(&t, 1, Plan::Paid).await; // 2: `changed` lists the plan
    set_plan(&t, 1, Plan::Free).await; // 3
    join(&t, 2, Plan::Paid).await; // 4
    ada.delete(&t.db).await.unwrap(); // 5
    backfill::<member::Entity>(&t.db).await.unwrap(); // 6
    let events = t.outbox().await;

    let cases: [(Conditions, &[usize]); 8] = [
        (|it| it, &[0, 1, 2, 3, 4, 5, 6]),
        (Subscription::on_insert, &[0, 4]),
        (Subscription::on_update, &[1, 2, 3]),
        (|it| it.on_insert().on_delete(), &[0, 4, 5]),
        (paid, &[1, 4]),
        (|it| paid(it).on_update(), &[1]),
        (
            |it| paid(it).when_becomes(member::Column::Plan, Plan::Free),
            &[0, 1, 3, 4],
        ),
        (
            |it| it.when_becomes(member::Column::Email, None::<String>),
            &[],
        ),
    ];
    let mut relay = empty_relay(&t.db);
    let mut received = Vec::new();
    for (index, (conditions, _)) in cases.iter().enumerate() {
        let (subscription, calls) = members(&index.to_string());
        relay = relay.subscribe(conditions(subscription));
        received.push(calls);
    }
    flush(&relay).await;
    assert_eq!(t.count("hare_delivery WHERE published_at IS NULL").await, 0);
    for (index, (calls, (_, matches))) in received.iter().zip(cases).enumerate() {
        let expected = Vec::from_iter(matches.iter().map(|&at| events[at].sequence));
        assert_eq!(sequences(calls), expected, "case {index}");
        let subscription = relay.subscription(&index.to_string()).await.unwrap();
        subscription.replay().await.unwrap();
        assert_eq!(sequences(calls), expected, "replay of case {index}");
    }
}

#[on_backends(sqlite)]
async fn a_skipped_event_uses_no_rate_limit(t: Club) {
    join(&t, 1, Plan::Free).await;
    for _ in 0..3 {
        set_plan(&t, 1, Plan::Free).await;
    }
    write_update(&t, json!({"model": "shop.Widget"})).await;
    for id in 2..=4 {
        join(&t, id, Plan::Paid).await;
    }
    let (subscription, calls) = members("mail");
    flush(&relay(&t, paid(subscription).rate_limit(2, HOUR))).await;
    assert_eq!(calls.take().len(), 2);
    assert_eq!(t.count("hare_delivery WHERE published_at IS NULL").await, 1);
}

#[on_backends(sqlite)]
async fn an_event_that_cannot_answer_fails_and_one_that_can_is_not_decoded_further(t: Club) {
    let after = json!({"id": 1, "plan": "paid", "email": null});
    let failing = [
        (json!({"after": after}), "needs its `before` row"),
        (json!({}), "needs its `after` row"),
        (
            json!({"before": {"id": 1}, "after": after}),
            "lacks the field `plan`",
        ),
        (json!({"after": {"plan": "secret"}}), "`plan` cannot hold"),
        (
            json!({"after": {}, "hare_erased": ["plan"]}),
            "`plan` has been erased",
        ),
    ];
    for (members, _) in &failing {
        write_update(&t, members.clone()).await;
    }
    write_update(
        &t,
        json!({"pk": "?", "after": {"tier": "free", "email": 7}}),
    )
    .await;
    let (subscription, calls) = members("mail");
    assert_eq!(flush(&relay(&t, paid(subscription))).await.delivered, 1);
    let errors = errors(&t).await;
    assert_eq!((calls.take().len(), errors.len()), (0, failing.len()));
    for (error, (_, part)) in errors.iter().zip(failing) {
        assert!(error.contains(part) && !error.contains("secret"), "{error}");
    }
}

#[on_backends(sqlite)]
async fn a_condition_sees_defaults_and_upcasts(t: Club) {
    write_update(
        &t,
        json!({"before": {"id": 1}, "after": {"id": 1, "plan": "gold"}}),
    )
    .await;
    let (subscription, calls) = members("mail");
    let subscription = paid(subscription)
        .default_value(member::Column::Plan, Plan::Free)
        .upcast(|row| {
            if row["plan"] == "gold" {
                row["plan"] = "paid".into();
            }
        });
    flush(&relay(&t, subscription)).await;
    assert_eq!(calls.take().len(), 1);
}

#[on_backends(sqlite)]
async fn for_changes_takes_conditions_and_an_insert_needs_no_before(t: Club) {
    t.create_table(widget::after::Entity).await;
    for size in [1, 2] {
        let new = widget::after::ActiveModel {
            name: Set("nut".to_owned()),
            size: Set(size),
            ..Default::default()
        };
        new.insert(&t.db).await.unwrap();
    }
    let sizes = Calls::new();
    let state = sizes.clone();
    let handler = move |change: EntityChange<widget::after::Entity>| {
        record(state.clone(), change.try_row().unwrap().size)
    };
    #[expect(deprecated, reason = "`for_changes` must keep working")]
    let subscription = Subscription::for_changes::<widget::after::Entity>("big", handler)
        .on_insert()
        .when_becomes(widget::after::Column::Size, 2);
    flush(&relay(&t, subscription)).await;
    assert_eq!(sizes.take(), [2]);
}

#[on_backends(sqlite)]
async fn a_condition_that_cannot_work_is_refused_at_the_start(t: Club) {
    fn of<E: CapturedEntity<Outbox = outbox::Entity> + EntityTrait<ActiveModel: Send>>()
    -> Subscription {
        Subscription::typed("mail", async |_: PartialChange<E>| Ok::<_, Infallible>(()))
    }
    let member = of::<member::Entity>;
    let rows = Subscription::with_state("mail", Calls::<outbox::Model>::new(), record);
    for (subscription, part) in [
        (
            of::<widget::after::Entity>().when_becomes(widget::after::Column::Size, 1),
            "before_and_after",
        ),
        (
            of::<widget::keys::Entity>()
                .on_insert()
                .when_becomes(widget::keys::Column::Id, 1),
            "before_and_after",
        ),
        (
            of::<quiet::Entity>().when_becomes(quiet::Column::Visits, 10),
            "`skip_unchanged` ignores",
        ),
        (
            of::<widget::deletes::Entity>().when_becomes(widget::deletes::Column::Id, 1),
            "does not capture updates",
        ),
        (
            member().when_becomes(member::Column::Password, "secret"),
            "it is omitted",
        ),
        (
            member().when_becomes(widget::both::Column::Id, 1),
            "not a field of this entity",
        ),
        (
            member().when_becomes(member::Column::Id, 1_i64),
            "does not fit",
        ),
        (
            member().when_becomes(member::Column::Id, None::<i32>),
            "does not fit",
        ),
        (
            member().when_becomes(member::Column::Plan, "piad"),
            "does not fit",
        ),
        (
            paid(member()).on_insert().on_delete(),
            "only inserts and updates",
        ),
        (
            of::<widget::deletes::Entity>().on_insert(),
            "`on_insert` never matches",
        ),
        (
            member().on_insert().start_at(Start::Backfill),
            "a snapshot matches no condition",
        ),
        (rows.on_delete(), "`on_delete` applies only to"),
        (
            paid(Subscription::new("mail", MemoryDelivery::new())),
            "`when_becomes` applies only",
        ),
    ] {
        assert_error(
            relay(&t, subscription).register_subscriptions().await,
            &[part],
        );
    }
}
