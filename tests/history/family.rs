//! The history of a parent row and its children, with and without its indexes.

use std::sync::{Arc, Mutex};
use std::time::Duration;

use hare_seaorm::history::{self, Change, Family, PageOptions};
use hare_seaorm::{Error, OutboxMessage, capture, outbox};
use hare_seaorm_migration::OutboxTable;
use hare_seaorm_tests::role::Role;
use hare_seaorm_tests::{Backend, TestDb, logs, on_backends, on_every_backend};
use sea_orm::prelude::Uuid;
use sea_orm::sea_query::Expr;
use sea_orm::{ColumnTrait, ConnectionTrait, DbErr, EntityTrait, QueryFilter, Set, Statement};
use sea_orm_migration::SchemaManager;

use crate::entities::{
    assert_unsupported, refused_undo, replace_in_payloads, undo_losing, warnings,
};

macro_rules! entity {
    ($name:ident, $table:tt, [$($options:tt)*], {$($fields:tt)*}, {$($relations:tt)*}) => {
        mod $name {
            use sea_orm::entity::prelude::*;

            #[derive(Clone, Debug, PartialEq, Eq, DeriveEntityModel, hare_seaorm::ChangeCapture)]
            #[sea_orm(table_name = $table)]
            #[hare(capture(app = "family", $($options)*))]
            pub struct Model { $($fields)* }

            #[derive(Copy, Clone, Debug, EnumIter, DeriveRelation)]
            pub enum Relation { $($relations)* }
        }
    };
}

entity!(order, "family_order", [payload = "before_and_after", history], {
    #[sea_orm(primary_key, auto_increment = false)]
    pub id: i32,
    pub total: i32,
}, {});

entity!(line, "family_line", [payload = "before_and_after", history, renamed_from("Position")], {
    #[sea_orm(primary_key, auto_increment = false)]
    pub id: i32,
    #[hare(renamed_from("sale_id"))]
    pub order_id: i32,
    pub note: String,
}, {
    #[sea_orm(
        belongs_to = "super::order::Entity",
        from = "Column::OrderId",
        to = "super::order::Column::Id",
        on_delete = "Cascade"
    )]
    Order,
});

entity!(serial, "family_serial", [payload = "before_and_after"], {
    #[sea_orm(primary_key, auto_increment = false)]
    pub id: i32,
    pub line_id: i32,
}, {
    #[sea_orm(
        belongs_to = "super::line::Entity",
        from = "Column::LineId",
        to = "super::line::Column::Id",
        on_delete = "Cascade"
    )]
    Line,
});

entity!(review, "family_review", [payload = "before_and_after", history], {
    #[sea_orm(primary_key, auto_increment = false)]
    pub id: i32,
    pub line_id: Option<i32>,
}, {
    #[sea_orm(
        belongs_to = "super::line::Entity",
        from = "Column::LineId",
        to = "super::line::Column::Id",
        on_delete = "SetNull"
    )]
    Line,
});

// It declares a relation to only one of its targets.
entity!(comment, "family_comment", [payload = "before_and_after", history], {
    #[sea_orm(primary_key, auto_increment = false)]
    pub id: i32,
    pub target_type: String,
    pub target_id: i32,
}, {
    #[sea_orm(
        belongs_to = "super::line::Entity",
        from = "Column::TargetId",
        to = "super::line::Column::Id",
        skip_fk
    )]
    Line,
});

// Its history is in the outbox.
entity!(payment, "family_payment", [payload = "before_and_after", envelope = "cloudevents"], {
    #[sea_orm(primary_key, auto_increment = false)]
    pub id: i32,
    pub order_id: Option<i64>,
}, {});

// A parent without an ordering key, and a child whose events have only its primary key.
entity!(account, "family_account", [unordered], {
    #[sea_orm(primary_key, auto_increment = false)]
    pub tenant: Uuid,
    #[sea_orm(primary_key, auto_increment = false)]
    pub name: String,
}, {});

entity!(grant, "family_grant", [payload = "keys"], {
    #[sea_orm(primary_key, auto_increment = false)]
    pub tenant: Uuid,
    #[sea_orm(primary_key, auto_increment = false)]
    pub account: String,
    #[sea_orm(primary_key, auto_increment = false)]
    pub number: i32,
    pub granted_by: String,
}, {});

