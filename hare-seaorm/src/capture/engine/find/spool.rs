//! Holds the rows of a write until their events are built.
//!
//! A statement writes all of its rows at once, but their events are built a chunk at a time. The
//! first chunk of rows stays in memory, and the others are packed into a [`SpillFile`]. A temporary
//! table would need a privilege, and a way to fill it on each database.

use std::ops::Range;

use sea_orm::Value;

use super::keys::{DistinctKeys, chunk_rows, keys_per_chunk};
use super::reader::RowOrKey;
use super::spill_file::{Record, SpillFile};
use crate::capture::data::row::{Row, RowPacker};
use crate::capture::data::{AnyEntity, Key};
use crate::error::Error;

/// The bytes that the spill file may keep in memory, for each row of a chunk.
const BUFFER_BYTES_PER_ROW: usize = 1024;

/// A list of rows that needs little memory for each row beyond a chunk.
#[derive(Default)]
pub(crate) struct Spool {
    slots: Vec<Slot>,
    packer: RowPacker,
    spill: Option<SpillFile>,
    /// Whether any row's key has a stored form.
    has_stored_forms: bool,
}

/// A large write has one for each row, so the large variants are boxed.
enum Slot {
    Key(Box<Key>),
    Row(Box<Row>),
    Packed(Record),
    Taken,
}

impl Spool {
    pub(crate) fn len(&self) -> usize {
        self.slots.len()
    }

    /// Returns the index range of each chunk, for a spool with rows of `entity`.
    pub(crate) fn chunks(&self, entity: &AnyEntity) -> Vec<Range<usize>> {
        let size = keys_per_chunk(entity);
        let starts = (0..self.len()).step_by(size);
        Vec::from_iter(starts.map(|start| start..self.len().min(start + size)))
    }

    pub(crate) fn push(&mut self, row: RowOrKey) -> Result<(), Error> {
        self.has_stored_forms |= match &row {
            RowOrKey::Key(key) => !key.stored_forms().is_empty(),
            RowOrKey::Row(row) => row.has_stored_key(),
        };
        let slot = match row {
            RowOrKey::Key(key) => Slot::Key(Box::new(key)),
            RowOrKey::Row(row) => self
                .pack(&row)?
                .map_or_else(|| Slot::Row(Box::new(row)), Slot::Packed),
        };
        self.slots.push(slot);
        Ok(())
    }

    pub(crate) fn extend(&mut self, rows: impl IntoIterator<Item = RowOrKey>) -> Result<(), Error> {
        rows.into_iter().try_for_each(|row| self.push(row))
    }

    /// Returns the primary keys of the rows in `range`.
    pub(crate) fn keys(&mut self, range: Range<usize>) -> Result<Vec<Key>, Error> {
        let key = |index: usize| match &self.slots[index] {
            Slot::Row(row) => Ok(row.key()),
            &Slot::Packed(record) => self.unpack(record, RowPacker::unpack_key),
            _ => self.get(index).map(|row| row.key()),
        };
        range.map(key).collect()
    }

    /// Fails if two of the rows, which belong to `entity`, have [`DistinctKeys`] only as stored.
    pub(crate) fn check_distinct(&mut self, entity: &AnyEntity) -> Result<(), Error> {
        if !self.has_stored_forms || self.len() < 2 {
            return Ok(());
        }
        let mut distinct = DistinctKeys::default();
        let mut chunks = self.chunks(entity).into_iter();
        chunks.try_for_each(|range| distinct.check(entity, &self.keys(range)?))
    }

    /// Returns true if the keys are single integers in ascending order. Any other key may
    /// have an order that only the database knows.
    pub(crate) fn is_in_key_order(&mut self) -> Result<bool, Error> {
        let mut previous = None;
        for index in 0..self.len() {
            let position = match self.keys(index..index + 1)?[0][..] {
                [Value::SmallInt(Some(number))] => i128::from(number),
                [Value::Int(Some(number))] => i128::from(number),
                [Value::BigInt(Some(number))] => i128::from(number),
                [Value::Unsigned(Some(number))] => i128::from(number),
                [Value::BigUnsigned(Some(number))] => i128::from(number),
                _ => return Ok(false),
            };
            if previous.replace(position) >= Some(position) {
                return Ok(false);
            }
        }
        Ok(true)
    }

    /// Returns a copy of a row.
    pub(crate) fn get(&mut self, index: usize) -> Result<RowOrKey, Error> {
        match &self.slots[index] {
            Slot::Key(key) => Ok(RowOrKey::Key(Key::clone(key))),
            Slot::Row(row) => Ok(RowOrKey::Row(Row::clone(row))),
            &Slot::Packed(record) => self.unpack(record, RowPacker::unpack).map(RowOrKey::Row),
            Slot::Taken => unreachable!("a row was read after it had been taken from its spool"),
        }
    }

    /// Returns a row, which must not be read again.
    pub(crate) fn take(&mut self, index: usize) -> Result<RowOrKey, Error> {
        match std::mem::replace(&mut self.slots[index], Slot::Taken) {
            Slot::Key(key) => Ok(RowOrKey::Key(*key)),
            Slot::Row(row) => Ok(RowOrKey::Row(*row)),
            slot => {
                self.slots[index] = slot;
                self.get(index)
            }
        }
    }

    /// [Takes](Self::take) the rows in `range`.
    pub(crate) fn take_all(&mut self, range: Range<usize>) -> Result<Vec<RowOrKey>, Error> {
        range.map(|index| self.take(index)).collect()
    }

    fn unpack<T>(
        &mut self,
        record: Record,
        decode: fn(&RowPacker, &[u8]) -> Option<T>,
    ) -> Result<T, Error> {
        let bytes = self.spill.as_mut().map(|spill| spill.read(record));
        let bytes = bytes.transpose().map_err(file_error)?;
        let decoded = bytes.and_then(|bytes| decode(&self.packer, &bytes));
        decoded.ok_or_else(|| file_error("the file is corrupt"))
    }

    /// Packs the next row, unless it belongs to the first chunk or cannot be packed.
    fn pack(&mut self, row: &Row) -> Result<Option<Record>, Error> {
        if self.len() < chunk_rows() {
            return Ok(None);
        }
        let create = || SpillFile::new(chunk_rows() * BUFFER_BYTES_PER_ROW);
        let bytes = self.packer.pack(row);
        let record = bytes.map(|bytes| self.spill.get_or_insert_with(create).push(bytes));
        record.transpose().map_err(file_error)
    }
}

fn file_error(cause: impl std::fmt::Display) -> Error {
    let directory = tempfile::env::temp_dir();
    Error::cannot(
        format!(
            "keep the rows of a large write in `{}`",
            directory.display()
        ),
        format!("{cause}; set `TMPDIR` to a writable directory with free space"),
    )
}
