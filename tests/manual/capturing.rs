mod loan {
    use hare_seaorm::ChangeCapture;
    use sea_orm::entity::prelude::*;

    #[sea_orm::model]
    #[derive(Clone, Debug, PartialEq, DeriveEntityModel, ChangeCapture)]
    #[sea_orm(table_name = "loan")]
    #[hare(capture(app = "library", payload = "before_and_after"))]
    pub struct Model {
        #[sea_orm(primary_key)]
        pub id: i32,
        pub status: String,
        #[hare(sensitive)] // value is omitted from events
        pub note: Option<String>,
    }
}

mod order_line {
    use hare_seaorm::ChangeCapture;
    use sea_orm::entity::prelude::*;

    #[sea_orm::model]
    #[derive(Clone, Debug, PartialEq, DeriveEntityModel, ChangeCapture)]
    #[sea_orm(table_name = "order_line")]
    #[hare(capture(app = "shop", topic = "{app}.{table}.{operation}"))]
    #[hare(capture(ordering_key = "shop.Order:{order_id}"))]
    pub struct Model {
        #[sea_orm(primary_key)]
        pub id: i32,
        pub order_id: i32,
        pub pieces: i32,
    }
}

mod product {
    use hare_seaorm::ChangeCapture;
    use sea_orm::entity::prelude::*;

    #[sea_orm::model]
    #[derive(Clone, Debug, PartialEq, DeriveEntityModel, ChangeCapture)]
    #[sea_orm(table_name = "product")]
    #[hare(capture(app = "catalog", skip_unchanged(ignore(updated_at))))]
    pub struct Model {
        #[sea_orm(primary_key)]
        pub id: i32,
        pub name: String,
        pub updated_at: DateTimeUtc,
    }
}

mod listing {
    use hare_seaorm::ChangeCapture;
    use sea_orm::entity::prelude::*;

    #[sea_orm::model]
    #[derive(Clone, Debug, PartialEq, DeriveEntityModel, ChangeCapture)]
    #[sea_orm(table_name = "listing")]
    #[hare(capture(app = "catalog"))]
    #[hare(capture(history, payload = "before_and_after", ignore(views, updated_at)))]
    pub struct Model {
        #[sea_orm(primary_key)]
        pub id: i32,
        pub views: i32,
        pub updated_at: DateTimeUtc,
    }
}

mod tenant_outbox {
    #[hare_seaorm::outbox_event(table_name = "tenant_outbox")]
    pub struct Model {
        pub tenant_id: i32,
    }
}

mod contract {
    use hare_seaorm::ChangeCapture;
    use sea_orm::entity::prelude::*;

    use super::tenant_outbox;

    #[sea_orm::model]
    #[derive(Clone, Debug, PartialEq, DeriveEntityModel, ChangeCapture)]
    #[sea_orm(table_name = "contract")]
    #[hare(capture(app = "sales", outbox = tenant_outbox::Entity, outbox_columns(tenant_id)))]
    pub struct Model {
        #[sea_orm(primary_key)]
        pub id: i32,
        pub tenant_id: i32,
    }
}

pub struct Library;

use hare_seaorm::capture::{CaptureProfile, Payload, backfill};
use hare_seaorm::outbox;

impl CaptureProfile for Library {
    type Outbox = outbox::Entity;
    type Functions = ();
    const APP: Option<&'static str> = Some("library");
    const PAYLOAD: Payload = Payload::BeforeAndAfter;
}

mod reader {
    use hare_seaorm::ChangeCapture;
    use sea_orm::entity::prelude::*;

    #[sea_orm::model]
    #[derive(Clone, Debug, PartialEq, DeriveEntityModel, ChangeCapture)]
    #[sea_orm(table_name = "reader")]
    #[hare(capture(profile = super::Library))]
    pub struct Model {
        #[sea_orm(primary_key)]
        pub id: i32,
        pub name: String,
    }
}

mod member {
    use hare_seaorm::ChangeCapture;
    use sea_orm::entity::prelude::*;

    #[sea_orm::model]
    #[derive(Clone, Debug, PartialEq, DeriveEntityModel, ChangeCapture)]
    #[sea_orm(table_name = "member")]
    #[hare(capture(app = "library", hooks))]
    pub struct Model {
        #[sea_orm(primary_key)]
        pub id: i32,
        pub email: String,
    }

    #[hare_seaorm::behavior]
    impl ActiveModelBehavior for ActiveModel {
        async fn before_save<C: ConnectionTrait>(
            mut self,
            _db: &C,
            _insert: bool,
        ) -> Result<Self, DbErr> {
            if let Some(email) = self.email.take() {
                self.email = sea_orm::Set(email.to_lowercase());
            }
            Ok(self)
        }
    }
}

