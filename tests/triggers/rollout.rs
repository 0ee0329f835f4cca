//! How `check` and a starting relay report missing, disabled or stale triggers, and duplicates.

use hare_seaorm::capture::triggers;
use hare_seaorm::{Error, MemoryDelivery, OutboxRelay};
use hare_seaorm_tests::{Backend, TestDb, on_backends};
use sea_orm::{ActiveModelTrait, ConnectionTrait, NotSet, Set};

use crate::fixture::{CREATE_LOAN, entity, install, named, take, take_summaries};
use crate::installation::{
    CREATE_PARTITIONED_LOAN, CREATE_PERMIT, assert_finding, assert_healthy, findings, old_permit,
    permit, refresh,
};
use crate::logs;

entity!(fine, "fine", [triggers], {
    #[sea_orm(primary_key, auto_increment = false)]
    pub id: i32,
    pub cents: i32,
});

// `Fine` in a process that lacks the option.
entity!(unmarked_fine, "fine", [name = "Fine"], {
    #[sea_orm(primary_key, auto_increment = false)]
    pub id: i32,
    pub cents: i32,
});

entity!(waiver, "waiver", [triggers], {
    #[sea_orm(primary_key, auto_increment = false)]
    pub id: i32,
});

// `Waiver` before it captured inserts.
entity!(old_waiver, "waiver", [triggers, operations(delete), name = "OldWaiver"], {
    #[sea_orm(primary_key, auto_increment = false)]
    pub id: i32,
});

/// DDL that breaks the triggers of a partitioned `loan`, and the state that is then reported.
const DAMAGE: [(&str, &str); 6] = [
    ("DROP TRIGGER \"0_hare\" ON loan", "are missing"),
    ("DROP TRIGGER \"0_hare_truncate\" ON loan", "are missing"),
    (
        "ALTER TRIGGER \"0_hare\" ON loan RENAME TO late",
        "are missing",
    ),
    ("ALTER TABLE loan DISABLE TRIGGER USER", "are disabled"),
    ("ALTER TABLE loan_low DISABLE TRIGGER USER", "are disabled"),
    (
        "ALTER TABLE loan ENABLE REPLICA TRIGGER \"0_hare\"",
        "are disabled",
    ),
];

/// The same for changes after which a write still gets an event or fails.
const DRIFT: [(&str, &str); 3] = [
    ("ALTER TABLE loan ALTER status TYPE varchar", "are stale"),
    (
        "ALTER FUNCTION hare_capture_loan SECURITY INVOKER",
        "are stale",
    ),
    ("ALTER FUNCTION hare_capture_loan RESET ALL", "are stale"),
];

#[on_backends(postgres, matrix(postgres18))]
async fn check_reports_damaged_triggers_and_refresh_repairs_them(t: TestDb) {
    t.execute(CREATE_PARTITIONED_LOAN).await;
    assert_finding(&t.db, "Loan", "warning", "triggers::install").await;
    install(&t, "INSERT INTO loan VALUES (1)", &["Loan"]).await;
    for (level, changes) in [("problem", &DAMAGE[..]), ("warning", &DRIFT[..])] {
        for (ddl, state) in changes {
            t.execute(ddl).await;
            assert_finding(&t.db, "Loan", level, state).await;
            assert_eq!(refresh(&t.db, &["Loan"]).await, ["library.Loan"]);
            assert_healthy(&t.db, &["Loan"]).await;
            t.execute("UPDATE loan SET status = 'late'").await;
            assert_eq!(take_summaries(&t).await, ["update Loan:1"], "{ddl}");
        }
    }
}

#[on_backends(postgres, postgres18)]
async fn check_reports_a_session_in_which_triggers_are_off(t: TestDb) {
    install(&t, CREATE_LOAN, &["Loan"]).await;
    for sql in [
        "SET hare_seaorm.triggers = off",
        "SET session_replication_role = replica",
    ] {
        let db = t.another_pool(1).await;
        db.execute_unprepared(sql).await.unwrap();
        assert_finding(&db, "Loan", "problem", "switched off").await;
    }
}

/// Starts a relay and stops it. Returns its warnings about the triggers of `Loan`.
async fn start_relay(t: &TestDb) -> Result<Vec<String>, Error> {
    logs::listen();
    let relay = OutboxRelay::new(t.db.clone(), MemoryDelivery::new());
    relay.start().await?.stop().await;
    let mut lines = logs::containing("hare.check_warning");
    lines.retain(|line| line.contains("triggers of `library.Loan`"));
    Ok(lines)
}

#[tokio::test]
async fn a_relay_refuses_damaged_triggers_and_logs_absent_or_stale_ones() {
    let t = TestDb::new(Backend::Postgres).await;
    let repair = triggers::install().only(named(&["Loan"]));
    let absent = (CREATE_PARTITIONED_LOAN, "are not installed");
    for (ddl, state) in [absent].into_iter().chain(DRIFT) {
        t.execute(ddl).await;
        let lines = start_relay(&t).await.unwrap();
        assert!(
            matches!(&lines[..], [line] if line.contains(state)),
            "{lines:?}"
        );
        repair.run(&t.db).await.unwrap();
    }
    for (ddl, state) in DAMAGE {
        t.execute(ddl).await;
        let error = start_relay(&t).await.unwrap_err().to_string();
        let expected = format!("`library.Loan` {state}");
        assert!(error.contains(&expected), "{error}");
        repair.run(&t.db).await.unwrap();
    }
    assert_eq!(start_relay(&t).await.unwrap(), [""; 0]);
}

