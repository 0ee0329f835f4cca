//! Typed changes: `EntityChange` and `ChangeDelivery`.

use std::io;

use hare_seaorm::capture::Operation;
use hare_seaorm::delivery::DeliveryError;
use hare_seaorm::handler::{ChangeDelivery, EntityChange};
use hare_seaorm::inbox::ReceivedChange;
use hare_seaorm::{
    MemoryDelivery, OutboxDelivery, OutboxMessage, OutboxRelay, Start, Subscription, history,
    outbox,
};
use hare_seaorm_tests::shop::outbox::billing;
use hare_seaorm_tests::shop::{customer, line, widget};
use hare_seaorm_tests::subscriptions::{assert_error, empty_relay, flush};
use hare_seaorm_tests::{TestDb, on_backends, on_every_backend};
use sea_orm::{Set, Unchanged};
use serde_json::{Value as Json, json};
use tokio::sync::mpsc;

use super::backfill::{Notebook, insert_uncaptured, new_note, note};

/// Writes an event whose payload is an update of `model`.
async fn update_event(t: &TestDb, model: &str, pk: Json, after: Json) -> outbox::Model {
    let payload = json!({
        "model": model, "operation": "update", "pk": pk, "changed": ["body"], "after": after,
        "occurred_at": "2026-12-01T12:00:00+00:00",
    });
    let message = OutboxMessage::new("notebook.note.updated", &payload).unwrap();
    outbox::enqueue(&t.db, message).await.unwrap().event
}

#[on_every_backend]
async fn a_handler_receives_the_models_of_its_entity(t: Notebook) {
    insert_uncaptured(&t, 1).await;
    let (sender, mut received) = mpsc::unbounded_channel();
    let search = Subscription::typed("search", move |change: EntityChange<note::Entity>| {
        let is_sent = sender.send(change).is_ok();
        async move { Ok::<_, io::Error>(is_sent) }
    })
    .skip_labels(["other.Note"]);
    let relay =
        OutboxRelay::with_subscriptions(t.db.clone()).subscribe(search.start_at(Start::Backfill));
    relay.flush(100).await.unwrap();

    let edit = note::ActiveModel {
        id: Unchanged(1),
        text: Set("edited".to_owned()),
        meta: Set(Some(json!({"a": 1}))),
    };
    let edited = edit.update(&t.db).await.unwrap();
    edited.clone().delete(&t.db).await.unwrap();
    update_event(&t, "other.Note", json!(1), json!({})).await;
    outbox::enqueue(
        &t.db,
        OutboxMessage::new("notebook.note.updated", &"custom").unwrap(),
    )
    .await
    .unwrap();
    relay.flush(100).await.unwrap();

    let original = note::Model {
        id: 1,
        text: "secret".to_owned(),
        meta: None,
    };
    let snapshot = received.try_recv().unwrap();
    assert!(snapshot.is_snapshot);
    assert_eq!(
        (snapshot.key(), snapshot.before(), snapshot.after()),
        (&1, None, Some(&original))
    );
    assert!(!format!("{snapshot:?}").contains("secret"));
    let update = received.try_recv().unwrap();
    assert_eq!(
        (update.before(), update.after()),
        (Some(&original), Some(&edited))
    );
    assert_eq!(update.event().topic, "notebook.note.updated");
    let delete = received.try_recv().unwrap();
    assert_eq!(
        (delete.operation, delete.before(), delete.after()),
        (Operation::Delete, Some(&edited), None)
    );
    assert!(received.try_recv().is_err());
    assert_eq!(
        t.count("hare_delivery WHERE published_at IS NOT NULL")
            .await,
        5
    );
}

#[on_backends(sqlite)]
async fn an_older_event_is_decoded_or_rejected_without_its_values(t: Notebook) {
    let decode = async |pk: Json, after: Json| {
        let event = update_event(&t, "notebook.Note", pk, after).await;
        EntityChange::<note::Entity>::load(event, &t.db).await
    };
    let change = decode(json!(7), json!({"id": 7, "body": "old"}))
        .await
        .unwrap();
    assert_eq!(
        change.after(),
        Some(&note::Model {
            id: 7,
            text: "old".to_owned(),
            meta: None
        })
    );
    assert_eq!(change.missing_fields(), ["meta"]);
    assert_eq!(change.changed, Some(vec!["text".to_owned()]));

    for (pk, after, expected) in [
        (
            json!(7),
            json!({"id": 7, "meta": "secret"}),
            "lacks the field `text`",
        ),
        (
            json!(7),
            json!({"id": 7, "text": ["secret"], "meta": null}),
            "`text` cannot hold",
        ),
        (
            json!(7),
            json!({"id": 7, "text": "a", "extra": "secret"}),
            "unknown field `extra`",
        ),
        (json!(7), json!("secret"), "not a captured change"),
        (json!(7), json!(null), "it has no row"),
        (
            json!(null),
            json!({"id": 7, "text": "secret"}),
            "`id` cannot hold",
        ),
    ] {
        let error = decode(pk, after).await.unwrap_err().to_string();
        assert!(
            error.contains(expected) && !error.contains("secret"),
            "{error}"
        );
    }
}

