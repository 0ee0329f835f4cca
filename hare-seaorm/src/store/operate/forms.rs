//! The dashboard's submitted forms, which are stored so that each acts once.
//!
//! A form is a row of `hare_operation` that belongs to no outbox, so neither relays nor the audit
//! log read it. Its `reason` holds the [`FormState`].

use sea_orm::{DbBackend, Statement};
use uuid::Uuid;

use crate::error::Error;
use crate::store::run::Store;
use crate::store::sql::conventions::operation::form_values;
use crate::store::sql::table::TableNames;
use crate::store::sql::{Fragment, statement};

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

impl FormState {
    fn encode(&self) -> Option<String> {
        match self {
            Self::Claimed(claim) => Some(format!("claimed {claim}")),
            Self::Done(result) => Some(format!("done {result}")),
            Self::Failed(error) => Some(format!("failed {error}")),
            Self::Released => None,
        }
    }

    fn decode(reason: Option<&str>) -> Self {
        match reason.and_then(|reason| reason.split_once(' ')) {
            Some(("claimed", claim)) => Self::Claimed(claim.parse().unwrap_or_default()),
            Some(("done", result)) => Self::Done(result.to_owned()),
            Some((_, error)) => Self::Failed(error.to_owned()),
            None => Self::Released,
        }
    }
}

impl Store {
    /// Claims `form` for the submission `claim` if it is new or released, and returns its state.
    pub(crate) async fn claim_form(&self, form: Uuid, claim: Uuid) -> Result<FormState, Error> {
        // On MariaDB and MySQL, the number of affected rows does not show who has inserted the row.
        self.execute(DURING, claim_statement(&self.names, form, claim))
            .await?;
        self.one(DURING, state_statement(&self.names, form), |row| {
            let reason: Option<String> = row.try_get("", "reason")?;
            Ok(FormState::decode(reason.as_deref()))
        })
        .await
    }

    /// Stores the outcome of a form that the caller has claimed.
    pub(crate) async fn finish_form(&self, form: Uuid, state: &FormState) -> Result<(), Error> {
        let statement = finish_statement(&self.names, form, state);
        self.execute(DURING, statement).await.map(drop)
    }
}

fn claim_statement(names: &TableNames, id: Uuid, claim: Uuid) -> Statement {
    let on_conflict = Fragment::text(match names.backend {
        DbBackend::MySql => "ON DUPLICATE KEY UPDATE reason = COALESCE(reason, VALUES(reason))",
        _ => {
            "ON CONFLICT (id) DO UPDATE SET reason = excluded.reason WHERE hare_operation.reason IS NULL"
        }
    });
    statement!(
        names,
        "INSERT INTO hare_operation (id, outbox, action, reason, ended_at) VALUES ({id}, {form}, {state}, {now})\
         \n{on_conflict}",
        id,
        form = form_values(),
        state = FormState::Claimed(claim).encode(),
        on_conflict,
    )
}

fn state_statement(names: &TableNames, id: Uuid) -> Statement {
    statement!(
        names,
        "SELECT reason FROM hare_operation WHERE id = {id}",
        id
    )
}

fn finish_statement(names: &TableNames, id: Uuid, state: &FormState) -> Statement {
    statement!(
        names,
        "UPDATE hare_operation SET reason = {state} WHERE id = {id}",
        state = state.encode(),
        id,
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    reviewed_sql!(|names| vec![
        claim_statement(names, Uuid::nil(), Uuid::nil()),
        state_statement(names, Uuid::nil()),
        finish_statement(names, Uuid::nil(), &FormState::Released),
    ]);
}
