//! Amazon SQS and SNS, emulated by moto. A stub server returns the errors that moto never does.

use std::fmt::Debug;
use std::time::Duration;

use aws_sdk_sqs::config::retry::RetryConfig;
use aws_sdk_sqs::config::{BehaviorVersion, Credentials, Region};
use aws_sdk_sqs::types::QueueAttributeName;
use axum::Router;
use axum::http::StatusCode;
use hare_seaorm::delivery::{BatchLimits, DeliveryError, Receipt};
use hare_seaorm::testing::deliveries::{Arrived, TestedDelivery};
use hare_seaorm::testing::event;
use hare_seaorm::{OutboxDelivery, SnsDelivery, SqsDelivery, delivery_contract, outbox};
use hare_seaorm_tests::{free_port, unique_name, within};
use serde_json::json;

use crate::deduplication::{
    each_subscription_stores_its_copies, replays_arrive_and_retries_do_not,
};
use crate::headers::{
    FORWARDED, assert_filtered, assert_ordering_key_arrives, assert_rejects_pattern,
    with_mixed_headers,
};
use crate::ordering::{assert_no_warning, assert_one_warning, events_of};

const MAX_MESSAGE_SIZE: usize = 100_000;

fn moto() -> String {
    std::env::var("HARE_TEST_AMAZON_URL").unwrap_or_else(|_| "http://127.0.0.1:5555".to_owned())
}

/// Builds an SQS or SNS client. Both SDKs have the same configuration methods.
macro_rules! client {
    ($service:ident, $url:expr) => {{
        let config = $service::Config::builder()
            .behavior_version(BehaviorVersion::latest())
            .region(Region::new("eu-central-1"))
            .credentials_provider(Credentials::new("some", "s3cret", None, None, "test"))
            .retry_config(RetryConfig::disabled())
            // The default client would use a proxy from the environment.
            .http_client(aws_smithy_http_client::Builder::new().build_http())
            .endpoint_url($url);
        $service::Client::from_conf(config.build())
    }};
}

struct Queue {
    client: aws_sdk_sqs::Client,
    url: String,
}

impl Queue {
    async fn new(is_fifo: bool) -> Self {
        let client = client!(aws_sdk_sqs, moto());
        let name = if is_fifo {
            format!("{}.fifo", unique_name())
        } else {
            unique_name()
        };
        let create = client.create_queue().queue_name(name).attributes(
            QueueAttributeName::MaximumMessageSize,
            MAX_MESSAGE_SIZE.to_string(),
        );
        let create = match is_fifo {
            true => create.attributes(QueueAttributeName::FifoQueue, "true"),
            false => create,
        };
        let created = create.send().await;
        let created = created
            .unwrap_or_else(|error| panic!("no moto: run `scripts/services up` first ({error:?})"));
        Self {
            client,
            url: created.queue_url.unwrap(),
        }
    }

    fn delivery(&self) -> SqsDelivery {
        SqsDelivery::new(self.client.clone(), &self.url)
    }

    /// Receives the next message and deletes it from the queue.
    async fn next(&self) -> Arrived {
        let message = loop {
            let receive = self.client.receive_message().queue_url(&self.url);
            let receive = receive.message_attribute_names("All").wait_time_seconds(1);
            let received = within(receive.send()).await.unwrap();
            if let Some(message) = received.messages().first() {
                break message.clone();
            }
        };
        let delete = self.client.delete_message().queue_url(&self.url);
        let delete = delete.receipt_handle(message.receipt_handle.unwrap());
        delete.send().await.unwrap();
        let attributes = message.message_attributes.unwrap_or_default();
        Arrived {
            key: None,
            headers: attributes
                .into_iter()
                .map(|(name, value)| (name, value.string_value.unwrap()))
                .collect(),
            body: message.body.unwrap(),
        }
    }
}

struct Tested<D> {
    delivery: D,
    queue: Queue,
    max_size: usize,
}

