//! Generates a program from a seed.
//!
//! Invariant: a statement's result does not depend on its query plan. Every `LIMIT` has a total
//! order, a join matches at most one row, and no assignment has a correlated subquery on its table.

use hare_seaorm_tests::{Backend, TestDb};
use rand::rngs::StdRng;
use rand::seq::{IndexedRandom, SliceRandom};
use rand::{RngExt, SeedableRng};
use sea_orm::sea_query::{
    BinOper, CommonTableExpression, Expr, ExprTrait, Func, IntoIden, IntoTableRef, OnConflict,
    Order, Query, SelectStatement, TableRef, UnionType, UpdateStatement, WithClause,
};
use sea_orm::{Condition, ConnectionTrait, IsolationLevel};

use super::program::{
    Api, Caller, Clauses, DEFAULT_CHUNK_ROWS, KeyChange, Method, Program, Schedule, Sessions,
    Statement, Step, Timing, Write,
};
use super::tables::{CAPTURED, COLUMNS, LINK, OWNER, Row, Rows, Schema, tuple};

/// The initial number of rows in a table, and the range of most values.
const ROWS: i32 = 9;

pub const ISOLATION_LEVELS: [IsolationLevel; 4] = [
    IsolationLevel::ReadUncommitted,
    IsolationLevel::ReadCommitted,
    IsolationLevel::RepeatableRead,
    IsolationLevel::Serializable,
];

/// An even seed gives a program of one session, and an odd seed a schedule of two.
pub fn program(t: &TestDb, schema: Schema, seed: u64) -> Program {
    let mut random = StdRng::seed_from_u64((seed << 8) + schema as u64);
    let first = random.random_range(0..CAPTURED.len());
    let tables = match schema {
        Schema::Cascades => [
            &[LINK, OWNER],
            &CAPTURED[first..CAPTURED.len().min(first + 2)],
        ]
        .concat(),
        _ => vec![LINK, CAPTURED[first]],
    };
    let mut generator = Generator {
        t,
        schema,
        random,
        tables,
        table: LINK,
        qualifier: LINK,
        clauses: Clauses::default(),
        last_key: 20,
        offset: 100,
        is_sorted_update: false,
        has_read_cte: false,
        has_two_sessions: seed % 2 == 1,
    };
    Program {
        chunk_rows: generator.pick(&[1, 2, 2, 3, 4, DEFAULT_CHUNK_ROWS]),
        rows: generator.rows(),
        sessions: if generator.has_two_sessions {
            Sessions::Two(Box::new(generator.schedule()))
        } else {
            Sessions::One((0..3).map(|_| generator.step()).collect())
        },
        tables: generator.tables,
    }
}

struct Generator<'t> {
    t: &'t TestDb,
    schema: Schema,
    random: StdRng,
    tables: Vec<&'static str>,
    /// The current statement's table.
    table: &'static str,
    /// That table's alias, or else its name.
    qualifier: &'static str,
    clauses: Clauses,
    last_key: i32,
    /// Exceeds every key and label, so adding it causes no conflict in any order of rows.
    offset: i32,
    is_sorted_update: bool,
    /// Whether the current statement reads its common table expression.
    has_read_cte: bool,
    has_two_sessions: bool,
}

