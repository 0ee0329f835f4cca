//! Determines the name under which the audit log records this process's actions.

use std::env;

/// Keeps the whole name within the 255 characters of its column.
const MAX_PART_CHARS: usize = 120;

/// Returns the operating system's user and host, as in `ada@web-1 (CLI)`.
pub(crate) fn default_operator() -> String {
    // Containers and services often have no `USER`.
    let user = env::var("USER")
        .ok()
        .filter(|user| !user.is_empty())
        .or_else(|| whoami::username().ok())
        .unwrap_or_else(|| "unknown".to_owned());
    let host = gethostname::gethostname();
    let host = host.to_string_lossy();
    format!("{user:.MAX_PART_CHARS$}@{host:.MAX_PART_CHARS$} (CLI)")
}
