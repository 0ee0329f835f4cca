//! Which columns events contain: the lists of a profile, and the warnings of `check`.

use hare_seaorm::capture::{Report, check_only};
use hare_seaorm_tests::{TestDb, on_every_backend};

macro_rules! staff {
    ($module:ident, $($capture:tt)*) => {
        mod $module {
            use sea_orm::entity::prelude::*;

            #[derive(Clone, Debug, PartialEq, Eq, DeriveEntityModel, hare_seaorm::ChangeCapture)]
            #[sea_orm(table_name = "staff")]
            #[hare(capture(app = "staff", $($capture)*))]
            pub struct Model {
                #[sea_orm(primary_key, auto_increment = false)]
                pub id: i32,
                pub has_password: Option<bool>,
                pub password_hash: Option<String>,
                #[sea_orm(ignore, column_type = "custom(\"citext\")", select_as = "text")]
                pub email: Option<String>,
            }

            #[derive(Copy, Clone, Debug, EnumIter, DeriveRelation)]
            pub enum Relation {}
        }
    };
}

staff!(generated,);
staff!(keys, payload = "keys");

const CREATE_STAFF: &str = "CREATE TABLE staff \
    (id INT PRIMARY KEY, has_password BOOLEAN, password_hash TEXT, email TEXT, added INT)";

async fn check(t: &TestDb, name: &str) -> Report {
    let wanted = format!("staff.{name}");
    check_only(&t.db, |label| label == wanted).await.unwrap()
}

/// Asserts that there is no problem, and one warning for each of `expected`, in order.
async fn assert_warnings(t: &TestDb, name: &str, expected: &[&str]) {
    let report = check(t, name).await;
    let counts = (report.problems().len(), report.warnings().len());
    assert_eq!(counts, (0, expected.len()), "{report}");
    for (warning, part) in report.warnings().iter().zip(expected) {
        assert!(warning.contains(part), "{report}");
    }
}

#[on_every_backend]
async fn likely_secrets_and_uncaptured_columns_are_warnings(t: TestDb) {
    t.execute(CREATE_STAFF).await;
    let expected = [
        "`password_hash`, which looks like a secret",
        "does not capture `email`, `added` of the table `staff`",
    ];
    assert_warnings(&t, "Generated", &expected).await;
    assert_warnings(&t, "Keys", &[]).await;
}