#[on_backends(sqlite)]
async fn a_json_null_differs_from_sql_null(t: Notebook) {
    let null = note::ActiveModel {
        meta: Set(Some(Json::Null)),
        ..new_note(1, "a")
    };
    null.insert(&t.db).await.unwrap();
    let change = EntityChange::<note::Entity>::from_event(t.outbox().await.remove(0)).unwrap();
    assert_eq!(change.after().unwrap().meta, Some(Json::Null));
}

#[on_backends(sqlite)]
async fn composite_keys_and_key_only_payloads_are_decoded(t: Notebook) {
    let row = json!({"order_id": 3, "number": 4, "product": "nut", "quantity": 1});
    let event = update_event(&t, "shop.Line", json!({"number": 4, "order_id": 3}), row).await;
    assert_eq!(
        EntityChange::<line::Entity>::from_event(event)
            .unwrap()
            .key(),
        &(3, 4)
    );

    let event = update_event(&t, "shop.Widget", json!(9), json!(null)).await;
    let change = EntityChange::<widget::keys::Entity>::from_event(event).unwrap();
    assert_eq!((change.key(), change.after()), (&9, None));
}

#[on_backends(sqlite)]
async fn an_entity_with_a_sensitive_field_is_rejected_at_the_start(t: Notebook) {
    let handler = |_: EntityChange<customer::Entity>| async { Ok::<_, io::Error>(()) };
    let subscription = Subscription::typed("crm", handler);
    let relay = OutboxRelay::with_subscriptions(t.db.clone()).subscribe(subscription);
    let error = relay.poll_once().await.unwrap_err().to_string();
    assert!(
        error.contains("`password` is omitted") && error.contains("`PartialChange`"),
        "{error}"
    );
}

#[on_backends(sqlite)]
async fn the_delivery_keeps_the_handlers_error_and_fails_other_events(t: Notebook) {
    let delivery = ChangeDelivery::new(|_: EntityChange<note::Entity>| async {
        Err::<(), _>(DeliveryError::unavailable("the index is down"))
    });
    assert!(OutboxDelivery::<outbox::Model>::sends_individually(
        &delivery
    ));
    let row = json!({"id": 1, "text": "a", "meta": null});
    let own = update_event(&t, "notebook.Note", json!(1), row).await;
    assert!(delivery.deliver(&own).await.unwrap_err().is_unavailable());

    let other = update_event(&t, "other.Note", json!(1), json!({})).await;
    let error = delivery.deliver(&other).await.unwrap_err();
    assert!(!error.is_unavailable() && !error.is_permanent(), "{error}");
    let delivery = delivery.skip_labels(["other.Note"]);
    delivery.deliver(&other).await.unwrap();
}

#[on_backends(sqlite)]
async fn a_handler_receives_the_events_of_a_custom_outbox(t: Notebook) {
    t.create_outboxes().await;
    t.create_table(widget::billed::Entity).await;
    let (sender, mut received) = mpsc::unbounded_channel();
    let subscription = Subscription::typed(
        "till",
        move |change: EntityChange<widget::billed::Entity>| {
            let is_sent = sender
                .send((*change.key(), change.event().origin.clone()))
                .is_ok();
            async move { Ok::<_, io::Error>(is_sent) }
        },
    );
    let new = widget::billed::ActiveModel {
        name: Set("nut".to_owned()),
        ..Default::default()
    };
    let row = new.insert(&t.db).await.unwrap();
    let relay = OutboxRelay::with_subscriptions_for_outbox::<billing::Entity>(t.db.clone())
        .subscribe(subscription);
    relay.flush(100).await.unwrap();
    assert_eq!(received.try_recv().unwrap(), (row.id, "till".to_owned()));
}

/// Returns a delivery of notes, and the changes that its handler receives.
fn notes() -> (
    ChangeDelivery,
    mpsc::UnboundedReceiver<EntityChange<note::Entity>>,
) {
    let (sender, received) = mpsc::unbounded_channel();
    let delivery = ChangeDelivery::new(move |change: EntityChange<note::Entity>| {
        std::future::ready(Ok::<_, io::Error>(sender.send(change).is_ok()))
    });
    (delivery, received)
}

