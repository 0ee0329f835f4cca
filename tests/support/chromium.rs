//! The command line of Chromium in browser tests.

use std::os::unix::fs::MetadataExt;
use std::path::Path;

/// Returns the arguments for a headless Chromium that can reach only `127.0.0.1`. `profile` must be
/// an empty directory that the test has created.
pub fn arguments(profile: &Path) -> Vec<String> {
    let mut arguments = vec![
        "--headless=new",
        "--disable-gpu",
        "--no-first-run",
        // Keep the browser's own requests, such as update checks, off the network.
        "--no-proxy-server",
        "--disable-background-networking",
        "--host-resolver-rules=MAP * ~NOTFOUND, EXCLUDE 127.0.0.1",
    ];
    // Chromium refuses to run as root with its sandbox.
    if profile.metadata().unwrap().uid() == 0 {
        arguments.push("--no-sandbox");
    }
    let profile = format!("--user-data-dir={}", profile.display());
    arguments.push(&profile);
    arguments.into_iter().map(str::to_owned).collect()
}
