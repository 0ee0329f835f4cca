//! The pages of a paged read concatenate to the unbounded result, and report the same gaps.

use std::time::Duration;

use chrono::{TimeDelta, Utc};
use hare_seaorm::capture::CapturedEntity;
use hare_seaorm::history::{self, Change, Cursor, HistoryPage, PageOptions};
use hare_seaorm::{Error, OutboxMessage, outbox};
use hare_seaorm_tests::statements::{Statements, pool_interrupted_by};
use hare_seaorm_tests::subscriptions::admin;
use hare_seaorm_tests::{Backend, TestDb, on_backends, on_every_backend};
use sea_orm::prelude::DateTimeUtc;
use sea_orm::sea_query::Expr;
use sea_orm::{ColumnTrait, DatabaseConnection, EntityTrait, PrimaryKeyTrait, QueryFilter, Set};

use crate::entities::*;
use crate::library::in_request;

const MOMENT: TimeDelta = TimeDelta::microseconds(1);

type IdOf<E> = <<E as EntityTrait>::PrimaryKey as PrimaryKeyTrait>::ValueType;

/// An entity whose events are stored in both tables.
mod page {
    use hare_seaorm::ChangeCapture;
    use sea_orm::entity::prelude::*;

    #[derive(Clone, Debug, PartialEq, Eq, DeriveEntityModel, ChangeCapture)]
    #[sea_orm(table_name = "paging_page")]
    #[hare(capture(app = "paging", payload = "before_and_after", history))]
    #[hare(capture(ordering_key_may_change))]
    pub struct Model {
        #[sea_orm(primary_key, auto_increment = false)]
        pub id: i32,
        pub body: String,
    }

    #[derive(Copy, Clone, Debug, EnumIter, DeriveRelation)]
    pub enum Relation {}
}

/// A database with the tables of `item`, `post` and `page`.
struct Tables;

impl Tables {
    async fn make(backend: Backend) -> TestDb {
        let t = Items::make(backend).await;
        t.create_table(post::Entity).await;
        let text = if backend.is_mysql_family() {
            "LONGTEXT"
        } else {
            "TEXT"
        };
        t.execute(&format!(
            "CREATE TABLE paging_page (id INT PRIMARY KEY, body {text} NOT NULL)"
        ))
        .await;
        t
    }
}

async fn add_page(t: &TestDb, id: i32, bytes: usize) {
    let new = page::ActiveModel {
        id: Set(id),
        body: Set("x".repeat(bytes)),
    };
    new.insert(&t.db).await.unwrap();
}

/// Inserts an item, and updates it until it has this many changes.
async fn write_item(t: &TestDb, id: i32, changes: i32) -> item::Model {
    let row = add_item(&t.db, id, 1).await;
    for pos in 2..=changes {
        move_item(&t.db, id, pos).await;
    }
    row
}

async fn change_key(t: &TestDb, from: i32, to: i32) {
    let update = item::Entity::update_many()
        .col_expr(item::Column::Id, Expr::val(to))
        .filter(item::Column::Id.eq(from));
    update.exec(&t.db).await.unwrap();
}

/// Deletes the events that match `condition` with a relay's cleanup, which raises the horizon.
async fn clean_up(t: &TestDb, condition: &str) {
    t.execute(&format!(
        "UPDATE hare_outbox SET published_at = '2020-01-01 00:00:00.000000' WHERE {condition}"
    ))
    .await;
    let admin = admin(t);
    admin
        .cleanup_published(Duration::from_hours(1))
        .await
        .unwrap();
}

/// Returns every public field of each change as text.
fn describe<'c>(changes: impl IntoIterator<Item = &'c Change>) -> Vec<String> {
    let text_of = |change: &Change| {
        let images = [&change.before, &change.after].map(|image| image.as_ref());
        let images = images.map(|image| image.map(|image| image.as_str()));
        let (pk, headers) = (change.pk.as_str(), change.headers.as_str());
        format!("{change:?} {pk} {images:?} {headers}")
    };
    changes.into_iter().map(text_of).collect()
}

