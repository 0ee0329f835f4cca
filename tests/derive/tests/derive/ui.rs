//! An invalid attribute is a compile error that points at the offending token.
//!
//! Each file is named after its mistake. The other tests of this package cover valid attributes.
//! `TRYBUILD=overwrite` regenerates the expected messages. Review each one before you commit it.

use trybuild::TestCases;

#[test]
fn an_unknown_key_gets_a_suggestion() {
    TestCases::new().compile_fail("tests/ui/unknown-attribute/*.rs");
}

#[test]
fn a_duplicate_key_is_reported_at_both_places() {
    TestCases::new().compile_fail("tests/ui/duplicate-attribute/*.rs");
}

#[test]
fn conflicting_keys_are_reported_at_both_places() {
    TestCases::new().compile_fail("tests/ui/conflict/*.rs");
}

#[test]
fn a_malformed_value_is_rejected() {
    TestCases::new().compile_fail("tests/ui/malformed/*.rs");
}

#[test]
fn an_unsupported_item_is_rejected() {
    TestCases::new().compile_fail("tests/ui/unsupported/*.rs");
}
