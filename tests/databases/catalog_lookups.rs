//! On MySQL, a catalog query starts the snapshot of its transaction. A captured write therefore
//! runs such queries on a side connection.

use futures_util::future::join_all;
use hare_seaorm::capture::check_only;
use hare_seaorm::{Connection, MemoryDelivery, OutboxRelay, Transaction, is_retryable};
use hare_seaorm_tests::statements::pool_interrupted_by;
use hare_seaorm_tests::{TestDb, on_backends, start_all};
use sea_orm::{ConnectionTrait, DbBackend, Statement, TransactionTrait};

use crate::entities::entity;

entity!(cart, "cart", [], {
    #[sea_orm(primary_key, auto_increment = false)]
    pub id: i32,
});

entity!(cart_item, "cart_item", [], {
    #[sea_orm(primary_key, auto_increment = false)]
    pub id: i32,
    pub cart_id: i32,
});

/// Creates the carts 1 to 20, with one item each.
pub(crate) async fn create_carts(t: &TestDb) {
    t.execute(&format!(
        "CREATE TABLE cart (id int PRIMARY KEY); \
         CREATE TABLE cart_item (id int PRIMARY KEY, cart_id int, \
         FOREIGN KEY (cart_id) REFERENCES cart (id) ON DELETE CASCADE); \
         INSERT INTO cart SELECT n FROM {}; INSERT INTO cart_item SELECT id, id FROM cart",
        hare_seaorm_tests::numbers(20)
    ))
    .await;
}

pub(crate) async fn number(db: &impl ConnectionTrait, sql: &str) -> i64 {
    let row = db.query_one_raw(Statement::from_string(DbBackend::MySql, sql));
    row.await.unwrap().unwrap().try_get_by_index(0).unwrap()
}

/// Begins a transaction that runs `setup`, and then deletes a cart.
pub(crate) async fn delete_cart(db: &Connection, setup: &str, id: i32) -> Transaction {
    let txn = db.begin().await.unwrap();
    if !setup.is_empty() {
        txn.execute_unprepared(setup).await.unwrap();
    }
    cart::Entity::delete_by_id(id).exec(&txn).await.unwrap();
    txn
}

/// Returns the ids of the sessions in the test's database.
async fn sessions(t: &TestDb) -> Vec<u64> {
    let sql = "SELECT id FROM performance_schema.processlist WHERE db = DATABASE()";
    let ids = t.rows(sql).await.into_iter();
    Vec::from_iter(ids.map(|row| row.try_get_by_index(0).unwrap()))
}

#[on_backends(mariadb, mysql)]
async fn a_lock_protects_a_count_after_a_delete_although_the_pool_is_full(t: TestDb) {
    create_carts(&t).await;
    t.execute(
        "CREATE TABLE concert (id int PRIMARY KEY); INSERT INTO concert VALUES (1); \
         CREATE TABLE booking (id int PRIMARY KEY)",
    )
    .await;
    let db = Connection::new(t.another_pool(2).await);
    let transactions = [
        delete_cart(&db, "", 1).await,
        delete_cart(&db, "", 15).await,
    ];
    let book = async |(id, txn): (usize, Transaction)| {
        number(&txn, "SELECT id + 0 FROM concert FOR UPDATE").await;
        if number(&txn, "SELECT COUNT(*) FROM booking").await == 0 {
            let insert = format!("INSERT INTO booking VALUES ({id})");
            txn.execute_unprepared(&insert).await.unwrap();
        }
        txn.commit().await.unwrap();
    };
    join_all(transactions.into_iter().enumerate().map(book)).await;
    assert_eq!(t.count("booking").await, 1);
    assert_eq!(t.count("hare_outbox").await, 4);
}

#[on_backends(mysql)]
async fn a_delete_starts_no_snapshot_in_a_plain_transaction_of_a_known_pool(t: TestDb) {
    create_carts(&t).await;
    for id in 1..=3 {
        let pool = t.another_pool(2).await;
        match id {
            1 => drop(Connection::new(pool.clone())),
            2 => drop(check_only(&pool, |_| false).await.unwrap()),
            _ => {
                let relay = OutboxRelay::new(pool.clone(), MemoryDelivery::new());
                for relay in start_all([relay]).await {
                    relay.stop().await;
                }
            }
        }
        let txn = pool.begin().await.unwrap();
        cart::Entity::delete_by_id(id).exec(&txn).await.unwrap();
        t.execute(&format!("INSERT INTO cart VALUES (100 + {id})"))
            .await;
        let seen = number(&txn, "SELECT COUNT(*) FROM cart WHERE id > 100").await;
        assert_eq!(seen, i64::from(id));
        txn.commit().await.unwrap();
        pool.close().await.unwrap();
    }
}

