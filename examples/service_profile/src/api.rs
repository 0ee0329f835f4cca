//! The HTTP API. The handlers contain no event code.

use std::error::Error;

use axum::extract::{Request, State};
use axum::http::StatusCode;
use axum::middleware::{Next, from_fn};
use axum::response::Response;
use axum::routing::post;
use axum::{Json, Router};
use hare_seaorm::Connection;
use hare_seaorm::capture::{ContextHeaders, with_context};
use sea_orm::Set;
use serde::Deserialize;

use crate::{invoice, loan};

pub fn routes(db: Connection) -> Router {
    Router::new()
        .route("/loans", post(create_loan))
        .route("/invoices", post(create_invoice))
        .layer(from_fn(add_author_header))
        .with_state(db)
}

/// Middleware that adds the user as the `author` header of every event that the request writes.
///
/// In production, take the user from a verified session or token. Any client can forge `x-user`.
async fn add_author_header(request: Request, next: Next) -> Result<Response, StatusCode> {
    let user = request
        .headers()
        .get("x-user")
        .and_then(|user| str::from_utf8(user.as_bytes()).ok()) // `to_str` rejects non-ASCII
        .ok_or(StatusCode::UNAUTHORIZED)?;
    let headers = ContextHeaders::new()
        .header("author", user)
        .map_err(internal_error)?;
    Ok(with_context(headers, next.run(request)).await)
}

#[derive(Deserialize)]
struct NewLoan {
    book: String,
}

async fn create_loan(
    State(db): State<Connection>,
    Json(body): Json<NewLoan>,
) -> Result<Json<loan::Model>, StatusCode> {
    let loan = loan::ActiveModel {
        book: Set(body.book),
        ..Default::default()
    };
    loan.insert(&db).await.map(Json).map_err(internal_error)
}

#[derive(Deserialize)]
struct NewInvoice {
    cents: u32,
}

async fn create_invoice(
    State(db): State<Connection>,
    Json(body): Json<NewInvoice>,
) -> Result<Json<invoice::Model>, StatusCode> {
    let invoice = invoice::ActiveModel {
        cents: Set(body.cents.into()),
        ..Default::default()
    };
    invoice.insert(&db).await.map(Json).map_err(internal_error)
}

/// Logs an unexpected error, and returns the status to respond with.
fn internal_error(error: impl Error + 'static) -> StatusCode {
    tracing::error!(error = &error as &dyn Error, "request failed");
    StatusCode::INTERNAL_SERVER_ERROR
}
