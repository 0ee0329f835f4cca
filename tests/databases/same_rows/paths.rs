//! Snapshots of the statements that each path of an update or delete runs, and of its log event.
//!
//! They omit the foreign key lookups, the savepoints and the insert of the events. After a
//! deliberate change, run these tests with `INSTA_UPDATE=always`, and review the difference.

use std::fmt::Write as _;

use hare_seaorm::Connection;
use hare_seaorm_tests::statements::Statements;
use hare_seaorm_tests::{Backend, TestDb, logs, on_backends};
use sea_orm::ConnectionTrait;
use sea_orm::sea_query::{Expr, ExprTrait, Query};

use super::case::Case;
use super::tables::{Schema, Table};
use super::write::Write;

/// Collects the text of one snapshot.
struct Recorder<'t> {
    t: &'t TestDb,
    text: String,
}

/// A write of a table that has the rows 1 to 4.
struct Example {
    title: &'static str,
    schema: Schema,
    table: Table,
    /// Runs on the write's connection beforehand.
    setup: &'static str,
    /// Runs in another session after the locking read.
    interruption: Option<&'static str>,
    write: fn(Case<'_>) -> Write,
}

fn example(title: &'static str, table: Table, write: fn(Case<'_>) -> Write) -> Example {
    Example {
        title,
        schema: Schema::Flat,
        table,
        setup: "",
        interruption: None,
        write,
    }
}

impl Example {
    fn on(self, schema: Schema) -> Self {
        Self { schema, ..self }
    }

    fn after(self, setup: &'static str) -> Self {
        Self { setup, ..self }
    }

    fn interrupted_by(self, sql: &'static str) -> Self {
        let interruption = Some(sql);
        Self {
            interruption,
            ..self
        }
    }
}

fn paths() -> Vec<logs::Line> {
    let mut lines = logs::about(&"path=");
    lines.retain(|line| line.name == "hare.write_path");
    lines
}

impl Recorder<'_> {
    async fn record(&mut self, example: Example) {
        let case = Case::create(self.t, example.schema, example.table).await;
        case.fill(4).await;
        let with_table = |sql: &str| sql.replace("$table", example.table.name());
        let mut pool = self.t.another_pool(1).await;
        if !example.setup.is_empty() {
            let setup = with_table(example.setup);
            pool.execute_unprepared(&setup).await.unwrap();
        }
        let statements = match example.interruption {
            Some(sql) => {
                Statements::watch_and_interrupt(&mut pool, self.t, " FOR ", with_table(sql))
            }
            None => Statements::watch(&mut pool),
        };
        let write = (example.write)(case);
        let earlier_paths = paths().len();
        let rows = write.by_builder(&Connection::new(pool)).await.unwrap();
        writeln!(self.text, "-- {}: {rows} affected", example.title).unwrap();
        for line in paths().into_iter().skip(earlier_paths) {
            let fields = ["path", "reason", "fallback"].map(|name| line.fields.get(name));
            let fields = Vec::from_iter(fields.into_iter().flatten().map(String::as_str));
            writeln!(self.text, "-- path: {}", fields.join("; ")).unwrap();
        }
        for sql in statements.take() {
            let is_event = sql.starts_with("INSERT INTO") && sql.contains("hare_outbox");
            if !is_event && !sql.contains("pg_extension") {
                writeln!(self.text, "{sql}").unwrap();
            }
        }
        self.text.push('\n');
    }
}

fn update(case: Case<'_>, filter: &str) -> Write {
    case.update("n", "0", Some(case.expr(filter)))
}

fn delete(case: Case<'_>, filter: &str) -> Write {
    case.delete(Some(case.expr(filter)))
}

fn by_key(case: Case<'_>) -> Write {
    case.update("n", "0", Some(Expr::col("id").eq(2)))
}

const LINKED: &str = "id IN (SELECT id FROM link)";
const NEW_ROW: &str = "INSERT INTO $table (id, n) VALUES (5, 5)";
const REPLIES: &str = "UPDATE $table SET parent_id = 1 WHERE id = 2";

