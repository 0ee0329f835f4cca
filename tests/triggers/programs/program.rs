//! A random program of concurrent sessions, generated from a seed.

use rand::rngs::StdRng;
use rand::seq::IndexedRandom;
use rand::{RngExt, SeedableRng};
use sea_orm::{EnumIter, Iterable};

#[derive(Debug, Clone, Copy, PartialEq, EnumIter)]
pub enum Table {
    Depot,
    Crate,
    Parcel,
    ExpressParcel,
    Tally,
}

impl Table {
    /// The tables with `ignore(views)`. Only `Parcel` has `history`.
    pub const IGNORING_VIEWS: [Self; 2] = [Self::Crate, Self::Parcel];

    pub fn name(self) -> &'static str {
        match self {
            Self::Depot => "depot",
            Self::Crate => "crate",
            Self::Parcel => "parcel",
            Self::ExpressParcel => "express_parcel",
            Self::Tally => "tally",
        }
    }
}

/// A write through an entity.
#[derive(Debug, Clone, Copy, PartialEq, EnumIter)]
pub enum Orm {
    Insert,
    Update,
    Delete,
    InsertMany,
    UpdateMany,
    DeleteMany,
    Upsert,
    InsertOrSkip,
    ChangeKey,
    GenericInsert,
    GenericUpdate,
    GenericDelete,
    // The library captures SeaORM's own builders only on a capturing connection.
    BuilderUpsert,
    BuilderUpdate,
    BuilderDelete,
}

#[derive(Debug, Clone, Copy, PartialEq, EnumIter)]
pub enum Raw {
    Insert,
    Update,
    Delete,
    Upsert,
    ShiftKeys,
    Script,
    Merge,
    Copy,
    Truncate,
}

#[derive(Debug, Clone, Copy, PartialEq)]
pub enum Kind {
    Orm(Orm),
    Raw(Raw),
}

impl Kind {
    pub fn all(has_merge: bool) -> Vec<Self> {
        let raw = Raw::iter().filter(|&raw| has_merge || raw != Raw::Merge);
        let orm = Orm::iter().map(Self::Orm);
        orm.chain(raw.map(Self::Raw)).collect()
    }
}

/// A write. It can fail on a duplicate key, a missing parent or a negative amount.
#[derive(Debug, Clone, Copy)]
pub struct Write {
    pub kind: Kind,
    pub table: Table,
    pub id: i32,
    /// The second row of an insert, or the end of a range. It is greater than `id`.
    pub other_id: i32,
    pub parent_id: Option<i32>,
    pub amount: i32,
}

impl Write {
    /// Returns whether an update, an upsert or a `MERGE` assigns only `views`.
    pub fn is_view(self) -> bool {
        Table::IGNORING_VIEWS.contains(&self.table) && self.amount % 3 == 1
    }
}

#[derive(Debug)]
pub enum Step {
    Write(Write),
    /// A transaction, or a savepoint if it is nested.
    Transaction {
        steps: Vec<Step>,
        is_repeatable_read: bool,
        /// Continues after a failed write, instead of rolling back.
        ignores_errors: bool,
        commits: bool,
    },
}

#[derive(Debug)]
pub struct Session {
    pub is_capturing: bool,
    pub steps: Vec<Step>,
}

pub fn generate(seed: u64, kinds: &[Kind]) -> Vec<Session> {
    let random = &mut StdRng::seed_from_u64(seed);
    (0..random.random_range(2..=4))
        .map(|_| Session {
            is_capturing: random.random(),
            steps: (0..8).map(|_| step(random, kinds, None, 0)).collect(),
        })
        .collect()
}

/// Generates a step inside `depth` transactions. Most writes of a transaction use its `main_table`,
/// where a mark that outlives its statement would hide the next write.
fn step(random: &mut StdRng, kinds: &[Kind], main_table: Option<Table>, depth: usize) -> Step {
    let table = main_table.filter(|_| random.random_bool(0.7));
    let table = table.unwrap_or_else(|| *Vec::from_iter(Table::iter()).choose(random).unwrap());
    if random.random_bool([0.45, 0.25, 0.15, 0.0][depth]) {
        return Step::Transaction {
            steps: (0..random.random_range(1..=4))
                .map(|_| step(random, kinds, Some(table), depth + 1))
                .collect(),
            is_repeatable_read: depth == 0 && random.random_bool(0.15),
            ignores_errors: random.random_bool(0.3),
            commits: random.random_bool(0.8),
        };
    }
    let weight = |kind: &Kind| match kind {
        // SeaORM's transactions have no API for `COPY`.
        Kind::Raw(Raw::Copy) if depth > 0 => 0,
        Kind::Raw(Raw::Truncate) => 1,
        Kind::Orm(Orm::ChangeKey | Orm::InsertMany) => 8,
        _ => 4,
    };
    let id = random.random_range(0..16);
    let parent_id = match table {
        // These tables refuse to change a parent, so most writes keep the initial one.
        Table::ExpressParcel if random.random_bool(0.6) => Some(id / 4 * 4),
        Table::Tally if random.random_bool(0.4) => None,
        _ => random
            .random_bool(0.6)
            .then(|| 2 * random.random_range(0..8)),
    };
    Step::Write(Write {
        kind: *kinds.choose_weighted(random, weight).unwrap(),
        table,
        id,
        other_id: id + random.random_range(1..=5),
        parent_id,
        amount: random.random_range(-3..100),
    })
}
