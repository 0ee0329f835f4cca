//! Capture in axum controllers: one for a single entity, and one that is generic over entities.
//!
//! These tests do not use Loco. `scripts/loco` tests a real Loco application.
#![deny(warnings)]

use std::marker::PhantomData;

use axum::body::{Body, to_bytes};
use axum::http::{Request, StatusCode};
use axum::{Json, Router};
use hare_seaorm::Connection;
use hare_seaorm_frameworks::{create_table, database, take_events, topics};
use sea_orm::{PrimaryKeyTrait, TryIntoModel};
use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::json;
use tower::ServiceExt;

use models::_entities::{notes, tags};
use prelude::*;

/// The imports, state and error type that the controllers share.
mod prelude {
    pub use axum::extract::{Path, State};
    use axum::http::StatusCode;
    pub use axum::response::{IntoResponse, Response};
    pub use axum::routing::{post, put};
    pub use sea_orm::{
        ActiveModelBehavior, ActiveModelTrait, ConnectionTrait, DatabaseConnection, DbErr,
        EntityTrait, IntoActiveModel, ModelTrait, Set,
    };

    pub type Result<T, E = Error> = std::result::Result<T, E>;

    #[derive(Clone)]
    pub struct AppContext {
        pub db: DatabaseConnection,
    }

    pub struct Error(DbErr);

    impl From<DbErr> for Error {
        fn from(error: DbErr) -> Self {
            Self(error)
        }
    }

    impl IntoResponse for Error {
        fn into_response(self) -> Response {
            (StatusCode::INTERNAL_SERVER_ERROR, self.0.to_string()).into_response()
        }
    }
}

mod models {
    pub mod _entities {
        pub mod notes {
            use hare_seaorm::ChangeCapture;
            use sea_orm::entity::prelude::*;
            use serde::{Deserialize, Serialize};

            #[derive(
                Clone,
                Debug,
                PartialEq,
                DeriveEntityModel,
                Eq,
                Serialize,
                Deserialize,
                ChangeCapture,
            )]
            #[sea_orm(table_name = "notes")]
            #[hare(capture(app = "library", hooks))]
            pub struct Model {
                #[sea_orm(default_expr = "Expr::current_timestamp()")]
                pub updated_at: DateTimeWithTimeZone,
                #[sea_orm(primary_key)]
                pub id: i32,
                pub title: String,
            }

            #[derive(Copy, Clone, Debug, EnumIter, DeriveRelation)]
            pub enum Relation {}
        }

        pub mod tags {
            use hare_seaorm::ChangeCapture;
            use sea_orm::entity::prelude::*;
            use serde::{Deserialize, Serialize};

            #[derive(
                Clone,
                Debug,
                PartialEq,
                DeriveEntityModel,
                Eq,
                Serialize,
                Deserialize,
                ChangeCapture,
            )]
            #[sea_orm(table_name = "tags")]
            #[hare(capture(app = "library"))]
            pub struct Model {
                #[sea_orm(primary_key)]
                pub id: i32,
                pub title: String,
            }

            #[derive(Copy, Clone, Debug, EnumIter, DeriveRelation)]
            pub enum Relation {}
        }
    }

    pub mod notes {
        use sea_orm::entity::prelude::*;

        pub use super::_entities::notes::ActiveModel;

        #[hare_seaorm::behavior]
        #[async_trait::async_trait]
        impl ActiveModelBehavior for ActiveModel {
            async fn before_save<C>(self, _db: &C, insert: bool) -> std::result::Result<Self, DbErr>
            where
                C: ConnectionTrait,
            {
                if !insert && self.updated_at.is_unchanged() {
                    let mut this = self;
                    this.updated_at = sea_orm::ActiveValue::Set(ChronoUtc::now().into());
                    Ok(this)
                } else {
                    Ok(self)
                }
            }
        }
    }
}

mod controllers {
    pub mod notes {
        use axum::http::StatusCode;
        use axum::{Json, Router};
        use serde::Deserialize;

        use crate::models::_entities::notes::{ActiveModel, Entity};
        use crate::prelude::*;

        #[derive(Deserialize)]
        pub struct Params {
            title: String,
        }

        async fn create(
            State(ctx): State<AppContext>,
            Json(params): Json<Params>,
        ) -> Result<Response> {
            let item = ActiveModel {
                title: Set(params.title),
                ..Default::default()
            };
            let item = item.insert(&ctx.db).await?;
            Ok((StatusCode::CREATED, Json(item)).into_response())
        }

        async fn update(
            State(ctx): State<AppContext>,
            Path(id): Path<i32>,
            Json(params): Json<Params>,
        ) -> Result<Response> {
            let Some(model) = Entity::find_by_id(id).one(&ctx.db).await? else {
                return Ok(StatusCode::NOT_FOUND.into_response());
            };
            let mut item = model.into_active_model();
            item.title = Set(params.title);
            let item = item.update(&ctx.db).await?;
            Ok(Json(item).into_response())
        }

        async fn remove(State(ctx): State<AppContext>, Path(id): Path<i32>) -> Result<Response> {
            let Some(model) = Entity::find_by_id(id).one(&ctx.db).await? else {
                return Ok(StatusCode::NOT_FOUND.into_response());
            };
            model.into_active_model().delete(&ctx.db).await?;
            Ok(StatusCode::NO_CONTENT.into_response())
        }

        pub fn routes() -> Router<AppContext> {
            Router::new()
                .route("/notes", post(create))
                .route("/notes/{id}", put(update).delete(remove))
        }
    }
}

