//! Freezes the stored values. Existing databases contain these literals, so never update one.

use sea_orm::DbBackend;
use sea_orm::prelude::DateTimeUtc;
use uuid::Uuid;

use super::*;
use crate::outbox;
use crate::store::sql::table::TableNames;
use crate::store::sql::{Fragment, table_sql};

/// Returns the SQL with its bound values inlined.
fn text(fragment: Fragment) -> String {
    fragment.into_statement(DbBackend::Sqlite).to_string()
}

fn time(text: &str) -> DateTimeUtc {
    text.parse().unwrap()
}

#[test]
fn the_dispatch_marker_is_frozen() {
    assert_eq!(
        text(dispatched::condition()),
        "o.leased_by = 'hare:dispatched'"
    );
}

#[test]
fn the_expiry_flag_is_frozen() {
    assert_eq!(text(expired::assignment()), "releases_key = TRUE");
    assert_eq!(text(expired::unexpired_condition()), "NOT o.releases_key");
}

#[test]
fn the_parked_time_is_frozen() {
    assert!(parked::is_parked_until(time("9999-01-01T00:00:00.000001Z")));
    assert!(!parked::is_parked_until(time("9999-01-01T00:00:00Z")));
    for (backend, literal) in [
        (
            DbBackend::Postgres,
            "timestamptz '9999-01-01 00:00:00.000001+00'",
        ),
        (DbBackend::MySql, "timestamp '9999-01-01 00:00:00.000001'"),
        (DbBackend::Sqlite, "'9999-01-01 00:00:00.000001+00:00'"),
    ] {
        assert_eq!(text(parked::time(backend)), literal);
    }
}

#[test]
fn the_prefixes_of_last_error_are_frozen() {
    let deferral = last_error::deferral_text("busy");
    let outage = last_error::outage_text(Some("failed"), "down");
    let both = last_error::outage_text(Some(&deferral), "down");
    assert_eq!(deferral, "deferred: busy");
    assert_eq!(outage, "receiver unavailable: down");
    assert_eq!(both, "deferred: receiver unavailable: down");
    let texts = ["failed", &deferral, &outage, &both];
    assert_eq!(
        texts.map(Some).map(last_error::is_deferral),
        [false, true, false, true]
    );
    let time = sea_orm::prelude::DateTimeUtc::UNIX_EPOCH;
    let suffix = last_error::since_suffix(time);
    assert_eq!(suffix, "; waiting since 1970-01-01T00:00:00.000Z");
    let late = format!("{both}{suffix}");
    assert_eq!(last_error::split_since(&late), Some((&*both, time)));
    assert_eq!(last_error::outage_error(&late), Some("down"));
    #[cfg(feature = "dashboard")]
    assert_eq!(
        texts.map(Some).map(last_error::is_outage),
        [false, false, true, true]
    );
}

#[test]
fn the_form_of_an_erased_event_is_frozen() {
    assert!(erased::looks_erased(
        r#"{"changed":null,"model":"a.B","occurred_at":"","operation":"insert","pk":1}"#
    ));
    assert_eq!(
        text(erased::may_be_erased(DbBackend::Sqlite)),
        r#"SUBSTR(o.payload, 1, 11) IN ('{"changed":', '{"data":{"c')"#
    );
    assert_eq!(erased::NOT_ERASED_HEADER, "hare-outbox-not-erased");
    assert_eq!(erased::TOMBSTONE_LABEL, "hare.Erased");
    assert!(erased::TOMBSTONE.contains(r#""model":"hare.Erased""#));
    assert!(erased::looks_erased(erased::TOMBSTONE));
}

#[test]
fn the_backfill_address_is_frozen() {
    assert_eq!(backfill::BACKFILL_HEADER, "hare-outbox-backfill-for");
    assert_eq!(
        backfill::backfill_address(7, Uuid::from_u128(10)),
        "7/00000000-0000-0000-0000-00000000000a"
    );
}

#[test]
fn the_keys_and_kinds_of_records_are_frozen() {
    let names = TableNames::of::<outbox::Entity>(DbBackend::Sqlite);
    assert_eq!(
        text(table_sql!(names, "{changes_key}, {names_key}")),
        "'hare_outbox#changes', 'hare_outbox#names'"
    );
    assert_eq!(subscription::CHANGE, "change");
    assert_eq!(subscription::FORMER_NAME, "former_name");
}

#[test]
fn the_states_of_a_subscription_are_frozen() {
    assert_eq!(subscription::SWITCHING_BACK, "hare:switching-back");
    assert_eq!(
        subscription::FAILED_TOKEN.to_string(),
        "00000000-0000-0000-0000-000000000000"
    );
    let assignment = subscription::started_at_assignment(&Fragment::text("now()"));
    assert_eq!(text(assignment), "lease_until = now()");
}

#[test]
fn the_names_in_operations_are_frozen() {
    assert_eq!(
        operation::subscription_name("app.outbox", 7),
        "app.outbox#7"
    );
    assert_eq!(
        text(operation::external_marker_values("app.outbox")),
        "'', 'external', 'app.outbox'"
    );
    assert_eq!(
        ["a#b#7", "a#b", "a"].map(operation::parse_subscription_name),
        [Some(("a#b", 7)), None, None]
    );
}

#[test]
fn the_prefix_of_an_attempt_is_frozen() {
    let stored = "hare:subscription:71:web";
    assert_eq!(attempt::relay_column(Some(71), "web"), stored);
    assert_eq!(attempt::relay_column(None, "web"), "web");
    let names = |column| [Some(71), Some(7), None].map(|id| attempt::relay_name(id, column));
    assert_eq!(names(stored), [Some("web"), None, None]);
    assert_eq!(names("web"), [None, None, Some("web")]);
}

#[test]
fn the_lead_of_a_horizon_is_frozen() {
    let at = |millis| DateTimeUtc::from_timestamp_millis(millis).unwrap();
    assert_eq!(at(0) + future_horizon::LEAD, at(60_000));
    assert!(!future_horizon::is_ahead(at(1_000), at(0)));
    assert!(future_horizon::is_ahead(at(1_001), at(0)));
}
