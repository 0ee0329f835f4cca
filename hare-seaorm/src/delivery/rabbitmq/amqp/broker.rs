//! Connects to a RabbitMQ broker and declares exchanges.

use std::fmt;
use std::sync::Arc;

use lapin::options::ExchangeDeclareOptions;
use lapin::types::{FieldTable, ShortString};
use lapin::uri::AMQPUri;
use lapin::{Channel, Connection, ConnectionProperties, ExchangeKind};

/// The source of connections to RabbitMQ.
#[derive(Clone)]
pub(crate) enum Broker {
    /// The URL that the library connects to, or the reason why it is invalid. The reason does not
    /// quote the URL, which can contain a password.
    Url(Result<Box<AMQPUri>, String>),
    /// The application's connection, which the library never closes.
    External(Arc<Connection>),
}

impl Broker {
    /// Parses `url`. An invalid URL is reported later, by `problem` and `connect`.
    pub(crate) fn from_url(url: &str) -> Self {
        Self::Url(url.parse().map(Box::new))
    }

    /// Returns a configuration error message if the URL is invalid. `owner` is the public type that
    /// has the URL.
    pub(crate) fn problem(&self, owner: &str) -> Option<String> {
        let Self::Url(Err(reason)) = self else {
            return None;
        };
        Some(format!(
            "the URL of `{owner}` is not valid ({reason}): use the form \
             `amqp://[user[:password]@]host[:port][/vhost]`"
        ))
    }

    /// Opens a new connection, or returns the application's connection.
    ///
    /// # Cancel safety
    /// This method is cancel safe. If it is cancelled, a partly opened connection is closed.
    pub(crate) async fn connect(&self) -> lapin::Result<Arc<Connection>> {
        match self {
            Self::Url(Ok(uri)) => {
                let properties =
                    ConnectionProperties::default().with_connection_name("hare-seaorm".into());
                let connection = Connection::connect_uri((**uri).clone(), properties).await?;
                Ok(Arc::new(connection))
            }
            Self::Url(Err(reason)) => Err(std::io::Error::other(reason.clone()).into()),
            Self::External(connection) => Ok(Arc::clone(connection)),
        }
    }
}

impl fmt::Debug for Broker {
    /// Omits the user name and password.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Url(Ok(uri)) => write!(f, "{}:{}", uri.authority.host, uri.authority.port),
            Self::Url(Err(_)) => f.write_str("an invalid URL"),
            Self::External(_) => f.write_str("the application's connection"),
        }
    }
}

/// Declares a durable fanout exchange. This has no effect if the exchange already exists.
pub(crate) async fn declare_fanout(channel: &Channel, exchange: &ShortString) -> lapin::Result<()> {
    let options = ExchangeDeclareOptions {
        durable: true,
        ..Default::default()
    };
    channel
        .exchange_declare(
            exchange.clone(),
            ExchangeKind::Fanout,
            options,
            FieldTable::default(),
        )
        .await
}
