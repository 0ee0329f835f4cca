//! An entity's identifiers and literals stay data in the generated SQL.

use hare_seaorm::capture::triggers;
use hare_seaorm_tests::{TestDb, on_backends};
use sea_orm::{ConnectionTrait, EntityName, IdenStatic, Set};
use serde_json::json;

use crate::fixture::{entity, install, is_from_trigger, named, payload, take};
use crate::installation::assert_healthy;

entity!(odd_branch, "b'\"\\ $hare$ $_hare$ %s ? $1 {0}; --", [
    triggers,
    name = "B'\"\\ $hare$ %s ? $1 {0}",
    topic = "t'\"\\ $hare$ %s ? $1 {{0}}\n  -- Wakeup\n",
], {
    #[sea_orm(primary_key, auto_increment = false, column_name = "c'\"\\ $hare$ %s ? $1 {0}")]
    pub id: i32,
});

entity!(long_branch, "branch_whose_name_is_longer_than_the_63_bytes_that_postgresql_keeps", [
    triggers,
    name = "LongBranch",
], {
    #[sea_orm(primary_key, auto_increment = false)]
    #[sea_orm(column_name = "column_whose_name_is_longer_than_the_63_bytes_that_postgresql_keeps")]
    pub id: i32,
});

/// Declares `WideBranch` with an integer key, and with `FIELDS` as further fields.
macro_rules! wide_branch {
    ($($field:ident)*) => {
        const FIELDS: &[&str] = &[$(stringify!($field)),*];
        entity!(wide_branch, "new", [triggers, name = "WideBranch", skip_unchanged], {
            #[sea_orm(primary_key, auto_increment = false)]
            pub id: i32,
            $(pub $field: i32,)*
        });
    };
}

// A PostgreSQL function takes at most 100 arguments.
wide_branch!(
    new old found tg_op hare_headers hare_changed hare_occurred_at hare_name begin end strict
    aa ab ac ad ae af ag ah ai aj ba bb bc bd be bf bg bh bi bj ca cb cc cd ce cf cg ch ci cj
    ka kb kc kd ke kf kg kh ki kj ea eb ec ed ee ef eg eh ei ej fa fb fc fd fe ff fg fh fi fj
    ga gb gc gd ge gf gg gh gi gj ha hb hc hd he hf hg hh hi hj ja jb jc jd je jf jg jh ji jj
);

fn quoted(name: &str) -> String {
    format!("\"{}\"", name.replace('"', "\"\""))
}

#[on_backends(postgres, matrix(postgres18))]
async fn special_characters_reach_events_unchanged(t: TestDb) {
    let name = "B'\"\\ $hare$ %s ? $1 {0}";
    let table = quoted(odd_branch::Entity.table_name());
    let column = quoted(odd_branch::Column::Id.as_str());
    t.execute(&format!(
        "CREATE TABLE {table} ({column} int PRIMARY KEY) PARTITION BY LIST ({column}); \
         CREATE TABLE {column} PARTITION OF {table} DEFAULT"
    ))
    .await;
    for value in ["on", "off"] {
        let db = t.another_pool(1).await;
        let set = format!("SET standard_conforming_strings = {value}");
        db.execute_unprepared(&set).await.unwrap();
        triggers::install()
            .only(named(&[name]))
            .run(&db)
            .await
            .unwrap();
        assert_healthy(&t.db, &[name]).await;
        let row = odd_branch::ActiveModel { id: Set(1) };
        row.insert(&db).await.unwrap();
        let sql = format!("UPDATE {table} SET {column} = 1; TRUNCATE {column}");
        db.execute_unprepared(&sql).await.unwrap();
        let events = take(&t).await;
        assert_eq!(
            Vec::from_iter(events.iter().map(is_from_trigger)),
            [false, true, true]
        );
        for event in events {
            assert_eq!(event.topic, "t'\"\\ $hare$ %s ? $1 {0}\n  -- Wakeup\n");
            assert_eq!(payload(&event)["model"], format!("library.{name}"));
            assert_eq!(event.ordering_key, Some(format!("library.{name}:1")));
        }
        triggers::remove()
            .only(named(&[name]))
            .run(&db)
            .await
            .unwrap();
        assert_eq!(t.count("pg_trigger WHERE tgname ~ '^0_hare'").await, 0);
    }
}

#[on_backends(postgres, postgres18)]
async fn names_can_exceed_the_identifier_limit(t: TestDb) {
    let table = long_branch::Entity.table_name();
    let column = long_branch::Column::Id.as_str();
    let ddl = format!("CREATE TABLE {table} ({column} int PRIMARY KEY)");
    install(&t, &ddl, &["LongBranch"]).await;
    assert_healthy(&t.db, &["LongBranch"]).await;
    t.execute(&format!("INSERT INTO {table} VALUES (1)")).await;
    assert_eq!(t.event().await.payload["after"], json!({"id": 1}));
}

#[on_backends(postgres, postgres18)]
async fn a_wide_table_can_use_the_names_of_the_functions_variables(t: TestDb) {
    let mut ddl = "CREATE TABLE new (id int PRIMARY KEY".to_owned();
    let mut row = json!({"id": 1});
    for (value, field) in FIELDS.iter().enumerate() {
        ddl += &format!(", {} int NOT NULL DEFAULT {value}", quoted(field));
        row[field] = json!(value);
    }
    install(&t, &format!("{ddl})"), &["WideBranch"]).await;
    t.execute("INSERT INTO new VALUES (1); UPDATE new SET old = 7; TRUNCATE new")
        .await;
    let events = take(&t).await;
    assert!(events.iter().all(is_from_trigger));
    assert_eq!(payload(&events[0])["after"], row);
    assert_eq!(payload(&events[1])["changed"], json!(["old"]));
    row["old"] = json!(7);
    assert_eq!(payload(&events[2])["before"], row);
}
