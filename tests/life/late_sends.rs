//! A relay that is suspended beyond its lease, and finishes its call after the takeover.

use hare_seaorm::testing::TestClock;
use hare_seaorm::{DeliveryError, MemoryDelivery};
use hare_seaorm_tests::bench::{MINUTE, manual_delivery, manual_handler, sequences};
use hare_seaorm_tests::consumers::Mode;
use hare_seaorm_tests::subscriptions::{flush, taken};
use hare_seaorm_tests::{TestDb, on_every_backend, within};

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
        for (fails, (delivery, mut sends)) in [(false, manual_handler()), (true, manual_delivery())]
        {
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
            match fails {
                true => call.fail(DeliveryError::failed("timed out")),
                false => drop(call.accept()),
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