// Only the test of the warnings uses these two, because each is logged once per process.
entity!(topic, "family_topic", [payload = "before_and_after", history, ordering_key_may_change], {
    #[sea_orm(primary_key, auto_increment = false)]
    pub id: String,
    pub title: String,
}, {});

entity!(reply, "family_reply", [payload = "before_and_after", history], {
    #[sea_orm(primary_key, auto_increment = false)]
    pub id: i32,
    pub topic_id: String,
    pub topic_title: String,
    #[hare(sensitive)]
    pub secret: String,
}, {
    #[sea_orm(
        belongs_to = "super::topic::Entity",
        from = "Column::TopicTitle",
        to = "super::topic::Column::Title",
        skip_fk
    )]
    Title,
});

fn order_family(id: i32) -> Family {
    Family::of::<order::Entity>(id)
        .children([line::Column::OrderId])
        .children([payment::Column::OrderId])
}

async fn create_orders(t: &TestDb, ids: &[i32]) {
    t.create_table(order::Entity).await;
    t.create_table(line::Entity).await;
    t.create_table(payment::Entity).await;
    for &id in ids {
        let (id, total) = (Set(id), Set(0));
        order::ActiveModel { id, total }
            .insert(&t.db)
            .await
            .unwrap();
    }
}

fn new_line(id: i32, order_id: i32, note: &str) -> line::ActiveModel {
    line::ActiveModel {
        id: Set(id),
        order_id: Set(order_id),
        note: Set(note.to_owned()),
    }
}

async fn index(t: &TestDb, table: &str, field: &str) {
    let (table, manager) = (OutboxTable::new(table), SchemaManager::new(&t.db));
    table.index_parent(&manager, field).await.unwrap();
}

fn describe(changes: &[Change]) -> String {
    let texts = changes.iter().map(|change| {
        let model = change.model.trim_start_matches("family.");
        format!("{} {model} {}", change.operation, change.pk.as_str())
    });
    Vec::from_iter(texts).join(", ")
}

/// Describes the family's changes, after checking that its pages have the same ones.
async fn read(t: &TestDb, family: &Family) -> String {
    let whole = describe(&history::of_family(family, &t.db).await.unwrap());
    let (mut changes, mut cursor) = (Vec::new(), None);
    loop {
        let options = PageOptions::new(2).after(cursor);
        let page = history::of_family_paged(family, options, &t.db).await;
        let page = page.unwrap();
        assert!(page.changes.len() == 2 || page.next.is_none());
        changes.extend(page.changes);
        cursor = page.next.map(|next| next.to_string().parse().unwrap());
        if cursor.is_none() {
            assert_eq!(describe(&changes), whole);
            return whole;
        }
    }
}

#[on_every_backend]
async fn an_order_has_the_changes_of_its_present_and_former_children(t: TestDb) {
    let db = &t.db;
    create_orders(&t, &[7, 8, 70]).await;
    new_line(1, 7, "old").insert(db).await.unwrap();
    for (name, former) in [("order_id", "sale_id"), ("family.Line", "family.Position")] {
        replace_in_payloads(&t, "hare_history", name, former).await;
    }
    let txn = hare_seaorm::begin(db).await.unwrap();
    new_line(2, 7, "").insert(&txn).await.unwrap();
    new_line(7, 70, "\"order_id\":7")
        .insert(&txn)
        .await
        .unwrap();
    let payment = |order_id| payment::ActiveModel {
        id: Set(1),
        order_id: Set(order_id),
    };
    payment(Some(7)).insert(&txn).await.unwrap();
    new_line(1, 7, "edited").update(&txn).await.unwrap();
    txn.commit().await.unwrap();
    new_line(2, 8, "moved").update(db).await.unwrap();
    new_line(2, 8, "elsewhere").update(db).await.unwrap();
    new_line(2, 7, "back").update(db).await.unwrap();
    line::Entity::delete_by_id(2).exec(db).await.unwrap();
    payment(None).update(db).await.unwrap();
    payment::Entity::delete_by_id(1).exec(db).await.unwrap();
    order::Entity::delete_by_id(7).exec(db).await.unwrap();

    let check = async || {
        let report = capture::check_only(db, |label| {
            ["family.Order", "family.Line", "family.Payment"].contains(&label)
        });
        let report = report.await.unwrap();
        [report.problems(), report.warnings()].concat()
    };
    let findings = check().await;
    for is_indexed in [false, true] {
        if is_indexed {
            index(&t, "hare_history", "order_id").await;
            index(&t, "hare_outbox", "order_id").await;
            assert_eq!(check().await, findings);
        }
        assert_eq!(
            read(&t, &order_family(7)).await,
            "insert Order 7, insert Line 1, insert Line 2, insert Payment 1, update Line 1, \
             update Line 2, update Line 2, delete Line 2, update Payment 1, delete Line 1, \
             delete Order 7"
        );
        assert_eq!(
            read(&t, &order_family(8)).await,
            "insert Order 8, update Line 2, update Line 2, update Line 2"
        );
        assert_eq!(read(&t, &order_family(9)).await, "");
    }

    let changes = history::of_family(&order_family(7), db).await.unwrap();
    // Without headers, the recent delete of line 2 could be part of the cascade.
    undo_losing(&t, &changes[9..], "family_line.order_id").await;
    let restored = line::Entity::find_by_id(1).one(db).await.unwrap().unwrap();
    assert_eq!((restored.order_id, restored.note.as_str()), (7, "edited"));
    let changes = history::of_family(&order_family(70), db).await.unwrap();
    history::undo(&changes, db).await.unwrap();
    assert_eq!(t.count("family_order").await, 2);
}

