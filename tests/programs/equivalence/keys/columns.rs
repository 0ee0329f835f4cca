//! The column types for each [`Field`], with SQL literals of their values.
//!
//! A value is *lossy* if the field cannot decode it, or if binding the decoded value does not give
//! the stored one. All other values are *ordinary*, and capture must support them.

use hare_seaorm_tests::Backend::{self, MariaDb, MySql, Postgres, Sqlite};

use super::fields::{self, Field};

pub struct Column {
    pub field: &'static Field,
    pub sql_type: String,
    pub ordinary: Vec<String>,
    pub lossy: Vec<String>,
    /// The template for [`Self::nth`].
    series: Option<&'static str>,
}

impl Column {
    /// Returns one of several hundred further ordinary values, if the type has that many.
    pub fn nth(&self, index: usize) -> Option<String> {
        let minutes = format!("{:02}:{:02}", index / 60, index % 60);
        let literal = self.series?.replace('#', &(100 + index).to_string());
        Some(literal.replace('@', &minutes))
    }

    fn lossy(&mut self, literals: &str) -> &mut Self {
        self.lossy.extend(split(literals));
        self
    }

    fn series(&mut self, template: &'static str) -> &mut Self {
        self.series = Some(template);
        self
    }
}

fn split(literals: &str) -> impl Iterator<Item = String> {
    literals.split_terminator("; ").map(str::to_owned)
}

/// Returns the column types of `backend`.
pub fn all(backend: Backend) -> Vec<Column> {
    let mut list = List {
        backend,
        columns: Vec::new(),
    };
    list.add_integers();
    list.add_fractions();
    list.add_texts();
    list.add_bytes();
    list.add_uuids();
    match backend {
        Sqlite => list.add_sqlite_times(),
        _ => list.add_times(),
    }
    list.columns
}

struct List {
    backend: Backend,
    columns: Vec<Column>,
}

const ASCII: &[&str] = &[
    "", " ", "a", "A", "a ", " a", "a\t", "e", "ss", "it's", "\"", "\\", "\\'", "?", "$1", "%",
    "0", "00", "NULL", "a\0", "a\0b",
];
const LATIN: &[&str] = &["é", "É", "ß", "ä", "Ã©", "€", "ÿ"];
const JAPANESE: &[&str] = &["≒", "あ", "ア", "ｱ", "表", "ソ"];
const ASTRAL: &[&str] = &["😀", "😁", "e\u{301}", "\u{fffd}", "\u{10ffff}"];

impl List {
    /// Adds a column type with its ordinary values, which are separated by `; `.
    fn add(&mut self, field: &'static Field, sql_type: &str, ordinary: &str) -> &mut Column {
        self.columns.push(Column {
            field,
            sql_type: sql_type.to_owned(),
            ordinary: split(ordinary).collect(),
            lossy: Vec::new(),
            series: None,
        });
        self.columns.last_mut().unwrap()
    }

    fn add_integers(&mut self) {
        use fields::{BOOL, SIGNED, UNSIGNED};
        let limits = "-9223372036854775808; -9223372036854775807; -1; 0; 1; 9007199254740992; \
                      9007199254740993; 9223372036854775806; 9223372036854775807";
        self.add(&SIGNED, "bigint", limits).series("#");
        let numbers = match self.backend {
            Postgres => "",
            _ => "2; -1; 127",
        };
        self.add(&BOOL, "boolean", "FALSE; TRUE").lossy(numbers);
        if self.backend == Sqlite {
            // As a primary key, this type is the row id.
            self.add(&SIGNED, "integer", limits).series("#");
        }
        if !self.backend.is_mysql_family() {
            return;
        }
        self.add(&SIGNED, "tinyint", "-128; -1; 0; 1; 2; 126; 127");
        let limits = "0; 1; 39; 92; 9223372036854775807; 9223372036854775808; \
                      18446744073709551614; 18446744073709551615";
        self.add(&UNSIGNED, "bigint unsigned", limits).series("#");
        self.add(&UNSIGNED, "bit(64)", limits).series("#");
        self.add(&UNSIGNED, "bit(9)", "0; 1; 48; 49; 92; 511")
            .series("#");
        self.add(&UNSIGNED, "year", "0; 1901; 1969; 1970; 2000; 2069; 2155");
    }

