//! `PartialChange`, and the options that all handlers of changes share.

use hare_seaorm::{
    EntityChange, MemoryDelivery, OutboxRelay, PartialChange, Subscription, history,
};
use hare_seaorm_tests::on_backends;
use hare_seaorm_tests::shop::widget;
use hare_seaorm_tests::subscriptions::{admin, assert_error, empty_relay, flush};
use sea_orm::prelude::PgVector;
use sea_orm::{NotSet, Set};
use serde_json::json;

use super::fixtures::{
    Calls, Change, Club, Plan, errors, join, member, members, new_member, record, relay, set_plan,
    write_update,
};

/// Has a profile that hides a field, and the other fields that `EntityChange` refuses.
mod article {
    use hare_seaorm::ChangeCapture;
    use hare_seaorm::capture::{CaptureProfile, ProfileColumn};
    use sea_orm::entity::prelude::*;

    pub struct Profile;

    impl CaptureProfile for Profile {
        type Outbox = hare_seaorm::outbox::Entity;
        type Functions = ();
        const SENSITIVE: &'static [ProfileColumn] = &[Column::Draft.listed()];
    }

    #[derive(Clone, Debug, PartialEq, DeriveEntityModel, ChangeCapture)]
    #[sea_orm(table_name = "club_article")]
    #[hare(capture(app = "club", profile = Profile))]
    pub struct Model {
        #[sea_orm(primary_key)]
        pub id: i32,
        #[hare(json_with = masked)]
        pub author: String,
        pub draft: String,
        pub embedding: PgVector,
    }

    #[derive(Copy, Clone, Debug, EnumIter, DeriveRelation)]
    pub enum Relation {}

    fn masked(_: &str) -> &'static str {
        "***"
    }
}

#[on_backends(postgres, mariadb, sqlite, matrix(mysql))]
async fn a_sensitive_field_is_not_set_and_an_enum_is_decoded(t: Club) {
    let (subscription, calls) = members("crm");
    let ada = join(&t, 1, Plan::Free).await;
    set_plan(&t, 1, Plan::Paid).await;
    ada.delete(&t.db).await.unwrap();
    flush(&relay(&t, subscription)).await;

    let row = |plan| member::ActiveModel {
        password: NotSet,
        ..new_member(1, plan)
    };
    let (free, paid) = (row(Plan::Free), row(Plan::Paid));
    let changes = calls.take();
    assert_eq!(
        Vec::from_iter(changes.iter().map(|it| (it.before(), it.after()))),
        [
            (None, Some(&free)),
            (Some(&free), Some(&paid)),
            (Some(&paid), None)
        ]
    );
    let delete = &changes[2];
    assert_eq!((delete.key(), delete.try_row().unwrap()), (&1, &paid));
    assert_eq!(delete.get(|row| &row.plan).unwrap(), &Plan::Paid);
    assert_error(
        delete.get(|row| &row.password),
        &["no value for `password`"],
    );
    assert!(delete.missing_fields().is_empty());
    assert!(!format!("{delete:?}").contains("ada"));
}

#[on_backends(sqlite)]
async fn an_older_event_gets_no_invented_value_and_exposes_no_secret(t: Club) {
    let old = json!({"model": "club.Person", "after": {"id": 1, "tier": "paid", "password": "x"}});
    let change = Change::from_event(write_update(&t, old).await).unwrap();
    let expected = member::ActiveModel {
        id: Set(1),
        plan: Set(Plan::Paid),
        ..Default::default()
    };
    assert_eq!(change.after(), Some(&expected));
    assert_eq!(change.missing_fields(), ["email"]);

    // It was written with `payload = "keys"`, and must not look like a delete.
    let change = Change::from_event(write_update(&t, json!({})).await).unwrap();
    assert_eq!(
        (change.key(), change.after()),
        (&1, Some(&Default::default()))
    );
    assert_eq!(change.missing_fields(), ["id", "plan", "email"]);

    let misfit = write_update(&t, json!({"after": {"id": 1, "plan": "secret"}})).await;
    let error = Change::from_event(misfit).unwrap_err().to_string();
    assert!(
        error.contains("`plan` cannot hold") && !error.contains("secret"),
        "{error}"
    );
}