#[on_every_backend]
async fn the_indexes_serve_every_search_and_accept_any_payload(t: TestDb) {
    create_orders(&t, &[7, 8]).await;
    let deep = format!("{}{}", "[".repeat(120), "]".repeat(120));
    // MariaDB's JSON functions stop at 32 levels, and MySQL's at 100.
    let nested = format!("{}{}", "[".repeat(40), "]".repeat(40));
    let odd = [
        &nested,
        r#""\u0000""#,
        r#""\ud800\\u""#,
        "1e999999",
        &deep,
        r#"{"order_id":8}"#,
    ];
    for field in ["order_id", "sale_id", "order_id"] {
        index(&t, "hare_history", field).await;
    }
    for (id, json) in (1..).zip(odd) {
        new_line(id, 7, "odd").insert(&t.db).await.unwrap();
        replace_in_payloads(&t, "hare_history", "\"odd\"", json).await;
    }
    // Random digits do not compress, so this value would not fit in an index entry.
    let long = String::from_iter((0..400).map(|_| Uuid::now_v7().to_string()));
    new_line(7, 8, "").insert(&t.db).await.unwrap();
    let long = format!("\"order_id\":\"{long}\",\"note\":\"\"");
    replace_in_payloads(&t, "hare_history", "\"order_id\":8,\"note\":\"\"", &long).await;
    let others = (100..1100).map(|id| new_line(id, 8, ""));
    line::Entity::insert_many(others).exec(&t.db).await.unwrap();
    // A planner ignores an index with only one value, so spread the lines over orders and names.
    let member =
        "CONCAT(CASE sequence % 50 WHEN 0 THEN 'sale' ELSE 'order' END, '_id\":', sequence)";
    let payload = match t.backend {
        Backend::Postgres => format!("REPLACE(payload::text, 'order_id\":8', {member})::json"),
        _ => format!("REPLACE(payload, 'order_id\":8', {member})"),
    };
    t.execute(&format!(
        "UPDATE hare_history SET payload = {payload} WHERE sequence > 20"
    ))
    .await;
    let is_mysql = t.backend.is_mysql_family();
    let table = if is_mysql { "TABLE " } else { "" };
    // SQLite keeps no statistics by default. With them, it would scan a table this small.
    if t.backend != Backend::Sqlite {
        t.execute(&format!("ANALYZE {table}hare_history")).await;
    }

    let mut db = t.another_pool(1).await;
    let statements = Arc::new(Mutex::new(Vec::<Statement>::new()));
    let recorded = statements.clone();
    db.set_metric_callback(move |info| recorded.lock().unwrap().push(info.statement.clone()));
    let family = Family::of::<order::Entity>(7).children([line::Column::OrderId]);
    let expected = "insert Order 7, insert Line 1, insert Line 2, insert Line 3, insert Line 4, \
                    insert Line 5, insert Line 6";
    assert_eq!(
        describe(&history::of_family(&family, &db).await.unwrap()),
        expected
    );

    let mut searches = statements.lock().unwrap().clone();
    searches.retain(|statement| statement.sql.contains("LOWER(REPLACE("));
    // Two or three for each name of the field, and one for each label.
    assert_eq!(searches.len(), if is_mysql { 8 } else { 6 });
    for mut search in searches {
        let (explain, column) = match t.backend {
            Backend::Postgres => ("EXPLAIN", "QUERY PLAN"),
            Backend::Sqlite => ("EXPLAIN QUERY PLAN", "detail"),
            // MySQL 9.6 prints a tree by default.
            _ => ("EXPLAIN FORMAT=TRADITIONAL", "key"),
        };
        search.sql = format!("{explain} {}", search.sql);
        let rows = t.db.query_all_raw(search).await.unwrap();
        let steps = rows.iter().filter_map(|row| row.try_get("", column).ok());
        let plan = steps.collect::<Vec<String>>().join("\n");
        assert!(
            plan.contains("_id_current") || plan.contains("_id_former"),
            "{plan}"
        );
    }

    let (table, manager) = (OutboxTable::new("hare_history"), SchemaManager::new(&t.db));
    for _ in 0..2 {
        table.drop_parent_index(&manager, "order_id").await.unwrap();
    }
    let has_index = manager.has_index("hare_history", "hare_history_order_id_former");
    assert!(!has_index.await.unwrap());
    assert_eq!(
        describe(&history::of_family(&family, &t.db).await.unwrap()),
        expected
    );
    let error = table.index_parent(&manager, "line.order_id").await;
    assert!(matches!(error, Err(DbErr::Migration(text)) if text.contains("Rust field name")));
}

