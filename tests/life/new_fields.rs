//! A handler gets the row's value of a field that an old process has left out of an event.

use std::sync::{Arc, Mutex};

use hare_seaorm::inbox::ChangeDelivery;
use hare_seaorm::testing::{self, TestClock};
use hare_seaorm::{EntityChange, Error, OutboxMessage, PartialChange, Subscription, Transaction};
use hare_seaorm_tests::bench::{relay, write_messages};
use hare_seaorm_tests::role::Role;
use hare_seaorm_tests::subscriptions::{assert_error, clean_up, empty_relay, flush};
use hare_seaorm_tests::{TestDb, on_backends, on_every_backend};
use sea_orm::DbErr;
use serde_json::json;

use crate::firm::{account, create_tables, old_account, save_new, save_old};

type Change = EntityChange<account::Entity>;

/// The rows that handlers have got, as `status branch`.
#[derive(Clone, Default)]
struct Seen(Arc<Mutex<Vec<String>>>);

impl Seen {
    fn push(&self, status: &str, branch: Option<&String>) {
        let row = format!("{status} {}", branch.map_or("-", String::as_str));
        self.0.lock().unwrap().push(row);
    }

    async fn record(self, change: Change) -> Result<(), Error> {
        let row = change.try_row()?;
        self.push(&row.status, row.branch.as_ref());
        Ok(())
    }

    fn subscription(&self, name: &str) -> Subscription {
        Subscription::with_state(name, self.clone(), Self::record)
    }

    fn take(&self) -> Vec<String> {
        std::mem::take(&mut self.0.lock().unwrap())
    }
}

#[on_every_backend]
async fn each_kind_of_handler_gets_the_value_in_a_relay_that_has_never_seen_it(t: TestDb) {
    async fn batch(seen: Seen, changes: Vec<Change>) -> Result<(), Error> {
        for change in changes {
            seen.clone().record(change).await?;
        }
        Ok(())
    }
    async fn once(seen: Seen, _: &Transaction, change: Change) -> Result<(), Error> {
        seen.record(change).await
    }
    async fn partial(seen: Seen, change: PartialChange<account::Entity>) -> Result<(), Error> {
        let branch = change.get(|row| &row.branch)?;
        seen.push(change.get(|row| &row.status)?, branch.as_ref());
        Ok(())
    }
    let (db, seen, clock) = (create_tables(&t).await, Seen::default(), TestClock::new());
    let relay = || {
        let partial = Subscription::with_state("partial", seen.clone(), partial);
        let once = Subscription::once_with_state("once", db.clone(), seen.clone(), once);
        (empty_relay(&t.db).clock(clock.clone()))
            .subscribe(seen.subscription("single"))
            .subscribe(Subscription::with_state("batch", seen.clone(), batch))
            .subscribe(partial.default_value(account::Column::Branch, "main"))
            .subscribe(once)
    };
    save_new(&db, 1, "open", Some("east")).await;
    flush(&relay()).await;
    assert_eq!(seen.take(), ["open east"; 4]);
    assert_eq!(clean_up(&t, &clock).await, 1);

    save_old(&db, 1, "closed").await;
    flush(&relay()).await;
    assert_eq!(seen.take(), ["closed east"; 4]);
}

#[on_backends(postgres, sqlite, matrix(mariadb, mysql))]
async fn a_direct_relay_gets_the_value_too(t: TestDb) {
    let (db, seen) = (create_tables(&t).await, Seen::default());
    t.execute("INSERT INTO account VALUES (1, 'open', 'east')")
        .await;
    save_old(&db, 1, "closed").await;
    let own = seen.clone();
    let delivery = ChangeDelivery::new(move |change: Change| own.clone().record(change));
    flush(&relay(&t.db, delivery)).await;
    assert_eq!(seen.take(), ["closed east"]);
}

#[on_every_backend]
async fn an_event_gets_no_later_value_while_its_neighbours_are_stored(t: TestDb) {
    let (db, seen) = (create_tables(&t).await, Seen::default());
    save_old(&db, 1, "a").await;
    save_old(&db, 1, "b").await;
    save_new(&db, 1, "c", Some("east")).await;
    save_old(&db, 1, "d").await;
    save_new(&db, 1, "e", Some("west")).await;
    let delete = old_account::Entity::delete_by_id(1);
    delete.exec(&db).await.unwrap();
    save_new(&db, 1, "f", Some("north")).await;

    let subscription = seen.subscription("search");
    let subscription = subscription.default_value(account::Column::Branch, "main");
    let relay = empty_relay(&t.db).subscribe(subscription);
    let expected = "a main, b main, c east, d east, e west, e west, f north";
    flush(&relay).await;
    assert_eq!(seen.take().join(", "), expected);
    let search = relay.subscription("search").await.unwrap();
    search.replay().await.unwrap();
    assert_eq!(seen.take().join(", "), expected);
}

