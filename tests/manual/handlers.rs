//! The examples of `docs/reference/handlers.md`.
