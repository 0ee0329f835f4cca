//! The recipes of `docs/reference/copies.md`. The tests have their own module, so that the recipes
//! compile with only the page's imports.

use std::collections::{HashMap, HashSet};
use std::time::Duration;

use anyhow::{Result, bail, ensure};
use axum::{Extension, Json, extract::State, http::StatusCode};
use hare_seaorm::feed::{PullStatus, Pulled};
use hare_seaorm::{EntityChange, Error, LiveFeed, Start, Subscription};
use hare_seaorm::{admin::OutboxAdmin, capture::tenant_topics};
use sea_orm::{ExprTrait, QueryTrait, Set, entity::prelude::*};
use serde::{Deserialize, Serialize};
use serde_json::json;

use self::tests::{Bucket, contact, report};
use crate::tenants::invoice;

#[derive(Clone)]
struct App {
    db: DatabaseConnection,
    feed: LiveFeed, // `LiveFeed::new(db.clone())`, once per process
}

#[derive(Clone, Copy, PartialEq, Eq, Hash, Serialize, Deserialize)]
enum Key {
    Contact(i32),
    Invoice(i32),
}

type Entry = (Key, Option<serde_json::Value>); // `None` is a delete

fn contact_entry(id: i32, row: Option<&contact::Model>) -> Entry {
    let row = row.filter(|contact| !contact.is_deleted);
    (Key::Contact(id), row.map(|it| json!({"name": it.name})))
}

fn invoice_entry(id: i32, row: Option<&invoice::Model>) -> Entry {
    (Key::Invoice(id), row.map(|it| json!({"status": it.status})))
}

const VERSION: u32 = 1; // raise it when you change an entry or add an entity

#[derive(Default, Serialize, Deserialize)]
struct Place {
    version: u32,
    position: String,
    loaded: Option<Key>, // the last row of an unfinished load
}

#[derive(Serialize, Deserialize)]
struct Page {
    reset: bool,
    rows: Vec<Entry>,
    next: Place,
    status: PullStatus,
}

async fn load(app: &App, tenant: Option<i32>, after: Key, page: &mut Page) -> Result<()> {
    match after {
        Key::Contact(id) => {
            let own = tenant.map(|it| contact::Column::TenantId.eq(it));
            let select = contact::Entity::find().apply_if(own, QueryFilter::filter);
            let mut select = select.cursor_by(contact::Column::Id);
            for row in select.after(id).first(1000).all(&app.db).await? {
                page.rows.push(contact_entry(row.id, Some(&row)));
            }
            page.next.loaded = Some(page.rows.last().map_or(Key::Invoice(0), |it| it.0));
        }
        Key::Invoice(id) => {
            let own = tenant.map(|it| invoice::Column::TenantId.eq(it));
            let select = invoice::Entity::find().apply_if(own, QueryFilter::filter);
            let mut select = select.cursor_by(invoice::Column::Id);
            for row in select.after(id).first(1000).all(&app.db).await? {
                page.rows.push(invoice_entry(row.id, Some(&row)));
            }
            page.next.loaded = page.rows.last().map(|it| it.0);
        }
    }
    Ok(())
}

async fn read(app: &App, tenant: Option<i32>, place: Place) -> Result<Page> {
    let mut page = Page {
        reset: false,
        rows: Vec::new(),
        next: place,
        status: PullStatus::More,
    };
    if page.next.version != VERSION {
        page.next = Place::default();
    }
    if let Some(after) = page.next.loaded {
        load(app, tenant, after, &mut page).await?;
        return Ok(page);
    }
    let mut topics = vec!["shop.contact.*".to_owned(), "shop.invoice.*".to_owned()];
    if let Some(tenant) = tenant {
        topics = tenant_topics::<contact::Entity>(tenant)?;
        topics.extend(tenant_topics::<invoice::Entity>(tenant)?);
    }
    match app.feed.pull(&page.next.position, topics, 1000).await? {
        Pulled::Events {
            events,
            position,
            status,
        } => {
            for event in events {
                page.rows.push(if event.topic.starts_with("shop.contact.") {
                    let change = EntityChange::<contact::Entity>::load(event, &app.db).await?;
                    contact_entry(*change.key(), change.after())
                } else {
                    let change = EntityChange::<invoice::Entity>::load(event, &app.db).await?;
                    invoice_entry(*change.key(), change.after())
                });
            }
            (page.next.position, page.status) = (position, status);
        }
        Pulled::Reload { position, .. } => {
            (page.reset, page.next.version, page.next.position) = (true, VERSION, position);
            page.next.loaded = Some(Key::Contact(0)); // below all ids
        }
    }
    Ok(page)
}

