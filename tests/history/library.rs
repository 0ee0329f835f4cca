//! The entities of a lending library. Most write their events to `hare_history`. Loans and
//! authorships write to `hare_outbox`.

use hare_seaorm::capture::{
    BoxError, CapturedChange, CapturedEntity, ChangeSink, ContextHeaders, with_context,
};
use hare_seaorm_tests::{Backend, Migrator, TestDb};
use sea_orm::sea_query::Expr;
use sea_orm::{ColumnTrait, ConnectionTrait, DbErr, EntityTrait, QueryFilter, Set};
use sea_orm_migration::MigratorTrait;

pub(crate) mod author {
    use hare_seaorm::ChangeCapture;
    use sea_orm::entity::prelude::*;

    #[derive(Clone, Debug, PartialEq, Eq, DeriveEntityModel, ChangeCapture)]
    #[sea_orm(table_name = "archive_author")]
    #[hare(capture(
        app = "archive",
        payload = "before_and_after",
        outbox = hare_seaorm::history::Entity
    ))]
    #[hare(capture(ordering_key_may_change))]
    pub struct Model {
        #[sea_orm(primary_key)]
        pub id: i32,
        pub name: String,
        #[hare(sensitive)]
        pub email: Option<String>,
    }

    #[derive(Copy, Clone, Debug, EnumIter, DeriveRelation)]
    pub enum Relation {}
}

pub(crate) mod book {
    use hare_seaorm::ChangeCapture;
    use sea_orm::entity::prelude::*;

    #[derive(Clone, Debug, PartialEq, Eq, EnumIter, DeriveActiveEnum)]
    #[sea_orm(rs_type = "String", db_type = "Enum", enum_name = "archive_genre")]
    pub enum Genre {
        #[sea_orm(string_value = "novel")]
        Novel,
        #[sea_orm(string_value = "essay")]
        Essay,
    }

    #[derive(Clone, Debug, PartialEq, DeriveEntityModel, ChangeCapture)]
    #[sea_orm(table_name = "archive_book")]
    #[hare(capture(
        app = "archive",
        payload = "before_and_after",
        outbox = hare_seaorm::history::Entity
    ))]
    pub struct Model {
        #[sea_orm(primary_key)]
        pub id: i32,
        pub shelf_id: i32,
        pub title: String,
        pub genre: Genre,
        #[sea_orm(column_type = "Decimal(Some((16, 4)))")]
        pub price: Decimal,
        pub added_at: DateTimeUtc,
        pub cover: Option<Vec<u8>>,
        #[sea_orm(column_type = "Json")]
        pub details: Json,
    }

    #[derive(Copy, Clone, Debug, EnumIter, DeriveRelation)]
    pub enum Relation {
        #[sea_orm(
            belongs_to = "super::shelf::Entity",
            from = "Column::ShelfId",
            to = "super::shelf::Column::Id",
            on_delete = "Cascade",
            on_update = "Cascade"
        )]
        Shelf,
    }
}

pub(crate) mod shelf {
    use hare_seaorm::ChangeCapture;
    use sea_orm::entity::prelude::*;

    #[derive(Clone, Debug, PartialEq, Eq, DeriveEntityModel, ChangeCapture)]
    #[sea_orm(table_name = "archive_shelf")]
    #[hare(capture(
        app = "archive",
        payload = "before_and_after",
        outbox = hare_seaorm::history::Entity
    ))]
    #[hare(capture(ordering_key_may_change))]
    pub struct Model {
        #[sea_orm(primary_key)]
        pub id: i32,
        pub room: String,
    }

    #[derive(Copy, Clone, Debug, EnumIter, DeriveRelation)]
    pub enum Relation {}
}

/// Links an author to a book. Its events go to `hare_outbox`.
pub(crate) mod authorship {
    use hare_seaorm::ChangeCapture;
    use sea_orm::entity::prelude::*;

    #[derive(Clone, Debug, PartialEq, Eq, DeriveEntityModel, ChangeCapture)]
    #[sea_orm(table_name = "archive_authorship")]
    #[hare(capture(app = "archive", payload = "before_and_after"))]
    #[hare(capture(ordering_key_may_change))]
    pub struct Model {
        #[sea_orm(primary_key, auto_increment = false)]
        pub author_id: i32,
        #[sea_orm(primary_key, auto_increment = false)]
        pub book_id: i32,
        pub place: i32,
    }

