//! Captures any sea-query statement that runs on a capturing connection (the library's `Connection`
//! or `Transaction`), including statements from SeaORM's builders and from code that is unaware of
//! capture. Raw SQL cannot be captured, so [`raw`] refuses it.

mod capturing_connection;
mod connection_trait;
mod raw;
#[cfg(feature = "stream")]
mod stream;
mod target;

pub(super) use self::capturing_connection::CapturingConnection;
