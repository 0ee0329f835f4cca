//! Nested writes: when SeaORM saves or deletes a tree of models, every row emits an event,
//! including the links.

use hare_seaorm::capture::{BypassDetector, BypassKind};
use hare_seaorm_tests::{Backend, TestDb, on_every_backend};
use sea_orm::{
    ActiveHasMany, ActiveModelTrait, EntityTrait, IntoActiveModel, PaginatorTrait, Set,
    TransactionTrait,
};

mod author {
    use hare_seaorm::ChangeCapture;
    use sea_orm::entity::prelude::*;

    #[sea_orm::model]
    #[derive(Clone, Debug, PartialEq, Eq, DeriveEntityModel, ChangeCapture)]
    #[sea_orm(table_name = "author")]
    #[hare(capture(app = "library"))]
    pub struct Model {
        #[sea_orm(primary_key)]
        pub id: i32,
        pub name: String,
        #[sea_orm(has_one)]
        pub portrait: HasOne<super::portrait::Entity>,
        #[sea_orm(has_many)]
        pub books: HasMany<super::book::Entity>,
        #[sea_orm(self_ref, via = "influence", from = "Author", to = "Influenced")]
        pub influenced: HasMany<Entity>,
        #[sea_orm(self_ref, via = "influence", reverse)]
        pub influences: HasMany<Entity>,
    }
}

mod portrait {
    use hare_seaorm::ChangeCapture;
    use sea_orm::entity::prelude::*;

    #[sea_orm::model]
    #[derive(Clone, Debug, PartialEq, Eq, DeriveEntityModel, ChangeCapture)]
    #[sea_orm(table_name = "portrait")]
    #[hare(capture(app = "library"))]
    pub struct Model {
        #[sea_orm(primary_key)]
        pub id: i32,
        pub file: String,
        #[sea_orm(unique)]
        pub author_id: i32,
        #[sea_orm(belongs_to, from = "author_id", to = "id")]
        pub author: BelongsTo<super::author::Entity>,
    }
}

mod book {
    use hare_seaorm::ChangeCapture;
    use sea_orm::entity::prelude::*;

    #[sea_orm::model]
    #[derive(Clone, Debug, PartialEq, Eq, DeriveEntityModel, ChangeCapture)]
    #[sea_orm(table_name = "book")]
    #[hare(capture(app = "library"))]
    pub struct Model {
        #[sea_orm(primary_key)]
        pub id: i32,
        pub author_id: i32,
        pub title: String,
        #[sea_orm(belongs_to, from = "author_id", to = "id")]
        pub author: BelongsTo<super::author::Entity>,
        #[sea_orm(has_many, via = "book_genre")]
        pub genres: HasMany<super::genre::Entity>,
    }
}

mod genre {
    use hare_seaorm::ChangeCapture;
    use sea_orm::entity::prelude::*;

    #[sea_orm::model]
    #[derive(Clone, Debug, PartialEq, Eq, DeriveEntityModel, ChangeCapture)]
    #[sea_orm(table_name = "genre")]
    #[hare(capture(app = "library"))]
    pub struct Model {
        #[sea_orm(primary_key)]
        pub id: i32,
        pub name: String,
        #[sea_orm(has_many, via = "book_genre")]
        pub books: HasMany<super::book::Entity>,
    }
}

mod book_genre {
    use hare_seaorm::ChangeCapture;
    use sea_orm::entity::prelude::*;

    #[sea_orm::model]
    #[derive(Clone, Debug, PartialEq, Eq, DeriveEntityModel, ChangeCapture)]
    #[sea_orm(table_name = "book_genre")]
    #[hare(capture(app = "library"))]
    pub struct Model {
        #[sea_orm(primary_key, auto_increment = false)]
        pub book_id: i32,
        #[sea_orm(primary_key, auto_increment = false)]
        pub genre_id: i32,
        #[sea_orm(belongs_to, from = "book_id", to = "id")]
        pub book: BelongsTo<super::book::Entity>,
        #[sea_orm(belongs_to, from = "genre_id", to = "id")]
        pub genre: BelongsTo<super::genre::Entity>,
    }
}

