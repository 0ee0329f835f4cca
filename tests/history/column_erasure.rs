//! Fields that older events contain and newer ones omit. Old events are simulated by rewriting.

use hare_seaorm::capture;
use hare_seaorm_tests::{Backend, TestDb, on_every_backend};
use sea_orm::Set;
use sea_orm_migration::{MigrationTrait, MigratorTrait};

use crate::entities::*;

const TABLES: [&str; 2] = ["hare_outbox", "hare_history"];

mod patient {
    use hare_seaorm::ChangeCapture;
    use sea_orm::entity::prelude::*;

    #[derive(Clone, Debug, PartialEq, Eq, DeriveEntityModel, ChangeCapture)]
    #[sea_orm(table_name = "clinic_patient")]
    #[hare(capture(
        app = "clinic",
        payload = "before_and_after",
        envelope = "cloudevents",
        history,
        exclude(phone),
        renamed_from("Client"),
        removed_fields("fax")
    ))]
    pub struct Model {
        #[sea_orm(primary_key, auto_increment = false)]
        #[hare(renamed_from("number"))]
        pub id: i32,
        #[hare(sensitive, renamed_from("mail"))]
        pub email: Option<String>,
        pub phone: Option<String>,
        pub ward: i32,
    }

    #[derive(Copy, Clone, Debug, EnumIter, DeriveRelation)]
    pub enum Relation {}
}

/// A database with the tables of `patient`, `item` and subscriptions.
struct Clinic;

impl MigratorTrait for Clinic {
    fn migrations() -> Vec<Box<dyn MigrationTrait>> {
        let mut migrations = Migrator::migrations();
        migrations.extend(hare_seaorm_migration::subscription_migrations());
        migrations
    }
}

impl Clinic {
    async fn make(backend: Backend) -> TestDb {
        let t = TestDb::migrated::<Self>(backend).await;
        t.create_table(patient::Entity).await;
        t.create_table(item::Entity).await;
        t
    }
}

fn new_patient(id: i32) -> patient::ActiveModel {
    patient::ActiveModel {
        id: Set(id),
        email: Set(Some("secret".to_owned())),
        phone: Set(None),
        ward: Set(1),
    }
}

async fn replace_everywhere(t: &TestDb, from: &str, to: &str) {
    for table in TABLES {
        replace_in_payloads(t, table, from, to).await;
    }
}

/// Adds `field` to every image of a patient.
async fn expose(t: &TestDb, field: &str) {
    replace_everywhere(t, r#""ward":"#, &format!(r#""{field}":"secret","ward":"#)).await;
}

/// Returns the warnings of `check` about stored values.
async fn findings(t: &TestDb) -> Vec<String> {
    let report = capture::check_only(&t.db, |label| label == "clinic.Patient");
    let report = report.await.unwrap();
    assert!(report.problems().is_empty(), "{report}");
    assert!(!report.to_string().contains("secret"), "{report}");
    let mut warnings = report.warnings().to_vec();
    warnings.retain(|warning| warning.contains("history::erase_column"));
    warnings
}

#[on_every_backend]
async fn check_warns_about_stored_values_of_omitted_fields(t: Clinic) {
    new_patient(1).insert(&t.db).await.unwrap();
    assert!(findings(&t).await.is_empty());
    expose(&t, "email").await;
    expose(&t, "phone").await;

    let found = findings(&t).await;
    for table in TABLES {
        for field in ["`email`", "`phone`"] {
            let names_both = |text: &String| text.contains(table) && text.contains(field);
            assert!(found.iter().any(names_both), "{found:?}");
        }
    }
}

#[on_every_backend]
async fn check_finds_values_under_former_names(t: Clinic) {
    new_patient(1).insert(&t.db).await.unwrap();
    expose(&t, "mail").await;
    replace_everywhere(&t, "clinic.Patient", "clinic.Client").await;
    let found = findings(&t).await;
    assert_eq!(found.len(), 2, "{found:?}");
    assert!(found[0].contains("`email`"), "{found:?}");
}
