//! Typed handlers, with state, conditions and the inbox.
