//! The `serve` command, which runs the dashboard as a standalone HTTP server.

use std::ffi::OsString;
use std::net::SocketAddr;

use axum::extract::{Request, State};
use axum::http::{StatusCode, header};
use axum::middleware::{Next, from_fn_with_state};
use axum::response::{IntoResponse, Response};
use base64::prelude::{BASE64_STANDARD, Engine};
use hare_seaorm::dashboard::Dashboard;
use hare_seaorm::{ListenNotifyWakeup, outbox};
use sea_orm::{DatabaseConnection, DbBackend};
use sha2::{Digest, Sha256};
use tokio::net::TcpListener;

use crate::errors::BoxError;
use crate::terminal::write_stderr;

const PASSWORD: &str = "HARE_DASHBOARD_PASSWORD";

/// Serves the dashboard for `table` until the process is terminated.
///
/// Changes are recorded under the name `operator`. If `operator` is `None`, the dashboard is
/// read-only.
pub(crate) async fn serve(
    db: DatabaseConnection,
    table: String,
    listen: SocketAddr,
    operator: Option<String>,
) -> Result<(), BoxError> {
    let password = password_for(listen, std::env::var_os(PASSWORD))?;
    // Install a wakeup, so that a dashboard action such as a retry notifies the relays that listen
    // on the default `LISTEN`/`NOTIFY` channel. Other relays find the events at their next poll.
    if db.get_database_backend() == DbBackend::Postgres {
        outbox::set_wakeup(ListenNotifyWakeup::new(&db))?;
    }
    let mut dashboard = Dashboard::new(db).viewer(|_| true).allowed_hosts(["*"]);
    // Restricting the `Host` header protects a loopback server against DNS rebinding.
    if listen.ip().is_loopback() {
        let own = listen.ip().to_string();
        dashboard = dashboard.allowed_hosts(["localhost", "127.0.0.1", "[::1]", &own]);
    }
    let dashboard = dashboard.operator(move |_| operator.clone());
    let mut router = dashboard.tables([table]).into_router();
    if let Some(password) = password {
        router = router.layer(from_fn_with_state(password, require_password));
    }
    let listener = TcpListener::bind(listen)
        .await
        .map_err(|error| format!("cannot listen on {listen}: {error}"))?;
    let address = listener.local_addr()?;
    write_stderr(&format!("Serving the dashboard on http://{address}\n"));
    axum::serve(listener, router).await?;
    Ok(())
}

/// Returns the password unless it is blank. Fails without one if other machines can reach `listen`.
fn password_for(listen: SocketAddr, value: Option<OsString>) -> Result<Option<OsString>, String> {
    match value.filter(|password| !password.as_encoded_bytes().trim_ascii().is_empty()) {
        None if !listen.ip().is_loopback() => Err(format!(
            "cannot serve the dashboard on {listen} without a password, because it shows payloads\n\
             hint: set {PASSWORD}, or listen on 127.0.0.1"
        )),
        password => Ok(password),
    }
}

/// Requires [Basic authentication](https://www.rfc-editor.org/rfc/rfc7617) with any user name.
/// Whitespace around the password is ignored, such as the final newline of a secret file.
async fn require_password(
    State(password): State<OsString>,
    request: Request,
    next: Next,
) -> Response {
    // Comparing digests keeps the response time from revealing a prefix of the password.
    if password_of(&request).map(|given| Sha256::digest(given.trim_ascii()))
        == Some(Sha256::digest(password.as_encoded_bytes().trim_ascii()))
    {
        return next.run(request).await;
    }
    let challenge = r#"Basic realm="hare-outbox", charset="UTF-8""#;
    let headers = [(header::WWW_AUTHENTICATE, challenge)];
    (StatusCode::UNAUTHORIZED, headers).into_response()
}

fn password_of(request: &Request) -> Option<String> {
    let value = request.headers().get(header::AUTHORIZATION)?;
    let (scheme, rest) = value.to_str().ok()?.split_once(' ')?;
    // The scheme is case-insensitive: https://www.rfc-editor.org/rfc/rfc9110.html#section-11.1
    let encoded = scheme.eq_ignore_ascii_case("basic").then(|| rest.trim())?;
    let credentials = String::from_utf8(BASE64_STANDARD.decode(encoded).ok()?).ok()?;
    Some(credentials.split_once(':')?.1.to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_loopback_address_needs_no_password() {
        for address in ["127.0.0.1:8080", "127.0.0.2:8080", "[::1]:8080"] {
            assert_eq!(password_for(address.parse().unwrap(), None), Ok(None));
        }
    }

    #[test]
    fn another_address_than_loopback_needs_a_password() {
        for address in ["0.0.0.0:8080", "[::]:8080", "192.0.2.1:8080"] {
            let listen = address.parse().unwrap();
            for missing in [None, Some(OsString::new())] {
                let error = password_for(listen, missing).unwrap_err();
                assert!(error.contains("HARE_DASHBOARD_PASSWORD"), "{error}");
            }
            let password = Some(OsString::from("sesame"));
            assert_eq!(password_for(listen, password.clone()), Ok(password));
        }
    }
}