#[async_trait::async_trait]
impl<D: OutboxDelivery> TestedDelivery for Tested<D> {
    type Delivery = D;

    const HAS_KEYS: bool = false;

    fn delivery(&self) -> &D {
        &self.delivery
    }

    async fn next(&self) -> Arrived {
        self.queue.next().await
    }

    fn refused(&self) -> Option<outbox::Model> {
        Some(event("contract.refused", &"x".repeat(self.max_size)))
    }

    fn deduplicates(&self) -> bool {
        self.queue.url.ends_with(".fifo")
    }
}

async fn fifo_queue() -> impl TestedDelivery {
    let queue = Queue::new(true).await;
    Tested {
        delivery: queue.delivery(),
        queue,
        max_size: MAX_MESSAGE_SIZE,
    }
}

/// Creates a topic of the same type as `queue` (FIFO or standard), and subscribes `queue` to it.
async fn topic_for(queue: &Queue) -> SnsDelivery {
    let client = client!(aws_sdk_sns, moto());
    let name = queue.url.rsplit('/').next().unwrap();
    let mut create = client.create_topic().name(name);
    if name.ends_with(".fifo") {
        create = create.attributes("FifoTopic", "true");
    }
    let topic = create.send().await.unwrap().topic_arn.unwrap();
    let subscribe = client.subscribe().topic_arn(&topic).protocol("sqs");
    let subscribe = subscribe.endpoint(format!("arn:aws:sqs:eu-central-1:123456789012:{name}"));
    subscribe
        .attributes("RawMessageDelivery", "true")
        .send()
        .await
        .unwrap();
    SnsDelivery::new(client, topic)
}

async fn topic() -> impl TestedDelivery {
    let queue = Queue::new(false).await;
    Tested {
        delivery: topic_for(&queue).await,
        queue,
        max_size: 300_000,
    }
}

delivery_contract!(sqs, fifo_queue);
delivery_contract!(sns, topic);

#[tokio::test]
async fn the_ordering_key_is_in_a_header() {
    assert_ordering_key_arrives(fifo_queue().await).await;
    assert_ordering_key_arrives(topic().await).await;
}

async fn send_all(
    delivery: &impl OutboxDelivery,
    events: &[outbox::Model],
) -> Vec<Result<Receipt, DeliveryError>> {
    let limits = BatchLimits::new(1, Duration::from_secs(30));
    within(delivery.deliver_batch(events, limits)).await
}

async fn error_of(delivery: &impl OutboxDelivery) -> DeliveryError {
    let result = send_all(delivery, &[event("a", &1)]).await.pop().unwrap();
    result.expect_err("the event should be rejected")
}

#[tokio::test]
async fn every_header_arrives() {
    let queue = Queue::new(true).await;
    let delivery = queue.delivery().header_prefix("x-");
    let mut events = vec![event("shop.order", &"\u{ffff}"), event("shop.order", &2)];
    let headers = json!({ "user name": "Zoë", "empty": "", "plain": "7" });
    events[0].headers = hare_seaorm::json::JsonText::of(&headers).unwrap();
    for event in &events {
        within(delivery.deliver(event)).await.unwrap();
    }
    let arrived = queue.next().await;
    assert_eq!(
        serde_json::from_str::<String>(&arrived.body).unwrap(),
        "\u{ffff}"
    );
    assert_eq!(
        (arrived.header("plain"), arrived.header("x-topic")),
        (Some("7"), Some("shop.order"))
    );
    let all: serde_json::Value =
        serde_json::from_str(arrived.header("x-headers").unwrap()).unwrap();
    assert_eq!(
        (&all["user name"], &all["empty"]),
        (&headers["user name"], &headers["empty"])
    );
    assert_eq!(queue.next().await.body, "2");
}

