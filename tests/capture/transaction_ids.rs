//! The events of one database transaction share an id. The switch cannot be undone, so each test
//! needs its own process.

use std::time::Duration;

use hare_seaorm::capture::{
    CapturedChange, ContextHeaders, Extension, backfill, update_each, with_context,
};
use hare_seaorm::contract::Contract;
use hare_seaorm::outbox::{OutboxEvent, TRANSACTION_ID_HEADER, enqueue, enqueue_many};
use hare_seaorm::{OutboxMessage, enable_transaction_ids, history};
use hare_seaorm_tests::shop::outbox::billing;
use hare_seaorm_tests::shop::widget::{both, non_atomic, portable};
use hare_seaorm_tests::statements::Statements;
use hare_seaorm_tests::{Backend, Shop, TestDb, on_backends, on_every_backend};
use sea_orm::prelude::Uuid;
use sea_orm::{
    ActiveModelTrait, ConnectionTrait, DbErr, EntityTrait, IntoActiveModel, Set, TransactionTrait,
    Value,
};

const HOUR: Duration = Duration::from_hours(1);

widget!(
    announcing,
    app = "shop",
    history,
    extend = super::announce_and_copy_an_id
);

async fn announce_and_copy_an_id<C: ConnectionTrait>(
    db: &C,
    _: CapturedChange<announcing::Entity>,
) -> Result<Option<Extension>, DbErr> {
    enqueue(db, message()).await?;
    let extension = Extension::new().header(TRANSACTION_ID_HEADER, &Uuid::nil())?;
    Ok(Some(extension))
}

fn message() -> OutboxMessage {
    OutboxMessage::new("shop.noted", &1).unwrap()
}

/// Takes the events, and returns a letter for the transaction id of each, or `-` if it has none.
async fn take_groups(t: &TestDb) -> String {
    let mut seen = Vec::new();
    let mut groups = String::new();
    for event in t.outbox().await {
        let Some(id) = event.transaction_id() else {
            groups.push('-');
            continue;
        };
        if !seen.contains(&id) {
            seen.push(id);
        }
        let position = seen.iter().position(|other| *other == id).unwrap();
        groups.push(('a'..='z').nth(position).unwrap());
    }
    t.execute("DELETE FROM hare_outbox").await;
    groups
}

/// Makes six writes. The last three have two events each.
async fn write_on_every_path(db: &impl ConnectionTrait) {
    let row = new_widget!(both).insert(db).await.unwrap();
    new_widget!(portable).insert(db).await.unwrap();
    enqueue(db, message()).await.unwrap();
    new_widget!(announcing).insert(db).await.unwrap();
    enqueue_many(db, [message(), message().delay(HOUR)])
        .await
        .unwrap();
    let mut change = row.into_active_model();
    change.size = Set(8);
    update_each(db, [change.clone(), change]).await.unwrap();
}

#[on_every_backend]
async fn ids_follow_the_database_transaction(t: Shop) {
    enable_transaction_ids();
    write_on_every_path(&t.db).await;
    let copy = history::Entity::find().one(&t.db).await.unwrap().unwrap();
    assert_eq!(copy.headers, t.outbox().await[4].headers);
    assert_eq!(take_groups(&t).await, "abcddeeff");

    backfill::<both::Entity>(&t.db).batch_size(2).await.unwrap();
    assert_eq!(take_groups(&t).await, "aab");

    for key in ["first", "second"] {
        let txn = hare_seaorm::begin(&t.db).await.unwrap();
        let nested = txn.begin().await.unwrap();
        write_on_every_path(&nested).await;
        nested.commit().await.unwrap();
        ActiveModelTrait::insert(new_widget!(both), txn.plain())
            .await
            .unwrap();
        let keyed = message().idempotency_key(key);
        let scheduled = message().delay(HOUR).schedule_key(key);
        for message in [keyed, scheduled] {
            let returned = enqueue(&txn, message).await.unwrap().event;
            assert!(returned.transaction_id().is_some());
        }
        txn.commit().await.unwrap();
    }
    assert_eq!(take_groups(&t).await, "a".repeat(12) + &"b".repeat(12));

    for _ in 0..2 {
        let plain = t.db.begin().await.unwrap();
        write_on_every_path(&plain).await;
        plain.commit().await.unwrap();
    }
    let expected = match t.backend {
        Backend::Postgres => "a".repeat(9) + &"b".repeat(9),
        _ => "-".repeat(18),
    };
    assert_eq!(take_groups(&t).await, expected);

    for _ in 0..2 {
        ActiveModelTrait::insert(new_widget!(non_atomic), &t.db)
            .await
            .unwrap();
    }
    assert_eq!(take_groups(&t).await, "ab");
}

