//! Parses topic and ordering key templates, such as `"{app}.{model}.{operation}"`.

use std::fmt;

use crate::diagnostics::{quoted_list, suggest};
use crate::keys::{VariantTable, find_variant};

/// The maximum number of characters in a template's literal text. This is the size of the outbox's
/// `topic` and `ordering_key` columns.
const MAX_LITERAL_CHARS: usize = 255;

/// The value that a template produces. Each kind has its own set of placeholders.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum TemplateKind {
    Topic,
    OrderingKey,
}

impl TemplateKind {
    /// Returns the allowed placeholders, each with its variant of `hare-seaorm`'s `Piece`.
    fn placeholders(self) -> VariantTable {
        match self {
            Self::Topic => &[
                ("app", "App"),
                ("model", "Model"),
                ("table", "Table"),
                ("tenant", "Tenant"),
                ("operation", "Operation"),
            ],
            Self::OrderingKey => &[
                ("label", "Label"),
                ("pk", "PrimaryKey"),
                ("app", "App"),
                ("model", "Model"),
                ("table", "Table"),
            ],
        }
    }

    fn other(self) -> Self {
        match self {
            Self::Topic => Self::OrderingKey,
            Self::OrderingKey => Self::Topic,
        }
    }
}

/// Formats the kind with its article, for error messages.
impl fmt::Display for TemplateKind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Topic => "a topic",
            Self::OrderingKey => "an ordering key",
        })
    }
}

/// One segment of a template.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Piece {
    /// Literal text, with `{{` and `}}` already unescaped.
    Text(String),
    /// A placeholder. Holds the name of the matching variant of `hare-seaorm`'s `Piece`, such as
    /// `"PrimaryKey"` for `{pk}`.
    Placeholder(&'static str),
    /// Any other placeholder of an ordering key, which must name one of the entity's columns.
    Column(String),
}

/// A parsed and validated template.
pub(crate) type Template = Vec<Piece>;

/// Splits `template` into literal text and placeholders. The caller checks each [`Piece::Column`].
///
/// # Errors
/// Returns one message per problem: an unmatched brace, an invalid placeholder, an empty template,
/// or literal text that exceeds [`MAX_LITERAL_CHARS`].
pub(crate) fn parse(template: &str, kind: TemplateKind) -> Result<Template, Vec<String>> {
    let mut pieces = Vec::new();
    let mut errors = Vec::new();
    // The literal text since the last placeholder.
    let mut literal = String::new();
    let mut total_literal_chars = 0;
    let unmatched_brace = |brace: char| {
        format!("unmatched `{brace}` in {kind} template; use `{brace}{brace}` for a literal brace")
    };
    let mut chars = template.chars().peekable();

    while let Some(ch) = chars.next() {
        match ch {
            // A doubled brace is an escape. The match guard consumes the second brace.
            '{' | '}' if chars.next_if_eq(&ch).is_some() => literal.push(ch),
            '{' => {
                let is_not_brace = |next: &char| !matches!(next, '{' | '}');
                let name: String = std::iter::from_fn(|| chars.next_if(is_not_brace)).collect();
                if chars.next_if_eq(&'}').is_none() {
                    errors.push(unmatched_brace('{'));
                } else if let Some(piece) = placeholder(&name, kind) {
                    total_literal_chars += literal.chars().count();
                    if !literal.is_empty() {
                        pieces.push(Piece::Text(std::mem::take(&mut literal)));
                    }
                    pieces.push(piece);
                } else {
                    errors.push(invalid_placeholder_message(&name, kind, &[]));
                }
            }
            '}' => errors.push(unmatched_brace('}')),
            _ => literal.push(ch),
        }
    }
    total_literal_chars += literal.chars().count();
    if !literal.is_empty() {
        pieces.push(Piece::Text(literal));
    }

    if template.is_empty() {
        let hint = match kind {
            TemplateKind::Topic => "",
            TemplateKind::OrderingKey => "; use `unordered` for events without one",
        };
        errors.push(format!("{kind} cannot be empty{hint}"));
    }
    if total_literal_chars > MAX_LITERAL_CHARS {
        errors.push(format!(
            "{kind} is limited to {MAX_LITERAL_CHARS} characters, but the literal text of this \
             template has {total_literal_chars}"
        ));
    }
    if errors.is_empty() {
        Ok(pieces)
    } else {
        Err(errors)
    }
}

/// Returns the piece for `{name}`. A built-in placeholder takes precedence over a column.
fn placeholder(name: &str, kind: TemplateKind) -> Option<Piece> {
    match find_variant(name, kind.placeholders()) {
        Some(variant) => Some(Piece::Placeholder(variant)),
        None => (kind == TemplateKind::OrderingKey).then(|| Piece::Column(name.to_owned())),
    }
}

