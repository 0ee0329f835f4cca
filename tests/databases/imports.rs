//! Several tasks import the same rows concurrently. Capture must not cause additional lock waits or
//! failures.

use futures_util::future::join_all;
use hare_seaorm_tests::database::until_someone_waits_for_a_lock;
use hare_seaorm_tests::{TestDb, on_backends};
use sea_orm::sea_query::OnConflict;
use sea_orm::{
    ColumnTrait, DatabaseConnection, DbErr, EntityTrait, QueryFilter, Set, TransactionTrait,
};
use uuid::Uuid;

use article::auto::{ActiveModel, Column, Entity};
use auto::{replaced, rows};

mod article {
    use crate::entities::both_strategies;

    both_strategies!("article", [name = "Article", payload = "before_and_after"], {
        #[sea_orm(primary_key, auto_increment = false)]
        pub id: Uuid,
        #[sea_orm(unique)]
        pub sku: String,
        pub title: String,
    });
}

/// An entity with an auto-increment key.
mod numbered {
    use crate::entities::both_strategies;

    both_strategies!("numbered", [name = "Numbered", payload = "before_and_after"], {
        #[sea_orm(primary_key)]
        pub id: i32,
        #[sea_orm(unique)]
        pub sku: String,
        pub title: String,
    });
}

const TASKS: usize = 8;
const ROUNDS: usize = 8;
const ROWS: usize = 50;

/// Runs `ROUNDS` rounds of `task` in each of `TASKS` concurrent tasks, and returns the errors.
async fn run_concurrently<F>(task: impl Fn(usize, usize) -> F) -> Vec<DbErr>
where
    F: Future<Output = Result<(), DbErr>>,
{
    let rounds = async |number: usize| {
        let mut failed = Vec::new();
        for round in 0..ROUNDS {
            failed.extend(task(number, round).await.err());
        }
        failed
    };
    let failed = join_all((0..TASKS).map(rounds)).await;
    failed.into_iter().flatten().collect()
}

/// Defines the captured imports for one strategy. [`plain`] is the uncaptured equivalent.
macro_rules! imports {
    ($strategy:ident) => {
        mod $strategy {
            use super::article::$strategy::{ActiveModel, Column, Entity};
            use super::*;

            pub fn rows(round: usize) -> Vec<ActiveModel> {
                let row = |number: usize| ActiveModel {
                    id: Set(Uuid::now_v7()),
                    sku: Set(format!("sku-{number:02}")),
                    title: Set(format!("title {round}")),
                };
                (0..ROWS).map(row).collect()
            }

            pub fn replaced() -> OnConflict {
                OnConflict::column(Column::Sku)
                    .update_column(Column::Title)
                    .to_owned()
            }

            pub async fn captured(db: &DatabaseConnection, round: usize) -> Result<(), DbErr> {
                let import = Entity::insert_many(rows(round)).on_conflict(replaced());
                import.exec_without_returning(db).await.map(drop)
            }

            /// Upserts a single row, which may or may not exist.
            pub async fn one(
                db: &DatabaseConnection,
                task: usize,
                round: usize,
            ) -> Result<(), DbErr> {
                let mut row = rows(round).swap_remove((task * 7 + round * 11) % ROWS);
                row.sku = Set(format!("{}-{}", row.sku.unwrap(), round % 2));
                Entity::insert(row)
                    .on_conflict(replaced())
                    .exec_without_returning(db)
                    .await
                    .map(drop)
            }
        }
    };
}

imports!(auto);
imports!(portable);

async fn plain(db: &DatabaseConnection, round: usize) -> Result<(), DbErr> {
    let import = sea_orm::Insert::many(rows(round)).on_conflict(replaced());
    import.exec_without_returning(db).await.map(drop)
}

/// Upserts five rows one by one in a transaction.
async fn in_a_transaction(db: &DatabaseConnection, round: usize) -> Result<(), DbErr> {
    let txn = db.begin().await?;
    for row in rows(round).into_iter().take(5) {
        Entity::insert(row)
            .on_conflict(replaced())
            .exec_without_returning(&txn)
            .await?;
    }
    txn.commit().await
}

async fn update_one(db: &DatabaseConnection, task: usize, round: usize) -> Result<(), DbErr> {
    let sku = format!("sku-{:02}", (task * 7 + round) % ROWS);
    let Some(row) = Entity::find().filter(Column::Sku.eq(sku)).one(db).await? else {
        return Ok(());
    };
    let changed = ActiveModel {
        id: Set(row.id),
        title: Set("one".to_owned()),
        ..Default::default()
    };
    changed.update(db).await.map(drop)
}

async fn create_articles(t: &TestDb) {
    t.create_table(article::auto::Entity).await;
}

async fn check_history(t: &TestDb) {
    let stored = article::auto::Entity::find().all(&t.db).await.unwrap();
    check_history_of(
        t,
        stored
            .into_iter()
            .map(|row| (format!("\"{}\"", row.id), row.title)),
    )
    .await;
}

/// Asserts that each event's before image matches the previous event's after image, and that each
/// row's last event matches the stored row. `stored` yields each row's key as JSON, and its title.
async fn check_history_of(t: &TestDb, stored: impl ExactSizeIterator<Item = (String, String)>) {
    let mut titles = std::collections::HashMap::new();
    for event in t.take_events().await {
        let (before, after) = (&event.payload["before"], &event.payload["after"]);
        let key = event.payload["pk"].to_string();
        let known = titles.insert(key.clone(), after["title"].clone());
        assert_eq!(
            known.unwrap_or_default(),
            before["title"],
            "{key}: {}",
            event.text
        );
    }
    assert_eq!(titles.len(), stored.len());
    for (key, title) in stored {
        assert_eq!(titles[&key], title.as_str());
    }
}