/// Sessions and rows.
impl Generator<'_> {
    fn chance(&mut self, probability: f64) -> bool {
        self.random.random_bool(probability)
    }

    fn pick<T: Clone>(&mut self, options: &[T]) -> T {
        options.choose(&mut self.random).expect("an option").clone()
    }

    fn number(&mut self) -> i32 {
        self.random.random_range(1..=ROWS)
    }

    fn unused_key(&mut self) -> i32 {
        self.last_key += 1;
        self.last_key
    }

    fn row(&mut self, table: &str, id: i32, label: i32) -> Row {
        let is_root = id == 1 || self.chance(0.3);
        let parent = match self.schema {
            _ if table == LINK => Some(self.number()),
            // The program leaves the parent of its first captured table empty.
            Schema::Cascades if table == self.tables[2] => None,
            _ if is_root => None,
            Schema::Flat | Schema::Cascades => Some(self.number()),
            Schema::SelfReferences | Schema::Trees => {
                Some(self.random.random_range(1..Ord::min(id, ROWS)))
            }
        };
        let owner = self.chance(0.7).then(|| self.number());
        [
            Some(id),
            Some(label),
            parent,
            owner,
            Some(self.number()),
            Some(0),
        ]
    }

    fn rows(&mut self) -> Rows {
        let mut rows = Rows::new();
        for table in self.tables.clone() {
            // With few links, another session's write is likely to change a subquery's result.
            for id in 1..=if table == LINK { ROWS / 2 } else { ROWS } {
                rows.insert((table, id), self.row(table, id, id));
            }
        }
        rows
    }

    fn caller(&mut self) -> Caller {
        Caller {
            api: self.pick(&[
                Api::Entity,
                Api::EntityOnConnection,
                Api::BuildersOnConnection,
            ]),
            in_transaction: self.chance(0.5),
        }
    }

    fn step(&mut self) -> Step {
        let caller = self.caller();
        Step {
            caller,
            writes: vec![self.write(caller.api), self.write(caller.api)],
            commits: self.chance(0.7),
        }
    }

    fn schedule(&mut self) -> Schedule {
        let mut caller = self.caller();
        if self.t.backend == Backend::Sqlite && caller.in_transaction {
            // A capturing transaction is `IMMEDIATE`, so no other session can write during it.
            caller.api = Api::Entity;
        }
        let count = self.random.random_range(1..=5);
        let mut other = Vec::from_iter((0..count).map(|_| self.other_write()));
        // The delete is last, so that no statement references a deleted row.
        let table = self.pick(&self.tables.clone());
        if self.chance(0.4) && (table == LINK || self.schema != Schema::SelfReferences) {
            other.push(format!("DELETE FROM {table} WHERE id = {}", self.number()));
        }
        Schedule {
            caller,
            isolation: (self.t.backend != Backend::Sqlite && self.chance(0.75))
                .then(|| self.pick(&ISOLATION_LEVELS)),
            write: self.write(caller.api),
            other: other.join("; "),
            timing: match caller.in_transaction && self.chance(0.6) {
                true => Timing::AfterFirstRead,
                false => Timing::DuringWrite,
            },
        }
    }

    fn other_write(&mut self) -> String {
        let table = self.pick(&self.tables.clone());
        if self.chance(0.5) {
            let key = self.unused_key();
            return format!(
                "INSERT INTO {table} VALUES {}",
                tuple(&self.row(table, key, key))
            );
        }
        let column = self.pick(&["n", "n", "owner_id"]);
        let (value, id) = (self.number(), self.number());
        format!("UPDATE {table} SET {column} = {value} WHERE id = {id}")
    }
}