#[derive(Clone)]
struct Tenant(i32);

async fn sync(
    State(app): State<App>,
    Extension(Tenant(tenant)): Extension<Tenant>,
    place: String,
) -> Result<Json<Page>, StatusCode> {
    let place = serde_json::from_str(&place).unwrap_or_default();
    let mut page = read(&app, Some(tenant), place).await;
    if let Err(error) = &page
        && let Some(Error::Unsupported { .. }) = error.downcast_ref()
    {
        page = read(&app, Some(tenant), Place::default()).await; // an event no longer fits
    }
    page.map(Json).map_err(|error| {
        tracing::error!("sync failed: {error:#}");
        StatusCode::INTERNAL_SERVER_ERROR
    })
}

#[derive(Default)]
struct Replica {
    rows: HashMap<Key, serde_json::Value>,
    place: Place,
}

async fn catch_up(http: &reqwest::Client, url: &str, copy: &mut Replica) -> Result<()> {
    loop {
        let request = http.post(url).body(serde_json::to_vec(&copy.place)?);
        let response = request.send().await?.error_for_status()?;
        let page: Page = serde_json::from_slice(&response.bytes().await?)?;
        if page.reset {
            copy.rows.clear();
        }
        for (key, row) in page.rows {
            match row {
                Some(row) => copy.rows.insert(key, row),
                None => copy.rows.remove(&key),
            };
        }
        copy.place = page.next;
        if page.status != PullStatus::More {
            return Ok(());
        }
    }
}

async fn project(copy: DatabaseConnection, change: EntityChange<invoice::Entity>) -> Result<()> {
    let (id, event) = (*change.key(), change.event());
    let time = event.created_at.timestamp_micros();
    let is_new = report::Column::Sequence.lte(event.sequence);
    let is_new = is_new.or(report::Column::Time.lt(time)); // a restore reuses sequences
    let target = report::Column::Id.eq(id).and(is_new);
    let Some(invoice) = change.after() else {
        let delete = report::Entity::delete_many().filter(target);
        return Ok(delete.exec(&copy).await.map(drop)?);
    };
    let row = report::ActiveModel {
        id: Set(id),
        status: Set(invoice.status.clone()),
        sequence: Set(event.sequence),
        time: Set(time),
        stale: Set(false),
    };
    let insert = report::Entity::insert(row.clone()).on_conflict_do_nothing();
    insert.exec_without_returning(&copy).await?;
    let update = report::Entity::update_many().set(row).filter(target);
    Ok(update.exec(&copy).await.map(drop)?)
}

fn reports(copy: DatabaseConnection) -> Subscription {
    Subscription::with_state("reports", copy, project)
        .topics(["shop.invoice.*"])
        .start_at(Start::Backfill)
}

async fn wait(app: &App) -> Result<()> {
    let (admin, timeout) = (OutboxAdmin::new(app.db.clone()), Duration::from_hours(1));
    let outcome = admin.wait_until_handled("reports", timeout).await?;
    ensure!(outcome.is_handled(), "reports: {outcome:?}");
    Ok(())
}

