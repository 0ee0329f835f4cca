//! The HTTP API.

use axum::extract::{Path, State};
use axum::http::StatusCode;
use axum::routing::{get, patch, post};
use axum::{Json, Router};
use hare_seaorm::Connection;
use sea_orm::{DbErr, EntityTrait, Set, Unchanged};
use serde::Deserialize;

use crate::{customer_total, order};

pub fn routes(db: Connection) -> Router {
    Router::new()
        .route("/orders", post(create_order))
        .route("/orders/{id}", patch(update_order))
        .route("/totals/{customer}", get(get_total))
        .with_state(db)
}

#[derive(Deserialize)]
struct NewOrder {
    customer: String,
    cents: u32,
}

#[derive(Deserialize)]
struct OrderUpdate {
    cents: u32,
}

async fn create_order(
    State(db): State<Connection>,
    Json(body): Json<NewOrder>,
) -> Result<(StatusCode, Json<order::Model>), StatusCode> {
    let order = order::ActiveModel {
        customer: Set(body.customer),
        cents: Set(body.cents.into()),
        ..Default::default()
    };
    // The row and its event commit together.
    let order = order.insert(&db).await.map_err(error_status)?;
    Ok((StatusCode::CREATED, Json(order)))
}

async fn update_order(
    State(db): State<Connection>,
    Path(id): Path<i32>,
    Json(body): Json<OrderUpdate>,
) -> Result<Json<order::Model>, StatusCode> {
    let order = order::ActiveModel {
        id: Unchanged(id),
        cents: Set(body.cents.into()),
        ..Default::default()
    };
    order.update(&db).await.map(Json).map_err(error_status)
}

/// Returns a customer's total, or `null` if the consumer has not processed any of their orders.
async fn get_total(
    State(db): State<Connection>,
    Path(customer): Path<String>,
) -> Result<Json<Option<customer_total::Model>>, StatusCode> {
    let total = customer_total::Entity::find_by_id(customer).one(&db).await;
    total.map(Json).map_err(error_status)
}

/// Maps a database error to an HTTP status, and logs unexpected errors.
fn error_status(error: DbErr) -> StatusCode {
    if matches!(error, DbErr::RecordNotUpdated) {
        return StatusCode::NOT_FOUND;
    }
    tracing::error!(error = &error as &dyn std::error::Error, "request failed");
    StatusCode::INTERNAL_SERVER_ERROR
}
