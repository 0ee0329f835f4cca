//! Triggers put a row's tenant into its topics as the library does, and refuse to change it.

use hare_seaorm::capture::tenant_topics;
use hare_seaorm::outbox::OutboxEvent;
use hare_seaorm_tests::{TestDb, on_backends};
use sea_orm::ConnectionTrait;

use crate::fixture::{entity, install, is_from_trigger, take};

entity!(lease, "lease", [triggers, history, ordering_key_may_change], {
    #[sea_orm(primary_key, auto_increment = false)]
    pub id: i32,
    #[hare(tenant)]
    pub tenant: Option<String>,
    pub rent: i32,
});

#[on_backends(postgres, matrix(postgres18))]
async fn raw_sql_has_the_topics_of_its_tenant_and_cannot_change_it(t: TestDb) {
    let ddl = "CREATE TABLE lease (id int PRIMARY KEY, tenant text, rent int NOT NULL)";
    install(&t, ddl, &["Lease"]).await;
    for tenant in [
        Some("1"),
        Some("10"),
        Some("a.b"),
        Some("a*"),
        Some("Zoë\\"),
        None,
    ] {
        let literal = tenant.map_or("NULL".to_owned(), |tenant| format!("'{tenant}'"));
        t.execute(&format!(
            "INSERT INTO lease VALUES (1, {literal}, 0); UPDATE lease SET rent = 1"
        ))
        .await;
        let update = lease::Entity::update_many().col_expr(lease::Column::Rent, 2.into());
        update.exec(&t.db).await.unwrap();
        for sql in [
            "UPDATE lease SET tenant = '2'",
            "INSERT INTO lease VALUES (1, '2', 0) ON CONFLICT (id) DO UPDATE SET tenant = '2'",
        ] {
            let error = t.db.execute_unprepared(sql).await.unwrap_err().to_string();
            assert!(error.contains("it changes `tenant`"), "{error}");
        }
        t.execute("TRUNCATE lease").await;

        let topics = match tenant {
            Some(tenant) => tenant_topics::<lease::Entity>(tenant).unwrap(),
            None => ["inserted", "updated", "deleted"]
                .map(|end| format!("library.lease.~none.{end}"))
                .into(),
        };
        let events = take(&t).await;
        for event in &events {
            assert_eq!(event.tenant::<String>().unwrap().as_deref(), tenant);
        }
        assert_eq!(
            Vec::from_iter(events.iter().map(|it| (&it.topic, is_from_trigger(it)))),
            [
                (&topics[0], true),
                (&topics[1], true),
                (&topics[1], false),
                (&topics[2], true)
            ]
        );
    }
}

#[on_backends(postgres, matrix(postgres18))]
async fn a_row_cannot_move_to_the_partition_of_another_tenant(t: TestDb) {
    let ddl = "CREATE TABLE lease (id int, tenant text, rent int, PRIMARY KEY (id, tenant))
          PARTITION BY LIST (tenant);
        CREATE TABLE lease_1 PARTITION OF lease FOR VALUES IN ('1');
        CREATE TABLE lease_10 PARTITION OF lease FOR VALUES IN ('10');
        INSERT INTO lease VALUES (1, '1', 0)";
    install(&t, ddl, &["Lease"]).await;
    let sql = "UPDATE lease SET tenant = '10'";
    let error = t.db.execute_unprepared(sql).await.unwrap_err().to_string();
    assert!(error.contains("it changes `tenant`"), "{error}");
    assert_eq!(take(&t).await, []);
}