    fn add_fractions(&mut self) {
        use fields::{CAST_TO_CHAR, CAST_TO_TEXT, DECIMAL, DOUBLE, FLOAT};
        let short = "0; 1; -1; 0.5; 1.25; -1024.125";
        let singles = format!("{short}; 0.1; 16777216; 1.0000001; 3.4e38; 1.2e-38");
        let mut doubles = format!("{short}; 0.1; 0.3; 0.30000000000000004; 1.7e308; 2.3e-308");
        if self.backend == Postgres {
            doubles += "; 'NaN'; 'Infinity'; '-Infinity'";
        }
        self.add(&DOUBLE, "double precision", &doubles)
            .series("#.1");
        if self.backend != Postgres {
            self.add(&FLOAT, "double precision", short)
                .lossy("0.1; 0.10000000001; 16777217")
                .series("#.5");
        }
        if self.backend == Sqlite {
            self.add(&DECIMAL, "real", short)
                .lossy("1e-30; 2e-30; 1e30")
                .series("#.5");
            self.add(&CAST_TO_TEXT, "numeric", &format!("{short}; 0.3"))
                .lossy("0.30000000000000004")
                .series("#.5");
            return;
        }
        self.add(&FLOAT, "float(24)", &singles).series("#.1");
        let exact = format!("{short}; 0.00001; 9007199254740992.00001; 9007199254740992.00002");
        let long = "12345678901234567890123456789012345.00001; \
                    12345678901234567890123456789012345.00002";
        self.add(&DECIMAL, "decimal(40,5)", &exact)
            .lossy(long)
            .series("#.1");
        // sqlx cannot bind any value that it has read from PostgreSQL with a scale of 30.
        let precise = match self.backend {
            Postgres => "numeric",
            _ => "decimal(34,30)",
        };
        self.add(&DECIMAL, precise, "0; 1; -1; 0.5; 0.1; 1.25")
            .lossy("0.100000000000000000000000000001; 0.100000000000000000000000000002");
        let cast = match self.backend {
            Postgres => &CAST_TO_TEXT,
            _ => &CAST_TO_CHAR,
        };
        self.add(cast, "decimal(40,5)", &format!("{exact}; {long}"))
            .series("#.1");
    }

    fn add_text(&mut self, sql_type: &str, texts: &[&[&str]]) -> &mut Column {
        let backend = self.backend;
        let literal = |text: &str| {
            let hex = String::from_iter(text.bytes().map(|byte| format!("{byte:02x}")));
            match backend {
                Postgres if text.contains('\0') => None,
                Postgres => Some(format!("'{}'", text.replace('\'', "''"))),
                Sqlite => Some(format!("CAST(x'{hex}' AS TEXT)")),
                MariaDb | MySql => Some(format!("_utf8mb4 x'{hex}'")),
            }
        };
        let column = self.add(&fields::TEXT, sql_type, "").series("'s#'");
        column.ordinary = texts.concat().into_iter().filter_map(literal).collect();
        column
    }

