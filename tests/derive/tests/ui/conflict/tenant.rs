mod twice {
    use sea_orm::entity::prelude::*;

    #[derive(Clone, Debug, PartialEq, DeriveEntityModel, hare_seaorm::ChangeCapture)]
    #[sea_orm(table_name = "twice")]
    #[hare(capture(app = "shop"))]
    pub struct Model {
        #[sea_orm(primary_key)]
        pub id: i32,
        #[hare(tenant, sensitive)]
        pub owner: String,
        #[hare(tenant)]
        pub company_id: i32,
    }

    #[derive(Copy, Clone, Debug, EnumIter, DeriveRelation)]
    pub enum Relation {}
}

mod unmarked {
    use sea_orm::entity::prelude::*;

    #[derive(Clone, Debug, PartialEq, DeriveEntityModel, hare_seaorm::ChangeCapture)]
    #[sea_orm(table_name = "unmarked")]
    #[hare(capture(app = "shop", topic = "{app}.{tenant}.{operation}"))]
    pub struct Model {
        #[sea_orm(primary_key)]
        pub id: i32,
        pub tenant_id: i32,
    }

    #[derive(Copy, Clone, Debug, EnumIter, DeriveRelation)]
    pub enum Relation {}
}

mod outbox {
    #[hare_seaorm::outbox_event(table_name = "shop_outbox")]
    pub struct Model {
        #[hare(tenant)]
        pub tenant_id: i32,
        #[hare(tenant)]
        pub company_id: i32,
    }
}

pub struct Flat;

impl hare_seaorm::capture::CaptureProfile for Flat {
    type Outbox = hare_seaorm::outbox::Entity;
    type Functions = ();
    const TOPIC: &'static str = "{app}.{model}.{operation}";
}

mod inheriting {
    use sea_orm::entity::prelude::*;

    #[derive(Clone, Debug, PartialEq, DeriveEntityModel, hare_seaorm::ChangeCapture)]
    #[sea_orm(table_name = "inheriting")]
    #[hare(capture(app = "shop", profile = super::Flat))]
    pub struct Model {
        #[sea_orm(primary_key)]
        pub id: i32,
        #[hare(tenant)]
        pub tenant_id: i32,
    }

    #[derive(Copy, Clone, Debug, EnumIter, DeriveRelation)]
    pub enum Relation {}
}

fn main() {}
