//! `on_insert`, `on_update`, `on_delete`, `when_becomes` and `when_changed`.

use std::convert::Infallible;

use hare_seaorm::capture::{CapturedEntity, backfill};
use hare_seaorm::{
    EntityChange, MemoryDelivery, PartialChange, Start, Subscription, history, outbox,
};
use hare_seaorm_tests::shop::widget;
use hare_seaorm_tests::subscriptions::{HOUR, assert_error, empty_relay, flush};
use hare_seaorm_tests::{on_backends, on_every_backend};
use sea_orm::{EntityTrait, Set, Unchanged};
use serde_json::json;

use super::fixtures::{
    Calls, Change, Club, Plan, errors, join, member, members, record, relay, set_plan, write_update,
};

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

mod order {
    use sea_orm::entity::prelude::*;

    #[sea_orm::model]
    #[derive(Clone, Debug, PartialEq, DeriveEntityModel, hare_seaorm::ChangeCapture)]
    #[sea_orm(table_name = "club_order")]
    #[hare(capture(app = "club", payload = "before_and_after", history, ignore(views)))]
    pub struct Model {
        #[sea_orm(primary_key, auto_increment = false)]
        pub id: i32,
        pub status: String,
        pub views: i32,
    }
}

fn plan_changed(subscription: Subscription) -> Subscription {
    subscription.when_changed([member::Column::Plan])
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

    let cases: [(Conditions, &[usize]); 16] = [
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
        (plan_changed, &[1, 3]),
        (|it| plan_changed(it).on_update(), &[1, 3]),
        (
            |it| plan_changed(it).on_insert().on_delete(),
            &[0, 1, 3, 4, 5],
        ),
        (|it| it.when_changed([member::Column::Email]), &[]),
        (
            |it| plan_changed(it).when_changed([member::Column::Email]),
            &[1, 3],
        ),
        (|it| paid(plan_changed(it)), &[1]),
        (|it| paid(plan_changed(it)).on_insert(), &[1, 4]),
        (|it| paid(it).when_changed([member::Column::Email]), &[]),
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
        subscription.replay().to_another_receiver().await.unwrap();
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
async fn when_changed_decides_only_what_an_older_event_proves(t: Club) {
    let update = |before, after| json!({"before": before, "after": after});
    let row = |plan: &str, email: &str| json!({"plan": plan, "email": email});
    let (free, paid) = (json!({"tier": "free"}), json!({"tier": "paid"}));
    let mut erased = update(json!({"email": "a"}), json!({"email": "a"}));
    erased["hare_erased"] = json!(["plan"]);
    let matching = [
        update(free.clone(), paid), // renamed, and the email is missing
        update(row("free", "a"), row("free", "a ")),
    ];
    let failing = [
        (json!({"after": free}), "`when_changed` needs its `before`"),
        (update(free.clone(), free), "`email`, which `when_changed`"),
        (erased, "`plan` has been erased"),
    ];
    let mut expected = Vec::new();
    for members in matching {
        expected.push(write_update(&t, with_ids(members)).await.sequence);
    }
    write_update(&t, with_ids(update(row("gold", "a"), row("paid", "a")))).await;
    for (members, _) in &failing {
        write_update(&t, with_ids(members.clone())).await;
    }
    let watching = |subscription: Subscription| {
        let columns = [member::Column::Email, member::Column::Plan];
        subscription.when_changed(columns).upcast(|row| {
            if row["plan"] == "gold" {
                row["plan"] = "paid".into();
            }
        })
    };
    let (subscription, calls) = members("search");
    let relay = relay(&t, watching(subscription));
    assert_eq!(flush(&relay).await.delivered, 3);
    assert_eq!(sequences(&calls), expected);
    let errors = errors(&t).await;
    assert_eq!(errors.len(), failing.len());
    for (error, (_, part)) in errors.iter().zip(failing) {
        assert!(error.contains(part), "{error}");
    }
}

/// Adds the primary key to the rows of an envelope, where a handler with an upcast reads it.
fn with_ids(mut members: serde_json::Value) -> serde_json::Value {
    for side in ["before", "after"] {
        if let Some(row) = members.get_mut(side) {
            row["id"] = 1.into();
        }
    }
    members
}

#[on_backends(postgres, sqlite)]
async fn a_handler_recognises_the_undo_of_a_cancellation(t: Club) {
    t.create_table(order::Entity).await;
    let mut order = order::ActiveModel {
        id: Set(1),
        status: Set("paid".to_owned()),
        views: Set(0),
    };
    order.clone().insert(&t.db).await.unwrap();
    (order.id, order.status) = (Unchanged(1), Set("cancelled".to_owned()));
    order.update(&t.db).await.unwrap();
    let history = history::of_id::<order::Entity>(1, &t.db).await.unwrap();
    history::undo(&history.changes[1..], &t.db).await.unwrap();

    let whole = Calls::<EntityChange<order::Entity>>::new();
    let partial = Calls::<PartialChange<order::Entity>>::new();
    let ship = |it: Subscription| it.when_becomes(order::Column::Status, "paid");
    // An allow-list does not hide the header.
    let listing = Subscription::with_state("partial", partial.clone(), record);
    let listing = ship(listing).forward_headers(["user"]);
    let shipping = ship(Subscription::with_state("whole", whole.clone(), record));
    flush(&relay(&t, shipping).subscribe(listing)).await;
    let undos = Vec::from_iter(whole.take().iter().map(EntityChange::is_undo));
    assert_eq!(undos, [false, true]);
    let undos = Vec::from_iter(partial.take().iter().map(PartialChange::is_undo));
    assert_eq!(undos, [false, true]);
}

#[on_backends(sqlite)]
async fn a_condition_on_an_insert_needs_no_before(t: Club) {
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
    let subscription = Subscription::typed("big", handler)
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
        (
            of::<order::Entity>().when_becomes(order::Column::Views, 10),
            "`when_becomes` would miss updates of `views`",
        ),
        (
            of::<order::Entity>().when_changed([order::Column::Status, order::Column::Views]),
            "`when_changed` would miss updates of `views`, because the entity ignores",
        ),
        (
            of::<quiet::Entity>().when_changed([quiet::Column::Visits]),
            "`skip_unchanged` ignores",
        ),
        (
            of::<widget::after::Entity>().when_changed([widget::after::Column::Size]),
            "`when_changed` needs the row before",
        ),
        (
            of::<widget::deletes::Entity>().when_changed([widget::deletes::Column::Id]),
            "does not capture updates",
        ),
        (
            member().when_changed([member::Column::Password]),
            "`when_changed` cannot compare `password`: it is omitted",
        ),
        (
            member().when_changed([widget::both::Column::Id]),
            "not a field of this entity",
        ),
        (
            plan_changed(member()).when_changed(Vec::<member::Column>::new()),
            "`when_changed` has no column",
        ),
        (
            plan_changed(member()).start_at(Start::Backfill),
            "a snapshot matches no condition",
        ),
        (
            plan_changed(Subscription::new("mail", MemoryDelivery::new())),
            "`when_changed` applies only",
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
