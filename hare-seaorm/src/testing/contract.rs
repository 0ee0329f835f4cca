//! Asserts that a service's events are still compatible with a committed AsyncAPI document.

use std::path::Path;

use serde_json::Value as Json;

use crate::contract::Contract;

/// Asserts that the contract has no breaking changes compared with the AsyncAPI document at `path`.
///
/// A change is breaking if it removes a topic or field, or if a field now allows values that it did
/// not allow before. A failure lists these changes. Compatible changes, such as a new column, are
/// written to the file. Commit the file with your code.
///
/// ```no_run
/// # use hare_seaorm::contract::Contract;
/// # fn contract() -> Contract { Contract::new("library", "1.4.0") }
/// #[test]
/// fn events_have_no_breaking_changes() {
///     hare_seaorm::testing::assert_contract_kept(&contract(), "asyncapi.json");
/// }
/// ```
///
/// A relative path starts at the directory of the package under test. If the file is missing, it is
/// created. To accept a breaking change, update all consumers first and then delete the file.
///
/// Add each custom event to the contract with `Contract::custom_event`, which needs the `schemars`
/// feature. [`Contract::custom_topic`] works without it, but detects no change to the payload.
///
/// # Changes that are not detected
///
/// This function and [`Contract::breaks`] ignore the bounds of non-integer numbers, `minLength`,
/// `maxLength`, `minItems`, `maxItems` and the length of a tuple. If several parts of an `allOf`
/// have an `enum`, they compare the union of the values instead of the intersection. Review the
/// diff of the committed document for such changes.
///
/// # Panics
///
/// Panics if there is a breaking change, or if the file cannot be read or written.
#[doc(alias = "contract test", alias = "breaking changes")]
#[track_caller]
pub fn assert_contract_kept(contract: &Contract, path: impl AsRef<Path>) {
    let path = path.as_ref();
    let fail = |action: &str, error: &dyn std::fmt::Display| -> ! {
        panic!("cannot {action} the contract `{}`: {error}", path.display())
    };
    let earlier: Option<Json> = match std::fs::read_to_string(path) {
        Ok(text) => {
            // Some editors add a byte order mark, which `serde_json` rejects.
            let json = text.trim_start_matches('\u{feff}');
            Some(serde_json::from_str(json).unwrap_or_else(|error| fail("read", &error)))
        }
        Err(error) if error.kind() == std::io::ErrorKind::NotFound => None,
        Err(error) => fail("read", &error),
    };
    let breaks: Vec<String> = earlier
        .iter()
        .flat_map(|earlier| contract.breaks(earlier))
        .map(|change| format!("  {change}\n"))
        .collect();
    assert!(
        breaks.is_empty(),
        "the events have breaking changes compared with the contract `{}`:\n{}to accept them, update all \
         consumers and then delete the file",
        path.display(),
        breaks.concat()
    );
    let current = contract.async_api();
    if earlier.as_ref() != Some(&current) {
        std::fs::write(path, format!("{current:#}\n"))
            .unwrap_or_else(|error| fail("write", &error));
    }
}