/// Statements.
impl Generator<'_> {
    fn write(&mut self, api: Api) -> Write {
        let mut tables = self.tables.clone();
        // Only a capturing connection sees the cascades of an uncaptured table.
        tables.retain(|table| *table != LINK && (*table != OWNER || api != Api::Entity));
        self.table = self.pick(&tables);
        self.qualifier = self.table;
        self.clauses = Clauses::default();
        (self.is_sorted_update, self.has_read_cte) = (false, false);
        self.offset *= 2;
        let kind = self.random.random_range(0..12);
        let method = match self.random.random_range(0..10) {
            0 if kind < 9 => Method::One(self.number()),
            1..=3 if kind < 11 && self.t.support_returning() => Method::ManyWithReturning,
            _ => Method::Many,
        };
        let statement = match kind {
            0..6 => self.update(method),
            6..9 => self.delete(method),
            9..11 => self.insert(),
            _ => self.insert_select(api),
        };
        Write {
            table: self.table,
            statement,
            method,
            clauses: self.clauses,
        }
    }

    fn update(&mut self, method: Method) -> Statement {
        let mut update = Query::update();
        let is_bulk = !matches!(method, Method::One(_));
        update.table(self.target(is_bulk));
        if is_bulk && let Some(with) = self.with() {
            update.with_cte(with);
        }
        if is_bulk && self.chance(0.08) {
            self.join(&mut update, method);
        } else if is_bulk && let Some((order, limit)) = self.order(false) {
            self.is_sorted_update = true;
            update.order_by_columns(order);
            if let Some(limit) = limit {
                update.limit(limit);
            }
        }
        match self.random.random_range(0..20) {
            0 | 1 if is_bulk => {
                self.clauses.key = KeyChange::Value;
                update.value("id", self.unused_key());
            }
            2 if is_bulk => {
                self.clauses.key = KeyChange::Expression;
                update.value("id", self.column("id").add(self.offset));
            }
            3 | 4 => {
                let column = self.pick(&["parent_id", "owner_id"]);
                update.value(column, self.chance(0.7).then(|| self.number()));
            }
            _ => {
                update.value("n", self.assignment());
            }
        }
        // This reveals a row that is written twice, or with the value that it already had.
        if self.chance(0.8) {
            update.value("revision", self.column("revision").add(1));
        }
        if let Some(filter) = self.filter(method) {
            update.cond_where(filter);
        }
        Statement::Update(update)
    }

    fn delete(&mut self, method: Method) -> Statement {
        let mut delete = Query::delete();
        let is_bulk = !matches!(method, Method::One(_));
        // MariaDB accepts an alias here only from 11.6 on.
        delete.from_table(self.target(is_bulk && self.t.backend != Backend::MariaDb));
        if is_bulk && let Some(with) = self.with() {
            delete.with_cte(with);
        }
        // InnoDB applies foreign keys after each row, so the order of rows affects the result.
        let needs_order = matches!(self.schema, Schema::SelfReferences | Schema::Trees);
        if is_bulk && let Some((order, limit)) = self.order(needs_order) {
            delete.order_by_columns(order);
            if let Some(limit) = limit {
                delete.limit(limit);
            }
        }
        if let Some(filter) = self.filter(method) {
            delete.cond_where(filter);
        }
        Statement::Delete(delete)
    }

    fn insert(&mut self) -> Statement {
        let mut insert = Query::insert();
        insert.into_table(self.table).columns(COLUMNS);
        let unique = self.pick(&["id", "label"]);
        let mut conflict_rate = 0.05;
        if self.chance(0.75) {
            insert.on_conflict(self.on_conflict(unique));
            conflict_rate = 0.6;
        }
        // The other session of a schedule may have inserted the last key.
        let mut used = Vec::from_iter((1..=ROWS).chain([self.last_key]));
        used.shuffle(&mut self.random);
        used.truncate(self.random.random_range(1..=6));
        let mut rows = Vec::new();
        for used in used {
            let unused = self.unused_key();
            let row = match (self.chance(conflict_rate), unique) {
                (false, _) => self.row(self.table, unused, unused),
                (true, "id") => self.row(self.table, used, unused),
                (true, _) => self.row(self.table, unused, used),
            };
            insert.values_panic(row.map(Expr::val));
            rows.push(row);
        }
        Statement::Insert(insert, rows)
    }

    fn insert_select(&mut self, api: Api) -> Statement {
        let mut insert = Query::insert();
        insert.into_table(self.table).columns(COLUMNS);
        let mut id = Expr::col(("source", "id"));
        // `capture::insert_select` has no upsert.
        if api == Api::BuildersOnConnection && self.chance(0.4) {
            insert.on_conflict(self.on_conflict("id"));
        } else {
            id = id.add(self.offset);
        }
        self.qualifier = "source";
        let mut select = Query::select();
        select
            .from_as(self.pick(&[self.table, LINK]), "source")
            .exprs([
                id,
                self.column("label").add(self.offset),
                Expr::cust("NULL"),
            ])
            .exprs([self.column("owner_id"), self.assignment(), Expr::val(0)]);
        if self.chance(0.3) {
            select
                .order_by(("source", "id"), Order::Desc)
                .limit(self.pick(&[1, 3, 5]));
        }
        select.and_where(self.predicate());
        insert.select_from(select.clone()).expect("all columns");
        Statement::InsertSelect(insert, Box::new(select))
    }

    fn on_conflict(&mut self, unique: &'static str) -> OnConflict {
        self.clauses.has_on_conflict = true;
        let mut conflict = OnConflict::column(unique);
        let old = |column| Expr::col((self.table, column));
        let (n, revision) = (old("n"), old("revision"));
        match self.random.random_range(0..6) {
            0 => return conflict.do_nothing_on([unique]).to_owned(),
            1 if self.t.backend != Backend::Sqlite => conflict.value("n", Expr::cust("DEFAULT")),
            2 => conflict.value("n", n.clone().add(self.aggregate())),
            3 => conflict.update_columns(["n", "owner_id"]),
            _ => conflict.update_column("n"),
        };
        conflict.value("revision", revision.add(1));
        if !self.t.backend.is_mysql_family() && self.chance(0.3) {
            conflict.action_and_where(self.comparison(n));
        }
        conflict
    }

    fn target(&mut self, allows_alias: bool) -> TableRef {
        let table = self.table.into_table_ref();
        if !allows_alias || self.chance(0.88) {
            return table;
        }
        self.qualifier = "target";
        table.alias("target")
    }

    fn with(&mut self) -> Option<WithClause> {
        if self.t.backend == Backend::MariaDb || self.chance(0.94) {
            return None;
        }
        let mut cte = CommonTableExpression::new();
        let table = self.pick(&[self.table, LINK]);
        let mut query = self.derived(table);
        if self.t.backend == Backend::MySql {
            // Even without capture, a parameter in an unused CTE makes the connection hang.
            query.reset_limit().clear_order_by().distinct();
        }
        cte.table_name("chosen").query(query);
        self.clauses.has_with = true;
        Some(WithClause::new().cte(cte).to_owned())
    }

    fn join(&mut self, update: &mut UpdateStatement, method: Method) {
        self.clauses.has_join = true;
        // SeaORM's `RETURNING` does not qualify its columns, so they must be unambiguous.
        let key = if method == Method::Many && self.chance(0.5) {
            update.from(LINK);
            (LINK, "id")
        } else {
            let mut keys = Query::select();
            keys.distinct()
                .expr_as(Expr::col("n"), "k")
                .from(self.source());
            update.from(TableRef::SubQuery(Box::new(keys), "joined".into_iden()));
            ("joined", "k")
        };
        update.cond_where(self.any_column().equals(key));
    }

    /// Returns an order and a limit, which only MariaDB and MySQL accept in a write.
    fn order(&mut self, is_required: bool) -> Option<(Ordering, Option<u64>)> {
        if !self.t.backend.is_mysql_family() || !(is_required || self.chance(0.25)) {
            return None;
        }
        self.clauses.has_order = true;
        Some((
            self.total_order(),
            self.chance(0.5).then(|| self.pick(&[0, 1, 2, 3, 5, 7])),
        ))
    }

    fn total_order(&mut self) -> Ordering {
        let columns = self.pick(&[&["id"][..], &["label"], &["n", "id"]]);
        columns
            .iter()
            .map(|column| (*column, self.pick(&[Order::Asc, Order::Desc])))
            .collect()
    }
}

