//! Sends events to an Amazon SQS queue.

use aws_sdk_sqs::Client;

use super::error::SendError;
use super::message::Message;
use super::sender::BatchSender;
use super::service::{SendResult, Service, build_entries, ordered_results};
use crate::delivery::header_filter::HeaderFilter;
use crate::delivery::{BatchLimits, DeliveryResult, OutboxDelivery, deliver_one};
use crate::error::ConfigError;
use crate::outbox::OutboxEvent;

/// Sends each event to an Amazon SQS queue, with the payload as the message body and the
/// [event's headers](crate::delivery::HeaderNames) as message attributes.
///
/// ```no_run
/// # async fn start(db: sea_orm::DatabaseConnection, client: aws_sdk_sqs::Client) -> Result<(), Box<dyn std::error::Error>> {
/// use hare_seaorm::{OutboxRelay, SqsDelivery};
///
/// let delivery = SqsDelivery::new(client, "https://sqs.eu-central-1.amazonaws.com/123456789012/events.fifo");
/// let relay = OutboxRelay::new(db, delivery).start().await?;
/// # relay.stop().await;
/// # Ok(())
/// # }
/// ```
#[doc = include_str!("../../docs/amazon.md")]
#[doc(alias = "AWS", alias = "FIFO")]
#[derive(Debug)]
pub struct SqsDelivery {
    sender: BatchSender<Client>,
}

impl SqsDelivery {
    /// Creates a delivery for the queue at `queue_url`.
    ///
    /// `client` provides the region and the credentials. To load them from the environment, use
    /// `aws_sdk_sqs::Client::new(&aws_config::load_from_env().await)`.
    pub fn new(client: Client, queue_url: impl Into<String>) -> Self {
        Self {
            sender: BatchSender::new(client, queue_url.into()),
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
    /// Excluded headers do not count towards the limit of ten attributes.
    #[doc(alias = "allow-list", alias = "filter headers")]
    #[must_use]
    pub fn forward_headers(mut self, names: impl IntoIterator<Item = impl Into<String>>) -> Self {
        self.sender.names.filter = HeaderFilter::only(names);
        self
    }
}

#[async_trait::async_trait]
impl<M: OutboxEvent> OutboxDelivery<M> for SqsDelivery {
    async fn deliver(&self, event: &M) -> DeliveryResult {
        deliver_one(self, event).await
    }

    async fn deliver_batch(&self, events: &[M], limits: BatchLimits) -> Vec<DeliveryResult> {
        self.sender.deliver_batch(events, &limits).await
    }

    fn check(&self) -> Result<(), ConfigError> {
        let queue_url = &self.sender.destination;
        let is_url = queue_url.starts_with("https://") || queue_url.starts_with("http://");
        let problem = (!is_url).then(|| {
            format!(
                "`{}` is not an SQS queue URL: `SqsDelivery` needs a URL such as \
                 `https://sqs.eu-central-1.amazonaws.com/123456789012/events`",
                queue_url.escape_debug()
            )
        });
        let header_problems = self.sender.names.filter.problems();
        ConfigError::check(problem.into_iter().chain(header_problems))
    }
}

#[async_trait::async_trait]
impl Service for Client {
    const NAME: &'static str = "SQS";

    fn destination_hint(&self, queue_url: &str) -> String {
        // An error keeps no path of a URL, so name the queue separately.
        let name = queue_url.rsplit('/').next().unwrap_or_default();
        format!(
            "check the URL of the queue `{}`, which ends in `.fifo` if and only if it is FIFO",
            name.escape_debug()
        )
    }

    async fn send_batch(
        &self,
        queue_url: &str,
        messages: &[Message],
    ) -> Result<Vec<SendResult>, SendError> {
        let entries = build_entries!(
            aws_sdk_sqs,
            SendMessageBatchRequestEntry,
            message_body,
            messages
        )?;
        let output = self
            .send_message_batch()
            .queue_url(queue_url)
            .set_entries(Some(entries))
            .send()
            .await?;
        let failed = output.failed().iter();
        Ok(ordered_results(
            messages.len(),
            output.successful().iter().map(|entry| entry.id()),
            failed.map(|entry| (entry.id(), entry.code(), entry.message())),
        ))
    }
}
