//! With 1,000 subscriptions, a dashboard page runs few statements and does not read the history,
//! also during an outage with a large backlog.
//! `scripts/soak dashboard` runs this with a million events.

use std::time::Instant;

use hare_seaorm::admin::OutboxAdmin;
use hare_seaorm::dashboard::Dashboard;
use hare_seaorm::relay::DeadLetterFilter;
use hare_seaorm_tests::bench::at;
use hare_seaorm_tests::cost::read_so_far;
use hare_seaorm_tests::statements::Statements;
use hare_seaorm_tests::subscriptions::{admin, write_bulk};
use hare_seaorm_tests::{Backend, TestDb, numbers, on_backends};
use sea_orm::{ConnectionTrait, TransactionTrait};
use tokio::net::TcpListener;

const SUBSCRIPTIONS: usize = 1_000;

/// The newest events go to every subscription, and the others to one each.
const BROADCASTS: usize = 3;

/// Delivers `events` events, except that 1% are pending and 1% are dead letters.
async fn fill(t: &TestDb, events: usize) {
    admin(t).create_subscription("customer").await.unwrap();
    let columns = "outbox, topics, revision, created_at, start_mode, is_started";
    t.execute(&format!(
        "INSERT INTO hare_subscription (id, name, {columns}) \
         SELECT n, CONCAT(name, n), {columns} FROM hare_subscription, {} \
         WHERE outbox = 'hare_outbox'",
        numbers(SUBSCRIPTIONS)
    ))
    .await;
    write_bulk(t, events, 100).await;
    let past = at(t, -7_200.0);
    t.execute(&format!(
        "UPDATE hare_outbox SET created_at = {past}, published_at = {past}, \
         leased_by = 'hare:dispatched'"
    ))
    .await;
    let last_single = t.rows("SELECT MAX(sequence) FROM hare_outbox").await[0]
        .try_get_by_index::<i64>(0)
        .unwrap()
        - BROADCASTS as i64;
    for recipients in [
        format!("o.sequence <= {last_single} AND s.id = o.sequence % {SUBSCRIPTIONS} + 1"),
        format!("o.sequence > {last_single} AND s.id <= {SUBSCRIPTIONS}"),
    ] {
        t.execute(&format!(
            "INSERT INTO hare_delivery \
             (sequence, subscription_id, id, topic, created_at, published_at, dead_lettered_at) \
             SELECT o.sequence, s.id, o.id, o.topic, o.created_at, \
             CASE WHEN o.sequence % 101 > 1 OR o.sequence > {last_single} THEN o.published_at END, \
             CASE WHEN o.sequence % 101 = 1 AND o.sequence <= {last_single} THEN o.published_at END \
             FROM hare_outbox AS o JOIN hare_subscription AS s ON {recipients}"
        ))
        .await;
    }
    analyze(t).await;
}

/// Makes every event pending in one more subscription, whose receiver is unavailable.
async fn add_outage(t: &TestDb) {
    t.execute(
        "INSERT INTO hare_delivery (sequence, subscription_id, id, topic, created_at, last_error) \
         SELECT o.sequence, s.id, o.id, o.topic, o.created_at, \
         CASE WHEN o.sequence % 1000 = 0 THEN 'receiver unavailable: connection refused' END \
         FROM hare_outbox AS o JOIN hare_subscription AS s \
         ON s.outbox = 'hare_outbox' AND s.name = 'customer'",
    )
    .await;
    analyze(t).await;
}

async fn analyze(t: &TestDb) {
    let analyze = match t.backend {
        Backend::Postgres => "VACUUM ANALYZE",
        _ => "ANALYZE TABLE",
    };
    t.execute(&format!(
        "{analyze} hare_outbox, hare_delivery, hare_subscription"
    ))
    .await;
}

/// Loads each link from a new dashboard, and asserts a text of the page and a bound on rows read.
async fn assert_costs(t: &TestDb, pages: &[(&str, &str, usize)]) {
    let mut one = t.another_pool(1).await;
    let statements = Statements::watch(&mut one);
    let router = Dashboard::new(one.clone()).viewer(|_| true).into_router();
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let url = format!("http://{}/", listener.local_addr().unwrap());
    tokio::spawn(async move { axum::serve(listener, router).await });
    let client = reqwest::Client::builder().no_proxy().build().unwrap();
    for &(link, text, bound) in pages {
        let before = read_so_far(&one, t.backend).await;
        statements.take_all();
        let started = Instant::now();
        let response = client.get(format!("{url}{link}")).send().await.unwrap();
        let page = response.text().await.unwrap();
        let (time, queries) = (started.elapsed(), statements.take_all().len());
        let read = read_so_far(&one, t.backend).await - before;
        println!("{link}: {queries} statements, {read} rows, {time:.0?}");
        assert!(page.contains(text), "{link}: {page}");
        assert!(queries < 50, "{link}: {queries} statements");
        assert!(read < bound as i64, "{link}: {read} rows");
    }
}