#[on_backends(sqlite)]
async fn an_event_gets_neither_a_cleared_value_nor_that_of_another_row(t: TestDb) {
    let (db, seen) = (create_tables(&t).await, Seen::default());
    let relay = empty_relay(&t.db).subscribe(seen.subscription("search"));
    save_new(&db, 1, "a", Some("east")).await;
    save_old(&db, 1, "b").await;
    save_new(&db, 1, "c", None).await;
    flush(&relay).await;
    assert_eq!(seen.take().join(", "), "a east, b east, c -");

    t.execute("INSERT INTO account VALUES (2, 'd', NULL)").await;
    save_old(&db, 2, "e").await;
    let delete = old_account::Entity::delete_by_id(2);
    delete.exec(&db).await.unwrap();
    save_new(&db, 2, "f", Some("secret")).await;
    flush(&relay).await;
    assert_eq!(seen.take().join(", "), "e -, e -, f secret");
}

#[on_backends(sqlite)]
async fn a_null_that_an_upcast_converts_stays_null(t: TestDb) {
    let (_, seen) = (create_tables(&t).await, Seen::default());
    let row = |status: &str, town: Option<&str>| json!({"id": 1, "status": status, "town": town});
    let towns = [None, Some("east"), None, Some("west")];
    for (towns, status) in towns.windows(2).zip(["a", "b", "c"]) {
        let change = json!({
            "model": "firm.Account", "operation": "update", "pk": 1, "changed": ["town"],
            "before": row(status, towns[0]), "after": row(status, towns[1]),
            "occurred_at": "2026-01-01T00:00:00Z",
        });
        let message = OutboxMessage::new("firm.account.updated", &change).unwrap();
        write_messages(&t, [message.ordering_key("firm.Account:1")]).await;
    }
    t.execute("INSERT INTO account VALUES (1, 'c', 'west')")
        .await;
    let subscription = seen.subscription("search").upcast(|row| {
        row["branch"] = row.as_object_mut().unwrap().remove("town").unwrap();
    });
    flush(&empty_relay(&t.db).subscribe(subscription)).await;
    assert_eq!(seen.take().join(", "), "a east, b -, c west");
}

#[on_backends(sqlite)]
async fn a_change_of_a_removed_field_does_not_clear_a_new_one(t: TestDb) {
    let (_, seen) = (create_tables(&t).await, Seen::default());
    let row = |fax: i32| json!({"id": 1, "status": "open", "fax": fax});
    for fax in 0..2 {
        let change = json!({
            "model": "firm.Account", "operation": "update", "pk": 1, "changed": ["fax"],
            "before": row(fax), "after": row(fax + 1), "occurred_at": "2026-01-01T00:00:00Z",
        });
        let message = OutboxMessage::new("firm.account.updated", &change).unwrap();
        write_messages(&t, [message.ordering_key("firm.Account:1")]).await;
    }
    t.execute("INSERT INTO account VALUES (1, 'open', 'east')")
        .await;
    let remove = |row: &mut serde_json::Value| drop(row.as_object_mut().unwrap().remove("fax"));
    let subscription = seen.subscription("search").upcast(remove);
    flush(&empty_relay(&t.db).subscribe(subscription)).await;
    assert_eq!(seen.take(), ["open east"; 2]);
}

#[on_backends(sqlite)]
async fn decoding_without_the_database_makes_up_no_value(t: TestDb) {
    let db = create_tables(&t).await;
    save_new(&db, 1, "open", Some("east")).await;
    save_old(&db, 1, "closed").await;
    let event = testing::written(&db).await[1].clone();
    assert_error(
        Change::from_event(event.clone()),
        &["`branch`", "`EntityChange::load`"],
    );

    let change = Change::load(event.clone(), &db).await.unwrap();
    assert_eq!(change.try_row().unwrap().branch.as_deref(), Some("east"));
    assert_eq!(change.missing_fields(), ["branch"]);
    let partial = PartialChange::<account::Entity>::from_event(event).unwrap();
    assert!(partial.try_row().unwrap().branch.is_not_set());
}

#[on_backends(postgres)]
async fn a_row_that_the_relay_cannot_read_fails_the_attempt(t: TestDb) {
    async fn never(_: Change) -> Result<(), DbErr> {
        unreachable!("the value is unknown")
    }
    let db = create_tables(&t).await;
    t.execute("INSERT INTO account VALUES (1, 'open', 'east')")
        .await;
    let role = Role::new(&t).await;
    let grants = [
        "ALL ON ALL TABLES IN SCHEMA public",
        "ALL ON ALL SEQUENCES IN SCHEMA public",
    ];
    role.grant_only(&grants).await;
    let revoke = format!("REVOKE ALL ON account FROM {}", role.name);
    for (change, cause) in [
        (revoke.as_str(), "permission denied"),
        (
            "GRANT SELECT ON account TO PUBLIC; ALTER TABLE account ENABLE ROW LEVEL SECURITY",
            "row-level security",
        ),
    ] {
        t.execute(&format!("{change}; DELETE FROM hare_delivery"))
            .await;
        save_old(&db, 1, cause).await;
        let relay = empty_relay(&role.db).subscribe(Subscription::typed("search", never));
        assert_eq!(flush(&relay).await.failed, 1);
        let pending = testing::subscription(&t.db, "search").await.pending;
        let error = pending[0].last_error.as_ref().unwrap();
        assert!(
            error.contains("event lacks") && error.contains(cause),
            "{error}"
        );
    }
    role.drop().await;
}