#[on_backends(sqlite)]
async fn each_kind_of_omitted_field_is_not_set(t: Club) {
    let after = json!({"id": 1, "author": "***", "draft": "x", "embedding": [0.5]});
    let event = write_update(&t, json!({"model": "club.Article", "after": after})).await;
    let expected = article::ActiveModel {
        id: Set(1),
        embedding: Set(PgVector::from(vec![0.5])),
        ..Default::default()
    };
    let change = PartialChange::<article::Entity>::from_event(event).unwrap();
    assert_eq!(change.after(), Some(&expected));

    let after = json!({"id": 1, "name": "nut", "size": 2, "note": null});
    let event = write_update(&t, json!({"model": "shop.Widget", "after": after})).await;
    let listed = PartialChange::<widget::fields::Entity>::from_event(event.clone()).unwrap();
    let row = listed.try_row().unwrap();
    assert_eq!((&row.name, &row.note), (&NotSet, &Set(None)));
    let excluded = PartialChange::<widget::exclude::Entity>::from_event(event.clone()).unwrap();
    let row = excluded.try_row().unwrap();
    assert_eq!((&row.name, &row.note), (&Set("nut".to_owned()), &NotSet));
    let keys = PartialChange::<widget::keys::Entity>::from_event(event.clone()).unwrap();
    assert_eq!((keys.key(), keys.after()), (&1, None));
    assert_error(keys.get(|row| &row.name), &["`payload = \"keys\"`"]);
    let keys = EntityChange::<widget::keys::Entity>::from_event(event).unwrap();
    assert_error(keys.try_row(), &["`payload = \"keys\"`"]);
}

#[on_backends(sqlite)]
async fn an_erased_field_is_not_set_despite_a_default(t: Club) {
    join(&t, 1, Plan::Free).await;
    let (subscription, calls) = members("crm");
    let default = Some("none".to_owned());
    let relay = relay(
        &t,
        subscription.default_value(member::Column::Email, default),
    );
    flush(&relay).await;
    drop(
        history::erase_column::<member::Entity>("email", &t.db)
            .await
            .unwrap(),
    );
    relay
        .subscription("crm")
        .await
        .unwrap()
        .replay()
        .to_another_receiver()
        .await
        .unwrap();
    let replayed = calls.take().remove(1);
    assert_eq!(replayed.try_row().unwrap().email, NotSet);
    assert_eq!(replayed.erased_fields(), ["email"]);
}

#[on_backends(sqlite)]
async fn defaults_and_upcasts_apply_but_reveal_no_omitted_field(t: Club) {
    write_update(&t, json!({"after": {"id": 1, "plan": "gold"}})).await;
    let (subscription, calls) = members("crm");
    let subscription = subscription
        .default_value(member::Column::Email, "ada@example.com")
        .upcast(|row| (row["plan"], row["password"]) = ("paid".into(), "x".into()));
    flush(&relay(&t, subscription)).await;
    let expected = member::ActiveModel {
        password: NotSet,
        ..new_member(1, Plan::Paid)
    };
    assert_eq!(calls.take()[0].after(), Some(&expected));

    let invented = members("crm")
        .0
        .default_value(member::Column::Password, "x");
    let result = relay(&t, invented).register_subscriptions().await;
    assert_error(
        result,
        &["`password` is omitted", "remove its `default_value`"],
    );
}

#[on_backends(sqlite)]
async fn a_typed_handler_fails_an_unknown_label_unless_it_lists_it(t: Club) {
    write_update(&t, json!({"model": "other.Member"})).await;
    let lenient = members("lenient").0.skip_labels(["other.Member"]);
    let outcome = flush(&relay(&t, members("strict").0).subscribe(lenient)).await;
    let errors = errors(&t).await;
    assert_eq!((outcome.delivered, errors.len()), (1, 1));
    assert!(errors[0].contains("`skip_labels`"), "{errors:?}");
}

#[on_backends(sqlite)]
async fn a_handler_of_whole_models_is_refused_with_the_fix(t: Club) {
    let calls = Calls::<EntityChange<member::Entity>>::new();
    let relay = relay(&t, Subscription::with_state("crm", calls, record));
    assert_error(
        relay.register_subscriptions().await,
        &["`password`", "`PartialChange`"],
    );
}

#[on_backends(sqlite)]
async fn a_run_time_subscription_can_have_a_typed_handler(t: Club) {
    admin(&t).create_subscription("tenant-1").await.unwrap();
    join(&t, 1, Plan::Free).await;
    let calls = Calls::<Change>::new();
    let state = calls.clone();
    let relay: OutboxRelay = empty_relay(&t.db)
        .subscribe(Subscription::new("other", MemoryDelivery::new()))
        .serve_subscriptions("tenant-*", move |name| {
            Subscription::with_state(name, state.clone(), record)
        });
    flush(&relay).await;
    assert_eq!(calls.take().len(), 1);
}
