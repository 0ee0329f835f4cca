//! Change capture: an event for every row that an entity inserts, updates or deletes.
//!
//! To enable capture, derive `ChangeCapture` on the entity's `Model`. The library then writes each
//! event in the same transaction as its row, and call sites do not change. Capture runs in the
//! application, so raw SQL is captured only if you add [`triggers`].
//!
//! | Task | Use |
//! |---|---|
//! | Add headers, such as the current user, to events | [`with_context`] |
//! | Add payload keys, headers or outbox columns per change | [`Extension`] |
//! | Select the events of one tenant | [`tenant_topics`], [`all_tenant_topics`], [`TenantTopics`] |
//! | Share options between entities | [`CaptureProfile`] |
//! | Pass changes to your code instead of an outbox | [`ChangeSink`] |
//! | Keep SeaORM hooks such as `before_save` | [`CaptureBehavior`] |
//! | Import or migrate rows without events | [`without_capture`](crate::without_capture) |
//! | Emit an event for each existing row | [`backfill()`] |
//! | Write many rows | [`builders`], [`update_each`], [`insert_select`] |
//! | Capture raw SQL and other programs, on PostgreSQL | [`triggers`] |
//! | Verify the database schema at startup | [`check()`] |
//! | Detect uncaptured writes | [`BypassDetector`] |

// Each module uses only the modules listed above it. `ARCHITECTURE.md` describes the layers.
pub(crate) mod data;

pub(crate) mod event;

pub(crate) mod declaration;

pub(crate) mod sql;

pub(crate) mod schema;

pub(crate) mod engine;

pub mod triggers;

pub(crate) mod entry;

mod bypass;

pub(crate) use data::column::Column;
pub(crate) use data::key::{Key, value_tuple};
pub(crate) use data::row::{Row, select_rows, value_from_json};
pub(crate) use data::row_change::RowChange;
pub(crate) use data::table_name::{TableName, same_name, table_ref};
pub(crate) use data::value_kind::ValueKind;
pub(crate) use engine::citus::adapt as adapt_to_citus;
pub(crate) use engine::find::keys::{keys_per_chunk, matches_keys};
pub(crate) use engine::find::shards::lock_and_count;
pub(crate) use engine::find::{LockFor, read_by_keys, resolve_stored_keys};
#[cfg(feature = "rbac")]
pub(crate) use engine::route::check_permission;
pub(crate) use engine::route::{check_capture, route};
pub(crate) use engine::run::{Handled, count};
pub(crate) use engine::write::Write;
pub(crate) use entry::subscription_backfill;
pub(crate) use event::cloud_events::{source_of, type_of};
pub(crate) use event::envelope::{SNAPSHOT, write_image};
pub(crate) use event::exact::{EXACT, exact_values};
pub(crate) use event::routing::{
    OPERATION_TEXTS, history_key, piece_text, topic_of, topic_patterns,
};
pub(crate) use schema::catalog::{all_foreign_keys, foreign_keys};
pub(crate) use schema::foreign_keys::{Action, ForeignKey, ParentChange};
pub(crate) use schema::labels;
pub(crate) use schema::registration::all as all_captured;

pub use crate::check::{Finding, Report, check, check_only};
pub use crate::context::{ContextHeaders, with_context};
pub use bypass::{Bypass, BypassDetector};
pub use data::coverage::{Entities, ProfileColumn, ProfileEntity};
pub use data::operation::{Operation, Operations};
pub use data::operation_format::OperationFormat;
pub use data::options::{EnvelopeForm, OnPool, Payload, Strategy};
pub use declaration::CapturedEntity;
pub use declaration::behavior::CaptureBehavior;
pub use declaration::captured_change::CapturedChange;
pub use declaration::extension::{BoxError, Extension};
pub use declaration::profile::{CaptureProfile, ProfileFunctions};
pub use declaration::sink::ChangeSink;
pub use declaration::undo_write::UndoWrite;
pub use entry::backfill::{Backfill, Progress, backfill};
pub use entry::builders;
pub use entry::many::{insert_select, update_each};
pub use schema::tenant_topics::{TenantTopics, all_tenant_topics, tenant_topics};
pub use sql::BypassKind;

pub(crate) use data::typed_entity::UndoParts;

// For the code that the derive generates.
#[doc(hidden)]
pub use {
    data::any_entity::AnyEntity,
    data::coverage::{Coverage, ProfileLists},
    data::options::{Code, Piece},
    data::value_kind::value_kind,
    declaration::extension::refused,
    declaration::{Declaration, Extensions, JsonForm, OrderingKeyOf, TopicOf},
    entry::{hooks, links, methods as write},
    schema::registration::{Registered, RegisteredOutbox},
};