use hare_seaorm::Connection;
use hare_seaorm::capture::{ContextHeaders, with_context};
use hare_seaorm::history::Change;
use hare_seaorm::testing;
use sea_orm::{
    ActiveModelBehavior, ActiveModelTrait, ColumnTrait, ConnectionTrait, DatabaseConnection, DbErr,
    EntityTrait, IntoActiveModel, QueryFilter, QueryOrder, Schema, Set,
};
use serde_json::json;

/// Generic code that is unaware of change capture.
async fn create<A>(
    db: &impl ConnectionTrait,
    row: A,
) -> Result<<A::Entity as EntityTrait>::Model, DbErr>
where
    A: ActiveModelTrait + ActiveModelBehavior + Send,
    <A::Entity as EntityTrait>::Model: IntoActiveModel<A>,
{
    row.insert(db).await
}

async fn database() -> DatabaseConnection {
    let db = super::database().await;
    let schema = Schema::new(db.get_database_backend());
    for table in [
        schema.create_table_from_entity(loan::Entity),
        schema.create_table_from_entity(order_line::Entity),
        schema.create_table_from_entity(reader::Entity),
        schema.create_table_from_entity(member::Entity),
        schema.create_table_from_entity(product::Entity),
        schema.create_table_from_entity(listing::Entity),
        schema.create_table_from_entity(contract::Entity),
    ] {
        db.execute(&table).await.unwrap();
    }
    db
}

#[tokio::test]
async fn each_write_emits_the_documented_event() -> Result<(), Box<dyn std::error::Error>> {
    let db = database().await;
    let new = loan::ActiveModel {
        status: Set("open".to_owned()),
        note: Set(Some("a secret".to_owned())),
        ..Default::default()
    };
    let mut returned = new.insert(&db).await?.into_active_model();
    returned.status = Set("returned".to_owned());
    returned.update(&db).await?;
    order_line::ActiveModel {
        order_id: Set(7),
        pieces: Set(2),
        ..Default::default()
    }
    .insert(&db)
    .await?;
    member::ActiveModel {
        email: Set("Ada@Example.com".to_owned()),
        ..Default::default()
    }
    .insert(&db)
    .await?;

    let events = testing::written(&db).await;
    events.assert_one(
        "library.loan.updated",
        json!({
            "model": "library.Loan",
            "operation": "update",
            "pk": 1,
            "changed": ["status"],
            "before": {"id": 1, "status": "open"},
            "after": {"id": 1, "status": "returned"}
        }),
    );
    events.assert_one("shop.order_line.inserted", json!({"after": {"pieces": 2}}));
    events.assert_one(
        "library.member.inserted",
        json!({"after": {"email": "ada@example.com"}}),
    );
    assert!(!format!("{events:?}").contains("secret"));

    let events = outbox::Entity::find()
        .filter(outbox::Column::OrderingKey.eq("shop.Order:7"))
        .order_by_asc(outbox::Column::Sequence)
        .all(&db)
        .await?;
    let changes: Vec<Change> = events.iter().filter_map(Change::from_event).collect();
    let models = Vec::from_iter(changes.iter().map(|change| change.model.as_str()));
    assert_eq!(models, ["shop.OrderLine"]);
    Ok(())
}

