//! An append-only store of records, which moves to a temporary file when it grows.
//!
//! The records may hold sensitive columns. They are therefore masked with a random stream whose
//! seed exists only in memory.
//!
//! The I/O is synchronous. It normally reaches only the page cache, and takes less time than
//! building the events of the same rows.

use std::io::{self, Read, Seek, SeekFrom, Write};

use rand::rngs::StdRng;
use rand::{Rng, SeedableRng};
use tempfile::SpooledTempFile;

/// The position of a record in a [`SpillFile`].
#[derive(Debug, Clone, Copy)]
pub(super) struct Record {
    offset: u64,
    length: usize,
}

pub(super) struct SpillFile {
    file: SpooledTempFile,
    seed: [u8; 32],
}

impl SpillFile {
    pub(super) fn new(max_bytes_in_memory: usize) -> Self {
        Self {
            file: SpooledTempFile::new(max_bytes_in_memory),
            seed: rand::random(),
        }
    }

    pub(super) fn push(&mut self, mut bytes: Vec<u8>) -> io::Result<Record> {
        let record = Record {
            offset: self.file.seek(SeekFrom::End(0))?,
            length: bytes.len(),
        };
        self.toggle_mask(record, &mut bytes);
        self.file.write_all(&bytes)?;
        Ok(record)
    }

    pub(super) fn read(&mut self, record: Record) -> io::Result<Vec<u8>> {
        let mut bytes = vec![0; record.length];
        self.file.seek(SeekFrom::Start(record.offset))?;
        self.file.read_exact(&mut bytes)?;
        self.toggle_mask(record, &mut bytes);
        Ok(bytes)
    }

    /// Applies or removes the mask. Each record has its own stream.
    fn toggle_mask(&self, record: Record, bytes: &mut [u8]) {
        let mut seed = self.seed;
        seed[..8].copy_from_slice(&record.offset.to_le_bytes());
        let mut mask = vec![0; bytes.len()];
        StdRng::from_seed(seed).fill_bytes(&mut mask);
        for (byte, mask) in bytes.iter_mut().zip(mask) {
            *byte ^= mask;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn records_move_to_a_file_that_does_not_show_them() {
        let mut spill = SpillFile::new(30);
        let mut records = Vec::new();
        for number in 0..20 {
            let bytes = format!("secret {number}").into_bytes();
            records.push((spill.push(bytes.clone()).unwrap(), bytes));
            for (record, bytes) in records.iter().rev() {
                assert_eq!(spill.read(*record).unwrap(), *bytes);
            }
        }
        assert!(spill.file.is_rolled());
        let mut content = Vec::new();
        spill.file.rewind().unwrap();
        assert!(spill.file.read_to_end(&mut content).unwrap() > 100);
        assert!(!String::from_utf8_lossy(&content).contains("secret"));
    }
}
