//! `all_migrations` has every migration of the crate.
#![allow(clippy::unwrap_used, reason = "a test may panic")]

use std::fs;

#[test]
fn the_complete_list_has_each_migration_file_once() {
    let mut files: Vec<String> = fs::read_dir(concat!(env!("CARGO_MANIFEST_DIR"), "/src"))
        .unwrap()
        .map(|entry| entry.unwrap().file_name().into_string().unwrap())
        .filter(|name| name.contains("_hare_"))
        .collect();
    let mut listed: Vec<String> = hare_seaorm_migration::all_migrations()
        .iter()
        .map(|migration| format!("{}.rs", migration.name()))
        .collect();
    files.sort();
    listed.sort();
    assert_eq!(listed, files);
}
