//! Checks that every public SeaORM function that takes a connection or builds a write has been
//! reviewed. A new one could otherwise bypass capture unnoticed.
//!
//! The functions are read from Cargo's copy of the source of the SeaORM version in use. A function
//! that is missing here fails the test. To fix that, find the row that it belongs to in the table
//! of writes in `docs/reference/writes.md`, make sure that the row holds for it, and add it to
//! `REVIEWED`.
//!
//! Also checks that the capturing connections have the methods and traits of SeaORM's.
#![allow(clippy::unwrap_used, reason = "a test may panic")]

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

/// Types and traits whose functions only read.
const READ: [&str; 22] = [
    "Cursor",
    "DynSelector",
    "EntityLoaderPaginator",
    "EntityLoaderTrait",
    "LoaderTrait",
    "LoaderTraitEx",
    "NestedLoaderTrait",
    "Paginator",
    "PaginatorTrait",
    "Select",
    "SelectExt",
    "SelectFive",
    "SelectFour",
    "SelectFourMany",
    "SelectSix",
    "SelectThree",
    "SelectThreeMany",
    "SelectTwo",
    "SelectTwoMany",
    "SelectTwoRequired",
    "Selector",
    "derive entity_loader",
];

/// The reviewed functions of all other types and traits. An owner may have several lines.
const REVIEWED: &str = "\
ActiveModelBehavior: after_delete after_save before_delete before_save
ActiveModelTrait: delete delete_links delete_links_self establish_links establish_links_self
ActiveModelTrait: establish_links_self_rev insert save update update_without_returning
ConnectOptions: after_connect
ConnectionTrait: execute execute_raw execute_unprepared get_database_backend is_mock_connection
ConnectionTrait: query_all query_all_raw query_one query_one_raw support_returning
Database: connect connect_proxy
DatabaseConnection: as_mock_connection as_proxy_connection close close_by_ref get_database_backend
DatabaseConnection: get_mysql_connection_pool get_postgres_connection_pool get_schema_builder
DatabaseConnection: get_schema_registry get_sqlite_connection_pool into_transaction_log load_rbac
DatabaseConnection: load_rbac_from ping replace_rbac restricted_for set_metric_callback
DatabaseConnection: transaction_async transaction_with_config_async
DatabaseExecutor: get_schema_builder get_schema_registry is_transaction transaction_async
DatabaseExecutor: transaction_with_config_async
DatabaseTransaction: commit rollback transaction_async transaction_with_config_async
Delete: _one_only_for_use_by_model_ex many one
DeleteMany: exec exec_with_returning filter_by_ids filter_by_value_tuples
DeleteOne: exec exec_with_returning validate
DeleteResult: empty
Deleter: exec exec_with_returning new
EntityTrait: delete delete_by_id delete_many insert insert_many update update_many
Insert: do_nothing exec exec_with_returning exec_with_returning_keys exec_with_returning_many
Insert: exec_without_returning many on_conflict on_conflict_do_nothing on_conflict_do_nothing_on
Insert: on_empty_do_nothing one try_insert
InsertMany: do_nothing exec exec_with_returning exec_with_returning_keys exec_with_returning_many
InsertMany: exec_without_returning many on_conflict on_conflict_do_nothing on_conflict_do_nothing_on
InsertMany: on_empty_do_nothing try_insert
Inserter: exec exec_with_returning exec_with_returning_keys exec_with_returning_many
Inserter: exec_without_returning new
IntoDatabaseExecutor: into_database_executor
MockDatabase: into_connection
ModelTrait: delete
RestrictedConnection: current_user_role_permissions resources_and_permissions role_hierarchy_edges
RestrictedConnection: role_permissions_by_resources roles_and_ranks transaction_async
RestrictedConnection: transaction_with_config_async user_can user_can_run user_id
RestrictedTransaction: commit rollback transaction_async transaction_with_config_async user_can
RestrictedTransaction: user_can_run user_id
ReturningSelector: all one
SchemaBuilder: apply sync
SelectorRaw: all one require_one stream
StreamTrait: get_database_backend stream stream_raw
TransactionTrait: begin begin_with_config begin_with_options transaction transaction_with_config
TryInsert: exec exec_with_returning exec_with_returning_keys exec_with_returning_many
TryInsert: exec_without_returning many on_conflict on_conflict_do_nothing on_conflict_do_nothing_on
TryInsert: one
Update: many one
UpdateMany: col_expr exec exec_with_returning set
UpdateOne: exec exec_without_returning validate
Updater: exec
ValidatedDeleteOne: exec exec_with_returning
ValidatedUpdateOne: exec exec_without_returning
derive active_model_ex: action cascade_delete delete insert save update
derive model_ex: #delete_method";

