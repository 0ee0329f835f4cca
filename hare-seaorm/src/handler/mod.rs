//! Typed handlers: the functions that a subscription calls, and the decoding of their arguments.
//!
//! Pass a [`TypedHandler`] to [`Subscription::typed`](crate::Subscription::typed) or
//! [`Subscription::once`](crate::Subscription::once). Its last argument is a [`HandlerInput`], such
//! as an [`EntityChange`] or a [`ReceivedEvent`]. To handle typed changes in a direct relay or a
//! router, use [`ChangeDelivery`].

pub(crate) mod batch_delivery;
pub(crate) mod change_delivery;
pub(crate) mod change_filter;
mod compare;
mod conditions;
pub(crate) mod custom_event;
pub(crate) mod dead_letters;
mod decode;
mod decoded_change;
pub(crate) mod delivery;
pub(crate) mod entity_change;
pub(crate) mod failed_event;
pub(crate) mod function;
pub(crate) mod label;
mod missing_fields;
pub(crate) mod partial_change;
mod previous_key;
mod received_change;
pub(crate) mod subscription_inbox;
mod upcast;

pub use change_delivery::{ChangeDelivery, ChangeHandler};
pub use custom_event::ReceivedEvent;
pub use entity_change::EntityChange;
pub use failed_event::FailedEvent;
pub use function::{HandlerInput, HandlerResult, TypedHandler};
pub use partial_change::PartialChange;