#[on_every_backend]
async fn composite_keys_are_compared_exactly(t: TestDb) {
    t.create_table(account::Entity).await;
    t.create_table(grant::Entity).await;
    let name = "Zoë \"A\\u\u{1}";
    let keys = [(1, name), (2, name), (1, "Zoë\"A\\u\u{1}")];
    for (number, (tenant, name)) in (1..).zip(keys) {
        let (tenant, name) = (Set(Uuid::from_u128(tenant)), Set(name.to_owned()));
        let grant = grant::ActiveModel {
            tenant: tenant.clone(),
            account: name.clone(),
            number: Set(number),
            granted_by: Set(String::new()),
        };
        let account = account::ActiveModel { tenant, name };
        account.insert(&t.db).await.unwrap();
        grant.insert(&t.db).await.unwrap();
    }
    grant::Entity::delete_many().exec(&t.db).await.unwrap();

    let parent = Family::of::<account::Entity>((Uuid::from_u128(1), name.to_owned()));
    let family = parent.children([grant::Column::Tenant, grant::Column::Account]);
    let unindexed = read(&t, &family).await;
    index(&t, "hare_outbox", "account").await;
    assert_eq!(read(&t, &family).await, unindexed);
    let changes = history::of_family(&family, &t.db).await.unwrap();
    let pks = changes.iter().map(|change| change.pk.parse().unwrap());
    let numbers = Vec::from_iter(pks.map(|pk: serde_json::Value| pk["number"].as_i64()));
    assert_eq!(numbers, [None, Some(1), Some(1)]);
}

#[on_backends(sqlite)]
async fn unusable_columns_and_cursors_are_refused(t: TestDb) {
    create_orders(&t, &[7]).await;
    let refusal = async |family: Family| history::of_family(&family, &t.db).await.unwrap_err();
    let order = || Family::of::<order::Entity>(7);
    let topic = || Family::of::<topic::Entity>("a");
    for family in [
        order().children([line::Column::Note]),
        Family::of::<line::Entity>(7).children([line::Column::OrderId]),
        order().children([line::Column::Id, line::Column::OrderId]),
        topic().children([reply::Column::TopicTitle]),
    ] {
        let error = refusal(family).await;
        assert!(matches!(error, Error::Validation { .. }), "{error}");
        assert!(error.to_string().contains("refer to (id)"), "{error}");
    }
    let error = refusal(topic().children([reply::Column::Secret])).await;
    assert_unsupported(&error, "do not record `secret`");
    let error = refusal(topic().children([grant::Column::GrantedBy])).await;
    assert_unsupported(&error, "do not record `granted_by`");
    let error = refusal(topic().children([crate::library::loan::Column::Status])).await;
    assert_unsupported(&error, "moved to another parent");

    new_line(1, 7, "").insert(&t.db).await.unwrap();
    let (family, options) = (order_family(7), PageOptions::new(1));
    let page = history::of_family_paged(&family, options.clone(), &t.db).await;
    let options = options.after(page.unwrap().next);
    for other in [order(), order_family(8)] {
        let page = history::of_family_paged(&other, options.clone(), &t.db).await;
        assert!(page.unwrap_err().to_string().contains("another family"));
    }
}

