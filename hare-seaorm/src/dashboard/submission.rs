//! Makes a form act once, however often it is submitted.
//!
//! Each form of an action has a random token. The first submission claims the form in the database,
//! which all dashboard processes share, and stores its result there. A repeat waits for that
//! result. A form without a token, as a script sends it, acts every time.
//!
//! Invariant: a form is released only if its action has changed nothing. If a process crashes
//! during the action, the form stays claimed. Tested in `tests/dashboard/repeats.rs`.

use std::time::Duration;

use axum::http::StatusCode;
use tokio::time::{Instant, sleep};
use uuid::Uuid;

use super::format::error_preview;
use super::view::{Reply, TOKEN, View};
use crate::error::Error;
use crate::logs::Chain;
use crate::store::operate::forms::FormState;
use crate::store::verify::Needs;

/// How long a repeat waits for the result of the first submission.
const MAX_WAIT: Duration = Duration::from_secs(30);

const POLL_INTERVAL: Duration = Duration::from_millis(50);

/// The outcome of an action.
pub(super) enum Outcome {
    /// The action was performed, with this result for its [notice](super::notice).
    Done(String),
    /// The submission has changed nothing. The page says why.
    Refused(Reply),
}

/// Awaits `action`, unless the request's form has been submitted before. In that case, it returns
/// the outcome of that submission.
///
/// # Cancel safety
/// If cancelled, the form can stay claimed without a result.
pub(super) async fn once(
    view: &View<'_>,
    action: impl Future<Output = Result<Outcome, Error>>,
) -> Result<Outcome, Error> {
    if view.params.get(TOKEN).is_none() {
        return action.await;
    }
    // The id covers all fields, so a form that the user goes back to and edits is a new one.
    let (form, claim) = (view.params.digest(), Uuid::now_v7());
    let store = view.admin.verified(Needs::FORM).await?;
    let deadline = Instant::now() + MAX_WAIT;
    loop {
        match store.claim_form(form, claim).await? {
            FormState::Claimed(holder) if holder == claim => break,
            FormState::Done(result) => return Ok(Outcome::Done(result)),
            FormState::Failed(error) => {
                let text = format!(
                    "The first submission of this form failed: {error}. To try again, reload the \
                     page that has the form."
                );
                return Ok(Outcome::Refused(view.database_error_page(&text)));
            }
            _ if Instant::now() < deadline => sleep(POLL_INTERVAL).await,
            _ => {
                return Ok(Outcome::Refused(view.error_page(
                    StatusCode::CONFLICT,
                    "Already submitted",
                    "The first submission of this form is still running, or was interrupted. Check \
                     the audit log before you repeat the action.",
                )));
            }
        }
    }
    let outcome = action.await;
    let state = match &outcome {
        Ok(Outcome::Done(result)) => FormState::Done(result.clone()),
        Ok(Outcome::Refused(_)) | Err(Error::Config(_)) => FormState::Released,
        Err(error) => FormState::Failed(error_preview(&Chain(error).to_string())),
    };
    // The action has happened, so the user must see its outcome instead of this error.
    if let Err(error) = store.finish_form(form, &state).await {
        tracing::debug!(
            name: "hare.form_result_not_stored",
            error = %Chain(&error),
            "the dashboard failed to store the result of a form"
        );
    }
    outcome
}
