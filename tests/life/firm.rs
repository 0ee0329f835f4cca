//! The application's entities. Two versions of `Account` share a table.

use hare_seaorm::Connection;
use hare_seaorm_tests::TestDb;
use sea_orm::EntityTrait;

/// Parents come before their children.
pub const TABLES: [&str; 3] = ["account", "invoice", "invoice_line"];

pub mod account {
    use sea_orm::entity::prelude::*;

    #[sea_orm::model]
    #[derive(Clone, Debug, PartialEq, DeriveEntityModel, hare_seaorm::ChangeCapture)]
    #[sea_orm(table_name = "account")]
    #[hare(capture(app = "firm"))]
    pub struct Model {
        #[sea_orm(primary_key, auto_increment = false)]
        pub id: i32,
        pub status: String,
        pub branch: Option<String>,
    }
}

/// The version before `branch` was added.
pub mod old_account {
    use sea_orm::entity::prelude::*;

    #[sea_orm::model]
    #[derive(Clone, Debug, PartialEq, DeriveEntityModel, hare_seaorm::ChangeCapture)]
    #[sea_orm(table_name = "account")]
    #[hare(capture(app = "firm", name = "Account"))]
    pub struct Model {
        #[sea_orm(primary_key, auto_increment = false)]
        pub id: i32,
        pub status: String,
    }
}

pub mod invoice {
    use sea_orm::entity::prelude::*;

    #[sea_orm::model]
    #[derive(Clone, Debug, PartialEq, DeriveEntityModel, hare_seaorm::ChangeCapture)]
    #[sea_orm(table_name = "invoice")]
    #[hare(capture(app = "firm"))]
    pub struct Model {
        #[sea_orm(primary_key, auto_increment = false)]
        pub id: i32,
        #[hare(tenant)]
        pub tenant_id: String,
        pub status: String,
    }
}

pub mod invoice_line {
    use sea_orm::entity::prelude::*;

    #[sea_orm::model]
    #[derive(Clone, Debug, PartialEq, DeriveEntityModel, hare_seaorm::ChangeCapture)]
    #[sea_orm(table_name = "invoice_line")]
    #[hare(capture(app = "firm", ordering_key = "firm.Invoice:{invoice_id}"))]
    pub struct Model {
        #[sea_orm(primary_key, auto_increment = false)]
        pub id: i32,
        pub invoice_id: i32,
        pub status: String,
    }
}

/// Creates the tables, and returns a capturing connection.
pub async fn create_tables(t: &TestDb) -> Connection {
    let columns = "id integer PRIMARY KEY, status text NOT NULL";
    let exact = t.backend.case_sensitive();
    t.execute(&format!(
        "CREATE TABLE account ({columns}, branch text); \
         CREATE TABLE invoice ({columns}, tenant_id char(20) {exact} NOT NULL); \
         CREATE TABLE invoice_line ({columns}, invoice_id integer NOT NULL, \
           FOREIGN KEY (invoice_id) REFERENCES invoice (id) ON DELETE CASCADE)"
    ))
    .await;
    Connection::new(t.db.clone())
}

/// Inserts or updates a row of an entity, by setting the given fields.
macro_rules! save {
    ($db:expr, $entity:ident, $id:expr, $($field:ident: $value:expr),+) => {{
        let mut row = <$entity::ActiveModel as Default>::default();
        row.id = sea_orm::Set($id);
        $(row.$field = sea_orm::Set($value);)+
        match $entity::Entity::find_by_id($id).one($db).await.unwrap() {
            Some(_) => row.update($db).await.unwrap(),
            None => row.insert($db).await.unwrap(),
        };
    }};
}
pub(crate) use save;

/// Saves an account in the version that has `branch`.
pub async fn save_new(db: &Connection, id: i32, status: &str, branch: Option<&str>) {
    save!(db, account, id, status: status.to_owned(), branch: branch.map(str::to_owned));
}

/// Saves an account in the version that lacks `branch`.
pub async fn save_old(db: &Connection, id: i32, status: &str) {
    save!(db, old_account, id, status: status.to_owned());
}
