//! The examples of `docs/reference/scheduling.md`.
