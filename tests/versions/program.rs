//! The commands that both versions share. Each prints its results and log events as lines of text.
#![allow(
    clippy::unwrap_used,
    clippy::print_stdout,
    reason = "a test reads the output"
)]

use std::fmt::{Debug, Write};
use std::time::Duration;

use futures_util::future::LocalBoxFuture;
use hare_seaorm::admin::OutboxAdmin;
use hare_seaorm::{OutboxRelay, Subscription, capture};
use sea_orm::{Database, DatabaseConnection, DbErr};
use tokio::sync::Notify;
use tracing::field::Field;
use tracing_subscriber::layer::{Context, Layer, SubscriberExt};

/// Notified when a handler has been called.
static HANDLED: Notify = Notify::const_new();

/// An entity, and a subscription of the same name as the case.
pub(crate) struct Case {
    pub(crate) name: &'static str,
    pub(crate) subscription: fn() -> Subscription,
    /// Inserts and deletes the row with this id.
    pub(crate) write: fn(&DatabaseConnection, i32) -> Written<'_>,
    /// Updates the row with this id. If the flag is set, it also stores the version's values.
    pub(crate) update: fn(&DatabaseConnection, i32, bool) -> Written<'_>,
}

pub(crate) type Written<'a> = LocalBoxFuture<'a, Result<(), DbErr>>;

/// Declares `CASES`. Each has a module, a table, capture options, fields with the values that the
/// version writes, and the options of its subscription.
macro_rules! cases {
    ($(
        $case:ident::$module:ident in $table:tt ($($option:tt)*)
        { $($(#$attribute:tt)* $field:ident: [$($type:tt)+] = $value:expr),* }
        $(.$method:ident $arguments:tt)*;
    )*) => {
        const CASES: &[program::Case] = &[$($case::$module::CASE),*];

        $(mod $case { pub(crate) mod $module {
            use hare_seaorm::{ChangeCapture, EntityChange, Subscription};
            use sea_orm::Set;
            use sea_orm::entity::prelude::*;

            #[derive(Clone, Debug, PartialEq, Eq, DeriveEntityModel, ChangeCapture)]
            #[sea_orm(table_name = $table)]
            #[hare(capture($($option)*))]
            pub struct Model {
                #[sea_orm(primary_key, auto_increment = false)]
                pub id: i32,
                pub kind: String,
                $($(#$attribute)* pub $field: $($type)+,)*
            }

            #[derive(Copy, Clone, Debug, EnumIter, DeriveRelation)]
            pub enum Relation {}

            pub(crate) const CASE: crate::program::Case = crate::program::Case {
                name: stringify!($case),
                subscription: || {
                    Subscription::typed(stringify!($case), handle)
                        $(.$method $arguments)*
                },
                write: |db, id| Box::pin(write(db, id)),
                update: |db, id, stores_values| Box::pin(update(db, id, stores_values)),
            };

            async fn handle(change: EntityChange<Entity>) -> std::io::Result<()> {
                crate::program::print_call(change.event().id, &change.row());
                Ok(())
            }

            fn new_row(id: i32) -> ActiveModel {
                ActiveModel {
                    id: Set(id),
                    kind: Set(stringify!($case).to_owned()),
                    $($field: Set($value),)*
                }
            }

            async fn write(db: &DatabaseConnection, id: i32) -> Result<(), DbErr> {
                new_row(id).insert(db).await?.delete(db).await.map(drop)
            }

            async fn update(
                db: &DatabaseConnection,
                id: i32,
                stores_values: bool,
            ) -> Result<(), DbErr> {
                let mut row = if stores_values { new_row(id) } else { Default::default() };
                row.id = sea_orm::Unchanged(id);
                row.kind = Set(stringify!($case).to_owned());
                row.update(db).await.map(drop)
            }
        } })*
    };
}

pub(crate) use cases;

pub(crate) fn print_call(id: uuid::Uuid, row: &dyn Debug) {
    println!("handled {id} {row:?}");
    HANDLED.notify_one();
}

struct PrintLogs;

impl<S: tracing::Subscriber> Layer<S> for PrintLogs {
    fn on_event(&self, event: &tracing::Event<'_>, _: Context<'_, S>) {
        let mut line = event.metadata().name().to_owned();
        if line.starts_with("hare.") {
            event.record(&mut |field: &Field, value: &dyn Debug| {
                write!(line, " {field}={value:?}").unwrap();
            });
            println!("{line}");
        }
    }
}

/// Runs the command in the arguments, which follows the database's URL.
pub(crate) async fn run(cases: &[Case]) {
    let subscriber = tracing_subscriber::registry().with(PrintLogs);
    tracing::subscriber::set_global_default(subscriber).unwrap();
    let arguments = Vec::from_iter(std::env::args().skip(1));
    let db = Database::connect(&arguments[0]).await.unwrap();
    let hour = Duration::from_hours(1);
    let mut relay = OutboxRelay::with_subscriptions(db.clone())
        .retry_base(hour)
        .retry_max(hour);
    for case in cases {
        relay = relay.subscribe((case.subscription)());
    }
    match arguments[1].as_str() {
        "write" => {
            for case in cases {
                (case.write)(&db, arguments[2].parse().unwrap())
                    .await
                    .unwrap();
            }
        }
        // The other arguments name the cases of the rows 1, 2 and so on.
        command @ ("update" | "store") => {
            for (id, name) in (1..).zip(&arguments[2..]) {
                let case = cases
                    .iter()
                    .find(|case| case.name == name.as_str())
                    .unwrap();
                (case.update)(&db, id, command == "store").await.unwrap();
            }
        }
        "check" => println!("{}", capture::check(&db).await.unwrap()),
        "start" => relay.run_until(HANDLED.notified()).await.unwrap(),
        "flush" => {
            relay.register_subscriptions().await.unwrap();
            OutboxAdmin::new(db.clone()).retry_waiting().await.unwrap();
            relay.flush(10_000).await.unwrap();
        }
        "catch-up" => {
            relay.register_subscriptions().await.unwrap();
            let admin = OutboxAdmin::new(db.clone());
            println!(
                "{:?}",
                admin
                    .catch_up_subscription(&arguments[2], ["*"])
                    .await
                    .unwrap()
            );
        }
        "replay" => {
            let relay = relay.max_delivery_attempts(1);
            for case in cases {
                let queue = relay.subscription(case.name).await.unwrap();
                if let Err(error) = queue.replay().await {
                    println!("replay of `{}` failed: {error:?}", case.name);
                }
            }
        }
        other => unreachable!("unknown command {other}"),
    }
    db.close().await.unwrap();
}
