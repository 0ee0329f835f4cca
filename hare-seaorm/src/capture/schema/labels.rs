//! Detects entities on different tables that have the same label, such as `library.Loan`.
//!
//! The events of such entities would have the same topics and ordering keys. Receivers could not
//! distinguish them, and a failing event of one entity would block events of the other.
//!
//! Entities may share a label if they are on the same table or write to different outboxes.

use std::collections::BTreeMap;

use itertools::Itertools;

use super::registration::all;
use crate::capture::data::{AnyEntity, Code, TableName};

/// Returns one error message for each label that `entities` use for different tables in the same
/// outbox.
pub(crate) fn problems_of(entities: impl Iterator<Item = &'static AnyEntity>) -> Vec<String> {
    find_conflicts(entities.flat_map(LabelUse::all_of).collect())
}

/// Like [`problems_of`], for all captured entities whose outbox is `outbox`.
pub(crate) fn problems_in(outbox: &TableName) -> Vec<String> {
    problems_of(all().filter(|entity| entity.outbox.table == *outbox))
}

/// An entity's use of its label in one outbox.
#[derive(Debug, Clone, PartialEq, Eq)]
struct LabelUse {
    label: String,
    /// The module that declares the entity.
    module: &'static str,
    /// The entity's table.
    table: TableName,
    outbox: TableName,
}

impl LabelUse {
    /// Returns a `LabelUse` for each table that stores the entity's events: its outbox, and
    /// possibly `hare_history`. The result is empty if the entity has a sink or captures no
    /// operations.
    fn all_of(entity: &AnyEntity) -> Vec<Self> {
        if !entity.operations.any() || entity.code == Code::Sink {
            return Vec::new();
        }
        entity
            .outboxes()
            .map(|outbox| Self {
                label: entity.label.clone(),
                module: entity.module,
                table: entity.table.clone(),
                outbox: outbox.table.clone(),
            })
            .collect()
    }
}

/// Returns one message for each label that more than one table uses in the same outbox.
fn find_conflicts(mut uses: Vec<LabelUse>) -> Vec<String> {
    // Sort, so that the messages do not depend on the order in which the linker put the entities.
    uses.sort_by(|a, b| (&a.table, a.module).cmp(&(&b.table, b.module)));
    // One group per label and outbox, with one use per table.
    let mut groups: BTreeMap<(&str, &TableName), Vec<&LabelUse>> = BTreeMap::new();
    for current in &uses {
        let group = groups.entry((&current.label, &current.outbox)).or_default();
        let has_same_table = |other: &&LabelUse| may_be_same_table(&other.table, &current.table);
        if !group.iter().any(has_same_table) {
            group.push(current);
        }
    }
    groups
        .into_iter()
        .filter(|(_, group)| group.len() > 1)
        .map(|((label, _), group)| conflict_message(label, &group))
        // Entities that also write to `hare_history` conflict in two groups, one per outbox. The
        // message does not name the outbox, so drop the duplicate.
        .dedup()
        .collect()
}

/// Returns true if two names can refer to the same table on some database. Case is ignored, because
/// some databases ignore it. A name without a schema matches any schema.
fn may_be_same_table(a: &TableName, b: &TableName) -> bool {
    let may_be_same_schema = match (&a.schema, &b.schema) {
        (Some(a), Some(b)) => a.eq_ignore_ascii_case(b),
        _ => true,
    };
    may_be_same_schema && a.table.eq_ignore_ascii_case(&b.table)
}

fn conflict_message(label: &str, uses: &[&LabelUse]) -> String {
    let entities = uses
        .iter()
        .map(|LabelUse { module, table, .. }| format!("`{module}` (table `{table}`)"))
        .join(" and ");
    format!(
        "{entities} are called `{label}`, so their events have the same topics and ordering keys: \
         give each a unique name with `#[hare(capture(name = \"...\"))]`"
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    fn table(name: &str) -> TableName {
        let mut parts = name.rsplit('.').map(str::to_owned);
        TableName {
            table: parts.next().unwrap(),
            schema: parts.next(),
        }
    }

    fn item(module: &'static str, table_name: &str) -> LabelUse {
        LabelUse {
            label: "shop.Item".to_owned(),
            module,
            table: table(table_name),
            outbox: table("outbox"),
        }
    }

    #[test]
    fn entities_of_different_tables_need_different_names() {
        let found = find_conflicts(vec![item("b::item", "item_b"), item("a::item", "item_a")]);
        let [problem] = found.as_slice() else {
            panic!("{found:?}")
        };
        assert!(problem.starts_with(
            "`a::item` (table `item_a`) and `b::item` (table `item_b`) are called `shop.Item`"
        ));
        assert!(problem.contains("name = "));
        let mut renamed = vec![item("a::item", "item_a"), item("b::item", "item_b")];
        renamed[1].label = "shop.Other".to_owned();
        assert_eq!(find_conflicts(renamed), Vec::<String>::new());
        let schemas = vec![item("a::item", "a.item"), item("b::item", "b.item")];
        assert_eq!(find_conflicts(schemas).len(), 1);
    }

    #[test]
    fn entities_of_one_table_may_share_a_name() {
        for other in ["item", "ITEM", "public.item"] {
            let both = vec![item("a::item", "item"), item("b::item", other)];
            assert_eq!(find_conflicts(both), Vec::<String>::new(), "{other}");
        }
    }

    #[test]
    fn entities_of_different_outboxes_may_share_a_name() {
        let mut both = vec![item("a::item", "item_a"), item("b::item", "item_b")];
        both[1].outbox = table("other_outbox");
        assert_eq!(find_conflicts(both), Vec::<String>::new());
    }
}