#[tokio::test]
async fn context_headers_record_the_user() -> Result<(), Box<dyn std::error::Error>> {
    let db = database().await;
    let user = "Zoë";
    let reader = reader::ActiveModel {
        name: Set("Ada".to_owned()),
        ..Default::default()
    };
    let headers = ContextHeaders::new().header("user", user)?;
    with_context(headers, async {
        // handle the request here
        reader.insert(&db).await
    })
    .await?;

    let events = testing::written(&db).await;
    let event = events.assert_one("library.reader.inserted", json!({"before": null}));
    assert_eq!(event.headers.as_str(), r#"{"user":"Zoë"}"#);
    Ok(())
}

#[tokio::test]
async fn a_transactions_events_share_an_id() -> Result<(), Box<dyn std::error::Error>> {
    use hare_seaorm::outbox::OutboxEvent;

    let db = database().await;
    let reader = reader::ActiveModel {
        name: Set("Ada".to_owned()),
        ..Default::default()
    };
    let welcome = hare_seaorm::OutboxMessage::new("library.welcome", "Ada")?;
    hare_seaorm::enable_transaction_ids();

    let txn = hare_seaorm::begin(&db).await?;
    reader.insert(&txn).await?;
    outbox::enqueue(&txn, welcome).await?;
    txn.commit().await?;

    let events = outbox::Entity::find().all(&db).await?;
    let ids: Vec<_> = events.iter().map(OutboxEvent::transaction_id).collect();
    assert_eq!(ids, [Some(ids[0].unwrap()); 2]);
    Ok(())
}

#[tokio::test]
async fn an_import_writes_only_its_backfill() -> Result<(), Box<dyn std::error::Error>> {
    let db = database().await;
    let readers = [reader::ActiveModel {
        name: Set("Ada".to_owned()),
        ..Default::default()
    }];
    hare_seaorm::without_capture(async { reader::Entity::insert_many(readers).exec(&db).await })
        .await?;
    backfill::<reader::Entity>(&db).await?; // if consumers need the rows

    let events = testing::written(&db).await;
    assert_eq!(events.topics(), ["library.reader.snapshot"]);
    Ok(())
}

#[tokio::test]
async fn migrations_run_without_capture() -> Result<(), Box<dyn std::error::Error>> {
    use hare_seaorm_tests::Migrator;
    use sea_orm_migration::MigratorTrait;

    let db = sea_orm::Database::connect("sqlite::memory:").await?;
    hare_seaorm::without_capture(Migrator::up(&db, None)).await?;
    Ok(())
}

#[tokio::test]
async fn generic_code_writes_through_a_capturing_connection()
-> Result<(), Box<dyn std::error::Error>> {
    let db = database().await;
    let open = || loan::ActiveModel {
        status: Set("open".to_owned()),
        ..Default::default()
    };
    let refused = create(&db, open()).await.unwrap_err();
    assert!(refused.to_string().contains("on a pool"), "{refused}");

    let db = Connection::new(db);
    create(&db, open()).await?;
    testing::written(&db)
        .await
        .assert_one("library.loan.inserted", ());
    Ok(())
}

#[tokio::test]
async fn backfill_emits_events_for_existing_rows() -> Result<(), Box<dyn std::error::Error>> {
    let db = database().await;
    let existing = loan::ActiveModel {
        status: Set("open".to_owned()),
        ..Default::default()
    };
    sea_orm::Insert::one(existing).exec(&db).await?;

    let rows = backfill::<loan::Entity>(&db).await?;
    println!("{rows} loans");

    testing::written(&db).await.assert_one(
        "library.loan.snapshot",
        json!({"after": {"status": "open"}}),
    );

    backfill::<loan::Entity>(&db)
        .memory_budget(16 * 1024 * 1024)
        .await?;
    Ok(())
}

#[tokio::test]
async fn a_new_timestamp_alone_emits_no_event() -> Result<(), Box<dyn std::error::Error>> {
    let db = database().await;
    let tea = |updated_at| product::ActiveModel {
        id: Set(1),
        name: Set("Tea".to_owned()),
        updated_at: Set(updated_at),
    };
    let created_at = sea_orm::prelude::DateTimeUtc::UNIX_EPOCH;
    tea(created_at).insert(&db).await?;
    let updated_at = created_at + std::time::Duration::from_secs(1);
    assert_eq!(tea(updated_at).update(&db).await?.updated_at, updated_at);

    assert_eq!(outbox::Entity::find().all(&db).await?.len(), 1);
    Ok(())
}

#[tokio::test]
async fn a_view_is_not_in_the_history() -> Result<(), Box<dyn std::error::Error>> {
    let db = database().await;
    let viewed = |views| listing::ActiveModel {
        id: Set(1),
        views: Set(views),
        updated_at: Set(chrono::Utc::now()),
    };
    viewed(0).insert(&db).await?;
    let listing = viewed(1).update(&db).await?;

    let history = hare_seaorm::history::of(&listing, &db).await?;
    assert_eq!(history.changes.len(), 1);
    Ok(())
}

#[tokio::test]
async fn an_event_has_the_tenant_of_its_row() -> Result<(), Box<dyn std::error::Error>> {
    use hare_seaorm_migration::OutboxTable;
    use sea_orm::sea_query::ColumnDef;
    use sea_orm_migration::SchemaManager;

    let db = database().await;
    let table =
        OutboxTable::new("tenant_outbox").column(ColumnDef::new("tenant_id").integer().not_null());
    table.create(&SchemaManager::new(&db)).await?;
    let new = contract::ActiveModel {
        tenant_id: Set(12),
        ..Default::default()
    };
    new.insert(&db).await?;

    let event = tenant_outbox::Entity::find().one(&db).await?;
    assert_eq!(event.map(|event| event.tenant_id), Some(12));
    Ok(())
}
