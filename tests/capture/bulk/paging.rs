//! Keyset paging reaches every row exactly once, whatever the type of the primary key.

use std::collections::BTreeSet;

use hare_seaorm::capture::{CapturedEntity, backfill};
use hare_seaorm_tests::{Backend, TestDb, on_backends, on_every_backend};
use sea_orm::sea_query::Expr;
use sea_orm::{EntityName, EntityTrait, PrimaryKeyTrait};

macro_rules! keyed_by {
    ($module:ident, $table:tt, $key:ident $(, $($option:tt)*)?) => {
        mod $module {
            use sea_orm::entity::prelude::*;

            #[derive(Clone, Debug, PartialEq, DeriveEntityModel, hare_seaorm::ChangeCapture)]
            #[sea_orm(table_name = $table)]
            #[hare(capture(app = "paging", payload = "before_and_after", strategy = "portable"))]
            pub struct Model {
                #[sea_orm(primary_key, auto_increment = false $(, $($option)*)?)]
                pub name: $key,
                #[sea_orm(primary_key, auto_increment = false)]
                pub number: i32,
                pub note: Option<i32>,
            }

            #[derive(Copy, Clone, Debug, EnumIter, DeriveRelation)]
            pub enum Relation {}
        }
    };
}

keyed_by!(by_text, "by_text", String);
keyed_by!(by_text_child, "by_text_child", String);
keyed_by!(by_cast_text, "by_cast_text", String, select_as = "text");
keyed_by!(by_float, "by_float", f32);
keyed_by!(by_bits, "by_bits", u64);
keyed_by!(by_decimal, "by_decimal", Decimal);
keyed_by!(by_time, "by_time", DateTime);
keyed_by!(by_uuid, "by_uuid", Uuid);

/// Creates the entity's table, with `per_name` rows for each of the SQL literals in `names`.
async fn create<E: EntityName>(t: &TestDb, column_type: &str, names: &[&str], per_name: usize) {
    let table = E::default().table_name();
    t.execute(&format!("DROP TABLE IF EXISTS {table}")).await;
    let columns = format!("name {column_type} NOT NULL, number INT NOT NULL, note INT");
    t.execute(&format!(
        "CREATE TABLE {table} ({columns}, PRIMARY KEY (name, number))"
    ))
    .await;
    let rows = |name| (1..=per_name).map(move |number| format!("({name}, {number}, NULL)"));
    let rows: Vec<String> = names.iter().flat_map(rows).collect();
    t.execute(&format!("INSERT INTO {table} VALUES {}", rows.join(", ")))
        .await;
}

async fn take_keys(t: &TestDb) -> Vec<String> {
    let events = t.take_events().await;
    events
        .iter()
        .map(|event| event.payload["pk"].to_string())
        .collect()
}

/// Asserts that a backfill emits each row once, and the remaining rows when it is resumed.
async fn assert_complete<E: CapturedEntity>(t: &TestDb, column_type: &str, names: &[&str])
where
    <<E as EntityTrait>::PrimaryKey as PrimaryKeyTrait>::ValueType: Send,
{
    create::<E>(t, column_type, names, 3).await;
    // Prepared statements must not outlive the table.
    let db = t.another_pool(1).await;
    let mut checkpoints = Vec::new();
    let batched = backfill::<E>(&db).batch_size(2);
    let rows = batched
        .on_progress(|so_far| checkpoints.push(so_far.last()))
        .await;
    assert_eq!(rows.unwrap(), names.len() as u64 * 3, "{column_type}");
    let keys = take_keys(t).await;
    assert_eq!(
        BTreeSet::from_iter(&keys).len(),
        names.len() * 3,
        "{column_type}"
    );
    for (checkpoint, rest) in checkpoints.into_iter().zip((2..keys.len()).step_by(2)) {
        backfill::<E>(&db).after(checkpoint).await.unwrap();
        assert_eq!(take_keys(t).await, keys[rest..], "{column_type}");
    }
}

#[on_backends(mariadb, mysql)]
async fn enum_keys(t: TestDb) {
    assert_complete::<by_text::Entity>(&t, "ENUM('user', 'group')", &["'user'", "'group'"]).await;
    let names = ["'2'", "'b'", "'it''s, odd'", "'B'", "'1'"];
    let column_type = format!("ENUM({}) COLLATE utf8mb4_bin", names.join(", "));
    assert_complete::<by_text::Entity>(&t, &column_type, &names).await;
}

