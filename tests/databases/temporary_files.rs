//! SQLite without a writable temporary directory, as in a container with a read-only file system.
//!
//! Making `/tmp` read-only needs privileges, so these tests replace the system call with which
//! SQLite tests each directory.

use std::ffi::{CStr, c_char, c_int};

use hare_seaorm::__private::set_chunk_rows;
use hare_seaorm::{Connection, Error, MemoryDelivery, OutboxMessage, OutboxRelay, history, outbox};
use hare_seaorm_tests::own_process;
use sea_orm::sea_query::Expr;
use sea_orm::sqlx::sqlite::SqliteJournalMode;
use sea_orm::{
    ConnectOptions, ConnectionTrait, Database, DatabaseConnection, DbErr, EntityTrait, Set,
};
use tempfile::TempDir;

crate::entities::entity!(essay, "essay", [payload = "before_and_after"], {
    #[sea_orm(primary_key)]
    pub id: i32,
    pub n: i32,
    pub text: String,
});

/// Each row fills a page, and SQLite keeps 16 pages of a statement journal in memory.
const ROWS: u64 = 40;

const WRITABLE: &str = "writable";

/// Returns a folder for the database, and makes every temporary directory unusable. `SQLITE_TMPDIR`
/// is `sqlite_tmpdir` in that folder, where only [`WRITABLE`] exists.
///
/// It must run before the process first uses SQLite, which then reads the environment.
#[expect(unsafe_code, reason = "see the safety comments")]
fn read_only_file_system(sqlite_tmpdir: &str) -> TempDir {
    unsafe extern "C" {
        fn access(path: *const c_char, mode: c_int) -> c_int;
    }
    type Access = unsafe extern "C" fn(*const c_char, c_int) -> c_int;

    unsafe extern "C" fn read_only_access(path: *const c_char, mode: c_int) -> c_int {
        let defaults = [c"/var/tmp", c"/usr/tmp", c"/tmp", c"."];
        // SAFETY: SQLite passes valid arguments for `access`.
        unsafe {
            if defaults.contains(&CStr::from_ptr(path)) {
                return -1;
            }
            access(path, mode)
        }
    }

    let folder = tempfile::tempdir().unwrap();
    std::fs::create_dir(folder.path().join(WRITABLE)).unwrap();
    // SAFETY: The test has its own process, and has started no thread. SQLite casts the function
    // back to its type: <https://www.sqlite.org/c3ref/vfs.html>.
    unsafe {
        std::env::set_var("SQLITE_TMPDIR", folder.path().join(sqlite_tmpdir));
        std::env::set_var("TMPDIR", folder.path().join("missing"));
        let vfs = libsqlite3_sys::sqlite3_vfs_find(std::ptr::null());
        let function = std::mem::transmute::<Access, unsafe extern "C" fn()>(read_only_access);
        let replace = (*vfs).xSetSystemCall.unwrap();
        assert_eq!(replace(vfs, c"access".as_ptr(), Some(function)), 0);
    }
    folder
}

/// Creates a database with [`ROWS`] essays.
async fn open(folder: &TempDir, temp_store: &'static str) -> DatabaseConnection {
    let file = folder.path().join(format!("{temp_store}.db"));
    let mut options = ConnectOptions::new(format!("sqlite://{}?mode=rwc", file.display()));
    options.map_sqlx_sqlite_opts(move |sqlite| {
        let sqlite = sqlite.journal_mode(SqliteJournalMode::Wal);
        sqlite.pragma("temp_store", temp_store)
    });
    let db = Database::connect(options).await.unwrap();
    hare_seaorm_migration::install(&db).await.unwrap();
    db.execute_unprepared(&format!(
        "CREATE TABLE essay (id integer PRIMARY KEY, n integer NOT NULL, text text NOT NULL); \
         WITH RECURSIVE ids (id) AS (SELECT 1 UNION ALL SELECT id + 1 FROM ids WHERE id < {ROWS}) \
         INSERT INTO essay SELECT id, 0, hex(zeroblob(1500)) FROM ids"
    ))
    .await
    .unwrap();
    db
}

async fn update_all(db: &impl ConnectionTrait) -> Result<u64, DbErr> {
    let update = essay::Entity::update_many().col_expr(essay::Column::N, Expr::cust("n + 1"));
    Ok(update.exec(db).await?.rows_affected)
}

fn names_the_remedy(text: &impl ToString) -> bool {
    let text = text.to_string();
    text.contains("`SQLITE_TMPDIR`") && text.contains("`temp_store`")
}

