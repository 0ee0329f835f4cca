//! Formats errors for printing, without passwords.

pub(crate) use hare_seaorm::__private::error_chain;
use hare_seaorm::__private::redact;

/// An error that ends the program with exit status 2.
pub(crate) type BoxError = Box<dyn std::error::Error>;

/// Hides the URLs of the program's arguments and environment in `text`, and calls [`redact`].
///
/// That function has to guess where a URL ends, and can miss a password that is not
/// percent-encoded. These URLs are known exactly.
pub(crate) fn redact_passwords(text: &str) -> String {
    let mut text = text.to_owned();
    let variables = ["DATABASE_URL", "RECEIVER_URL"].map(std::env::var_os);
    for input in std::env::args_os().chain(variables.into_iter().flatten()) {
        let input = input.to_string_lossy();
        // Only a URL with `@` or `=` can have a password.
        if let Some((_, after_scheme)) = input.trim().split_once("://")
            && after_scheme.contains(['@', '='])
        {
            text = text.replace(&format!("://{after_scheme}"), "://\u{2026}");
        }
    }
    redact(&text)
}
