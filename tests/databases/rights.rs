//! The privileges that each operation of a writer requires.

use hare_seaorm::OutboxMessage;
use hare_seaorm::outbox::enqueue;
use hare_seaorm_tests::role::Role;
use hare_seaorm_tests::shop::{customer, widget};
use hare_seaorm_tests::{Backend, Shop, on_backends, on_every_backend};
use sea_orm::sea_query::Expr;
use sea_orm::{ColumnTrait, QueryFilter, Set};

/// Returns the minimal privileges for `action`, found by revoking the candidates one at a time.
async fn required_privileges(role: &Role<'_>, action: &Action) -> Vec<&'static str> {
    let mut privileges = match role.t.backend {
        Backend::Postgres => POSTGRES.to_vec(),
        _ => MARIADB.to_vec(),
    };
    privileges.retain(|privilege| is_candidate(*action, privilege));
    role.grant_only(&privileges).await;
    action
        .run(role)
        .await
        .unwrap_or_else(|error| panic!("{action:?} with {privileges:?}: {error}"));
    for privilege in privileges.clone() {
        let without: Vec<_> = privileges
            .iter()
            .copied()
            .filter(|other| *other != privilege)
            .collect();
        role.grant_only(&without).await;
        if action.run(role).await.is_ok() {
            privileges = without;
        }
    }
    privileges
}

/// Returns whether the search for `action` starts with `privilege`. Each candidate costs a run, and
/// an action that needs any other privilege fails the first one.
fn is_candidate(action: Action, privilege: &'static str) -> bool {
    let is_on_widget = privilege.ends_with("ON widget");
    match action {
        Action::Captured(..) => {
            (is_on_widget && privilege.starts_with("SELECT"))
                || expected(action).contains(&privilege)
        }
        _ => !is_on_widget,
    }
}

/// The candidate privileges. Broader ones come before the narrower ones that they include.
const POSTGRES: &[&str] = &[
    "SELECT ON widget",
    "SELECT (id, name, size, note) ON widget",
    "SELECT (id) ON widget",
    "INSERT ON widget",
    "UPDATE ON widget",
    "UPDATE (id) ON widget",
    "DELETE ON widget",
    "SELECT ON hare_outbox",
    "SELECT (id) ON hare_outbox",
    "INSERT ON hare_outbox",
    "UPDATE ON hare_outbox",
    "DELETE ON hare_outbox",
    "USAGE ON SEQUENCE hare_outbox_sequence_seq",
];

const MARIADB: &[&str] = &[
    "SELECT ON widget",
    "SELECT (id, name, size, note) ON widget",
    "SELECT (id) ON widget",
    "INSERT ON widget",
    "UPDATE ON widget",
    "DELETE ON widget",
    "SELECT ON hare_outbox",
    "SELECT (id) ON hare_outbox",
    "INSERT ON hare_outbox",
    "UPDATE ON hare_outbox",
    "DELETE ON hare_outbox",
];

#[derive(Debug, Clone, Copy)]
enum Payload {
    Keys,
    After,
    Both,
}

#[derive(Debug, Clone, Copy)]
enum Write {
    Insert,
    InsertMany,
    Update,
    UpdateMany,
    Delete,
    DeleteMany,
}

const WRITES: [Write; 6] = [
    Write::Insert,
    Write::InsertMany,
    Write::Update,
    Write::UpdateMany,
    Write::Delete,
    Write::DeleteMany,
];

#[derive(Debug, Clone, Copy)]
enum Action {
    Captured(Payload, Write),
    Enqueue,
    EnqueueOnce,
}

macro_rules! write {
    ($entity:ident, $write:expr, $role:expr) => {{
        use widget::$entity::{ActiveModel, Column, Entity};
        let new = || ActiveModel {
            name: Set("nut".to_owned()),
            ..Default::default()
        };
        let row = widget::none::ActiveModel {
            name: Set("nut".to_owned()),
            ..Default::default()
        };
        let id = row.insert(&$role.t.db).await?.id;
        let db = &$role.db;
        match $write {
            Write::Insert => drop(new().insert(db).await?),
            Write::InsertMany => drop(
                Entity::insert_many([new(), new()])
                    .exec_without_returning(db)
                    .await?,
            ),
            Write::Update => {
                let changed = ActiveModel {
                    id: Set(id),
                    name: Set("bolt".to_owned()),
                    ..Default::default()
                };
                drop(changed.update(db).await?);
            }
            Write::UpdateMany => {
                let update = Entity::update_many().col_expr(Column::Name, Expr::value("bolt"));
                update.filter(Column::Id.eq(id)).exec(db).await?;
            }
            Write::Delete => {
                let deleted = ActiveModel {
                    id: Set(id),
                    ..Default::default()
                };
                deleted.delete(db).await?;
            }
            Write::DeleteMany => {
                Entity::delete_many()
                    .filter(Column::Id.eq(id))
                    .exec(db)
                    .await?;
            }
        }
    }};
}

impl Action {
    async fn run(&self, role: &Role<'_>) -> Result<(), Box<dyn std::error::Error>> {
        let (db, t) = (&role.db, role.t);
        let before = t.count("hare_outbox").await;
        match self {
            Self::Captured(payload, write) => {
                match payload {
                    Payload::Keys => write!(keys, write, role),
                    Payload::After => write!(after, write, role),
                    Payload::Both => write!(both, write, role),
                }
                let after = t.count("hare_outbox").await;
                assert!(after > before, "{self:?} emits an event");
            }
            Self::Enqueue => drop(enqueue(db, OutboxMessage::new("own", &1)?).await?),
            Self::EnqueueOnce => {
                for _ in 0..2 {
                    enqueue(db, OutboxMessage::new("own", &1)?.idempotency_key("once")).await?;
                }
                t.take_events().await;
            }
        }
        Ok(())
    }
}

/// Returns the privileges that `docs/reference/privileges.md` documents for `action`.
fn expected(action: Action) -> Vec<&'static str> {
    const MODEL_COLUMNS: &str = "SELECT (id, name, size, note) ON widget";
    const KEY: &str = "SELECT (id) ON widget";
    match action {
        Action::Captured(payload, write) => {
            let reads = match (payload, write) {
                // SeaORM itself returns the row.
                (Payload::Keys, Write::Insert | Write::Update) => MODEL_COLUMNS,
                (Payload::Keys, _) => KEY,
                _ => MODEL_COLUMNS,
            };
            let writes = match write {
                Write::Insert | Write::InsertMany => "INSERT ON widget",
                Write::Update | Write::UpdateMany => "UPDATE ON widget",
                Write::Delete | Write::DeleteMany => "DELETE ON widget",
            };
            vec![reads, writes, "INSERT ON hare_outbox"]
        }
        Action::Enqueue | Action::EnqueueOnce => {
            vec!["SELECT ON hare_outbox", "INSERT ON hare_outbox"]
        }
    }
}

