//! An invalid attribute is a compile error that points at the offending token.
//!
//! Each file in `tests/ui` is named after its mistake. The other modules cover valid attributes.
//! `HARE_TEST_OVERWRITE=1` regenerates the expected messages. Review each one before you commit it.

use crate::compiler::assert_compile_errors;

#[test]
fn an_unknown_key_gets_a_suggestion() {
    assert_compile_errors("tests/ui/unknown-attribute");
}

#[test]
fn a_duplicate_key_is_reported_at_both_places() {
    assert_compile_errors("tests/ui/duplicate-attribute");
}

#[test]
fn conflicting_keys_are_reported_at_both_places() {
    assert_compile_errors("tests/ui/conflict");
}

#[test]
fn a_malformed_value_is_rejected() {
    assert_compile_errors("tests/ui/malformed");
}

#[test]
fn an_unsupported_item_is_rejected() {
    assert_compile_errors("tests/ui/unsupported");
}