    #[derive(Copy, Clone, Debug, EnumIter, DeriveRelation)]
    pub enum Relation {
        #[sea_orm(
            belongs_to = "super::author::Entity",
            from = "Column::AuthorId",
            to = "super::author::Column::Id",
            on_delete = "Cascade"
        )]
        Author,
        #[sea_orm(
            belongs_to = "super::book::Entity",
            from = "Column::BookId",
            to = "super::book::Column::Id",
            on_delete = "Cascade"
        )]
        Book,
    }
}

/// An entity that is not captured. [`Library`] omits its table, because an undo of a deleted shelf
/// would report its rows as a loss.
pub(crate) mod label {
    use sea_orm::entity::prelude::*;

    #[derive(Clone, Debug, PartialEq, Eq, DeriveEntityModel)]
    #[sea_orm(table_name = "archive_label")]
    pub struct Model {
        #[sea_orm(primary_key)]
        pub id: i32,
        pub shelf_id: i32,
    }

    #[derive(Copy, Clone, Debug, EnumIter, DeriveRelation)]
    pub enum Relation {
        #[sea_orm(
            belongs_to = "super::shelf::Entity",
            from = "Column::ShelfId",
            to = "super::shelf::Column::Id",
            on_delete = "Cascade"
        )]
        Shelf,
    }

    impl ActiveModelBehavior for ActiveModel {}
}

/// A tree node. Its foreign key prevents deleting a parent before its children.
pub(crate) mod section {
    use hare_seaorm::ChangeCapture;
    use sea_orm::entity::prelude::*;

    #[derive(Clone, Debug, PartialEq, Eq, DeriveEntityModel, ChangeCapture)]
    #[sea_orm(table_name = "archive_section")]
    #[hare(capture(
        app = "archive",
        payload = "before_and_after",
        outbox = hare_seaorm::history::Entity
    ))]
    pub struct Model {
        #[sea_orm(primary_key, auto_increment = false)]
        pub id: i32,
        pub parent_id: Option<i32>,
    }

    #[derive(Copy, Clone, Debug, EnumIter, DeriveRelation)]
    pub enum Relation {
        #[sea_orm(belongs_to = "Entity", from = "Column::ParentId", to = "Column::Id")]
        Parent,
    }
}

/// A shipment, which has a generated column.
pub(crate) mod bale {
    use hare_seaorm::ChangeCapture;
    use sea_orm::entity::prelude::*;

    #[derive(Clone, Debug, PartialEq, Eq, DeriveEntityModel, ChangeCapture)]
    #[sea_orm(table_name = "archive_bale")]
    #[hare(capture(
        app = "archive",
        payload = "before_and_after",
        outbox = hare_seaorm::history::Entity
    ))]
    #[hare(capture(ordering_key_may_change))]
    pub struct Model {
        #[sea_orm(primary_key, auto_increment = false)]
        pub id: i32,
        pub weight: i32,
        /// Generated by the database as twice the weight.
        pub postage: Option<i32>,
    }

    #[derive(Copy, Clone, Debug, EnumIter, DeriveRelation)]
    pub enum Relation {}
}

/// Declares an entity for the table `archive_loan`, with these capture options.
macro_rules! loan {
    ($module:ident, $name:literal, $($capture:tt)*) => {
        pub(crate) mod $module {
            use hare_seaorm::ChangeCapture;
            use sea_orm::entity::prelude::*;

            #[derive(Clone, Debug, PartialEq, Eq, DeriveEntityModel, ChangeCapture)]
            #[sea_orm(table_name = "archive_loan")]
            #[hare(capture(app = "archive", name = $name, $($capture)*))]
            pub struct Model {
                #[sea_orm(primary_key)]
                pub id: i32,
                pub status: String,
                pub reader: Option<String>,
            }

            #[derive(Copy, Clone, Debug, EnumIter, DeriveRelation)]
            pub enum Relation {}
        }
    };
}

loan!(loan, "Loan", payload = "after");
loan!(key_only, "KeyOnlyLoan", payload = "keys");
loan!(
    unordered,
    "UnorderedLoan",
    unordered,
    payload = "before_and_after"
);
loan!(keyed, "KeyedLoan", ordering_key_with = super::by_reader);
loan!(
    cloud,
    "CloudLoan",
    ordering_key_may_change,
    envelope = "cloudevents",
    payload = "before_and_after"
);
loan!(sunk, "SunkLoan", sink = super::Nowhere);

