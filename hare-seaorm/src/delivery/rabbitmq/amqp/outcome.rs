//! Determines the outcome of each message from the responses on its channel.
//!
//! Invariant: a message is [`Outcome::Confirmed`] only if the broker acknowledged it and did not
//! return it as unroutable.

use std::time::Duration;

use lapin::protocol::{AMQPErrorKind, AMQPHardError, AMQPSoftError};
use lapin::types::ShortString;
use lapin::{Confirmation, ErrorKind};

use crate::delivery::DeliveryError;

/// The reason why a message was not published.
#[derive(Debug, Clone, thiserror::Error)]
pub(super) enum PublishError {
    #[error("RabbitMQ cannot be reached")]
    Unreachable(#[source] lapin::Error),
    #[error("RabbitMQ has blocked the connection: it is low on memory or disk space")]
    Blocked,
    #[error("RabbitMQ did not open a channel within {0:?}")]
    ChannelTimedOut(Duration),
    #[error("RabbitMQ did not confirm the message within {0:?} (for an event, `delivery_timeout`)")]
    Unconfirmed(Duration),
    #[error("RabbitMQ rejected the message")]
    Rejected(#[source] lapin::Error),
    /// A nack is caused by the queue, not by the message:
    /// <https://www.rabbitmq.com/docs/confirms#server-sent-nacks>.
    #[error(
        "a queue rejected the message (`basic.nack`): the queue is full or its node has failed"
    )]
    Nacked,
    #[error("the connection was lost before RabbitMQ confirmed that the message was routed")]
    RoutingUnknown,
    #[error(
        "the message was not routed to any queue ({0}): check the routing key and the bindings"
    )]
    Returned(ShortString),
    #[error(
        "the headers are too large: they have {size} bytes, but RabbitMQ's `frame_max` is {frame_max}"
    )]
    HeadersTooLong { size: usize, frame_max: usize },
    #[error("the relay did not allow the send to start")]
    NotStarted,
}

impl From<PublishError> for DeliveryError {
    fn from(error: PublishError) -> Self {
        match error {
            PublishError::Unreachable(_)
            | PublishError::Blocked
            | PublishError::ChannelTimedOut(_)
            | PublishError::Nacked => Self::unavailable(error),
            PublishError::NotStarted => Self::not_started(),
            _ => Self::failed(error),
        }
    }
}

/// What lapin reported for one message. It can only be interpreted together with the responses for
/// the other messages on the channel.
#[expect(
    clippy::large_enum_variant,
    reason = "the large variant is the usual one, and boxing it would allocate for each message"
)]
pub(super) enum Response {
    /// The broker sent an ack or a nack.
    Confirm(Confirmation),
    /// Publishing failed, for example because the channel or the connection was closed.
    Error(lapin::Error),
    /// The message was not sent, or the publisher stopped waiting for it.
    Missing(PublishError),
}

/// The result of publishing one message.
#[derive(Debug, Clone)]
pub(super) enum Outcome {
    Confirmed,
    Failed(PublishError),
    /// The broker rejected one of several messages without reporting which, and the outstanding
    /// confirms were lost. This message may or may not be the rejected message.
    Ambiguous,
}

/// The cause of a lapin error.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Cause {
    /// The message cannot be serialized, or its exchange does not exist. All messages that are
    /// published together use the same exchange, so a missing exchange is an error for each of
    /// them.
    ThisMessage,
    /// One of the messages on the channel, but the broker does not report which.
    SomeMessage,
    /// No message is at fault: the connection was lost, or the channel was already closed.
    Connection,
}

impl Cause {
    fn from_error(error: &lapin::Error) -> Self {
        match error.kind() {
            ErrorKind::SerialisationError(_) => Self::ThisMessage,
            ErrorKind::ProtocolError(error) => match error.kind() {
                AMQPErrorKind::Soft(AMQPSoftError::NOTFOUND) => Self::ThisMessage,
                // The broker is shutting down, or an operator closed the connection.
                AMQPErrorKind::Hard(AMQPHardError::CONNECTIONFORCED) => Self::Connection,
                _ => Self::SomeMessage,
            },
            _ => Self::Connection,
        }
    }
}

/// Returns the outcome of each message that was published on one channel.
///
/// `ids` and `responses` have one element per message, in the same order. `has_all_confirms` is
/// `true` if the broker sent an ack or a nack for every message that was sent.
pub(super) fn classify(
    ids: &[&ShortString],
    responses: Vec<Response>,
    has_all_confirms: bool,
) -> Vec<Outcome> {
    // Collect the *returns*, the messages that the broker sent back as unroutable. Match them by
    // id, because lapin attaches a return to the next confirm that arrives, which can be for
    // another message. The broker sends a message's return before its confirm. So the return is on
    // the message's own confirm or on an earlier one, and `responses` includes all earlier
    // confirms.
    let returned: Vec<_> = responses.iter().filter_map(returned_message).collect();
    // Search all responses for the reason why the broker closed the channel or the connection. A
    // message that was sent after the close gets only a generic error.
    let close_reason = responses.iter().find_map(|response| match response {
        Response::Error(error) if error.is_amqp_error() => Some(error.clone()),
        _ => None,
    });
    let is_only_message = ids.len() == 1;
    let outcomes = ids.iter().zip(responses).map(|(id, response)| {
        if let Some((_, reason)) = returned.iter().find(|(returned_id, _)| returned_id == *id) {
            return Outcome::Failed(PublishError::Returned(reason.clone()));
        }
        match response {
            Response::Confirm(Confirmation::Ack(None)) => Outcome::Confirmed,
            Response::Confirm(Confirmation::Ack(Some(_))) if has_all_confirms => Outcome::Confirmed,
            // Some confirms are missing, and this ack carries another message's return. A confirm
            // carries at most one return. So if this message was returned too, its return may have
            // been left for a later confirm that never arrived.
            Response::Confirm(Confirmation::Ack(Some(_))) => {
                Outcome::Failed(PublishError::RoutingUnknown)
            }
            Response::Confirm(Confirmation::Nack(_) | Confirmation::NotRequested) => {
                Outcome::Failed(PublishError::Nacked)
            }
            Response::Error(error) => classify_error(error, close_reason.as_ref(), is_only_message),
            Response::Missing(error) => Outcome::Failed(error),
        }
    });
    outcomes.collect()
}