/// Converts a cursor to text and back, as a web application does between two requests.
fn through_text(cursor: &Cursor) -> Cursor {
    cursor.to_string().parse().unwrap()
}

async fn row_pages<E: CapturedEntity>(
    db: &DatabaseConnection,
    id: impl Into<IdOf<E>> + Clone,
    options: PageOptions,
) -> Result<Vec<HistoryPage<E>>, Error> {
    let (mut pages, mut cursor) = (Vec::new(), None::<Cursor>);
    loop {
        let options = options.clone().after(cursor);
        let page = history::of_id_paged::<E>(id.clone(), options, db).await?;
        cursor = page.next.as_ref().map(through_text);
        pages.push(page);
        if cursor.is_none() {
            return Ok(pages);
        }
    }
}

async fn header_pages(t: &TestDb, request: &str, options: PageOptions) -> Vec<Vec<Change>> {
    let (mut pages, mut cursor) = (Vec::new(), None::<Cursor>);
    loop {
        let options = options.clone().after(cursor);
        let page = history::with_header_paged("request", request, options, &t.db);
        let page = page.await.unwrap();
        cursor = page.next.as_ref().map(through_text);
        pages.push(page.changes);
        if cursor.is_none() {
            return pages;
        }
    }
}

/// Compares the pages of a row's history with the unbounded read: the changes, `known_since`, and
/// `at` around each change. Returns the first difference.
pub(crate) async fn compare_with_unbounded<E: CapturedEntity>(
    db: &DatabaseConnection,
    id: impl Into<IdOf<E>> + Clone,
    limit: usize,
) -> Result<(), String> {
    let started_at = Utc::now();
    let whole = history::of_id::<E>(id.clone(), db).await;
    let whole = whole.map_err(|error| format!("{error:?}"))?;
    let pages = row_pages::<E>(db, id, PageOptions::new(limit)).await;
    let pages = pages.map_err(|error| format!("{error:?}"))?;
    let compare = |what: &str, paged: String, unbounded: String| {
        if paged == unbounded {
            return Ok(());
        }
        Err(format!(
            "{what} differs with pages of {limit}\npaged: {paged}\nunbounded: {unbounded}"
        ))
    };

    let paged: Vec<_> = pages.iter().map(|page| describe(&page.changes)).collect();
    let mut expected: Vec<_> = whole.changes.chunks(limit).map(describe).collect();
    if expected.is_empty() {
        expected.push(Vec::new());
    }
    compare("`changes`", format!("{paged:#?}"), format!("{expected:#?}"))?;

    // `known_since` can be the time of loading, which differs between the reads.
    let since = |since: Option<DateTimeUtc>| format!("{:?}", since.map(|at| at.min(started_at)));
    let paged = pages.last().and_then(HistoryPage::known_since);
    compare("`known_since`", since(paged), since(whole.known_since()))?;

    let around_changes = times(&whole.changes)
        .into_iter()
        .flat_map(|time| [time - MOMENT, time, time + MOMENT])
        .filter(|time| *time < started_at);
    for time in around_changes.chain([started_at, Utc::now()]) {
        let covering = pages.iter().filter(|page| page.covers(time));
        let paged: Vec<_> = covering.map(|page| page.at(time).ok()).collect();
        let expected = [whole.at(time).ok()];
        let what = format!("the row at {time}");
        compare(&what, format!("{paged:?}"), format!("{expected:?}"))?;
    }
    Ok(())
}

async fn assert_same_history(t: &TestDb, id: i32, limits: &[usize]) {
    for &limit in limits {
        let compared = compare_with_unbounded::<item::Entity>(&t.db, id, limit).await;
        compared.unwrap_or_else(|difference| panic!("item {id}: {difference}"));
    }
}

