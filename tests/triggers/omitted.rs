//! Installed triggers that emit a field which the entity of this process omits.

use hare_seaorm::capture::{check_only, triggers};
use hare_seaorm::{MemoryDelivery, OutboxRelay};
use hare_seaorm_tests::{TestDb, on_backends};

use crate::fixture::{entity, install, named};
use crate::installation::{CREATE_PERMIT, refresh};

/// Declares one version of the entity on `courier`.
macro_rules! courier {
    ($module:ident, [$($capture:tt)*], $($fields:tt)*) => {
        entity!($module, "courier", [triggers, $($capture)*], {
            #[sea_orm(primary_key, auto_increment = false)]
            pub id: i32,
            pub city: String,
            $($fields)*
        });
    };
}

courier!(before_column, [name = "BeforeColumn"],);
courier!(public, [name = "PublicCourier"], #[sea_orm(column_name = "a (b")] pub mail: String,);
courier!(keyed, [name = "KeyedCourier", payload = "keys", ordering_key = "{mail}"],
    #[sea_orm(column_name = "a (b")] pub mail: String,);
courier!(excluded, [name = "ExcludedCourier", exclude(mail)],
    #[sea_orm(column_name = "a (b")] pub mail: String,);
courier!(keys, [name = "KeysCourier", payload = "keys"],
    #[sea_orm(column_name = "a (b")] pub mail: String,);
courier!(secret, [name = "SecretCourier", operations(update)],
    #[sea_orm(column_name = "a (b")] #[hare(sensitive)] pub email: String,);
courier!(compared, [name = "ComparedCourier", skip_unchanged, history],
    #[sea_orm(column_name = "a (b")] #[hare(sensitive)] pub email: String,);

const CREATE_COURIER: &str = r#"CREATE TABLE courier (id int PRIMARY KEY, city text, "a (b" text)"#;

/// Returns true if the check of the entity called `name` finds an exposed field.
async fn is_exposed(t: &TestDb, name: &str) -> bool {
    let report = check_only(&t.db, named(&[name])).await.unwrap();
    report.problems().concat().contains("Finding::ExposedField")
}

#[on_backends(postgres)]
async fn a_relay_starts_only_after_the_refresh_for_a_newly_sensitive_field(t: TestDb) {
    install(&t, CREATE_PERMIT, &["OldPermit"]).await;
    let relay = || OutboxRelay::new(t.db.clone(), MemoryDelivery::new());
    let error = relay().start().await.unwrap_err().to_string();
    for part in ["[Finding::ExposedField]", "`holder`", "triggers::refresh"] {
        assert!(error.contains(part), "{error}");
    }
    // This relay also checks `OldPermit`, as it would after a rollback.
    refresh(&t.db, &["Permit"]).await;
    relay().start().await.unwrap().stop().await;
}

#[on_backends(postgres)]
async fn every_way_of_omitting_and_of_emitting_a_field_counts(t: TestDb) {
    t.execute(CREATE_COURIER).await;
    for (installed, exposed) in [
        ("PublicCourier", true),
        ("KeyedCourier", true),
        ("ComparedCourier", false),
    ] {
        install(&t, "SELECT", &[installed]).await;
        for name in ["SecretCourier", "ExcludedCourier"] {
            assert_eq!(is_exposed(&t, name).await, exposed, "{installed}, {name}");
        }
        assert!(is_exposed(&t, "KeysCourier").await, "{installed}");
        assert!(!is_exposed(&t, "BeforeColumn").await, "{installed}");
        let remove = triggers::remove().only(|label| label.ends_with(installed));
        remove.run(&t.db).await.unwrap();
    }
}

#[on_backends(postgres)]
async fn a_rollback_starts_after_a_refresh_has_published_a_field(t: TestDb) {
    install(&t, CREATE_COURIER, &["KeysCourier"]).await;
    refresh(&t.db, &["PublicCourier"]).await;
    // A repair keeps the knowledge of the previous version.
    t.execute("ALTER TABLE courier DISABLE TRIGGER USER").await;
    refresh(&t.db, &["PublicCourier"]).await;
    assert!(!is_exposed(&t, "KeysCourier").await);
    assert!(is_exposed(&t, "ExcludedCourier").await);

    refresh(&t.db, &["ExcludedCourier"]).await;
    refresh(&t.db, &["PublicCourier"]).await;
    assert!(!is_exposed(&t, "ExcludedCourier").await);
    assert!(is_exposed(&t, "SecretCourier").await);

    // A version that adds a column has no predecessor that omits it.
    refresh(&t.db, &["BeforeColumn"]).await;
    refresh(&t.db, &["PublicCourier"]).await;
    assert!(is_exposed(&t, "ExcludedCourier").await);
}

#[on_backends(postgres)]
async fn the_functions_of_earlier_releases_are_understood(t: TestDb) {
    t.execute(CREATE_COURIER).await;
    for dump in [
        include_str!("../released/e72e732/postgres.sql"),
        include_str!("../released/54dcd03/postgres.sql"),
    ] {
        let start = dump.find("CREATE FUNCTION public.hare_capture_fine");
        let mut function = dump[start.unwrap()..].split_inclusive("\nEND\n");
        let (body, end) = (function.next().unwrap(), function.next().unwrap());
        // The function belongs to another table, like that of a renamed one.
        t.execute(&format!(
            "{}{} CREATE TRIGGER \"0_hare\" AFTER INSERT ON courier \
             FOR EACH ROW EXECUTE FUNCTION hare_capture_fine()",
            body.replace("\"cents\"", "\"city\""),
            end.lines().next().unwrap()
        ))
        .await;
        assert!(is_exposed(&t, "KeysCourier").await);
        assert!(!is_exposed(&t, "SecretCourier").await);
        t.execute("DROP FUNCTION hare_capture_fine CASCADE").await;
    }
}
