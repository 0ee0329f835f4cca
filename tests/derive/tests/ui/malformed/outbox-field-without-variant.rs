use hare_seaorm::outbox_event;

#[outbox_event(table_name = "billing_outbox")]
pub struct Model {
    pub _2fa: i32,
}

fn main() {}
