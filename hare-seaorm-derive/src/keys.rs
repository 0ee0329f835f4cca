//! Parses the argument syntax that all of this crate's attributes share.
//!
//! An attribute holds a comma-separated list of *keys*. Each key has the form `name`,
//! `name = value` or `name(a, b)`.

use std::fmt::Display;

use darling::ast::NestedMeta;
use darling::error::Accumulator;
use darling::{Error, Result};
use proc_macro2::{Span, TokenStream};
use syn::punctuated::Punctuated;
use syn::spanned::Spanned;
use syn::{Attribute, Expr, Ident, Lit, LitStr, Meta, MetaList, Path, Token};

use crate::crate_path::CratePath;
use crate::diagnostics::{self, error};
use crate::occurrences::Occurrences;
use crate::syntax::ident_name;

/// One key of an attribute.
///
/// Each accessor expects one form of value. If the key has another form, the error message shows
/// the expected one. An `example` parameter supplies the sample value for that message.
pub(crate) struct Key {
    /// The key's name, without `r#`.
    pub(crate) name: String,
    /// The span of the name.
    pub(crate) span: Span,
    meta: Meta,
}

impl Key {
    /// Converts a list item to a key. Fails unless the item's name is a single identifier.
    fn new(item: NestedMeta) -> Result<Self> {
        match item {
            NestedMeta::Meta(meta) => {
                let (name, span) = (meta.path().get_ident().map(ident_name), meta.path().span());
                let name = name.ok_or_else(|| error(span, "expected an identifier"))?;
                Ok(Self { name, span, meta })
            }
            NestedMeta::Lit(it) => Err(error(it.span(), "expected an identifier, found a literal")),
            NestedMeta::NameValueInvalidExpr(pair) => Err(pair.error),
        }
    }

    /// Returns the error "`{name}` {problem}", located at the key's name.
    pub(crate) fn error(&self, problem: impl Display) -> Error {
        self.error_at(self.span, problem)
    }

    /// Like [`error`](Self::error), but located at `span`.
    fn error_at(&self, span: Span, problem: impl Display) -> Error {
        error(span, format!("`{}` {problem}", self.name))
    }

    /// Returns the error for a key whose name is not in `known`. `kind` is the noun for the key in
    /// the message, as in "unknown attribute".
    pub(crate) fn unknown_error(&self, kind: &str, known: &[&str]) -> Error {
        let message = diagnostics::unknown_name_message(&self.name, kind, known);
        error(self.span, message)
    }

    /// Returns true, and reports an error unless the key is a bare name. A malformed flag still
    /// counts, because its absence could cause further errors, such as a second impl of the hooks.
    pub(crate) fn flag(&self, errors: &mut Accumulator) -> bool {
        if !matches!(self.meta, Meta::Path(_)) {
            errors.push(self.error("does not take a value"));
        }
        true
    }

    /// Returns the Boolean in `name = false`, or true for a bare name.
    pub(crate) fn switch(&self) -> Result<bool> {
        if matches!(self.meta, Meta::Path(_)) {
            return Ok(true);
        }
        let value = self.value("false")?;
        if let Expr::Lit(literal) = value
            && let Lit::Bool(boolean) = &literal.lit
        {
            return Ok(boolean.value);
        }
        Err(self.error_at(value.span(), "expects `true` or `false`"))
    }

    /// Returns the expression in `name = value`.
    fn value(&self, example: &str) -> Result<&Expr> {
        let Meta::NameValue(pair) = &self.meta else {
            return Err(self.error(format!("requires a value: `{} = {example}`", self.name)));
        };
        let mut value = &pair.value;
        // Unwrap the invisible groups that `macro_rules!` puts around an argument such as
        // `$value:expr`.
        while let Expr::Group(group) = value {
            value = &group.expr;
        }
        Ok(value)
    }