#[tokio::test]
#[own_process]
async fn a_failed_write_names_the_remedy() {
    let folder = read_only_file_system("missing");
    let db = open(&folder, "DEFAULT").await;
    // Only a statement in a transaction needs a journal of its own.
    let plain = "UPDATE essay SET n = n + 1";
    db.execute_unprepared(plain).await.unwrap();

    let mut errors = vec![update_all(&db).await.unwrap_err()];
    errors.push(update_all(&Connection::new(db.clone())).await.unwrap_err());
    let txn = hare_seaorm::begin(&db).await.unwrap();
    errors.push(update_all(&txn).await.unwrap_err());
    txn.commit().await.unwrap_err();
    let txn = hare_seaorm::begin(&db).await.unwrap();
    errors.push(essay::Entity::delete_many().exec(&txn).await.unwrap_err());
    txn.commit().await.unwrap_err();
    for error in errors {
        assert!(names_the_remedy(&error), "{error}");
        assert!(Error::report(&error).to_string().contains("6410"));
        assert!(!hare_seaorm::is_retryable(&error));
    }
    let essays = essay::Entity::find().all(&db).await.unwrap();
    assert!(essays.len() as u64 == ROWS && essays.iter().all(|essay| essay.n == 1));
    assert_eq!(outbox::Entity::find().all(&db).await.unwrap().len(), 0);
}

#[tokio::test]
#[own_process]
async fn other_failed_calls_name_the_remedy() {
    let folder = read_only_file_system("missing");
    let db = open(&folder, "DEFAULT").await;
    // The events reuse free pages, which the journal must then be able to restore.
    let free_pages = "CREATE TABLE filler AS SELECT zeroblob(2000000); DROP TABLE filler";
    let text = "x".repeat(100_000);
    let message = || OutboxMessage::new("essay", &text).unwrap();
    let new = || essay::ActiveModel {
        n: Set(0),
        text: Set(text.clone()),
        ..Default::default()
    };
    for call in ["enqueue_many", "insert", "undo"] {
        let txn = hare_seaorm::begin(&db).await.unwrap();
        txn.execute_unprepared(free_pages).await.unwrap();
        let error = match call {
            "enqueue_many" => {
                let written = outbox::enqueue_many(&txn, [message(), message()]).await;
                written.map(drop).map_err(DbErr::from)
            }
            "insert" => new().insert(&txn).await.map(drop),
            _ => {
                drop(txn);
                let row = new().insert(&db).await.unwrap();
                let changes = history::of(&row, &db).await.unwrap().changes;
                let txn = hare_seaorm::begin(&db).await.unwrap();
                txn.execute_unprepared(free_pages).await.unwrap();
                history::undo(&changes, &txn).await
            }
        };
        let error = error.expect_err(call);
        assert!(names_the_remedy(&error), "{call}: {error}");
    }
}

/// Requires that bulk writes and their delivery succeed.
async fn assert_works(db: DatabaseConnection) {
    assert_eq!(update_all(&db).await.unwrap(), ROWS);
    let txn = hare_seaorm::begin(&db).await.unwrap();
    essay::Entity::delete_many().exec(&txn).await.unwrap();
    txn.commit().await.unwrap();
    let delivery = MemoryDelivery::default();
    let relay = OutboxRelay::new(db, delivery.clone());
    relay.flush(1000).await.unwrap();
    assert_eq!(delivery.take().len() as u64, 2 * ROWS);
}

#[tokio::test]
#[own_process]
async fn temporary_files_in_memory_are_a_remedy() {
    let folder = read_only_file_system("missing");
    assert_works(open(&folder, "MEMORY").await).await;
}

#[tokio::test]
#[own_process]
async fn a_writable_directory_is_a_remedy() {
    let folder = read_only_file_system(WRITABLE);
    assert_works(open(&folder, "DEFAULT").await).await;
}

#[tokio::test]
#[own_process]
async fn a_write_of_several_chunks_needs_a_writable_tmpdir() {
    let folder = read_only_file_system(WRITABLE);
    let db = open(&folder, "DEFAULT").await;
    set_chunk_rows(4);
    let mut errors = vec![update_all(&db).await.unwrap_err()];
    let txn = hare_seaorm::begin(&db).await.unwrap();
    errors.push(update_all(&txn).await.unwrap_err());
    errors.push(essay::Entity::delete_many().exec(&txn).await.unwrap_err());
    txn.commit().await.unwrap();
    let directory = folder.path().join("missing");
    for error in errors {
        let text = error.to_string();
        assert!(text.contains("set `TMPDIR`"), "{text}");
        assert!(text.contains(directory.to_str().unwrap()), "{text}");
    }
    let essays = essay::Entity::find().all(&db).await.unwrap();
    assert_eq!(essays.iter().filter(|it| it.n == 0).count() as u64, ROWS);

    std::fs::create_dir(directory).unwrap();
    assert_eq!(update_all(&db).await.unwrap(), ROWS);
    let events = outbox::Entity::find().all(&db).await.unwrap();
    assert_eq!(events.len() as u64, ROWS);
}
