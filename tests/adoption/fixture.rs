//! A small application, whose entities exist with and without capture.

use hare_seaorm_tests::{Backend, TestDb};

macro_rules! entity {
    (@model $table:literal, [$($derive:path)?], [$($attribute:meta)?], $fields:tt) => {
        use sea_orm::entity::prelude::*;

        #[derive(Clone, Debug, PartialEq, DeriveEntityModel, $($derive)?)]
        #[sea_orm(table_name = $table)]
        $(#[$attribute])?
        pub struct Model $fields

        #[derive(Copy, Clone, Debug, EnumIter, DeriveRelation)]
        pub enum Relation {}
    };
    ($captured:ident, $plain:ident, $table:literal, $payload:literal, $fields:tt) => {
        pub mod $captured {
            entity!(
                @model $table,
                [hare_seaorm::ChangeCapture],
                [hare(capture(app = "club", payload = $payload, ordering_key_may_change))],
                $fields
            );
        }

        pub mod $plain {
            entity!(@model $table, [], [], $fields);

            impl ActiveModelBehavior for ActiveModel {}
        }
    };
}

entity!(team, plain_team, "team", "before_and_after", {
    #[sea_orm(primary_key)]
    pub id: i32,
    pub score: i32,
});

entity!(tag, plain_tag, "tag", "before_and_after", {
    #[sea_orm(primary_key, auto_increment = false)]
    pub name: String,
    pub score: i32,
});

entity!(member, plain_member, "club_member", "after", {
    #[sea_orm(primary_key, auto_increment = false)]
    pub id: i32,
    pub team_id: i32,
    pub tag: Option<String>,
    pub score: i32,
});

pub const TEAM_TABLE: &str = "CREATE TABLE team (id integer PRIMARY KEY, score integer NOT NULL)";

/// A database with one team, one tag and one member, who references both.
pub struct Club;

impl Club {
    pub async fn make(backend: Backend) -> TestDb {
        let t = TestDb::new(backend).await;
        let text = match backend {
            Backend::MariaDb => "varchar(20) COLLATE utf8mb4_nopad_bin",
            Backend::MySql => "varchar(20) COLLATE utf8mb4_0900_bin",
            _ => "varchar(20)",
        };
        let team_table = match backend {
            Backend::MariaDb | Backend::MySql => &TEAM_TABLE.replace("KEY", "KEY AUTO_INCREMENT"),
            _ => TEAM_TABLE,
        };
        t.execute(&format!(
            "{team_table};
             CREATE TABLE tag (name {text} PRIMARY KEY, score integer NOT NULL);
             CREATE TABLE club_member (
                id integer PRIMARY KEY, team_id integer NOT NULL, tag {text},
                score integer NOT NULL,
                FOREIGN KEY (team_id) REFERENCES team (id) ON DELETE CASCADE ON UPDATE CASCADE,
                FOREIGN KEY (tag) REFERENCES tag (name) ON DELETE SET NULL ON UPDATE CASCADE)"
        ))
        .await;
        Self::reset(&t).await;
        t
    }

    /// Restores the initial rows, without events.
    pub async fn reset(t: &TestDb) {
        t.execute(
            "DELETE FROM team; DELETE FROM tag;
             INSERT INTO team VALUES (1, 0); INSERT INTO tag VALUES ('a', 0);
             INSERT INTO club_member VALUES (1, 1, 'a', 0)",
        )
        .await;
    }
}

pub fn new_team(id: i32, score: i32) -> team::ActiveModel {
    team::ActiveModel {
        id: sea_orm::Set(id),
        score: sea_orm::Set(score),
    }
}

/// Deletes all events, and returns their topics.
pub async fn take_topics(t: &TestDb) -> Vec<String> {
    let events = t.take_events().await;
    events.into_iter().map(|event| event.topic).collect()
}