/// Links an author to the authors they influenced.
mod influence {
    use hare_seaorm::ChangeCapture;
    use sea_orm::entity::prelude::*;

    #[sea_orm::model]
    #[derive(Clone, Debug, PartialEq, Eq, DeriveEntityModel, ChangeCapture)]
    #[sea_orm(table_name = "influence")]
    #[hare(capture(app = "library"))]
    pub struct Model {
        #[sea_orm(primary_key, auto_increment = false)]
        pub author_id: i32,
        #[sea_orm(primary_key, auto_increment = false)]
        pub influenced_id: i32,
        #[sea_orm(belongs_to, from = "author_id", to = "id")]
        pub author: BelongsTo<super::author::Entity>,
        #[sea_orm(
            belongs_to,
            relation_enum = "Influenced",
            from = "influenced_id",
            to = "id"
        )]
        pub influenced: BelongsTo<super::author::Entity>,
    }
}

/// Deleting a group keeps its readers.
mod group {
    use hare_seaorm::ChangeCapture;
    use sea_orm::entity::prelude::*;

    #[sea_orm::model]
    #[derive(Clone, Debug, PartialEq, Eq, DeriveEntityModel, ChangeCapture)]
    #[sea_orm(table_name = "reading_group")]
    #[hare(capture(app = "library"))]
    pub struct Model {
        #[sea_orm(primary_key)]
        pub id: i32,
        pub name: String,
        #[sea_orm(has_many)]
        pub readers: HasMany<super::reader::Entity>,
    }
}

mod reader {
    use hare_seaorm::ChangeCapture;
    use sea_orm::entity::prelude::*;

    #[sea_orm::model]
    #[derive(Clone, Debug, PartialEq, Eq, DeriveEntityModel, ChangeCapture)]
    #[sea_orm(table_name = "reader")]
    #[hare(capture(app = "library"))]
    pub struct Model {
        #[sea_orm(primary_key)]
        pub id: i32,
        pub name: String,
        pub group_id: Option<i32>,
        #[sea_orm(belongs_to, from = "group_id", to = "id")]
        pub group: BelongsTo<Option<super::group::Entity>>,
        pub mentor_id: Option<i32>,
        #[sea_orm(
            self_ref,
            relation_enum = "Mentor",
            relation_reverse = "Pupils",
            from = "mentor_id",
            to = "id"
        )]
        pub mentor: BelongsTo<Option<Entity>>,
        #[sea_orm(self_ref, relation_enum = "Pupils", relation_reverse = "Mentor")]
        pub pupils: HasMany<Entity>,
    }
}

/// Not captured, although its links to genres are.
mod club {
    use sea_orm::entity::prelude::*;

    #[sea_orm::model]
    #[derive(Clone, Debug, PartialEq, Eq, DeriveEntityModel)]
    #[sea_orm(table_name = "club")]
    pub struct Model {
        #[sea_orm(primary_key)]
        pub id: i32,
        pub name: String,
        #[sea_orm(has_many, via = "club_genre")]
        pub genres: HasMany<super::genre::Entity>,
    }

    impl ActiveModelBehavior for ActiveModel {}
}

mod club_genre {
    use hare_seaorm::ChangeCapture;
    use sea_orm::entity::prelude::*;

    #[sea_orm::model]
    #[derive(Clone, Debug, PartialEq, Eq, DeriveEntityModel, ChangeCapture)]
    #[sea_orm(table_name = "club_genre")]
    #[hare(capture(app = "library"))]
    pub struct Model {
        #[sea_orm(primary_key, auto_increment = false)]
        pub club_id: i32,
        #[sea_orm(primary_key, auto_increment = false)]
        pub genre_id: i32,
        #[sea_orm(belongs_to, from = "club_id", to = "id")]
        pub club: BelongsTo<super::club::Entity>,
        #[sea_orm(belongs_to, from = "genre_id", to = "id")]
        pub genre: BelongsTo<super::genre::Entity>,
    }
}

struct Library;

