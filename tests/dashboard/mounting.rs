//! The paths and host names under which the dashboard is served.

use axum::Router;
use axum::http::StatusCode;
use hare_seaorm::dashboard::Dashboard;
use hare_seaorm_tests::{TestDb, on_backends};

use crate::site::{Site, user_from_header};

#[on_backends(sqlite)]
async fn nest_service_serves_the_path_with_and_without_a_trailing_slash(t: TestDb) {
    let dashboard = Dashboard::new(t.db.clone()).operator(user_from_header);
    let site =
        Site::serve(Router::new().nest_service("/ops/outbox", dashboard.into_router())).await;
    let client = reqwest::Client::builder().no_proxy().build().unwrap();
    for slash in ["", "/"] {
        assert!(site.page(slash).await.contains("No undelivered events"));
        assert!(
            site.page(&format!("{slash}?show=events"))
                .await
                .contains("No matching events")
        );
        site.page(&format!("{slash}?file=dashboard.css")).await;
        let request = client.post(format!("http://{}/ops/outbox{slash}", site.address));
        let response = request
            .header("x-user", "ada")
            .body("act=resume&topic=mail")
            .send()
            .await
            .unwrap();
        assert_eq!(response.url().path(), format!("/ops/outbox{slash}"));
        assert_eq!(response.status(), StatusCode::OK);
        assert_eq!(response.url().query(), Some("done=resume-0"));
    }
    assert_eq!(site.get("/other").await.status(), StatusCode::NOT_FOUND);
}

#[on_backends(sqlite)]
async fn the_refusal_of_a_host_explains_how_to_allow_it(t: TestDb) {
    let site = Site::of(Dashboard::new(t.db.clone()).allowed_hosts(["admin.example.com"])).await;
    for response in [
        site.get("").await,
        site.post("act=pause&topic=mail", &[]).await,
    ] {
        assert_eq!(response.status(), StatusCode::FORBIDDEN);
        let text = response.text().await.unwrap();
        assert!(
            text.contains("`Dashboard::allowed_hosts`") && text.contains("`hare-outbox serve`"),
            "{text}"
        );
        assert!(
            !text.contains("admin.example.com") && !text.contains("hare_outbox"),
            "{text}"
        );
    }
}

#[on_backends(sqlite)]
async fn a_request_that_nobody_admits_is_refused_with_the_fix(t: TestDb) {
    let dashboard = || Dashboard::new(t.db.clone());
    for dashboard in [
        dashboard(),
        dashboard().viewer(|_| false).operator(|_| None),
    ] {
        let site = Site::serve(Router::new().nest("/ops/outbox", dashboard.into_router())).await;
        for response in [site.get("").await, site.post("act=pause", &[]).await] {
            assert_eq!(response.status(), StatusCode::FORBIDDEN);
            let text = response.text().await.unwrap();
            assert!(
                text.contains("`Dashboard::viewer`") && !text.contains("hare_outbox"),
                "{text}"
            );
        }
    }
}

#[on_backends(sqlite)]
async fn only_loopback_host_names_are_served_by_default(t: TestDb) {
    let dashboard = || Dashboard::new(t.db.clone()).operator(user_from_header);
    let headers = [("host", "admin.test"), ("x-user", "ada")];
    for (dashboard, expected) in [
        (dashboard(), StatusCode::FORBIDDEN),
        (dashboard().allowed_hosts(["*"]), StatusCode::SEE_OTHER),
    ] {
        let site = Site::of(dashboard).await;
        let response = site.post("act=resume&topic=mail", &headers).await;
        assert_eq!(response.status(), expected);
    }
}
