//! The data that an entity's `extend` function adds to an event.

use hashlink::LinkedHashMap;
use uuid::Uuid;

use crate::outbox::{CustomColumns, Headers};

/// The contents of an [`Extension`](crate::capture::Extension), without its outbox type parameter.
#[derive(Default)]
pub(crate) struct Additions {
    /// Replaces the generated event id.
    pub(crate) id: Option<Uuid>,
    /// Extra envelope keys, each with its JSON text, in the order they were last set.
    pub(crate) envelope: LinkedHashMap<String, String>,
    pub(crate) headers: Headers,
    pub(crate) custom_columns: CustomColumns,
}
