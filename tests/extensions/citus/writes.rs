//! Captured writes, backfills and undo on distributed and reference tables.

use futures_util::future::try_join_all;
use hare_seaorm::capture::{ContextHeaders, backfill, with_context};
use hare_seaorm::{Connection, history};
use hare_seaorm_tests::statements::{Statements, pool_interrupted_by};
use sea_orm::sea_query::{Expr, ExprTrait, OnConflict, Query};
use sea_orm::{
    ActiveModelTrait, ColumnTrait, ConnectionTrait, QueryFilter, QueryTrait, TransactionTrait,
};

use super::Citus;
use crate::entities::{COLUMNS, brief, label, line, note, region, row, sale, set_text, upsert};
use crate::{assert_mirrored, assert_refused};

fn request(name: &str) -> ContextHeaders {
    ContextHeaders::new().header("request", name).unwrap()
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "run by `scripts/soak citus`"]
async fn updates_and_deletes_span_shards() {
    let t = Citus::start().await;
    t.insert_sales(1..=20, 1..=2).await;
    // The first write finds out about Citus, without harm to the caller's transaction.
    let txn = t.db.begin().await.unwrap();
    row!(sale, 1, 3, "new").insert(&txn).await.unwrap();
    let updated = set_text!(sale, "all").exec(&txn).await.unwrap();
    assert_eq!(updated.rows_affected, 41);
    txn.commit().await.unwrap();

    let listed = set_text!(sale, "listed").filter(sale::Column::Tenant.is_in(1..=9));
    let listed = listed
        .filter(sale::Column::Id.eq(2))
        .exec_with_returning(&t.db)
        .await;
    assert_eq!(listed.unwrap().len(), 9);
    let none = set_text!(sale, "none").filter(sale::Column::Id.eq(9));
    assert_eq!(none.exec(&t.db).await.unwrap().rows_affected, 0);
    let delete = sale::Entity::delete_many().filter(sale::Column::Text.eq("listed"));
    assert_eq!(delete.exec(&t.db).await.unwrap().rows_affected, 9);
    assert_eq!(assert_mirrored(&t, "sale").await, 41 + 41 + 9 + 9);
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "run by `scripts/soak citus`"]
async fn large_writes_are_locked_by_shard_and_written_in_chunks() {
    let t = Citus::start().await;
    t.insert_sales(1..=300, 1..=1).await;
    t.insert_sales(301..=301, 1..=5_200).await;
    let update = set_text!(sale, "all").filter(sale::Column::Tenant.is_in(2..=301));
    assert_eq!(update.exec(&t.db).await.unwrap().rows_affected, 5_499);
    let deleted = sale::Entity::delete_many().exec(&t.db).await.unwrap();
    assert_eq!(deleted.rows_affected, 5_500);
    assert_eq!(assert_mirrored(&t, "sale").await, 16_499);
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "run by `scripts/soak citus`"]
async fn an_update_by_key_does_not_search_for_its_shard() {
    let t = Citus::start().await;
    t.insert_sales(1..=1, 1..=1).await;
    let mut db = t.another_pool(1).await;
    let statements = Statements::watch(&mut db);
    row!(sale, 1, 1, "a").update(&db).await.unwrap();
    let sql = statements.take().concat();
    assert!(!sql.contains("hare_values"), "{sql}");
    assert_eq!(sql.matches("(SELECT FALSE)").count(), 1, "{sql}");
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "run by `scripts/soak citus`"]
async fn a_table_without_an_assignable_column_can_be_locked() {
    let t = Citus::start().await;
    t.execute(
        "CREATE TABLE account (tenant bigint GENERATED ALWAYS AS IDENTITY PRIMARY KEY); \
         SELECT create_distributed_table('account', 'tenant')",
    )
    .await;
    t.execute("INSERT INTO account DEFAULT VALUES").await;
    t.execute("ALTER TABLE sale ADD FOREIGN KEY (tenant) REFERENCES account ON DELETE CASCADE")
        .await;
    t.insert_sales(1..=1, 1..=2).await;
    let delete = Query::delete().from_table("account").take();
    let db = Connection::new(t.db.clone());
    db.execute(&delete).await.unwrap();
    assert_eq!(assert_mirrored(&t, "sale").await, 4);
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "run by `scripts/soak citus`"]
async fn an_entity_may_omit_the_distribution_column_from_its_key() {
    let t = Citus::start().await;
    t.distribute("note", "").await;
    for id in 1..=3 {
        row!(note, id.into(), id, "new")
            .insert(&t.db)
            .await
            .unwrap();
    }
    let txn = t.db.begin().await.unwrap();
    ActiveModelTrait::delete(row!(note, 1, 1, ""), &txn)
        .await
        .unwrap();
    txn.commit().await.unwrap();
    let mut model = row!(note, 2, 2, "changed");
    model.not_set(note::Column::Tenant);
    model.update(&t.db).await.unwrap();
    assert_eq!(assert_mirrored(&t, "note").await, 5);
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "run by `scripts/soak citus`"]
async fn distribution_values_stay_text_and_are_bound_if_possible() {
    let t = Citus::start().await;
    let texts = ["it's", "back\\slash", "$1 ?", "line\nbreak", "", "secret"];
    // The cast from text to a domain is not immutable.
    t.execute("CREATE DOMAIN wrapped AS text").await;
    for (column_type, is_bound) in [("text", true), ("wrapped", false)] {
        t.execute(&format!(
            "DROP TABLE sale; \
             CREATE TABLE sale (tenant bigint, id int, parent int, text {column_type}); \
             SELECT create_distributed_table('sale', 'text')"
        ))
        .await;
        let mut db = t.another_pool(1).await;
        let statements = Statements::watch(&mut db);
        let rows = (1..).zip(texts).map(|(id, text)| row!(sale, 1, id, text));
        sale::Entity::insert_many(rows).exec(&db).await.unwrap();
        let update = sale::Entity::update_many().col_expr(sale::Column::Parent, Expr::val(1));
        assert_eq!(update.exec(&db).await.unwrap().rows_affected, 6);
        assert_eq!(assert_mirrored(&t, "sale").await, 12);
        assert_eq!(statements.take().concat().contains("secret"), !is_bound);
        t.take_events().await;
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "run by `scripts/soak citus`"]
async fn upserts_have_exact_operations_and_images() {
    let t = Citus::start().await;
    t.insert_sales(1..=5, 1..=1).await;
    let rows = (3..=8).map(|tenant| row!(sale, tenant, 1, "upserted"));
    let returned = upsert!(sale, rows)
        .exec_with_returning(&t.db)
        .await
        .unwrap();
    assert_eq!(returned.len(), 6);
    assert_eq!(assert_mirrored(&t, "sale").await, 11);

    t.take_events().await;
    t.distribute("brief", "").await;
    for tenants in [1..=1, 1..=2] {
        let rows = tenants.map(|tenant| row!(brief, tenant, 1, "a"));
        upsert!(brief, rows).exec(&t.db).await.unwrap();
    }
    let events = t.events().await;
    let operations = Vec::from_iter(events.iter().map(|event| event.operation()));
    assert_eq!(operations, ["insert", "insert", "update"]);
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "run by `scripts/soak citus`"]
async fn an_upsert_reads_a_row_that_is_inserted_between_its_runs() {
    let t = Citus::start().await;
    t.insert_sales(1..=1, 1..=1).await;
    let insert = "INSERT INTO sale VALUES (2, 1, NULL, 'concurrent')";
    let db = pool_interrupted_by(&t, "FOR NO KEY UPDATE", insert).await;
    t.take_events().await;
    let rows = (1..=2).map(|tenant| row!(sale, tenant, 1, "upserted"));
    upsert!(sale, rows).exec(&db).await.unwrap();
    let events = t.events().await;
    let mut before = Vec::from_iter(events.iter().map(|event| &event.payload["before"]["text"]));
    before.sort_by_key(ToString::to_string);
    assert_eq!(before, ["concurrent", "new"]);
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "run by `scripts/soak citus`"]
async fn concurrent_writes_keep_the_order_of_each_row() {
    let t = Citus::start().await;
    let writers = (0..4).map(|writer| {
        let db = t.db.clone();
        tokio::spawn(async move {
            for round in 0..15 {
                let text = format!("{writer}.{round}");
                let rows = (1..=6).map(|tenant| row!(sale, tenant, round / 3, text));
                upsert!(sale, rows).exec(&db).await.unwrap();
                set_text!(sale, &text).exec(&db).await.unwrap();
            }
        })
    });
    try_join_all(writers).await.unwrap();
    assert!(assert_mirrored(&t, "sale").await > 720);
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "run by `scripts/soak citus`"]
async fn deletes_cascade_between_colocated_tables() {
    let t = Citus::start().await;
    t.distribute_child("line", "sale").await;
    t.distribute_child("parcel", "sale").await;
    t.distribute_child("label", "parcel").await;
    t.insert_sales(1..=150, 1..=2).await;
    t.execute("INSERT INTO parcel SELECT tenant, id, id, text FROM sale")
        .await;
    let children = (1..=150).flat_map(|tenant| [(tenant, 1), (tenant, 2)]);
    let lines = children
        .clone()
        .map(|(tenant, id)| row!(line, tenant, id, "", Some(id)));
    line::Entity::insert_many(lines).exec(&t.db).await.unwrap();
    let labels = children.map(|(tenant, id)| row!(label, tenant, id, "", Some(id)));
    label::Entity::insert_many(labels)
        .exec(&t.db)
        .await
        .unwrap();

    sale::Entity::delete_by_id((1, 1))
        .exec(&t.db)
        .await
        .unwrap();
    let few = sale::Entity::delete_many().filter(sale::Column::Tenant.lte(5));
    few.exec(&t.db).await.unwrap();
    let mut parcels = Query::delete();
    parcels
        .from_table("parcel")
        .and_where(Expr::col("tenant").lte(9));
    Connection::new(t.db.clone())
        .execute(&parcels)
        .await
        .unwrap();
    let many = sale::Entity::delete_many().filter(sale::Column::Id.eq(1));
    many.exec(&t.db).await.unwrap();
    assert_eq!(assert_mirrored(&t, "sale").await, 300 + 155);
    assert_eq!(assert_mirrored(&t, "line").await, 300 + 155);
    assert_eq!(assert_mirrored(&t, "label").await, 300 + 159);
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "run by `scripts/soak citus`"]
async fn a_reference_table_is_captured_but_does_not_cascade_to_shards() {
    let t = Citus::start().await;
    t.execute(&format!(
        "CREATE TABLE region ({COLUMNS}, PRIMARY KEY (id), UNIQUE (tenant, id), UNIQUE (tenant)); \
         SELECT create_reference_table('region')"
    ))
    .await;
    t.distribute(
        "line",
        ", FOREIGN KEY (tenant) REFERENCES region (tenant) ON DELETE CASCADE",
    )
    .await;
    row!(region, 1, 1, "new").insert(&t.db).await.unwrap();
    row!(line, 1, 1, "new").insert(&t.db).await.unwrap();
    let delete = region::Entity::delete_by_id(1).exec(&t.db).await;
    assert_refused(
        delete,
        &["`public.region` to `public.line`", "Citus", "RESTRICT"],
    );

    let rows = [
        row!(region, 1, 1, "upserted"),
        row!(region, 2, 2, "upserted"),
    ];
    upsert!(region, rows).exec(&t.db).await.unwrap();
    set_text!(region, "all").exec(&t.db).await.unwrap();
    t.execute("ALTER TABLE line DROP CONSTRAINT line_tenant_fkey")
        .await;
    region::Entity::delete_by_id(1).exec(&t.db).await.unwrap();
    assert_eq!(assert_mirrored(&t, "region").await, 6);
    assert_eq!(assert_mirrored(&t, "line").await, 1);
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "run by `scripts/soak citus`"]
async fn what_citus_cannot_do_is_refused_with_a_fix() {
    let t = Citus::start().await;
    t.insert_sales(1..=9, 1..=1).await;
    t.execute("CREATE UNIQUE INDEX ON sale (tenant, text)")
        .await;
    t.execute(&format!(
        "CREATE TABLE line ({COLUMNS}, PRIMARY KEY (tenant, id)) PARTITION BY RANGE (id); \
         CREATE TABLE first_lines PARTITION OF line DEFAULT; \
         SELECT create_distributed_table('line', 'tenant')"
    ))
    .await;
    let partitioned = upsert!(line, [row!(line, 1, 1, "a")]).exec(&t.db).await;
    assert_refused(
        partitioned,
        &["partitioned", "Citus", "on_conflict_do_nothing"],
    );

    let new_key = OnConflict::columns([sale::Column::Tenant, sale::Column::Text])
        .update_column(sale::Column::Id)
        .to_owned();
    let new_key = sale::Entity::insert(row!(sale, 1, 2, "new")).on_conflict(new_key);
    assert_refused(
        new_key.exec(&t.db).await,
        &["on Citus", "primary key column `id`"],
    );

    let mut limited = set_text!(sale, "limited");
    QueryTrait::query(&mut limited).limit(1);
    assert_refused(limited.exec(&t.db).await, &["LIMIT", "Citus distributes"]);

    t.execute(
        "SET citus.shard_replication_factor = 2; \
               CREATE TABLE label (LIKE sale); \
               SELECT create_distributed_table('label', 'tenant'); \
               INSERT INTO label SELECT * FROM sale",
    )
    .await;
    assert_refused(
        set_text!(label, "a").exec(&t.db).await,
        &["Citus", "replicated"],
    );
    assert_eq!(assert_mirrored(&t, "sale").await, 9);
    assert_eq!(
        t.count("line").await + t.count("label WHERE text = 'a'").await,
        0
    );
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "run by `scripts/soak citus`"]
async fn a_backfill_emits_every_row_once() {
    let t = Citus::start().await;
    t.execute("INSERT INTO sale SELECT n % 400, n, NULL, 'old' FROM generate_series(1, 900) n")
        .await;
    backfill::<sale::Entity>(&t.db)
        .batch_size(500)
        .await
        .unwrap();
    assert_eq!(assert_mirrored(&t, "sale").await, 900);
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "run by `scripts/soak citus`"]
async fn history_and_undo_span_shards() {
    let t = Citus::start().await;
    t.distribute_child("line", "sale").await;
    t.insert_sales(1..=9, 1..=2).await;
    let lines = (1..=9).map(|tenant| row!(line, tenant, 1, "new", Some(1)));
    line::Entity::insert_many(lines).exec(&t.db).await.unwrap();
    // Writes to one shard leave it to the undo to find out about Citus.
    with_context(request("updates"), async {
        for tenant in 1..=9 {
            row!(sale, tenant, 2, "wrong").update(&t.db).await.unwrap();
        }
    })
    .await;
    let changes = history::with_header("request", "updates", &t.db)
        .await
        .unwrap();
    history::undo(&changes, &t.db).await.unwrap();

    with_context(request("deletes"), async {
        t.insert_sales(1..=9, 3..=3).await;
        let delete = sale::Entity::delete_many().filter(sale::Column::Id.eq(1));
        delete.exec(&t.db).await.unwrap();
    })
    .await;
    let changes = history::with_header("request", "deletes", &t.db)
        .await
        .unwrap();
    history::undo(&changes, &t.db).await.unwrap();

    assert_eq!(t.count("sale WHERE text = 'new' AND id < 3").await, 18);
    assert_eq!(assert_mirrored(&t, "sale").await, 18 + 18 + 36);
    assert_eq!(assert_mirrored(&t, "line").await, 27);
    let history = history::of_id::<sale::Entity>((4, 2), &t.db).await.unwrap();
    assert_eq!(history.changes.len(), 3);
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "run by `scripts/soak citus`"]
async fn tables_in_a_distributed_schema_can_share_the_coordinators_outbox() {
    let mut t = Citus::start().await;
    t.execute(&format!(
        "DROP TABLE sale; CREATE SCHEMA tenant; \
         CREATE TABLE tenant.sale ({COLUMNS}, PRIMARY KEY (tenant, id)); \
         CREATE TABLE tenant.line ({COLUMNS}, PRIMARY KEY (tenant, id), \
           FOREIGN KEY (tenant, parent) REFERENCES tenant.sale ON DELETE CASCADE)"
    ))
    .await;
    t.distribute_schema("tenant").await;

    t.insert_sales(1..=3, 1..=1).await;
    row!(line, 1, 1, "new", Some(1))
        .insert(&t.db)
        .await
        .unwrap();
    let rows = (3..=4).map(|tenant| row!(sale, tenant, 1, "upserted"));
    upsert!(sale, rows).exec(&t.db).await.unwrap();
    set_text!(sale, "all").exec(&t.db).await.unwrap();
    sale::Entity::delete_many().exec(&t.db).await.unwrap();
    assert_eq!(assert_mirrored(&t, "sale").await, 13);
    assert_eq!(assert_mirrored(&t, "line").await, 2);
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "run by `scripts/soak citus`"]
async fn a_cascade_from_a_reference_table_is_refused_although_citus_accepts_its_locks() {
    let t = Citus::start().await;
    t.execute(&format!(
        "CREATE TABLE region ({COLUMNS}, PRIMARY KEY (id), UNIQUE (tenant)); \
         SELECT create_reference_table('region')"
    ))
    .await;
    let key = ", FOREIGN KEY (tenant) REFERENCES region (tenant) ON DELETE CASCADE";
    t.distribute("parcel", key).await;
    t.distribute_child("label", "parcel").await;
    row!(region, 1, 1, "new").insert(&t.db).await.unwrap();
    let delete = region::Entity::delete_by_id(1).exec(&t.db).await;
    assert_refused(delete, &["`public.region` to `public.parcel`"]);
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "run by `scripts/soak citus`"]
async fn a_generic_delete_in_a_plain_transaction_finds_that_it_has_no_children() {
    let t = Citus::start().await;
    t.distribute_child("line", "sale").await;
    t.insert_sales(1..=1, 1..=1).await;
    let txn = t.db.begin().await.unwrap();
    let deleted = ActiveModelTrait::delete(row!(sale, 1, 1, ""), &txn).await;
    deleted.unwrap();
    txn.commit().await.unwrap();
    assert_eq!(assert_mirrored(&t, "sale").await, 2);
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "run by `scripts/soak citus`"]
async fn a_table_that_is_no_longer_distributed_gets_the_usual_statements() {
    let t = Citus::start().await;
    t.insert_sales(1..=9, 1..=1).await;
    set_text!(sale, "distributed").exec(&t.db).await.unwrap();
    t.execute("SELECT undistribute_table('sale')").await;
    let mut db = t.another_pool(1).await;
    let statements = Statements::watch(&mut db);
    set_text!(sale, "local").exec(&db).await.unwrap();
    let upsert = upsert!(sale, [row!(sale, 1, 1, "upserted")]);
    upsert.exec(&db).await.unwrap();
    let sql = statements.take().concat();
    assert!(
        !sql.contains("hare_values") && !sql.contains("xmax"),
        "{sql}"
    );
    assert_eq!(assert_mirrored(&t, "sale").await, 28);
}
