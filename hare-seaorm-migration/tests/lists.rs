//! `recommended_migrations` names every migration of the crate.
#![allow(clippy::unwrap_used, reason = "a test may panic")]

use std::fs;

use hare_seaorm_migration::recommended_migrations;

#[test]
fn the_list_has_each_migration_file_once() {
    let mut files: Vec<String> = fs::read_dir(concat!(env!("CARGO_MANIFEST_DIR"), "/src"))
        .unwrap()
        .map(|entry| entry.unwrap().file_name().into_string().unwrap())
        .filter(|name| name.contains("_hare_"))
        .collect();
    files.sort();
    let mut listed: Vec<String> = recommended_migrations()
        .iter()
        .map(|migration| format!("{}.rs", migration.name()))
        .collect();
    listed.sort();
    assert_eq!(listed, files);
}
