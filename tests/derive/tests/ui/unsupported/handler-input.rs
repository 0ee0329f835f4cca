use hare_seaorm::{DeliveryError, Subscription, outbox};

async fn texts(_: Vec<String>) -> Result<(), DeliveryError> {
    Ok(())
}

async fn nested(_: Vec<Vec<outbox::Model>>) -> Result<(), DeliveryError> {
    Ok(())
}

fn main() {
    let _: Subscription = Subscription::typed("texts", texts);
    let _: Subscription = Subscription::typed("nested", nested);
}
