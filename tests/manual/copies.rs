//! The recipes of `docs/reference/copies.md`. The tests have their own module, so that the recipes
//! compile with only the page's imports.

use std::collections::{HashMap, HashSet};
use std::time::Duration;

use anyhow::{Result, ensure};
use axum::{Extension, Json, extract::State, http::StatusCode};
use hare_seaorm::feed::{PullStatus, Pulled};
use hare_seaorm::{EntityChange, Error, LiveFeed, Start, Subscription};
use hare_seaorm::{admin::OutboxAdmin, capture::tenant_topics};
use sea_orm::{Set, entity::prelude::*, sea_query::OnConflict};
use serde::{Deserialize, Serialize};

use self::tests::{Bucket, report};
use crate::tenants::invoice;

#[derive(Clone)]
struct App {
    db: DatabaseConnection,
    feed: LiveFeed, // `LiveFeed::new(db.clone())`, once per process
}

#[derive(PartialEq, Eq, Hash, Serialize, Deserialize)]
struct Row {
    status: String,
}

fn public(invoice: &invoice::Model) -> Row {
    let status = invoice.status.clone();
    Row { status }
}

#[derive(Serialize, Deserialize)]
struct Page {
    reset: bool,
    rows: Vec<(i32, Option<Row>)>, // `None` is a delete
    position: String,
    status: PullStatus,
}

async fn read(app: &App, tenant: Option<i32>, position: &str) -> Result<Page> {
    let mut topics = vec!["shop.invoice.*".to_owned()];
    let mut select = invoice::Entity::find();
    if let Some(tenant) = tenant {
        topics = tenant_topics::<invoice::Entity>(tenant)?;
        select = select.filter(invoice::Column::TenantId.eq(tenant));
    }
    let mut rows = Vec::new();
    let (reset, position, status) = match app.feed.pull(position, topics, 1000).await? {
        Pulled::Events {
            events,
            position,
            status,
        } => {
            for event in events {
                let change = EntityChange::<invoice::Entity>::from_event(event)?;
                rows.push((*change.key(), change.after().map(public)));
            }
            (false, position, status)
        }
        Pulled::Reload { position, .. } => {
            for invoice in select.all(&app.db).await? {
                rows.push((invoice.id, Some(public(&invoice))));
            }
            (true, position, PullStatus::CaughtUp)
        }
    };
    Ok(Page {
        reset,
        rows,
        position,
        status,
    })
}

#[derive(Clone)]
struct Tenant(i32);

async fn sync(
    State(app): State<App>,
    Extension(Tenant(tenant)): Extension<Tenant>,
    position: String,
) -> Result<Json<Page>, StatusCode> {
    let mut page = read(&app, Some(tenant), &position).await;
    if let Err(error) = &page
        && let Some(Error::Unsupported { .. }) = error.downcast_ref()
    {
        page = read(&app, Some(tenant), "").await; // an event no longer fits the model
    }
    page.map(Json).map_err(|error| {
        tracing::error!("sync failed: {error:#}");
        StatusCode::INTERNAL_SERVER_ERROR
    })
}

#[derive(Default)]
struct Replica {
    rows: HashMap<i32, Row>,
    position: String,
}

async fn catch_up(http: &reqwest::Client, url: &str, copy: &mut Replica) -> Result<()> {
    loop {
        let response = http.post(url).body(copy.position.clone()).send().await?;
        let page: Page = serde_json::from_slice(&response.error_for_status()?.bytes().await?)?;
        if page.reset {
            copy.rows.clear();
        }
        for (id, row) in page.rows {
            match row {
                Some(row) => copy.rows.insert(id, row),
                None => copy.rows.remove(&id),
            };
        }
        copy.position = page.position;
        if page.status != PullStatus::More {
            return Ok(());
        }
    }
}

async fn project(copy: DatabaseConnection, change: EntityChange<invoice::Entity>) -> Result<()> {
    let id = *change.key();
    let Some(invoice) = change.after() else {
        report::Entity::delete_by_id(id).exec(&copy).await?;
        return Ok(());
    };
    let row = report::ActiveModel {
        id: Set(id),
        status: Set(invoice.status.clone()),
        stale: Set(false),
    };
    let mut upsert = OnConflict::column(report::Column::Id);
    upsert.update_columns([report::Column::Status, report::Column::Stale]);
    let insert = report::Entity::insert(row).on_conflict(upsert);
    insert.exec_without_returning(&copy).await?;
    Ok(())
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
    let mut page = read(app, None, "").await?;
    ensure!(page.reset, "try again later");
    let source = HashSet::from_iter(page.rows);
    wait(app).await?;
    let mut copied = HashSet::new();
    for report::Model { id, status, .. } in report::Entity::find().all(copy).await? {
        copied.insert((id, Some(Row { status })));
    }
    let mut ids = HashSet::from_iter(copied.symmetric_difference(&source).map(|row| row.0));
    loop {
        page = read(app, None, &page.position).await?;
        let is_complete = !page.reset && page.status != PullStatus::Waiting;
        ensure!(is_complete, "try again later");
        for (id, _) in &page.rows {
            ids.remove(id);
        }
        if page.status == PullStatus::CaughtUp {
            return Ok(ids);
        }
    }
}

async fn export(app: &App, bucket: &Bucket) -> Result<()> {
    loop {
        let (number, position) = match bucket.last().await? {
            Some((last, file)) => (last + 1, serde_json::from_slice::<Page>(&file)?.position),
            None => (0, String::new()),
        };
        let page = read(app, None, &position).await?;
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
            pub stale: bool,
        }

        impl ActiveModelBehavior for ActiveModel {}
    }

    /// Returns an application with the invoices 1 and 2 of tenant 1, and 3 of tenant 10. They have
    /// no events.
    async fn shop(t: &TestDb) -> App {
        t.create_table(invoice::Entity).await;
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
            let rows = copy.rows.iter().map(|(id, row)| (*id, row.status.clone()));
            let table = statuses(&t, "invoice WHERE tenant_id = 1").await;
            assert_eq!(BTreeMap::from_iter(rows), table);
        };
        let mut copy = Replica::default();
        assert_converges(&mut copy).await;
        let first = copy.position.clone();

        update(&app, 1, "paid").await;
        update(&app, 3, "secret").await;
        delete(&app, 2).await;
        assert_converges(&mut copy).await;

        // The other tenant's user sends this tenant's position.
        for (url, rows) in [
            (&url, json!([[1, {"status": "paid"}], [2, null]])),
            (&other_url, json!([[3, {"status": "secret"}]])),
        ] {
            let response = http.post(url).body(first.clone()).send().await.unwrap();
            let page: serde_json::Value = response.text().await.unwrap().parse().unwrap();
            assert_eq!(page["rows"], rows);
        }

        // Two pages of changes, which also follow a load that already contains them.
        insert(&app, 1, 10..1020).await;
        delete(&app, 10).await;
        update(&app, 1, "refunded").await;
        assert_converges(&mut copy).await;
        let mut late = Replica::default();
        assert_converges(&mut late).await;
        late.position = first;
        assert_converges(&mut late).await;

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
                let mut page: Page = serde_json::from_slice(file).unwrap();
                if page.reset {
                    entries.push("reset".to_owned());
                    page.rows.sort_by_key(|row| row.0);
                }
                for (id, row) in page.rows {
                    let status = row.map_or("deleted".to_owned(), |row| row.status);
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
