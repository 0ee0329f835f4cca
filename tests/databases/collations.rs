//! A cascade emits events for exactly the rows that the foreign key matches, whatever their
//! spelling.

use hare_seaorm_tests::{TestDb, on_backends};
use sea_orm::sea_query::Expr;
use sea_orm::{ConnectionTrait, EntityTrait, QueryOrder};

use crate::entities::entity;

entity!(label, "collated_label", [name = "CollatedLabel", ordering_key_may_change], {
    #[sea_orm(primary_key, auto_increment = false)]
    pub code: String,
});

entity!(sticker, "collated_sticker", [name = "CollatedSticker"], {
    #[sea_orm(primary_key, auto_increment = false)]
    pub id: i32,
});

entity!(badge, "collated_badge", [name = "CollatedBadge", payload = "before_and_after"], {
    #[sea_orm(primary_key, auto_increment = false)]
    pub id: i32,
    pub code: String,
});

// SeaORM reads a `citext` outside the `search_path` only through a cast.
entity!(cast_label, "collated_cast_label", [name = "CollatedCastLabel"], {
    #[sea_orm(primary_key, auto_increment = false, select_as = "text")]
    pub code: String,
});

/// Runs [`assert_cascade`] with the label's code as its primary key, and stickers for `a`, `A` and
/// `b`.
async fn assert_deleted(t: &TestDb, [parent, child]: [&str; 2], labels: &str, expected: &[i64]) {
    let parent = format!("{parent} PRIMARY KEY");
    let stickers = "(1, 'a'), (2, 'A'), (3, 'b')";
    assert_cascade(t, [&parent, child], [labels, stickers], expected).await;
}

/// Creates labels and three stickers. Deletes the label `a`, and asserts that the events name the
/// stickers that are gone. Then does the same through an uncaptured parent.
async fn assert_cascade(
    t: &TestDb,
    [parent, child]: [&str; 2],
    [labels, stickers]: [&str; 2],
    expected: &[i64],
) {
    let captured = if parent.starts_with("extensions.") {
        "collated_cast_label"
    } else {
        "collated_label"
    };
    for table in [captured, "uncaptured_label"] {
        t.execute(&format!("CREATE TABLE {table} (code {parent})"))
            .await;
        t.execute(&format!(
            "CREATE TABLE collated_sticker (id INTEGER PRIMARY KEY, code {child} NOT NULL, \
             FOREIGN KEY (code) REFERENCES {table} (code) ON DELETE CASCADE)"
        ))
        .await;
        t.execute(&format!("INSERT INTO {table} VALUES {labels}"))
            .await;
        t.execute(&format!("INSERT INTO collated_sticker VALUES {stickers}"))
            .await;
        if table == "collated_label" {
            label::Entity::delete_by_id("a").exec(&t.db).await.unwrap();
        } else {
            let mut delete = sea_orm::sea_query::Query::delete();
            delete.from_table(table).and_where(Expr::cust("code = 'a'"));
            hare_seaorm::Connection::new(t.db.clone())
                .execute(&delete)
                .await
                .unwrap();
        }
        let events = t.take_events().await;
        let stickers = events
            .iter()
            .filter(|event| event.topic == "shop.collatedsticker.deleted");
        let mut deleted: Vec<_> = stickers
            .map(|event| event.payload["pk"].as_i64().unwrap())
            .collect();
        deleted.sort_unstable();
        assert_eq!(deleted, expected, "{table}: {parent}, {child}");
        let left = sticker::Entity::find().all(&t.db).await.unwrap();
        assert_eq!(left.len(), 3 - expected.len(), "{table}: {parent}, {child}");
        t.execute("DROP TABLE collated_sticker").await;
        t.execute(&format!("DROP TABLE {table}")).await;
    }
}

const TWO_LABELS: &str = "('a'), ('b')";
const PADDED_ROWS: [&str; 2] = [TWO_LABELS, "(1, 'a'), (2, 'a '), (3, 'a   ')"];

#[on_backends(postgres)]
async fn citext_matches_any_case(t: TestDb) {
    t.execute("CREATE EXTENSION citext").await;
    assert_deleted(&t, ["citext"; 2], TWO_LABELS, &[1, 2]).await;
}

#[on_backends(postgres)]
async fn citext_outside_the_search_path_matches_any_case(t: TestDb) {
    t.execute("CREATE SCHEMA extensions; CREATE EXTENSION citext SCHEMA extensions")
        .await;
    assert_deleted(&t, ["extensions.citext"; 2], TWO_LABELS, &[1, 2]).await;
}

#[on_backends(postgres)]
async fn a_nondeterministic_collation_of_the_parent_decides(t: TestDb) {
    t.execute(
        "CREATE COLLATION any_case (provider = icu, locale = 'und-u-ks-level2', \
         deterministic = false)",
    )
    .await;
    // From version 18 on, both columns must have the collation.
    let child = if t.is_postgres_from(18).await {
        "text COLLATE any_case"
    } else {
        "text"
    };
    assert_deleted(&t, ["text COLLATE any_case", child], TWO_LABELS, &[1, 2]).await;
}

