//! The entities that the benchmarks write.
//!
//! `plain` and `captured` map the same table, without and with change capture. `audited` also keeps
//! a history, and maps a copy of that table.

pub const POSTGRES_LOAN_TABLE: &str = "CREATE TABLE loan (id serial PRIMARY KEY, status text NOT NULL, reader text NOT NULL, fee numeric(10, 2) NOT NULL, \
                         due_at timestamptz, note text)";

pub const MYSQL_LOAN_TABLE: &str = "CREATE TABLE loan (id int AUTO_INCREMENT PRIMARY KEY, status text NOT NULL, \
    reader text NOT NULL, fee decimal(10, 2) NOT NULL, due_at datetime(6), note text)";

pub const SQLITE_LOAN_TABLE: &str = "CREATE TABLE loan (id integer PRIMARY KEY, \
    status text NOT NULL, reader text NOT NULL, fee real NOT NULL, due_at text, note text)";

/// Declares a module with a loan entity. The arguments are the module name, the table name, an
/// optional derive macro from `hare_seaorm`, and attributes for the model.
macro_rules! loan {
    ($module:ident, $table:literal, $($derive:ident)?, $(#[$attribute:meta])*) => {
        pub mod $module {
            $(use hare_seaorm::$derive;)?
            use sea_orm::entity::prelude::*;

            #[derive(Clone, Debug, PartialEq, DeriveEntityModel, serde::Serialize $(, $derive)?)]
            #[sea_orm(table_name = $table)]
            $(#[$attribute])*
            pub struct Model {
                #[sea_orm(primary_key)]
                pub id: i32,
                pub status: String,
                pub reader: String,
                pub fee: Decimal,
                pub due_at: Option<DateTimeUtc>,
                pub note: Option<String>,
            }

            #[derive(Copy, Clone, Debug, EnumIter, DeriveRelation)]
            pub enum Relation {}
        }
    };
}
pub(crate) use loan;

loan!(plain, "loan", ,);
loan!(captured, "loan", ChangeCapture, #[hare(capture(app = "library", name = "Loan", payload = "before_and_after"))]);
loan!(audited, "audited_loan", ChangeCapture, #[hare(capture(app = "library", name = "Audited", payload = "before_and_after", history))]);

impl sea_orm::ActiveModelBehavior for plain::ActiveModel {}

/// The outbox table as a plain SeaORM entity, for the variants that insert their events by hand.
pub mod outbox {
    use sea_orm::entity::prelude::*;

    #[derive(Clone, Debug, PartialEq, DeriveEntityModel)]
    #[sea_orm(table_name = "hare_outbox")]
    pub struct Model {
        #[sea_orm(primary_key)]
        pub sequence: i64,
        pub id: Uuid,
        pub topic: String,
        pub payload: Json,
        pub headers: Json,
        pub ordering_key: Option<String>,
    }

    #[derive(Copy, Clone, Debug, EnumIter, DeriveRelation)]
    pub enum Relation {}

    impl ActiveModelBehavior for ActiveModel {}
}

/// A captured entity with large rows, for the backfill in `relay-memory`.
pub mod document {
    use hare_seaorm::ChangeCapture;
    use sea_orm::entity::prelude::*;

    #[derive(Clone, Debug, PartialEq, DeriveEntityModel, ChangeCapture)]
    #[sea_orm(table_name = "document")]
    #[hare(capture(app = "library", name = "Document"))]
    pub struct Model {
        #[sea_orm(primary_key, auto_increment = false)]
        pub id: i32,
        pub body: String,
    }

    #[derive(Copy, Clone, Debug, EnumIter, DeriveRelation)]
    pub enum Relation {}
}
