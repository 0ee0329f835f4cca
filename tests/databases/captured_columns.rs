//! Which columns events contain: the lists of a profile, and the warnings of `check`.

use hare_seaorm::capture::{
    CaptureProfile, Entities, ProfileColumn, ProfileEntity, Report, backfill, check_only,
};
use hare_seaorm_tests::{TestDb, on_backends, on_every_backend};
use sea_orm::Set;

use crate::entities::{both_strategies, entity, on_every_write_path};

macro_rules! staff {
    ($module:ident, $($capture:tt)*) => {
        mod $module {
            use sea_orm::entity::prelude::*;

            #[derive(Clone, Debug, PartialEq, Eq, DeriveEntityModel, hare_seaorm::ChangeCapture)]
            #[sea_orm(table_name = "staff")]
            #[hare(capture(app = "staff", $($capture)*))]
            pub struct Model {
                #[sea_orm(primary_key, auto_increment = false)]
                pub id: i32,
                pub has_password: Option<bool>,
                pub password_hash: Option<String>,
                #[sea_orm(ignore, column_type = "custom(\"citext\")", select_as = "text")]
                pub email: Option<String>,
            }

            #[derive(Copy, Clone, Debug, EnumIter, DeriveRelation)]
            pub enum Relation {}
        }
    };
}

staff!(generated, exclude(password_hash));
staff!(keys, payload = "keys");

const CREATE_STAFF: &str = "CREATE TABLE staff \
    (id INT PRIMARY KEY, has_password BOOLEAN, password_hash TEXT, email TEXT, added INT)";

async fn check(t: &TestDb, name: &str) -> Report {
    let wanted = format!("staff.{name}");
    check_only(&t.db, |label| label == wanted).await.unwrap()
}

/// Asserts that there is no problem, and one warning for each of `expected`, in order.
async fn assert_warnings(t: &TestDb, name: &str, expected: &[&str]) {
    let report = check(t, name).await;
    let counts = (report.problems().len(), report.warnings().len());
    assert_eq!(counts, (0, expected.len()), "{report}");
    for (warning, part) in report.warnings().iter().zip(expected) {
        assert!(warning.contains(part), "{report}");
    }
}

#[on_every_backend]
async fn uncaptured_columns_are_a_warning(t: TestDb) {
    t.execute(CREATE_STAFF).await;
    let expected = ["does not capture `email`, `added` of the table `staff`"];
    assert_warnings(&t, "Generated", &expected).await;
    assert_warnings(&t, "Keys", &[]).await;
}

macro_rules! profile {
    ($profile:ty, $($constant:item)*) => {
        impl CaptureProfile for $profile {
            type Outbox = hare_seaorm::outbox::Entity;
            type Functions = ();
            $($constant)*
        }
    };
}

mod noted_outbox {
    #[hare_seaorm::outbox_event(table_name = "noted_outbox")]
    pub struct Model {
        pub note: Option<String>,
    }
}

staff!(
    accepted,
    not_sensitive(password_hash),
    uncaptured_columns("email", "added")
);
staff!(
    hidden,
    profile = super::Shared,
    payload = "before_and_after",
    skip_unchanged
);
staff!(left_out, profile = super::Shared, operations(insert));
staff!(
    copied,
    profile = super::Shared,
    outbox = super::noted_outbox::Entity,
    outbox_columns(note = password_hash)
);
staff!(
    ordered,
    profile = super::Shared,
    ordering_key = "{password_hash}"
);
staff!(
    stray_column,
    profile = super::mistaken::Entity,
    payload = "keys"
);
staff!(
    stray_entity,
    profile = super::mistaken::Entity,
    payload = "keys"
);
staff!(mistaken, profile = Entity, payload = "keys");

pub struct Shared;

profile! {
    Shared,
    const ENTITIES: Entities =
        Entities::Except(&[left_out::Entity.listed(), stray_entity::Entity.listed()]);
    const SENSITIVE: &[ProfileColumn] = &[
        hidden::Column::PasswordHash.listed(),
        copied::Column::PasswordHash.listed(),
        ordered::Column::PasswordHash.listed(),
        stray_column::Column::PasswordHash.listed(),
    ];
    const UNCAPTURED_COLUMNS: &[(ProfileEntity, &str)] = &[(hidden::Entity.listed(), "email")];
}

