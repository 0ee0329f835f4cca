//! Generates the writes of a given number of rows from a seed.

use chrono::NaiveTime;
use hare_seaorm_tests::Backend;
use rand::rngs::StdRng;
use rand::seq::IndexedRandom;
use rand::{RngExt, SeedableRng};
use sea_orm::prelude::{DateTimeUtc, Decimal, Uuid};
use sea_orm::sea_query::{
    DeleteStatement, Expr, ExprTrait, Func, InsertStatement, OnConflict, Query, UpdateStatement,
};
use sea_orm::{Condition, DbBackend, Value};

use super::tables::{TYPED, Table};

/// Uses of a value whose result depends on its type on MariaDB and MySQL.
const MYSQL_USES: [&str; 14] = [
    "?",
    "?",
    "CONCAT(?)",
    "LENGTH(?)",
    "HEX(?)",
    "? + 0",
    "? / 3",
    "7 - ?",
    "IF(label > 0, ?, '')",
    "GREATEST(?, words)",
    "? + INTERVAL 1 SECOND",
    "TIMESTAMP('2026-01-01', ?)",
    "DATE_FORMAT(?, '%T.%f')",
    "CAST(JSON_ARRAY(?) AS CHAR)",
];

pub struct Program {
    pub table: Table,
    /// The number of rows that each write selects or inserts.
    pub rows: usize,
    pub in_transaction: bool,
    pub writes: Vec<Write>,
}

pub enum Write {
    Update(UpdateStatement),
    Upsert(InsertStatement),
    Delete(DeleteStatement),
}

impl Write {
    /// Returns the start of the statement and of its values.
    pub fn describe(&self, backend: DbBackend) -> String {
        let statement = match self {
            Self::Update(update) => backend.build(update),
            Self::Upsert(insert) => backend.build(insert),
            Self::Delete(delete) => backend.build(delete),
        };
        let values = statement.values.map(|values| values.0).unwrap_or_default();
        let (count, first) = (values.len(), &values[..values.len().min(8)]);
        format!("{:.400}\n{count} values: {first:?}", statement.sql)
    }
}

pub fn program(backend: Backend, rows: usize, seed: u64) -> Program {
    let mut random = StdRng::seed_from_u64(seed);
    // Some thresholds apply to only one of the tables.
    let table = match rows & !1 {
        128 | 200 | 256 => Table::Pair,
        512 | 1_024 => Table::Single,
        _ => *[Table::Single, Table::Pair].choose(&mut random).unwrap(),
    };
    let in_transaction = random.random_bool(0.5);
    let mut generator = Generator {
        backend,
        table,
        rows: rows.try_into().unwrap(),
        random,
    };
    // Small updates are cheap, so they try more values.
    let updates = if rows < 100 { 4 } else { 1 };
    let mut writes = Vec::from_iter((0..updates).map(|_| generator.update()));
    writes.extend(generator.upsert());
    writes.push(generator.delete());
    Program {
        table,
        rows,
        in_transaction,
        writes,
    }
}

struct Generator {
    backend: Backend,
    table: Table,
    rows: i32,
    random: StdRng,
}

impl Generator {
    fn pick<T: Clone>(&mut self, options: &[T]) -> T {
        options.choose(&mut self.random).expect("an option").clone()
    }

    fn bind_limit(&self) -> i32 {
        match self.backend {
            Backend::Sqlite => 32_766,
            _ => 65_535,
        }
    }

    fn update(&mut self) -> Write {
        let mut update = Query::update();
        update.table(self.table.name());
        let column = self.pick(&[&TYPED[..], &["words"; 4], &["n"]].concat());
        let value = match column {
            "n" => Expr::col("n").sub(self.pick::<Value>(&[9.into(), 9_u32.into(), 9_u8.into()])),
            _ => self.assignment(column),
        };
        update.value(column, value);
        update.value("revision", Expr::cust("revision + 1"));
        Write::Update(update.cond_where(self.filter(1)).take())
    }

