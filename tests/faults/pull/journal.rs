//! An append-only file of JSON lines, which a process writes and the campaign reads.
//!
//! An entry is stored once its line is complete, so a kill never stores a part of one.

use std::fs::File;
use std::io::{Read, Seek, SeekFrom, Write};

use hare_seaorm_tests::TestDb;
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};
use serde::Serialize;
use serde::de::DeserializeOwned;
use tempfile::NamedTempFile;

use crate::service::Service;

const PATH: &str = "HARE_TEST_JOURNAL";
const SEED: &str = "HARE_TEST_SERVICE_SEED";
const NUMBER: &str = "HARE_TEST_SERVICE_NUMBER";

/// The campaign's handle for a process and its successors, which share one journal.
pub(super) struct Worker<T> {
    test: &'static str,
    number: usize,
    service: Option<Service>,
    file: NamedTempFile,
    offset: u64,
    pub(super) entries: Vec<T>,
    /// The number of entries when the current process started.
    inherited: usize,
    pub(super) kills: usize,
}

impl<T: DeserializeOwned> Worker<T> {
    pub(super) fn new(test: &'static str, number: usize) -> Self {
        Self {
            test,
            number,
            service: None,
            file: NamedTempFile::new().unwrap(),
            offset: 0,
            entries: Vec::new(),
            inherited: 0,
            kills: 0,
        }
    }

    /// Kills the current process, if there is one, and starts another.
    pub(super) fn restart(&mut self, t: &TestDb, rng: &mut StdRng) {
        self.kills += usize::from(self.is_running());
        self.kill();
        self.inherited = self.entries.len();
        let (seed, number) = (rng.random::<u64>().to_string(), self.number.to_string());
        let path = self.file.path().to_str().unwrap();
        let variables = [(PATH, path), (SEED, &seed), (NUMBER, &number)];
        self.service = Some(Service::start(t, self.test, &variables));
    }

    pub(super) fn kill(&mut self) {
        self.service = None;
        self.refresh();
    }

    pub(super) fn is_running(&self) -> bool {
        self.service.is_some()
    }

    /// Returns the entries of the current process.
    pub(super) fn recent(&self) -> &[T] {
        &self.entries[self.inherited..]
    }

    /// Reads the new entries. Panics if the process has failed.
    pub(super) fn refresh(&mut self) {
        let has_failed = self.service.as_mut().is_some_and(Service::has_failed);
        assert!(!has_failed, "`{}` {} has failed", self.test, self.number);
        self.file.seek(SeekFrom::Start(self.offset)).unwrap();
        let lines = complete_lines(self.file.as_file());
        self.offset += lines.len() as u64;
        let entries = lines.lines().map(|it| serde_json::from_str(it).unwrap());
        self.entries.extend(entries);
    }
}

/// The process's side of a [`Worker`].
pub(super) struct Journal {
    file: File,
    lines: String,
    pub(super) number: usize,
}

impl Journal {
    /// Opens this process's journal, and removes a line that a kill left incomplete.
    pub(super) fn open() -> (Self, StdRng) {
        let variable = |name| std::env::var(name).unwrap();
        let file = File::options().read(true).append(true).open(variable(PATH));
        let file = file.unwrap();
        let lines = complete_lines(&file);
        file.set_len(lines.len() as u64).unwrap();
        let journal = Self {
            file,
            lines,
            number: variable(NUMBER).parse().unwrap(),
        };
        let seed = variable(SEED).parse().unwrap();
        (journal, StdRng::seed_from_u64(seed))
    }

    /// Returns the last entry that earlier processes stored.
    pub(super) fn inherited<T: DeserializeOwned>(&self) -> Option<T> {
        Some(serde_json::from_str(self.lines.lines().next_back()?).unwrap())
    }

    pub(super) fn append(&self, entry: &impl Serialize) {
        let line = serde_json::to_string(entry).unwrap() + "\n";
        (&self.file).write_all(line.as_bytes()).unwrap();
    }
}

fn complete_lines(mut file: &File) -> String {
    let mut text = String::new();
    file.read_to_string(&mut text).unwrap();
    text.truncate(text.rfind('\n').map_or(0, |end| end + 1));
    text
}