#[on_backends(postgres, postgres18, mariadb, mysql)]
async fn imports_of_the_same_rows_never_deadlock(t: TestDb) {
    create_articles(&t).await;
    let failed = run_concurrently(|_, round| plain(&t.db, round)).await;
    assert_eq!(failed.len(), 0, "SeaORM itself: {:?}", failed.first());
    t.execute("DELETE FROM article").await;
    let failed = run_concurrently(|_, round| auto::captured(&t.db, round)).await;
    assert_eq!(failed.len(), 0, "{:?}", failed.first());
    check_history(&t).await;
    t.execute("DELETE FROM article").await;
    let failed = run_concurrently(|_, round| portable::captured(&t.db, round)).await;
    assert_eq!(failed.len(), 0, "{:?}", failed.first());
    check_history(&t).await;
}

#[on_backends(postgres, postgres18, mariadb, mysql)]
async fn concurrent_upserts_of_new_and_existing_rows_do_not_deadlock(t: TestDb) {
    create_articles(&t).await;
    let failed = run_concurrently(|task, round| auto::one(&t.db, task, round)).await;
    assert_eq!(failed.len(), 0, "{:?}", failed.first());
    let failed = run_concurrently(|task, round| portable::one(&t.db, task, round)).await;
    assert_eq!(failed.len(), 0, "{:?}", failed.first());
    let failed = run_concurrently(|_, round| in_a_transaction(&t.db, round)).await;
    assert_eq!(failed.len(), 0, "{:?}", failed.first());
    check_history(&t).await;
}

#[on_backends(postgres, postgres18, mariadb, mysql)]
async fn concurrent_imports_and_updates_of_the_same_rows_do_not_deadlock(t: TestDb) {
    create_articles(&t).await;
    auto::captured(&t.db, 0).await.unwrap();
    let failed = run_concurrently(|task, round| {
        let db = &t.db;
        async move {
            match task % 4 {
                0 | 1 => auto::captured(db, round).await,
                _ => update_one(db, task, round).await,
            }
        }
    })
    .await;
    assert_eq!(failed.len(), 0, "{:?}", failed.first());
    check_history(&t).await;
}

// When an upsert assigns the generated key of a row, MariaDB numbers the following rows as if they
// came after that row.
#[on_backends(postgres, mariadb, mysql)]
async fn an_import_does_not_confuse_its_new_rows_with_concurrent_inserts(t: TestDb) {
    use numbered::auto::{ActiveModel, Column, Entity};
    let row = |sku: &str, title: &str| ActiveModel {
        sku: Set(sku.to_owned()),
        title: Set(title.to_owned()),
        ..Default::default()
    };
    t.create_table(Entity).await;
    for on_conflict in [
        OnConflict::column(Column::Sku)
            .update_column(Column::Title)
            .to_owned(),
        OnConflict::column(Column::Sku)
            .do_nothing_on([Column::Id])
            .to_owned(),
    ] {
        let first = t.begin().await.unwrap();
        Entity::insert(row("first", "never"))
            .exec_without_returning(&first)
            .await
            .unwrap();
        let rows = ["first", "known", "last"].map(|sku| row(sku, "imported"));
        let import = Entity::insert_many(rows).on_conflict(on_conflict);
        let meanwhile = async {
            until_someone_waits_for_a_lock(&t).await;
            let rows = ["known", "other"].map(|sku| row(sku, "theirs"));
            Entity::insert_many(rows)
                .exec_without_returning(&t.db)
                .await
                .unwrap();
            first.rollback().await.unwrap();
        };
        let (imported, ()) = tokio::join!(import.exec_without_returning(&t.db), meanwhile);
        imported.unwrap();
        let mut stored = Entity::find().all(&t.db).await.unwrap();
        stored.sort_by(|one, other| one.sku.cmp(&other.sku));
        let skus: Vec<_> = stored.iter().map(|row| &*row.sku).collect();
        assert_eq!(skus, ["first", "known", "last", "other"]);
        assert_eq!(stored[3].title, "theirs");
        check_history_of(
            &t,
            stored
                .into_iter()
                .map(|row| (row.id.to_string(), row.title)),
        )
        .await;
        // Deleted rows remain until they are purged, and are locked together with the adjacent
        // gaps.
        t.execute("TRUNCATE TABLE numbered").await;
    }
}

#[on_backends(mariadb, mysql)]
async fn a_generated_key_may_equal_the_explicit_key_of_a_later_row_in_the_import(t: TestDb) {
    use numbered::auto::{ActiveModel, Column, Entity};
    let row = |sku: &str| ActiveModel {
        sku: Set(sku.to_owned()),
        title: Set(sku.to_owned()),
        ..Default::default()
    };
    t.create_table(Entity).await;
    let known = Entity::insert(row("known"))
        .exec(&t.db)
        .await
        .unwrap()
        .last_insert_id;
    let named = ActiveModel {
        id: Set(known + 1),
        ..row("known")
    };
    let skips = OnConflict::column(Column::Sku)
        .do_nothing_on([Column::Id])
        .to_owned();
    let import = Entity::insert_many([row("new"), named]).on_conflict(skips);
    import.exec_without_returning(&t.db).await.unwrap();
    let stored = Entity::find().all(&t.db).await.unwrap();
    let ids_and_skus: Vec<(i32, &str)> = stored.iter().map(|row| (row.id, &*row.sku)).collect();
    assert_eq!(ids_and_skus, [(known, "known"), (known + 1, "new")]);
    check_history_of(
        &t,
        stored
            .into_iter()
            .map(|row| (row.id.to_string(), row.title)),
    )
    .await;
}
