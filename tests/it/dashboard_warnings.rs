//! The dashboard's warnings about missing access control. Its other tests are in `tests/dashboard`.

use hare_seaorm::dashboard::Dashboard;
use hare_seaorm_tests::{TestDb, logs, on_backends, unique_name};
use tokio::net::TcpListener;

#[on_backends(sqlite)]
async fn a_dashboard_that_accepts_all_hosts_warns(t: TestDb) {
    logs::listen();
    let dashboard = || Dashboard::new(t.db.clone());
    drop(dashboard().allowed_hosts(["localhost"]).into_router());
    assert!(logs::take_own("hare.dashboard_accepts_all_hosts").is_empty());
    drop(dashboard().into_router());
    assert_eq!(logs::take_own("hare.dashboard_accepts_all_hosts").len(), 1);
}

#[on_backends(sqlite)]
async fn a_dashboard_warns_once_of_a_remote_request_without_credentials(t: TestDb) {
    logs::listen();
    let table = unique_name();
    let dashboard = Dashboard::new(t.db.clone())
        .tables([&table])
        .allowed_hosts(["localhost", "[::1]", "admin.test"]);
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let url = format!("http://{}/", listener.local_addr().unwrap());
    tokio::spawn(async move { axum::serve(listener, dashboard.into_router()).await });
    let client = reqwest::Client::builder().no_proxy().build().unwrap();
    for (host, header, warnings) in [
        ("localhost:3000", "accept", 0),
        ("[::1]", "accept", 0),
        ("rejected.test", "accept", 0),
        ("admin.test", "cookie", 0),
        ("admin.test", "authorization", 0),
        ("admin.test", "accept", 1),
        ("admin.test", "accept", 1),
    ] {
        let request = client.get(&url).header("host", host).header(header, "x");
        request.send().await.unwrap();
        let mut lines = logs::about(&table);
        lines.retain(|line| line.name == "hare.dashboard_without_login");
        assert_eq!(lines.len(), warnings, "{host} with {header}");
    }
}
