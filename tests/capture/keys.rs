//! Every event of a row has the stored key, however the caller spells it.

use hare_seaorm_tests::{TestDb, on_backends};
use sea_orm::prelude::Decimal;
use sea_orm::{Set, Unchanged};
use serde_json::{Value as Json, json};

/// Declares one entity per payload mode for the same table.
macro_rules! keyed {
    ($module:ident, $name:literal, $table:literal, $key:ty, $column_type:literal) => {
        mod $module {
            keyed!(@ keys, "keys", $name, $table, $key, $column_type);
            keyed!(@ after, "after", $name, $table, $key, $column_type);
            keyed!(@ both, "before_and_after", $name, $table, $key, $column_type);
        }
    };
    (
        @ $module:ident, $payload:literal, $name:literal, $table:literal, $key:ty,
        $column_type:literal
    ) => {
        pub mod $module {
            use hare_seaorm::ChangeCapture;
            use sea_orm::entity::prelude::*;

            #[derive(Clone, Debug, PartialEq, Eq, DeriveEntityModel, ChangeCapture)]
            #[sea_orm(table_name = $table)]
            #[hare(capture(app = "shop", name = $name, payload = $payload))]
            #[hare(capture(ordering_key_may_change))]
            pub struct Model {
                #[sea_orm(primary_key, auto_increment = false, column_type = $column_type)]
                pub key: $key,
                pub size: i32,
            }

            #[derive(Copy, Clone, Debug, EnumIter, DeriveRelation)]
            pub enum Relation {}
        }
    };
}

keyed!(
    text,
    "TextKeyed",
    "text_keyed",
    String,
    "String(StringLen::N(20))"
);
keyed!(
    decimal,
    "DecimalKeyed",
    "decimal_keyed",
    Decimal,
    "Decimal(Some((16, 4)))"
);

/// Runs an insert, both kinds of update and a delete, each with the given spelling of the key.
macro_rules! lifecycle {
    ($t:expr, $($entity:ident)::+, $inserted:expr, $updated:expr, $deleted:expr) => {{
        use $($entity)::+::ActiveModel;

        ActiveModel { key: Set($inserted), size: Set(1) }.insert(&$t.db).await.unwrap();
        let change = |size| ActiveModel { key: Unchanged($updated), size: Set(size) };
        change(2).update(&$t.db).await.unwrap();
        change(3).update_without_returning(&$t.db).await.unwrap();
        let to_delete = ActiveModel { key: Set($deleted), ..Default::default() };
        assert_eq!(to_delete.delete(&$t.db).await.unwrap().rows_affected, 1);
        assert_same_key(&$t, stringify!($($entity)::+)).await
    }};
}

/// Asserts that all events so far have the same key, and returns it.
async fn assert_same_key(t: &TestDb, entity: &str) -> Json {
    let events = t.take_events().await;
    let operations: Vec<_> = events.iter().map(|event| event.operation()).collect();
    assert_eq!(
        operations,
        ["insert", "update", "update", "delete"],
        "{entity}"
    );
    let keys: Vec<_> = events
        .iter()
        .map(|event| event.payload["pk"].clone())
        .collect();
    assert_eq!(keys, vec![keys[0].clone(); 4], "{entity}");
    let label = events[0].payload["model"].as_str().unwrap();
    let ordering_keys: Vec<_> = events
        .iter()
        .map(|event| event.ordering_key.as_deref().unwrap())
        .collect();
    assert_eq!(
        ordering_keys,
        vec![format!("{label}:{}", keys[0].as_str().unwrap()); 4],
        "{entity}"
    );
    keys[0].clone()
}

#[on_backends(mariadb, mysql)]
async fn a_case_insensitive_key_is_emitted_as_stored(t: TestDb) {
    t.create_table(text::keys::Entity).await;
    for column in ["varchar(20)", "char(20)"] {
        t.execute(&format!(
            "ALTER TABLE text_keyed MODIFY `key` {column} \
             CHARACTER SET utf8mb4 COLLATE utf8mb4_general_ci NOT NULL"
        ))
        .await;
        let [abc, lower, upper] = ["Abc", "abc", "ABC"].map(|key| move || key.to_owned());
        assert_eq!(
            lifecycle!(t, text::keys, abc(), lower(), upper()),
            json!("Abc")
        );
        assert_eq!(
            lifecycle!(t, text::after, abc(), lower(), upper()),
            json!("Abc")
        );
        assert_eq!(
            lifecycle!(t, text::both, abc(), lower(), upper()),
            json!("Abc")
        );
    }
}

#[on_backends(mariadb, mysql)]
async fn an_updated_key_is_emitted_in_its_stored_form(t: TestDb) {
    t.create_table(text::after::Entity).await;
    t.execute(
        "ALTER TABLE text_keyed MODIFY `key` char(20) \
         CHARACTER SET utf8mb4 COLLATE utf8mb4_general_ci NOT NULL",
    )
    .await;
    text::after::ActiveModel {
        key: Set("old".to_owned()),
        size: Set(1),
    }
    .insert(&t.db)
    .await
    .unwrap();
    t.take_events().await;
    let moved =
        text::after::Entity::update_many().col_expr(text::after::Column::Key, "new  ".into());
    assert_eq!(moved.exec(&t.db).await.unwrap().rows_affected, 1);
    assert_eq!(t.event().await.payload["pk"], json!("new"));
    // The same with a before image.
    let moved =
        |key: &str| text::both::Entity::update_many().col_expr(text::both::Column::Key, key.into());
    assert_eq!(moved("newer  ").exec(&t.db).await.unwrap().rows_affected, 1);
    let event = t.event().await;
    assert_eq!(
        (
            &event.payload["before"]["key"],
            &event.payload["after"]["key"]
        ),
        (&json!("new"), &json!("newer"))
    );
    // The row cannot be found if a trigger changes its new key.
    t.execute(
        "CREATE TRIGGER marks BEFORE UPDATE ON text_keyed \
         FOR EACH ROW SET NEW.`key` = CONCAT(NEW.`key`, '!')",
    )
    .await;
    let error = moved("newest").exec(&t.db).await.unwrap_err();
    assert!(
        error.to_string().contains("stored in a different format"),
        "{error}"
    );
}

#[on_backends(postgres, mariadb, mysql)]
async fn a_decimal_key_is_emitted_with_its_stored_scale(t: TestDb) {
    t.create_table(decimal::keys::Entity).await;
    let short = || Decimal::new(15, 1);
    assert_eq!(
        lifecycle!(t, decimal::keys, short(), short(), short()),
        json!("1.5000")
    );
    assert_eq!(
        lifecycle!(t, decimal::after, short(), short(), short()),
        json!("1.5000")
    );
    assert_eq!(
        lifecycle!(t, decimal::both, short(), short(), short()),
        json!("1.5000")
    );
}
