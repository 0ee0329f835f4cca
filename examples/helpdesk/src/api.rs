//! The HTTP API. Its handlers know nothing about the subscriptions or the live page.

use std::error::Error;

use axum::extract::{Path, State};
use axum::http::StatusCode;
use axum::routing::{get, put};
use axum::{Json, Router};
use chrono::Utc;
use hare_seaorm::Connection;
use sea_orm::{EntityTrait, QueryOrder};
use serde::Deserialize;

use crate::{audit, search, ticket};

/// The example has no login. An application takes the user from its session.
const USER: &str = "ada";

type ApiResult<T> = Result<T, (StatusCode, &'static str)>;

pub fn routes(db: Connection) -> Router {
    Router::new()
        .route("/tickets", get(list).post(create))
        .route("/tickets/{id}", put(save))
        .route("/tickets/{id}/history", get(history))
        .route("/search/{word}", get(find))
        .with_state(db)
}

async fn list(State(db): State<Connection>) -> ApiResult<Json<Vec<ticket::Model>>> {
    let tickets = ticket::Entity::find().order_by_asc(ticket::Column::Id);
    tickets.all(&db).await.map(Json).map_err(internal_error)
}

#[derive(Deserialize)]
struct TicketForm {
    subject: String,
    is_closed: bool,
}

impl TicketForm {
    fn validate(&self) -> ApiResult<()> {
        let length = self.subject.chars().count();
        if !(1..=200).contains(&length) || self.subject.contains(char::is_control) {
            let problem = "the subject must have 1 to 200 characters, and no control characters";
            return Err((StatusCode::UNPROCESSABLE_ENTITY, problem));
        }
        Ok(())
    }
}

async fn create(
    State(db): State<Connection>,
    Json(form): Json<TicketForm>,
) -> ApiResult<(StatusCode, Json<ticket::Model>)> {
    form.validate()?;
    let ticket = ticket::create(&db, USER, &form.subject, form.is_closed)
        .await
        .map_err(internal_error)?;
    Ok((StatusCode::CREATED, Json(ticket)))
}

async fn save(
    State(db): State<Connection>,
    Path(id): Path<i32>,
    Json(form): Json<TicketForm>,
) -> ApiResult<StatusCode> {
    form.validate()?;
    let ticket = ticket::new(id, &form.subject, form.is_closed, Utc::now());
    ticket::save(&db, USER, vec![ticket])
        .await
        .map_err(internal_error)?;
    Ok(StatusCode::NO_CONTENT)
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
    (StatusCode::INTERNAL_SERVER_ERROR, "the request failed")
}