    /// Returns the identifier in `name = other`, or the key's own name if it has no value.
    pub(crate) fn ident_or_name(&self, example: &str) -> Result<Ident> {
        let (path, span) = match &self.meta {
            Meta::Path(path) => (Some(path), self.span),
            Meta::List(_) | Meta::NameValue(_) => match self.value(example)? {
                Expr::Path(value) if value.qself.is_none() => (Some(&value.path), value.span()),
                other => (None, other.span()),
            },
        };
        path.and_then(Path::get_ident).cloned().ok_or_else(|| {
            let problem = format!("expects an unquoted name: `{} = {example}`", self.name);
            self.error_at(span, problem)
        })
    }

    /// Returns the key's name as written, including any `r#`.
    pub(crate) fn ident(&self) -> Option<&Ident> {
        self.meta.path().get_ident()
    }

    /// Returns the string literal in `name = "value"`.
    pub(crate) fn string(&self) -> Result<&LitStr> {
        let value = self.value("\"...\"")?;
        if let Expr::Lit(literal) = value
            && let Lit::Str(string) = &literal.lit
        {
            return Ok(string);
        }
        let problem = format!("expects a string literal: `{} = \"...\"`", self.name);
        Err(self.error_at(value.span(), problem))
    }

    /// Returns the string in `name = "value"`. Fails if it is empty or only whitespace.
    pub(crate) fn non_blank_string(&self) -> Result<String> {
        let string = self.string()?;
        if string.value().trim().is_empty() {
            return Err(self.error_at(string.span(), "cannot be empty"));
        }
        Ok(string.value())
    }

    /// Returns the unquoted path in `name = some::path`. Error messages show
    /// `path::to::{example_item}` as the sample value.
    pub(crate) fn path(&self, example_item: &str) -> Result<Path> {
        let example = format!("path::to::{example_item}");
        let problem = format!("expects an unquoted path: `{} = {example}`", self.name);
        match self.value(&example)? {
            Expr::Path(path) if path.qself.is_none() => Ok(path.path.clone()),
            other => Err(self.error_at(other.span(), problem)),
        }
    }

    /// Returns the path in `crate = "some::path"`. As in serde, the path is quoted.
    pub(crate) fn crate_path(&self) -> Result<CratePath> {
        let string = self.string()?;
        let path = string.parse_with(Path::parse_mod_style).map_err(|_| {
            let message = format!("`{}` is not a valid crate or module path", string.value());
            error(string.span(), message)
        });
        path.map(CratePath)
    }

    /// Looks up the string of `name = "value"` in `table`, and returns the enum variant's name.
    ///
    /// `kind` is the noun for the value in the error message, as in "unknown payload".
    pub(crate) fn variant(&self, kind: &str, table: VariantTable) -> Result<&'static str> {
        let string = self.string()?;
        find_variant(&string.value(), table).ok_or_else(|| {
            let known = table.iter().map(|(name, _)| *name).collect::<Vec<_>>();
            let message = diagnostics::unknown_name_message(&string.value(), kind, &known);
            error(string.span(), message)
        })
    }

    /// Returns the identifiers in `name(a, b)`. The list may be empty.
    pub(crate) fn idents(&self, example: &str) -> Result<Vec<Ident>> {
        let example = format!("`{}({example})`", self.name);
        let Meta::List(list) = &self.meta else {
            return Err(self.error(format!("expects a list: {example}")));
        };
        let expected = format!("expected an identifier, as in {example}");
        parse_list(list, |item| match &item {
            NestedMeta::Meta(Meta::Path(path)) if let Some(it) = path.get_ident() => Ok(it.clone()),
            _ => Err(error(item.span(), &expected)),
        })
    }

    /// Returns the string literals in `name("a", "b")`. Fails if the list is empty, or if a string
    /// is empty or only whitespace.
    pub(crate) fn strings(&self, example: &str) -> Result<Vec<LitStr>> {
        let example = format!("`{}({example})`", self.name);
        let Meta::List(list) = &self.meta else {
            return Err(self.error(format!("expects a list: {example}")));
        };
        let expected = format!("expected a string literal, as in {example}");
        let strings = parse_list(list, |item| match item {
            NestedMeta::Lit(Lit::Str(string)) if string.value().trim().is_empty() => {
                Err(self.error_at(string.span(), "cannot contain an empty name"))
            }
            NestedMeta::Lit(Lit::Str(string)) => Ok(string),
            other => Err(error(other.span(), &expected)),
        })?;
        if strings.is_empty() {
            return Err(self.error(format!("requires at least one name: {example}")));
        }
        Ok(strings)
    }

    /// Returns the keys inside `name(...)`. A bare `name` counts as an empty list.
    pub(crate) fn nested_keys(&self) -> Result<Vec<Self>> {
        match &self.meta {
            Meta::Path(_) => Ok(Vec::new()),
            Meta::List(list) => parse_list(list, Self::new),
            Meta::NameValue(pair) => Err(self.error_at(
                pair.value.span(),
                format!("expects a list: `{}(...)`", self.name),
            )),
        }
    }
}