#[on_backends(sqlite)]
async fn an_unknown_label_fails_unless_it_is_listed(t: Notebook) {
    let unknown = update_event(&t, "other.Note", json!(1), json!({})).await;
    let known = update_event(&t, "shop.Widget", json!(1), json!({})).await;
    let message = OutboxMessage::new("cars", &json!({"model": "secret", "operation": "update"}));
    let custom = outbox::enqueue(&t.db, message.unwrap())
        .await
        .unwrap()
        .event;

    let (delivery, mut received) = notes();
    let delivery = delivery.skip_other_events().skip_labels(["other.Memo"]);
    delivery.deliver(&known).await.unwrap();
    delivery.deliver(&custom).await.unwrap();
    assert!(!delivery.deliver(&unknown).await.unwrap_err().is_permanent());

    let delivery = delivery.skip_labels(["other.Note", "notebook.Note"]);
    delivery.deliver(&unknown).await.unwrap();
    assert!(received.is_empty());
    let row = json!({"id": 1, "text": "a", "meta": null});
    let own = update_event(&t, "notebook.Note", json!(1), row).await;
    delivery.deliver(&own).await.unwrap();
    received.try_recv().unwrap();
}

#[on_backends(sqlite)]
async fn a_default_replaces_no_value_and_an_upcast_converts_the_key(t: Notebook) {
    let (delivery, mut received) = notes();
    let delivery = delivery
        .default_value(note::Column::Text, "untitled")
        .default_value(note::Column::Meta, json!(1))
        .upcast(|row| row["id"] = row["id"].as_str().map(str::len).into());
    let event = update_event(
        &t,
        "notebook.Note",
        json!("abc"),
        json!({"id": "abc", "meta": null}),
    )
    .await;
    delivery.deliver(&event).await.unwrap();
    let change = received.try_recv().unwrap();
    let expected = note::Model {
        id: 3,
        text: "untitled".to_owned(),
        meta: None,
    };
    assert_eq!((change.key(), change.after()), (&3, Some(&expected)));
    assert_eq!(change.missing_fields(), ["text"]);

    let renamed = json!({"id": "a", "title": "kept", "meta": null});
    let event = update_event(&t, "notebook.Note", json!("a"), renamed).await;
    let error = delivery.deliver(&event).await.unwrap_err();
    assert!(
        format!("{error:?}").contains("unknown field `title`"),
        "{error:?}"
    );
}

#[on_backends(sqlite)]
async fn an_erased_field_gets_neither_null_nor_a_default(t: Notebook) {
    let row = note::ActiveModel {
        meta: Set(Some(json!("secret"))),
        ..new_note(1, "a")
    };
    row.insert(&t.db).await.unwrap();
    flush(&OutboxRelay::new(t.db.clone(), MemoryDelivery::new())).await;
    drop(
        history::erase_column::<note::Entity>("meta", &t.db)
            .await
            .unwrap(),
    );
    let replay = async |delivery: ChangeDelivery| {
        let relay = OutboxRelay::new(t.db.clone(), delivery).max_delivery_attempts(1);
        relay.replay().to_another_receiver().await
    };
    let untyped = MemoryDelivery::new();
    OutboxRelay::new(t.db.clone(), untyped.clone())
        .replay()
        .to_another_receiver()
        .await
        .unwrap();
    let change: ReceivedChange<Json> = untyped.take()[0].payload.parse().unwrap();
    assert_eq!(change.erased_fields(), ["meta"]);
    for delivery in [
        notes().0.upcast(|row| row["meta"] = row["meta"].take()),
        notes().0,
        notes().0.default_value(note::Column::Meta, json!(1)),
    ] {
        let error = format!("{:?}", replay(delivery).await.unwrap_err());
        assert!(error.contains("`meta` has been erased"), "{error}");
    }
    assert_eq!(
        replay(notes().0.upcast(|row| row["meta"] = "erased".into()))
            .await
            .unwrap(),
        1
    );
}

#[on_backends(sqlite)]
async fn invalid_decoding_options_are_rejected_at_the_start(t: Notebook) {
    let handler = |_: EntityChange<note::Entity>| async { Ok::<_, io::Error>(()) };
    let typed = Subscription::typed("search", handler)
        .default_value(note::Column::Text, 7)
        .default_value(line::Column::Product, "nut");
    let untyped = Subscription::new("mail", MemoryDelivery::new()).upcast(|_| {});
    let relay = empty_relay(&t.db).subscribe(typed).subscribe(untyped);
    let parts = [
        "for `text` fits no",
        "for `product` fits no",
        "`upcast` applies only to",
    ];
    assert_error(relay.register_subscriptions().await, &parts);
}