#[on_backends(mariadb, mysql)]
async fn set_keys(t: TestDb) {
    assert_complete::<by_text::Entity>(&t, "SET('z', 'a')", &["''", "'z'", "'a'", "'z,a'"]).await;
}

#[on_backends(mariadb, mysql)]
async fn a_backfill_restarts_if_no_row_has_the_enum_value_of_its_checkpoint(t: TestDb) {
    create::<by_text::Entity>(&t, "ENUM('z', 'm', 'a')", &["'z'", "'a'"], 2).await;
    let resumed = |name: &str| backfill::<by_text::Entity>(&t.db).after((name.to_owned(), 7));
    assert_eq!(resumed("z").await.unwrap(), 2);
    assert_eq!(resumed("m").await.unwrap(), 4);
}

#[on_backends(mariadb, mysql)]
async fn a_key_that_its_field_rounds_finds_its_row(t: TestDb) {
    create::<by_float::Entity>(&t, "DOUBLE", &["0.1", "0.7"], 2).await;
    let emitted = backfill::<by_float::Entity>(&t.db).batch_size(1).await;
    assert_eq!((emitted.unwrap(), t.events().await.len()), (4, 4));
}

#[on_backends(mariadb, mysql)]
async fn composite_keys_in_another_character_set(t: TestDb) {
    for charset in ["latin1", "utf8mb3"] {
        t.execute("DROP TABLE IF EXISTS by_text_child").await;
        let column_type = format!("VARCHAR(9) CHARACTER SET {charset}");
        create::<by_text::Entity>(&t, &column_type, &["'b'", "'Ä'"], 2).await;
        create::<by_text_child::Entity>(&t, &column_type, &["'b'", "'Ä'"], 2).await;
        t.execute(
            "ALTER TABLE by_text_child ADD FOREIGN KEY (name, number) \
             REFERENCES by_text (name, number) ON DELETE CASCADE",
        )
        .await;
        let update = by_text::Entity::update_many().col_expr(by_text::Column::Note, Expr::val(1));
        assert_eq!(update.exec(&t.db).await.unwrap().rows_affected, 4);
        assert_eq!(
            by_text::Entity::delete_many()
                .exec(&t.db)
                .await
                .unwrap()
                .rows_affected,
            4
        );
        assert_eq!(t.take_events().await.len(), 12);
    }
}

#[on_backends(mysql, matrix(mariadb))]
async fn a_whole_chunk_of_non_ascii_composite_keys(t: TestDb) {
    create::<by_text::Entity>(&t, "VARCHAR(9) CHARACTER SET latin1", &["'Ä'"], 5_000).await;
    assert_eq!(
        backfill::<by_text::Entity>(&t.db)
            .batch_size(5_000)
            .await
            .unwrap(),
        5_000
    );
}

#[on_backends(mariadb, mysql)]
async fn bit_and_native_uuid_keys(t: TestDb) {
    assert_complete::<by_bits::Entity>(&t, "BIT(64)", &["1", "300", "18446744073709551615"]).await;
    let uuids = [
        "'11111111-1111-1111-8111-ffffffffffff'",
        "'22222222-1111-1111-8111-000000000000'",
    ];
    // MySQL has no UUID type.
    let uuid = if t.backend == Backend::MariaDb {
        "UUID"
    } else {
        "CHAR(36)"
    };
    assert_complete::<by_text::Entity>(&t, uuid, &uuids).await;
}

#[on_backends(postgres)]
async fn citext_keys(t: TestDb) {
    t.execute("CREATE EXTENSION citext").await;
    assert_complete::<by_text::Entity>(&t, "citext COLLATE \"C\"", &["'a'", "'B'", "'c'"]).await;
}

#[on_backends(postgres)]
async fn citext_keys_outside_the_search_path(t: TestDb) {
    t.execute("CREATE SCHEMA extensions; CREATE EXTENSION citext SCHEMA extensions")
        .await;
    assert_complete::<by_cast_text::Entity>(
        &t,
        "extensions.citext COLLATE \"C\"",
        &["'a'", "'B'", "'c'"],
    )
    .await;
}