async fn item_page(t: &TestDb, id: i32, options: PageOptions) -> HistoryPage<item::Entity> {
    let page = history::of_id_paged::<item::Entity>(id, options, &t.db).await;
    page.unwrap()
}

#[track_caller]
fn assert_invalid(error: &Error, text: &str) {
    let is_invalid = matches!(error, Error::Validation { .. });
    assert!(is_invalid && error.to_string().contains(text), "{error:?}");
}

#[on_backends(postgres, mariadb, sqlite, matrix(mysql))]
async fn the_pages_of_a_row_concatenate_to_its_history(t: Tables) {
    let row = write_item(&t, 1, 18).await;
    write_item(&t, 2, 2).await;
    // A custom event with the row's ordering key is not a change.
    let custom = OutboxMessage::new("cases.mail", &1)
        .unwrap()
        .ordering_key("cases.Item:1");
    outbox::enqueue(&t.db, custom).await.unwrap();
    item::Entity::delete_by_id(1).exec(&t.db).await.unwrap();
    add_item(&t.db, 1, 7).await;

    assert_same_history(&t, 1, &[7, 19, 20, usize::MAX]).await;
    assert_same_history(&t, 2, &[1]).await;
    assert_same_history(&t, 3, &[1]).await;
    let first = history::of_paged(&row, PageOptions::new(2), &t.db)
        .await
        .unwrap();
    assert_eq!(
        describe(&first.changes),
        describe(&item_history(&t.db, 1).await.changes[..2])
    );
    assert_invalid(&first.at(Utc::now()).unwrap_err(), "outside this page");
}

#[on_backends(postgres, mariadb, sqlite, matrix(mysql))]
async fn pages_follow_changes_of_the_primary_key(t: Tables) {
    // Key 1 has an earlier and a later owner, and the row returns to key 2.
    add_item(&t.db, 1, 9).await;
    item::Entity::delete_by_id(1).exec(&t.db).await.unwrap();
    write_item(&t, 1, 2).await;
    change_key(&t, 1, 2).await;
    add_item(&t.db, 1, 8).await;
    change_key(&t, 2, 3).await;
    move_item(&t.db, 3, 3).await;
    change_key(&t, 3, 2).await;

    assert_eq!(item_history(&t.db, 2).await.changes.len(), 6);
    assert_same_history(&t, 2, &[1, 4]).await;
    assert_same_history(&t, 1, &[2]).await;
    assert_same_history(&t, 3, &[2]).await;
}

#[on_backends(postgres, mariadb, sqlite, matrix(mysql))]
async fn pages_report_gaps_and_deleted_events(t: Tables) {
    write_item(&t, 1, 4).await;
    t.execute("UPDATE cases_item SET pos = 7").await;
    move_item(&t.db, 1, 5).await;
    t.execute("UPDATE cases_item SET pos = 8").await;
    assert_same_history(&t, 1, &[1, 2]).await;
    // The gap is between the first page and the second.
    let first = item_page(&t, 1, PageOptions::new(4)).await;
    let in_gap = first.changes[3].occurred_at + MOMENT;
    assert_unsupported(&first.at(in_gap).unwrap_err(), "incomplete");

    let third = t.outbox().await[2].sequence;
    clean_up(&t, &format!("sequence = {third}")).await;
    assert!(
        item_page(&t, 1, PageOptions::new(1))
            .await
            .known_since()
            .is_some()
    );
    assert_same_history(&t, 1, &[1, 3]).await;
}

#[on_backends(postgres, mariadb, sqlite, matrix(mysql))]
async fn a_cleanup_between_two_pages_is_reported(t: Tables) {
    write_item(&t, 1, 4).await;
    let written = times(&item_history(&t.db, 1).await.changes);
    let first = item_page(&t, 1, PageOptions::new(2)).await;
    assert_eq!(first.known_since(), None);

    let third = t.outbox().await[2].sequence;
    clean_up(&t, &format!("sequence <= {third}")).await;
    let second = item_page(&t, 1, PageOptions::new(2).after(first.next)).await;
    assert_eq!(times(&second.changes), [written[3]]);
    assert!(second.known_since().is_some());
    assert_eq!(
        second.known_since(),
        item_history(&t.db, 1).await.known_since()
    );
}