#[on_backends(mariadb, mysql)]
async fn a_case_insensitive_collation_matches_any_case(t: TestDb) {
    assert_deleted(
        &t,
        ["varchar(10) CHARACTER SET utf8mb4 COLLATE utf8mb4_general_ci"; 2],
        TWO_LABELS,
        &[1, 2],
    )
    .await;
}

// MySQL 9.6 abandons this update at the second badge, which already has the new spelling.
#[on_backends(mariadb, mysql)]
async fn a_change_of_case_emits_the_stored_spellings(t: TestDb) {
    let code = "code varchar(10) CHARACTER SET utf8mb4 COLLATE utf8mb4_general_ci";
    for sql in [
        &format!("CREATE TABLE collated_label ({code} PRIMARY KEY)"),
        &format!(
            "CREATE TABLE collated_badge (id int PRIMARY KEY, {code} NOT NULL, \
             FOREIGN KEY (code) REFERENCES collated_label (code) ON UPDATE CASCADE)"
        ),
        "INSERT INTO collated_label VALUES ('a')",
        "INSERT INTO collated_badge VALUES (1, 'a'), (2, 'A'), (3, 'a')",
    ] {
        t.execute(sql).await;
    }
    let update = label::Entity::update_many().col_expr(label::Column::Code, Expr::val("A"));
    update.exec(&t.db).await.unwrap();

    let mut replayed_label = "a";
    let mut replayed_badges = ["a", "A", "a"];
    let events = t.events().await;
    for event in &events {
        assert_eq!(event.operation(), "update");
        let key = &event.payload["pk"];
        match key.as_u64() {
            Some(id) => {
                let code = &mut replayed_badges[id as usize - 1];
                assert_eq!(event.payload["before"]["code"], *code);
                *code = event.payload["after"]["code"].as_str().unwrap();
            }
            None => replayed_label = key.as_str().unwrap(),
        }
    }
    let label = label::Entity::find().one(&t.db).await.unwrap().unwrap();
    assert_eq!(replayed_label, label.code);
    let badges = badge::Entity::find().order_by_asc(badge::Column::Id);
    let badges = badges.all(&t.db).await.unwrap();
    let stored: Vec<_> = badges.iter().map(|badge| &badge.code).collect();
    assert_eq!(stored, replayed_badges);

    let version = t.rows("SELECT VERSION()").await;
    let expected = match version[0].try_get_by_index::<String>(0).unwrap().as_str() {
        "9.6.0" => ("a", ["A", "A", "a"]),
        _ => ("A", ["A"; 3]),
    };
    assert_eq!((replayed_label, replayed_badges), expected);
}

#[on_backends(sqlite)]
async fn the_collation_of_the_parent_decides(t: TestDb) {
    assert_deleted(&t, ["text COLLATE NOCASE", "text"], TWO_LABELS, &[1, 2]).await;
    assert_deleted(
        &t,
        ["text", "text COLLATE NOCASE"],
        "('a'), ('A'), ('b')",
        &[1],
    )
    .await;
}

#[on_backends(sqlite)]
async fn an_index_with_another_collation_is_ignored(t: TestDb) {
    let rows = [TWO_LABELS, "(1, 'a'), (2, 'A'), (3, 'b')"];
    for parent in [
        "text COLLATE NOCASE PRIMARY KEY, UNIQUE (code COLLATE BINARY)",
        "text COLLATE 'nocase' CHECK (code COLLATE RTRIM <> ''), \
         UNIQUE (code COLLATE BINARY), UNIQUE (code)",
    ] {
        assert_cascade(&t, [parent, "text"], rows, &[1, 2]).await;
    }
}

#[on_backends(postgres, postgres18)]
async fn a_reference_to_a_char_key_ignores_padding(t: TestDb) {
    for child in ["varchar(9)", "text", "char(6)"] {
        assert_cascade(&t, ["char(4) PRIMARY KEY", child], PADDED_ROWS, &[1, 2, 3]).await;
    }
}

#[on_backends(postgres)]
async fn a_reference_to_a_char_domain_ignores_padding(t: TestDb) {
    t.execute("CREATE DOMAIN code AS char(4)").await;
    assert_cascade(&t, ["code PRIMARY KEY", "text"], PADDED_ROWS, &[1, 2, 3]).await;
}

#[on_backends(postgres)]
async fn a_char_reference_to_a_varchar_key_does_not_match_a_padded_key(t: TestDb) {
    t.execute(
        "CREATE TABLE uncaptured_label (code varchar(4) PRIMARY KEY); \
         CREATE TABLE collated_sticker (id int PRIMARY KEY, \
            code char(4) REFERENCES uncaptured_label ON DELETE CASCADE); \
         INSERT INTO uncaptured_label VALUES ('a'), ('a '); \
         INSERT INTO collated_sticker VALUES (1, 'a')",
    )
    .await;
    let delete = sea_orm::sea_query::Query::delete()
        .from_table("uncaptured_label")
        .and_where(Expr::cust("code = 'a '"))
        .take();
    let db = hare_seaorm::Connection::new(t.db.clone());
    db.execute(&delete).await.unwrap();
    assert_eq!(
        (t.count("collated_sticker").await, t.events().await.len()),
        (1, 0)
    );
}
