//! Creates, updates and deletes notes. Capture needs no code in a controller.

use loco_rs::prelude::*;
use serde::Deserialize;

use crate::models::notes::{ActiveModel, Entity, Model};

#[derive(Deserialize)]
struct Params {
    title: String,
}

async fn load(ctx: &AppContext, id: i64) -> Result<Model> {
    let note = Entity::find_by_id(id).one(&ctx.db).await?;
    note.ok_or(Error::NotFound)
}

async fn create(State(ctx): State<AppContext>, Json(params): Json<Params>) -> Result<Response> {
    let item = ActiveModel {
        title: Set(params.title),
        ..Default::default()
    };
    let item = item.insert(&ctx.db).await?;
    format::json(item)
}

async fn update(
    State(ctx): State<AppContext>,
    Path(id): Path<i64>,
    Json(params): Json<Params>,
) -> Result<Response> {
    let mut item = load(&ctx, id).await?.into_active_model();
    item.title = Set(params.title);
    let item = item.update(&ctx.db).await?;
    format::json(item)
}

async fn remove(State(ctx): State<AppContext>, Path(id): Path<i64>) -> Result<Response> {
    let item = load(&ctx, id).await?.into_active_model();
    item.delete(&ctx.db).await?;
    format::empty()
}

pub fn routes() -> Routes {
    Routes::new()
        .prefix("/api/notes")
        .add("/", post(create))
        .add("/{id}", put(update))
        .add("/{id}", delete(remove))
}
