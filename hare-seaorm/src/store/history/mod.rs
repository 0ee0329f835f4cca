//! The SQL behind `history`: reading, erasing and deleting recorded events.
//!
//! The functions that this module exports run on the caller's connection, so a transaction sees its
//! own writes.

mod catalog;
mod erasure;
mod header;
pub(crate) mod horizon;
mod key_search;
mod parent_field;
mod read;
mod retention;
mod tenant;

pub(crate) use catalog::{check_constraints, defer_constraints, tenant_schemas};
pub(crate) use erasure::{
    ERASED_FIELDS, ErasedEvent, FailureOf, MAX_LOCKED_EVENTS, StoredPayload, Unpublished, erase,
    failure_events, lock_payloads, overwrite_columns, read_payloads,
};
pub(crate) use header::header_filters;
pub(crate) use key_search::KeysSearch;
pub(crate) use parent_field::ParentField;
pub(crate) use read::{
    Direction, EventFilter, EventKey, EventSearch, EventSize, ReadMode, StoredEvent, event_sizes,
    events_at, events_between, events_matching, events_of_keys, existing_ids, oldest_keys,
};
pub(super) use read::{STORED_EVENT_COLUMNS, text_condition};
pub(crate) use retention::{delete, event_ages};
pub(crate) use tenant::{
    TenantSearch, events_with_ids, overwrite_with_tombstones, remove_schedule_keys,
};
