//! Parses the topic and ordering key templates of a capture profile.
//!
//! The derive itself parses the templates in attributes, but it cannot see the constants of a
//! profile. A profile's templates are therefore validated by `const fn`s at compile time, and split
//! into pieces at run time.

use crate::capture::data::options::Piece;

/// The kind of a template, which determines the placeholders that it may contain.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum TemplateKind {
    Topic,
    OrderingKey,
}

/// Panics if `template` is not a valid topic template. In a const context, this is a compile error.
pub const fn check_topic(template: &'static str) {
    check(template, TemplateKind::Topic);
}

/// Panics if an entity with `#[hare(tenant)]` would get topics without it from a profile that is
/// not meant for tenants. `tenant` is that profile's `TENANT`.
pub const fn check_tenant_topic(mut template: &'static str, tenant: Option<&str>) {
    while tenant.is_none()
        && !matches!(
            take_piece(&mut template, TemplateKind::Topic),
            Ok(Piece::Tenant)
        )
    {
        assert!(
            !template.is_empty(),
            "the profile's `TOPIC` lacks `{{tenant}}`; add it, or set `topic` on this entity"
        );
    }
}

/// Panics if `template` is an invalid ordering key template. In a const context, this is a compile
/// error. `None`, which means unordered, is valid.
pub const fn check_ordering_key(template: Option<&'static str>) {
    if let Some(template) = template {
        check(template, TemplateKind::OrderingKey);
    }
}

/// Panics if `template` is empty, or has an unknown placeholder or an unmatched brace.
const fn check(template: &'static str, kind: TemplateKind) {
    if template.is_empty() {
        match kind {
            TemplateKind::Topic => panic!("the profile's `TOPIC` must not be empty"),
            TemplateKind::OrderingKey => {
                panic!(
                    "the profile's `ORDERING_KEY` must not be empty; use `None` for unordered events"
                )
            }
        }
    }
    let mut rest = template;
    while !rest.is_empty() {
        if let Err(message) = take_piece(&mut rest, kind) {
            panic!("{}", message);
        }
    }
}

/// Splits a topic template that has passed [`check_topic`] into pieces.
pub fn topic_pieces(template: &'static str) -> Vec<Piece> {
    pieces(template, TemplateKind::Topic)
}

/// Splits an ordering key template that has passed [`check_ordering_key`] into pieces.
pub fn ordering_key_pieces(template: &'static str) -> Vec<Piece> {
    pieces(template, TemplateKind::OrderingKey)
}

/// Splits a template into pieces. An invalid piece would be skipped, but none can occur: the
/// template has already passed [`check`] at compile time.
fn pieces(template: &'static str, kind: TemplateKind) -> Vec<Piece> {
    let mut pieces = Vec::new();
    let mut rest = template;
    while !rest.is_empty() {
        if let Ok(piece) = take_piece(&mut rest, kind) {
            pieces.push(piece);
        }
    }
    pieces
}

