//! A relay that is suspended beyond its lease, and finishes its call after the takeover.

use std::time::Duration;

use hare_seaorm::testing::TestClock;
use hare_seaorm::{DeliveryError, MemoryDelivery, Retention};
use hare_seaorm_tests::bench::{MINUTE, manual_delivery, manual_handler, sequences, write};
use hare_seaorm_tests::consumers::Mode;
use hare_seaorm_tests::subscriptions::{flush, taken};
use hare_seaorm_tests::{TestDb, on_backends, on_every_backend, within};

/// Returns a clock at which the leases of a test's other relays have expired.
fn later() -> TestClock {
    let clock = TestClock::new();
    clock.advance(61 * MINUTE);
    clock
}

#[on_every_backend]
async fn the_later_events_of_its_key_are_sent_again(t: TestDb) {
    for mode in Mode::ALL {
        let queue = mode.queue(&t).await;
        // A send that fails may have arrived too.
        for (error, (delivery, mut sends)) in [
            (None, manual_handler()),
            (Some(DeliveryError::failed("timed out")), manual_delivery()),
            (Some(DeliveryError::unavailable("504")), manual_handler()),
        ] {
            let late = queue.write([0]).await;
            let suspended = queue.relay(delivery);
            let polling = tokio::spawn(async move { suspended.poll_once().await });
            let call = sends.next().await;

            let followers = queue.write([0, 0]).await;
            queue.write([1]).await;
            let receiver = MemoryDelivery::new();
            let other = queue.relay(receiver.clone()).clock(later());
            flush(&other).await;
            assert_eq!(taken(&receiver).len(), 4);

            assert_eq!(call.event.sequence, late[0]);
            match error {
                Some(error) => call.fail(error),
                None => drop(call.accept()),
            }
            within(polling).await.unwrap().unwrap();
            flush(&other).await;
            assert_eq!(taken(&receiver), followers);
        }
    }
}

#[on_every_backend]
async fn a_later_event_that_is_in_flight_is_sent_again(t: TestDb) {
    for mode in Mode::ALL {
        let queue = mode.queue(&t).await;
        queue.write([0]).await;
        let (delivery, mut sends) = manual_handler();
        let suspended = queue.relay(delivery);
        let first = tokio::spawn(async move { suspended.poll_once().await });
        let late_call = sends.next().await;

        let (clock, receiver) = (later(), MemoryDelivery::new());
        let successor = queue.relay(receiver.clone()).clock(clock.clone());
        flush(&successor).await;
        let last = queue.write([0]).await;
        let (delivery, mut sends) = manual_handler();
        let other = queue.relay(delivery).clock(later());
        let second = tokio::spawn(async move { other.poll_once().await });
        let call = sends.next().await;

        late_call.accept();
        within(first).await.unwrap().unwrap();
        assert_eq!(sequences(&[call.accept()]), last);
        within(second).await.unwrap().unwrap();
        receiver.take();
        clock.advance(61 * MINUTE);
        flush(&successor).await;
        assert_eq!(taken(&receiver), last);
    }
}

#[on_backends(postgres, sqlite, matrix(mariadb, mysql))]
async fn nothing_is_repeated_if_the_last_event_of_the_key_may_be_deleted(t: TestDb) {
    let queue = Mode::Direct.queue(&t).await;
    for (deleted, repeated) in [("shop.mail.sent", 2), ("shop.order.deleted", 0)] {
        write(&t, "shop.order.inserted", Some(deleted)).await;
        let (delivery, mut sends) = manual_handler();
        let suspended = queue.relay(delivery);
        let polling = tokio::spawn(async move { suspended.poll_once().await });
        let call = sends.next().await;

        write(&t, "shop.order.updated", Some(deleted)).await;
        write(&t, "shop.order.deleted", Some(deleted)).await;
        write(&t, "shop.mail.sent", None).await;
        let receiver = MemoryDelivery::new();
        let other = queue.relay(receiver.clone()).clock(later());
        let other = other.topic_retention(deleted, Retention::new().published(Duration::ZERO));
        assert_eq!(flush(&other).await.delivered, 4);
        call.accept();
        within(polling).await.unwrap().unwrap();
        assert_eq!(flush(&other).await.delivered, repeated);
    }
}
