//! The argument type that accepts both kinds of pool.

use sea_orm::DatabaseConnection;

use super::conn::Conn;
use super::pool::Connection;

/// A [`Connection`] or a plain SeaORM pool.
///
/// Relays, live feeds and the operators' tools take either, by value or by reference, so you do not
/// need to name this type. Pass the one that your application writes through, because some findings
/// of the [startup check](crate::capture::check()) apply only to a plain pool.
#[derive(Debug, Clone)]
pub struct AnyPool(Kind);

#[derive(Debug, Clone)]
enum Kind {
    Plain(DatabaseConnection),
    Capturing(Connection),
}

impl AnyPool {
    pub(crate) fn plain(&self) -> &DatabaseConnection {
        match &self.0 {
            Kind::Plain(pool) => pool,
            Kind::Capturing(connection) => connection.plain(),
        }
    }

    pub(crate) fn conn(&self) -> Conn<'_> {
        match &self.0 {
            Kind::Plain(pool) => Conn::new(pool),
            Kind::Capturing(connection) => Conn::new(connection),
        }
    }
}

impl From<DatabaseConnection> for AnyPool {
    fn from(pool: DatabaseConnection) -> Self {
        Self(Kind::Plain(pool))
    }
}

impl From<Connection> for AnyPool {
    fn from(connection: Connection) -> Self {
        Self(Kind::Capturing(connection))
    }
}

impl<P: Clone + Into<Self>> From<&P> for AnyPool {
    fn from(pool: &P) -> Self {
        pool.clone().into()
    }
}
