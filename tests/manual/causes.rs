//! The examples of `docs/reference/causes.md`.
