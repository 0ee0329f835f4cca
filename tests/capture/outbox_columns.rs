//! `outbox_columns`: custom outbox columns that are copied from the captured row.

use hare_seaorm::capture::{CapturedChange, Extension, backfill};
use hare_seaorm::{Connection, Error};
use hare_seaorm_tests::shop::outbox::billing;
use hare_seaorm_tests::statements::Statements;
use hare_seaorm_tests::{Backend, TestDb, on_backends, on_every_backend};
use sea_orm::sea_query::{Expr, OnConflict, Query};
use sea_orm::{ConnectionTrait, EntityTrait, QueryOrder, Set, Unchanged};

macro_rules! charge {
    ($module:ident, $table:literal, $($capture:tt)*) => {
        mod $module {
            use hare_seaorm::ChangeCapture;
            use sea_orm::entity::prelude::*;

            #[derive(Clone, Debug, PartialEq, Eq, DeriveEntityModel, ChangeCapture)]
            #[sea_orm(table_name = $table)]
            #[hare(capture(
                app = "copied",
                outbox = hare_seaorm_tests::shop::outbox::billing::Entity,
                outbox_columns(origin = branch, customer_id),
                $($capture)*
            ))]
            pub struct Model {
                #[sea_orm(primary_key, auto_increment = false)]
                pub id: i32,
                pub customer_id: i32,
                pub branch: String,
            }

            #[derive(Copy, Clone, Debug, EnumIter, DeriveRelation)]
            pub enum Relation {}

            pub(super) fn new(id: i32, customer_id: i32) -> ActiveModel {
                ActiveModel {
                    id: sea_orm::Set(id),
                    customer_id: sea_orm::Set(customer_id),
                    branch: sea_orm::Set("north".to_owned()),
                }
            }
        }
    };
}

// The payload has no values, so the row is read only for the outbox's columns.
charge!(charge, "copied_charge", payload = "keys");
charge!(refund, "copied_refund", extend = super::override_origin);

/// Overrides `origin` for the refund 2, and adds nothing to the others.
async fn override_origin<C: ConnectionTrait>(
    _: &C,
    change: CapturedChange<refund::Entity>,
) -> Result<Option<Extension<billing::Entity>>, Error> {
    let extension = Extension::for_outbox::<billing::Entity>();
    Ok((change.pk() == 2).then(|| extension.set(billing::Column::Origin, "web")))
}

/// A database with the payers 7 and 8.
struct Charges;

impl Charges {
    async fn make(backend: Backend) -> TestDb {
        let t = TestDb::new(backend).await;
        t.create_outboxes().await;
        t.execute("CREATE TABLE copied_payer (id INT PRIMARY KEY)")
            .await;
        t.execute("INSERT INTO copied_payer VALUES (7), (8)").await;
        for table in ["copied_charge", "copied_refund"] {
            t.execute(&format!(
                "CREATE TABLE {table} (id INT PRIMARY KEY, customer_id INT NOT NULL, \
                 branch VARCHAR(40) NOT NULL, FOREIGN KEY (customer_id) \
                 REFERENCES copied_payer (id) ON DELETE CASCADE ON UPDATE CASCADE)"
            ))
            .await;
        }
        t
    }
}

/// Returns the end of each event's topic and its custom columns, and empties the outbox.
async fn take_columns(t: &TestDb) -> Vec<String> {
    let events = billing::Entity::find().order_by_asc(billing::Column::Sequence);
    let events = events.all(&t.db).await.unwrap();
    t.execute("DELETE FROM billing_outbox").await;
    let describe = |event: &billing::Model| {
        let operation = event.topic.rsplit('.').next().unwrap();
        let customer = event.customer_id.unwrap();
        format!("{operation} {customer} {}", event.origin)
    };
    events.iter().map(describe).collect()
}

#[on_every_backend]
async fn every_kind_of_write_fills_the_columns(t: Charges) {
    charge::new(1, 7).insert(&t.db).await.unwrap();
    let moved = charge::ActiveModel {
        id: Unchanged(1),
        branch: Set("south".to_owned()),
        ..Default::default()
    };
    moved.update(&t.db).await.unwrap();
    let all = charge::Entity::update_many().col_expr(charge::Column::CustomerId, Expr::val(8));
    all.exec(&t.db).await.unwrap();
    assert_eq!(
        take_columns(&t).await,
        ["inserted 7 north", "updated 7 south", "updated 8 south"]
    );

    let conflict = OnConflict::column(charge::Column::Id)
        .update_column(charge::Column::CustomerId)
        .to_owned();
    let upsert = charge::Entity::insert_many([charge::new(1, 7), charge::new(2, 8)]);
    upsert
        .on_conflict(conflict)
        .exec_without_returning(&t.db)
        .await
        .unwrap();
    assert_eq!(
        take_columns(&t).await,
        ["inserted 8 north", "updated 7 south"]
    );

    backfill::<charge::Entity>(&t.db).await.unwrap();
    assert_eq!(
        take_columns(&t).await,
        ["snapshot 7 south", "snapshot 8 north"]
    );

    charge::Entity::delete_by_id(1).exec(&t.db).await.unwrap();
    assert_eq!(take_columns(&t).await, ["deleted 7 south"]);
}

#[on_every_backend]
async fn a_cascade_fills_the_columns(t: Charges) {
    t.execute("DELETE FROM copied_payer WHERE id = 8").await;
    t.execute("INSERT INTO copied_charge VALUES (1, 7, 'north')")
        .await;
    let db = Connection::new(t.db.clone());
    let renumber = Query::update()
        .table("copied_payer")
        .value("id", 9)
        .to_owned();
    db.execute(&renumber).await.unwrap();
    let delete = Query::delete().from_table("copied_payer").to_owned();
    db.execute(&delete).await.unwrap();
    assert_eq!(
        take_columns(&t).await,
        ["updated 9 north", "deleted 9 north"]
    );
}

#[on_every_backend]
async fn an_extension_overrides_only_the_columns_that_it_sets(t: Charges) {
    let rows = [1, 2, 3].map(|id| refund::new(id, 7));
    refund::Entity::insert_many(rows)
        .exec_without_returning(&t.db)
        .await
        .unwrap();
    assert_eq!(
        take_columns(&t).await,
        ["inserted 7 north", "inserted 7 web", "inserted 7 north"]
    );
}

#[on_backends(postgres)]
async fn a_write_is_still_one_statement(t: Charges) {
    let mut db = t.another_pool(1).await;
    let statements = Statements::watch(&mut db);
    charge::new(1, 7).insert(&db).await.unwrap();
    let inserts: Vec<String> = statements
        .take()
        .into_iter()
        .filter(|sql| sql.contains("INSERT INTO"))
        .collect();
    assert_eq!(inserts.len(), 1, "{inserts:#?}");
    assert_eq!(take_columns(&t).await, ["inserted 7 north"]);
}