/// Returns the outcome of a message that failed with `error`.
///
/// `close_reason` is the error with which the broker closed the channel or the connection, if it
/// did. If `error` only reports a closed channel or connection, `close_reason` is classified
/// instead.
///
/// `is_only_message` is `true` if the message was published alone. A rejection is then never
/// ambiguous.
fn classify_error(
    error: lapin::Error,
    close_reason: Option<&lapin::Error>,
    is_only_message: bool,
) -> Outcome {
    let error = match close_reason {
        Some(reason) if Cause::from_error(&error) == Cause::Connection => reason.clone(),
        _ => error,
    };
    match Cause::from_error(&error) {
        Cause::SomeMessage if !is_only_message => Outcome::Ambiguous,
        Cause::ThisMessage | Cause::SomeMessage => Outcome::Failed(PublishError::Rejected(error)),
        Cause::Connection => Outcome::Failed(PublishError::Unreachable(error)),
    }
}

/// Returns the id of the unroutable message that lapin attached to a confirm, if there is one, and
/// the broker's reason for returning it.
fn returned_message(response: &Response) -> Option<(ShortString, ShortString)> {
    let Response::Confirm(Confirmation::Ack(Some(message)) | Confirmation::Nack(Some(message))) =
        response
    else {
        return None;
    };
    let id = message.properties.message_id().clone().unwrap_or_default();
    Some((id, message.reply_text.clone()))
}

#[cfg(test)]
mod tests {
    use lapin::BasicProperties;
    use lapin::message::{BasicReturnMessage, Delivery};
    use lapin::protocol::AMQPError;

    use super::*;

    const OK: &str = "ok";

    /// Returns an ack that carries the returned message with the id `returned`, if there is one.
    fn ack(returned: Option<&str>) -> Response {
        let returned = returned.map(|id| {
            let mut delivery = Delivery::mock(0, "".into(), "".into(), false, Vec::new());
            delivery.properties = BasicProperties::default().with_message_id(id.into());
            BasicReturnMessage {
                delivery,
                reply_code: 312,
                reply_text: "NO_ROUTE".into(),
            }
        });
        Response::Confirm(Confirmation::Ack(returned))
    }

    fn closed(kind: AMQPErrorKind) -> Response {
        let error = AMQPError::new(kind, "closed".into());
        Response::Error(ErrorKind::ProtocolError(error).into())
    }

    fn timed_out() -> Response {
        Response::Missing(PublishError::Unconfirmed(Duration::from_secs(1)))
    }

    /// Returns a label for the outcome of each response. A message's id is its index.
    fn outcomes(responses: Vec<Response>, has_all_confirms: bool) -> Vec<&'static str> {
        let ids: Vec<ShortString> = (0..responses.len())
            .map(|index| index.to_string().into())
            .collect();
        let classified = classify(&ids.iter().collect::<Vec<_>>(), responses, has_all_confirms);
        let label = |outcome| match outcome {
            Outcome::Confirmed => OK,
            Outcome::Ambiguous => "ambiguous",
            Outcome::Failed(PublishError::Returned(_)) => "returned",
            Outcome::Failed(PublishError::RoutingUnknown) => "routing unknown",
            Outcome::Failed(PublishError::Rejected(_)) => "rejected",
            Outcome::Failed(PublishError::Unreachable(_)) => "unreachable",
            Outcome::Failed(PublishError::Unconfirmed(_)) => "unconfirmed",
            Outcome::Failed(other) => panic!("{other}"),
        };
        classified.into_iter().map(label).collect()
    }

    #[test]
    fn a_returned_message_is_identified_by_id_on_any_confirm() {
        assert_eq!(
            outcomes(vec![ack(Some("1")), ack(None)], true),
            [OK, "returned"]
        );
        assert_eq!(
            outcomes(
                vec![ack(Some("1")), ack(Some("2")), ack(None), ack(None)],
                true
            ),
            [OK, "returned", "returned", OK]
        );
        // Message 1 may have been returned too, attached to the missing confirm.
        assert_eq!(
            outcomes(vec![timed_out(), ack(Some("0")), ack(None)], false),
            ["returned", "routing unknown", OK]
        );
    }

    #[test]
    fn a_closed_channel_is_attributed_to_its_cause() {
        let soft = |error| closed(AMQPErrorKind::Soft(error));
        let invalid = || soft(AMQPSoftError::PRECONDITIONFAILED);
        let after_close = || Response::Error(ErrorKind::InvalidChannel(1).into());
        assert_eq!(
            outcomes(
                vec![ack(None), soft(AMQPSoftError::NOTFOUND), after_close()],
                false
            ),
            [OK, "rejected", "rejected"]
        );
        assert_eq!(
            outcomes(vec![after_close(), invalid(), ack(None)], false),
            ["ambiguous", "ambiguous", OK]
        );
        assert_eq!(outcomes(vec![invalid()], false), ["rejected"]);
        let stopped = closed(AMQPErrorKind::Hard(AMQPHardError::CONNECTIONFORCED));
        assert_eq!(
            outcomes(vec![stopped, after_close(), timed_out()], false),
            ["unreachable", "unreachable", "unconfirmed"]
        );
    }
}
