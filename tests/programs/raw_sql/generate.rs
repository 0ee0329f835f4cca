//! Generates a script from a seed, with random quoting, comments and letter case.

use hare_seaorm_tests::Backend::{self, MariaDb, MySql, Postgres, Sqlite};
use rand::rngs::StdRng;
use rand::seq::IndexedRandom;
use rand::{RngExt, SeedableRng};

use super::tables::{CAPTURED, CREATE_HOOK, KEYWORD_COLUMNS};
use super::templates::{DEFINITIONS, READS, WRAPPERS, WRITES};

/// What strings and comments consist of.
const NOISE: &[&str] = &[
    "'",
    "'",
    "\"",
    "`",
    "\\",
    "\\",
    ";",
    ";",
    "--",
    "/*",
    "*/",
    "#",
    "$$",
    "(",
    ")",
    "[",
    "\n",
    "\r",
    " ",
    "ä",
    "END",
    "BEGIN",
    "raw_item",
    "DELETE FROM raw_item",
];

const ALIASES: &[&str] = &[
    "a1",
    "a1",
    "begin",
    "event",
    "raw_item",
    "ä\u{a0}x",
    "a$b$",
    "_e",
    "load1",
];

#[derive(Debug)]
pub struct Program {
    /// Sets how the session reads quotes. It runs before the script, on the same connection.
    pub setup: String,
    pub script: String,
    pub cleanup: Vec<String>,
    pub entry: Entry,
    pub is_in_transaction: bool,
}

/// The method that runs a script.
#[derive(Debug, Clone, Copy)]
pub enum Entry {
    Unprepared,
    Execute,
    Query,
    Stream,
}

/// How the session reads quotes.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Mode {
    Default,
    /// `NO_BACKSLASH_ESCAPES`, or `standard_conforming_strings = off`.
    Inverted,
    AnsiQuotes,
}

pub fn program(backend: Backend, database: &str, seed: u64) -> Program {
    let mut g = Generator {
        random: StdRng::seed_from_u64(seed),
        backend,
        database,
        mode: Mode::Default,
        alias: String::new(),
        object: String::new(),
        has_separated: false,
        has_versioned_comments: true,
    };
    let mut setup = g.change_mode();
    if backend.is_mysql_family() {
        // A misspelled name would run the dynamic SQL of an earlier script, which no check sees.
        setup += "; SET @s = 'DO 0'; PREPARE s FROM @s";
    }
    let (mut script, mut cleanup) = (String::new(), Vec::new());
    if backend == Sqlite && g.random.random_bool(0.1) {
        script.push('\u{feff}');
    }
    for index in 0..*g.pick(&[1, 1, 2, 2, 3, 4]) {
        if index > 0 {
            script.push(';');
            g.has_separated = true;
            if backend.is_mysql_family() && g.random.random_bool(0.1) {
                script += &(g.change_mode() + ";");
            }
        }
        g.object = format!("raw_new_{index}");
        let templates = *g.pick(&[WRITES, WRITES, WRITES, READS, READS, WRAPPERS, DEFINITIONS]);
        let mut template = g.template(templates);
        if templates == DEFINITIONS {
            let kind;
            (kind, template) = template.split_once(' ').unwrap();
            cleanup.push(match kind {
                "TRIGGER" | "RULE" => format!("DROP TABLE raw_hook; {CREATE_HOOK}"),
                _ => format!("DROP {kind} IF EXISTS {}", g.object),
            });
        }
        // MariaDB can store such a trigger incorrectly, and then cannot drop its database.
        g.has_versioned_comments = backend != MariaDb || !template.contains("TRIGGER");
        script += &g.statement(template);
    }
    // A stray character tests the text that no template has. It could rename a new object.
    if cleanup.is_empty() && g.random.random_bool(0.1) {
        let offset = script.floor_char_boundary(g.random.random_range(0..script.len()));
        script.insert_str(offset, g.pick(NOISE));
    }
    let entries: &[_] = if g.has_separated && backend != Sqlite {
        &[Entry::Unprepared]
    } else {
        &[
            Entry::Unprepared,
            Entry::Execute,
            Entry::Query,
            Entry::Stream,
        ]
    };
    Program {
        setup,
        script,
        cleanup,
        entry: *g.pick(entries),
        is_in_transaction: g.random.random_bool(0.3),
    }
}

