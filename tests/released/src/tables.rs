//! The captured tables and custom outboxes of the dumps. `tests/upgrade` uses them too.

use std::time::Duration;

use hare_seaorm::capture::all_tenant_topics;
use hare_seaorm::{CustomEvent, TenantTopics};
use hare_seaorm_migration::OutboxTable;
use sea_orm::sea_query::ColumnDef;

/// Returns the name and the definition of each custom outbox.
pub fn custom_outboxes() -> [(&'static str, OutboxTable); 8] {
    let plain = |name| (name, OutboxTable::new(name));
    let tenant = || ColumnDef::new("tenant").string_len(40).not_null().take();
    let billing = OutboxTable::new("billing_outbox")
        .column(tenant())
        .column(ColumnDef::new("answer").text())
        .conflict(["tenant", "idempotency_key"]);
    let invoices = OutboxTable::new("invoices_outbox").column(tenant());
    let branch = ColumnDef::new("branch_id").integer().not_null().take();
    let bookings = OutboxTable::new("bookings_outbox").column(branch);
    [
        ("billing_outbox", billing),
        plain("shipping_outbox"),
        plain("fines_outbox"),
        plain("holds_outbox"),
        plain("renewals_outbox"),
        plain("recalls_outbox"),
        ("invoices_outbox", invoices),
        ("bookings_outbox", bookings),
    ]
}

pub mod loan {
    use hare_seaorm::ChangeCapture;
    use sea_orm::entity::prelude::*;

    #[sea_orm::model]
    #[derive(Clone, Debug, PartialEq, DeriveEntityModel, ChangeCapture)]
    #[sea_orm(table_name = "loan")]
    #[hare(capture(app = "library", payload = "before_and_after"))]
    pub struct Model {
        #[sea_orm(primary_key)]
        pub id: i32,
        pub status: String,
    }
}

pub mod reader {
    use hare_seaorm::ChangeCapture;
    use sea_orm::entity::prelude::*;

    #[sea_orm::model]
    #[derive(Clone, Debug, PartialEq, DeriveEntityModel, ChangeCapture)]
    #[sea_orm(table_name = "reader")]
    #[hare(capture(
        app = "library",
        payload = "before_and_after",
        outbox = hare_seaorm::history::Entity
    ))]
    pub struct Model {
        #[sea_orm(primary_key, auto_increment = false)]
        pub id: i32,
        pub name: String,
    }
}

pub mod billing_outbox {
    #[hare_seaorm::outbox_event(table_name = "billing_outbox", conflict(tenant, idempotency_key))]
    pub struct Model {
        pub tenant: String,
        pub answer: Option<String>,
    }
}

/// The subscription `sms` may send one event per period.
pub const SMS_PERIOD: Duration = Duration::from_secs(24 * 60 * 60);

pub mod parcel {
    use hare_seaorm::ChangeCapture;
    use sea_orm::entity::prelude::*;

    #[sea_orm::model]
    #[derive(Clone, Debug, PartialEq, DeriveEntityModel, ChangeCapture)]
    #[sea_orm(table_name = "parcel")]
    #[hare(capture(
        app = "library",
        payload = "before_and_after",
        outbox = super::shipping_outbox::Entity
    ))]
    pub struct Model {
        #[sea_orm(primary_key, auto_increment = false)]
        pub id: i32,
        pub status: String,
    }
}

pub mod shipping_outbox {
    #[hare_seaorm::outbox_event(table_name = "shipping_outbox")]
    pub struct Model {}
}

/// When the scheduled event is due.
pub const REMINDER_DUE_AT: &str = "2100-01-01T00:00:00Z";

pub mod fine {
    use hare_seaorm::ChangeCapture;
    use sea_orm::entity::prelude::*;

    #[sea_orm::model]
    #[derive(Clone, Debug, PartialEq, DeriveEntityModel, ChangeCapture)]
    #[sea_orm(table_name = "fine")]
    #[hare(capture(
        app = "library",
        payload = "before_and_after",
        outbox = super::fines_outbox::Entity,
        triggers
    ))]
    pub struct Model {
        #[sea_orm(primary_key, auto_increment = false)]
        pub id: i32,
        pub cents: i32,
    }
}

pub mod fines_outbox {
    #[hare_seaorm::outbox_event(table_name = "fines_outbox")]
    pub struct Model {}
}

pub mod hold {
    use hare_seaorm::ChangeCapture;
    use sea_orm::entity::prelude::*;