#[on_backends(sqlite)]
async fn each_cause_of_missing_changes_is_reported(t: TestDb) {
    logs::listen();
    let db = &t.db;
    t.create_table(topic::Entity).await;
    t.create_table(reply::Entity).await;
    let (id, title) = (Set("a".to_owned()), Set(String::new()));
    topic::ActiveModel { id, title }.insert(db).await.unwrap();
    let add_reply = async |id: i32, topic_id: &str| {
        let reply = reply::ActiveModel {
            id: Set(id),
            topic_id: Set(topic_id.to_owned()),
            topic_title: Set(String::new()),
            secret: Set(String::new()),
        };
        reply.insert(db).await.unwrap();
    };
    // Asserts that a read logs this warning, and that no earlier one has.
    let reports = async |id: &str, model: &str, problem: &str| {
        assert_eq!(warnings(model, problem), 0, "{problem}");
        let family = Family::of::<topic::Entity>(id).children([reply::Column::TopicId]);
        let changes = history::of_family(&family, db).await.unwrap();
        assert_eq!(warnings(model, problem), 1, "{problem}");
        describe(&changes)
    };
    let only_topic = "insert Topic \"a\"";

    add_reply(1, "a").await;
    replace_in_payloads(&t, "hare_history", "family.Reply", "family.Answer").await;
    assert_eq!(
        reports("a", "family.Topic", "no entity declares").await,
        only_topic
    );

    add_reply(2, "A ").await;
    assert_eq!(
        reports("a", "family.Reply", "case or padding").await,
        only_topic
    );

    crate::entities::deliver(db).await;
    let erased = history::of_id::<reply::Entity>(2, db).await.unwrap();
    history::erase(&erased.changes, db).await.unwrap();
    reports("a", "family.Reply", "lack the foreign key").await;

    let rename = topic::Entity::update_many().col_expr(topic::Column::Id, Expr::val("b"));
    let rename = rename.filter(topic::Column::Id.eq("a"));
    rename.exec(db).await.unwrap();
    assert_eq!(
        reports("a", "family.Topic", "the new key").await,
        only_topic
    );
    let found = reports("b", "family.Topic", "the former key").await;
    assert_eq!(found, "update Topic \"b\"");

    t.execute("UPDATE hare_history SET created_at = '2020-01-01 00:00:00.000000+00:00'")
        .await;
    history::cleanup(Duration::from_secs(60), db).await.unwrap();
    assert_eq!(reports("a", "family.Topic", "a cleanup").await, "");
}

#[on_backends(sqlite)]
async fn a_change_that_another_service_has_sent_is_in_no_family_but_can_be_erased(t: TestDb) {
    create_orders(&t, &[7]).await;
    let (id, order_id) = (Set(1), Set(Some(7)));
    let payment = payment::ActiveModel { id, order_id };
    payment.insert(&t.db).await.unwrap();
    let own = t.outbox().await.pop().unwrap();
    let received = |prefix: &str| {
        let message = OutboxMessage::new(format!("{prefix}.{}", own.topic), &own.payload);
        message.unwrap().header("request", "r-1").unwrap()
    };
    let messages = [received("received"), received("in").idempotency_key("1")];
    outbox::enqueue_many(&t.db, messages).await.unwrap();

    let family = read(&t, &order_family(7)).await;
    assert_eq!(family, "insert Order 7, insert Payment 1");
    let by_header = history::with_header("request", "r-1", &t.db).await;
    assert_eq!(by_header.unwrap().len(), 2);

    t.execute("UPDATE hare_outbox SET published_at = created_at WHERE sequence > 0")
        .await;
    let with_values = "hare_outbox WHERE payload LIKE '%order_id%'";
    assert_eq!(t.count(with_values).await, 3);
    let by_key = history::with_key::<payment::Entity>(1, &t.db).await;
    history::erase(&by_key.unwrap(), &t.db).await.unwrap();
    assert_eq!(t.count(with_values).await, 0);
}

