//! Publishes events to an Amazon SNS topic.

use aws_sdk_sns::Client;

use super::error::SendError;
use super::message::Message;
use super::sender::BatchSender;
use super::service::{SendResult, Service, build_entries, ordered_results};
use crate::delivery::header_filter::HeaderFilter;
use crate::delivery::{BatchLimits, DeliveryResult, OutboxDelivery, deliver_one};
use crate::error::ConfigError;
use crate::outbox::OutboxEvent;

/// Publishes each event to an Amazon SNS topic, with the payload as the message body and the
/// [event's headers](crate::delivery::HeaderNames) as message attributes.
///
/// ```no_run
/// # async fn start(db: sea_orm::DatabaseConnection, client: aws_sdk_sns::Client) -> Result<(), Box<dyn std::error::Error>> {
/// use hare_seaorm::{OutboxRelay, SnsDelivery};
///
/// let delivery = SnsDelivery::new(client, "arn:aws:sns:eu-central-1:123456789012:events.fifo");
/// let relay = OutboxRelay::new(db, delivery).start().await?;
/// # relay.stop().await;
/// # Ok(())
/// # }
/// ```
///
/// The client must be configured for the topic's region.
///
/// Do not enable [raw message delivery] for HTTP, HTTPS or Firehose subscriptions. SNS then drops
/// all message attributes, including the event id, and the subscriber cannot detect duplicates. SQS
/// subscriptions keep the attributes.
///
/// [raw message delivery]: https://docs.aws.amazon.com/sns/latest/dg/sns-large-payload-raw-message-delivery.html
#[doc = include_str!("../../docs/amazon.md")]
#[doc(alias = "AWS", alias = "FIFO")]
#[derive(Debug)]
pub struct SnsDelivery {
    sender: BatchSender<Client>,
}

impl SnsDelivery {
    /// Creates a delivery for the topic with the ARN `topic_arn`.
    ///
    /// `client` provides the region and the credentials. To load them from the environment, use
    /// `aws_sdk_sns::Client::new(&aws_config::load_from_env().await)`.
    pub fn new(client: Client, topic_arn: impl Into<String>) -> Self {
        Self {
            sender: BatchSender::new(client, topic_arn.into()),
        }
    }

    /// Sets the name prefix of the [library's headers](crate::delivery::HeaderNames). The default
    /// is `hare-outbox-`.
    #[must_use]
    pub fn header_prefix(mut self, prefix: impl Into<String>) -> Self {
        self.sender.names.prefix = prefix.into();
        self
    }

    /// Sends only the listed headers of each event. By default, all of them are sent.
    ///
    /// The library's headers are always sent. See
    /// [`HeaderNames`](crate::delivery::HeaderNames#allow-list) for how names are matched and
    /// validated.
    ///
    /// Excluded headers do not count towards the limit of ten attributes. A subscription's filter
    /// policy can match only the attributes that are sent.
    #[doc(alias = "allow-list", alias = "filter headers")]
    #[must_use]
    pub fn forward_headers(mut self, names: impl IntoIterator<Item = impl Into<String>>) -> Self {
        self.sender.names.filter = HeaderFilter::only(names);
        self
    }
}

#[async_trait::async_trait]
impl<M: OutboxEvent> OutboxDelivery<M> for SnsDelivery {
    async fn deliver(&self, event: &M) -> DeliveryResult {
        deliver_one(self, event).await
    }

    async fn deliver_batch(&self, events: &[M], limits: BatchLimits) -> Vec<DeliveryResult> {
        self.sender.deliver_batch(events, &limits).await
    }

    fn check(&self) -> Result<(), ConfigError> {
        let topic_arn = &self.sender.destination;
        let problem = (!topic_arn.starts_with("arn:")).then(|| {
            format!(
                "`{}` is not an SNS topic ARN: `SnsDelivery` needs an ARN such as \
                 `arn:aws:sns:eu-central-1:123456789012:events`",
                topic_arn.escape_debug()
            )
        });
        let header_problems = self.sender.names.filter.problems();
        ConfigError::check(problem.into_iter().chain(header_problems))
    }
}

#[async_trait::async_trait]
impl Service for Client {
    const NAME: &'static str = "SNS";

    fn destination_hint(&self, topic_arn: &str) -> String {
        let region = self.config().region();
        format!(
            "check that `{}` is the ARN of a topic in the client's region ({})",
            topic_arn.escape_debug(),
            region.map_or("not set", AsRef::as_ref)
        )
    }

    async fn send_batch(
        &self,
        topic_arn: &str,
        messages: &[Message],
    ) -> Result<Vec<SendResult>, SendError> {
        let entries = build_entries!(aws_sdk_sns, PublishBatchRequestEntry, message, messages)?;
        let output = self
            .publish_batch()
            .topic_arn(topic_arn)
            .set_publish_batch_request_entries(Some(entries))
            .send()
            .await?;
        let failed = output.failed().iter();
        Ok(ordered_results(
            messages.len(),
            output.successful().iter().filter_map(|entry| entry.id()),
            failed.map(|entry| (entry.id(), entry.code(), entry.message())),
        ))
    }
}
