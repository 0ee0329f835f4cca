//! The entry in `headers` that restricts an event to one subscription.

use uuid::Uuid;

use crate::event::find_header;

/// The header that addresses a backfill's event to one subscription.
///
/// Its value is [`backfill_address`]. The address includes the event's id, so that it has no effect
/// on another event to which an application has copied the headers.
pub(crate) const BACKFILL_HEADER: &str = "hare-outbox-backfill-for";

/// Returns the value of [`BACKFILL_HEADER`] for an event that only this subscription receives.
pub(crate) fn backfill_address(subscription_id: i64, event_id: Uuid) -> String {
    format!("{subscription_id}/{event_id}")
}

/// Returns the id of the only subscription that receives the event, if its headers name one.
pub(crate) fn backfill_recipient(headers: &str, event_id: Uuid) -> Option<i64> {
    let address: String = serde_json::from_str(find_header(headers, BACKFILL_HEADER)?).ok()?;
    let subscription_id = address.split_once('/')?.0.parse().ok()?;
    (address == backfill_address(subscription_id, event_id)).then_some(subscription_id)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_address_applies_only_to_its_own_event() {
        let id = Uuid::now_v7();
        let headers = serde_json::json!({"user": "ada", BACKFILL_HEADER: backfill_address(7, id)});
        let headers = headers.to_string();
        assert_eq!(backfill_recipient(&headers, id), Some(7));
        assert_eq!(backfill_recipient(&headers, Uuid::now_v7()), None);
        assert_eq!(backfill_recipient(r#"{"user":"ada"}"#, id), None);
    }
}