impl Library {
    async fn make(backend: Backend) -> TestDb {
        let t = TestDb::new(backend).await;
        t.create_table(author::Entity).await;
        t.create_table(portrait::Entity).await;
        t.create_table(book::Entity).await;
        t.create_table(genre::Entity).await;
        t.create_table(book_genre::Entity).await;
        t.create_table(influence::Entity).await;
        t.create_table(group::Entity).await;
        t.create_table(reader::Entity).await;
        t.create_table(club::Entity).await;
        t.create_table(club_genre::Entity).await;
        t
    }
}

/// Returns the operation, entity and key of each event, and empties the outbox.
async fn take_summaries(t: &TestDb) -> Vec<String> {
    let events = t.take_events().await;
    let word = |event: &hare_seaorm_tests::Event, part: &str| {
        event.payload[part].to_string().replace('"', "")
    };
    events
        .iter()
        .map(|event| {
            format!(
                "{} {} {}",
                event.operation(),
                word(event, "model"),
                word(event, "pk")
            )
        })
        .collect()
}

fn new_author(name: &str) -> author::ActiveModelEx {
    author::ActiveModel::builder().set_name(name)
}

fn new_book(title: &str) -> book::ActiveModelEx {
    book::ActiveModel::builder().set_title(title)
}

fn new_genre(name: &str) -> genre::ActiveModelEx {
    genre::ActiveModel::builder().set_name(name)
}

#[on_every_backend]
async fn every_row_of_a_tree_emits_an_event(t: Library) {
    let drama = new_genre("drama").save(&t.db).await.unwrap();
    let new = new_author("Ibsen")
        .set_portrait(portrait::ActiveModel::builder().set_file("ibsen.png"))
        .add_book(
            new_book("Brand")
                .add_genre(drama.clone())
                .add_genre(new_genre("verse")),
        );
    let ibsen = new.insert(&t.db).await.unwrap();
    assert_eq!(
        take_summaries(&t).await,
        [
            "insert library.Genre 1",
            "insert library.Author 1",
            "insert library.Portrait 1",
            "insert library.Book 1",
            "insert library.Genre 2",
            "insert library.BookGenre {book_id:1,genre_id:1}",
            "insert library.BookGenre {book_id:1,genre_id:2}",
        ]
    );

    // An existing link emits no event. A replaced link emits two.
    let book = book::Entity::load()
        .with(genre::Entity)
        .one(&t.db)
        .await
        .unwrap()
        .unwrap();
    let mut same = book.clone().into_active_model();
    same.title = Set("Brand, a play".to_owned());
    same.save(&t.db).await.unwrap();
    assert_eq!(take_summaries(&t).await, ["update library.Book 1"]);
    let mut other = book.into_active_model();
    other.genres = ActiveHasMany::Replace(vec![drama, new_genre("tragedy")]);
    other.save(&t.db).await.unwrap();
    assert_eq!(
        take_summaries(&t).await,
        [
            "insert library.Genre 3",
            "delete library.BookGenre {book_id:1,genre_id:2}",
            "insert library.BookGenre {book_id:1,genre_id:3}",
        ]
    );

    // Children and links are deleted before their parent.
    ibsen.delete(&t.db).await.unwrap();
    let deleted = take_summaries(&t).await;
    assert_eq!(deleted.len(), 5, "{deleted:?}");
    assert_eq!(deleted[4], "delete library.Author 1");
}

#[on_every_backend]
async fn self_referencing_links_emit_events(t: Library) {
    let shaw = new_author("Shaw").save(&t.db).await.unwrap();
    let mut ibsen = new_author("Ibsen").save(&t.db).await.unwrap();
    take_summaries(&t).await;
    ibsen.influenced.push(shaw.clone());
    ibsen.save(&t.db).await.unwrap();
    assert_eq!(
        take_summaries(&t).await,
        ["insert library.Influence {author_id:2,influenced_id:1}"]
    );
    let mut shaw = shaw;
    shaw.influences = ActiveHasMany::Replace(vec![]);
    shaw.save(&t.db).await.unwrap();
    assert_eq!(
        take_summaries(&t).await,
        ["delete library.Influence {author_id:2,influenced_id:1}"]
    );
}

