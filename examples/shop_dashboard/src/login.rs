//! HTTP Basic authentication for one account. A real shop uses its own login instead.
//!
//! Basic authentication sends the password with every request, so use TLS on any address other
//! than loopback.

use axum::extract::{Request, State};
use axum::http::{StatusCode, header};
use axum::middleware::Next;
use axum::response::{IntoResponse, Response};
use base64::prelude::{BASE64_STANDARD, Engine};
use subtle::ConstantTimeEq;

/// The authenticated user of a request.
#[derive(Clone)]
pub(crate) struct User {
    pub(crate) name: String,
    pub(crate) is_admin: bool,
}

/// A user and the password that they log in with.
#[derive(Clone)]
pub(crate) struct Account {
    pub(crate) user: User,
    pub(crate) password: String,
}

impl Account {
    /// Creates the account `admin` with a random password.
    pub(crate) fn admin() -> Self {
        Self {
            user: User {
                name: "admin".to_owned(),
                is_admin: true,
            },
            password: format!("{:032x}", rand::random::<u128>()),
        }
    }
}

/// Middleware that adds the authenticated [`User`] to the request's extensions. Responds with
/// `401 Unauthorized` if the credentials are missing or wrong.
pub(crate) async fn require_login(
    State(account): State<Account>,
    mut request: Request,
    next: Next,
) -> Response {
    let credentials = format!("{}:{}", account.user.name, account.password);
    let expected = BASE64_STANDARD.encode(credentials);
    // Compare in constant time, so that response times reveal nothing about the password.
    let is_authenticated = request
        .headers()
        .get(header::AUTHORIZATION)
        .and_then(|value| value.to_str().ok()?.split_once(' '))
        .filter(|(scheme, _)| scheme.eq_ignore_ascii_case("basic"))
        .is_some_and(|(_, given)| given.trim().as_bytes().ct_eq(expected.as_bytes()).into());
    if !is_authenticated {
        let challenge = [(header::WWW_AUTHENTICATE, "Basic realm=\"shop\"")];
        return (StatusCode::UNAUTHORIZED, challenge).into_response();
    }
    request.extensions_mut().insert(account.user);
    next.run(request).await
}