async fn rebuild(app: &App, copy: &DatabaseConnection) -> Result<()> {
    wait(app).await?; // an older event could unmark a deleted row
    let stale = report::Column::Stale;
    let mark = report::Entity::update_many().col_expr(stale, Expr::value(true));
    mark.exec(copy).await?;
    let admin = OutboxAdmin::new(app.db.clone());
    admin.backfill_subscription("reports").await?;
    wait(app).await?;
    let leftovers = report::Entity::find().filter(stale.eq(true));
    for report::Model { id, .. } in leftovers.all(copy).await? {
        let source = invoice::Entity::find_by_id(id).one(&app.db).await?;
        ensure!(source.is_none(), "invoice {id} got no snapshot");
        let sweep = report::Entity::delete_by_id(id).filter(stale.eq(true));
        sweep.exec(copy).await?;
    }
    Ok(())
}

async fn drift(app: &App, copy: &DatabaseConnection) -> Result<HashSet<i32>> {
    let mut page = read(app, None, Place::default()).await?;
    ensure!(page.reset, "try again later");
    page.next.loaded = None;
    let source = invoice::Entity::find().all(&app.db).await?;
    let source = HashSet::<_>::from_iter(source.into_iter().map(|it| (it.id, it.status)));
    wait(app).await?;
    let copied = report::Entity::find().all(copy).await?;
    let copied = HashSet::from_iter(copied.into_iter().map(|it| (it.id, it.status)));
    let mut ids = HashSet::from_iter(copied.symmetric_difference(&source).map(|row| row.0));
    while page.status != PullStatus::CaughtUp {
        page = read(app, None, page.next).await?;
        if page.reset || page.status == PullStatus::Waiting {
            bail!("try again later");
        }
        ids.retain(|&id| page.rows.iter().all(|row| row.0 != Key::Invoice(id)));
    }
    Ok(ids)
}

async fn export(app: &App, bucket: &Bucket) -> Result<()> {
    loop {
        let (number, place) = match bucket.last().await? {
            Some((last, file)) => (last + 1, serde_json::from_slice::<Page>(&file)?.next),
            None => (0, Place::default()),
        };
        let page = read(app, None, place).await?;
        bucket.create(number, serde_json::to_vec(&page)?).await?;
        if page.status != PullStatus::More {
            return Ok(());
        }
    }
}

mod tests {
    use std::collections::BTreeMap;
    use std::sync::{Arc, Mutex};

    use hare_seaorm::{MemoryDelivery, OutboxMessage, OutboxRelay, outbox};
    use hare_seaorm_tests::{TestDb, on_backends, within};
    use sea_orm::{TransactionTrait, Unchanged};
    use serde_json::json;
    use tokio::sync::Notify;

    use super::*;

    pub(super) mod report {
        use sea_orm::entity::prelude::*;

        #[sea_orm::model]
        #[derive(Clone, Debug, PartialEq, DeriveEntityModel)]
        #[sea_orm(table_name = "report")]
        pub struct Model {
            #[sea_orm(primary_key, auto_increment = false)]
            pub id: i32,
            pub status: String,
            pub sequence: i64,
            pub time: i64,
            pub stale: bool,
        }

        impl ActiveModelBehavior for ActiveModel {}
    }

    pub(super) mod contact {
        use sea_orm::entity::prelude::*;

        #[sea_orm::model]
        #[derive(Clone, Debug, PartialEq, DeriveEntityModel, hare_seaorm::ChangeCapture)]
        #[sea_orm(table_name = "sync_contact")]
        #[hare(capture(app = "shop"))]
        pub struct Model {
            #[sea_orm(primary_key, auto_increment = false)]
            pub id: i32,
            #[hare(tenant)]
            pub tenant_id: i32,
            pub name: String,
            pub is_deleted: bool,
        }
    }

    /// Returns an application with the invoices 1 and 2 of tenant 1, and 3 of tenant 10. They have
    /// no events.
    async fn shop(t: &TestDb) -> App {
        t.create_table(invoice::Entity).await;
        t.create_table(contact::Entity).await;
        t.execute("INSERT INTO invoice VALUES (1, 1, 'open'), (2, 1, 'open'), (3, 10, 'open')")
            .await;
        let (db, feed) = (t.db.clone(), LiveFeed::new(t.db.clone()));
        App { db, feed }
    }

