//! The HTTP API.

use actix_web::body::MessageBody;
use actix_web::dev::{ServiceRequest, ServiceResponse};
use actix_web::error::ErrorInternalServerError;
use actix_web::middleware::Next;
use actix_web::web::{self, Data, Json, Path, ServiceConfig};
use actix_web::{Error, HttpResponse, Result};
use hare_seaorm::capture::{ContextHeaders, backfill, with_context};
use hare_seaorm::{Connection, RelayHandle, without_capture};
use sea_orm::{ColumnTrait, Set};
use serde::Deserialize;

use crate::book;

pub fn routes(config: &mut ServiceConfig) {
    config
        .route("/shelves/{shelf}/books", web::post().to(add_book))
        .route("/shelves/{shelf}/import", web::post().to(import))
        .route("/healthz", web::get().to(health));
}

/// Adds the request's id to every event that the request writes.
pub async fn event_context(
    request: ServiceRequest,
    next: Next<impl MessageBody>,
) -> Result<ServiceResponse<impl MessageBody>> {
    let mut headers = ContextHeaders::new();
    let id = request.headers().get("x-request-id");
    if let Some(id) = id.and_then(|id| id.to_str().ok()) {
        headers = headers.header("request_id", id).map_err(internal)?;
    }
    with_context(headers, async move { next.call(request).await }).await
}

#[derive(Deserialize)]
struct NewBook {
    title: String,
}

impl NewBook {
    fn on_shelf(self, shelf: &str) -> book::ActiveModel {
        book::ActiveModel {
            shelf: Set(shelf.to_owned()),
            title: Set(self.title),
            ..Default::default()
        }
    }
}

async fn add_book(
    db: Data<Connection>,
    shelf: Path<String>,
    Json(book): Json<NewBook>,
) -> Result<HttpResponse> {
    let book = book.on_shelf(&shelf).insert(db.get_ref()).await;
    Ok(HttpResponse::Created().json(book.map_err(internal)?.id))
}

async fn import(
    db: Data<Connection>,
    shelf: Path<String>,
    Json(books): Json<Vec<NewBook>>,
) -> Result<HttpResponse> {
    let (db, shelf) = (db.get_ref(), shelf.as_str());
    let books = Vec::from_iter(books.into_iter().map(|book| book.on_shelf(shelf)));
    let insert = async { book::Entity::insert_many(books).exec(db).await };
    without_capture(insert).await.map_err(internal)?;
    let snapshots = backfill::<book::Entity>(db).filter(book::Column::Shelf.eq(shelf));
    Ok(HttpResponse::Ok().json(snapshots.await.map_err(internal)?))
}

async fn health(relay: Data<RelayHandle>) -> HttpResponse {
    let health = relay.health();
    if health.is_healthy {
        HttpResponse::Ok().json(health)
    } else {
        HttpResponse::ServiceUnavailable().json(health)
    }
}

/// Logs an unexpected error, and hides its text from the client.
fn internal(error: impl std::error::Error) -> Error {
    tracing::error!(%error, "request failed");
    ErrorInternalServerError("internal error")
}
