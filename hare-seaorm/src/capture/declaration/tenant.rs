//! Fits an entity's topic template to its tenant, and checks that its events identify the tenant.

use sea_orm::sea_query::ArrayType;

use crate::capture::data::{AnyEntity, Code, Piece};
use crate::event::tenant::is_separator;

/// Removes `{tenant}` from `template`, with the separator after it, or else the one before it.
pub(crate) fn without_tenant(template: &[Piece]) -> Vec<Piece> {
    let mut pieces = template.to_vec();
    while let Some(index) = pieces.iter().position(|piece| *piece == Piece::Tenant) {
        pieces.remove(index);
        match pieces.split_at_mut(index) {
            (_, [Piece::Text(next), ..]) => *next = next.strip_prefix(is_separator).unwrap_or(next),
            ([.., Piece::Text(last)], []) => {
                *last = last.strip_suffix(is_separator).unwrap_or(last)
            }
            _ => {}
        }
    }
    pieces
}

/// Returns the reason why the tenant of `entity` cannot be used, if there is one.
pub(super) fn problem(entity: &AnyEntity) -> Option<String> {
    let tenant = entity.tenant()?;
    let is_recorded = entity.has_tenant_topics()
        || entity.code == Code::Sink
        || tenant.is_key
        || (entity.has_images()
            && entity.image_indexes.contains(&tenant.index)
            && tenant.json_with.is_none());
    let has_other_type = |(name, kind): &(&str, ArrayType)| {
        let mut copies = entity.outbox_columns();
        copies.any(|(target, source)| target.name == *name && source.index == tenant.index)
            && tenant.kind.as_ref().is_some_and(|own| own.element != *kind)
    };
    let reason = if tenant.is_ignored {
        "it is ignored; remove it from `ignore`"
    } else if !is_separated(&entity.topic) {
        "two tenants could get the same topic; use `{tenant}` once, and separate it from the other \
         placeholders with a character such as `.`"
    } else if !is_recorded {
        "its events would not record it; add `{tenant}` to the topic, or the field to the payload"
    } else if entity.outbox.tenant.as_ref().is_some_and(has_other_type) {
        "the outbox's tenant has another type; give both fields the same one"
    } else {
        return None;
    };
    let (field, table) = (tenant.field, &entity.table.table);
    Some(format!(
        "cannot use `{field}` of the table `{table}` as the tenant: {reason}"
    ))
}

/// Returns true if a topic of `template` shows where its tenant starts and ends.
fn is_separated(template: &[Piece]) -> bool {
    fn has_boundary<'a>(mut outwards: impl Iterator<Item = &'a Piece>) -> bool {
        let end =
            outwards.find(|it| !matches!(it, Piece::Text(text) if !text.contains(is_separator)));
        matches!(end, None | Some(Piece::Text(_)))
    }
    match Vec::from_iter(template.split(|piece| *piece == Piece::Tenant))[..] {
        [before, after] => has_boundary(before.iter().rev()) && has_boundary(after.iter()),
        ref parts => parts.len() == 1,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::capture::declaration::template::topic_pieces;

    #[test]
    fn an_entity_without_a_tenant_omits_the_placeholder_and_one_separator() {
        for (template, expected) in [
            ("{app}.{tenant}.{operation}", "{app}.{operation}"),
            ("{tenant}/{model}", "{model}"),
            ("{model}/{tenant}", "{model}"),
            ("{model}.{operation}", "{model}.{operation}"),
        ] {
            let mut pieces = without_tenant(&topic_pieces(template));
            pieces.retain(|piece| *piece != Piece::Text(""));
            assert_eq!(pieces, topic_pieces(expected));
        }
    }

    #[test]
    fn a_tenant_must_be_separated_from_other_placeholders() {
        for (template, expected) in [
            ("{tenant}", true),
            ("{app}.org-{tenant}_x/{model}", true),
            ("org-{tenant}.{model}", true),
            ("{model}_{operation}", true),
            ("{model}_{tenant}", false),
            ("{tenant}{model}", false),
            ("{tenant}-{operation}", false),
            ("{tenant}.{model}.{tenant}", false),
        ] {
            assert_eq!(
                is_separated(&topic_pieces(template)),
                expected,
                "{template}"
            );
        }
    }
}
