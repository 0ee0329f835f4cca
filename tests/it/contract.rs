//! The committed document of `assert_contract_kept`.

use hare_seaorm::contract::Contract;
use hare_seaorm::testing::assert_contract_kept;

#[test]
fn a_document_can_start_with_a_byte_order_mark() {
    let contract = Contract::new("library", "1");
    let file = tempfile::NamedTempFile::new().unwrap();
    let saved = format!("\u{feff}{:#}\r\n", contract.async_api());
    std::fs::write(&file, &saved).unwrap();
    assert_contract_kept(&contract, &file);
    assert_eq!(std::fs::read_to_string(&file).unwrap(), saved);
}
