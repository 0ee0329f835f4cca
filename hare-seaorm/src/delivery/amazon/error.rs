//! Errors from SQS and SNS, and their classification as delivery errors.

use std::error::Error as StdError;

// Both SDKs re-export the same types, so either one will do.
#[cfg(feature = "sns")]
use aws_sdk_sns::error::{BuildError, ProvideErrorMetadata, SdkError};
#[cfg(not(feature = "sns"))]
use aws_sdk_sqs::error::{BuildError, ProvideErrorMetadata, SdkError};

use crate::delivery::DeliveryError;
use crate::logs::Chain;

/// Error codes that mean a message is invalid. All other codes concern the queue, the account or
/// the service. See the API references of
/// [SQS](https://docs.aws.amazon.com/AWSSimpleQueueService/latest/APIReference/API_SendMessageBatch.html)
/// and [SNS](https://docs.aws.amazon.com/sns/latest/api/API_PublishBatch.html).
const INVALID_MESSAGE_CODES: [&str; 10] = [
    "BatchRequestTooLong",
    "InvalidAttributeValue",
    "InvalidMessageContents",
    "InvalidParameter",
    "InvalidParameterCombination",
    "InvalidParameterValue",
    "MissingParameter",
    "ParameterValueInvalid",
    "Validation",
    "ValidationError",
];

/// Lower-case phrases in an error description that show that the destination (the queue URL or
/// topic ARN) is at fault.
///
/// Amazon reports a wrong destination with one of the [`INVALID_MESSAGE_CODES`]. For example, SNS
/// returns `InvalidParameter` with "Invalid parameter: TopicArn" for a topic in another region.
///
/// An error about the group id or the deduplication id also points to the destination, because the
/// library always builds valid ids. The library sends these ids only if the destination ends in
/// `.fifo`. So such an error means that this suffix does not match the destination's actual type.
const DESTINATION_PHRASES: [&str; 6] = [
    "messagededuplicationid",
    "messagegroupid",
    "queue type",
    "queueurl",
    "topic name",
    "topicarn",
];

/// The reason why a request, or one message in it, was not accepted.
#[derive(Clone)]
pub(super) enum SendError {
    /// The request could not be built or sent, or no usable response arrived. Holds the reason.
    NoResponse(String),
    /// The service returned an error code, and possibly a description.
    Rejected { code: String, text: Option<String> },
    /// The response had HTTP status 413. A request far above the size limit gets this status
    /// [without an error code](https://github.com/aws/aws-sdk-js/issues/479).
    TooLarge,
}

impl SendError {
    pub(super) fn rejected(code: &str, text: Option<&str>) -> Self {
        Self::Rejected {
            code: code.to_owned(),
            text: text.map(str::to_owned),
        }
    }

    /// Returns whether the service is unreachable, unavailable or throttling, so that a batch must
    /// start no further requests.
    pub(super) fn stops_batch(&self) -> bool {
        match self {
            Self::NoResponse(_) => true,
            Self::TooLarge => false,
            // The codes include `RequestThrottled`, `ThrottlingException` and `KMSThrottling`.
            Self::Rejected { code, .. } => {
                code.contains("Throttl") || code.contains("ServiceUnavailable")
            }
        }
    }

    /// Determines from the error code and description what is at fault.
    pub(super) fn cause(&self) -> Cause {
        let (code, text) = match self {
            Self::NoResponse(_) => return Cause::Service,
            Self::TooLarge => return Cause::Message,
            Self::Rejected { code, text } => (code, text),
        };
        // A code can have a namespace, as in `AWS.SimpleQueueService.BatchRequestTooLong`, or a
        // suffix, as in `ValidationException`.
        let name = code.rsplit('.').next().unwrap_or(code);
        if !INVALID_MESSAGE_CODES.contains(&name.trim_end_matches("Exception")) {
            return Cause::Service;
        }
        let text = text.as_deref().unwrap_or_default().to_ascii_lowercase();
        if DESTINATION_PHRASES.iter().any(|it| text.contains(it)) {
            return Cause::Destination;
        }
        Cause::Message
    }

    /// Converts this into the error for the relay. `destination_hint` is called only if the
    /// destination is at fault, and its result is appended to the message.
    pub(super) fn into_delivery_error(
        self,
        service: &str,
        destination_hint: impl FnOnce() -> String,
    ) -> DeliveryError {
        let cause = self.cause();
        match self {
            Self::NoResponse(reason) => {
                DeliveryError::unavailable(format!("no response from {service}: {reason}"))
            }
            Self::TooLarge => DeliveryError::failed(format!(
                "{service} returned HTTP status 413, because the message is too large: reduce the \
                 event's payload or headers"
            )),
            Self::Rejected { code, text } => {
                let summary = format!("{service} returned `{code}`");
                let error = match cause {
                    Cause::Message => DeliveryError::failed(summary),
                    Cause::Destination => {
                        DeliveryError::busy(format!("{summary}: {}", destination_hint()))
                    }
                    Cause::Service => DeliveryError::busy(summary),
                };
                // The description can quote the payload. `answer` keeps it out of the logs.
                match text {
                    Some(text) => error.answer(text),
                    None => error,
                }
            }
        }
    }
}

impl<E: ProvideErrorMetadata + StdError + 'static> From<SdkError<E>> for SendError {
    fn from(error: SdkError<E>) -> Self {
        let status = error.raw_response().map(|raw| raw.status().as_u16());
        if status == Some(413) {
            return Self::TooLarge;
        }
        match error.as_service_error() {
            Some(response) => Self::rejected(
                response.code().unwrap_or("an error without a code"),
                response.message(),
            ),
            None => Self::NoResponse(Chain(&error).to_string()),
        }
    }
}

impl From<BuildError> for SendError {
    fn from(error: BuildError) -> Self {
        Self::NoResponse(error.to_string())
    }
}

/// The cause of a [`SendError`]. `Message` fails the event, which counts as an attempt. The other
/// causes are reported to the relay as an outage.
#[derive(PartialEq, Eq)]
pub(super) enum Cause {
    /// A message is invalid or too large.
    Message,
    /// The topic ARN or the queue URL is wrong.
    Destination,
    /// Anything else, such as an outage, throttling or missing permissions.
    Service,
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_invalid_message_codes_fail_the_event() {
        for (code, is_message_error) in [
            ("InvalidMessageContents", true),
            ("AWS.SimpleQueueService.BatchRequestTooLong", true),
            ("InvalidParameterException", true),
            ("ValidationException", true),
            ("AWS.SimpleQueueService.NonExistentQueue", false),
            ("AccessDenied", false),
            ("ExpiredToken", false),
            ("KMS.DisabledException", false),
            ("RequestThrottled", false),
            ("ServiceUnavailable", false),
        ] {
            let error =
                SendError::rejected(code, Some("details")).into_delivery_error("SQS", String::new);
            assert_eq!(error.is_busy(), !is_message_error, "{code}");
            assert_eq!(error.text(), format!("SQS returned `{code}`"));
            assert_eq!(
                error.text_with_answer(),
                format!("SQS returned `{code}`: details")
            );
        }
    }
}
