mod unusable_fields {
    use hare_seaorm::ChangeCapture;
    use sea_orm::entity::prelude::*;

    #[sea_orm::model]
    #[derive(Clone, Debug, PartialEq, DeriveEntityModel, ChangeCapture)]
    #[sea_orm(table_name = "line")]
    #[hare(capture(ordering_key = "{parnt_id}:{email}:{cached}:{parent}"))]
    pub struct Model {
        #[sea_orm(primary_key)]
        pub id: i32,
        pub parent_id: i32,
        #[hare(sensitive)]
        pub email: String,
        #[sea_orm(ignore)]
        pub cached: i32,
        #[sea_orm(belongs_to, from = "parent_id", to = "id")]
        pub parent: HasOne<super::no_column::Entity>,
    }
}

mod no_column {
    use hare_seaorm::ChangeCapture;
    use sea_orm::entity::prelude::*;

    #[sea_orm::model]
    #[derive(Clone, Debug, PartialEq, DeriveEntityModel, ChangeCapture)]
    #[sea_orm(table_name = "order")]
    #[hare(capture(ordering_key = "{model}:{pk}"))]
    pub struct Model {
        #[sea_orm(primary_key)]
        pub id: i32,
        // The built-in placeholder takes precedence.
        pub model: i32,
    }
}

fn main() {}