    async fn insert(app: &App, tenant_id: i32, ids: impl IntoIterator<Item = i32>) {
        let invoices = ids.into_iter().map(|id| invoice::ActiveModel {
            id: Set(id),
            tenant_id: Set(tenant_id),
            status: Set("new".to_owned()),
        });
        let insert = invoice::Entity::insert_many(invoices);
        insert.exec(&app.db).await.unwrap();
    }

    async fn update(app: &App, id: i32, status: &str) {
        let invoice = invoice::ActiveModel {
            id: Unchanged(id),
            status: Set(status.to_owned()),
            ..Default::default()
        };
        invoice.update(&app.db).await.unwrap();
    }

    async fn delete(app: &App, id: i32) {
        let delete = invoice::Entity::delete_by_id(id);
        delete.exec(&app.db).await.unwrap();
    }

    /// Returns the status of each row in `from`, which is a table and an optional filter.
    async fn statuses(t: &TestDb, from: &str) -> BTreeMap<i32, String> {
        let rows = t.rows(&format!("SELECT id, status FROM {from}")).await;
        BTreeMap::from_iter(rows.iter().map(|row| row.try_get_many_by_index().unwrap()))
    }

    /// Serves the endpoint to a user of `tenant`, and returns its URL.
    async fn serve(app: &App, tenant: i32) -> String {
        let router = axum::Router::new()
            .route("/sync", axum::routing::post(sync))
            .layer(Extension(Tenant(tenant)))
            .with_state(app.clone());
        let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
        let url = format!("http://{}/sync", listener.local_addr().unwrap());
        tokio::spawn(axum::serve(listener, router).into_future());
        url
    }

    #[on_backends(postgres, sqlite, matrix(mariadb, mysql))]
    async fn a_client_gets_exactly_the_public_columns_of_its_tenant(t: TestDb) {
        let app = shop(&t).await;
        let (url, other_url) = (serve(&app, 1).await, serve(&app, 10).await);
        let http = reqwest::Client::builder().no_proxy().build().unwrap();
        let assert_converges = async |copy: &mut Replica| {
            within(catch_up(&http, &url, copy)).await.unwrap();
            let invoices = statuses(&t, "invoice WHERE tenant_id = 1")
                .await
                .into_iter();
            let invoices = invoices.map(|(id, it)| (Key::Invoice(id), json!({"status": it})));
            let live = "(SELECT id, name AS status FROM sync_contact \
                        WHERE tenant_id = 1 AND NOT is_deleted) AS c";
            let contacts = statuses(&t, live).await.into_iter();
            let contacts = contacts.map(|(id, it)| (Key::Contact(id), json!({"name": it})));
            assert!(copy.rows == HashMap::from_iter(invoices.chain(contacts)));
        };
        let contacts = "(1, 1, 'Ada', FALSE), (2, 1, 'Bo', TRUE), (3, 10, 'Cy', FALSE)";
        t.execute(&format!("INSERT INTO sync_contact VALUES {contacts}"))
            .await;
        let mut copy = Replica::default();
        assert_converges(&mut copy).await;
        let first = serde_json::to_string(&copy.place).unwrap();

        update(&app, 1, "paid").await;
        update(&app, 3, "secret").await;
        delete(&app, 2).await;
        assert_converges(&mut copy).await;

        // The other tenant's user sends this tenant's position.
        let changes = json!([[{"Invoice": 1}, {"status": "paid"}], [{"Invoice": 2}, null]]);
        for (url, reset, rows) in [(&url, false, changes), (&other_url, true, json!([]))] {
            let response = http.post(url).body(first.clone()).send().await.unwrap();
            let page: serde_json::Value = response.text().await.unwrap().parse().unwrap();
            assert_eq!((&page["reset"], &page["rows"]), (&json!(reset), &rows));
        }

        // A soft delete, and its reversal.
        let flip = Expr::col(contact::Column::IsDeleted).not();
        let flip = contact::Entity::update_many().col_expr(contact::Column::IsDeleted, flip);
        flip.exec(&app.db).await.unwrap();
        assert_converges(&mut copy).await;

        // Two pages of changes, which also follow a load that already contains them.
        insert(&app, 1, 10..1020).await;
        delete(&app, 10).await;
        update(&app, 1, "refunded").await;
        assert_converges(&mut copy).await;
        let mut late = Replica::default();
        assert_converges(&mut late).await;
        late.place = serde_json::from_str(&first).unwrap();
        assert_converges(&mut late).await;

        // Rows change between the pages of a load.
        let mut loading = Replica::default();
        while !matches!(loading.place.loaded, Some(Key::Invoice(1..))) {
            let page = read(&app, Some(1), loading.place).await.unwrap();
            let rows = page.rows.into_iter();
            (loading.rows).extend(rows.filter_map(|(key, row)| Some((key, row?))));
            loading.place = page.next;
        }
        for id in [12, 1018] {
            delete(&app, id).await;
            update(&app, id + 1, "paid").await;
        }
        assert_converges(&mut loading).await;

        // An event that does not fit the model causes a reload, which drops the leftover row.
        t.execute("DELETE FROM invoice WHERE id = 11").await;
        let misfit = OutboxMessage::new("shop.invoice.1.updated", &json!({})).unwrap();
        outbox::enqueue(&app.db, misfit).await.unwrap();
        assert_converges(&mut copy).await;
    }