#[on_backends(postgres, postgres18)]
async fn an_old_process_can_write_on_a_pool_after_a_new_one_has_refreshed(t: TestDb) {
    install(&t, CREATE_PERMIT, &["Permit"]).await;
    assert_finding(&t.db, "OldPermit", "warning", "are stale").await;
    let row = old_permit::ActiveModel {
        id: Set(1),
        ..Default::default()
    };
    ActiveModelTrait::insert(row, &t.db).await.unwrap();
    assert_eq!(take(&t).await.len(), 1);
}

#[on_backends(postgres)]
async fn triggers_for_other_operations_are_a_warning_but_no_write_relies_on_them(t: TestDb) {
    let ddl = "CREATE TABLE waiver (id int PRIMARY KEY)";
    install(&t, ddl, &["OldWaiver"]).await;
    assert_finding(&t.db, "Waiver", "warning", "capture other operations").await;
    let insert = async || {
        let row = waiver::ActiveModel { id: Set(1) };
        ActiveModelTrait::insert(row, &t.db).await
    };
    let error = insert().await.unwrap_err().to_string();
    assert!(error.contains("capture other operations"), "{error}");

    assert_eq!(refresh(&t.db, &["Waiver"]).await, ["library.Waiver"]);
    assert_finding(&t.db, "OldWaiver", "warning", "capture other operations").await;
    insert().await.unwrap();
    assert_eq!(take_summaries(&t).await, ["insert Waiver:1"]);
}

#[on_backends(postgres)]
async fn missing_triggers_are_one_warning(t: TestDb) {
    t.execute(CREATE_LOAN).await;
    t.execute(CREATE_PERMIT).await;
    let found = findings(&t.db, &["Loan", "Permit"]).await;
    assert!(
        matches!(&found[..], [only] if only.contains("`library.Loan` are not installed")
            && only.ends_with("the same applies to `library.Permit`")),
        "{found:?}"
    );
}

#[tokio::test]
async fn refresh_names_an_entity_that_was_added_after_the_installation() {
    let t = TestDb::new(Backend::Postgres).await;
    install(&t, CREATE_LOAN, &["Loan"]).await;
    t.execute(CREATE_PERMIT).await;
    // The table of `Card` is in another database.
    let names = ["Loan", "Permit", "Card"];
    logs::listen();
    assert!(refresh(&t.db, &names).await.is_empty());
    let setup = triggers::refresh().only(named(&names));
    assert_eq!(setup.sql(&t.db).await.unwrap(), "");
    let lines = logs::containing("hare.triggers_skipped");
    assert_eq!(lines.len(), 2, "{lines:?}");
    for line in lines {
        assert!(
            line.contains("`library.Permit` are not installed"),
            "{line}"
        );
        assert!(line.contains("triggers::install"), "{line}");
    }

    let setup = triggers::install().only(named(&names[..2]));
    assert_eq!(setup.run(&t.db).await.unwrap(), ["library.Permit"]);
    logs::listen();
    assert!(refresh(&t.db, &names).await.is_empty());
    assert_eq!(logs::containing("hare.triggers_skipped"), [""; 0]);
    t.execute("INSERT INTO permit VALUES (1)").await;
    assert_eq!(take(&t).await.len(), 1);
}

/// Gives all events one time, so that a slow machine cannot affect the search for duplicates.
const ALIGN_TIMES: &str = "UPDATE hare_outbox SET created_at = now()";

#[on_backends(postgres, matrix(postgres18))]
async fn check_reports_duplicates_from_an_entity_without_the_option(t: TestDb) {
    let ddl = "CREATE TABLE fine (id int PRIMARY KEY, cents int NOT NULL)";
    install(&t, ddl, &["Fine"]).await;
    assert_finding(&t.db, "Fine", "problem", "does not set `triggers`").await;
    let row = |cents| unmarked_fine::ActiveModel {
        id: Set(1),
        cents: Set(cents),
    };
    let assert_reported = async || {
        t.execute(ALIGN_TIMES).await;
        let warning = findings(&t.db, &["Fine"]).await.pop().unwrap();
        assert!(warning.starts_with("warning: the events"), "{warning}");
        let events = take(&t).await;
        assert_eq!(events.len(), 2);
        for event in events {
            assert!(warning.contains(&event.id.to_string()), "{warning}");
        }
    };
    row(1).insert(&t.db).await.unwrap();
    assert_reported().await;
    row(2).update(&t.db).await.unwrap();
    assert_reported().await;
    row(2).delete(&t.db).await.unwrap();
    assert_reported().await;

    let setup = triggers::remove().only(named(&["Fine"]));
    assert_eq!(setup.run(&t.db).await.unwrap(), ["library.Fine"]);
    assert_finding(&t.db, "Fine", "warning", "are not installed").await;
    row(1).insert(&t.db).await.unwrap();
    assert_eq!(take_summaries(&t).await, ["*insert Fine:1"]);
}

#[on_backends(postgres, postgres18)]
async fn alternating_raw_and_library_writes_are_not_duplicates(t: TestDb) {
    install(&t, CREATE_PERMIT, &["Permit"]).await;
    // `holder` is sensitive, so an update of it repeats the image of the previous event.
    let row = |holder: &str| permit::ActiveModel {
        id: Set(1),
        holder: Set(Some(holder.to_owned())),
        status: NotSet,
    };
    row("Ada").insert(&t.db).await.unwrap();
    for sql in [
        "DELETE FROM permit; INSERT INTO permit VALUES (1)",
        "UPDATE permit SET status = 'late'",
        "UPDATE permit SET status = status",
        "UPDATE permit SET holder = 'Bob'",
    ] {
        t.execute(sql).await;
        row(sql).update(&t.db).await.unwrap();
    }
    t.execute(ALIGN_TIMES).await;
    assert_healthy(&t.db, &["Permit"]).await;
}
