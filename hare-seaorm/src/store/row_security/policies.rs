//! Works out which rows a role's policies admit, and whether the library can work with those.

use std::collections::BTreeSet;

use crate::error::ConfigError;
use crate::store::sql::needs::Command;
use crate::store::sql::schema::Table;

impl Table {
    fn contents(self) -> &'static str {
        match self {
            Self::Outbox => "events",
            Self::Subscription => "subscriptions",
            Self::Delivery => "subscriptions' queued events",
            Self::Operation => "pauses and operator actions",
            Self::Horizon => "records of deleted events",
            Self::Attempt => "failed attempts",
            Self::RateLimit => "rate limits",
            Self::Inbox => "processed event ids",
            Self::Schedule | Self::Form => "rows",
        }
    }
}

/// A command that an operation runs on a table. Every command also needs `SELECT`.
///
/// A policy rejects an `INSERT` with an error, so that needs no check. Policies are read only for
/// the tables that `catalog` lists.
pub(crate) type Need = (Table, Command);

#[derive(Debug)]
pub(super) enum Condition {
    Constant(bool),
    /// The SQL text of a condition that may depend on the row.
    PerRow(String),
}

#[derive(Debug)]
pub(super) struct Policy {
    pub(super) name: String,
    /// `None` for a policy on all commands.
    pub(super) command: Option<Command>,
    pub(super) is_permissive: bool,
    pub(super) condition: Condition,
    /// Whether the condition reads only the column that identifies a row's outbox.
    pub(super) is_by_outbox: bool,
}

/// The rows that a role's policies admit for one command.
#[derive(Debug, PartialEq, Eq)]
enum Admitted<'a> {
    Nothing,
    /// The rows that satisfy these conditions.
    Some(BTreeSet<&'a str>),
    Everything,
}

/// A table on which row-level security applies to the role. Names are quoted for use in SQL.
#[derive(Debug)]
pub(super) struct ProtectedTable {
    pub(super) kind: Table,
    pub(super) name: String,
    pub(super) role: String,
    /// The name for the policy that a message recommends.
    pub(super) new_policy: String,
    /// The role's privileges. Other commands fail, so they hide nothing.
    pub(super) granted: Vec<Command>,
    pub(super) policies: Vec<Policy>,
}

impl ProtectedTable {
    fn policies_for(&self, command: Command) -> impl Iterator<Item = &Policy> {
        let applies = move |policy: &&Policy| policy.command.is_none_or(|own| own == command);
        self.policies.iter().filter(applies)
    }

    /// A row must pass one permissive policy and all restrictive ones.
    fn admitted(&self, command: Command) -> Admitted<'_> {
        if !self.granted.contains(&command) {
            return Admitted::Everything;
        }
        let mut admits_all = false;
        let (mut permissive, mut restrictive) = (BTreeSet::new(), BTreeSet::new());
        for policy in self.policies_for(command) {
            match (&policy.condition, policy.is_permissive) {
                (Condition::Constant(value), true) => admits_all |= value,
                (Condition::Constant(true), false) => {}
                (Condition::Constant(false), false) => return Admitted::Nothing,
                (Condition::PerRow(text), true) => drop(permissive.insert(text.as_str())),
                (Condition::PerRow(text), false) => drop(restrictive.insert(text.as_str())),
            }
        }
        match admits_all {
            true if restrictive.is_empty() => Admitted::Everything,
            true => Admitted::Some(restrictive),
            false if permissive.is_empty() => Admitted::Nothing,
            false => Admitted::Some(&permissive | &restrictive),
        }
    }

    /// Returns the message that the policies hide rows from `command`, with the fix.
    fn describe(&self, command: Command) -> String {
        let Self {
            name,
            role,
            new_policy,
            ..
        } = self;
        let hides = match self.admitted(command) {
            Admitted::Nothing => "hides all",
            _ => "can hide some",
        };
        let mut message = format!(
            "row-level security on `{name}` {hides} {} from a `{}` by the role `{role}`: if the \
             role needs them, run `CREATE POLICY {new_policy} ON {name} TO {role} USING (true)`",
            self.kind.contents(),
            command.keyword(),
        );
        for policy in self.policies_for(command) {
            if !policy.is_permissive && !matches!(policy.condition, Condition::Constant(true)) {
                message += &format!(" and exempt it from the policy `{}`", policy.name);
            }
        }
        message + ", or connect as a role with `BYPASSRLS`"
    }
}

/// What a role should know about its policies.
#[derive(Debug)]
pub(crate) enum Finding {
    /// A subscription can lose events without an error.
    Problem(String),
    /// An operation is refused.
    Warning(String),
    /// The role deliberately works on a part of the outbox.
    Note(String),
}

/// The library's tables on which row-level security applies to the current role.
#[derive(Debug, Default)]
pub(crate) struct Policies {
    pub(super) tables: Vec<ProtectedTable>,
    /// The tables that have never had a row, and so hide nothing yet.
    pub(super) unused: Vec<ProtectedTable>,
}

impl Policies {
    /// Also considers the tables that have never had a row.
    pub(in crate::store) fn including_unused(mut self) -> Self {
        self.tables.append(&mut self.unused);
        self
    }

    /// Fails if an operation with these `needs` would take hidden rows for missing ones.
    pub(crate) fn require(&self, needs: &[Need]) -> Result<(), ConfigError> {
        let mut problems = Vec::new();
        for table in &self.tables {
            let mut commands = needs.iter().filter(|need| need.0 == table.kind);
            let blocked = commands.find_map(|&(_, command)| self.blocked(table, command));
            problems.extend(blocked.map(|command| table.describe(command)));
        }
        ConfigError::check(problems)
    }