fn by_reader(change: &CapturedChange<keyed::Entity>) -> Option<String> {
    change.row().and_then(|loan| loan.reader.clone())
}

pub(crate) struct Nowhere;

impl<E: CapturedEntity> ChangeSink<E> for Nowhere {
    async fn write<C: ConnectionTrait>(_: &C, _: Vec<CapturedChange<E>>) -> Result<(), BoxError> {
        Ok(())
    }
}

pub(crate) struct Library;

impl Library {
    pub(crate) async fn make(backend: Backend) -> TestDb {
        let t = TestDb::new(backend).await;
        t.create_table(author::Entity).await;
        t.create_table(shelf::Entity).await;
        t.create_table(book::Entity).await;
        t.create_table(authorship::Entity).await;
        t.create_table(section::Entity).await;
        t.create_table(loan::Entity).await;
        t.execute(
            "CREATE TABLE archive_bale (id INT PRIMARY KEY, weight INT NOT NULL, \
             postage INT GENERATED ALWAYS AS (weight * 2) STORED)",
        )
        .await;
        t
    }

    /// Reverts hare-seaorm's migrations.
    pub(crate) async fn down(t: &TestDb) {
        Migrator::down(&t.db, None).await.unwrap();
    }
}

pub(crate) async fn add_author(t: &TestDb, name: &str) -> author::Model {
    let new = author::ActiveModel {
        name: Set(name.to_owned()),
        email: Set(Some(format!("{name}@example.com"))),
        ..Default::default()
    };
    new.insert(&t.db).await.unwrap()
}

pub(crate) async fn add_shelf(db: &impl ConnectionTrait, room: &str) -> shelf::Model {
    let new = shelf::ActiveModel {
        room: Set(room.to_owned()),
        ..Default::default()
    };
    new.insert(db).await.unwrap()
}

pub(crate) async fn add_book(db: &impl ConnectionTrait, shelf_id: i32, title: &str) -> book::Model {
    let new = book::ActiveModel {
        shelf_id: Set(shelf_id),
        title: Set(title.to_owned()),
        genre: Set(book::Genre::Novel),
        price: Set("12.5000".parse().unwrap()),
        added_at: Set("2026-12-01T12:00:00.000005Z".parse().unwrap()),
        cover: Set(Some(vec![0, 1, 255])),
        details: Set(serde_json::json!({"pages": [1, null], "ä": "ß"})),
        ..Default::default()
    };
    new.insert(db).await.unwrap()
}

pub(crate) async fn add_authorship(db: &impl ConnectionTrait, author_id: i32, book_id: i32) {
    let new = authorship::ActiveModel {
        author_id: Set(author_id),
        book_id: Set(book_id),
        place: Set(1),
    };
    new.insert(db).await.unwrap();
}

/// Changes a shelf's primary key.
pub(crate) async fn renumber(t: &TestDb, from: i32, to: i32) {
    let renumbered = shelf::Entity::update_many()
        .col_expr(shelf::Column::Id, Expr::val(to))
        .filter(shelf::Column::Id.eq(from));
    renumbered.exec(&t.db).await.unwrap();
}

/// Runs `work` with the context header `request`.
pub(crate) async fn in_request<F: Future>(request: &str, work: F) -> F::Output {
    let headers = ContextHeaders::new().header("request", request).unwrap();
    with_context(headers, work).await
}

/// Returns the rows of all tables as text.
pub(crate) async fn rows(t: &TestDb) -> Result<String, DbErr> {
    Ok(format!(
        "{:#?}",
        (
            author::Entity::find().order_by_id_asc().all(&t.db).await?,
            shelf::Entity::find().order_by_id_asc().all(&t.db).await?,
            book::Entity::find().order_by_id_asc().all(&t.db).await?,
            authorship::Entity::find()
                .order_by_id_asc()
                .all(&t.db)
                .await?,
            section::Entity::find().order_by_id_asc().all(&t.db).await?,
            loan::Entity::find().order_by_id_asc().all(&t.db).await?,
            bale::Entity::find().order_by_id_asc().all(&t.db).await?,
        )
    ))
}