/// A function can reach a database if it takes one of these types, or is a method of one.
const CONNECTIONS: [&str; 9] = [
    "ConnectionTrait",
    "DatabaseConnection",
    "DatabaseExecutor",
    "DatabaseTransaction",
    "IntoDatabaseExecutor",
    "RestrictedConnection",
    "RestrictedTransaction",
    "StreamTrait",
    "TransactionTrait",
];

/// SeaORM's connection types, and their capturing counterparts.
const COUNTERPARTS: [(&str, &str); 4] = [
    ("DatabaseConnection", "Connection"),
    ("DatabaseTransaction", "Transaction"),
    ("RestrictedConnection", "Restricted"),
    ("RestrictedTransaction", "Restricted"),
];

/// The inherent methods that deliberately have no counterpart. Calling one is a compile error.
const ABSENT: [&str; 7] = [
    // These expose the driver, which is never captured. Users call them on `plain()`.
    "DatabaseConnection: as_mock_connection as_proxy_connection into_transaction_log",
    "DatabaseConnection: get_mysql_connection_pool get_postgres_connection_pool",
    "DatabaseConnection: get_sqlite_connection_pool",
    // These set up the schema and the access rules, and write no rows. They work on `plain()`.
    "DatabaseConnection: get_schema_registry load_rbac load_rbac_from replace_rbac",
    // These only read the access rules. They work on `plain().restricted_for(user)`.
    "RestrictedConnection: current_user_role_permissions resources_and_permissions \
     role_hierarchy_edges role_permissions_by_resources roles_and_ranks",
    "RestrictedConnection: user_can user_can_run user_id",
    "RestrictedTransaction: user_can user_can_run user_id",
];

/// The traits that SeaORM implements for `DatabaseTransaction`, or for a reference to it.
const TRANSACTION_TRAITS: [&str; 8] = [
    // `Transaction` implements these too.
    "ConnectionTrait",
    "Debug",
    "StreamTrait",
    "TransactionSession",
    "TransactionTrait",
    // `sea_schema::Connection`, through which SeaORM reads the catalog.
    "Connection",
    // It cannot be called.
    "Drop",
    // A `DatabaseExecutor` can only hold SeaORM's types.
    "IntoDatabaseExecutor",
];

/// A function builds a write if its return type starts with one of these prefixes.
const WRITES: [&str; 7] = [
    "Insert",
    "TryInsert",
    "Update",
    "Delete",
    "ValidatedUpdate",
    "ValidatedDelete",
    "Upsert",
];

/// The functions of each type or trait.
type Functions = BTreeMap<String, BTreeSet<String>>;

fn words(text: &str) -> impl Iterator<Item = &str> {
    text.split(|c: char| !c.is_alphanumeric() && c != '_')
        .filter(|word| !word.is_empty())
}

/// Joins the lines of a function signature or an item header.
fn head(lines: &[&str]) -> String {
    let end = |line: &&str| line.trim_end().ends_with(['{', ';', '}']);
    let length = lines
        .iter()
        .position(end)
        .map_or(lines.len(), |last| last + 1);
    lines[..length].join(" ")
}

/// Returns the type or trait in a header: `Insert` for `impl<A> Insert<A> where ...`, and
/// `EntityTrait` for `pub trait EntityTrait: ...`.
fn owner(head: &str) -> &str {
    let mut depth = 0;
    let outside = head.split_inclusive(['<', '>']).filter(|part| {
        let is_outside = depth == 0;
        depth += i32::from(part.ends_with('<')) - i32::from(part.ends_with('>'));
        is_outside
    });
    let mut names = outside
        .flat_map(words)
        .filter(|word| !["pub", "unsafe", "trait", "impl"].contains(word));
    names.next().unwrap_or_default()
}

