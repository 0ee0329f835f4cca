//! The names of the problems that an application can accept.

/// A kind of problem that loses, duplicates, reorders or exposes events without an error.
///
/// Such a problem keeps a relay from starting, and its message starts with the variant. If it
/// cannot affect your application, pass that variant to
/// [`OutboxRelay::accept`](crate::OutboxRelay::accept) or
/// [`Report::accept`](super::Report::accept).
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
#[non_exhaustive]
pub enum Finding {
    /// On a plain connection, a foreign key cascades from an uncaptured table into a captured one.
    UncapturedParent,
    /// On MariaDB or MySQL, a cascade passes a table that this role cannot see.
    HiddenParent,
    /// On MariaDB or MySQL, a foreign key mixes `CHAR` and `VARCHAR` in a `NO PAD` collation.
    MixedPadding,
    /// An entity is declared on a view, through which capture cannot follow a cascade.
    ViewCascade,
    /// An entity's primary key is not unique in its table.
    PartialKey,
    /// A generated column or a `BEFORE UPDATE` trigger can change an entity's primary key, and the
    /// entity lacks `ordering_key_may_change`.
    ChangingKey,
    /// A trigger or rule writes captured rows, or writes other rows instead of a captured one. The
    /// check reads SQL text, so it misses hidden and dynamic SQL.
    TriggerWrite,
    /// A trigger or rule can write a table with capture triggers during another write to it.
    NestedWrite,
    /// On a plain SQLite connection, a trigger's `RAISE(FAIL)` can keep a change without its event.
    RaiseFail,
    /// A SQLite constraint with `ON CONFLICT REPLACE` deletes captured rows.
    ReplacingConstraint,
    /// [Capture triggers](crate::capture::triggers) are incomplete, disabled or switched off in
    /// this session, or the entity cannot have any.
    BrokenTriggers,
    /// A table has capture triggers, but its entity lacks the `triggers` option.
    DuplicateEvents,
    /// An entity has the former label of another, so their histories are mixed.
    ReusedLabel,
    /// An outbox lacks the unique key on its ids or idempotency keys.
    MissingUniqueKey,
    /// The type or collation of an outbox's column does not preserve keys, payloads or times.
    ColumnType,
    /// An outbox's sequence is cached, descending or cyclic, or is behind its table.
    UnorderedSequence,
    /// A tenant's policy on `hare_subscription` or `hare_delivery` differs from the outbox's.
    HiddenSubscription,
    /// On PostgreSQL, a public role has other privileges on the library's tables than those of
    /// [`PublicInsert`](Self::PublicInsert). The public roles are `PUBLIC`, `anon`, `anonymous`,
    /// `authenticated` and `web_anon`. Accepting this finding accepts `PublicInsert` too.
    PublicEvents,
    /// `innodb_rollback_on_timeout` is on, and the connection is a plain one.
    RollbackOnTimeout,
    /// The database is an untested engine, such as CockroachDB.
    UntestedEngine,
    /// Citus does not commit an event in two phases with its row.
    CitusOnePhaseCommit,
    /// The connection leads to a Citus worker, or Citus manages the outbox.
    CitusPlacement,
    /// An entity is declared on a view of Citus tables, whose backfill can read outdated rows.
    CitusView,
    /// A [public role](Self::PublicEvents) has only `INSERT` on an outbox or `hare_history`. It
    /// needs that for captured writes, but can also forge events.
    PublicInsert,
    /// An installed [capture trigger](crate::capture::triggers) emits a field that the entity of
    /// this process omits, such as a newly `sensitive` one.
    ExposedField,
    /// A subscription that the relay declares has a topic that resembles an entity's, and that no
    /// event has had. Or it has an entity's topics only under a former label.
    MisspelledTopic,
    /// A subscription of the relay has the topics of an entity under another `app`, and the entity
    /// takes its `app` from its Cargo package. It has probably moved to another package.
    ChangedApp,
    /// The column of an entity's tenant ignores case or accents. A row of `Acme` then belongs to
    /// `acme` in your queries, but not in that tenant's topics or erasure.
    LooseTenant,
}

impl Finding {
    /// Returns true if accepting `self` also accepts `other`.
    pub(super) fn covers(self, other: Self) -> bool {
        self == other || (self, other) == (Self::PublicEvents, Self::PublicInsert)
    }
}
