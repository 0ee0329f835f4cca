//! An application written against the released versions. `scripts/released` builds it with each
//! baseline, and the `upgraded` binary builds it with the current code.
//!
//!   released fill URL        migrates, and leaves a row in each state
//!   released write URL       alternates captured writes and custom events, until its input ends
//!   released relay URL       prints each delivered event and each pause, until its input ends
//!   released subscribe URL   the same, for the subscription `search`
//!   released remove URL      removes the subscription `search`
//!   released pause URL       pauses `mail.*`
//!   released resume URL      resumes `mail.*`
//!   released cancel URL      cancels the schedule key `a`, and prints the result
//!   released contract URL    prints the AsyncAPI document
//!
//! An older baseline is built with the feature `before-COMMIT` for each later baseline.

#![allow(
    unexpected_cfgs,
    reason = "only `scripts/released` declares the `before-` features"
)]
#![allow(
    clippy::print_stdout,
    dead_code,
    elided_lifetimes_in_paths,
    reason = "the tests read its output, `attributes` is only compiled, and its migrations are \
              written like SeaORM's examples"
)]
#![allow(deprecated, reason = "it uses the names of the released versions")]

mod attributes;
#[cfg(not(feature = "before-bb662d8"))]
mod failures;
mod fill;
#[cfg(not(feature = "before-e72e732"))]
mod fines;
#[cfg(not(feature = "before-6ae9f33"))]
mod handlers;
#[cfg(not(feature = "before-6ae9f33"))]
mod holds;
#[cfg(not(feature = "before-ab0c7f3"))]
mod installed;
#[cfg(not(feature = "before-e72e732"))]
mod life_cycle;
#[cfg(not(feature = "before-31edf3e"))]
mod operations;
#[cfg(not(feature = "before-bb662d8"))]
mod recalls;
#[cfg(not(feature = "before-ab0c7f3"))]
mod renewals;
#[cfg(not(feature = "before-e9e1b68"))]
mod shipping;
#[cfg(not(feature = "before-e9e1b68"))]
mod subscriptions;
mod invoices;
mod resends;
mod tables;

use std::error::Error;
use std::time::Duration;

use hare_seaorm::{CallableDelivery, OutboxDelivery, OutboxMessage, OutboxRelay, outbox};
use sea_orm::{ConnectionTrait, Database, DatabaseConnection, IntoActiveModel, Schema, Set};
use serde_json::json;
use tokio::io::AsyncReadExt;
use tracing_subscriber::layer::{Context, Layer, SubscriberExt};

use tables::loan;

type Outcome = Result<(), Box<dyn Error + Send + Sync>>;

async fn input_ends() {
    let mut rest = Vec::new();
    let _ = tokio::io::stdin().read_to_end(&mut rest).await;
}

async fn write(db: &DatabaseConnection) -> Outcome {
    let mut table = Schema::new(db.get_database_backend()).create_table_from_entity(loan::Entity);
    db.execute(table.if_not_exists()).await?;
    let new = loan::ActiveModel {
        status: Set("0".to_owned()),
        ..Default::default()
    };
    let loan = new.insert(db).await?;
    println!("0");
    let end = tokio::spawn(input_ends());
    let mut number = 0;
    while !end.is_finished() {
        number += 1;
        if number % 2 == 0 {
            let mut loan = loan.clone().into_active_model();
            loan.status = Set(number.to_string());
            loan.update(db).await?;
        } else {
            let message =
                OutboxMessage::new("released.own", &json!(number))?.ordering_key("released");
            outbox::enqueue(db, message).await?;
        }
        println!("{number}");
    }
    Ok(())
}

/// Prints the names of the log events that report a pause and its end.
struct PrintPauses;

impl<S: tracing::Subscriber> Layer<S> for PrintPauses {
    fn on_event(&self, event: &tracing::Event<'_>, _: Context<'_, S>) {
        let name = event.metadata().name();
        if name.starts_with("hare.topics_") {
            println!("{name}");
        }
    }
}

fn print_events() -> impl OutboxDelivery<outbox::Model> {
    CallableDelivery::new(|event: outbox::Model| async move {
        let key = event.ordering_key.unwrap_or_default();
        println!("{} {key} {}", event.topic, event.payload.as_str());
        Ok::<_, std::io::Error>(())
    })
}

async fn run(relay: OutboxRelay) -> Outcome {
    tracing::subscriber::set_global_default(tracing_subscriber::registry().with(PrintPauses))?;
    // No wakeup reaches this process. Frequent polls make it compete with the newer relay.
    let relay = relay.poll_interval(Duration::from_millis(10));
    relay.run_until(input_ends()).await?;
    Ok(())
}

#[tokio::main]
async fn main() -> Outcome {
    let arguments: Vec<String> = std::env::args().skip(1).collect();
    let [command, url] = &arguments[..] else {
        return Err("usage: released COMMAND URL".into());
    };
    let db = Database::connect(url).await?;
    match &**command {
        "fill" => fill::fill(&db).await,
        "install" => Ok(hare_seaorm_migration::install(&db).await?),
        "write" => write(&db).await,
        "relay" => run(OutboxRelay::new(db, print_events())).await,
        #[cfg(not(feature = "before-e9e1b68"))]
        "subscribe" => {
            let search = hare_seaorm::Subscription::new("search", print_events());
            run(OutboxRelay::with_subscriptions(db).subscribe(search)).await
        }
        #[cfg(not(feature = "before-31edf3e"))]
        "pause" => operations::pause(&db).await,
        #[cfg(not(feature = "before-31edf3e"))]
        "resume" => operations::resume(&db).await,
        #[cfg(not(feature = "before-31edf3e"))]
        "contract" => operations::contract(),
        #[cfg(not(feature = "before-e72e732"))]
        "remove" => life_cycle::remove(&db).await,
        #[cfg(not(feature = "before-6ae9f33"))]
        "cancel" => handlers::cancel(&db).await,
        other => Err(format!("released: unknown command `{other}`").into()),
    }
}