    #[sea_orm::model]
    #[derive(Clone, Debug, PartialEq, DeriveEntityModel, ChangeCapture)]
    #[sea_orm(table_name = "hold")]
    #[hare(capture(
        app = "library",
        payload = "before_and_after",
        outbox = super::holds_outbox::Entity,
        history
    ))]
    pub struct Model {
        #[sea_orm(primary_key, auto_increment = false)]
        pub id: i32,
        pub status: String,
    }
}

pub mod patron {
    use hare_seaorm::ChangeCapture;
    use sea_orm::entity::prelude::*;

    #[sea_orm::model]
    #[derive(Clone, Debug, PartialEq, DeriveEntityModel, ChangeCapture)]
    #[sea_orm(table_name = "patron")]
    #[hare(capture(
        app = "library",
        payload = "before_and_after",
        outbox = super::holds_outbox::Entity,
        history
    ))]
    pub struct Model {
        #[sea_orm(primary_key, auto_increment = false)]
        pub id: i32,
        pub name: String,
        /// Nullable, so that only its erasure keeps an undo from restoring a deleted row.
        pub email: Option<String>,
    }
}

pub mod holds_outbox {
    #[hare_seaorm::outbox_event(table_name = "holds_outbox")]
    pub struct Model {}
}

#[derive(serde::Serialize, serde::Deserialize)]
pub struct Reminder {
    pub text: String,
}

impl CustomEvent for Reminder {
    const TOPIC: &'static str = "reminder";
}

/// The unit of the debounce's times. A stored burst must still be open when a test reads it.
pub const DECADE: Duration = Duration::from_secs(3_650 * 24 * 60 * 60);

pub mod renewal {
    use hare_seaorm::ChangeCapture;
    use sea_orm::entity::prelude::*;

    #[sea_orm::model]
    #[derive(Clone, Debug, PartialEq, DeriveEntityModel, ChangeCapture)]
    #[sea_orm(table_name = "renewal")]
    #[hare(capture(
        app = "library",
        payload = "before_and_after",
        outbox = super::renewals_outbox::Entity
    ))]
    pub struct Model {
        #[sea_orm(primary_key, auto_increment = false)]
        pub id: i32,
        pub days: i32,
    }
}

pub mod renewals_outbox {
    #[hare_seaorm::outbox_event(table_name = "renewals_outbox")]
    pub struct Model {}
}

pub mod recalls_outbox {
    #[hare_seaorm::outbox_event(table_name = "recalls_outbox")]
    pub struct Model {}
}

pub mod invoices_outbox {
    #[hare_seaorm::outbox_event(table_name = "invoices_outbox")]
    pub struct Model {
        pub tenant: String,
    }
}

pub mod booking {
    use hare_seaorm::ChangeCapture;
    use sea_orm::entity::prelude::*;

    #[sea_orm::model]
    #[derive(Clone, Debug, PartialEq, DeriveEntityModel, ChangeCapture)]
    #[sea_orm(table_name = "booking")]
    #[hare(capture(
        app = "library",
        payload = "before_and_after",
        outbox = super::bookings_outbox::Entity,
        history
    ))]
    pub struct Model {
        #[sea_orm(primary_key, auto_increment = false)]
        pub id: i32,
        #[hare(tenant)]
        pub branch_id: i32,
        pub room: String,
    }
}

pub mod bookings_outbox {
    #[hare_seaorm::outbox_event(table_name = "bookings_outbox")]
    pub struct Model {
        #[hare(tenant)]
        pub branch_id: i32,
    }
}

/// Returns the topics of a tenant's changes and custom events.
pub fn branch_topics(branch: i32) -> Result<Vec<String>, hare_seaorm::Error> {
    let mut topics = all_tenant_topics(branch)?;
    topics.extend(TenantTopics::new("public", branch)?.patterns(["*"])?);
    Ok(topics)
}

/// The position of each tenant's reader.
pub mod export {
    use sea_orm::entity::prelude::*;

    #[derive(Clone, Debug, PartialEq, DeriveEntityModel)]
    #[sea_orm(table_name = "export")]
    pub struct Model {
        #[sea_orm(primary_key, auto_increment = false)]
        pub branch_id: i32,
        pub position: String,
    }

    #[derive(Copy, Clone, Debug, EnumIter, DeriveRelation)]
    pub enum Relation {}

    impl ActiveModelBehavior for ActiveModel {}
}

/// The form that was submitted to the dashboard of `bookings_outbox`.
pub const PAUSE_FORM: &str = "act=pause&topic=reports&token=1";
