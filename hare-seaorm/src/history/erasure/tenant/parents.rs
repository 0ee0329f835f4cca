//! Finds the owner of an event without a tenant by its *parent*, the row whose ordering key it has.
//!
//! A key can pass to another tenant, when a row is deleted and inserted again. The parent's changes
//! before and after the event must therefore agree. They are compared by their ids, which contain
//! the time and are the same in an outbox and in `hare_history`.

use std::collections::{BTreeMap, HashMap};

use itertools::Itertools;
use sea_orm::{ConnectionTrait, DbErr};
use serde_json::value::RawValue;
use uuid::Uuid;

use super::selector::{Owner, TenantSelector, images_of, plain_text, tenant_of};
use crate::capture::event::routing::shorten;
use crate::capture::event::tenant::parse_text;
use crate::capture::{
    AnyEntity, Key, Piece, Row, TableName, all_captured, matches_keys, piece_text, select_rows,
};
use crate::connection::Conn;
use crate::event::tenant;
use crate::history::change::Change;
use crate::history::scanner::Scanner;
use crate::history::source::table_names;
use crate::json::value_text;
use crate::store::history::{MAX_LOCKED_EVENTS, StoredEvent, TenantSearch};

/// The number of events whose parents are looked up together. Without the optional index of the
/// ordering keys, each lookup scans the table.
pub(super) const MAX_CHILDREN: usize = 8_192;

/// The number of keys after which they are forgotten, to bound the memory.
const MAX_KNOWN_KEYS: usize = 100_000;

/// The owner that each change of a parent shows, and whether it is an insert.
type Changes = BTreeMap<Uuid, (Owner, bool)>;

pub(super) struct Parents<'a> {
    conn: Conn<'a>,
    selector: &'a TenantSelector,
    tables: Vec<TableName>,
    by_key: HashMap<String, Changes>,
}

impl<'a> Parents<'a> {
    pub(super) fn new(
        conn: Conn<'a>,
        selector: &'a TenantSelector,
        tables: Vec<TableName>,
    ) -> Self {
        Self {
            conn,
            selector,
            tables,
            by_key: HashMap::new(),
        }
    }

    /// Looks up the parents with `keys`, of which there are at most [`MAX_CHILDREN`].
    pub(super) async fn load(&mut self, mut keys: Vec<String>) -> Result<(), DbErr> {
        if self.by_key.len() > MAX_KNOWN_KEYS {
            self.by_key.clear();
        }
        keys.retain(|key| !self.by_key.contains_key(key));
        (self.by_key).extend(keys.iter().map(|key| (key.clone(), Changes::new())));
        let searches = self.tables.iter().flat_map(|table| {
            let filters = TenantSearch::with_keys(&table_names(self.conn, table), &keys);
            filters.into_iter().map(move |filter| (table, filter))
        });
        for (table, filter) in Vec::from_iter(searches) {
            let mut scanner = Scanner::at_once(self.conn, table, filter);
            while let Some(events) = scanner.next_events().await? {
                for event in events {
                    if let Some(key) = &event.ordering_key
                        && let Some(change) = Change::from_stored(table, event.clone())
                        && is_own_key(key, &change)
                        && let Some(owner) = self.selector.owner(&event, Some(&change))
                        && let Some(changes) = self.by_key.get_mut(key)
                    {
                        changes.insert(event.id, (owner, change.creates_row()));
                    }
                }
            }
        }
        keys.retain(|key| self.by_key[key].is_empty());
        for entity in all_captured().filter(|_| self.selector.fields.is_none()) {
            for keys in keys.chunks(MAX_LOCKED_EVENTS) {
                for (key, owner) in self.read_rows(entity, keys).await? {
                    let now = Changes::from([(Uuid::max(), (owner, false))]);
                    self.by_key.insert(key, now);
                }
            }
        }
        Ok(())
    }

    /// Returns the owner of each row of `entity` that has one of `keys`.
    async fn read_rows(
        &self,
        entity: &'static AnyEntity,
        keys: &[String],
    ) -> Result<Vec<(String, Owner)>, DbErr> {
        let (Some(tenant), Ok(id), Some([start @ .., Piece::PrimaryKey | Piece::Column(_)])) = (
            tenant_of(entity).filter(|_| !entity.may_share_key()),
            entity.key().exactly_one().map_err(drop),
            entity.ordering_key.as_deref(),
        ) else {
            return Ok(Vec::new());
        };
        let mut owners = Vec::new();
        for label in entity.labels() {
            let text = |piece| piece_text(entity, label, "", piece);
            let Some(prefix) = start.iter().map(text).collect::<Option<String>>() else {
                continue;
            };
            let parse = |key: &String| parse_text(id, key.strip_prefix(&prefix)?);
            let ids = Vec::from_iter(keys.iter().filter_map(parse).map(|it| Key::from_iter([it])));
            if ids.is_empty() {
                continue;
            }
            let backend = self.conn.backend();
            let mut select = select_rows(entity, backend, true);
            select.cond_where(matches_keys(backend, entity, &ids));
            for row in self.conn.query_all(&select).await? {
                let row = Row::read(entity, &row)?;
                let key = format!("{prefix}{}", value_text(&row.get(id), "the primary key")?);
                let tenant = tenant::of_column(&row.get(tenant))?;
                owners.push((key, self.selector.compare(tenant.as_deref())));
            }
        }
        Ok(owners)
    }

    /// Returns the owner of the event `id` by its [loaded](Self::load) `key`.
    pub(super) fn owner(&self, key: &str, id: Uuid, is_delete: bool) -> Option<Owner> {
        let changes = self.by_key.get(key)?;
        match (changes.range(..id).next_back(), changes.range(id..).next()) {
            // A cascade's events have later ids than the delete that has caused them.
            (Some((_, before)), Some((_, (_, true)))) if is_delete => Some(before.0),
            (Some((_, before)), Some((_, after))) if before.0 != after.0 => Some(Owner::Doubtful),
            // An earlier row with this key has left no event.
            (None, Some((_, (_, true)))) => None,
            (before, after) => Some(before.or(after)?.1.0),
        }
    }
}

/// Returns the ordering key that the row of `change` has by default.
fn default_key(change: &Change) -> String {
    format!("{}:{}", change.model, change.pk.as_str().trim_matches('"'))
}

/// Returns true if no other row of the entity of `change` can have `key`.
fn is_own_key(key: &str, change: &Change) -> bool {
    key == default_key(change) || change.entity().is_some_and(|it| !it.may_share_key())
}

/// Returns the ordering key of the parent of `event`, which is `change` if it is one.
pub(super) fn parent_key(event: &StoredEvent, change: Option<&Change>) -> Option<String> {
    let mut key = event.ordering_key.clone();
    let Some(change) = change else {
        return key;
    };
    // A copy in `hare_history` has its row's own key.
    if let Some(entity) = change.entity()
        && entity.history.is_some()
        && change.location.outbox.is_history()
    {
        let images = images_of(change);
        let text = |piece: &Piece| match piece {
            Piece::Column(field) => plain_text(images.iter().find_map(|it| it.get(*field))?),
            Piece::PrimaryKey => plain_text(&change.pk.parse::<Box<RawValue>>().ok()?),
            _ => piece_text(entity, &entity.label, "", piece),
        };
        let template = entity.ordering_key.as_deref();
        let template = template.filter(|_| entity.ordering_key_with.is_none())?;
        let texts: Option<String> = template.iter().map(text).collect();
        key = texts.map(shorten);
    }
    key.filter(|key| *key != default_key(change))
}
