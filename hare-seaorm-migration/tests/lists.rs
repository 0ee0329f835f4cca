//! `recommended_migrations` and `all_migrations` name every migration of the crate.
#![allow(clippy::unwrap_used, reason = "a test may panic")]

use std::fs;

use hare_seaorm_migration::{all_migrations, recommended_migrations};

#[test]
fn the_complete_lists_have_each_migration_file_once() {
    let mut files: Vec<String> = fs::read_dir(concat!(env!("CARGO_MANIFEST_DIR"), "/src"))
        .unwrap()
        .map(|entry| entry.unwrap().file_name().into_string().unwrap())
        .filter(|name| name.contains("_hare_"))
        .collect();
    files.sort();
    for list in [recommended_migrations(), all_migrations()] {
        let mut listed: Vec<String> = list
            .iter()
            .map(|migration| format!("{}.rs", migration.name()))
            .collect();
        listed.sort();
        assert_eq!(listed, files);
    }
}
