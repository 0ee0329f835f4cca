//! Writes to each table of the manual's recipe, and prints the findings of `check` and the events
//! as JSON. `run.py` takes `capture` from the manual, generates `entity` and checks the output.

#[rustfmt::skip]
mod capture;
#[rustfmt::skip]
mod entity;
mod migrator;

use hare_seaorm::capture::{BoxError, check};
use hare_seaorm::history::Change;
use hare_seaorm::outbox;
use sea_orm::{ConnectionTrait, EntityTrait, ModelTrait, Set};
use serde_json::{Value, json};

use crate::entity::{account, article, visit};

#[tokio::main(flavor = "current_thread")]
async fn main() -> Result<(), BoxError> {
    let db = migrator::connect().await?;
    db.execute_unprepared("DELETE FROM hare_outbox").await?;
    let report = check(&db).await?;
    let findings = [report.problems(), report.warnings()].concat();

    let account = account::ActiveModel {
        email: Set("ADA@example.com".to_owned()),
        password_hash: Set(Some("private".to_owned())),
        public_api_key: Set(Some("public".to_owned())),
        ..Default::default()
    };
    account.insert(&db).await?;
    let article = article::ActiveModel {
        name: Set("Tea".to_owned()),
        ..Default::default()
    };
    let article = article.insert(&db).await?;
    let visit = visit::ActiveModel {
        article_id: Set(Some(article.id)),
        ..Default::default()
    };
    let visit = visit.insert(&db).await?;
    assert_eq!(article.find_related(visit::Entity).all(&db).await?, [visit]);

    let mut events = Vec::new();
    for event in outbox::Entity::find().all(&db).await? {
        let change = Change::from_event(&event).ok_or("the event is not a change")?;
        let after: Value = change.after.ok_or("the event has no row")?.parse()?;
        events.push((change.model, after));
    }
    events.sort_by(|a, b| a.0.cmp(&b.0));
    println!("{}", json!({"findings": findings, "events": events}));
    Ok(())
}
