//! `hare_history` is shown as an audit log, not as a queue.

use axum::http::StatusCode;
use hare_seaorm::dashboard::Dashboard;
use hare_seaorm_tests::{Backend, TestDb, on_backends, on_every_backend};

use crate::site::{Site, between, user_from_header};

/// Returns the name of `hare_history`, qualified with its schema or database.
async fn qualified_name(t: &TestDb) -> String {
    let query = match t.backend {
        Backend::Postgres => "SELECT CAST(current_schema() AS text)",
        Backend::MariaDb | Backend::MySql => "SELECT DATABASE()",
        Backend::Sqlite => "SELECT 'main'",
    };
    let schema: String = t.rows(query).await[0].try_get_by_index(0).unwrap();
    format!("{schema}.hare_history")
}

async fn serve(t: &TestDb, table: &str) -> Site {
    Site::of(
        Dashboard::new(t.db.clone())
            .tables([table])
            .operator(user_from_header),
    )
    .await
}

#[on_every_backend]
async fn recorded_changes_are_not_shown_as_a_backlog(t: TestDb) {
    let empty = serve(&t, "hare_history").await.page("").await;
    assert!(empty.contains("No changes have been recorded"), "{empty}");
    // Old enough to raise an alert in an outbox.
    for year in [2020, 2021] {
        let offset = if t.backend.is_mysql_family() {
            ""
        } else {
            "+00:00"
        };
        let created_at = format!("'{year}-06-01 12:00:00.000000{offset}'");
        let columns = [
            ("ordering_key", "'k'".to_owned()),
            ("created_at", created_at),
        ];
        t.insert_event("hare_history", &columns).await.unwrap();
    }
    for table in ["hare_history".to_owned(), qualified_name(&t).await] {
        let site = serve(&t, &table).await;
        let overview = site.page("").await;
        assert!(
            overview.contains("Recorded changes</span><strong>2</strong>"),
            "{overview}"
        );
        assert!(
            between(&overview, "Oldest change", "</div>").contains("2020-06-01"),
            "{overview}"
        );
        assert!(
            between(&overview, "Newest change", "</div>").contains("2021-06-01"),
            "{overview}"
        );
        let event = between(&overview, "<article><a href=\"", "\"");
        for link in [
            "",
            "?show=events",
            "?show=events&state=dead",
            "?show=topics",
            event,
        ] {
            let page = site.page(link).await.to_lowercase();
            assert!(page.contains(">recorded</span>"), "{link}: {page}");
            for word in ["pending", "backlog", "relay", "blocked", "retry", "pause"] {
                assert!(!page.contains(word), "`{word}` is in {link}: {page}");
            }
        }
    }
}

#[on_backends(sqlite)]
async fn an_audit_log_has_no_actions(t: TestDb) {
    let site = serve(&t, "hare_history").await;
    let headers = [("x-user", "ada"), ("sec-fetch-site", "same-origin")];
    for action in ["act=pause&topic=t", "act=retry&state=dead"] {
        for response in [
            site.get(&format!("?{action}")).await,
            site.post(action, &headers).await,
        ] {
            assert_eq!(response.status(), StatusCode::BAD_REQUEST);
            assert!(
                response
                    .text()
                    .await
                    .unwrap()
                    .contains("Not available for an audit log")
            );
        }
    }
    assert_eq!(t.count("hare_operation WHERE action = 'pause'").await, 0);
}
