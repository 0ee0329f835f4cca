//! The `handlers` benchmark: relays whose handlers wait, compute or block, and a relay behind an
//! old snapshot. `benchmarks/peers` uses this module too, and adds River.
//!
//! CPU usage is that of the whole machine, so the database server must be local, and nothing else
//! may run.

mod calls;
mod hare;
pub mod library;
mod metric;
mod probe;
mod snapshot;

use clap::ValueEnum;

use self::hare::Mode;
use self::library::Library;
use self::metric::Metric;
use self::snapshot::SnapshotOptions;
use crate::comparison::Comparison;
use crate::load::BoxError;
use crate::selection::Selection;

#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
enum Workload {
    /// 100 calls of 2 s each. The relay is dropped a second after the 90th.
    Crash,
    /// The same with one ordering key. The relay is dropped a second after the fifth call.
    CrashOneKey,
    /// 100 calls of 2 s each, and five relays that poll every 500 ms.
    Sharing,
    /// One call of 15 s among 99 instant ones, then new events for the 99 keys.
    SlowCall,
    /// 200 calls that only compute.
    Compute,
    /// An instant handler, while 300 calls of another each block one of 16 threads for 50 ms.
    Blocking,
    /// 20 events a second, before and after `--snapshot-events` pass behind an open snapshot.
    Snapshot,
}

/// The options of the `handlers` benchmark.
#[derive(Debug, clap::Args)]
pub struct Options {
    /// Runs only these comma-separated workloads of `handlers`.
    #[arg(long, value_delimiter = ',')]
    workloads: Vec<Workload>,
    #[command(flatten)]
    snapshot: SnapshotOptions,
}

#[derive(Clone, Copy)]
enum Variant<'a> {
    Hare(Mode),
    Peer(&'a dyn Library),
}

impl Variant<'_> {
    fn library(&self) -> &dyn Library {
        match self {
            Self::Hare(mode) => mode,
            Self::Peer(library) => *library,
        }
    }
}

/// Measures a direct relay, subscriptions and `peers` in the database at `url`.
pub async fn run(
    url: &str,
    rounds: usize,
    options: &Options,
    selection: Selection<'_>,
    peers: &[&dyn Library],
) -> Result<Vec<Comparison>, BoxError> {
    let mut variants = vec![
        Variant::Hare(Mode::Direct),
        Variant::Hare(Mode::Subscriptions),
    ];
    variants.extend(peers.iter().copied().map(Variant::Peer));
    variants.retain(|variant| selection.includes(variant.library().name()));
    let workloads = match options.workloads.as_slice() {
        [] => Workload::value_variants(),
        selected => selected,
    };

    let mut all = Vec::new();
    for &workload in workloads {
        let mut comparisons = Vec::new();
        for variant in variants.repeat(rounds) {
            let metrics = tokio::task::block_in_place(|| measure(workload, variant, url, options))?;
            // A workload always returns its metrics in the same order.
            for (index, Metric { title, unit, value }) in metrics.into_iter().enumerate() {
                if index == comparisons.len() {
                    comparisons.push(Comparison::with_unit(title, Mode::Direct.name(), unit));
                }
                comparisons[index].add_sample(variant.library().name(), value);
            }
        }
        all.extend(comparisons);
    }
    Ok(all)
}

/// Runs one workload in a new runtime, so that no task or connection outlives it.
fn measure(
    workload: Workload,
    variant: Variant<'_>,
    url: &str,
    options: &Options,
) -> Result<Vec<Metric>, BoxError> {
    let mut runtime = tokio::runtime::Builder::new_multi_thread();
    if workload == Workload::Blocking {
        runtime.worker_threads(16);
    }
    let library = variant.library();
    runtime.enable_all().build()?.block_on(async {
        match (workload, variant) {
            (Workload::Crash, _) => calls::crash(library, url).await,
            (Workload::CrashOneKey, Variant::Hare(_)) => calls::crash_one_key(library, url).await,
            (Workload::Sharing, _) => calls::sharing(library, url).await,
            (Workload::SlowCall, Variant::Hare(_)) => calls::slow_call(library, url).await,
            (Workload::Compute, _) => calls::compute(library, url).await,
            (Workload::Blocking, _) => calls::blocking(library, url).await,
            (Workload::Snapshot, Variant::Hare(mode)) => {
                snapshot::run(mode, url, &options.snapshot).await
            }
            // These depend on ordering keys and on the outbox's tables.
            (Workload::CrashOneKey | Workload::SlowCall | Workload::Snapshot, Variant::Peer(_)) => {
                Ok(Vec::new())
            }
        }
    })
}