    #[on_backends(postgres, sqlite, matrix(mariadb, mysql))]
    async fn a_rebuild_repairs_drift_and_concurrent_writes_are_no_drift(t: TestDb) {
        let app = shop(&t).await;
        let second = TestDb::new(t.backend).await;
        second.create_table(report::Entity).await;
        let copy = &second.db;
        let relay = OutboxRelay::with_subscriptions(app.db.clone())
            .poll_interval(Duration::from_millis(20))
            .subscribe(reports(copy.clone()));
        let running = relay.start().await.unwrap();
        assert_eq!(within(drift(&app, copy)).await.unwrap(), HashSet::new());

        t.execute("DELETE FROM invoice WHERE id = 1").await;
        t.execute("INSERT INTO invoice VALUES (4, 1, 'open')").await;
        second
            .execute("UPDATE report SET status = 'wrong' WHERE id = 2")
            .await;
        assert_eq!(within(drift(&app, copy)).await.unwrap(), [1, 2, 4].into());
        within(rebuild(&app, copy)).await.unwrap();
        assert_eq!(
            statuses(&second, "report").await,
            statuses(&t, "invoice").await
        );

        // The check cannot read the copy before these writes have reached it.
        let (mut checker, source_read) = (app.clone(), Arc::new(Notify::new()));
        let signal = Arc::clone(&source_read);
        checker.db.set_metric_callback(move |query| {
            if query.statement.sql.contains("tenant_id") {
                signal.notify_one();
            }
        });
        let pool = second.another_pool(1).await;
        let only_connection = pool.begin().await.unwrap();
        let write = async {
            source_read.notified().await;
            update(&app, 2, "paid").await;
            delete(&app, 3).await;
            insert(&app, 1, [5]).await;
            wait(&app).await.unwrap();
            only_connection.rollback().await.unwrap();
        };
        let (ids, ()) = within(async { tokio::join!(drift(&checker, &pool), write) }).await;
        assert_eq!(ids.unwrap(), HashSet::new());
        assert_eq!(
            statuses(&second, "report").await,
            statuses(&t, "invoice").await
        );
        running.stop().await;
    }

    #[on_backends(postgres, sqlite, matrix(mariadb, mysql))]
    async fn the_read_model_ignores_an_older_event_but_not_one_after_a_restore(t: TestDb) {
        let app = shop(&t).await;
        t.create_table(report::Entity).await;
        delete(&app, 1).await;
        insert(&app, 1, [1]).await;
        update(&app, 1, "paid").await;
        let events = t.outbox().await;
        let apply = async |event: &outbox::Model| {
            let change = EntityChange::load(event.clone(), &app.db).await.unwrap();
            project(app.db.clone(), change).await.unwrap();
            statuses(&t, "report").await.remove(&1)
        };
        for event in [&events[2], &events[1], &events[0]] {
            assert_eq!(apply(event).await.as_deref(), Some("paid"));
        }
        let mut restored = events[1].clone();
        restored.created_at += Duration::from_secs(60);
        assert_eq!(apply(&restored).await.as_deref(), Some("new"));
    }

