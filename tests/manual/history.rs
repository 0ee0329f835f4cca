mod loan {
    use hare_seaorm::ChangeCapture;
    use sea_orm::entity::prelude::*;

    #[sea_orm::model]
    #[derive(Clone, Debug, PartialEq, DeriveEntityModel, ChangeCapture)]
    #[sea_orm(table_name = "loan")]
    #[hare(capture(app = "library", payload = "before_and_after", history))]
    pub struct Model {
        #[sea_orm(primary_key)]
        pub id: i32,
        pub status: String,
        pub reader: String,
    }
}

mod order {
    use hare_seaorm::ChangeCapture;
    use sea_orm::entity::prelude::*;

    #[sea_orm::model]
    #[derive(Clone, Debug, PartialEq, DeriveEntityModel, ChangeCapture)]
    #[sea_orm(table_name = "history_order")]
    #[hare(capture(app = "bazaar", payload = "before_and_after", history))]
    pub struct Model {
        #[sea_orm(primary_key)]
        pub id: i32,
        pub total: i32,
    }
}

mod line {
    use hare_seaorm::ChangeCapture;
    use sea_orm::entity::prelude::*;

    #[sea_orm::model]
    #[derive(Clone, Debug, PartialEq, DeriveEntityModel, ChangeCapture)]
    #[sea_orm(table_name = "history_line")]
    #[hare(capture(app = "bazaar", payload = "before_and_after", history))]
    pub struct Model {
        #[sea_orm(primary_key)]
        pub id: i32,
        pub order_id: i32,
    }
}

mod payment {
    use hare_seaorm::ChangeCapture;
    use sea_orm::entity::prelude::*;

    #[sea_orm::model]
    #[derive(Clone, Debug, PartialEq, DeriveEntityModel, ChangeCapture)]
    #[sea_orm(table_name = "history_payment")]
    #[hare(capture(app = "bazaar", payload = "before_and_after", history))]
    pub struct Model {
        #[sea_orm(primary_key)]
        pub id: i32,
        pub order_id: i32,
    }
}

use std::time::Duration;

use chrono::{TimeDelta, Utc};
use hare_seaorm::capture::{ContextHeaders, with_context};
use hare_seaorm::history::{self, Change, EraseOptions, Family, PageOptions};
use hare_seaorm::{MemoryDelivery, OutboxRelay};
use hare_seaorm_migration::OutboxTable;
use hare_seaorm_tests::Migrator;
use sea_orm::{
    ConnectOptions, ConnectionTrait, Database, DatabaseConnection, DbErr, EntityTrait,
    IntoActiveModel, QueryOrder, QuerySelect, Schema, Set, TryIntoModel,
};
use sea_orm_migration::{MigratorTrait, SchemaManager};

async fn database() -> Result<DatabaseConnection, DbErr> {
    let options = ConnectOptions::new("sqlite::memory:")
        .max_connections(1)
        .to_owned();
    let db = Database::connect(options).await?;
    Migrator::up(&db, None).await?;
    let schema = Schema::new(db.get_database_backend());
    db.execute(&schema.create_table_from_entity(loan::Entity))
        .await?;
    Ok(db)
}

/// A request handler that marks every loan as lost.
async fn handle(db: &DatabaseConnection) -> Result<(), DbErr> {
    for loan in loan::Entity::find().all(db).await? {
        let mut lost = loan.into_active_model();
        lost.status = Set("lost".to_owned());
        lost.update(db).await?;
    }
    Ok(())
}