type ModelOf<A> = <<A as ActiveModelTrait>::Entity as EntityTrait>::Model;
type KeyOf<A> =
    <<<A as ActiveModelTrait>::Entity as EntityTrait>::PrimaryKey as PrimaryKeyTrait>::ValueType;

/// A controller for any entity, on any connection.
struct Crud<A, C>(PhantomData<(A, C)>);

impl<A, C> Crud<A, C>
where
    A: ActiveModelTrait + ActiveModelBehavior + TryIntoModel<ModelOf<A>> + Send + 'static,
    ModelOf<A>: IntoActiveModel<A> + Serialize + DeserializeOwned,
    KeyOf<A>: From<i32>,
    C: ConnectionTrait + Clone + Send + Sync + 'static,
{
    async fn create(
        State(db): State<C>,
        Json(params): Json<serde_json::Value>,
    ) -> Result<Response> {
        let item = A::from_json(params)?.insert(&db).await?;
        Ok((StatusCode::CREATED, Json(item)).into_response())
    }

    async fn update(
        State(db): State<C>,
        Path(id): Path<i32>,
        Json(params): Json<serde_json::Value>,
    ) -> Result<Response> {
        let Some(model) = A::Entity::find_by_id(id).one(&db).await? else {
            return Ok(StatusCode::NOT_FOUND.into_response());
        };
        let mut item = model.into_active_model();
        item.set_from_json(params)?;
        Ok(Json(item.update(&db).await?).into_response())
    }

    async fn remove(State(db): State<C>, Path(id): Path<i32>) -> Result<Response> {
        let Some(model) = A::Entity::find_by_id(id).one(&db).await? else {
            return Ok(StatusCode::NOT_FOUND.into_response());
        };
        model.delete(&db).await?;
        Ok(StatusCode::NO_CONTENT.into_response())
    }

    fn routes() -> Router<C> {
        Router::new()
            .route("/tags", post(Self::create))
            .route("/tags/{id}", put(Self::update).delete(Self::remove))
    }
}

async fn request(app: &Router, method: &str, path: &str, title: &str) -> (StatusCode, String) {
    let request = Request::builder().method(method).uri(path);
    let request = request.header("content-type", "application/json");
    let body = Body::from(json!({"title": title}).to_string());
    let response = app
        .clone()
        .oneshot(request.body(body).unwrap())
        .await
        .unwrap();
    let status = response.status();
    let body = to_bytes(response.into_body(), usize::MAX).await.unwrap();
    (status, String::from_utf8(body.to_vec()).unwrap())
}

/// Inserts, updates and deletes a row through the controller, and returns the events.
async fn cycle(
    app: &Router,
    db: &DatabaseConnection,
    path: &str,
) -> Vec<(String, serde_json::Value)> {
    let row = format!("{path}/1");
    assert_eq!(request(app, "POST", path, "a").await.0, StatusCode::CREATED);
    assert_eq!(request(app, "PUT", &row, "b").await.0, StatusCode::OK);
    assert_eq!(
        request(app, "DELETE", &row, "").await.0,
        StatusCode::NO_CONTENT
    );
    take_events(db).await
}

#[tokio::test]
async fn a_controller_for_one_entity_is_captured_on_a_pool() {
    let (db, detector) = database().await;
    create_table(&db, notes::Entity).await;
    let app = controllers::notes::routes().with_state(AppContext { db: db.clone() });
    let events = cycle(&app, &db, "/notes").await;
    let expected = [
        "library.notes.inserted",
        "library.notes.updated",
        "library.notes.deleted",
    ];
    assert_eq!(topics(&events), expected);
    // `changed` includes the column that the model's hook sets.
    assert_eq!(events[1].1["changed"], json!(["updated_at", "title"]));
    detector.assert_none();
}

#[tokio::test]
async fn a_controller_for_any_entity_is_captured_on_a_connection() {
    let (db, detector) = database().await;
    create_table(&db, tags::Entity).await;
    let app = Crud::<tags::ActiveModel, _>::routes().with_state(Connection::new(db.clone()));
    let events = cycle(&app, &db, "/tags").await;
    let expected = [
        "library.tags.inserted",
        "library.tags.updated",
        "library.tags.deleted",
    ];
    assert_eq!(topics(&events), expected);
    detector.assert_none();
}

#[tokio::test]
async fn generic_inserts_and_deletes_on_a_pool_fail_with_an_error_that_names_the_fix() {
    let (db, detector) = database().await;
    create_table(&db, tags::Entity).await;
    let app = Crud::<tags::ActiveModel, _>::routes().with_state(db.clone());
    let tag = tags::ActiveModel {
        title: Set("a".to_owned()),
        ..Default::default()
    };
    tag.insert(&db).await.unwrap();
    take_events(&db).await;

    for (method, path, operation) in [
        ("POST", "/tags", "a generic insert"),
        ("DELETE", "/tags/1", "a generic delete"),
    ] {
        let (status, refused) = request(&app, method, path, "b").await;
        assert_eq!(status, StatusCode::INTERNAL_SERVER_ERROR);
        assert!(refused.contains(operation), "{refused}");
        assert!(
            refused.contains("write through a `hare_seaorm::Connection`"),
            "{refused}"
        );
    }
    assert_eq!(request(&app, "PUT", "/tags/1", "b").await.0, StatusCode::OK);
    assert_eq!(topics(&take_events(&db).await), ["library.tags.updated"]);
    detector.assert_none();
}
