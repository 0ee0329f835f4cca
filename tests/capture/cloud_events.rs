//! Events as CloudEvents.

use hare_seaorm::capture::{CaptureProfile, CapturedChange, EnvelopeForm, Extension};
use hare_seaorm::{Error, outbox};
use hare_seaorm_tests::{Shop, on_backends, on_every_backend};
use sea_orm::prelude::Uuid;
use sea_orm::{ConnectionTrait, Set};
use serde_json::{Value as Json, json};

pub struct Profile;

impl CaptureProfile for Profile {
    type Outbox = outbox::Entity;
    type Functions = ();
    const APP: Option<&'static str> = Some("the shop");
    const ENVELOPE: EnvelopeForm = EnvelopeForm::CloudEvents;
}

const ID: Uuid = Uuid::from_u128(0x0198_0000_0000_7000_8000_0000_0000_0002);

widget!(
    by_attribute,
    app = "shop",
    name = "Widget",
    payload = "keys",
    envelope = "cloudevents",
    extend = super::set_id
);
widget!(by_profile, profile = super::Profile);

async fn set_id<C: ConnectionTrait>(
    _: &C,
    _: CapturedChange<by_attribute::Entity>,
) -> Result<Option<Extension>, Error> {
    Ok(Some(Extension::new().id(ID).envelope("actor", &17)?))
}

mod document {
    use hare_seaorm::ChangeCapture;
    use sea_orm::entity::prelude::*;

    #[derive(Clone, Debug, PartialEq, DeriveEntityModel, ChangeCapture)]
    #[sea_orm(table_name = "document")]
    #[hare(capture(app = "shop", envelope = "cloudevents"))]
    pub struct Model {
        #[sea_orm(primary_key, auto_increment = false)]
        pub name: String,
        #[sea_orm(primary_key, auto_increment = false)]
        pub number: i32,
        #[sea_orm(column_type = "Text")]
        #[hare(json_with = super::parsed)]
        pub body: String,
    }

    #[derive(Copy, Clone, Debug, EnumIter, DeriveRelation)]
    pub enum Relation {}
}

fn parsed(body: &str) -> Json {
    (0..body.len()).fold(json!(1), |inner, _| json!([inner]))
}

#[on_backends(postgres, mariadb, sqlite, matrix(mysql))]
async fn the_envelope_is_the_data_of_a_cloud_event(t: Shop) {
    let row = new_widget!(by_attribute).insert(&t.db).await.unwrap();
    let event = t.event().await;
    let time = event.payload["time"].as_str().unwrap();
    assert!(time.ends_with("+00:00") && time.contains('T'), "{time}");
    assert_eq!(
        event.text,
        format!(
            concat!(
                r#"{{"specversion":"1.0","id":"{ID}","source":"/shop/Widget","#,
                r#""type":"shop.widget.inserted","subject":"{id}","time":"{time}","#,
                r#""datacontenttype":"application/json","data":{{"#,
                r#""model":"shop.Widget","operation":"insert","pk":{id},"changed":null,"#,
                r#""occurred_at":"{time}","actor":17}}}}"#,
            ),
            ID = ID,
            time = time,
            id = row.id,
        )
    );

    new_widget!(by_profile).insert(&t.db).await.unwrap();
    let stored = t.outbox().await.remove(0);
    let event = t.event().await;
    assert_eq!(
        (&event.payload["source"], &event.payload["id"]),
        (
            &json!("/the%20shop/ByProfile"),
            &json!(stored.id.to_string())
        )
    );
    assert_eq!(event.payload["data"]["after"]["name"], json!("nut"));
}

#[on_every_backend]
async fn a_composite_key_is_the_subject_and_excessive_nesting_is_refused(t: Shop) {
    t.create_table(document::Entity).await;
    let new = |depth| document::ActiveModel {
        name: Set("a".to_owned()),
        number: Set(2),
        body: Set("x".repeat(depth)),
    };
    let error = new(125).insert(&t.db).await.unwrap_err();
    assert!(
        matches!(
            Error::find(&error),
            Some(Error::Validation { what, .. }) if what == "the CloudEvent"
        ),
        "{error:?}"
    );
    new(124).insert(&t.db).await.unwrap();
    let event = t.event().await;
    assert_eq!(
        (&event.payload["subject"], &event.payload["data"]["pk"]),
        (&json!("a:2"), &json!({"name": "a", "number": 2}))
    );
}

/// Declares an entity that has a text key, and a control character in its topic.
macro_rules! tag {
    ($module:ident, $strategy:tt) => {
        mod $module {
            use hare_seaorm::ChangeCapture;
            use sea_orm::entity::prelude::*;

            #[derive(Clone, Debug, PartialEq, Eq, DeriveEntityModel, ChangeCapture)]
            #[sea_orm(table_name = "cloud_tag")]
            #[hare(capture(app = "shop", envelope = "cloudevents", strategy = $strategy))]
            #[hare(capture(topic = "täg\u{85}.{operation}"))]
            pub struct Model {
                #[sea_orm(primary_key, auto_increment = false)]
                pub name: String,
            }

            #[derive(Copy, Clone, Debug, EnumIter, DeriveRelation)]
            pub enum Relation {}
        }
    };
}
tag!(cloud_tag, "auto");
tag!(portable_cloud_tag, "portable");

/// PostgreSQL builds the CloudEvent of `cloud_tag` in SQL. The forbidden characters are listed in
/// <https://github.com/cloudevents/spec/blob/v1.0.2/cloudevents/spec.md#type-system>.
#[on_backends(postgres, sqlite)]
async fn attributes_have_no_character_that_cloud_events_forbids(t: Shop) {
    t.create_table(cloud_tag::Entity).await;
    let forbidden = "\u{1}\n\u{1f}\u{7f}\u{80}\u{9f}\u{fdd0}\u{fdef}\u{fffe}\u{1ffff}\u{10fffe}";
    let allowed = " ~%\u{a0}ß\u{fdcf}\u{fdf0}\u{fffd}\u{1effe}\u{10fffd}";
    for character in forbidden.chars().chain(allowed.chars()) {
        let names = [format!("a{character}"), format!("{character}p1")];
        let row = cloud_tag::ActiveModel {
            name: Set(names[0].clone()),
        };
        row.insert(&t.db).await.unwrap();
        let row = portable_cloud_tag::ActiveModel {
            name: Set(names[1].clone()),
        };
        row.insert(&t.db).await.unwrap();
        let events = t.take_events().await;
        assert_eq!(events.len(), 2);
        for (event, name) in events.iter().zip(names) {
            let subject = allowed.contains(character).then(|| json!(name));
            assert_eq!(event.payload.get("subject"), subject.as_ref(), "{name:?}");
            assert_eq!(event.payload["data"]["pk"], json!(name));
            assert_eq!(event.payload["type"], json!("täg%C2%85.inserted"));
            assert_eq!(event.topic, "täg\u{85}.inserted");
        }
    }
}
