use hare_seaorm::capture::{CaptureProfile, Entities, ProfileColumn};

mod default_options {
    use hare_seaorm::ChangeCapture;
    use sea_orm::entity::prelude::*;

    #[sea_orm::model]
    #[derive(Clone, Debug, PartialEq, DeriveEntityModel, ChangeCapture)]
    #[sea_orm(table_name = "account")]
    pub struct Model {
        #[sea_orm(primary_key)]
        pub id: i32,
        pub password_hash: String,
        pub needs_password: Option<bool>,
        pub lease_token: Uuid,
        #[sea_orm(column_name = "access_token")]
        pub lock_token: Uuid,
    }
}

macro_rules! account {
    ($module:ident, $($capture:tt)*) => {
        pub mod $module {
            use sea_orm::entity::prelude::*;

            #[derive(Clone, Debug, PartialEq, DeriveEntityModel, hare_seaorm::ChangeCapture)]
            #[sea_orm(table_name = "account")]
            #[hare(capture($($capture)*))]
            pub struct Model {
                #[sea_orm(primary_key)]
                pub id: i32,
                pub api_key: String,
                #[hare(sensitive)]
                pub email: String,
            }

            #[derive(Copy, Clone, Debug, EnumIter, DeriveRelation)]
            pub enum Relation {}
        }
    };
}

// These do not compile.
account!(unlisted, profile = super::Shop, operations());
account!(marked_field, fields(id, email));
account!(listed_field, profile = super::Shop, fields(id, api_key));
account!(ordered, payload = "keys", ordering_key = "{api_key}");

// These do.
account!(hidden, profile = super::Shop);
account!(published, profile = super::Shop);
account!(left_out, profile = super::Shop);

pub struct Shop;

impl CaptureProfile for Shop {
    type Outbox = hare_seaorm::outbox::Entity;
    type Functions = ();
    const ENTITIES: Entities = Entities::Except(&[left_out::Entity.listed()]);
    const SENSITIVE: &[ProfileColumn] = &[
        hidden::Column::ApiKey.listed(),
        listed_field::Column::ApiKey.listed(),
    ];
    const NOT_SENSITIVE: &[ProfileColumn] = &[published::Column::ApiKey.listed()];
}

fn main() {}
