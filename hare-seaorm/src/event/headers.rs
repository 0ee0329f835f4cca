//! Event headers: named JSON values that carry metadata alongside the payload.

use hashlink::LinkedHashMap;
use serde::Serialize;

use super::tenant::is_tenant_header;
use super::transaction::TRANSACTION_ID_HEADER;
use crate::error::Error;
use crate::json::{object_text, to_text, write_string};

/// The most headers of a new event. Stored events can have more.
const MAX_HEADERS: usize = 10_000;

const MAX_NAME_CHARS: usize = 255;

/// Pairs of a unique header name and its value as JSON text, in the order they were last set.
#[derive(Clone, Default)]
pub(crate) struct Headers(LinkedHashMap<String, String>);

impl Headers {
    /// Sets a header, replacing any previous value.
    ///
    /// # Errors
    /// Returns [`Error::Validation`] if the name is empty or too long, if the value cannot be
    /// written as JSON, or if there are too many headers.
    pub(crate) fn set<T: Serialize + ?Sized>(
        &mut self,
        name: impl Into<String>,
        value: &T,
    ) -> Result<(), Error> {
        let name = name.into();
        if name.is_empty() {
            return Err(Error::validation(
                "a header's name",
                "it is empty; give the header a name",
            ));
        }
        let what = || format!("the header `{}`", abbreviate(&name));
        let length = name.chars().count();
        if length > MAX_NAME_CHARS {
            let reason =
                format!("its name has {length} characters; the maximum is {MAX_NAME_CHARS}");
            return Err(Error::validation(what(), reason));
        }
        let value = to_text(value).map_err(|error| error.into_validation(what()))?;
        self.set_json(name, value);
        self.check_count()
    }

    /// Fails if there are more headers than a new event may have.
    pub(crate) fn check_count(&self) -> Result<(), Error> {
        if self.0.len() <= MAX_HEADERS {
            return Ok(());
        }
        let reason = format!("it has more than {MAX_HEADERS} headers; move data into the payload");
        Err(Error::validation("the event", reason))
    }

    /// Sets a header to a string value, without validating the name.
    pub(crate) fn set_string(&mut self, name: &str, text: &str) {
        let mut value = String::new();
        write_string(&mut value, text);
        self.set_json(name.to_owned(), value);
    }

    /// Sets a header to `value`, which must be JSON text, and moves the header to the end.
    ///
    /// It discards a transaction id or a tenant, which a handler may have copied from another
    /// event. The event's own are added to the finished JSON text.
    pub(crate) fn set_json(&mut self, name: String, value: String) {
        if name.eq_ignore_ascii_case(TRANSACTION_ID_HEADER) || is_tenant_header(&name) {
            return;
        }
        self.0.insert(name, value);
    }

    /// Adds all headers of `other`. If a name is already set, the value from `other` wins.
    pub(crate) fn extend(&mut self, other: &Self) {
        for (name, value) in &other.0 {
            self.set_json(name.clone(), value.clone());
        }
    }

    /// Keeps only the headers whose names `keep` accepts.
    pub(crate) fn retain(&mut self, keep: impl Fn(&str) -> bool) {
        self.0.retain(|name, _| keep(name));
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Returns the headers as the text of a JSON object.
    pub(crate) fn to_json(&self) -> String {
        object_text(self.0.iter())
    }
}

/// Shows only the names, to keep header values out of logs.
impl std::fmt::Debug for Headers {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_list().entries(self.0.keys()).finish()
    }
}

/// Shortens `text` to 40 characters for an error message, adding `...` if it was longer.
pub(crate) fn abbreviate(text: &str) -> String {
    crate::text::truncate(text, 40)
}
