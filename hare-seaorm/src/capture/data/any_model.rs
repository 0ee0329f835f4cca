//! A model whose entity type is erased.

use std::any::Any;

use sea_orm::EntityTrait;

/// The model of any entity. [`EntityModel`] is the only implementation.
pub(crate) trait AnyModel: Any + Send {
    fn clone_box(&self) -> Box<dyn AnyModel>;
}

impl Clone for Box<dyn AnyModel> {
    fn clone(&self) -> Self {
        self.clone_box()
    }
}

/// Wraps a model of the entity `E`, so that it can be used as an [`AnyModel`].
pub(crate) struct EntityModel<E: EntityTrait>(pub(crate) E::Model);

impl<E: EntityTrait> AnyModel for EntityModel<E> {
    fn clone_box(&self) -> Box<dyn AnyModel> {
        Box::new(Self(self.0.clone()))
    }
}

impl<E: EntityTrait> EntityModel<E> {
    /// Returns the typed model. Panics if `model` belongs to an entity other than `E`.
    pub(crate) fn downcast(model: Box<dyn AnyModel>) -> E::Model {
        let model: Box<dyn Any> = model;
        expect_downcast(model.downcast::<Self>().ok()).0
    }

    /// Borrows the typed model. Panics if `model` belongs to an entity other than `E`.
    pub(crate) fn downcast_ref(model: &dyn AnyModel) -> &E::Model {
        let model: &dyn Any = model;
        &expect_downcast(model.downcast_ref::<Self>()).0
    }

    /// Mutably borrows the typed model. Panics if `model` belongs to an entity other than `E`.
    pub(crate) fn downcast_mut(model: &mut dyn AnyModel) -> &mut E::Model {
        let model: &mut dyn Any = model;
        &mut expect_downcast(model.downcast_mut::<Self>()).0
    }
}

/// Unwraps the result of downcasting a model or a change.
///
/// Panics if `result` is `None`. That would be a bug in the library, which passes each model and
/// change only to the code of the entity that it came from.
pub(crate) fn expect_downcast<T>(result: Option<T>) -> T {
    result.unwrap_or_else(|| {
        unreachable!("an entity received a model or change of a different entity")
    })
}