/// Maps the names that users write to the variants of an enum in `hare-seaorm`. An entry looks like
/// `("before_and_after", "BeforeAndAfter")`.
pub(crate) type VariantTable = &'static [(&'static str, &'static str)];

/// Returns the variant that `table` maps `name` to, if any.
pub(crate) fn find_variant(name: &str, table: VariantTable) -> Option<&'static str> {
    let (_, variant) = table.iter().find(|(known, _)| *known == name)?;
    Some(variant)
}

/// Parses the arguments of an attribute macro, and calls `on_key` for each one.
///
/// An invalid argument does not stop the iteration. The returned error combines the errors of all
/// arguments in source order, followed by the errors for duplicate arguments.
pub(crate) fn for_each_argument(
    arguments: TokenStream,
    mut on_key: impl FnMut(&Key, &mut Accumulator) -> Result<()>,
) -> Result<()> {
    let items = NestedMeta::parse_meta_list(arguments)?;
    let mut errors = Error::accumulator();
    let mut seen = Occurrences::default();
    for item in items {
        if let Some(key) = errors.handle(Key::new(item)) {
            seen.add(&key.name, key.span);
            let result = on_key(&key, &mut errors);
            errors.handle(result);
        }
    }
    seen.report_duplicates(&mut errors);
    errors.finish()
}

/// Returns the top-level keys of every `#[hare(...)]` in `attributes`, in source order.
///
/// Malformed attributes and keys are reported to `errors` and skipped.
pub(crate) fn hare_keys(attributes: &[Attribute], errors: &mut Accumulator) -> Vec<Key> {
    let mut keys = Vec::new();
    for attribute in attributes {
        let path = attribute.path();
        if !path.is_ident("hare") {
            continue;
        }
        let items = match &attribute.meta {
            Meta::List(list) => parse_list(list, Ok),
            _ => Err(error(path.span(), "`hare` expects a list: `#[hare(...)]`")),
        };
        for item in errors.handle(items).unwrap_or_default() {
            keys.extend(errors.handle(Key::new(item)));
        }
    }
    keys
}

/// Parses a comma-separated list and applies `convert` to each item. The returned error combines
/// the errors of all items.
fn parse_list<T>(list: &MetaList, convert: impl Fn(NestedMeta) -> Result<T>) -> Result<Vec<T>> {
    // Use `parse_args_with`, because its error for a truncated list points at the closing
    // parenthesis. Parse before creating `errors`, which would panic if `?` dropped it unfinished.
    let items = list.parse_args_with(Punctuated::<NestedMeta, Token![,]>::parse_terminated)?;
    let mut errors = Error::accumulator();
    let values = items
        .into_iter()
        .filter_map(|item| errors.handle(convert(item)))
        .collect();
    errors.finish_with(values)
}