type Ordering = Vec<(&'static str, Order)>;

/// Expressions.
impl Generator<'_> {
    fn column(&mut self, name: &'static str) -> Expr {
        match self.clauses.has_join || self.chance(0.7) {
            true => Expr::col((self.qualifier, name)),
            false => Expr::col(name),
        }
    }

    fn any_column(&mut self) -> Expr {
        let name = self.pick(&["id", "id", "n", "n", "label", "owner_id"]);
        self.column(name)
    }

    fn comparison(&mut self, left: Expr) -> Expr {
        let operator = self.pick(&[
            BinOper::SmallerThanOrEqual,
            BinOper::GreaterThan,
            BinOper::NotEqual,
        ]);
        left.binary(operator, self.number())
    }

    fn filter(&mut self, method: Method) -> Option<Condition> {
        let key = match method {
            Method::One(key) => Some(key),
            _ => (self.clauses.key == KeyChange::Value || self.chance(0.08)).then(|| self.number()),
        };
        let all = Condition::all();
        if let Some(key) = key {
            let guard = self.chance(0.6).then(|| self.predicate());
            return Some(
                all.add(Expr::col((self.qualifier, "id")).eq(key))
                    .add_option(guard),
            );
        }
        // A trailing comment would also hide the rest of the plain statement.
        let is_last = method == Method::Many && !self.clauses.has_join && !self.clauses.has_order;
        let (first, second) = (self.predicate(), self.predicate());
        // A sort evaluates the filter before any row is written. An index in that order does not,
        // so a derived table that only some rows need would depend on the plan.
        let derived = format!("from `{}` order by", self.table);
        let is_derived = |expr: &Expr| self.text(expr.clone()).to_lowercase().contains(&derived);
        let may_skip = !(self.clauses.has_order && (is_derived(&first) || is_derived(&second)));
        Some(match self.random.random_range(0..14) {
            0 => return None,
            1 | 2 => all.add(first).add(second),
            3 if may_skip => Condition::any().add(first).add(second),
            4 if may_skip => all.add(Expr::cust(format!(
                "{} OR {}",
                self.text(first),
                self.text(second)
            ))),
            5 if is_last => all.add(Expr::cust(format!("{} -- why", self.text(first)))),
            _ => all.add(first),
        })
    }

    fn predicate(&mut self) -> Expr {
        let column = self.any_column();
        let predicate = match self.random.random_range(0..12) {
            0 | 1 => column.in_subquery(self.set()),
            2 | 3 => column.not_in_subquery(self.set()),
            4 => Expr::exists(self.correlated().expr(Expr::cust("1")).take()),
            5 => Expr::exists(self.correlated().expr(Expr::cust("1")).take()).not(),
            6 => column.lt(self.aggregate()),
            7 => column.is_in([self.number(), self.number(), self.number()]),
            8 => self
                .column("parent_id")
                .is_not_null()
                .and(self.comparison(column)),
            _ => self.comparison(column),
        };
        self.maybe_custom(predicate)
    }

    fn assignment(&mut self) -> Expr {
        let n = self.column("n");
        let value = match self.random.random_range(0..7) {
            0 => Expr::val(self.number()),
            1 | 2 => n.add(self.aggregate()),
            3 => {
                let mut count = Query::select();
                count.expr(Expr::cust("COUNT(*)")).from_as(LINK, "s");
                count.and_where(Expr::col(("s", "parent_id")).equals((self.qualifier, "id")));
                n.add(count)
            }
            4 => Expr::case(n.clone().in_subquery(self.set()), n.add(1))
                .finally(0)
                .into(),
            _ => n.add(1),
        };
        self.maybe_custom(value)
    }

    /// Sometimes turns `expr` into custom SQL, with a comment that resembles SQL.
    fn maybe_custom(&mut self, expr: Expr) -> Expr {
        if self.chance(0.8) {
            return expr;
        }
        let sql = self.text(expr);
        let comment = self.pick(&[
            "why",
            "WHERE (",
            "ORDER BY n LIMIT 1",
            ") RETURNING id;",
            "SELECT n FROM",
        ]);
        Expr::cust(match self.random.random_range(0..5) {
            0 => format!("/* {comment} */ {sql}"),
            1 => format!("{sql} /* {comment} */"),
            2 => format!("{sql} -- {comment}\n"),
            3 if self.t.backend.is_mysql_family() => format!("{sql} # {comment}\n"),
            _ => sql.to_lowercase(),
        })
    }

    fn text(&self, expr: Expr) -> String {
        let select = self
            .t
            .get_database_backend()
            .build(&Query::select().expr(expr).take());
        select.to_string()["SELECT ".len()..].to_owned()
    }

    /// Returns the table of a subquery, under the alias `s`.
    fn source(&mut self) -> TableRef {
        // MySQL can get other rows from a CTE with several references each time that it runs.
        let may_read_cte = !(self.has_read_cte && self.t.backend == Backend::MySql);
        if self.clauses.has_with && self.chance(0.7) && may_read_cte {
            self.has_read_cte = true;
            return "chosen".into_table_ref().alias("s");
        }
        let any = self.pick(&self.tables.clone());
        let table = self.pick(&[self.table, LINK, any]);
        // MySQL reads the written table only through a derived table. InnoDB's cascades change
        // other tables while the statement reads them. In some plans, MariaDB 10.11 mixes up the
        // rows of a sorted update that reads its table directly.
        let needs_copy = match self.t.backend {
            Backend::MySql => table != LINK,
            Backend::MariaDb => table != LINK && (table != self.table || self.is_sorted_update),
            Backend::Postgres | Backend::Sqlite => false,
        };
        match needs_copy || self.chance(0.2) {
            true => TableRef::SubQuery(Box::new(self.derived(table)), "s".into_iden()),
            false => table.into_table_ref().alias("s"),
        }
    }

    /// Returns a query whose limit makes the database materialise it.
    fn derived(&mut self, table: &'static str) -> SelectStatement {
        Query::select()
            .columns(["id", "parent_id", "n"])
            .from(table)
            .order_by_columns(self.total_order())
            .limit(self.pick(&[3, 5, 1_000, 1_000]))
            .take()
    }

    fn subquery_filter(&mut self) -> Option<Expr> {
        self.chance(0.4)
            .then(|| self.comparison(Expr::col(("s", "n"))))
    }

    fn subquery(&mut self) -> SelectStatement {
        let filter = self.subquery_filter();
        Query::select()
            .from(self.source())
            .and_where_option(filter)
            .take()
    }

    fn set(&mut self) -> SelectStatement {
        let (filter, source) = (self.subquery_filter(), self.source());
        let mut column = Expr::col(("s", self.pick(&["id", "parent_id", "n", "n"])));
        // In some plans, MySQL ignores the filter of an `IN` subquery if it can look the value up
        // in a derived table. `tests/databases/same_rows/verification.rs` has that case.
        let is_derived = source != LINK.into_table_ref().alias("s");
        if self.t.backend == Backend::MySql && is_derived && filter.is_some() {
            column = column.add(Expr::cust("0"));
        }
        let mut set = Query::select();
        set.expr(column).from(source).and_where_option(filter);
        if self.chance(0.2) {
            let other = self.subquery().column(("s", "n")).take();
            let mut union = self.pick(&[UnionType::All, UnionType::Distinct]);
            // If PostgreSQL probes an index of the target with the values of a `UNION ALL`, even a
            // plain write can skip a row whose lock it has waited for.
            if self.t.backend == Backend::Postgres && self.has_two_sessions {
                union = UnionType::Distinct;
            }
            set.union(union, other);
        }
        set
    }

    fn correlated(&mut self) -> SelectStatement {
        let inner = Expr::col(("s", self.pick(&["parent_id", "n"])));
        self.subquery()
            .and_where(inner.equals((self.qualifier, "id")))
            .take()
    }

    fn aggregate(&mut self) -> Expr {
        let n = || Expr::col(("s", "n"));
        let function = self.pick(&[
            Func::max(n()),
            Func::max(n()),
            Func::min(n()),
            Func::count(n()),
        ]);
        let value = Func::coalesce([function.into(), Expr::cust("0")]);
        self.subquery().expr(value).take().into()
    }
}
