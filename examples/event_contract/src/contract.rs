//! The event contract: the topics and payloads that consumers can rely on.

use hare_seaorm::contract::Contract;

/// A custom event, published on the topic `library.loan.overdue`.
#[derive(Debug, serde::Serialize, schemars::JsonSchema)]
pub(crate) struct Overdue {
    pub(crate) loan: i32,
    /// The number of days since the due date.
    pub(crate) days: u16,
}

pub(crate) fn contract() -> Contract {
    Contract::new("library", env!("CARGO_PKG_VERSION"))
        .every_entity()
        .event::<Overdue>("library.loan.overdue")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn consumers_still_understand_the_events() {
        hare_seaorm::testing::assert_contract_kept(&contract(), "asyncapi.json");
    }
}
