//! Runs random programs with plain SeaORM, and again with capture, a relay, subscriptions and
//! retention. Every step that succeeded must succeed again, and leave the same rows.
//!
//! `HARE_TEST_PROGRAMS` sets the number of programs per database, and `HARE_TEST_SEED` the seed of
//! the first.

use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use futures_util::future::join_all;
use hare_seaorm::relay::Retention;
use hare_seaorm::{Connection, MemoryDelivery, OutboxRelay, Start, Subscription};
use hare_seaorm_tests::waiting::eventually;
use hare_seaorm_tests::{TestDb, on_every_backend};
use rand::rngs::StdRng;
use rand::seq::IndexedRandom;
use rand::{RngExt, SeedableRng};
use sea_orm::sea_query::{Expr, ExprTrait, OnConflict};
use sea_orm::{
    ActiveModelTrait, ColumnTrait, ConnectionTrait, DatabaseConnection, DbErr, EntityTrait,
    QueryFilter, QueryOrder, Set, TransactionSession, TransactionTrait,
};

use crate::fixture::{Club, member, plain_member, plain_tag, plain_team, tag, team};

#[derive(Debug, Clone, Copy)]
enum Action {
    InsertTeam,
    InsertMembers,
    ReadThenUpdate,
    UpdateMany,
    LockTeam,
    ChangeKey,
    UpsertTeam,
    UpsertTag,
    InsertOrSkip,
    DeleteMember,
    DeleteTeam,
    DeleteTag,
}

/// An action, a team id and a member id or other number.
type Call = (Action, i32, i32);

#[derive(Debug)]
enum Step {
    OnPool(Call),
    /// A transaction that reads first. Its calls `nested` run in a savepoint.
    Transaction {
        calls: Vec<Call>,
        nested: Vec<Call>,
        commits: bool,
    },
}

fn random_calls(random: &mut StdRng, count: std::ops::Range<usize>) -> Vec<Call> {
    use Action::*;
    let actions = [
        InsertTeam,
        InsertMembers,
        InsertMembers,
        ReadThenUpdate,
        UpdateMany,
        LockTeam,
        ChangeKey,
        UpsertTeam,
        UpsertTag,
        InsertOrSkip,
        DeleteMember,
        DeleteTeam,
        DeleteTag,
    ];
    (0..random.random_range(count))
        .map(|_| {
            let action = *actions.choose(random).unwrap();
            (action, random.random_range(1..4), random.random_range(1..9))
        })
        .collect()
}

fn random_step(random: &mut StdRng) -> Step {
    if random.random_bool(0.4) {
        return Step::OnPool(random_calls(random, 1..2)[0]);
    }
    Step::Transaction {
        calls: random_calls(random, 1..3),
        nested: random_calls(random, 0..2),
        commits: random.random_bool(0.8),
    }
}

/// Defines a function that runs a call. The call sites are the same with and without capture.
macro_rules! application {
    ($name:ident, $team:ident, $member:ident, $tag:ident) => {
        async fn $name(db: &impl ConnectionTrait, call: Call) -> Result<(), DbErr> {
            let (action, id, number) = call;
            let team = $team::ActiveModel {
                id: Set(id),
                score: Set(number),
            };
            let update_team = $team::Entity::update_many().filter($team::Column::Id.eq(id));
            match action {
                Action::InsertTeam => team.insert(db).await.map(drop),
                Action::InsertMembers => {
                    let members = [(number, None), (number + 10, Some("a".to_owned()))];
                    let members = members.map(|(member, tag)| $member::ActiveModel {
                        id: Set(member),
                        team_id: Set(id),
                        tag: Set(tag),
                        score: Set(0),
                    });
                    let insert = $member::Entity::insert_many(members);
                    insert.exec(db).await.map(drop)
                }
                Action::ReadThenUpdate => match $team::Entity::find_by_id(id).one(db).await? {
                    Some(_) => team.update(db).await.map(drop),
                    None => Ok(()),
                },
                Action::UpdateMany => {
                    let score = Expr::col("score").add(number);
                    let update = $member::Entity::update_many().col_expr("score", score);
                    update.exec(db).await.map(drop)
                }
                Action::LockTeam => {
                    let update = update_team.col_expr("id", Expr::col("id"));
                    update.exec(db).await.map(drop)
                }
                Action::ChangeKey => {
                    let update = update_team.col_expr("id", Expr::val(number));
                    update.exec(db).await.map(drop)
                }
                Action::UpsertTeam => {
                    let mut on_conflict = OnConflict::column("id");
                    on_conflict.update_columns(["id", "score"]);
                    let upsert = $team::Entity::insert(team).on_conflict(on_conflict);
                    upsert.exec(db).await.map(drop)
                }
                Action::UpsertTag => {
                    let tag = $tag::ActiveModel {
                        name: Set("a".to_owned()),
                        score: Set(number),
                    };
                    let mut on_conflict = OnConflict::column("name");
                    on_conflict.update_columns(["name", "score"]);
                    let upsert = $tag::Entity::insert(tag).on_conflict(on_conflict);
                    upsert.exec_without_returning(db).await.map(drop)
                }
                Action::InsertOrSkip => {
                    let insert = $team::Entity::insert(team).on_conflict_do_nothing();
                    insert.exec(db).await.map(drop)
                }
                Action::DeleteMember => {
                    let delete = $member::Entity::delete_by_id(number);
                    delete.exec(db).await.map(drop)
                }
                Action::DeleteTeam => team.delete(db).await.map(drop),
                Action::DeleteTag => $tag::Entity::delete_many().exec(db).await.map(drop),
            }
        }
    };
}