struct Generator<'a> {
    random: StdRng,
    backend: Backend,
    /// The schema that qualifies the tables.
    database: &'a str,
    mode: Mode,
    alias: String,
    object: String,
    /// Whether the script has a semicolon, so that a server cannot prepare it.
    has_separated: bool,
    has_versioned_comments: bool,
}

impl Generator<'_> {
    fn pick<'t, T>(&mut self, items: &'t [T]) -> &'t T {
        items.choose(&mut self.random).unwrap()
    }

    /// Chooses a mode, and returns the statement that sets it.
    fn change_mode(&mut self) -> String {
        use Mode::{AnsiQuotes, Default, Inverted};
        self.mode = *self.pick(&[Default, Default, Default, Inverted, AnsiQuotes]);
        let sql = match (self.backend, self.mode) {
            (Sqlite, _) => "SELECT 1",
            (Postgres, Inverted) => "SET standard_conforming_strings = off",
            (Postgres, _) => "SET standard_conforming_strings = on",
            (_, Default) => "SET sql_mode = ''",
            (_, Inverted) => "SET sql_mode = 'NO_BACKSLASH_ESCAPES'",
            (_, AnsiQuotes) => "SET sql_mode = 'ANSI_QUOTES'",
        };
        sql.to_owned()
    }

    /// Returns one of `templates` for this database, or of [`WRITES`] if there is none.
    fn template(&mut self, templates: &[&'static str]) -> &'static str {
        let letter = match self.backend {
            Postgres => 'p',
            MariaDb => 'a',
            MySql => 'm',
            Sqlite => 's',
        };
        let split = templates.iter().map(|it| it.split_once(' ').unwrap());
        let own = Vec::from_iter(split.filter(|(databases, _)| databases.contains(letter)));
        match own.choose(&mut self.random) {
            Some((_, template)) => template,
            None => self.template(WRITES),
        }
    }

    fn statement(&mut self, template: &str) -> String {
        let alias = *self.pick(ALIASES);
        self.alias = self.name(alias);
        self.tokens(&mut template.split_whitespace())
    }

    /// Renders `tokens` up to their end, or to the end of the current string.
    fn tokens<'t>(&mut self, tokens: &mut impl Iterator<Item = &'t str>) -> String {
        let mut text = String::new();
        while let Some(token) = tokens.next().filter(|token| *token != "]]") {
            text += &self.separator();
            self.has_separated |= token == ";";
            let rendered = match token {
                "[[" => {
                    let content = self.tokens(tokens);
                    self.string(&content)
                }
                "<sql>" => {
                    let template = self.template(WRITES);
                    self.statement(template)
                }
                "<s>" => {
                    let content = self.noise();
                    self.string(&content)
                }
                _ if token.chars().all(|c| c.is_ascii_uppercase()) => self.keyword(token),
                _ => self.substituted(token),
            };
            text += &rendered;
        }
        text
    }

    fn substituted(&mut self, token: &str) -> String {
        let Some((before, (placeholder, after))) = (token.split_once('<'))
            .and_then(|(before, rest)| Some((before, rest.split_once('>')?)))
        else {
            return token.to_owned();
        };
        let uncaptured = ["raw_other", "raw_other", "raw_other_view", "raw_parent"];
        let leading_to_captured = ["raw_item_view", "raw_parent_view", *self.pick(&CAPTURED)];
        let value = match placeholder {
            "t" if self.random.random_bool(0.55) => self.table(&uncaptured),
            "t" if self.random.random_bool(0.5) => self.table(&leading_to_captured),
            "t" | "c" => self.table(&CAPTURED),
            "o" => self.table(&["raw_other"]),
            "p" => self.table(&["raw_parent"]),
            "call" => self.table(&["raw_item_call", "raw_other_call", "raw_parent_call"]),
            "a" => self.alias.clone(),
            "k" => (*self.pick(&KEYWORD_COLUMNS)).to_owned(),
            "K" => {
                let column = *self.pick(&KEYWORD_COLUMNS);
                self.quoted(column)
            }
            "i" => self.random.random_range(10..1_000_000).to_string(),
            "new" => self.object.clone(),
            _ => return token.to_owned(),
        };
        format!("{before}{value}{}", self.substituted(after))
    }

    fn keyword(&mut self, word: &str) -> String {
        match (self.random.random_range(0..60), self.backend) {
            (10..25, _) => word.to_lowercase(),
            _ if !self.has_versioned_comments => word.to_owned(),
            (6, MariaDb | MySql) => format!("/*!40000{word}*/"),
            (7, MariaDb) => format!("/*M!100000 {word} */"),
            (7, MySql) => format!("/*!80000 {word} */"),
            _ => word.to_owned(),
        }
    }

    fn table(&mut self, names: &[&str]) -> String {
        let name = *self.pick(names);
        let name = match (self.random.random_range(0..12), self.backend) {
            (0, Sqlite) => format!("'{name}'"),
            (1, Sqlite | Postgres) if !name.contains(' ') => name.to_uppercase(),
            (2, Postgres) => format!("U&\"\\{:04x}{}\"", name.as_bytes()[0], &name[1..]),
            _ => self.name(name),
        };
        if self.random.random_bool(0.2) {
            let dot = *self.pick(&[".", ".", " . "]);
            return format!("{}{dot}{name}", self.name(self.database));
        }
        name
    }

    fn name(&mut self, name: &str) -> String {
        if name.contains(' ') || self.random.random_bool(0.4) {
            return self.quoted(name);
        }
        name.to_owned()
    }

    fn quoted(&mut self, name: &str) -> String {
        match (self.backend, self.mode, self.random.random_range(0..3)) {
            (Postgres, ..) | (Sqlite, _, 0) | (_, Mode::AnsiQuotes, 0) => format!("\"{name}\""),
            (Sqlite, _, 1) => format!("[{name}]"),
            _ => format!("`{name}`"),
        }
    }

    fn noise(&mut self) -> String {
        (0..self.random.random_range(0..6))
            .map(|_| *self.pick(NOISE))
            .collect()
    }

    fn string(&mut self, content: &str) -> String {
        let is_inverted = self.mode == Mode::Inverted;
        let has_escapes = match self.backend {
            Postgres => is_inverted,
            Sqlite => false,
            _ => !is_inverted,
        };
        let escaped = content.replace('\\', "\\\\");
        let content_in_mode = if has_escapes { &escaped } else { content };
        match (self.backend, self.random.random_range(0..6)) {
            (Postgres, 0..3) => {
                let tag = format!("$q{}$", content.len());
                format!("{tag}{content}{tag}")
            }
            (Postgres, 3) => {
                let start = *self.pick(&["E'", "e''\n'"]);
                format!("{start}{}'", escaped.replace('\'', "\\'"))
            }
            (MariaDb | MySql, 0) if self.mode != Mode::AnsiQuotes => {
                format!("\"{}\"", content_in_mode.replace('"', "\"\""))
            }
            (_, 1 | 4) if has_escapes => format!("'{}'", escaped.replace('\'', "\\'")),
            _ => format!("'{}'", content_in_mode.replace('\'', "''")),
        }
    }

    fn separator(&mut self) -> String {
        let noise = self.noise();
        let in_block = noise.replace(['*', '/'], "");
        let in_line = noise.replace(['\n', '\r'], "");
        match (self.random.random_range(0..120), self.backend) {
            (0..6, _) => (*self.pick(&["\n", "\t", "\r\n", "\u{c}"])).to_owned(),
            (6..9, _) => format!("/* {in_block}*/"),
            (9..12, _) => format!(" -- {in_line}\n"),
            (12, Postgres) => format!(" --{in_line}\r"),
            (13, Postgres) => format!("/* /* {in_block} */ {in_block} */"),
            (12, Sqlite) => " \u{feff}".to_owned(),
            (13, _) => format!("/* /* {in_block} */"),
            (12, _) => format!(" #{in_line}\r{in_line}\n"),
            (14, MariaDb | MySql) if self.has_versioned_comments => {
                let start = *self.pick(&["/*!99999", "/*M!999999"]);
                format!("{start} {in_block} */")
            }
            _ => " ".to_owned(),
        }
    }
}
