//! The `growth` benchmark: how the cost of each feature changes between two sizes, ten times apart.
//!
//! Each area adds its operations to a [`Table`]. An operation returns its cost per item or per
//! call, which should be the same at both sizes. It fails unless it has done all of its work.
//! Operations do not depend on one another, so `--only` can select any of them.

mod admin;
mod bench;
mod cli;
mod custom_events;
mod dashboard;
mod data;
mod feed;
mod history;
mod http;
mod inbox;
mod relay;
mod report;
mod subscriptions;
mod table;
mod tool;
mod webhooks;
mod writes;

use std::path::PathBuf;
use std::time::Duration;

use hare_seaorm::Connection;
use tokio::time::timeout;

use self::bench::{Bench, Size};
use self::table::{Fixture, Operation, Table};
use crate::selection::Selection;
use crate::{Arguments, pool};

type Result<T = ()> = std::result::Result<T, Box<dyn std::error::Error + Send + Sync>>;

/// Adds the operations of an area to the table.
type Area = fn(&mut Table);

const AREAS: [(&str, Area); 11] = [
    ("writes", writes::add),
    ("enqueue", custom_events::add),
    ("relay", relay::add),
    ("subscriptions", subscriptions::add),
    ("history", history::add),
    ("inbox", inbox::add),
    ("admin", admin::add),
    (tool::NAME, cli::add),
    ("dashboard", dashboard::add),
    ("webhooks", webhooks::add),
    ("feed", feed::add),
];

/// With fewer events, some operations would have no item at the smaller size.
const MIN_EVENTS: u32 = 2_000;

/// The options of the `growth` benchmark.
#[derive(Debug, clap::Args)]
#[group(skip)]
pub struct Options {
    /// The `hare-outbox` binary that `growth` runs. The default is the one next to this program.
    #[arg(long, value_name = "PATH")]
    hare_outbox: Option<PathBuf>,
}

/// Measures the selected operations, and prints the results. Fails afterwards if any has failed.
pub async fn run(url: &str, arguments: &Arguments, selection: Selection<'_>) -> Result {
    let events = arguments.events;
    if events < MIN_EVENTS {
        return Err(format!("`--events {events}` is too small: pass at least {MIN_EVENTS}").into());
    }
    let mut operations = Table::collect(&AREAS);
    operations.retain(|operation| selection.includes(&operation.name));
    if operations.is_empty() || arguments.rounds == 0 {
        return Err("`--only` or `--rounds` selects nothing: omit them to see the names".into());
    }
    let is_tool_needed = operations.iter().any(|it| it.name.starts_with(tool::NAME));
    let tool = tool::Tool::find(arguments.growth.hare_outbox.clone(), url, is_tool_needed)?;
    let db = Connection::new(pool::connect_with_defaults(url).await?);
    let mut bench = Bench::new(db, events as usize, tool)?;
    data::create_tables(bench.db.plain()).await?;

    // A cold start would inflate the cost at the smaller size, and thus hide growth.
    measure(&bench, Fixture::Empty, &mut operations).await?;
    for operation in &mut operations {
        operation.samples[Size::Small as usize].clear();
    }
    for _ in 0..arguments.rounds {
        for fixture in [Fixture::Empty, Fixture::Stored, Fixture::Subscribed] {
            for size in [Size::Small, Size::Large] {
                bench.size = size;
                measure(&bench, fixture, &mut operations).await?;
            }
        }
    }
    bench.db.close().await?;
    report::print(&operations, arguments.json);
    match operations.iter().filter(|it| it.has_failed).count() {
        0 => Ok(()),
        failed => Err(format!("{failed} operations failed: see the errors above").into()),
    }
}

/// Adds a sample to each operation that runs on `fixture`.
async fn measure(bench: &Bench, fixture: Fixture, operations: &mut [Operation]) -> Result {
    // Ends an operation that waits for events that never arrive.
    let time_limit = Duration::from_millis(20_000 + 2 * bench.events() as u64);
    let selected = (operations.iter_mut()).filter(|it| it.fixture == fixture && !it.has_failed);
    for (index, operation) in selected.enumerate() {
        if index == 0 || fixture == Fixture::Empty {
            bench.prepare(fixture).await?;
        }
        let result = timeout(time_limit, (operation.run)(bench)).await;
        match result.unwrap_or_else(|_| Err(format!("it took more than {time_limit:?}").into())) {
            Ok(sample) => operation.samples[bench.size as usize].push(sample),
            Err(error) => {
                eprintln!("error: `{}` failed: {error:?}", operation.name);
                operation.has_failed = true;
            }
        }
        if fixture == Fixture::Stored {
            bench.publish().await?;
        }
    }
    Ok(())
}
