//! Tenants, disabled subscriptions, a pull's position, header indexes and a dashboard form.

use std::time::Duration;

use hare_seaorm::admin::{MissedEvents, OutboxAdmin};
use hare_seaorm::capture::{ContextHeaders, with_context};
use hare_seaorm::dashboard::Dashboard;
use hare_seaorm::feed::Pulled;
use hare_seaorm::{
    CallableDelivery, DeliveryError, LiveFeed, MemoryDelivery, OutboxMessage, OutboxRelay,
    Subscription, TenantTopics, history, outbox,
};
use hare_seaorm_migration::OutboxTable;
use sea_orm::{ActiveModelTrait, DatabaseConnection, Set};
use sea_orm_migration::SchemaManager;
use tokio::net::TcpListener;

use crate::Outcome;
use crate::tables::{PAUSE_FORM, booking, bookings_outbox, branch_topics, export};

type Event = bookings_outbox::Model;

/// Leaves `bookings_outbox` and `hare_history` with an index of the header `user`, and with the
/// events of three tenants. Each has inserted the booking with its number, and has written `paid`.
/// Then tenant 2 was erased, and the others have updated their bookings and written `moved`.
///
/// | Subscription | State |
/// |---|---|
/// | `branch-1`, `branch-3` | Have received their tenant's events before the update |
/// | `hook` | Was disabled when it failed to deliver `paid` of tenant 1 |
/// | `revived` | The same, but was enabled after the last relay had stopped |
/// | `search` | Has received the changes before the updates, and is to run a backfill |
///
/// `export` has the position of a reader of tenant 1 that has pulled its insert.
pub async fn fill(db: &DatabaseConnection) -> Outcome {
    for table in ["hare_history", "bookings_outbox"].map(OutboxTable::new) {
        table.index_header(&SchemaManager::new(db), "user").await?;
    }
    let admin = OutboxAdmin::new(db.clone())
        .table("bookings_outbox")
        .operator("ada");
    let relay = relay(db)?;
    relay.register_subscriptions().await?;
    let start = pull(db, "").await?;

    for branch in 1..=3 {
        let user = ContextHeaders::new().header("user", &format!("clerk {branch}"))?;
        with_context(user, booking(branch, "attic").insert(db)).await?;
        enqueue(db, branch, "paid").await?;
    }
    booking(2, "attic").delete(db).await?;
    let is_disabled = async |name| {
        let all = admin.subscriptions().await?;
        let is_disabled = all
            .iter()
            .any(|it| it.name == name && it.disabled.is_some());
        Ok::<_, hare_seaorm::Error>(is_disabled)
    };
    while !is_disabled("hook").await? || !is_disabled("revived").await? {
        relay.flush(100).await?;
    }
    relay.flush(100).await?;
    let erased = history::erase_tenant(2, &["public"], db).await?;
    assert!(erased.outbox_events > 0 && erased.undelivered_topics.is_empty());

    let export = export::ActiveModel {
        branch_id: Set(1),
        position: Set(pull(db, &start).await?),
    };
    export.insert(db).await?;
    for branch in [1, 3] {
        booking(branch, "cellar").update(db).await?;
        enqueue(db, branch, "moved").await?;
    }
    assert!(
        admin
            .enable_subscription("revived", MissedEvents::Send)
            .await?
    );
    admin.backfill_subscription("search").await?;
    submit_form(db).await
}

fn booking(branch: i32, room: &str) -> booking::ActiveModel {
    booking::ActiveModel {
        id: Set(branch),
        branch_id: Set(branch),
        room: Set(format!("{room} {branch}")),
    }
}

async fn enqueue(db: &DatabaseConnection, branch: i32, event_type: &str) -> Outcome {
    let topic = TenantTopics::new("public", branch)?.topic(event_type)?;
    let message = OutboxMessage::for_outbox::<bookings_outbox::Entity>(topic, &branch)?
        .ordering_key(format!("branch:{branch}"))
        .set(bookings_outbox::Column::BranchId, branch);
    outbox::enqueue(db, message).await?;
    Ok(())
}

/// Pulls at most one event of tenant 1, and returns the next position.
async fn pull(db: &DatabaseConnection, position: &str) -> Result<String, hare_seaorm::Error> {
    let feed = LiveFeed::for_outbox::<bookings_outbox::Entity>(db.clone());
    loop {
        let (Pulled::Events { position: next, .. } | Pulled::Reload { position: next, .. }) =
            feed.pull(position, branch_topics(1)?, 1).await?;
        // A reader gets its own position back while it must wait for other transactions.
        if next != position {
            return Ok(next);
        }
    }
}

fn relay(
    db: &DatabaseConnection,
) -> Result<OutboxRelay<bookings_outbox::Entity>, hare_seaorm::Error> {
    let accepting = |name: &str| Subscription::new(name, MemoryDelivery::<Event>::default());
    let failing = |name: &str| {
        let refuse = |_: Event| async { Err::<(), _>(DeliveryError::failed("status 500")) };
        let instant = Duration::from_millis(1);
        Subscription::new(name, CallableDelivery::new(refuse))
            .topics(["public.1.*"])
            .retry_delays([instant; 10])
            .disable_after(instant)
    };
    Ok(
        OutboxRelay::with_subscriptions_for_outbox::<bookings_outbox::Entity>(db.clone())
            .subscribe(accepting("branch-1").topics(branch_topics(1)?))
            .subscribe(accepting("branch-3").topics(branch_topics(3)?))
            .subscribe(accepting("search").topics(["library.booking.*"]))
            .subscribe(failing("hook"))
            .subscribe(failing("revived")),
    )
}

async fn submit_form(db: &DatabaseConnection) -> Outcome {
    let dashboard = Dashboard::new(db.clone())
        .tables(["bookings_outbox"])
        .operator(|_| Some("ada".to_owned()));
    let listener = TcpListener::bind("127.0.0.1:0").await?;
    let url = format!("http://{}/", listener.local_addr()?);
    tokio::spawn(axum::serve(listener, dashboard.into_router()).into_future());
    let client = reqwest::Client::builder().no_proxy().build()?;
    let response = client.post(url).body(PAUSE_FORM).send().await?;
    response.error_for_status()?;
    Ok(())
}
