//! An application's connection wrappers work without unsafe code.
#![forbid(unsafe_code)]

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use hare_seaorm::connection::{ConnectionWrapper, register_wrapper};
use hare_seaorm_tests::on_backends;
use sea_orm::{
    ActiveModelTrait, ConnectionTrait, DatabaseConnection, DatabaseTransaction, DbBackend, DbErr,
    ExecResult, QueryResult, Statement, TransactionTrait,
};

use crate::fixture::{Club, new_team, take_topics, team};

#[derive(ConnectionWrapper)]
enum Either<'a> {
    Pool(Arc<DatabaseConnection>),
    Transaction { inner: &'a DatabaseTransaction },
}

#[derive(ConnectionWrapper)]
#[expect(dead_code, reason = "the derive only has to compile")]
enum Recursive<'a, 'b> {
    Primary(&'a DatabaseConnection),
    Replica(&'b DatabaseConnection),
    Nested(Box<Self>),
}

/// Counts its calls. `KIND` makes types that are registered separately.
#[derive(ConnectionWrapper)]
struct Counted<C, const KIND: u8 = 0> {
    calls: AtomicUsize,
    #[hare(connection)]
    inner: C,
}

fn counted<const KIND: u8>(inner: Either<'_>) -> Counted<Either<'_>, KIND> {
    Counted {
        calls: AtomicUsize::new(0),
        inner,
    }
}

macro_rules! forward {
    ($wrapper:ident.$method:ident($argument:ident)) => {{
        $wrapper.calls.fetch_add(1, Ordering::Relaxed);
        match &$wrapper.inner {
            Either::Pool(pool) => pool.$method($argument).await,
            Either::Transaction { inner } => inner.$method($argument).await,
        }
    }};
}

#[async_trait::async_trait]
impl<const KIND: u8> ConnectionTrait for Counted<Either<'_>, KIND> {
    fn get_database_backend(&self) -> DbBackend {
        match &self.inner {
            Either::Pool(pool) => pool.get_database_backend(),
            Either::Transaction { inner } => inner.get_database_backend(),
        }
    }
    async fn execute_raw(&self, statement: Statement) -> Result<ExecResult, DbErr> {
        forward!(self.execute_raw(statement))
    }
    async fn execute_unprepared(&self, sql: &str) -> Result<ExecResult, DbErr> {
        forward!(self.execute_unprepared(sql))
    }
    async fn query_one_raw(&self, statement: Statement) -> Result<Option<QueryResult>, DbErr> {
        forward!(self.query_one_raw(statement))
    }
    async fn query_all_raw(&self, statement: Statement) -> Result<Vec<QueryResult>, DbErr> {
        forward!(self.query_all_raw(statement))
    }
}

#[on_backends(postgres, mariadb, sqlite, matrix(mysql))]
async fn the_refusal_names_the_safe_registration(t: Club) {
    let pool = counted::<1>(Either::Pool(Arc::new(t.db.clone())));
    let error = new_team(2, 0).insert(&pool).await.unwrap_err().to_string();
    assert!(
        error.contains("ConnectionWrapper") && error.contains("register_wrapper"),
        "{error}"
    );
}

#[on_backends(postgres, mariadb, sqlite, matrix(mysql))]
async fn a_wrapper_is_captured_as_the_connection_that_it_holds(t: Club) {
    register_wrapper::<Counted<Either<'_>>>();
    let pool = counted::<0>(Either::Pool(Arc::new(t.db.clone())));
    team::Entity::delete_by_id(1).exec(&pool).await.unwrap();
    assert_eq!(
        take_topics(&t).await,
        ["club.member.deleted", "club.team.deleted"]
    );

    let plain = t.db.begin().await.unwrap();
    let wrapper = counted::<0>(Either::Transaction { inner: &plain });
    new_team(1, 0).insert(&wrapper).await.unwrap();
    assert!(wrapper.calls.into_inner() > 0);
    plain.rollback().await.unwrap();
    assert_eq!(t.events().await, []);

    let capturing = hare_seaorm::begin(&t.db).await.unwrap();
    let wrapper = counted::<0>(Either::Transaction {
        inner: capturing.plain(),
    });
    ActiveModelTrait::insert(new_team(1, 0), &wrapper)
        .await
        .unwrap();
    new_team(1, 1).update(&wrapper).await.unwrap();
    capturing.commit().await.unwrap();
    assert_eq!(
        take_topics(&t).await,
        ["club.team.inserted", "club.team.updated"]
    );
}