#[on_every_backend]
async fn replaced_children_emit_delete_events(t: Library) {
    let portrait = |file: &str| portrait::ActiveModel::builder().set_file(file);
    let new = new_author("Ibsen")
        .set_portrait(portrait("young.png"))
        .add_book(new_book("Brand").add_genre(new_genre("verse")));
    let ibsen = new.insert(&t.db).await.unwrap();
    take_summaries(&t).await;
    let mut ibsen = ibsen.into_active_model().set_portrait(portrait("old.png"));
    ibsen.books = ActiveHasMany::Replace(vec![new_book("Ghosts")]);
    let mut ibsen = ibsen.save(&t.db).await.unwrap();
    assert_eq!(
        take_summaries(&t).await,
        [
            "delete library.Portrait 1",
            "insert library.Portrait 2",
            "delete library.BookGenre {book_id:1,genre_id:1}",
            "delete library.Book 1",
            "insert library.Book 2",
        ]
    );
    ibsen.books = ActiveHasMany::Replace(vec![]);
    ibsen.name = Set("Henrik Ibsen".to_owned());
    ibsen.clear_portrait().update(&t.db).await.unwrap();
    assert_eq!(
        take_summaries(&t).await,
        [
            "update library.Author 1",
            "delete library.Portrait 2",
            "delete library.Book 2"
        ]
    );
}

#[on_every_backend]
async fn detached_children_emit_update_events(t: Library) {
    let reader = |name: &str| reader::ActiveModel::builder().set_name(name);
    let group = group::ActiveModel::builder()
        .set_name("Tuesdays")
        .add_reader(reader("Ann"))
        .add_reader(reader("Bea"));
    let group = group.insert(&t.db).await.unwrap();
    assert_eq!(
        take_summaries(&t).await,
        [
            "insert library.Group 1",
            "insert library.Reader 1",
            "insert library.Reader 2"
        ]
    );
    group.delete(&t.db).await.unwrap();
    let events = t.events().await;
    assert!(
        events[..2]
            .iter()
            .all(|event| event.payload["after"]["group_id"].is_null()
                && event.payload["changed"] == serde_json::json!(["group_id"]))
    );
    assert_eq!(
        take_summaries(&t).await,
        [
            "update library.Reader 1",
            "update library.Reader 2",
            "delete library.Group 1"
        ]
    );
}

#[on_every_backend]
async fn children_in_the_same_table_emit_events(t: Library) {
    let reader = |name: &str| reader::ActiveModel::builder().set_name(name);
    let mentor = reader("Ann")
        .add_pupil(reader("Bea"))
        .add_pupil(reader("Cid"))
        .insert(&t.db)
        .await
        .unwrap();
    assert_eq!(
        take_summaries(&t).await,
        [
            "insert library.Reader 1",
            "insert library.Reader 2",
            "insert library.Reader 3"
        ]
    );
    let mut fewer = mentor.clone().into_active_model();
    fewer.pupils = ActiveHasMany::Replace(vec![
        reader::Entity::find_by_id(3)
            .one(&t.db)
            .await
            .unwrap()
            .unwrap()
            .into_active_model()
            .into_ex(),
    ]);
    fewer.update(&t.db).await.unwrap();
    assert_eq!(take_summaries(&t).await, ["update library.Reader 2"]);
    mentor.delete(&t.db).await.unwrap();
    assert_eq!(
        take_summaries(&t).await,
        ["update library.Reader 3", "delete library.Reader 1"]
    );
}