#[tokio::test]
async fn only_the_listed_headers_are_forwarded() {
    let queue = Queue::new(false).await;
    let sqs = queue
        .delivery()
        .forward_headers(FORWARDED)
        .header_prefix("x-");
    let sns = topic_for(&queue)
        .await
        .forward_headers(FORWARDED)
        .header_prefix("x-");
    let deliveries: [&dyn OutboxDelivery; 2] = [&sqs, &sns];
    for delivery in deliveries {
        let event = with_mixed_headers(event("shop.order", &1));
        within(delivery.deliver(&event)).await.unwrap();
        let arrived = queue.next().await;
        assert_filtered(&arrived);
        assert_eq!(arrived.header("x-event-id"), Some(&*event.id.to_string()));
        assert_eq!(arrived.header("x-headers"), None);
    }
}

#[tokio::test]
async fn a_fifo_queue_does_not_deduplicate_a_replay() {
    let queue = Queue::new(true).await;
    replays_arrive_and_retries_do_not(queue.delivery(), async || queue.next().await).await;
}

#[tokio::test]
async fn a_fifo_topic_does_not_deduplicate_a_replay() {
    let queue = Queue::new(true).await;
    replays_arrive_and_retries_do_not(topic_for(&queue).await, async || queue.next().await).await;
}

#[tokio::test]
async fn subscriptions_can_share_a_fifo_queue() {
    each_subscription_stores_its_copies(fifo_queue().await).await;
}

#[tokio::test]
async fn subscriptions_can_share_a_fifo_topic() {
    let queue = Queue::new(true).await;
    let tested = Tested {
        delivery: topic_for(&queue).await,
        queue,
        max_size: MAX_MESSAGE_SIZE,
    };
    each_subscription_stores_its_copies(tested).await;
}

/// Starts a server that responds to every request with `status` and `body`, and returns its URL.
async fn responding_with(status: u16, body: String) -> String {
    let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
    let url = format!("http://{}", listener.local_addr().unwrap());
    let status = StatusCode::from_u16(status).unwrap();
    let app = Router::new().fallback(move || async move { (status, body) });
    tokio::spawn(async move { axum::serve(listener, app).await });
    url
}

fn assert_error(error: &DeliveryError, is_unavailable: bool, code: &str, delivery: &impl Debug) {
    assert_eq!(error.is_unavailable(), is_unavailable, "{code}: {error}");
    assert!(error.to_string().contains(code), "{code}: {error}");
    assert!(
        !format!("{error:?} {delivery:?}").contains("s3cret"),
        "{error:?}"
    );
}