/// Returns the error message for a placeholder that a `kind` template does not allow. `columns` are
/// the field names that it allows in addition to the built-in placeholders.
///
/// If the placeholder belongs to the other kind of template, the message says so. For an unknown
/// placeholder, it suggests a similar name or lists the allowed ones.
pub(crate) fn invalid_placeholder_message(
    name: &str,
    kind: TemplateKind,
    columns: &[&str],
) -> String {
    let mut known: Vec<&str> = kind.placeholders().iter().map(|(name, _)| *name).collect();
    known.extend_from_slice(columns);
    let placeholders: Vec<_> = known.iter().map(|name| format!("{{{name}}}")).collect();
    let expected = format!("expected one of {}", quoted_list(&placeholders));
    let other = kind.other();
    if find_variant(name, other.placeholders()).is_some() {
        return format!("`{{{name}}}` can only be used in {other} template; {expected}");
    }
    let hint = suggest(name, &known).map_or(expected, |it| format!("did you mean `{{{it}}}`?"));
    format!("unknown placeholder `{{{name}}}` in {kind} template; {hint}")
}

#[cfg(test)]
mod tests {
    use super::*;

    fn text(text: &str) -> Piece {
        Piece::Text(text.to_owned())
    }

    /// Asserts that parsing fails with exactly one error, and returns its message.
    fn only_error(template: &str, kind: TemplateKind) -> String {
        let errors = parse(template, kind).expect_err("an error");
        assert_eq!(errors.len(), 1, "{errors:?}");
        errors.into_iter().next().unwrap_or_default()
    }

    #[test]
    fn placeholders_and_text_alternate() {
        assert_eq!(
            parse("{app}.{model}-{table}.{operation}!", TemplateKind::Topic),
            Ok(vec![
                Piece::Placeholder("App"),
                text("."),
                Piece::Placeholder("Model"),
                text("-"),
                Piece::Placeholder("Table"),
                text("."),
                Piece::Placeholder("Operation"),
                text("!"),
            ])
        );
        assert_eq!(
            parse("{label}:{pk}{order_id}", TemplateKind::OrderingKey),
            Ok(vec![
                Piece::Placeholder("Label"),
                text(":"),
                Piece::Placeholder("PrimaryKey"),
                Piece::Column("order_id".to_owned())
            ])
        );
    }

    #[test]
    fn plain_text_is_a_template() {
        assert_eq!(parse("loans", TemplateKind::Topic), Ok(vec![text("loans")]));
    }

    #[test]
    fn doubled_braces_are_literal() {
        assert_eq!(
            parse("{{{app}}}", TemplateKind::Topic),
            Ok(vec![text("{"), Piece::Placeholder("App"), text("}")])
        );
        assert_eq!(
            parse("{{app}}", TemplateKind::Topic),
            Ok(vec![text("{app}")])
        );
    }

    #[test]
    fn a_placeholder_of_the_other_kind_is_rejected() {
        assert!(only_error("{pk}", TemplateKind::Topic).starts_with(
            "`{pk}` can only be used in an ordering key template; expected one of `{app}`"
        ));
        assert!(
            invalid_placeholder_message("operation", TemplateKind::OrderingKey, &[])
                .starts_with("`{operation}` can only be used in a topic template")
        );
    }

    #[test]
    fn an_unknown_placeholder_is_rejected_with_a_suggestion() {
        assert_eq!(
            only_error("{modle}", TemplateKind::Topic),
            "unknown placeholder `{modle}` in a topic template; did you mean `{model}`?"
        );
        for unknown in ["{nope}", "{0}", "{}", "{ app }", "{App}"] {
            let expected = format!("unknown placeholder `{unknown}` in a topic template");
            assert!(
                only_error(unknown, TemplateKind::Topic).starts_with(&expected),
                "{unknown}"
            );
        }
    }

    #[test]
    fn an_unmatched_brace_is_rejected() {
        assert!(only_error("{", TemplateKind::Topic).starts_with("unmatched `{`"));
        assert!(only_error("loan {app", TemplateKind::Topic).starts_with("unmatched `{`"));
        assert!(only_error("}", TemplateKind::Topic).starts_with("unmatched `}`"));
        assert!(only_error("{app}}", TemplateKind::Topic).starts_with("unmatched `}`"));
        assert!(only_error("{a{app}", TemplateKind::Topic).starts_with("unmatched `{`"));
    }

    #[test]
    fn an_empty_template_is_rejected() {
        assert_eq!(
            only_error("", TemplateKind::Topic),
            "a topic cannot be empty"
        );
        assert!(
            only_error("", TemplateKind::OrderingKey)
                .ends_with("use `unordered` for events without one")
        );
    }

    #[test]
    fn plain_text_is_measured_in_characters() {
        assert!(parse(&"é".repeat(255), TemplateKind::Topic).is_ok());
        assert!(
            only_error(&"é".repeat(256), TemplateKind::Topic)
                .ends_with("the literal text of this template has 256")
        );
        let around_placeholder = format!("{}{{app}}{}", "a".repeat(200), "b".repeat(56));
        assert!(only_error(&around_placeholder, TemplateKind::Topic).contains("256"));
    }

    #[test]
    fn all_errors_are_reported_at_once() {
        let errors = parse("{nope}.{pk}.{", TemplateKind::Topic).expect_err("errors");
        assert_eq!(errors.len(), 3);
    }
}
