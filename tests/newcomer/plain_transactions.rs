//! Helpers that compile after adoption, but turn a capturing transaction into a plain one. The
//! Clippy settings in `docs/reference/adopting.md` must report the marked lines.
#![allow(dead_code, reason = "only Clippy reads this file")]

use sea_orm::*;

trait Helpers {
    fn restock(txn: &DatabaseTransaction); // reported
    fn archive(db: DatabaseExecutor<'_>); // reported
}

fn adopted<H: Helpers>(txn: &hare_seaorm::Transaction) {
    H::restock(txn);
}

fn main() {}
