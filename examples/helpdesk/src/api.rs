//! The HTTP API. Its handlers know nothing about the subscriptions or the live page.

use std::error::Error;

use axum::extract::{Path, State};
use axum::http::StatusCode;
use axum::routing::{get, patch};
use axum::{Json, Router};
use hare_seaorm::Connection;
use sea_orm::{DbErr, EntityTrait, QueryOrder};
use serde::Deserialize;

use crate::{audit, search, ticket};

/// The example has no login. An application takes the user from its session.
const USER: &str = "ada";

type ApiResult<T> = Result<T, (StatusCode, &'static str)>;

pub fn routes(db: Connection) -> Router {
    Router::new()
        .route("/tickets", get(list).post(create))
        .route("/tickets/{id}", patch(update))
        .route("/tickets/{id}/history", get(history))
        .route("/search/{word}", get(find))
        .with_state(db)
}

async fn list(State(db): State<Connection>) -> ApiResult<Json<Vec<ticket::Model>>> {
    let tickets = ticket::Entity::find().order_by_asc(ticket::Column::Id);
    tickets.all(&db).await.map(Json).map_err(internal_error)
}

/// Returns the subject without the spaces around it, or the reason why it is invalid.
fn valid_subject(subject: &str) -> ApiResult<&str> {
    let subject = subject.trim();
    let problem = if !subject.contains(char::is_alphanumeric) {
        "The subject must contain a letter or a digit."
    } else if subject.chars().count() > 200 || subject.contains(char::is_control) {
        "The subject must have at most 200 characters, and no control characters."
    } else {
        return Ok(subject);
    };
    Err((StatusCode::UNPROCESSABLE_ENTITY, problem))
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct NewTicket {
    subject: String,
}

async fn create(
    State(db): State<Connection>,
    Json(form): Json<NewTicket>,
) -> ApiResult<(StatusCode, Json<ticket::Model>)> {
    let ticket = ticket::create(&db, USER, valid_subject(&form.subject)?)
        .await
        .map_err(internal_error)?;
    Ok((StatusCode::CREATED, Json(ticket)))
}

/// The fields to change. An absent field keeps its value.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct TicketPatch {
    subject: Option<String>,
    is_closed: Option<bool>,
}

async fn update(
    State(db): State<Connection>,
    Path(id): Path<i32>,
    Json(form): Json<TicketPatch>,
) -> ApiResult<StatusCode> {
    let subject = form.subject.as_deref().map(valid_subject).transpose()?;
    match ticket::update(&db, USER, id, subject, form.is_closed).await {
        Ok(()) => Ok(StatusCode::NO_CONTENT),
        Err(DbErr::RecordNotFound(_)) => Err((StatusCode::NOT_FOUND, "The ticket does not exist.")),
        Err(error) => Err(internal_error(error)),
    }
}

async fn history(
    State(db): State<Connection>,
    Path(id): Path<i32>,
) -> ApiResult<Json<Vec<audit::Entry>>> {
    audit::of_ticket(&db, id)
        .await
        .map(Json)
        .map_err(internal_error)
}

async fn find(State(db): State<Connection>, Path(word): Path<String>) -> ApiResult<Json<Vec<i32>>> {
    search::find(&db, &word)
        .await
        .map(Json)
        .map_err(internal_error)
}

/// Logs an unexpected error, and returns the response for it.
fn internal_error(error: impl Error + 'static) -> (StatusCode, &'static str) {
    tracing::error!(error = &error as &dyn Error, "request failed");
    (StatusCode::INTERNAL_SERVER_ERROR, "The request failed.")
}
