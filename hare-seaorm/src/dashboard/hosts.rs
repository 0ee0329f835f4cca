//! Checks the host name of a request, which prevents DNS rebinding.
//!
//! An attacker's site can point its DNS name at the dashboard's address. The browser then treats
//! the site's requests as same-origin, so they pass the check in `csrf`. Their `Host` header still
//! holds the attacker's name, so this module can reject them.

use axum::http::header;
use axum::http::request::Parts;
use axum::http::uri::Authority;

/// Returns true if the request is addressed to one of `hosts`. An entry without a port allows
/// every port, and `*` allows every host.
pub(super) fn is_allowed(hosts: &[String], request: &Parts) -> bool {
    // HTTP/2 has the host in the URI instead of a header.
    let from_header = || Authority::try_from(request.headers.get(header::HOST)?.as_bytes()).ok();
    let authority = request.uri.authority().cloned().or_else(from_header);
    let names = authority.iter().flat_map(|it| [it.host(), it.as_str()]);
    let is_named = |host: &str| names.clone().any(|name| name.eq_ignore_ascii_case(host));
    hosts.iter().any(|host| host == "*" || is_named(host))
}

#[cfg(test)]
mod tests {
    use axum::http::Request;
    use axum::http::request::Builder;

    use super::*;

    fn allows(request: Builder) -> bool {
        let hosts = ["localhost", "[::1]", "ops.example:8443"].map(str::to_owned);
        is_allowed(&hosts, &request.body(()).unwrap().into_parts().0)
    }

    #[test]
    fn only_listed_hosts_are_allowed() {
        for (host, expected) in [
            ("localhost", true),
            ("LocalHost:8080", true),
            ("[::1]:8080", true),
            ("ops.example:8443", true),
            ("ops.example", false),
            ("ops.example:80", false),
            ("localhost.other.example", false),
            ("", false),
        ] {
            assert_eq!(
                allows(Request::builder().header("host", host)),
                expected,
                "{host}"
            );
        }
        assert!(!allows(Request::builder()));
        assert!(allows(Request::builder().uri("https://ops.example:8443/")));
    }
}
