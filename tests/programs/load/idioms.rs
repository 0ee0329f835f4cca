//! The statements of the load comparison.

use hare_seaorm_tests::Backend;
use sea_orm::sea_query::{DeleteStatement, Expr, Order, Query, UpdateStatement};

use super::WORKERS;
use super::tables::Rows;

pub enum Statement {
    Update(UpdateStatement),
    Delete(DeleteStatement),
}

#[derive(Clone, Copy)]
enum Action {
    /// Assigns a column.
    Update(&'static str, &'static str),
    Delete,
    /// Deletes from the uncaptured parent table.
    DeleteProjects,
}

const INCREMENT: Action = Action::Update("n", "n + 1");
const CLAIM: Action = Action::Update("status", "2");

pub struct Idiom {
    pub name: &'static str,
    pub rows: Rows,
    pub workers: u32,
    /// The number of calls of each worker in a round.
    pub calls: u32,
    action: Action,
    /// Can contain `$table`, `$now`, and the numbers `$worker` and `$call`.
    filter: &'static str,
    /// Adds `ORDER BY id LIMIT`.
    limit: Option<u64>,
}

impl Idiom {
    fn new(name: &'static str, action: Action, filter: &'static str) -> Self {
        Self {
            name,
            rows: Rows::Flat,
            workers: WORKERS,
            calls: 8,
            action,
            filter,
            limit: None,
        }
    }

    fn on(self, rows: Rows) -> Self {
        Self { rows, ..self }
    }

    fn limit(self, limit: u64) -> Self {
        let limit = Some(limit);
        Self { limit, ..self }
    }

    pub fn statement(
        &self,
        backend: Backend,
        table: &'static str,
        worker: u32,
        call: u32,
    ) -> Statement {
        let now = match backend {
            Backend::Postgres => "statement_timestamp()",
            _ => "NOW(6)",
        };
        let filter = (self.filter.replace("$table", table))
            .replace("$now", now)
            .replace("$worker", &worker.to_string())
            .replace("$call", &call.to_string());
        let filter = Expr::cust(filter);
        let table = match self.action {
            Action::Update(column, value) => {
                let mut update = Query::update();
                update.table(table).value(column, Expr::cust(value));
                if let Some(limit) = self.limit {
                    update.order_by("id", Order::Asc).limit(limit);
                }
                return Statement::Update(update.and_where(filter).take());
            }
            Action::Delete => table,
            Action::DeleteProjects => "project",
        };
        let mut delete = Query::delete();
        if let Some(limit) = self.limit {
            delete.order_by("id", Order::Asc).limit(limit);
        }
        Statement::Delete(delete.from_table(table).and_where(filter).take())
    }
}

/// No two workers write the same row.
pub fn own_rows() -> Vec<Idiom> {
    const SOME: &str = "owner_id = $worker AND n = $call";
    vec![
        Idiom::new("update", INCREMENT, "owner_id = $worker AND status = 1"),
        Idiom::new(
            "update with a subquery",
            INCREMENT,
            "owner_id IN (SELECT id FROM owner WHERE n = $worker)",
        ),
        Idiom::new("delete", Action::Delete, SOME),
        Idiom::new(
            "delete with a subquery",
            Action::Delete,
            "owner_id IN (SELECT id FROM owner WHERE n = $worker) AND n = $call",
        ),
        Idiom::new("delete of parents", Action::DeleteProjects, SOME).on(Rows::InProjects),
        Idiom::new("delete of trees", Action::Delete, SOME).on(Rows::Trees),
    ]
}

/// All workers compete for the first rows.
pub fn claims(backend: Backend) -> Vec<Idiom> {
    let mut idioms = vec![Idiom::new(
        "claim that skips locked rows",
        CLAIM,
        "id IN (SELECT id FROM \
         (SELECT id FROM $table WHERE status = 1 ORDER BY id LIMIT 3 FOR UPDATE SKIP LOCKED) j)",
    )];
    if backend.is_mysql_family() {
        idioms.extend([
            Idiom::new(
                "claim through a derived table",
                CLAIM,
                "id IN (SELECT id FROM \
                 (SELECT id FROM $table WHERE status = 1 ORDER BY id LIMIT 3) j)",
            ),
            Idiom::new("claim with a limit", CLAIM, "status = 1").limit(3),
            Idiom::new("purge of trees", Action::Delete, "status = 1")
                .on(Rows::Trees)
                .limit(20),
        ]);
    }
    for idiom in &mut idioms {
        idiom.calls = if idiom.rows == Rows::Trees { 8 } else { 24 };
    }
    idioms
}

/// The matching rows change between any two statements.
pub fn expiry() -> Vec<Idiom> {
    let idioms = [
        Idiom::new(
            "delete of expired rows",
            Action::Delete,
            "due < $now AND owner_id IN (SELECT id FROM owner)",
        ),
        Idiom::new(
            "update of unexpired rows",
            INCREMENT,
            "id % 10 = 0 AND (due > $now OR owner_id NOT IN (SELECT id FROM owner))",
        ),
    ];
    let mut idioms = Vec::from(idioms.map(|idiom| Idiom {
        workers: 1,
        calls: 4,
        ..idiom.on(Rows::Expiring)
    }));
    // With an index on `due`, MySQL can give the workers different plans, which can deadlock with
    // or without capture.
    idioms.push(Idiom {
        workers: 2,
        calls: 4,
        ..Idiom::new("concurrent purges", Action::Delete, "due < $now").on(Rows::Expiring)
    });
    idioms
}
