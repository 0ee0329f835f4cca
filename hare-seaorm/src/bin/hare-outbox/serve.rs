//! The `serve` command, which runs the dashboard as a standalone HTTP server.

use std::net::{IpAddr, SocketAddr};

use hare_seaorm::dashboard::Dashboard;
use hare_seaorm::{ListenNotifyWakeup, outbox};
use sea_orm::{DatabaseConnection, DbBackend};
use tokio::net::TcpListener;

use crate::errors::BoxError;
use crate::terminal::write_stderr;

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
    if let Some(warning) = exposure_warning(listen, operator.is_some())? {
        write_stderr(&warning);
    }
    // Install a wakeup, so that a dashboard action such as a retry notifies the relays that listen
    // on the default `LISTEN`/`NOTIFY` channel. Other relays find the events at their next poll.
    if db.get_database_backend() == DbBackend::Postgres {
        outbox::set_wakeup(ListenNotifyWakeup::new(&db))?;
    }
    let mut dashboard = Dashboard::new(db).operator(move |_| operator.clone());
    // Restricting the `Host` header protects a loopback server against DNS rebinding.
    if listen.ip().is_loopback() {
        dashboard = dashboard.allowed_hosts(loopback_hosts(listen.ip()));
    }
    let listener = TcpListener::bind(listen)
        .await
        .map_err(|error| format!("cannot listen on {listen}: {error}"))?;
    let address = listener.local_addr()?;
    write_stderr(&format!("Serving the dashboard on http://{address}\n"));
    axum::serve(listener, dashboard.tables([table]).into_router()).await?;
    Ok(())
}

/// Checks whether `listen` exposes the dashboard to other machines.
///
/// Returns `None` for a loopback address. For any other address, returns a warning if the dashboard
/// is read-only, and an error if it allows changes.
fn exposure_warning(listen: SocketAddr, allows_changes: bool) -> Result<Option<String>, BoxError> {
    if listen.ip().is_loopback() {
        return Ok(None);
    }
    if allows_changes {
        return Err(format!(
            "cannot use --allow-changes on {listen}: the dashboard has no login\n\
             hint: listen on a loopback address such as 127.0.0.1, or omit --allow-changes"
        )
        .into());
    }
    Ok(Some(format!(
        "warning: the dashboard has no login, so anyone who can reach {listen} can read event payloads, \
         headers and errors\n\
         hint: listen on 127.0.0.1 and use an SSH tunnel, or allow access only through an authenticating \
         proxy\n"
    )))
}

/// Returns the host names under which a browser reaches the loopback address `listen`.
fn loopback_hosts(listen: IpAddr) -> [String; 4] {
    ["localhost", "127.0.0.1", "[::1]", &listen.to_string()].map(str::to_owned)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_loopback_address_needs_no_warning() {
        for address in ["127.0.0.1:8080", "127.0.0.2:8080", "[::1]:8080"] {
            assert_eq!(
                exposure_warning(address.parse().unwrap(), true).unwrap(),
                None
            );
        }
    }

    #[test]
    fn another_address_than_loopback_needs_a_password() {
        for address in ["0.0.0.0:8080", "[::]:8080", "192.0.2.1:8080"] {
            let error = exposure_warning(address.parse().unwrap(), false).unwrap_err();
            assert!(error.to_string().contains("HARE_DASHBOARD_PASSWORD"));
        }
    }
}