#[tokio::test]
async fn a_rows_history_can_be_read_undone_and_erased() -> Result<(), Box<dyn std::error::Error>> {
    let db = database().await?;
    let new = loan::ActiveModel {
        status: Set("open".to_owned()),
        reader: Set("Zoë".to_owned()),
        ..Default::default()
    };
    let loan = new.insert(&db).await?;
    let request = "r-1";
    let who = ContextHeaders::new()
        .header("user", "Ada")?
        .header("request", request)?;
    with_context(who, handle(&db)).await?;

    let history = history::of(&loan, &db).await?;
    for change in &history.changes {
        let user: Option<String> = change.header("user")?;
        let differences = serde_json::to_string(&change.differences())?;
        println!(
            "{} {} by {user:?}: {differences}",
            change.occurred_at, change.operation
        );
    }
    let lost = serde_json::to_string(&history.changes[1].differences())?;
    assert_eq!(
        lost,
        r#"[{"column":"status","before":"open","after":"lost"}]"#
    );
    assert_eq!(
        history.changes[1].header::<String>("user")?.as_deref(),
        Some("Ada")
    );

    let mut cursor = None;
    loop {
        let options = PageOptions::new(100).after(cursor);
        let page = history::of_paged(&loan, options, &db).await?;
        for change in &page.changes {
            println!("{} {}", change.occurred_at, change.operation);
        }
        cursor = page.next;
        if cursor.is_none() {
            break;
        }
    }

    let yesterday = Utc::now() - TimeDelta::days(1);
    let history = history::of_id::<loan::Entity>(loan.id, &db).await?;
    let then = history.at(yesterday)?;
    let since = history.differences(yesterday, Utc::now())?;
    let is_known = history.known_since().is_none_or(|since| since <= yesterday);
    assert!(is_known);
    assert_eq!((then, since.len()), (None, 3));
    let first = history.at(history.changes[0].occurred_at)?.unwrap();
    assert_eq!(first.try_into_model()?, loan);

    let events = history::Entity::find()
        .order_by_desc(history::Column::Sequence)
        .limit(50)
        .all(&db)
        .await?;
    let latest: Vec<Change> = events.iter().filter_map(Change::from_event).collect();
    assert_eq!(latest.len(), 2);

    let manager = &SchemaManager::new(&db);
    OutboxTable::new("hare_history")
        .index_header(manager, "request")
        .await?;
    let changes = history::with_header("request", request, &db).await?;
    history::undo(&changes, &db).await?;
    assert_eq!(
        loan::Entity::find().all(&db).await?,
        std::slice::from_ref(&loan)
    );

    db.execute_unprepared("ALTER TABLE loan ADD notes text")
        .await?;
    loan::Entity::delete_by_id(loan.id).exec(&db).await?;
    let mut changes = history::of(&loan, &db).await?.changes;
    changes.drain(..changes.len() - 1);
    history::undo(&changes, &db).await.unwrap_err();
    history::undo_accepting_loss(&changes, &["loan.notes"], &db).await?;

    let events = history::cleanup(Duration::from_hours(10 * 365 * 24), &db).await?;
    assert_eq!(events, 0);
    OutboxRelay::new(db.clone(), MemoryDelivery::new())
        .flush(100)
        .await?;
    let loan_ids = [loan.id];
    let changes = history::with_keys::<loan::Entity>(loan_ids, &db).await?;
    let options = EraseOptions::new().header("user");
    let report = history::erase_with(&changes, options, &db).await?;
    println!("still stored: {:?}", report.remaining_headers);
    assert_eq!(
        Vec::from_iter(report.remaining_headers),
        ["hare-undo", "request"]
    );
    let erased = history::of(&loan, &db).await?;
    assert!(
        erased.changes.len() == 5 && erased.changes.iter().all(|change| change.after.is_none())
    );
    Ok(())
}

#[tokio::test]
async fn an_order_is_read_with_its_lines_and_payments() -> Result<(), Box<dyn std::error::Error>> {
    let db = database().await?;
    let manager = &SchemaManager::new(&db);
    OutboxTable::new("hare_history")
        .index_parent(manager, "order_id")
        .await?;
    let schema = Schema::new(db.get_database_backend());
    for table in [
        schema.create_table_from_entity(order::Entity),
        schema.create_table_from_entity(line::Entity),
        schema.create_table_from_entity(payment::Entity),
    ] {
        db.execute(&table).await?;
    }
    let (id, total) = (Set(7), Set(12));
    order::ActiveModel { id, total }.insert(&db).await?;
    let (id, order_id) = (Set(1), Set(7));
    line::ActiveModel { id, order_id }.insert(&db).await?;
    let (id, order_id) = (Set(1), Set(7));
    payment::ActiveModel { id, order_id }.insert(&db).await?;

    let family = Family::of::<order::Entity>(7)
        .children([line::Column::OrderId])
        .children([payment::Column::OrderId]);
    let changes = history::of_family(&family, &db).await?;
    let models = Vec::from_iter(changes.iter().map(|change| change.model.as_str()));
    assert_eq!(models, ["bazaar.Order", "bazaar.Line", "bazaar.Payment"]);
    Ok(())
}