application!(call_plain, plain_team, plain_member, plain_tag);
application!(call_captured, team, member, tag);

#[derive(Clone, Copy)]
enum Entities {
    Plain,
    Captured,
}

impl Entities {
    async fn call(self, db: &impl ConnectionTrait, calls: &[Call]) -> Result<(), DbErr> {
        for &call in calls {
            match self {
                Self::Plain => Box::pin(call_plain(db, call)).await?,
                Self::Captured => Box::pin(call_captured(db, call)).await?,
            }
        }
        Ok(())
    }

    async fn step<C>(self, db: &C, step: &Step) -> Result<(), DbErr>
    where
        C: ConnectionTrait + TransactionTrait,
    {
        let (calls, nested, commits) = match step {
            Step::OnPool(call) => return self.call(db, &[*call]).await,
            Step::Transaction {
                calls,
                nested,
                commits,
            } => (calls, nested, *commits),
        };
        let transaction = db.begin().await?;
        let result = async {
            team::Entity::find().all(&transaction).await?;
            self.call(&transaction, calls).await?;
            let savepoint = transaction.begin().await?;
            self.call(&savepoint, nested).await?;
            savepoint.commit().await
        }
        .await;
        if commits && result.is_ok() {
            return transaction.commit().await;
        }
        transaction.rollback().await.and(result)
    }

    /// Runs the steps beside concurrent readers, and returns the result of each.
    async fn run<C>(self, db: &C, steps: &[Step], readers: usize) -> Vec<Result<(), DbErr>>
    where
        C: ConnectionTrait + TransactionTrait,
    {
        let is_done = AtomicBool::new(false);
        let readers = join_all((0..readers).map(|_| async {
            while !is_done.load(Ordering::Relaxed) {
                rows(db).await;
            }
        }));
        let writer = async {
            let mut results = Vec::new();
            for step in steps {
                results.push(self.step(db, step).await);
            }
            is_done.store(true, Ordering::Relaxed);
            results
        };
        tokio::join!(writer, readers).0
    }
}

async fn rows(
    db: &impl ConnectionTrait,
) -> (Vec<team::Model>, Vec<member::Model>, Vec<tag::Model>) {
    let teams = team::Entity::find().order_by_asc(team::Column::Id);
    let members = member::Entity::find().order_by_asc(member::Column::Id);
    (
        teams.all(db).await.unwrap(),
        members.all(db).await.unwrap(),
        tag::Entity::find().all(db).await.unwrap(),
    )
}

async fn check_program(t: &TestDb, db: &DatabaseConnection, relay: &OutboxRelay, seed: u64) {
    let mut random = StdRng::seed_from_u64(seed);
    let mut steps = Vec::from_iter((0..25).map(|_| random_step(&mut random)));
    // Not random, so that the two default programs both have readers.
    let readers = usize::try_from(seed % 3).unwrap();

    Club::reset(t).await;
    let mut results = Entities::Plain.run(db, &steps, readers).await.into_iter();
    // A step that violates a constraint changes nothing.
    steps.retain(|_| results.next().unwrap().is_ok());
    assert!(steps.len() >= 5, "seed {seed}: too few steps succeed");
    let expected = rows(db).await;

    Club::reset(t).await;
    let running = relay.start().await.unwrap();
    let results = if seed.is_multiple_of(2) {
        let db = Connection::new(db.clone());
        Entities::Captured.run(&db, &steps, readers).await
    } else {
        Entities::Captured.run(db, &steps, readers).await
    };
    for (step, result) in steps.iter().zip(results) {
        assert_eq!(result, Ok(()), "HARE_TEST_SEED={seed}: {step:?}");
    }
    assert_eq!(rows(db).await, expected, "HARE_TEST_SEED={seed}");
    for queue in ["hare_outbox", "hare_delivery"] {
        let pending = format!("{queue} WHERE published_at IS NULL");
        eventually(async || t.count(&pending).await == 0).await;
    }
    running.stop().await;
}

async fn check_programs(
    t: &TestDb,
    relay: impl FnOnce(DatabaseConnection, MemoryDelivery) -> OutboxRelay,
) {
    let number = |name, default| std::env::var(name).map_or(default, |text| text.parse().unwrap());
    let (first, count): (u64, u64) = (number("HARE_TEST_SEED", 1), number("HARE_TEST_PROGRAMS", 2));
    let db = t.another_pool(4).await;
    let delivery = MemoryDelivery::new();
    let relay = relay(db.clone(), delivery.clone())
        .retention(Retention::new().published(Duration::ZERO))
        .retry_base(Duration::ZERO)
        .poll_interval(Duration::from_millis(10));
    let mut deliveries = 0;
    for seed in first..first + count {
        delivery.fail_next(1);
        check_program(t, &db, &relay, seed).await;
        deliveries += delivery.take().len();
    }
    assert!(deliveries > 0);
    println!("{:?}: {count} programs, {deliveries} deliveries", t.backend);
}

#[on_every_backend]
async fn programs_still_succeed_beside_a_relay(t: Club) {
    check_programs(&t, OutboxRelay::new).await;
}

#[on_every_backend]
async fn programs_still_succeed_beside_subscriptions(t: Club) {
    check_programs(&t, |db, delivery| {
        let limited = Subscription::new("limited", delivery.clone());
        OutboxRelay::with_subscriptions(db)
            .subscribe(limited.rate_limit(1_000, Duration::from_secs(1)))
            .subscribe(Subscription::new("backfill", delivery).start_at(Start::Backfill))
    })
    .await;
}