#[on_backends(postgres, postgres18, mariadb, matrix(mysql))]
async fn each_operation_needs_exactly_the_documented_privileges(t: Shop) {
    let role = Role::new(&t).await;
    let mut actions = vec![Action::Enqueue, Action::EnqueueOnce];
    for payload in [Payload::Keys, Payload::After, Payload::Both] {
        actions.extend(WRITES.map(|write| Action::Captured(payload, write)));
    }
    let mut mismatches = Vec::new();
    for action in actions {
        let (needed, expected) = (required_privileges(&role, &action).await, expected(action));
        if needed != expected {
            mismatches.push(format!("{action:?} needs {needed:?}, not {expected:?}"));
        }
    }
    role.drop().await;
    assert_eq!(mismatches, [] as [String; 0]);
}

#[on_backends(postgres, mariadb, mysql)]
async fn cascaded_deletes_emit_events_with_restricted_privileges(t: Shop) {
    let (order, status, on_customer, on_order) = match t.backend {
        Backend::MariaDb => ("`order`", "varchar(10)", "SELECT, DELETE", "SELECT"),
        // `SELECT ... FOR UPDATE` needs DELETE, UPDATE or LOCK TABLES there.
        Backend::MySql => ("`order`", "varchar(10)", "SELECT, DELETE", "SELECT, DELETE"),
        _ => (
            "\"order\"",
            "order_status",
            "SELECT, UPDATE, DELETE",
            "SELECT, UPDATE",
        ),
    };
    t.execute("DROP TABLE order_line").await;
    t.execute(&format!("DROP TABLE {order}")).await;
    t.execute(&format!(
        "CREATE TABLE {order} (id int PRIMARY KEY, customer_id int NOT NULL, \
         status {status} NOT NULL, total decimal(16, 4) NOT NULL, note text, \
         FOREIGN KEY (customer_id) REFERENCES customer (id) ON DELETE CASCADE)"
    ))
    .await;
    t.execute("INSERT INTO customer (id, name, password) VALUES (1, 'a', 'x')")
        .await;
    t.execute(&format!(
        "INSERT INTO {order} VALUES (1, 1, 'open', 1, NULL)"
    ))
    .await;
    let role = Role::new(&t).await;
    let (on_customer, on_order) = (
        format!("{on_customer} ON customer"),
        format!("{on_order} ON {order}"),
    );
    if t.backend == Backend::Postgres {
        role.grant_only(&[&on_customer, "INSERT ON hare_outbox"])
            .await;
        let error = customer::Entity::delete_by_id(1)
            .exec(&role.db)
            .await
            .unwrap_err();
        assert!(
            error
                .to_string()
                .contains("permission denied for table order"),
            "{error}"
        );
    }
    let mut privileges = vec![
        on_customer.as_str(),
        on_order.as_str(),
        "INSERT ON hare_outbox",
    ];
    // MariaDB shows foreign key actions only to users who have a database-level privilege other
    // than SELECT.
    let (_, database) = t.url.rsplit_once('/').expect("a url with a database");
    let on_database = format!("REFERENCES ON {database}.*");
    if t.backend == Backend::MariaDb {
        privileges.push(&on_database);
    }
    role.grant_only(&privileges).await;
    customer::Entity::delete_by_id(1)
        .exec(&role.db)
        .await
        .unwrap();
    let mut topics: Vec<_> = t
        .events()
        .await
        .into_iter()
        .map(|event| event.topic)
        .collect();
    topics.sort();
    assert_eq!(topics, ["shop.customer.deleted", "shop.order.deleted"]);
    role.drop().await;
}