    /// Fails unless the role can update every row of `kind` that it sees, as an erasure must.
    pub(crate) fn require_updatable(&self, kind: Table) -> Result<(), ConfigError> {
        self.require(&[(kind, Command::Update)])?;
        self.fail_if(kind, Command::Update, |table| {
            let updatable = table.admitted(Command::Update);
            updatable != Admitted::Everything && updatable != table.admitted(Command::Select)
        })
    }

    /// Fails unless the role sees every row of `kind`.
    pub(crate) fn require_all_rows(&self, kind: Table) -> Result<(), ConfigError> {
        self.fail_if(kind, Command::Select, |table| {
            table.admitted(Command::Select) != Admitted::Everything
        })
    }

    /// Fails if a subscription's row may be visible while its event is hidden.
    pub(crate) fn require_queued_events(&self) -> Result<(), ConfigError> {
        match self.visible(Table::Delivery) {
            Admitted::Everything => self.require_all_rows(Table::Outbox),
            _ => self.require(&[(Table::Outbox, Command::Select)]),
        }
    }

    /// Fails if a subscription can lose events.
    pub(crate) fn require_no_problem(self) -> Result<(), ConfigError> {
        let problems = self.findings(true).into_iter().filter_map(|it| match it {
            Finding::Problem(problem) => Some(problem),
            Finding::Warning(_) | Finding::Note(_) => None,
        });
        ConfigError::check(problems)
    }

    /// Returns a finding for each table whose policies affect the library. `is_relayed` is false
    /// for `hare_history`, whose events no relay updates.
    pub(crate) fn findings(self, is_relayed: bool) -> Vec<Finding> {
        // A starting relay stores the first subscription, so a problem also counts before that.
        let is_problem = |finding: &Finding| matches!(finding, Finding::Problem(_));
        let mut findings = self.of_tables(is_relayed);
        findings.retain(|finding| !is_problem(finding));
        let all = self.including_unused().of_tables(is_relayed);
        findings.extend(all.into_iter().filter(is_problem));
        findings
    }

    fn of_tables(&self, is_relayed: bool) -> Vec<Finding> {
        let finding = |table: &ProtectedTable| {
            let command = match table.kind {
                Table::Outbox if !is_relayed => Command::Select,
                _ if !is_relayed => return None,
                Table::Outbox | Table::Subscription | Table::Delivery | Table::RateLimit => {
                    Command::Update
                }
                _ => Command::Select,
            };
            match self.blocked(table, command) {
                Some(command) => Some(Finding::Warning(table.describe(command))),
                None => self.partial_finding(table),
            }
        };
        self.tables.iter().filter_map(finding).collect()
    }

    /// Returns the finding about a table of which the role deliberately sees a part.
    fn partial_finding(&self, table: &ProtectedTable) -> Option<Finding> {
        let (visible, events) = (table.admitted(Command::Select), self.visible(Table::Outbox));
        match table.kind {
            _ if visible == Admitted::Everything => None,
            Table::Outbox => Some(Finding::Note(format!(
                "row-level security limits the role `{}` to some events of `{}`: its relays, \
                 backlogs, replays and histories leave out the others",
                table.role, table.name
            ))),
            Table::Subscription | Table::Delivery
                if !self.is_divided_by_outbox(table.kind)
                    && events != Admitted::Nothing
                    && events != visible =>
            {
                Some(Finding::Problem(format!(
                    "a subscription loses events if a role sees the events, but not the \
                     subscription or its queue, and {}",
                    table.describe(Command::Select)
                )))
            }
            _ => None,
        }
    }

    /// Returns `SELECT` or `command` if its policies keep the library from using `table`.
    fn blocked(&self, table: &ProtectedTable, command: Command) -> Option<Command> {
        let describes_events = matches!(
            table.kind,
            Table::Subscription | Table::Delivery | Table::Operation | Table::Horizon
        );
        match table.admitted(Command::Select) {
            Admitted::Nothing => Some(Command::Select),
            // A role that sees every event must see everything that refers to one.
            Admitted::Some(_)
                if describes_events
                    && self.visible(Table::Outbox) == Admitted::Everything
                    && !self.is_divided_by_outbox(table.kind) =>
            {
                Some(Command::Select)
            }
            _ => (table.admitted(command) == Admitted::Nothing).then_some(command),
        }
    }

    /// Returns whether the policies give each outbox's rows to its own roles. `hare_delivery` has
    /// no `outbox` column, and follows its subscriptions.
    fn is_divided_by_outbox(&self, kind: Table) -> bool {
        let mut policies = self
            .of_kind(kind)
            .flat_map(|table| table.policies_for(Command::Select));
        let is_divided = self.visible(kind) != Admitted::Everything
            && policies.all(|it| it.is_by_outbox || matches!(it.condition, Condition::Constant(_)));
        is_divided && (kind != Table::Delivery || self.is_divided_by_outbox(Table::Subscription))
    }

    fn visible(&self, kind: Table) -> Admitted<'_> {
        let table = self.of_kind(kind).next();
        table.map_or(Admitted::Everything, |it| it.admitted(Command::Select))
    }

    fn of_kind(&self, kind: Table) -> impl Iterator<Item = &ProtectedTable> {
        self.tables.iter().filter(move |table| table.kind == kind)
    }

    fn fail_if(
        &self,
        kind: Table,
        command: Command,
        hides_rows: impl Fn(&ProtectedTable) -> bool,
    ) -> Result<(), ConfigError> {
        match self.of_kind(kind).find(|table| hides_rows(table)) {
            Some(table) => Err(ConfigError::new(table.describe(command))),
            None => Ok(()),
        }
    }
}