    /// Returns an upsert of which half the rows exist, if they fit in a statement.
    fn upsert(&mut self) -> Option<Write> {
        let key = Vec::from_iter(self.table.key(0).into_iter().map(|(name, _)| name));
        let columns = [&key[..], &["label", "n", "revision"]].concat();
        if self.rows * columns.len() as i32 > self.bind_limit() {
            return None;
        }
        let mut insert = Query::insert();
        insert.into_table(self.table.name()).columns(columns);
        for label in (self.rows / 2..).take(self.rows as usize) {
            let key = self.table.key(label).into_iter().map(|(_, value)| value);
            insert.values_panic(key.chain([label, 100, 0].map(Value::from)).map(Expr::val));
        }
        insert.on_conflict(OnConflict::columns(key).update_column("n").to_owned());
        Some(Write::Upsert(insert))
    }

    fn delete(&mut self) -> Write {
        let mut delete = Query::delete();
        delete.from_table(self.table.name());
        Write::Delete(delete.cond_where(self.filter(0)).take())
    }

    fn assignment(&mut self, column: &'static str) -> Expr {
        let value = self.value(column);
        match self.random.random_range(0..5) {
            0 => Func::coalesce([Expr::val(value), Expr::col(column)]).into(),
            1 => Expr::case(Expr::cust("label > 9"), value).into(),
            _ if self.backend.is_mysql_family() && column == "words" => {
                Expr::cust_with_values(self.pick(&MYSQL_USES), [value])
            }
            _ => Expr::val(value),
        }
    }

    /// Returns a filter that selects the program's rows, for a statement that has already `bound`
    /// so many values.
    fn filter(&mut self, bound: i32) -> Condition {
        let column = self.pick(&TYPED);
        let comparison = Expr::col(column).ne(self.value(column));
        let mut filter = Condition::all()
            .add(Expr::col("label").lte(self.rows))
            .add(comparison.or(Expr::cust("label > 0")));
        // A volatile filter needs a list of keys on every database.
        match (self.random.random_range(0..8), self.backend) {
            (0, Backend::MariaDb | Backend::MySql) => filter = filter.add(Expr::cust("RAND() < 2")),
            (0, _) => filter = filter.add(Expr::cust("random() <> 2")),
            (1, _) => filter = filter.add(Expr::cust("CURRENT_DATE > '2020-01-01'")),
            _ => {}
        }
        let room = self.bind_limit() - bound - 2;
        let key_values = self.rows * self.table.key(0).len() as i32;
        let length = match self.random.random_range(0..24) {
            0 => room - key_values - self.pick(&[0, 1, 2]),
            1..=12 => self.pick(&[61, 62, 63, 100, 1_000]),
            _ => 0,
        };
        filter.add_option((length > 0).then(|| Expr::col("id").is_not_in(-length..0)))
    }

    /// Returns a value for `column`. MariaDB and MySQL convert any value to text.
    fn value(&mut self, column: &str) -> Value {
        let time: DateTimeUtc = "2026-12-24T23:59:59.654321Z".parse().unwrap();
        let exact: Decimal = "12345678.12345678901234567891".parse().unwrap();
        let is_mysql = self.backend.is_mysql_family();
        let kind = match column {
            "words" if is_mysql => self.pick(&[&TYPED[..], &["moment", "other", "other"]].concat()),
            _ => column,
        };
        let values: &[Value] = match kind {
            "words" => &["it's \\ ? é 🐇", "", "007", "1e3", "a"].map(Value::from),
            "bytes" if is_mysql => &[vec![0xff_u8, b'\''].into(), Uuid::max().into()],
            "bytes" => &[vec![0xff_u8, b'\''].into(), Value::Bytes(None)],
            "exact" => &[exact.into(), (-9_i8).into(), 9_u32.into(), 9_i64.into()],
            "real_number" => &[0.1_f32.into(), 1e-300.into(), Value::Double(None)],
            "moment" => &[
                time.into(),
                time.naive_utc().into(),
                time.fixed_offset().into(),
                time.date_naive().into(),
            ],
            _ => &[
                time.time().into(),
                NaiveTime::from_hms_opt(1, 2, 3).into(),
                time::Time::from_hms_micro(10, 11, 12, 500).unwrap().into(),
                u64::MAX.into(),
                true.into(),
                exact.to_string().into(),
                serde_json::json!({"a": ["é", 1]}).into(),
                Value::String(None),
            ],
        };
        self.pick(values)
    }
}
