//! The dashboard's submitted forms, which are stored in `hare_form` so that each acts once.

use sea_orm::{DbBackend, DbErr, QueryResult, Statement};
use uuid::Uuid;

use crate::error::Error;
use crate::store::run::Store;
use crate::store::sql::table::TableNames;
use crate::store::sql::{Fragment, sql, statement};

const DURING: &str = "recording a form";

#[derive(Debug)]
pub(crate) enum FormState {
    /// The submission with this id is performing the action.
    Claimed(Uuid),
    /// The action has finished with this result.
    Done(String),
    /// The action has failed with this error, possibly after some changes.
    Failed(String),
    /// The action has changed nothing, so the next submission can claim the form.
    Released,
}

impl Store {
    /// Claims `form` for the submission `claim` if it is new or released, and returns its state.
    pub(crate) async fn claim_form(&self, form: Uuid, claim: Uuid) -> Result<FormState, Error> {
        // On MariaDB and MySQL, the number of affected rows does not show who has inserted the row.
        self.execute(DURING, claim_statement(&self.names, form, claim))
            .await?;
        self.one(DURING, state_statement(&self.names, form), read_state)
            .await
    }

    /// Stores the outcome of a form that the caller has claimed.
    pub(crate) async fn finish_form(&self, form: Uuid, state: &FormState) -> Result<(), Error> {
        let statement = finish_statement(&self.names, form, state);
        self.execute(DURING, statement).await.map(drop)
    }
}

fn read_state(row: &QueryResult) -> Result<FormState, DbErr> {
    let (result, error) = (row.try_get("", "result")?, row.try_get("", "error")?);
    Ok(match (row.try_get("", "claim")?, result, error) {
        (_, Some(result), _) => FormState::Done(result),
        (_, _, Some(error)) => FormState::Failed(error),
        (Some(claim), ..) => FormState::Claimed(claim),
        _ => FormState::Released,
    })
}

fn claim_statement(names: &TableNames, id: Uuid, claim: Uuid) -> Statement {
    let on_conflict = Fragment::text(match names.backend {
        DbBackend::MySql => "ON DUPLICATE KEY UPDATE claim = COALESCE(claim, VALUES(claim))",
        _ => "ON CONFLICT (id) DO UPDATE SET claim = excluded.claim WHERE hare_form.claim IS NULL",
    });
    statement!(
        names,
        "INSERT INTO hare_form (id, submitted_at, claim) VALUES ({id}, {now}, {claim})\n{on_conflict}",
        id,
        claim,
        on_conflict,
    )
}

fn state_statement(names: &TableNames, id: Uuid) -> Statement {
    statement!(
        names,
        "SELECT claim, result, error FROM hare_form WHERE id = {id}",
        id
    )
}

fn finish_statement(names: &TableNames, id: Uuid, state: &FormState) -> Statement {
    let assignment = match state {
        FormState::Done(result) => sql!("result = {result}", result = result.as_str()),
        FormState::Failed(error) => sql!("error = {error}", error = error.as_str()),
        FormState::Claimed(_) | FormState::Released => sql!("claim = NULL"),
    };
    statement!(
        names,
        "UPDATE hare_form SET {assignment} WHERE id = {id}",
        assignment,
        id,
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    reviewed_sql!(|names| vec![
        claim_statement(names, Uuid::nil(), Uuid::nil()),
        state_statement(names, Uuid::nil()),
        finish_statement(names, Uuid::nil(), &FormState::Done("retry-1".to_owned())),
        finish_statement(names, Uuid::nil(), &FormState::Released),
    ]);
}