#[on_backends(postgres, mariadb, sqlite, matrix(mysql))]
async fn a_page_reads_the_horizon_after_its_own_events(t: Tables) {
    write_item(&t, 1, 3).await;
    let first = item_page(&t, 1, PageOptions::new(1)).await;
    let mut db = t.another_pool(1).await;
    let statements = Statements::watch(&mut db);
    let options = PageOptions::new(1).after(first.next);
    history::of_id_paged::<item::Entity>(1, options, &db)
        .await
        .unwrap();

    let statements = statements.take();
    let last_events = statements
        .iter()
        .rposition(|sql| sql.contains("o.payload"))
        .unwrap();
    let horizon = statements
        .iter()
        .position(|sql| sql.contains("hare_horizon"))
        .unwrap();
    assert!(last_events < horizon, "{statements:#?}");
}

#[on_backends(postgres, mariadb, sqlite, matrix(mysql))]
async fn an_event_that_is_deleted_during_a_read_does_not_end_it(t: Tables) {
    for id in 1..=3 {
        in_request("one", add_post(&t.db, id, 1)).await;
    }
    // The first statement that measures payloads lists the first event of `hare_history`.
    let delete = "DELETE FROM hare_history WHERE ordering_key = 'cases.Post:1'";
    let db = pool_interrupted_by(&t, "payload_bytes", delete).await;
    let page = history::with_header_paged("request", "one", PageOptions::new(9), &db).await;
    let remaining = changes_of(&t.db, "one").await;
    assert_eq!(remaining.len(), 2);
    assert_eq!(describe(&page.unwrap().changes), describe(&remaining));
}

#[on_every_backend]
async fn a_history_can_be_erased_page_by_page(t: Tables) {
    write_item(&t, 1, 2).await;
    change_key(&t, 1, 2).await;
    move_item(&t.db, 2, 3).await;
    deliver(&t.db).await;
    let after_first = item_page(&t, 2, PageOptions::new(1)).await.next;

    let mut cursor = None::<Cursor>;
    for _ in 0..4 {
        let page = item_page(&t, 2, PageOptions::new(1).after(cursor)).await;
        history::erase(&page.changes, &t.db).await.unwrap();
        cursor = page.next;
    }
    assert_eq!(cursor, None);
    let stored = payloads(&t, "hare_outbox").await;
    assert!(
        stored
            .iter()
            .all(|(_, payload)| !payload.contains("private")),
        "{stored:?}"
    );

    // The erased key change no longer shows the old key, which this cursor needs.
    let options = PageOptions::new(1).after(after_first);
    let stale = history::of_id_paged::<item::Entity>(2, options, &t.db).await;
    assert_unsupported(&stale.unwrap_err(), "start again");
}

#[on_every_backend]
async fn the_pages_of_a_header_concatenate_across_tables(t: Tables) {
    for id in 1..=3 {
        in_request("one", async {
            add_item(&t.db, id, 1).await;
            add_post(&t.db, id, 1).await;
            add_page(&t, id, 1).await;
            outbox::enqueue(&t.db, OutboxMessage::new("cases.mail", &1).unwrap())
                .await
                .unwrap();
        })
        .await;
        in_request("two", move_item(&t.db, id, 2)).await;
    }
    let many = (4..=23).map(|id| item::ActiveModel {
        id: Set(id),
        pos: Set(1),
        note: Set(None),
    });
    in_request("one", async {
        item::Entity::insert_many(many)
            .exec_without_returning(&t.db)
            .await
            .unwrap();
    })
    .await;

    let whole = changes_of(&t.db, "one").await;
    assert_eq!(whole.len(), 29);
    for limit in [4, 29, usize::MAX] {
        let pages = header_pages(&t, "one", PageOptions::new(limit)).await;
        let paged: Vec<_> = pages.iter().map(describe).collect();
        let expected: Vec<_> = whole.chunks(limit).map(describe).collect();
        assert_eq!(paged, expected, "pages of {limit}");
    }
    let pages = header_pages(&t, "nobody", PageOptions::new(1)).await;
    assert!(pages.len() == 1 && pages[0].is_empty());
}