/// Removes the first piece from `rest`, which must not be empty, and returns it.
///
/// If the piece is invalid, returns an error message for the user. The piece is removed from `rest`
/// in that case too.
const fn take_piece(rest: &mut &'static str, kind: TemplateKind) -> Result<Piece, &'static str> {
    let (piece, after) = rest.split_at(first_piece_len(rest.as_bytes()));
    *rest = after;
    match piece.as_bytes() {
        b"{{" => Ok(Piece::Text("{")),
        b"}}" => Ok(Piece::Text("}")),
        b"{app}" => Ok(Piece::App),
        b"{model}" => Ok(Piece::Model),
        b"{table}" => Ok(Piece::Table),
        b"{tenant}" if matches!(kind, TemplateKind::Topic) => Ok(Piece::Tenant),
        b"{operation}" if matches!(kind, TemplateKind::Topic) => Ok(Piece::Operation),
        b"{label}" if matches!(kind, TemplateKind::OrderingKey) => Ok(Piece::Label),
        b"{pk}" if matches!(kind, TemplateKind::OrderingKey) => Ok(Piece::PrimaryKey),
        [b'{', .., b'}'] => Err(match kind {
            TemplateKind::Topic => {
                "the profile's `TOPIC` has an unknown placeholder; expected one of `{app}`, `{model}`, \
                 `{table}`, `{tenant}`, `{operation}`"
            }
            TemplateKind::OrderingKey => {
                "the profile's `ORDERING_KEY` has an unknown placeholder; expected one of `{label}`, \
                 `{pk}`, `{app}`, `{model}`, `{table}`; to use a column, set `ordering_key` in the \
                 entity's `#[hare(capture(...))]`"
            }
        }),
        [b'{', ..] => Err(match kind {
            TemplateKind::Topic => {
                "the profile's `TOPIC` has an unmatched `{`; write `{{` for a literal brace"
            }
            TemplateKind::OrderingKey => {
                "the profile's `ORDERING_KEY` has an unmatched `{`; write `{{` for a literal brace"
            }
        }),
        [b'}', ..] => Err(match kind {
            TemplateKind::Topic => {
                "the profile's `TOPIC` has an unmatched `}`; write `}}` for a literal brace"
            }
            TemplateKind::OrderingKey => {
                "the profile's `ORDERING_KEY` has an unmatched `}`; write `}}` for a literal brace"
            }
        }),
        _ => Ok(Piece::Text(piece)),
    }
}

/// Returns the length in bytes of the first piece of a non-empty template.
///
/// A doubled brace (`{{`) is one piece, and so is a placeholder (`{app}`). Any other piece is
/// literal text or starts with an unmatched brace. It ends before the next brace, or at the end of
/// the template.
const fn first_piece_len(bytes: &[u8]) -> usize {
    let mut end = 1;
    while end < bytes.len() && !matches!(bytes[end], b'{' | b'}') {
        end += 1;
    }
    match bytes {
        [b'{', b'{', ..] | [b'}', b'}', ..] => 2,
        [b'{', ..] if end < bytes.len() && bytes[end] == b'}' => end + 1,
        _ => end,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const _: () = check_topic("{app}.{{é}}.{model}{table}/{operation}");
    const _: () = check_ordering_key(Some("{label}:{pk}"));
    const _: () = check_ordering_key(None);

    #[test]
    fn templates_are_split_into_placeholders_and_text() {
        assert_eq!(
            topic_pieces("{app}.{{é}}.{operation}!"),
            [
                Piece::App,
                Piece::Text("."),
                Piece::Text("{"),
                Piece::Text("é"),
                Piece::Text("}"),
                Piece::Text("."),
                Piece::Operation,
                Piece::Text("!")
            ]
        );
        assert_eq!(
            ordering_key_pieces("{label}|{pk}|{table}"),
            [
                Piece::Label,
                Piece::Text("|"),
                Piece::PrimaryKey,
                Piece::Text("|"),
                Piece::Table
            ]
        );
    }

    #[test]
    fn invalid_templates_are_rejected() {
        for (template, kind) in [
            ("{nope}", TemplateKind::Topic),
            ("{0}", TemplateKind::Topic),
            ("{", TemplateKind::Topic),
            ("}", TemplateKind::Topic),
            ("{a{app}", TemplateKind::Topic),
            ("{pk}", TemplateKind::Topic),
            ("{operation}", TemplateKind::OrderingKey),
            ("{order_id}", TemplateKind::OrderingKey),
            ("{}", TemplateKind::OrderingKey),
        ] {
            let mut rest = template;
            assert!(take_piece(&mut rest, kind).is_err(), "{template}");
            assert!(
                std::panic::catch_unwind(|| check(template, kind)).is_err(),
                "{template}"
            );
        }
        assert!(std::panic::catch_unwind(|| check_topic("")).is_err());
    }
}