#[on_every_backend]
async fn an_undo_refuses_to_leave_out_the_rows_of_a_cascade(t: TestDb) {
    let db = &t.db;
    create_orders(&t, &[7, 8, 9]).await;
    t.create_table(serial::Entity).await;
    t.create_table(review::Entity).await;
    for id in [7, 8, 9] {
        new_line(id, id, "").insert(db).await.unwrap();
    }
    for id in [7, 9] {
        let (id, line_id) = (Set(id), Set(id));
        serial::ActiveModel { id, line_id }
            .insert(db)
            .await
            .unwrap();
    }
    let (id, line_id) = (Set(7), Set(Some(7)));
    review::ActiveModel { id, line_id }
        .insert(db)
        .await
        .unwrap();
    order::Entity::delete_many().exec(db).await.unwrap();
    let deletes = async |order| {
        let changes = history::of_family(&order_family(order), db).await;
        changes.unwrap().split_off(2)
    };
    let last_of_serial = async |id| {
        let changes = history::of_id::<serial::Entity>(id, db).await;
        changes.unwrap().changes.split_off(1)
    };
    let (of_7, of_9) = (last_of_serial(7).await, last_of_serial(9).await);
    let review = history::of_id::<review::Entity>(7, db).await.unwrap();

    // Order 8 has no grandchildren, and those of order 9 are in the list.
    history::undo(&deletes(8).await, db).await.unwrap();
    history::undo(&[of_9, deletes(9).await].concat(), db)
        .await
        .unwrap();

    let mut changes = deletes(7).await;
    let error = refused_undo(&t, &changes).await;
    assert!(error.contains("not part of the undo"), "{error}");
    changes.extend(of_7);
    let error = refused_undo(&t, &changes).await;
    let unlinking = review.changes[1].clone();
    assert!(error.contains(&unlinking.event_id.to_string()), "{error}");
    changes.push(unlinking);
    history::undo(&changes, db).await.unwrap();
    assert_eq!(t.count("family_serial").await, 2);
}

#[on_backends(sqlite)]
async fn a_polymorphic_child_belongs_only_to_the_parent_of_its_type(t: TestDb) {
    use comment::Column::{TargetId, TargetType};
    create_orders(&t, &[7]).await;
    t.create_table(comment::Entity).await;
    let comment = |id, target_type: &str| comment::ActiveModel {
        id: Set(id),
        target_type: Set(target_type.to_owned()),
        target_id: Set(7),
    };
    comment(1, "order").insert(&t.db).await.unwrap();
    comment(2, "post").insert(&t.db).await.unwrap();
    comment(1, "post").update(&t.db).await.unwrap();
    comment::Entity::delete_many().exec(&t.db).await.unwrap();

    let order = || Family::of::<order::Entity>(7);
    let family = order().children_where([TargetId], [(TargetType, "order")]);
    let expected = "insert Order 7, insert Comment 1, update Comment 1";
    assert_eq!(read(&t, &family).await, expected);

    let page = history::of_family_paged(&family, PageOptions::new(1), &t.db).await;
    let options = PageOptions::new(1).after(page.unwrap().next);
    let other = order().children_where([TargetId], [(TargetType, "post")]);
    let result = history::of_family_paged(&other, options, &t.db).await;
    assert!(
        matches!(result, Err(Error::Validation { .. })),
        "{result:?}"
    );

    let mistyped = order().children_where([TargetId], [(TargetType, 1)]);
    let error = history::of_family(&mistyped, &t.db).await.unwrap_err();
    assert!(
        error.to_string().contains("the value for `target_type`"),
        "{error}"
    );
}

#[on_backends(postgres, mysql, matrix(mariadb))]
async fn an_undo_that_may_not_read_the_events_of_dependent_rows_is_refused(t: TestDb) {
    create_orders(&t, &[7]).await;
    t.create_table(serial::Entity).await;
    new_line(1, 7, "").insert(&t.db).await.unwrap();
    line::Entity::delete_by_id(1).exec(&t.db).await.unwrap();
    let changes = history::of_id::<line::Entity>(1, &t.db)
        .await
        .unwrap()
        .changes;

    let role = Role::new(&t).await;
    role.grant_only(&[
        "SELECT, INSERT, UPDATE ON family_line",
        "SELECT, UPDATE ON family_serial",
        "SELECT, INSERT ON hare_history",
        "INSERT ON hare_outbox",
    ])
    .await;
    let refused = history::undo(&changes[1..], &role.db).await;
    let column = "family_serial.line_id";
    let accepted = history::undo_accepting_loss(&changes[1..], &[column], &role.db).await;
    role.drop().await;
    let error = refused.unwrap_err().to_string();
    assert!(error.contains(column), "{error}");
    accepted.unwrap();
}
