//! Database roles with limited privileges.

use sea_orm::{ConnectOptions, ConnectionTrait, Database, DatabaseConnection, Statement};

use crate::{Backend, TestDb, unique_name};

/// A database role created for one test, and a connection that is logged in as that role.
#[derive(Debug)]
pub struct Role<'t> {
    pub t: &'t TestDb,
    pub name: String,
    pub url: String,
    pub db: DatabaseConnection,
}

impl<'t> Role<'t> {
    pub async fn new(t: &'t TestDb) -> Self {
        let name = unique_name();
        match t.backend {
            Backend::Postgres => t.execute(&format!("CREATE ROLE {name} LOGIN")).await,
            _ => {
                t.execute(&format!("CREATE USER {name}")).await;
                // A user needs some privilege in the database to connect to it.
                t.execute(&format!("GRANT SELECT ON hare_outbox TO {name}"))
                    .await;
            }
        }
        let (start, address) = t.url.split_once('@').expect("a url with a login");
        let (scheme, _) = start.split_once("://").expect("a url");
        let url = format!("{scheme}://{name}@{address}");
        let mut options = ConnectOptions::new(&url);
        options.max_connections(1).sqlx_logging(false);
        let db = Database::connect(options).await.unwrap();
        Self { t, name, url, db }
    }

    /// Grants these privileges and revokes all others.
    pub async fn grant_only(&self, privileges: &[&str]) {
        let name = &self.name;
        let mut script = if self.t.backend == Backend::Postgres {
            format!(
                "REVOKE ALL ON ALL TABLES IN SCHEMA public FROM {name}; \
                 REVOKE ALL ON ALL SEQUENCES IN SCHEMA public FROM {name}"
            )
        } else {
            format!("REVOKE ALL PRIVILEGES, GRANT OPTION FROM {name}")
        };
        for privilege in privileges {
            script += &format!("; GRANT {privilege} TO {name}");
        }
        self.t.execute(&script).await;
    }

    /// Returns whether the server shows this role the actions of its tables' foreign keys. MariaDB
    /// 10.11 needs a privilege on the database for that, and 11.8 only one to write the table.
    pub async fn sees_key_actions(&self) -> bool {
        if self.t.backend != Backend::MariaDb {
            return true;
        }
        let sql = "SELECT 1 FROM information_schema.referential_constraints \
            WHERE constraint_schema = DATABASE()";
        let query = Statement::from_string(self.db.get_database_backend(), sql);
        self.db.query_one_raw(query).await.unwrap().is_some()
    }

    pub async fn drop(self) {
        self.db.close().await.unwrap();
        if self.t.backend == Backend::Postgres {
            self.t
                .execute(&format!("DROP OWNED BY {}", self.name))
                .await;
            self.t.execute(&format!("DROP ROLE {}", self.name)).await;
        } else {
            self.t.execute(&format!("DROP USER {}", self.name)).await;
        }
    }
}