// SeaORM deletes the links of an uncaptured entity with a statement on the junction table.
#[on_every_backend]
async fn deleting_an_uncaptured_entity_emits_its_links_only_on_a_capturing_connection(t: Library) {
    let mut db = t.another_pool(2).await;
    let detector = BypassDetector::new();
    detector.install(&mut db);
    let new = |genres: [&str; 2]| {
        let club = club::ActiveModel::builder().set_name("Ink");
        genres
            .into_iter()
            .fold(club, |club, genre| club.add_genre(new_genre(genre)))
    };
    let club = new(["verse", "prose"]).insert(&db).await.unwrap();
    assert_eq!(
        take_summaries(&t).await,
        [
            "insert library.Genre 1",
            "insert library.Genre 2",
            "insert library.ClubGenre {club_id:1,genre_id:1}",
            "insert library.ClubGenre {club_id:1,genre_id:2}",
        ]
    );
    let verse = genre::Entity::find_by_id(1)
        .one(&db)
        .await
        .unwrap()
        .unwrap();
    let mut club = club.into_active_model();
    club.genres = ActiveHasMany::Replace(vec![verse.into_active_model().into_ex()]);
    let club = club.save(&db).await.unwrap();
    assert_eq!(
        take_summaries(&t).await,
        ["delete library.ClubGenre {club_id:1,genre_id:2}"]
    );
    detector.assert_none();
    club.delete(&db).await.unwrap();
    assert_eq!(take_summaries(&t).await, Vec::<String>::new());
    let found: Vec<_> = detector
        .take()
        .into_iter()
        .map(|bypass| (bypass.kind, bypass.table, bypass.times))
        .collect();
    assert_eq!(found, [(BypassKind::Delete, "club_genre".to_owned(), 1)]);

    let club = new(["drama", "tragedy"]).insert(&db).await.unwrap();
    take_summaries(&t).await;
    club.delete(&hare_seaorm::Connection::new(db))
        .await
        .unwrap();
    assert_eq!(
        take_summaries(&t).await,
        [
            "delete library.ClubGenre {club_id:2,genre_id:3}",
            "delete library.ClubGenre {club_id:2,genre_id:4}"
        ]
    );
    detector.assert_none();
}

// In a plain transaction, SeaORM runs the before-hooks of all links, then its own statement, and
// then all after-hooks.
#[on_every_backend]
async fn links_added_by_generic_code_in_a_plain_transaction_emit_events(t: Library) {
    let ibsen = new_author("Ibsen")
        .add_book(new_book("Brand"))
        .insert(&t.db)
        .await
        .unwrap();
    let book = book::Entity::find()
        .one(&t.db)
        .await
        .unwrap()
        .unwrap()
        .into_active_model();
    let mut genres = Vec::new();
    for name in ["drama", "verse", "tragedy"] {
        genres.push(
            genre::ActiveModel {
                name: Set(name.to_owned()),
                ..Default::default()
            }
            .save(&t.db)
            .await
            .unwrap(),
        );
    }
    take_summaries(&t).await;
    let txn = t.db.begin().await.unwrap();
    ActiveModelTrait::establish_links(&book, book_genre::Entity, &genres, false, &txn)
        .await
        .unwrap();
    txn.commit().await.unwrap();
    assert_eq!(
        take_summaries(&t).await,
        [1, 2, 3].map(|genre| format!("insert library.BookGenre {{book_id:1,genre_id:{genre}}}"))
    );
    ibsen.delete(&t.db).await.unwrap();
}

#[on_every_backend]
async fn a_tree_is_written_atomically(t: Library) {
    let broken = new_author("Ibsen")
        .set_portrait(portrait::ActiveModel::builder().set_file("a"))
        .add_book(new_book("Brand").add_genre(new_genre("verse")));
    t.execute("ALTER TABLE book_genre RENAME TO gone").await;
    broken.insert(&t.db).await.unwrap_err();
    assert_eq!(take_summaries(&t).await, Vec::<String>::new());
    assert_eq!(author::Entity::find().count(&t.db).await.unwrap(), 0);
}

#[on_every_backend]
async fn nested_writes_are_captured_in_a_capturing_transaction(t: Library) {
    let db = hare_seaorm::Connection::new(t.db.clone());
    let txn = db.begin().await.unwrap();
    let new = new_author("Ibsen").add_book(new_book("Brand").add_genre(new_genre("verse")));
    let ibsen = new.insert(&txn).await.unwrap();
    txn.commit().await.unwrap();
    assert_eq!(take_summaries(&t).await.len(), 4);
    let ibsen = author::Entity::find_by_id(ibsen.id)
        .one(&db)
        .await
        .unwrap()
        .unwrap();
    ibsen.cascade_delete(&db).await.unwrap();
    assert_eq!(
        take_summaries(&t).await,
        [
            "delete library.BookGenre {book_id:1,genre_id:1}",
            "delete library.Book 1",
            "delete library.Author 1",
        ]
    );
}
