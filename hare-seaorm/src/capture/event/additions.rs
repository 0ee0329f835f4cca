//! Applies the additions of an `extend` function to an event.

use crate::capture::data::additions::Additions;
use crate::error::Error;
use crate::json::write_string;
use crate::outbox::{Headers, MANAGED_COLUMN_REASON, check_id, reject_nul_in};
use crate::store::write::insert::NewEvent;

impl Additions {
    /// Applies the id, headers, custom columns and envelope keys to `event`.
    ///
    /// The event's payload must be a plain envelope (the JSON object that describes the change),
    /// not yet wrapped in a CloudEvent.
    ///
    /// The event's headers are replaced with `context_headers` plus the added headers. An added
    /// header overrides a context header of the same name. Likewise, a custom column overrides the
    /// value that `outbox_columns` has copied from the row.
    ///
    /// # Errors
    /// Returns [`Error::Validation`] if the id or a custom column is invalid, or there are too many
    /// headers. If `reject_nul` is true, so is a NUL character in a custom column or an envelope
    /// entry.
    pub(crate) fn apply(
        self,
        event: &mut NewEvent,
        context_headers: &Headers,
        reject_nul: bool,
    ) -> Result<(), Error> {
        check_id(self.id)?;
        self.custom_columns
            .check(reject_nul, built_in_column_reason)?;
        if let Some(id) = self.id {
            event.id = id;
        }
        let mut headers = context_headers.clone();
        headers.extend(&self.headers);
        headers.check_count()?;
        event.headers = headers.to_json();
        let added = self.custom_columns.into_values();
        let values = &mut event.extra_values;
        values.retain(|copied| added.iter().all(|value| value.column != copied.column));
        values.extend(added);
        // Events can share an INSERT only if they list their columns in the same order.
        values.sort_unstable_by_key(|value| value.column);
        if self.envelope.is_empty() {
            return Ok(());
        }
        // Reopen the envelope by removing its closing brace. The envelope already has keys, so
        // every new key is preceded by a comma.
        event.payload.pop();
        for (name, value) in &self.envelope {
            let start = event.payload.len();
            event.payload.push(',');
            write_string(&mut event.payload, name);
            event.payload.push(':');
            event.payload.push_str(value);
            if reject_nul {
                reject_nul_in("a key of an extension", &event.payload[start..])?;
            }
        }
        event.payload.push('}');
        Ok(())
    }
}

/// Returns the error text for an extension that sets the built-in `column`. The text names the
/// supported alternative, if there is one.
fn built_in_column_reason(column: &str) -> String {
    match column {
        "id" => "it is a built-in column; use `Extension::id`".to_owned(),
        "headers" => "it is a built-in column; use `Extension::header`".to_owned(),
        "payload" => "it is a built-in column; use `Extension::envelope`".to_owned(),
        "topic" | "ordering_key" => {
            format!("it is a built-in column; use the `{column}_with` option")
        }
        "idempotency_key" | "next_attempt_at" | "max_attempts" => {
            "it cannot be set on a captured event; write a custom event with `enqueue`".to_owned()
        }
        _ => MANAGED_COLUMN_REASON.to_owned(),
    }
}