#[on_backends(mysql)]
async fn deletes_share_a_side_connection_which_is_replaced_if_it_is_lost(t: TestDb) {
    create_carts(&t).await;
    let pool = t.another_pool(1).await;
    let delete = async |id| {
        let txn = delete_cart(&Connection::new(pool.clone()), "", id).await;
        t.execute(&format!("INSERT INTO cart VALUES (100 + {id})"))
            .await;
        let seen = number(&txn, "SELECT COUNT(*) FROM cart WHERE id > 100").await;
        assert_eq!(seen, i64::from(id));
        txn.commit().await.unwrap();
    };
    let side_sessions = async || {
        let sql = "SELECT t.processlist_id FROM performance_schema.threads t \
            WHERE t.processlist_db = DATABASE() AND EXISTS (SELECT 1 \
            FROM performance_schema.prepared_statements_instances p \
            WHERE p.owner_thread_id = t.thread_id AND p.sql_text LIKE '%key\\_column\\_usage%')";
        let ids = t.rows(sql).await.into_iter();
        Vec::<u64>::from_iter(ids.map(|row| row.try_get_by_index(0).unwrap()))
    };
    delete(1).await;
    let first = side_sessions().await;
    delete(2).await;
    assert_eq!((first.len(), &side_sessions().await), (1, &first));

    t.execute(&format!("KILL {}", first[0])).await;
    delete(3).await;
    assert_eq!(t.count("hare_outbox").await, 6);

    let mut second = side_sessions().await;
    second.retain(|id| *id != first[0]);
    pool.close().await.unwrap();
    hare_seaorm_tests::within(async { while sessions(&t).await.contains(&second[0]) {} }).await;
}

#[on_backends(mysql)]
async fn a_lookup_follows_the_database_and_the_settings_of_its_transaction(t: TestDb) {
    let other = t.twin().await;
    t.execute("CREATE TABLE cart (id int PRIMARY KEY)").await;
    create_carts(&other).await;
    let db = Connection::new(t.another_pool(1).await);
    let switch = format!("USE {}", other.url.rsplit('/').next().unwrap());
    for (id, setup, events) in [
        (1, &*switch, 2),
        (2, "SET foreign_key_checks = 0", 3),
        (3, "SET foreign_key_checks = 1", 5),
    ] {
        let txn = delete_cart(&db, setup, id).await;
        let insert = format!("INSERT INTO cart VALUES (100 + {id})");
        other.execute(&insert).await;
        let seen = number(&txn, "SELECT COUNT(*) FROM cart WHERE id > 100").await;
        assert_eq!(seen, i64::from(id));
        txn.commit().await.unwrap();
        assert_eq!(other.count("hare_outbox").await, events, "{setup}");
    }
}

#[on_backends(mysql)]
async fn a_delete_without_a_side_connection_needs_read_committed(t: TestDb) {
    create_carts(&t).await;
    let role = hare_seaorm_tests::role::Role::new(&t).await;
    let database = t.url.rsplit('/').next().unwrap();
    t.execute(&format!("GRANT ALL ON {database}.* TO {}", role.name))
        .await;
    let txn = Connection::new(role.db.clone()).begin().await.unwrap();
    txn.execute_unprepared(&format!("USE {database}"))
        .await
        .unwrap();
    t.execute(&format!("ALTER USER {} ACCOUNT LOCK", role.name))
        .await;
    let error = cart::Entity::delete_by_id(1).exec(&txn).await.unwrap_err();
    assert!(error.to_string().contains("locked"), "{error}");
    let read_committed = "SET SESSION transaction_isolation = 'READ-COMMITTED'";
    txn.execute_unprepared(read_committed).await.unwrap();
    cart::Entity::delete_by_id(1).exec(&txn).await.unwrap();
    txn.commit().await.unwrap();
    role.drop().await;
    assert_eq!(t.count("hare_outbox").await, 2);
}

const MIGRATIONS: [&str; 2] = [
    "ALTER TABLE cart_item ADD COLUMN note text",
    "CREATE INDEX newer ON cart_item (cart_id, id)",
];

#[on_backends(mariadb, mysql)]
async fn a_cascading_delete_follows_a_migration_of_its_children(t: TestDb) {
    create_carts(&t).await;
    let db = Connection::new(t.db.clone());
    for (id, migration) in [1, 2].into_iter().zip(MIGRATIONS) {
        // The lookup for this delete precedes the migration.
        let txn = db.begin().await.unwrap();
        t.execute("CREATE TABLE IF NOT EXISTS tally (id int PRIMARY KEY)")
            .await;
        let lookup = sea_orm::sea_query::Query::delete()
            .from_table("tally")
            .take();
        txn.execute(&lookup).await.unwrap();
        t.execute(migration).await;
        cart::Entity::delete_by_id(id).exec(&txn).await.unwrap();
        txn.commit().await.unwrap();
    }
    assert_eq!(t.count("hare_outbox").await, 4);
}

#[on_backends(mysql)]
async fn a_delete_on_a_pool_is_repeated_if_a_migration_follows_its_lookup(t: TestDb) {
    create_carts(&t).await;
    for (id, migration) in [1, 2].into_iter().zip(MIGRATIONS) {
        let db = pool_interrupted_by(&t, "key_column_usage", migration).await;
        cart::Entity::delete_by_id(id).exec(&db).await.unwrap();
    }
    assert_eq!(t.count("hare_outbox").await, 4);
}

#[on_backends(mysql)]
async fn a_delete_whose_snapshot_predates_a_migration_is_retryable(t: TestDb) {
    create_carts(&t).await;
    let txn = Connection::new(t.db.clone()).begin().await.unwrap();
    number(&txn, "SELECT COUNT(*) FROM hare_outbox").await;
    t.execute(MIGRATIONS[0]).await;
    let error = cart::Entity::delete_by_id(1).exec(&txn).await.unwrap_err();
    assert!(is_retryable(&error), "{error}");
    txn.commit().await.unwrap();
    assert_eq!(
        (t.count("cart").await, t.count("hare_outbox").await),
        (20, 0)
    );
}
