//! Deploys each common change to an entity in each order, with the programs in `tests/versions/`.
//! They are separate processes, because a process knows the labels of all its entities.

use futures_util::future::join_all;
use hare_seaorm::outbox::Model;
use hare_seaorm_tests::subscriptions::admin;
use hare_seaorm_tests::{Backend, TestDb, on_backends, on_every_backend};
use serde_json::Value as Json;
use tokio::process::Command;

use self::Outcome::{Handled, Unmatched, Waits};

const OLD: &str = env!("CARGO_BIN_EXE_shop-old");
const NEW: &str = env!("CARGO_BIN_EXE_shop-new");

/// What a relay does with an event of the other version.
#[derive(Debug, Clone, Copy)]
enum Outcome {
    /// The handler gets a model whose `Debug` form has this text.
    Handled(&'static str),
    /// The event stays pending, with an error that names this fix.
    Waits(&'static str),
    /// The relay reports that it does not have the event's topic.
    Unmatched,
}

const AS_IS: Outcome = Handled("");
const ROLL_FORWARD: Outcome = Waits("deploy that version");

/// Each case, with the outcomes of an old event in a new relay and of a new event in an old relay.
const CASES: [(&str, Outcome, Outcome); 23] = [
    ("add_option", Handled("note: None"), AS_IS),
    ("add_column", Waits(".default_value(Column::Note,"), AS_IS),
    ("add_with_default", Handled(r#"note: "none""#), AS_IS),
    ("remove_column", AS_IS, ROLL_FORWARD),
    ("rename_column", Waits("renamed_from("), ROLL_FORWARD),
    (
        "rename_declared",
        Handled(r#"remark: "gift""#),
        ROLL_FORWARD,
    ),
    ("rename_sea_orm", Handled(r#"remark: "gift""#), ROLL_FORWARD),
    (
        "convert_sea_orm",
        Handled(r#"euros: 7, remark: "gift""#),
        ROLL_FORWARD,
    ),
    ("null_sea_orm", Waits("unknown field `label`"), ROLL_FORWARD),
    ("retype_column", Waits(".upcast("), ROLL_FORWARD),
    ("retype_with_upcast", Handled("7 pieces"), ROLL_FORWARD),
    ("add_variant", Handled("status: Open"), ROLL_FORWARD),
    ("remove_variant", Waits(".upcast("), Handled("status: Open")),
    ("variant_with_upcast", Handled("status: Cancelled"), AS_IS),
    ("module_with_name", AS_IS, AS_IS),
    ("module_and_topics", Unmatched, Unmatched),
    ("module_declared", AS_IS, Unmatched),
    ("module_strict", Waits("`renamed_from`"), ROLL_FORWARD),
    ("label_declared", AS_IS, ROLL_FORWARD),
    ("rename_table", AS_IS, AS_IS),
    ("table_in_topic", Unmatched, Unmatched),
    ("rename_app", Unmatched, Unmatched),
    ("app_declared", AS_IS, ROLL_FORWARD),
];

struct Event {
    stored: Model,
    case: String,
    writer: &'static str,
    /// Whether a relay has handled or reported it.
    is_finished: bool,
    is_handled: bool,
}

impl Event {
    fn outcome_in(&self, relay: &str) -> Outcome {
        let &(_, in_new, in_old) = CASES.iter().find(|case| case.0 == self.case).unwrap();
        match (self.writer == relay, relay == NEW) {
            (true, _) => AS_IS,
            (false, true) => in_new,
            (false, false) => in_old,
        }
    }

    /// Asserts that `output` shows the `expected` outcome, except for the error of a waiting event.
    fn assert_outcome(&self, expected: Outcome, output: &str) {
        let call = format!("handled {}", self.stored.id);
        let topic = &self.stored.topic;
        let lines = match expected {
            Handled(model) => count(output, &[&call, model]),
            _ if output.contains(&call) => 0,
            Waits(_) => 1,
            Unmatched => {
                count(output, &["hare.topic_unsubscribed", topic])
                    + count(output, &["hare.subscription_topics_undeclared", topic])
            }
        };
        assert_eq!(
            lines, 1,
            "{}: {topic} is not {expected:?} in\n{output}",
            self.case
        );
    }
}

/// Counts the lines that have all `parts`.
fn count(output: &str, parts: &[&str]) -> usize {
    output
        .lines()
        .filter(|line| parts.iter().all(|part| line.contains(part)))
        .count()
}

/// A database in which each case has a retained row and a pending row of the old version.
struct Shop {
    t: TestDb,
    events: Vec<Event>,
}

impl Shop {
    async fn without_rows(t: TestDb) -> Self {
        for table in ["orders", "purchases"] {
            let columns =
                "id integer PRIMARY KEY, kind text, note text, amount integer, status text";
            t.execute(&format!("CREATE TABLE {table} ({columns})"))
                .await;
        }
        Self {
            t,
            events: Vec::new(),
        }
    }

    async fn make(backend: Backend) -> Self {
        let mut shop = Self::without_rows(TestDb::new(backend).await).await;
        shop.write(OLD).await;
        shop.flush(OLD).await;
        shop.write(OLD).await;
        shop
    }

    async fn run(&self, program: &str, arguments: &[&str]) -> String {
        let mut command = Command::new(program);
        command.arg(&self.t.url).args(arguments).kill_on_drop(true);
        let output = command.output().await.unwrap();
        assert!(output.status.success(), "{output:?}");
        String::from_utf8(output.stdout).unwrap()
    }

    async fn write(&mut self, writer: &'static str) {
        let known = self.events.len();
        self.run(writer, &["write", &(known + 1).to_string()]).await;
        for stored in self.t.outbox().await.split_off(known) {
            let payload: Json = stored.payload.parse().unwrap();
            let kind = |side: &str| payload[side]["kind"].as_str();
            self.events.push(Event {
                case: kind("after").or(kind("before")).unwrap().to_owned(),
                stored,
                writer,
                is_finished: false,
                is_handled: false,
            });
        }
        assert_eq!(self.events.len(), known + 2 * CASES.len());
    }

    /// Runs a relay, and checks what it has done with each unfinished event.
    async fn flush(&mut self, relay: &str) {
        let output = self.run(relay, &["flush"]).await;
        for event in &mut self.events {
            event.is_handled |= output.contains(&format!("handled {}", event.stored.id));
            if event.is_finished {
                continue;
            }
            let expected = event.outcome_in(relay);
            event.assert_outcome(expected, &output);
            let Waits(fix) = expected else {
                event.is_finished = true;
                continue;
            };
            let key = event.stored.ordering_key.as_ref().unwrap();
            let query = format!(
                "SELECT last_error FROM hare_delivery WHERE ordering_key = '{key}' \
                 AND published_at IS NULL AND dead_lettered_at IS NULL ORDER BY sequence"
            );
            let pending = self.t.rows(&query).await;
            let error: String = pending[0].try_get_by_index(0).unwrap();
            assert!(pending.len() == 2 && error.contains(fix), "{key}: {error}");
        }
    }

    /// Does what the reports advise, and checks that the new version gets each event that it can
    /// read, including the retained ones.
    async fn recover(mut self) {
        let admin = admin(&self.t);
        let unmatched = CASES.iter().filter(|case| matches!(case.2, Unmatched));
        join_all(
            unmatched.map(async |case| admin.catch_up_subscription(case.0, ["*"]).await.unwrap()),
        )
        .await;
        self.flush(NEW).await;
        let output = self.run(NEW, &["replay"]).await;
        for event in &self.events {
            let failure = format!("replay of `{}` failed", event.case);
            match event.outcome_in(NEW) {
                Waits(fix) => assert_eq!(count(&output, &[&failure, fix]), 1, "{output}"),
                // The old version has handled the event, or the subscription keeps it pending.
                Unmatched => {
                    let state = if event.is_handled { "NOT NULL" } else { "NULL" };
                    let sequence = event.stored.sequence;
                    let row = format!(
                        "hare_delivery WHERE sequence = {sequence} AND published_at IS {state}"
                    );
                    assert_eq!(self.t.count(&row).await, 1, "{}", event.case);
                }
                // A replay ends at its first failure.
                _ if event.writer == NEW && output.contains(&failure) => {}
                expected => event.assert_outcome(expected, &output),
            }
        }
    }
}

#[on_backends(postgres, sqlite, matrix(mariadb, mysql))]
async fn no_event_vanishes_if_the_writer_is_deployed_first(shop: Shop) {
    let mut shop = shop;
    shop.write(NEW).await;
    shop.flush(OLD).await;
    shop.flush(NEW).await;
    shop.recover().await;
}

#[on_backends(postgres, sqlite, matrix(mariadb, mysql))]
async fn no_event_vanishes_if_the_relay_is_deployed_first(shop: Shop) {
    let mut shop = shop;
    shop.flush(NEW).await;
    shop.write(OLD).await;
    shop.write(NEW).await;
    shop.flush(NEW).await;
    shop.recover().await;
}

#[on_backends(postgres, sqlite, matrix(mariadb, mysql))]
async fn no_event_vanishes_in_a_rollback(shop: Shop) {
    let mut shop = shop;
    shop.flush(NEW).await;
    shop.write(NEW).await;
    shop.write(OLD).await;
    shop.flush(OLD).await;
    shop.recover().await;
}

#[on_backends(sqlite, matrix(postgres, mariadb, mysql))]
async fn a_handler_gets_true_values_while_a_field_is_deployed(t: TestDb) {
    let shop = Shop::without_rows(t).await;
    // The migration has given each row its handler's default.
    let rows = "INSERT INTO orders (id, kind, note) VALUES (1, '', NULL), (2, '', 'none')";
    shop.t.execute(rows).await;
    let deliver = async |writes: &[(&str, &str)]| {
        for &(program, command) in writes {
            shop.run(program, &[command, "add_option", "add_with_default"])
                .await;
        }
        let output = shop.run(NEW, &["flush"]).await;
        let calls = ["note: None", r#"note: "none""#, "gift"];
        calls.map(|model| count(&output, &["handled ", model]))
    };
    let before_values = [(NEW, "update"), (OLD, "update"), (NEW, "store")];
    assert_eq!(deliver(&before_values).await, [2, 2, 2]);

    // Both rows have `gift` throughout, which the old version's events lack.
    assert_eq!(deliver(&[(OLD, "update")]).await, [0, 0, 2]);
}

#[on_every_backend]
async fn undelivered_events_under_a_former_label_cause_a_warning(shop: Shop) {
    const WARNING: &str = "has undelivered events under its former label";
    let report = shop.run(NEW, &["check"]).await;
    for label in [
        "module_declared.Order",
        "label_declared.Order",
        "app_declared.Order",
    ] {
        assert_eq!(
            count(&report, &["warning: ", WARNING, label]),
            1,
            "{report}"
        );
    }
    assert_eq!(count(&report, &[WARNING]), 1, "{report}");
    let new_topic = ["warning: ", "but not `module_declared.purchase.inserted`"];
    assert_eq!(count(&report, &new_topic), 1, "{report}");

    shop.run(OLD, &["flush"]).await;
    shop.run(NEW, &["write", "7"]).await;
    assert_eq!(count(&shop.run(NEW, &["check"]).await, &[WARNING]), 0);

    // One event is pending in its subscription, and another is a dead letter.
    for (label, dead) in [
        ("module_declared", "NULL"),
        ("label_declared", "created_at"),
    ] {
        let update = format!(
            "UPDATE hare_delivery SET published_at = NULL, dead_lettered_at = {dead} \
             WHERE ordering_key = '{label}.Order:1'"
        );
        shop.t.execute(&update).await;
    }
    let logs = shop.run(NEW, &["start"]).await;
    assert_eq!(count(&logs, &["hare.check_warning", WARNING]), 1, "{logs}");
}

#[on_backends(sqlite)]
async fn a_catch_up_recognises_a_row_under_its_former_label(shop: Shop) {
    shop.run(NEW, &["write", "7"]).await;
    shop.run(NEW, &["write", "8"]).await;
    shop.run(OLD, &["write", "7"]).await;
    shop.run(OLD, &["flush"]).await;
    let output = shop.run(NEW, &["catch-up", "module_declared"]).await;
    assert!(output.contains("queued: 2, outdated: 2"), "{output}");
}