#[on_every_backend]
async fn a_page_ends_at_the_memory_budget_and_an_oversized_change_is_alone(t: Tables) {
    let options = PageOptions::new(100).memory_budget(25_000);
    for (id, bytes) in (1..).zip([1, 1, 10_000, 10_000, 10_000, 30_000, 1]) {
        in_request("one", add_page(&t, id, bytes)).await;
    }
    let pages = header_pages(&t, "one", options.clone()).await;
    assert_eq!(pages.iter().map(Vec::len).collect::<Vec<_>>(), [4, 1, 1, 1]);
    assert_eq!(
        describe(&pages.concat()),
        describe(&changes_of(&t.db, "one").await)
    );

    // The delete and the second insert each have an image of the row.
    page::Entity::delete_by_id(3).exec(&t.db).await.unwrap();
    add_page(&t, 3, 10_000).await;
    let pages = row_pages::<page::Entity>(&t.db, 3, options).await.unwrap();
    assert_eq!(
        pages
            .iter()
            .map(|page| page.changes.len())
            .collect::<Vec<_>>(),
        [2, 1]
    );
}

#[on_backends(postgres, mysql, sqlite, matrix(mariadb))]
async fn invalid_limits_and_cursors_are_rejected(t: Tables) {
    in_request("one", write_item(&t, 1, 2)).await;
    in_request("two", write_item(&t, 2, 2)).await;
    let by_row = async |id: i32, options: PageOptions| {
        history::of_id_paged::<item::Entity>(id, options, &t.db).await
    };
    let by_header = async |request: &str, options: PageOptions| {
        history::with_header_paged("request", request, options, &t.db).await
    };
    let one = || PageOptions::new(1);
    for (options, text) in [
        (PageOptions::new(0), "limit"),
        (one().memory_budget(0), "budget"),
    ] {
        assert_invalid(&by_row(1, options.clone()).await.unwrap_err(), text);
        assert_invalid(&by_header("one", options).await.unwrap_err(), text);
    }

    let of_row = by_row(1, one()).await.unwrap().next.unwrap();
    let of_header = by_header("one", one()).await.unwrap().next.unwrap();
    for cursor in [of_row, of_header] {
        let json = serde_json::to_value(&cursor).unwrap();
        assert_eq!(json, cursor.to_string().as_str());
        assert_eq!(serde_json::from_value::<Cursor>(json).unwrap(), cursor);
        let options = one().after(cursor);
        assert_invalid(
            &by_row(2, options.clone()).await.unwrap_err(),
            "another row or header",
        );
        assert_invalid(
            &by_header("two", options).await.unwrap_err(),
            "another row or header",
        );
    }
    for text in ["", "not a cursor", "e30"] {
        assert_invalid(&text.parse::<Cursor>().unwrap_err(), "malformed");
    }
}

#[expect(dead_code, reason = "only compiled: the futures must be `Send`")]
fn is_send(t: &TestDb, row: &item::Model) -> impl Send {
    async move {
        let options = || PageOptions::new(1);
        history::of_paged(row, options(), &t.db).await.unwrap();
        history::of_id_paged::<item::Entity>(1, options(), &t.db)
            .await
            .unwrap();
        history::with_header_paged("user", &17, options(), &t.db)
            .await
            .unwrap();
    }
}