#[on_backends(postgres, mariadb, matrix(mysql))]
async fn the_error_of_a_writer_without_a_privilege_has_the_grant(t: Shop) {
    let role = Role::new(&t).await;
    let message = || OutboxMessage::new("own", &1).unwrap();
    let insert = async || {
        let widget = widget::after::ActiveModel {
            name: Set("a".to_owned()),
            size: Set(1),
            ..Default::default()
        };
        let result = widget.insert(&role.db).await;
        result.map(drop).map_err(|error| error.to_string())
    };
    let custom = async |message| {
        let result = enqueue(&role.db, message).await;
        result.map(drop).map_err(|error| error.to_string())
    };
    let run_grant = async |result: Result<(), String>| {
        let error = result.unwrap_err();
        let grant = &error[error.find("GRANT ").expect(&error)..];
        let (grant, _) = grant.split_once("<role>").expect(&error);
        t.execute(&format!("{grant}{}", role.name)).await;
    };
    role.grant_only(&["SELECT, INSERT ON widget"]).await;
    run_grant(insert().await).await;
    insert().await.unwrap();
    run_grant(custom(message()).await).await;
    custom(message()).await.unwrap();
    role.drop().await;
}

#[on_every_backend]
async fn the_error_for_a_missing_outbox_names_the_table_and_the_fix(t: Shop) {
    t.execute("ALTER TABLE hare_outbox RENAME TO elsewhere")
        .await;
    let insert = || {
        widget::after::ActiveModel {
            name: Set("a".to_owned()),
            size: Set(1),
            ..Default::default()
        }
        .insert(&t.db)
    };
    let many = || {
        widget::after::Entity::update_many()
            .col_expr(widget::after::Column::Size, Expr::value(2))
            .exec(&t.db)
    };
    let custom = enqueue(&t.db, OutboxMessage::new("own", &1).unwrap()).await;
    let once = enqueue(
        &t.db,
        OutboxMessage::new("own", &1)
            .unwrap()
            .idempotency_key("once"),
    )
    .await;
    assert!(
        once.unwrap_err()
            .to_string()
            .contains("table `hare_outbox`")
    );
    let mut errors = vec![custom.unwrap_err().to_string()];
    errors.push(insert().await.unwrap_err().to_string());
    t.execute("INSERT INTO widget (name, size) VALUES ('b', 1)")
        .await;
    errors.push(many().await.unwrap_err().to_string());
    for error in errors {
        assert!(
            error.contains("cannot find the outbox table `hare_outbox`")
                && error.contains("hare_seaorm_migration::recommended_migrations()"),
            "{error}"
        );
    }
}

#[on_backends(postgres)]
async fn the_sequence_is_checked_as_far_as_the_role_can_read_it(t: Shop) {
    const TABLE: &str = "SELECT ON hare_outbox";
    t.insert_event("hare_outbox", &[("sequence", "5000".to_owned())])
        .await
        .unwrap();
    t.execute("ALTER TABLE hare_outbox ALTER sequence SET CACHE 100")
        .await;
    let role = Role::new(&t).await;
    // The role also lacks a relay's privileges, which are further problems.
    let about_sequence =
        |problems: &[String]| problems.concat().matches("UnorderedSequence").count();
    // The numbers of problems, warnings and notes.
    let found = async |privileges: &[&str]| {
        role.grant_only(privileges).await;
        let report = hare_seaorm::admin::OutboxAdmin::new(role.db.clone())
            .check()
            .await
            .unwrap();
        [
            about_sequence(report.problems()),
            report.warnings().len(),
            report.notes().len(),
        ]
    };
    let [select, usage] = [
        "SELECT ON SEQUENCE hare_outbox_sequence_seq",
        "USAGE ON SEQUENCE hare_outbox_sequence_seq",
    ];
    for privileges in [&[][..], &[TABLE], &[select]] {
        assert_eq!(found(privileges).await, [1, 0, 1], "{privileges:?}");
    }
    assert_eq!(found(&[TABLE, select]).await, [2, 0, 0]);
    assert_eq!(
        found(&[TABLE, usage]).await,
        [1, 1, 0],
        "USAGE does not show the position of an unused sequence"
    );
    t.insert_event("hare_outbox", &[]).await.unwrap();
    assert_eq!(found(&[TABLE, usage]).await, [2, 0, 0]);

    t.execute("CREATE SCHEMA closed; ALTER TABLE hare_outbox SET SCHEMA closed")
        .await;
    let admin = hare_seaorm::admin::OutboxAdmin::new(role.db.clone()).table("closed.hare_outbox");
    assert_eq!(about_sequence(admin.check().await.unwrap().problems()), 1);
    role.drop().await;
}
