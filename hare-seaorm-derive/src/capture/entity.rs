//! The result of checking a `#[derive(ChangeCapture)]` input.

use std::path::PathBuf;

use proc_macro2::TokenStream;
use syn::{LitStr, Visibility};

use super::columns::Column;
use super::outbox_columns::CopiedColumn;
use crate::attributes::StructAttributes;

/// Everything that code generation needs to know about an entity.
///
/// Invalid options have already been reported, and replaced with their defaults.
#[derive(Debug)]
pub(super) struct CheckedEntity<'a> {
    /// The visibility of the model struct, which the generated methods share.
    pub(super) vis: &'a Visibility,
    /// The path of `hare_seaorm::__private`.
    pub(super) private: TokenStream,
    /// The path of its re-export of SeaORM.
    pub(super) sea_orm: TokenStream,
    /// Whether the entity uses `#[sea_orm::model]`, and so has a `ModelEx` and an `ActiveModelEx`.
    pub(super) has_model_ex: bool,
    /// All columns of the table, in declaration order.
    pub(super) stored_columns: Vec<Column>,
    /// The former field names that only SeaORM's `renamed_from` implies.
    pub(super) implied_fields: Vec<LitStr>,
    /// The columns whose values events contain, in output order.
    pub(super) selected_columns: Vec<Column>,
    /// The columns that `skip_unchanged` compares, if the entity or its profile sets that option.
    pub(super) compared_columns: Vec<Column>,
    /// The entries of `ignore(...)`. The library removes them from `compared_columns`.
    pub(super) ignored_columns: Vec<Column>,
    /// The entries of `outbox_columns(...)`.
    pub(super) copied_columns: Vec<CopiedColumn>,
    /// The columns that `ordering_key` names.
    pub(super) ordering_columns: Vec<Column>,
    /// The entries of `not_sensitive(...)`.
    pub(super) not_sensitive: Vec<Column>,
    pub(super) app: ResolvedApp,
    pub(super) attributes: StructAttributes,
}

/// The entity's `app`, which is the first half of a label such as `library.Loan`.
#[derive(Debug)]
pub(super) struct ResolvedApp {
    /// An expression of type `&'static str`.
    pub(super) expression: TokenStream,
    /// A `bool` expression that is true if the app is the name of the package.
    pub(super) is_package_name: TokenStream,
    /// The `Cargo.toml` that was searched for a default, or `None` if no manifest was read.
    pub(super) manifest_path: Option<PathBuf>,
}