#[test]
#[hare_seaorm_tests::own_process]
fn the_contract_lists_the_header_only_if_ids_are_enabled() {
    let contract = Contract::new("shop", "1.0.0").entity::<both::Entity>();
    let format = || {
        let document = contract.async_api();
        let headers = &document["components"]["schemas"]["hare-headers"]["properties"];
        let header = headers.get(TRANSACTION_ID_HEADER)?;
        header["format"].as_str().map(str::to_owned)
    };
    assert_eq!(format(), None);
    enable_transaction_ids();
    assert_eq!(format().as_deref(), Some("uuid"));
}

#[on_backends(postgres, mariadb, matrix(mysql))]
async fn concurrent_transactions_keep_their_own_ids(t: Shop) {
    enable_transaction_ids();
    let db = t.another_pool(3).await;
    let first = hare_seaorm::begin(&db).await.unwrap();
    let second = hare_seaorm::begin(&db).await.unwrap();
    new_widget!(both).insert(&first).await.unwrap();
    new_widget!(portable).insert(&second).await.unwrap();
    enqueue(&db, message()).await.unwrap();
    enqueue(&first, message()).await.unwrap();
    first.commit().await.unwrap();
    new_widget!(both).insert(&second).await.unwrap();
    second.commit().await.unwrap();
    assert_eq!(take_groups(&t).await, "abcab");
}

#[on_backends(postgres, mariadb, sqlite, matrix(mysql))]
async fn ids_add_no_statement_and_reach_cached_statements(t: Shop) {
    let mut db = t.another_pool(1).await;
    let statements = Statements::watch(&mut db);
    let count_statements = async || {
        write_on_every_path(&db).await;
        let txn = hare_seaorm::begin(&db).await.unwrap();
        write_on_every_path(&txn).await;
        txn.commit().await.unwrap();
        statements.take().len()
    };
    // The first writes also inspect the tables.
    count_statements().await;
    let without_ids = count_statements().await;
    assert_eq!(take_groups(&t).await, "-".repeat(36));
    enable_transaction_ids();
    assert_eq!(count_statements().await, without_ids);
    assert_eq!(take_groups(&t).await, "abcddeeffggggggggg");
}

#[on_backends(postgres, sqlite)]
async fn a_copied_id_is_discarded_and_other_headers_keep_their_order(t: Shop) {
    let copied = Uuid::nil();
    let write = async || {
        let context = ContextHeaders::new().header("z", &1.5).unwrap();
        let context = context.header(TRANSACTION_ID_HEADER, &copied).unwrap();
        let context = context.header("a", "}").unwrap();
        let own = message().header(TRANSACTION_ID_HEADER.to_uppercase(), &copied);
        let returned = with_context(context, async {
            new_widget!(both).insert(&t.db).await.unwrap();
            new_widget!(announcing).insert(&t.db).await.unwrap();
            enqueue(&t.db, own.unwrap()).await.unwrap().event
        })
        .await;
        let events = t.outbox().await;
        assert_eq!((events.len(), events.last()), (4, Some(&returned)));
        t.execute("DELETE FROM hare_outbox").await;
        events
    };
    for event in write().await {
        assert_eq!(event.headers.as_str(), r#"{"z":1.5,"a":"}"}"#);
    }
    enable_transaction_ids();
    for event in write().await {
        let id = event.transaction_id().unwrap();
        assert_ne!(id, copied);
        assert_eq!(
            event.headers.as_str(),
            format!(r#"{{"z":1.5,"a":"}}","hare-outbox-transaction-id":"{id}"}}"#)
        );
    }
}

/// With ids, PostgreSQL's insert reads its rows from a query.
#[on_backends(postgres)]
async fn a_bulk_insert_keeps_its_order_and_custom_columns(t: Shop) {
    enable_transaction_ids();
    t.create_outboxes().await;
    // An `f32` cannot represent this id, so the type of the null must not apply to it.
    let customers = [None, Some(16_777_217), Some(1)];
    let messages = customers.map(|customer: Option<i32>| {
        let customer = customer.map_or(Value::Float(None), Value::from);
        OutboxMessage::for_outbox::<billing::Entity>("shop.billed", &1)
            .unwrap()
            .set(billing::Column::CustomerId, customer)
    });
    let written = enqueue_many(&t.db, messages).await.unwrap();
    let events: Vec<_> = written.into_iter().map(|new| new.event).collect();
    assert!(events.is_sorted_by_key(|event| event.sequence));
    let id = events[0].transaction_id().unwrap();
    for (event, customer) in events.iter().zip(customers) {
        assert_eq!(
            (
                event.customer_id,
                event.origin.as_str(),
                event.transaction_id()
            ),
            (customer, "till", Some(id))
        );
    }
}
