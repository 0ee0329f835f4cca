//! An append-only store of records, which moves to a temporary file when it grows.
//!
//! The records may hold sensitive columns. The file is therefore unlinked as soon as it is created,
//! and its content is masked with a random stream whose seed exists only in memory.
//!
//! The I/O is synchronous. It normally reaches only the page cache, and takes less time than
//! building the events of the same rows.

use std::fs::{self, File};
use std::io::{self, Read, Seek, SeekFrom, Write};

use rand::rngs::StdRng;
use rand::{Rng, SeedableRng};
use uuid::Uuid;

use crate::logs::Chain;

/// The position of a record in a [`SpillFile`].
#[derive(Debug, Clone, Copy)]
pub(super) struct Record {
    offset: u64,
    length: usize,
}

pub(super) struct SpillFile {
    /// Created when `buffer` is first full.
    file: Option<File>,
    file_length: u64,
    /// The records after those in the file.
    buffer: Vec<u8>,
    max_buffer_bytes: usize,
    seed: [u8; 32],
}

impl SpillFile {
    pub(super) fn new(max_buffer_bytes: usize) -> Self {
        Self {
            file: None,
            file_length: 0,
            buffer: Vec::new(),
            max_buffer_bytes,
            seed: rand::random(),
        }
    }

    /// Appends a record. If the file cannot be written, all further records stay in memory.
    pub(super) fn push(&mut self, mut bytes: Vec<u8>) -> Record {
        let record = Record {
            offset: self.file_length + self.buffer.len() as u64,
            length: bytes.len(),
        };
        self.toggle_mask(record, &mut bytes);
        self.buffer.append(&mut bytes);
        if self.buffer.len() > self.max_buffer_bytes
            && let Err(error) = self.flush()
        {
            tracing::warn!(
                name: "hare.spill_failed",
                directory = %std::env::temp_dir().display(), error = %Chain(&error),
                "a large write keeps its rows in memory, because it cannot write a temporary file; \
                 set `TMPDIR` to a writable directory with free space"
            );
            self.max_buffer_bytes = usize::MAX;
        }
        record
    }

    pub(super) fn read(&mut self, record: Record) -> io::Result<Vec<u8>> {
        let mut bytes = vec![0; record.length];
        match &mut self.file {
            Some(file) if record.offset < self.file_length => {
                file.seek(SeekFrom::Start(record.offset))?;
                file.read_exact(&mut bytes)?;
            }
            _ => {
                let start = (record.offset - self.file_length) as usize;
                bytes.copy_from_slice(&self.buffer[start..start + record.length]);
            }
        }
        self.toggle_mask(record, &mut bytes);
        Ok(bytes)
    }

    fn flush(&mut self) -> io::Result<()> {
        let file = match &mut self.file {
            Some(file) => file,
            None => self.file.insert(create_unlinked_file()?),
        };
        file.seek(SeekFrom::Start(self.file_length))?;
        file.write_all(&self.buffer)?;
        self.file_length += self.buffer.len() as u64;
        self.buffer.clear();
        Ok(())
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

fn create_unlinked_file() -> io::Result<File> {
    let path = std::env::temp_dir().join(format!("hare-{}", Uuid::now_v7()));
    let mut options = File::options();
    #[cfg(unix)]
    std::os::unix::fs::OpenOptionsExt::mode(&mut options, 0o600);
    let file = options
        .read(true)
        .write(true)
        .create_new(true)
        .open(&path)?;
    fs::remove_file(&path)?;
    Ok(file)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Appends 20 records, and reads all earlier ones back after each.
    fn fill(spill: &mut SpillFile) {
        let mut records = Vec::new();
        for number in 0..20 {
            let bytes = format!("secret {number}").into_bytes();
            records.push((spill.push(bytes.clone()), bytes));
            for (record, bytes) in records.iter().rev() {
                assert_eq!(spill.read(*record).unwrap(), *bytes);
            }
        }
    }

    #[test]
    fn records_move_to_a_file_that_does_not_show_them() {
        let mut spill = SpillFile::new(30);
        fill(&mut spill);
        assert!(spill.buffer.len() <= 30);
        let (mut file, mut content) = (spill.file.unwrap(), Vec::new());
        file.rewind().unwrap();
        assert!(file.read_to_end(&mut content).unwrap() > 100);
        assert!(!String::from_utf8_lossy(&content).contains("secret"));
    }

    #[test]
    fn records_stay_in_memory_if_the_file_cannot_be_written() {
        let mut spill = SpillFile::new(30);
        spill.file = Some(File::open(std::env::current_exe().unwrap()).unwrap());
        fill(&mut spill);
        assert_eq!(spill.file_length, 0);
    }
}