/// Adds the public functions in `source` that reach one of `connections` or build a write.
fn read(source: &str, derive: Option<&str>, connections: &[&str], functions: &mut Functions) {
    let lines: Vec<&str> = source.lines().collect();
    let (mut item, mut is_test) = (String::new(), false);
    for (number, line) in lines.iter().enumerate() {
        let begins = |word: &str| line.starts_with(word);
        if begins("}") {
            (item, is_test) = (String::new(), false);
        } else if begins("mod test") {
            is_test = true;
        } else if ["pub trait ", "pub unsafe trait ", "impl ", "impl<"]
            .into_iter()
            .any(begins)
        {
            item = head(&lines[number..]);
        }
        let is_trait_item =
            item.starts_with("pub") && line.starts_with("    ") && !line.starts_with("     ");
        let declared = line.trim_start();
        let declared = match declared.strip_prefix("pub ") {
            Some(declared) => declared,
            None if is_trait_item => declared,
            None => continue,
        };
        let named = ["", "async ", "const ", "unsafe ", "#async_ "]
            .into_iter()
            .find_map(|word| declared.strip_prefix(word)?.strip_prefix("fn "));
        let Some(name) = named.filter(|_| !is_test) else {
            continue;
        };
        let function = head(&lines[number..]);
        let return_type = function
            .split_once("->")
            .map_or("", |(_, return_type)| return_type);
        let return_type = return_type.split(" where ").next().unwrap_or_default();
        let reaches = |text: &str| words(text).any(|word| connections.contains(&word));
        let is_write = |word: &str| WRITES.iter().any(|write| word.starts_with(write));
        let builds_write = words(return_type)
            .any(|word| is_write(word) || word == "Self" && is_write(owner(&item)));
        if reaches(&function) || reaches(&item) || builds_write {
            let owner =
                derive.map_or_else(|| owner(&item).to_owned(), |file| format!("derive {file}"));
            let name = name.split(['<', '(']).next().unwrap_or_default();
            functions.entry(owner).or_default().insert(name.to_owned());
        }
    }
}

fn sources(folder: &Path) -> Vec<PathBuf> {
    // SeaORM's access control tables, its drivers and its test fixtures.
    const EXCLUDED: [&str; 3] = ["rbac", "driver", "tests_cfg"];
    let mut sources = Vec::new();
    for entry in fs::read_dir(folder).unwrap() {
        let path = entry.unwrap().path();
        if path.is_dir() && !EXCLUDED.iter().any(|name| path.ends_with(name)) {
            sources.extend(self::sources(&path));
        } else if path.extension().is_some_and(|extension| extension == "rs") {
            sources.push(path);
        }
    }
    sources
}

/// Returns the source directory of a dependency.
fn source_of(package: &str, metadata: &serde_json::Value) -> PathBuf {
    let packages = metadata["packages"].as_array().unwrap();
    let package = packages
        .iter()
        .find(|found| found["name"] == package)
        .unwrap();
    Path::new(package["manifest_path"].as_str().unwrap()).with_file_name("src")
}

/// Runs Cargo in this test's package and returns its standard output.
fn cargo(arguments: &[&str]) -> String {
    let mut cargo = Command::new(env!("CARGO"));
    let output = cargo
        .args(arguments)
        .current_dir(env!("CARGO_MANIFEST_DIR"))
        .output()
        .unwrap();
    let error = String::from_utf8_lossy(&output.stderr);
    assert!(output.status.success(), "{error}");
    String::from_utf8(output.stdout).unwrap()
}

fn metadata() -> serde_json::Value {
    // Filter by platform, because Cargo may not have downloaded the packages for other platforms.
    let version = cargo(&["-vV"]);
    let host = version
        .lines()
        .find_map(|line| line.strip_prefix("host: "))
        .unwrap();
    let metadata = cargo(&[
        "metadata",
        "--format-version=1",
        "--offline",
        "--filter-platform",
        host,
    ]);
    serde_json::from_str(&metadata).unwrap()
}