/// Returns the examples for every database. `after` and `both` use the multi-statement strategy.
fn common(after: Table, both: Table) -> Vec<Example> {
    vec![
        example("update by key", after, by_key),
        example("update by key, with before images", both, by_key),
        example("update", after, |case| update(case, "n > 2")),
        example("update, with before images", both, |case| {
            update(case, "n > 2")
        }),
        example("update with a subquery", both, |case| update(case, LINKED)),
        example("update of a key that cascades", after, |case| {
            let mut update = Query::update();
            update.table(case.table.name()).value("id", 9);
            Write::Update(update.and_where(case.expr("n = 2")).take().into())
        })
        .on(Schema::Children),
        example("delete", after, |case| delete(case, "n > 2")),
        example("delete that cascades", after, |case| delete(case, LINKED)).on(Schema::Children),
        example("delete of uncaptured parents", Table::Uncaptured, |case| {
            delete(case, "n > 2")
        })
        .on(Schema::Children),
    ]
}

fn on_postgres() -> Vec<Example> {
    let both = Table::PortableBothImages;
    vec![
        example("single statement", Table::Default, by_key),
        example(
            "single statement, with before images",
            Table::BothImages,
            by_key,
        ),
        example("volatile filter", both, |case| {
            update(case, "n > 2 AND random() < 2")
        }),
        example("update that meets a new row", both, |case| {
            update(case, "n > 2")
        })
        .interrupted_by(NEW_ROW),
        example("delete that meets a new row", Table::Uncaptured, |case| {
            delete(case, "n > 2")
        })
        .on(Schema::Children)
        .interrupted_by(NEW_ROW),
    ]
}

fn on_mysql() -> Vec<Example> {
    let table = Table::Default;
    vec![
        example("no matching row", table, |case| update(case, "n > 9")),
        example("one matching row", table, |case| update(case, "n = 2")),
        example("limit", table, |case| {
            update(case, "n > 1").first_by("n", 2)
        }),
        example("clock", table, |case| {
            case.update("note", "NOW(3)", Some(case.expr("n > 2 AND NOW() > 0")))
        }),
        example("volatile filter", table, |case| {
            update(case, "n > 2 AND RAND() < 2")
        }),
        example("view", table, |case| {
            update(case, "id IN (SELECT id FROM linked)")
        }),
        example("view, and a row that keeps its values", table, |case| {
            update(case, "id IN (SELECT id FROM linked)")
        })
        .after("UPDATE $table SET n = 0 WHERE id = 2"),
        example("partial key", table, |case| update(case, "id > 2")).on(Schema::Tenants),
        example("safe updates", table, |case| update(case, "id > 2"))
            .after("SET sql_safe_updates = 1"),
        example("update that meets a new row", table, |case| {
            update(case, "n > 2")
        })
        .after("SET SESSION TRANSACTION ISOLATION LEVEL READ COMMITTED")
        .interrupted_by(NEW_ROW),
        example("verified update that meets a new row", table, |case| {
            update(case, "n > 2")
        })
        .on(Schema::Tenants)
        .after("SET SESSION TRANSACTION ISOLATION LEVEL READ COMMITTED")
        .interrupted_by(NEW_ROW),
        example("delete of a tree", table, |case| delete(case, "n < 4"))
            .on(Schema::Tree("CASCADE"))
            .after(REPLIES),
        example("delete that orphans its own rows", table, |case| {
            delete(case, "n < 4")
        })
        .on(Schema::Tree("SET NULL"))
        .after(REPLIES),
    ]
}

#[on_backends(postgres, postgres18, mariadb, mysql, sqlite)]
async fn each_path_runs_its_reviewed_statements(t: TestDb) {
    logs::listen();
    t.execute(
        "CREATE TABLE link (id int PRIMARY KEY); INSERT INTO link VALUES (2), (3); \
         CREATE VIEW linked AS SELECT id FROM link GROUP BY id",
    )
    .await;
    let examples = match t.backend {
        Backend::Postgres => [
            common(Table::Portable, Table::PortableBothImages),
            on_postgres(),
        ],
        Backend::Sqlite => [common(Table::Default, Table::BothImages), Vec::new()],
        _ => [common(Table::Default, Table::BothImages), on_mysql()],
    };
    let mut recorder = Recorder {
        t: &t,
        text: String::new(),
    };
    // PostgreSQL 18 has another single statement.
    let is_newer = t.is_postgres_from(18).await;
    for example in examples.into_iter().flatten() {
        recorder.record(example).await;
    }
    let suffix = if is_newer { "18" } else { "" };
    let name = format!("{:?}{suffix}", t.backend).to_lowercase();
    insta::with_settings!({ prepend_module_to_snapshot => false, omit_expression => true }, {
        insta::assert_snapshot!(name, recorder.text);
    });
}