    /// What happens to an upload. The exporter sees an error, as if its process had died.
    enum Fault {
        AnswerLost,
        RequestLost,
        /// The file arrives just before the next upload.
        Delayed,
    }

    /// An object store with create-only uploads.
    #[derive(Default)]
    pub(super) struct Bucket {
        files: Mutex<BTreeMap<u64, Vec<u8>>>,
        next_fault: Mutex<Option<Fault>>,
        delayed: Mutex<Option<(u64, Vec<u8>)>>,
    }

    impl Bucket {
        pub(super) async fn last(&self) -> Result<Option<(u64, Vec<u8>)>> {
            Ok(self.files.lock().unwrap().clone().pop_last())
        }

        pub(super) async fn create(&self, number: u64, file: Vec<u8>) -> Result<()> {
            let mut files = self.files.lock().unwrap();
            let mut delayed = self.delayed.lock().unwrap();
            if let Some((number, file)) = delayed.take() {
                files.entry(number).or_insert(file);
            }
            ensure!(!files.contains_key(&number), "the file exists");
            let fault = self.next_fault.lock().unwrap().take();
            match fault {
                None | Some(Fault::AnswerLost) => drop(files.insert(number, file)),
                Some(Fault::Delayed) => *delayed = Some((number, file)),
                Some(Fault::RequestLost) => {}
            }
            ensure!(fault.is_none(), "timed out");
            Ok(())
        }

        /// Describes the entries of all files in order, and each reset.
        fn entries(&self) -> Vec<String> {
            let mut entries = Vec::new();
            for file in self.files.lock().unwrap().values() {
                let page: Page = serde_json::from_slice(file).unwrap();
                if page.reset {
                    entries.push("reset".to_owned());
                }
                for (key, row) in page.rows {
                    let Key::Invoice(id) = key else { continue };
                    let status = row.as_ref().and_then(|row| row["status"].as_str());
                    let status = status.unwrap_or("deleted");
                    entries.push(format!("{id} {status}"));
                }
            }
            entries
        }
    }

    #[on_backends(postgres, sqlite, matrix(mariadb, mysql))]
    async fn the_files_have_each_change_once_whatever_happens_to_an_upload(t: TestDb) {
        let (app, bucket) = (shop(&t).await, Bucket::default());
        export(&app, &bucket).await.unwrap();
        let mut expected = Vec::from(["reset", "1 open", "2 open", "3 open"].map(str::to_owned));

        for (fault, id) in [
            (Fault::AnswerLost, 1),
            (Fault::RequestLost, 2),
            (Fault::Delayed, 3),
        ] {
            let is_delayed = matches!(fault, Fault::Delayed);
            update(&app, id, "paid").await;
            *bucket.next_fault.lock().unwrap() = Some(fault);
            export(&app, &bucket).await.unwrap_err();
            // The same position now gives a longer page.
            delete(&app, id).await;
            if is_delayed {
                let error = export(&app, &bucket).await.unwrap_err();
                assert_eq!(error.to_string(), "the file exists");
            }
            export(&app, &bucket).await.unwrap();
            expected.extend([format!("{id} paid"), format!("{id} deleted")]);
            assert_eq!(bucket.entries(), expected);
        }

        // A cleanup deletes a change before its export, so the next file is a full load.
        insert(&app, 1, [4]).await;
        let relay = OutboxRelay::new(app.db.clone(), MemoryDelivery::new());
        relay.flush(100).await.unwrap();
        let admin = OutboxAdmin::new(app.db.clone());
        admin.cleanup_published(Duration::ZERO).await.unwrap();
        export(&app, &bucket).await.unwrap();
        expected.extend(["reset", "4 new"].map(str::to_owned));
        assert_eq!(bucket.entries(), expected);
    }
}
