//! The dashboard, served by this program alone.

use std::net::{IpAddr, SocketAddr};

use axum::extract::Request;
use axum::http::{StatusCode, header};
use axum::middleware::{Next, from_fn};
use axum::response::{IntoResponse, Response};
use hare_seaorm::dashboard::Dashboard;
use hare_seaorm::{ListenNotifyWakeup, outbox};
use sea_orm::{DatabaseConnection, DbBackend};
use tokio::net::TcpListener;

use crate::{Failure, tell};

/// Serves it until the program is ended. `operator`: who may change something, `None` for nobody.
pub(crate) async fn serve(
    db: DatabaseConnection,
    table: String,
    listen: SocketAddr,
    operator: Option<String>,
) -> Result<(), Failure> {
    if operator.is_some() && !listen.ip().is_loopback() {
        return Err("there is no login here, so events can only be changed from this machine: listen on 127.0.0.1, or leave out \
                    --allow-changes"
            .into());
    }
    // It reaches relays that listen on the usual channel; the others find what is due at their next poll.
    if db.get_database_backend() == DbBackend::Postgres {
        outbox::set_wakeup(ListenNotifyWakeup::new(&db))?;
    }
    let dashboard = Dashboard::new(db).operator(move |_| operator.clone());
    let mut pages = dashboard.tables([table]).into_router();
    if listen.ip().is_loopback() {
        pages = pages.layer(from_fn(only_this_machine));
    }
    let listener = TcpListener::bind(listen).await?;
    let address = listener.local_addr()?;
    tell(&format!("the dashboard is on http://{address}\n"));
    axum::serve(listener, pages).await?;
    Ok(())
}

/// Refuses host names that are not this machine's. Else a site that points its name here (DNS rebinding) would count as the same origin.
async fn only_this_machine(request: Request, next: Next) -> Response {
    let host = request.headers().get(header::HOST);
    if host.is_some_and(|host| host.to_str().is_ok_and(is_this_machine)) {
        return next.run(request).await;
    }
    let text = "This page is only for this machine: open it by its address, 127.0.0.1, or as localhost.\n";
    (StatusCode::FORBIDDEN, text).into_response()
}

fn is_this_machine(host: &str) -> bool {
    let name = match host.rsplit_once(':') {
        Some((name, port)) if port.bytes().all(|digit| digit.is_ascii_digit()) => name,
        _ => host,
    };
    let address = name
        .trim_start_matches('[')
        .trim_end_matches(']')
        .parse::<IpAddr>();
    name == "localhost" || address.is_ok_and(|address| address.is_loopback())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_names_of_this_machine_are_let_in() {
        for host in [
            "localhost:8080",
            "localhost",
            "127.0.0.1:8080",
            "127.0.0.2",
            "[::1]:8080",
            "[::1]",
        ] {
            assert!(is_this_machine(host), "{host}");
        }
        for host in [
            "",
            "evil.example:8080",
            "localhost.evil.example",
            "127.0.0.1.evil.example:8080",
            "10.0.0.1",
            "::1:x",
        ] {
            assert!(!is_this_machine(host), "{host}");
        }
    }
}
