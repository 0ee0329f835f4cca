//! Enables the feature `full` of `hare-seaorm-tests` in every Cargo command with `--workspace`.
//!
//! This package is not a default member, so a plain `cargo test` builds the tests without it.

use hare_seaorm_tests as _;