profile! {
    mistaken::Entity,
    const SENSITIVE: &[ProfileColumn] = &[mistaken::Column::Id.listed()];
}

macro_rules! row {
    ($module:ident, $id:literal, $hash:literal) => {
        $module::ActiveModel {
            id: Set($id),
            password_hash: Set(Some($hash.to_owned())),
            ..Default::default()
        }
    };
}

#[on_every_backend]
async fn a_profile_keeps_columns_and_entities_out_of_events(t: TestDb) {
    t.execute(CREATE_STAFF).await;
    row!(hidden, 1, "hunter1").insert(&t.db).await.unwrap();
    let row = row!(hidden, 1, "hunter2").update(&t.db).await.unwrap();
    backfill::<hidden::Entity>(&t.db).await.unwrap();
    row.delete(&t.db).await.unwrap();
    row!(left_out, 2, "hunter3").insert(&t.db).await.unwrap();
    let events = t.take_events().await;
    assert_eq!(events.len(), 4);
    assert_eq!(events[1].payload["changed"][0], "password_hash");
    assert!(events.iter().all(|event| !event.text.contains("hunter")));

    row!(accepted, 3, "shown").insert(&t.db).await.unwrap();
    assert_eq!(t.event().await.payload["after"]["password_hash"], "shown");

    assert_warnings(&t, "Hidden", &["does not capture `added` of"]).await;
    assert_warnings(&t, "LeftOut", &[]).await;
    assert_warnings(&t, "Accepted", &[]).await;
}

#[on_backends(sqlite)]
async fn mistakes_in_a_profile_are_errors(t: TestDb) {
    t.execute(CREATE_STAFF).await;
    for error in [
        row!(mistaken, 1, "x").insert(&t.db).await.unwrap_err(),
        row!(copied, 1, "x").insert(&t.db).await.unwrap_err(),
        row!(ordered, 1, "x").insert(&t.db).await.unwrap_err(),
    ] {
        assert!(format!("{error:?}").contains("as `sensitive`"), "{error:?}");
    }
    let report = check_only(&t.db, |label| label.starts_with("staff."));
    let problems = report.await.unwrap().problems().concat();
    for part in [
        "part of the primary key",
        "`outbox_columns` copies it",
        "part of the ordering key",
        "`staff.StrayColumn` does not use the profile",
        "move the entry; the same applies to `staff.StrayEntity`",
    ] {
        assert!(problems.contains(part), "{part}: {problems}");
    }
}

mod team {
    super::both_strategies!("secret_team", [name = "SecretTeam"], {
        #[sea_orm(primary_key, auto_increment = false)]
        pub id: i32,
    });
}

entity!(token, "secret_token", [name = "SecretToken", profile = Entity], {
    #[sea_orm(primary_key, auto_increment = false)]
    pub id: i32,
    pub team_id: i32,
});

profile! {
    token::Entity,
    const SENSITIVE: &[ProfileColumn] = &[token::Column::Id.listed()];
}

#[on_every_backend]
async fn a_cascade_into_a_misconfigured_entity_fails_and_emits_nothing(t: TestDb) {
    t.execute(
        "CREATE TABLE secret_team (id INT PRIMARY KEY);
        CREATE TABLE secret_token (id INT PRIMARY KEY, team_id INT NOT NULL,
            FOREIGN KEY (team_id) REFERENCES secret_team (id) ON DELETE CASCADE);
        INSERT INTO secret_team VALUES (1), (2);
        INSERT INTO secret_token VALUES (4711, 1)",
    )
    .await;
    let assert_refused = |result: Result<_, sea_orm::DbErr>| {
        let error = format!("{result:?}");
        assert!(error.contains("as `sensitive`"), "{error}");
    };
    on_every_write_path!(t, team, |db| {
        assert_refused(Entity::delete_by_id(1).exec(db).await);
    });
    let db = hare_seaorm::Connection::new(t.db.clone());
    let team = team::auto::ActiveModel { id: Set(1) };
    assert_refused(sea_orm::ActiveModelTrait::delete(team, &db).await);
    assert_eq!(t.count("secret_token").await, 1);
    assert_eq!(t.count("hare_outbox").await, 0);

    // This delete reaches none of the entity's rows.
    let delete = team::auto::Entity::delete_by_id(2);
    delete.exec(&t.db).await.unwrap();
    assert_eq!(t.event().await.payload["pk"], 2);
}