fn functions_of_seaorm(metadata: &serde_json::Value) -> Functions {
    let mut functions = Functions::new();
    for path in sources(&source_of("sea-orm", metadata)) {
        read(
            &fs::read_to_string(path).unwrap(),
            None,
            &CONNECTIONS,
            &mut functions,
        );
    }
    for path in sources(&source_of("sea-orm-macros", metadata)) {
        let file = path.file_stem().unwrap().to_str().unwrap();
        read(
            &fs::read_to_string(&path).unwrap(),
            Some(file),
            &CONNECTIONS,
            &mut functions,
        );
    }
    functions
}

/// Parses lines of the form `Owner: function function`.
fn parse_list<'a>(lines: impl IntoIterator<Item = &'a str>) -> Functions {
    let mut functions = Functions::new();
    for line in lines {
        let (owner, names) = line.split_once(": ").unwrap();
        let names = names.split(' ').map(str::to_owned);
        functions.entry(owner.to_owned()).or_default().extend(names);
    }
    functions
}

#[hare_seaorm_tests::needs_services]
#[test]
fn every_writing_method_of_seaorm_is_reviewed() {
    let mut functions = functions_of_seaorm(&metadata());
    for owner in READ {
        assert!(
            functions.remove(owner).is_some(),
            "SeaORM has no `{owner}` any more"
        );
    }
    let reviewed = parse_list(REVIEWED.lines());
    let none = BTreeSet::new();
    let missing = |these: &Functions, those: &Functions| -> Vec<String> {
        let lines = these.iter().flat_map(|(owner, names)| {
            let known = those.get(owner).unwrap_or(&none);
            names
                .difference(known)
                .map(move |name| format!("{owner}::{name}"))
        });
        lines.collect()
    };
    let (new, removed) = (
        missing(&functions, &reviewed),
        missing(&reviewed, &functions),
    );
    assert!(new.is_empty(), "new in SeaORM, and not reviewed: {new:?}");
    assert!(removed.is_empty(), "not in SeaORM any more: {removed:?}");
}

#[hare_seaorm_tests::needs_services]
#[test]
fn every_method_of_a_seaorm_connection_has_a_capturing_counterpart() {
    let metadata = metadata();
    let theirs = functions_of_seaorm(&metadata);
    let mut ours = Functions::new();
    let connections = COUNTERPARTS.map(|(_, capturing)| capturing);
    for path in sources(&source_of("hare-seaorm", &metadata).join("connection")) {
        read(
            &fs::read_to_string(path).unwrap(),
            None,
            &connections,
            &mut ours,
        );
    }
    let mut absent = parse_list(ABSENT);
    for (plain, capturing) in COUNTERPARTS {
        let missing = &theirs[plain] - &ours[capturing];
        let expected = absent.remove(plain).unwrap_or_default();
        assert_eq!(
            missing, expected,
            "methods of `{plain}` that `{capturing}` lacks"
        );
    }
}

#[hare_seaorm_tests::needs_services]
#[test]
fn every_trait_of_a_seaorm_transaction_is_reviewed() {
    use sea_orm::{ConnectionTrait, StreamTrait, TransactionSession, TransactionTrait};

    fn implements<T: ConnectionTrait + StreamTrait + TransactionSession + TransactionTrait>() {}
    implements::<hare_seaorm::Transaction>();

    let mut traits = BTreeSet::new();
    for path in sources(&source_of("sea-orm", &metadata())) {
        let source = fs::read_to_string(path).unwrap();
        for line in source.lines().filter(|line| line.starts_with("impl")) {
            if let Some((implemented, target)) = line.split_once(" for ")
                && words(target).any(|word| word == "DatabaseTransaction")
            {
                let name = implemented.rsplit("::").next().unwrap();
                traits.insert(owner(name).to_owned());
            }
        }
    }
    assert_eq!(
        traits,
        BTreeSet::from(TRANSACTION_TRAITS.map(str::to_owned))
    );
}