/// Like [`assert_costs`], with the estimates that make MariaDB prefer a table scan.
async fn assert_costs_with_wrong_estimates(t: &TestDb, pages: &[(&str, &str, usize)]) {
    // These row counts override those of InnoDB.
    t.execute(
        "REPLACE INTO mysql.table_stats (db_name, table_name, cardinality) \
         VALUES (DATABASE(), 'hare_outbox', 1), (DATABASE(), 'hare_delivery', 1)",
    )
    .await;
    let reload = "FLUSH TABLES hare_outbox, hare_delivery";
    t.execute(reload).await;
    // Uncommitted index entries inflate the estimate of pending events, as unpurged ones do.
    let uncommitted = t.db.begin().await.unwrap();
    uncommitted
        .execute_unprepared("UPDATE hare_outbox SET published_at = NULL")
        .await
        .unwrap();
    assert_costs(t, pages).await;
    uncommitted.rollback().await.unwrap();
    t.execute("DELETE FROM mysql.table_stats WHERE db_name = DATABASE()")
        .await;
    t.execute(reload).await;
}

#[on_backends(postgres, mariadb, matrix(mysql))]
async fn a_page_reads_the_backlog_but_not_the_history(t: TestDb) {
    let events: usize =
        std::env::var("HARE_TEST_ROWS").map_or(30_000, |rows| rows.parse().unwrap());
    fill(&t, events).await;
    // MariaDB and MySQL also count the rows of `hare_subscription` and of temporary tables.
    let fixed = 20 * SUBSCRIPTIONS;
    let backlog = events / 50;
    let list = fixed + 10 * backlog;
    let statistics = 5 * fixed + 30 * backlog + 8 * events.min(100_000);
    let pages = [
        ("?show=events", "and 999 more", list),
        ("?show=events&state=pending", ">pending</span>", list),
        ("?show=events&state=retrying", "No matching events", list),
        ("?show=events&state=dead", ">dead letter</span>", list),
        ("?show=events&state=delivered", ">delivered</span>", list),
        ("?show=operations", "Audit log", fixed),
        ("", "subscriptions have dead letters", statistics),
        ("?show=topics", ">bulk</a>", statistics),
    ];
    assert_costs(&t, &pages).await;
    if t.backend == Backend::MariaDb {
        // The searches for pending events, retries and dead letters.
        assert_costs_with_wrong_estimates(&t, &pages[1..4]).await;
    }

    add_outage(&t).await;
    // Counts stop at 200,000 rows and samples at 20,000. The summary reads the backlog's index
    // entries once, and MariaDB and MySQL pass them again to count the dead letters.
    let counted = events.min(200_000);
    // A list reads one sample for the counts on its tabs, and one for outages.
    let list = list + 6 * 20_000;
    let pending = list + 5 * counted;
    let overview = statistics + 3 * counted + 12 * 20_000 + 2 * events;
    // MariaDB and MySQL pass the index entries of pending rows to reach the dead letters.
    let dead = match t.backend {
        Backend::Postgres => list,
        _ => list + 2 * events,
    };
    let pages = [
        ("?show=events", ">unavailable</span>", dead),
        ("?show=events&state=pending", ">unavailable</span>", pending),
        ("?show=events&state=dead", ">dead letter</span>", dead),
        ("", "connection refused", overview),
    ];
    assert_costs(&t, &pages).await;

    // A later page of dead letters does not read all of them.
    t.execute("UPDATE hare_delivery SET dead_lettered_at = created_at WHERE published_at IS NULL")
        .await;
    analyze(&t).await;
    let middle = events / 2;
    let page = format!("?show=events&state=dead&q=bulk&below={middle}");
    let selected = format!("{page}&subscription=customer");
    let pages = [&page, &selected].map(|link| (link.as_str(), ">dead letter</span>", fixed));
    assert_costs(&t, &pages).await;
    let one = t.another_pool(1).await;
    let (admin, all) = (OutboxAdmin::new(one.clone()), DeadLetterFilter::all());
    for admin in [admin.subscription("customer").await.unwrap(), admin] {
        let before = read_so_far(&one, t.backend).await;
        let page = admin
            .dead_letters()
            .list(&all, 100, Some(middle as i64))
            .await
            .unwrap();
        let read = read_so_far(&one, t.backend).await - before;
        println!("a page of the API: {read} rows");
        assert_eq!(page[0].sequence, middle as i64 + 1);
        // A page across subscriptions has room for a row in each of them.
        assert!(read < 3 * fixed as i64, "{read} rows");
    }
}
