//! The values of the options in `#[hare(capture(...))]`.

/// The row data that an event contains. Set by the `payload` capture option.
#[doc(alias = "before image", alias = "after image")]
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Payload {
    /// Only the primary key (`"keys"`).
    Keys,
    /// The row after an insert or update, or before a delete (`"after"`). This is the default.
    After,
    /// Like [`After`](Self::After), plus the row before an update (`"before_and_after"`).
    BeforeAndAfter,
}

/// The format of an event's payload. Set by the `envelope` capture option.
///
/// The *envelope* is the JSON object that describes a change, with keys such as `model`,
/// `operation` and `pk`.
#[doc(alias = "format")]
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum EnvelopeForm {
    /// The payload is the envelope itself. This is the default.
    Plain,
    /// The payload is a [CloudEvent 1.0](https://cloudevents.io) in structured JSON mode, with the
    /// envelope as its `data`.
    ///
    /// | Attribute | Value |
    /// |---|---|
    /// | `specversion` | `1.0` |
    /// | `id` | The event id |
    /// | `source` | The app and entity name as a path, such as `/library/Loan` |
    /// | `type` | The topic, such as `library.loan.updated` |
    /// | `subject` | The primary key, with its columns joined by `:`; omitted if empty |
    /// | `time` | The time of the write, equal to the envelope's `occurred_at` |
    /// | `datacontenttype` | `application/json` |
    /// | `data` | The envelope, including the keys that `extend` adds |
    ///
    /// CloudEvents forbids control characters and Unicode noncharacters in attributes. If the
    /// primary key has one, `subject` is omitted, and `data.pk` still has the key. If the topic has
    /// one, it is percent-encoded in `type`.
    CloudEvents,
}

/// How to handle a generic insert or delete on a plain pool. Set by the `on_pool` capture option.
///
/// When code that is generic over `ActiveModelTrait` inserts or deletes on a `DatabaseConnection`,
/// SeaORM runs a standalone statement that cannot share a transaction with its event. Writes in a
/// transaction or on a [`Connection`](crate::Connection) are not affected.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum OnPool {
    /// Rejects the call with [`Error::Unsupported`](crate::Error::Unsupported) before writing
    /// anything. This is the default.
    Refuse,
    /// Writes the row and its event separately. A crash or error between the two loses the event.
    /// The row is already committed when an `extend` function or a sink runs, so an error from
    /// either does not roll back the row.
    NonAtomic,
}

/// How the library executes captured writes. Set by the `strategy` capture option.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Strategy {
    /// Selects the fastest strategy that the entity and the database support. This is the default.
    ///
    /// On PostgreSQL, a single statement normally writes both the rows and their events. The
    /// library falls back to [`Portable`](Self::Portable) if one statement cannot do both, for
    /// example if a capture option calls your code.
    Auto,
    /// Uses the multi-statement strategy on every database.
    ///
    /// The library reads the rows, writes them and inserts the events in separate statements,
    /// inside a transaction or savepoint.
    #[doc(alias = "multi-statement")]
    Portable,
}

/// The user code that an entity runs on the changes of each statement, in the write's transaction.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Code {
    /// The entity has neither an `extend` function nor a sink.
    None,
    /// An `extend` or `extend_many` function runs before the events are written.
    Extend,
    /// A sink receives the changes, and no events are written.
    Sink,
}

/// A literal or a placeholder in a topic or ordering key template.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Piece {
    /// Literal text.
    Text(&'static str),
    /// `{app}`: the app name, in lower case.
    App,
    /// `{model}`: the entity name, in lower case.
    Model,
    /// `{table}`: the table name, with its case unchanged.
    Table,
    /// `{operation}`: `inserted`, `updated`, `deleted`, or `snapshot` for a backfill.
    Operation,
    /// `{tenant}`: the row's tenant, percent-encoded.
    Tenant,
    /// `{label}`: the entity's label, such as `library.Loan`.
    Label,
    /// `{pk}`: the values of the primary key, joined by `:`.
    PrimaryKey,
    /// A column, by the name of its field, such as `{order_id}`.
    Column(&'static str),
}