    fn add_texts(&mut self) {
        let unicode = &[ASCII, LATIN, JAPANESE, ASTRAL];
        let (case_sensitive, types): (_, &[_]) = match self.backend {
            Postgres => ("text", &["text", "varchar(9)", "char(5)", "citext"]),
            Sqlite => (
                "text",
                &["text", "text COLLATE NOCASE", "text COLLATE RTRIM"],
            ),
            MariaDb | MySql => (
                "varchar(9) COLLATE utf8mb4_bin",
                &[
                    "varchar(9) COLLATE utf8mb4_general_ci",
                    "varchar(9) COLLATE utf8mb4_unicode_520_ci",
                    "varchar(9) COLLATE utf8mb4_bin",
                    "char(5) COLLATE utf8mb4_unicode_ci",
                    "char(5) CHARACTER SET utf16",
                    "varchar(9) COLLATE utf16_bin",
                    "varchar(9) CHARACTER SET utf32",
                ],
            ),
        };
        for sql_type in types {
            self.add_text(sql_type, unicode);
        }
        let lowercase = "'a'; 'b'; 'é'; 'ab'; ''";
        self.add(&fields::LOWERCASE, case_sensitive, lowercase)
            .lossy("'A'; 'É'; 'Ab'; 'aB'; 'Z'")
            .series("'s#'");
        let without_padding = match self.backend {
            Postgres | Sqlite => return,
            MariaDb => ["utf8mb4_nopad_bin", "utf8mb4_unicode_nopad_ci"],
            MySql => ["utf8mb4_0900_bin", "utf8mb4_0900_ai_ci"],
        };
        for collation in without_padding {
            self.add_text(&format!("varchar(9) COLLATE {collation}"), unicode);
        }
        let basic = &[ASCII, LATIN, JAPANESE];
        self.add_text("varchar(9) CHARACTER SET utf8mb3", basic);
        self.add_text("char(5) CHARACTER SET ucs2", basic);
        self.add_text("varchar(9) CHARACTER SET latin1", &[ASCII, LATIN]);
        self.add_text("char(5) COLLATE latin1_bin", &[ASCII, LATIN]);
        self.add_text("varchar(9) CHARACTER SET ascii", &[ASCII]);
        // These have a second code for a character.
        self.add_text("varchar(9) CHARACTER SET cp932", &[&["a", "\\"], JAPANESE])
            .lossy("x'8790'; x'879A'; x'ED40'");
        self.add_text("varchar(9) CHARACTER SET sjis", &[&["a", "\\"], JAPANESE])
            .lossy("x'5C'");
        let members = "'z'; 'a'; '2'; '1'; 'é'; 'it''s'; '?'; ''";
        for character_set in ["utf8mb4", "latin1"] {
            let list = members.replace(';', ",");
            let sql_type = format!("enum({list}) CHARACTER SET {character_set}");
            self.add(&fields::TEXT, &sql_type, members);
        }
    }

    fn add_bytes(&mut self) {
        use fields::BYTES;
        let bytes =
            "x''; x'00'; x'0000'; x'61'; x'41'; x'6120'; x'6100'; x'27'; x'5c'; x'ff'; x'c3'";
        match self.backend {
            Postgres => self
                .add(&BYTES, "bytea", &bytes.replace("x'", "'\\x"))
                .series("'s#'"),
            Sqlite => {
                self.add(&BYTES, "text", bytes).lossy("'a'; 'é'; 'b'; ''");
                self.add(&BYTES, "blob", bytes).series("x'0#'")
            }
            MariaDb | MySql => {
                self.add(&BYTES, "binary(3)", bytes).series("x'0#'");
                self.add(&BYTES, "varbinary(9)", bytes).series("x'0#'")
            }
        };
    }

    fn add_uuids(&mut self) {
        use fields::{TEXT_UUID, UUID};
        let texts = "'00000000-0000-0000-0000-000000000000'; \
                     'ffffffff-ffff-ffff-ffff-ffffffffffff'; \
                     '6ccd780c-baba-1026-9564-5b8c656024db'; \
                     '0195f3a2-5c27-7e00-8a3f-275c00202020'; \
                     'f47ac10b-58cc-4372-a567-0e02b2c3d479'; \
                     '00000001-0000-4000-8000-000000000000'";
        let text_series = "'00000#-0000-4000-8000-00000000000a'";
        let bytes = format!("x{}", texts.replace('-', "").replace("; ", "; x"));
        let byte_series = "x'00000#00004000800000000000000a'";
        let (text_type, native) = match self.backend {
            Postgres => ("varchar(36)", None),
            Sqlite => ("text", Some("blob")),
            MariaDb | MySql => ("char(36) COLLATE utf8mb4_bin", Some("binary(16)")),
        };
        if let Some(sql_type) = native {
            self.add(&UUID, sql_type, &bytes).series(byte_series);
        }
        if matches!(self.backend, Postgres | MariaDb) {
            self.add(&UUID, "uuid", texts).series(text_series);
        }
        self.add(&TEXT_UUID, text_type, texts)
            .lossy("'F47AC10B-58CC-4372-A567-0E02B2C3D479'; 'f47ac10b58cc4372a5670e02b2c3d47a'")
            .series(text_series);
    }

