//! `operation_format = "past_tense"` writes the envelope that hare-orm's consumers expect.

use hare_seaorm::capture::{
    CaptureProfile, EnvelopeForm, Operation, OperationFormat, Strategy, backfill,
};
use hare_seaorm::contract::Contract;
use hare_seaorm::inbox::ReceivedChange;
use hare_seaorm::{history, outbox};
use hare_seaorm_tests::{TestDb, on_backends, on_every_backend};
use sea_orm::prelude::*;
use sea_orm::sea_query::OnConflict;
use sea_orm::{Set, Unchanged};
use serde_json::json;

use crate::contract::assert_events_match;

/// PostgreSQL builds this entity's envelopes in SQL.
mod loan {
    use hare_seaorm::ChangeCapture;
    use sea_orm::entity::prelude::*;

    #[derive(Clone, Debug, PartialEq, Eq, DeriveEntityModel, ChangeCapture)]
    #[sea_orm(table_name = "past_loan")]
    #[hare(capture(
        app = "past",
        payload = "before_and_after",
        operation_format = "past_tense"
    ))]
    pub struct Model {
        #[sea_orm(primary_key, auto_increment = false)]
        pub id: i32,
        pub status: String,
    }

    #[derive(Copy, Clone, Debug, EnumIter, DeriveRelation)]
    pub enum Relation {}
}

pub struct Past;

impl CaptureProfile for Past {
    type Outbox = outbox::Entity;
    type Functions = ();
    const APP: Option<&'static str> = Some("past");
    const ENVELOPE: EnvelopeForm = EnvelopeForm::CloudEvents;
    const OPERATION_FORMAT: OperationFormat = OperationFormat::PastTense;
    const STRATEGY: Strategy = Strategy::Portable;
}

mod reader {
    use hare_seaorm::ChangeCapture;
    use sea_orm::entity::prelude::*;

    #[derive(Clone, Debug, PartialEq, Eq, DeriveEntityModel, ChangeCapture)]
    #[sea_orm(table_name = "past_reader")]
    #[hare(capture(profile = super::Past))]
    pub struct Model {
        #[sea_orm(primary_key, auto_increment = false)]
        pub id: i32,
    }

    #[derive(Copy, Clone, Debug, EnumIter, DeriveRelation)]
    pub enum Relation {}
}

fn new_loan(id: i32, status: &str) -> loan::ActiveModel {
    loan::ActiveModel {
        id: Set(id),
        status: Set(status.to_owned()),
    }
}

/// Inserts loan 7, then updates its status.
async fn lend_and_return(t: &TestDb) {
    t.create_table(loan::Entity).await;
    new_loan(7, "lent").insert(&t.db).await.unwrap();
    let returned = loan::ActiveModel {
        id: Unchanged(7),
        status: Set("returned".to_owned()),
    };
    returned.update(&t.db).await.unwrap();
}

#[on_every_backend]
async fn the_envelope_is_the_specified_one(t: TestDb) {
    lend_and_return(&t).await;
    let event = t.events().await.pop().unwrap();
    assert_eq!(event.topic, "past.loan.updated");
    let expected = json!({
        "model": "past.Loan", "operation": "updated", "pk": 7, "changed": ["status"],
        "before": {"id": 7, "status": "lent"}, "after": {"id": 7, "status": "returned"},
        "occurred_at": event.payload["occurred_at"],
    });
    assert_eq!(event.payload, expected);
}

#[on_backends(postgres, mariadb, mysql, sqlite_with_services)]
async fn every_kind_of_write_follows_the_option_and_the_contract(t: TestDb) {
    lend_and_return(&t).await;
    let conflict = OnConflict::column(loan::Column::Id)
        .update_column(loan::Column::Status)
        .to_owned();
    for id in [7, 8] {
        loan::Entity::insert(new_loan(id, "lost"))
            .on_conflict(conflict.clone())
            .exec(&t.db)
            .await
            .unwrap();
    }
    loan::Entity::delete_by_id(8).exec(&t.db).await.unwrap();
    backfill::<loan::Entity>(&t.db).await.unwrap();

    let events = t.events().await;
    let names: Vec<_> = events.iter().map(|event| event.operation()).collect();
    assert_eq!(
        names,
        [
            "inserted", "updated", "updated", "inserted", "deleted", "snapshot"
        ]
    );
    let received: Vec<_> = events
        .iter()
        .map(|event| {
            serde_json::from_str::<ReceivedChange<Json>>(&event.payload.to_string())
                .unwrap()
                .operation
        })
        .collect();
    let (insert, update) = (Operation::Insert, Operation::Update);
    assert_eq!(
        received,
        [insert, update, update, insert, Operation::Delete, insert]
    );
    assert_events_match(
        &t,
        Contract::new("tests", "1")
            .snapshots()
            .entity::<loan::Entity>(),
        6,
    )
    .await;
}

#[on_every_backend]
async fn a_profile_sets_the_option_also_inside_a_cloud_event(t: TestDb) {
    t.create_table(reader::Entity).await;
    reader::ActiveModel { id: Set(1) }
        .insert(&t.db)
        .await
        .unwrap();
    assert_eq!(t.event().await.payload["data"]["operation"], "inserted");
}

#[on_every_backend]
async fn history_reads_and_undoes_events_of_both_formats(t: TestDb) {
    lend_and_return(&t).await;
    // The insert was written before the entity had the option.
    let mut insert = t.events().await.remove(0).payload;
    insert["operation"] = json!("insert");
    t.execute(&format!(
        "UPDATE hare_outbox SET payload = '{insert}' WHERE topic = 'past.loan.inserted'"
    ))
    .await;

    let changes = history::of_id::<loan::Entity>(7, &t.db)
        .await
        .unwrap()
        .changes;
    let operations: Vec<_> = changes.iter().map(|change| change.operation).collect();
    assert_eq!(operations, [Operation::Insert, Operation::Update]);
    history::undo(&changes[1..], &t.db).await.unwrap();
    assert_eq!(
        loan::Entity::find()
            .one(&t.db)
            .await
            .unwrap()
            .unwrap()
            .status,
        "lent"
    );
}

#[test]
fn a_change_of_format_breaks_the_contract() {
    let contract = Contract::new("tests", "1").entity::<loan::Entity>();
    let earlier = contract.async_api().to_string();
    let earlier = earlier.replace(r#""const":"updated""#, r#""const":"update""#);
    let breaks = contract.breaks(&serde_json::from_str(&earlier).unwrap());
    assert!(
        matches!(&breaks[..], [only] if only.contains("operation")),
        "{breaks:?}"
    );
}