#[on_backends(postgres)]
async fn domain_keys_with_rows_that_violate_a_later_constraint(t: TestDb) {
    t.execute("CREATE EXTENSION citext").await;
    for base in ["text", "citext"] {
        t.execute(&format!(
            "CREATE DOMAIN inner_{base} AS {base}; CREATE DOMAIN code_{base} AS inner_{base}"
        ))
        .await;
        let column_type = format!("code_{base} COLLATE \"C\"");
        assert_complete::<by_text::Entity>(&t, &column_type, &["'a'", "'B'", "'c'"]).await;
        t.execute(&format!(
            "ALTER DOMAIN code_{base} ADD CHECK (length(VALUE) > 1) NOT VALID"
        ))
        .await;
        let db = t.another_pool(1).await;
        assert_eq!(
            backfill::<by_text::Entity>(&db)
                .batch_size(2)
                .await
                .unwrap(),
            9
        );
        t.take_events().await;
    }
}

#[on_backends(postgres)]
async fn a_cascade_finds_children_that_keep_or_drop_the_padding(t: TestDb) {
    create::<by_text::Entity>(&t, "CHAR(4)", &["'a'", "'ab'"], 1).await;
    create::<by_text_child::Entity>(&t, "VARCHAR(4)", &["'a'", "'ab  '"], 1).await;
    t.execute(
        "ALTER TABLE by_text_child ADD FOREIGN KEY (name, number) \
         REFERENCES by_text (name, number) ON DELETE CASCADE",
    )
    .await;
    assert_eq!(
        by_text::Entity::delete_many()
            .exec(&t.db)
            .await
            .unwrap()
            .rows_affected,
        2
    );
    assert_eq!(
        (t.count("by_text_child").await, t.take_events().await.len()),
        (0, 4)
    );
}

#[on_backends(postgres)]
async fn blank_padded_keys(t: TestDb) {
    assert_complete::<by_text::Entity>(&t, "CHAR(4)", &["'a'", "'ab'", "'abcd'"]).await;
    let deleted = by_text::Entity::delete_many().exec(&t.db).await.unwrap();
    assert_eq!((deleted.rows_affected, t.count("by_text").await), (9, 0));
}

#[on_backends(postgres)]
async fn an_update_of_more_rows_than_a_chunk_reaches_them_all(t: TestDb) {
    t.execute("CREATE EXTENSION citext").await;
    create::<by_text::Entity>(&t, "citext COLLATE \"C\"", &["'a'"], 5_002).await;
    t.execute("INSERT INTO by_text VALUES ('B', 1, NULL); ANALYZE by_text")
        .await;
    let update = by_text::Entity::update_many().col_expr(by_text::Column::Note, Expr::val(1));
    assert_eq!(update.exec(&t.db).await.unwrap().rows_affected, 5_003);
}

#[on_backends(postgres)]
async fn an_update_finds_rows_by_their_blank_padded_keys(t: TestDb) {
    create::<by_text::Entity>(&t, "CHAR(4)", &["'a'", "'abcd'"], 1).await;
    let update = by_text::Entity::update_many().col_expr(by_text::Column::Note, Expr::val(1));
    assert_eq!(update.exec(&t.db).await.unwrap().rows_affected, 2);
}

#[on_every_backend]
async fn collated_text_keys(t: TestDb) {
    let column_type = match t.backend {
        Backend::Postgres => "TEXT COLLATE \"en-x-icu\"",
        Backend::MariaDb | Backend::MySql => "VARCHAR(9) COLLATE latin1_german2_ci",
        Backend::Sqlite => "TEXT COLLATE NOCASE",
    };
    assert_complete::<by_text::Entity>(&t, column_type, &["'a'", "'Ä'", "'B'", "'_c'"]).await;
}

#[on_every_backend]
async fn number_time_and_binary_keys(t: TestDb) {
    let (float, time, uuid) = match t.backend {
        Backend::Postgres => ("REAL", "TIMESTAMP", "UUID"),
        Backend::MariaDb | Backend::MySql => ("FLOAT", "DATETIME(6)", "BINARY(16)"),
        Backend::Sqlite => ("REAL", "DATETIME", "BLOB"),
    };
    assert_complete::<by_float::Entity>(&t, float, &["-0.7", "0.1", "0.3"]).await;
    assert_complete::<by_decimal::Entity>(&t, "DECIMAL(9, 2)", &["-1.25", "9.5", "10.75"]).await;
    assert_complete::<by_time::Entity>(
        &t,
        time,
        &["'2026-03-01 08:00:00.000001'", "'2026-03-01 08:00:00.5'"],
    )
    .await;
    let prefix = if t.backend == Backend::Postgres {
        ""
    } else {
        "x"
    };
    let uuids = ["7f", "80"].map(|byte| format!("{prefix}'{}'", byte.repeat(16)));
    assert_complete::<by_uuid::Entity>(&t, uuid, &[&uuids[0], &uuids[1]]).await;
}