    fn add_times(&mut self) {
        use fields::{DATE, NAIVE, TIME, UTC, ZONED};
        let seconds = "'1970-01-02 00:00:01'; '2026-03-01 00:00:00'; '2026-03-01 08:00:00'; \
                       '2026-03-29 02:30:00'; '2026-10-25 02:30:00'; '2038-01-18 03:14:07'";
        let fractions = format!(
            "{seconds}; '2026-03-01 08:00:00.000001'; '2026-03-01 08:00:00.5'; \
             '2038-01-18 03:14:07.999999'"
        );
        let limits = format!("{fractions}; '1000-01-01 00:00:00'; '9999-12-30 23:59:59.999999'");
        let types: &[_] = match self.backend {
            Postgres => &[
                (&UTC, "timestamptz", limits.as_str()),
                (&ZONED, "timestamptz", &limits),
                (&NAIVE, "timestamp", &limits),
                (&NAIVE, "timestamp(0)", seconds),
            ],
            _ => &[
                (&UTC, "timestamp", seconds),
                (&UTC, "timestamp(6)", &fractions),
                (&UTC, "datetime(6)", &limits),
                (&ZONED, "timestamp(6)", &fractions),
                (&ZONED, "datetime", seconds),
                (&NAIVE, "datetime(6)", &limits),
            ],
        };
        for (field, sql_type, literals) in types {
            self.add(field, sql_type, literals)
                .series("'2026-04-01 08:@'");
        }
        let dates = "'0001-01-01'; '1582-10-10'; '1970-01-01'; '2024-02-29'; '9999-12-31'";
        let (lossy_dates, lossy_times) = match self.backend {
            Postgres => ("", "'24:00:00'"),
            MariaDb => ("'0000-00-00'; '2026-00-00'", "'24:00:00'; '-00:00:01'"),
            _ => ("", "'24:00:00'; '-00:00:01'; '838:59:59'"),
        };
        self.add(&DATE, "date", dates)
            .lossy(lossy_dates)
            .series("'2#-03-01'");
        let times = "'00:00:00'; '00:00:00.000001'; '00:00:01'; '12:00:00.5'; '23:59:59.999999'";
        self.add(&TIME, "time(6)", times)
            .lossy(lossy_times)
            .series("'08:@'");
    }

    /// SQLite stores times as text. The ordinary values have the format that sqlx binds.
    fn add_sqlite_times(&mut self) {
        use fields::{DATE, NAIVE, TIME, UTC, ZONED};
        let naive = "'0001-01-01 00:00:00'; '1970-01-01 00:00:00'; '2026-03-01 08:00:00'; \
                     '2026-03-01 08:00:00.000001'; '2026-03-01 08:00:00.500'; \
                     '9999-12-31 23:59:59.999999'";
        self.add(&NAIVE, "datetime", naive)
            .lossy("'2026-03-01T08:00:00'; '2026-03-01 09:00'; 1772352000; 2461100.5")
            .series("'2026-04-01 08:@'");
        let zoned = split(naive).map(|time| time[..time.len() - 1].replace(' ', "T") + "+00:00'");
        let zoned = Vec::from_iter(zoned).join("; ");
        for field in [&UTC, &ZONED] {
            self.add(field, "datetime", &zoned)
                .lossy("'2026-03-01 08:00:00'; '2026-03-01T10:00:00+02:00'; '2026-03-01T09:00:00Z'")
                .series("'2026-04-01T08:@+00:00'");
        }
        let dates = "'0001-01-01'; '1970-01-01'; '2024-02-29'; '2026-03-01'; '9999-12-31'";
        self.add(&DATE, "date", dates)
            .lossy("'2026-3-1'")
            .series("'2#-03-01'");
        let times = "'00:00:00'; '00:00:00.000001'; '12:00:00.500'; '23:59:59.999999'";
        self.add(&TIME, "time", times)
            .lossy("'00:00'; '12:00:00.5'; '24:00:00'")
            .series("'08:@'");
    }
}
