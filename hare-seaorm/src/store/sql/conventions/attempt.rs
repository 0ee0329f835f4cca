//! The prefix in `hare_attempt.relay` that assigns a failed attempt to a subscription.

/// For an attempt of a subscription, the `relay` column has this prefix, the subscription's id and
/// a colon before the relay's name.
const SUBSCRIPTION_PREFIX: &str = "hare:subscription:";

/// Returns the `relay` column for an attempt of the relay `name`. `subscription_id` is `None` for a
/// direct relay.
pub(crate) fn relay_column(subscription_id: Option<i64>, name: &str) -> String {
    match subscription_id {
        Some(id) => format!("{SUBSCRIPTION_PREFIX}{id}:{name}"),
        None => name.to_owned(),
    }
}

/// Returns the name in a [`relay_column`], or `None` if the attempt belongs to another queue.
pub(crate) fn relay_name(subscription_id: Option<i64>, column: &str) -> Option<&str> {
    let name = column.strip_prefix(&relay_column(subscription_id, ""))?;
    (!name.starts_with(SUBSCRIPTION_PREFIX)).then_some(name)
}