/// The error codes come from the API reference of each call and from the common errors:
/// <https://docs.aws.amazon.com/AWSSimpleQueueService/latest/APIReference/CommonErrors.html>,
/// <https://docs.aws.amazon.com/sns/latest/api/CommonErrors.html>.
#[tokio::test]
async fn error_codes_are_classified_as_unavailable_or_failed() {
    for (status, code, is_unavailable) in [
        (400, "AccessDeniedException", true),
        (400, "ExpiredTokenException", true),
        (400, "QueueDoesNotExist", true),
        (400, "RequestThrottled", true),
        (400, "KmsDisabled", true),
        (400, "KmsThrottled", true),
        (503, "ServiceUnavailable", true),
        (400, "InvalidMessageContents", false),
        (400, "BatchRequestTooLong", false),
    ] {
        let url = responding_with(
            status,
            format!(r#"{{"__type":"com.amazonaws.sqs#{code}","message":"no"}}"#),
        )
        .await;
        let delivery = SqsDelivery::new(client!(aws_sdk_sqs, &url), format!("{url}/1/events"));
        assert_error(&error_of(&delivery).await, is_unavailable, code, &delivery);
    }
    for (status, code, is_unavailable) in [
        (403, "AuthorizationError", true),
        (403, "InvalidClientTokenId", true),
        (404, "NotFound", true),
        (400, "KMSThrottling", true),
        (400, "Throttling", true),
        (500, "InternalError", true),
        (400, "InvalidParameter", false),
        (400, "ParameterValueInvalid", false),
    ] {
        let body = format!(
            "<ErrorResponse><Error><Type>Sender</Type><Code>{code}</Code>\
             <Message>no</Message></Error></ErrorResponse>"
        );
        let delivery = SnsDelivery::new(
            client!(aws_sdk_sns, responding_with(status, body).await),
            "arn:aws:sns:eu-central-1:1:events",
        );
        assert_error(&error_of(&delivery).await, is_unavailable, code, &delivery);
    }
}

/// Starts a server that responds with status 413 and `refusal` to a request of more than 10 kB, and
/// with `acceptance` to any other. Returns its URL.
async fn limiting_size(refusal: &'static str, acceptance: &'static str) -> String {
    let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
    let url = format!("http://{}", listener.local_addr().unwrap());
    let app = Router::new().fallback(move |request: String| async move {
        if request.len() > 10_000 {
            (StatusCode::PAYLOAD_TOO_LARGE, refusal)
        } else {
            (StatusCode::OK, acceptance)
        }
    });
    tokio::spawn(async move { axum::serve(listener, app).await });
    url
}

/// The response has no error code: <https://github.com/aws/aws-sdk-js/issues/479>.
#[tokio::test]
async fn status_413_fails_only_the_oversized_event() {
    const SQS_ACCEPTANCE: &str =
        r#"{"Successful":[{"Id":"0","MessageId":"a","MD5OfMessageBody":"b"}],"Failed":[]}"#;
    const SNS_ACCEPTANCE: &str = "<PublishBatchResponse><PublishBatchResult><Successful><member>\
        <Id>0</Id></member></Successful></PublishBatchResult></PublishBatchResponse>";
    let sized = |size: usize| event("a", &"x".repeat(size));
    for refusal in [
        "",
        "HTTP content length exceeded 1662976 bytes.",
        "<html><body>Request Entity Too Large</body></html>",
    ] {
        let url = limiting_size(refusal, SQS_ACCEPTANCE).await;
        let sqs = SqsDelivery::new(client!(aws_sdk_sqs, &url), format!("{url}/1/events"));
        let sns = SnsDelivery::new(
            client!(aws_sdk_sns, limiting_size(refusal, SNS_ACCEPTANCE).await),
            "arn:aws:sns:eu-central-1:1:events",
        );
        // The first three events share a request. The fourth has its own, which precedes that of
        // the last two. Those are too large only together.
        let events = [1, 20_000, 1, 300_000, 6_000, 6_000].map(sized);
        for results in [send_all(&sqs, &events).await, send_all(&sns, &events).await] {
            let accepted: Vec<bool> = results.iter().map(Result::is_ok).collect();
            assert_eq!(
                accepted,
                [true, false, true, false, true, true],
                "{results:?}"
            );
            for error in results.into_iter().filter_map(Result::err) {
                assert!(!error.is_unavailable() && !error.is_busy(), "{error:?}");
                assert!(error.to_string().contains("413"), "{error}");
            }
        }
    }
}

/// Amazon reports a wrong destination and an invalid message with the same codes.
#[tokio::test]
async fn a_misconfigured_topic_uses_no_attempts() {
    const ARN: &str = "arn:aws:sns:us-east-1:123456789012:events";
    for (text, is_misconfigured) in [
        ("TopicArn", true),
        (
            "TopicArn Reason: An ARN must have at least 6 elements, not 3",
            true,
        ),
        ("Topic Name", true),
        (
            "The MessageGroupId parameter is required for FIFO topics",
            true,
        ),
        ("Message too long", false),
    ] {
        let error =
            format!("<Code>InvalidParameter</Code><Message>Invalid parameter: {text}</Message>");
        let url = responding_with(
            400,
            format!("<ErrorResponse><Error>{error}</Error></ErrorResponse>"),
        )
        .await;
        let delivery = SnsDelivery::new(client!(aws_sdk_sns, url), ARN);
        for result in send_all(&delivery, &[event("a", &1), event("a", &2)]).await {
            let error = result.unwrap_err();
            assert_error(&error, is_misconfigured, "InvalidParameter", &delivery);
            for value in [ARN, "eu-central-1"] {
                assert_eq!(
                    error.to_string().contains(value),
                    is_misconfigured,
                    "{error}"
                );
            }
        }
    }
}

#[tokio::test]
async fn a_misconfigured_queue_uses_no_attempts() {
    const INVALID: &str = "InvalidParameterValue";
    for (code, text, is_misconfigured) in [
        (INVALID, "Value x for parameter QueueUrl is invalid", true),
        (
            INVALID,
            "The request include parameter that is not valid for this queue type",
            true,
        ),
        (
            "MissingParameter",
            "The request must contain the parameter MessageGroupId.",
            true,
        ),
        (INVALID, "Message must be shorter than 1024 bytes.", false),
    ] {
        let request_error =
            json!({ "__type": format!("com.amazonaws.sqs#{code}"), "message": text });
        let failed = json!({ "Id": "0", "SenderFault": true, "Code": code, "Message": text });
        let entry_error = json!({ "Successful": [], "Failed": [failed] });
        for (status, body) in [(400, request_error), (200, entry_error)] {
            let url = responding_with(status, body.to_string()).await;
            let delivery = SqsDelivery::new(client!(aws_sdk_sqs, &url), format!("{url}/1/events"));
            let error = error_of(&delivery).await;
            assert_error(&error, is_misconfigured, code, &delivery);
            assert_eq!(
                error.to_string().contains("the queue `events`"),
                is_misconfigured,
                "{error}"
            );
        }
    }
}

#[tokio::test]
async fn an_unreachable_endpoint_or_a_missing_queue_is_unavailable() {
    let closed_url = format!("http://127.0.0.1:{}", free_port());
    let delivery = SqsDelivery::new(
        client!(aws_sdk_sqs, &closed_url),
        format!("{closed_url}/1/events"),
    );
    let events: Vec<_> = (0..25).map(|number| event("a", &number)).collect();
    for result in send_all(&delivery, &events).await {
        let error = result.unwrap_err();
        assert!(error.is_unavailable() && !error.is_busy(), "{error}");
    }
    let queue = Queue::new(false).await;
    let missing = SqsDelivery::new(queue.client.clone(), format!("{}-not", queue.url));
    assert!(error_of(&missing).await.is_busy());
}

#[test]
fn invalid_options_are_rejected() {
    let problem = |delivery: &dyn OutboxDelivery| delivery.check().unwrap_err().to_string();
    let queue = SqsDelivery::new(client!(aws_sdk_sqs, moto()), "events");
    assert!(problem(&queue).contains("`events`"));
    let topic = SnsDelivery::new(client!(aws_sdk_sns, moto()), "https://127.0.0.1:1");
    assert!(problem(&topic).contains("`https://127.0.0.1:1`"));
    let queue = SqsDelivery::new(client!(aws_sdk_sqs, moto()), moto());
    assert_rejects_pattern(&queue.forward_headers(["trace*"]));
    let topic = SnsDelivery::new(client!(aws_sdk_sns, moto()), "arn:aws:sns:eu-central-1:1:a");
    assert_rejects_pattern(&topic.forward_headers(["trace*"]));
}

#[tokio::test]
async fn a_second_event_of_a_key_without_fifo_is_reported_once() {
    let events = events_of(["a", "a"]);
    let fifo = Queue::new(true).await;
    assert_no_warning(&fifo.delivery(), &events).await;
    assert_no_warning(&topic_for(&fifo).await, &events).await;
    let standard = Queue::new(false).await;
    // A retry is not a second event.
    assert_no_warning(&standard.delivery(), &events[..1]).await;
    assert_one_warning(&standard.delivery(), &events, &[&standard.url, "FIFO"]).await;
    assert_one_warning(&topic_for(&standard).await, &events, &["arn:", "FIFO"]).await;
}
