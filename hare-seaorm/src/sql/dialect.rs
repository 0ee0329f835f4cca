//! The settings and server versions that change how SQL text splits into tokens.

use itertools::{Itertools, chain};

/// How a session reads SQL text. The default has the default settings, and executes the content of
/// every `/*! ... */` on MariaDB and MySQL.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct Dialect {
    pub(crate) escapes: Escapes,
    pub(crate) server: Option<MysqlServer>,
}

/// The quotes in which a backslash escapes the next character.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) enum Escapes {
    /// All strings on MySQL, and only `E'..'` on PostgreSQL.
    #[default]
    Default,
    /// None under MySQL's `NO_BACKSLASH_ESCAPES`, and all strings if PostgreSQL's
    /// `standard_conforming_strings` is off.
    Inverted,
    /// Only `'..'`, under MySQL's `ANSI_QUOTES`.
    AnsiQuotes,
}

/// A server and its version, such as 80400 for 8.4.0.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub(crate) enum MysqlServer {
    MariaDb(u32),
    MySql(u32),
}

const OLDEST_MYSQL: u32 = 80_000;
const OLDEST_MARIADB: u32 = 100_000;

/// The version from which MySQL reads `$tag$ ... $tag$` as a string.
const MYSQL_WITH_DOLLAR_QUOTES: u32 = 80_100;

impl MysqlServer {
    /// Returns one server for each way in which servers can read `text`.
    pub(crate) fn distinguished_by(text: &str) -> Vec<Self> {
        let starts = chain(text.match_indices("/*!"), text.match_indices("/*M!"));
        let comments = starts.filter_map(|(start, _)| ExecutableComment::parse(&text[start..]));
        let dollar_quotes = text.contains('$').then_some(MYSQL_WITH_DOLLAR_QUOTES);
        let versions = chain(comments.map(|comment| comment.version), dollar_quotes);
        let servers = versions.flat_map(|version| {
            [
                Self::MySql(version.max(OLDEST_MYSQL)),
                Self::MariaDb(version.max(OLDEST_MARIADB)),
            ]
        });
        let mut servers = servers.collect_vec();
        if !servers.is_empty() {
            servers.extend([Self::MySql(OLDEST_MYSQL), Self::MariaDb(OLDEST_MARIADB)]);
        }
        servers.into_iter().unique().collect()
    }

    pub(super) fn has_dollar_quotes(self) -> bool {
        matches!(self, Self::MySql(MYSQL_WITH_DOLLAR_QUOTES..))
    }
}

/// The opening delimiter of a comment such as `/*!50100 ... */` or `/*M!100100 ... */`:
/// <https://mariadb.com/kb/en/comment-syntax/>.
#[derive(Debug, Clone, Copy)]
pub(super) struct ExecutableComment {
    pub(super) len: usize,
    /// The oldest version that executes the content, or 0.
    version: u32,
    is_for_mariadb: bool,
}

/// What a server does with an [`ExecutableComment`].
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum CommentUse {
    Executed,
    /// It is skipped because of its version, and may contain one level of other comments.
    Skipped,
    /// It is an ordinary comment.
    Ordinary,
}

impl ExecutableComment {
    /// Returns `None` if `text` does not start with an executable comment.
    pub(super) fn parse(text: &str) -> Option<Self> {
        let rest = (text.strip_prefix("/*!")).or_else(|| text.strip_prefix("/*M!"))?;
        let digits = rest.bytes().take(6).take_while(u8::is_ascii_digit).count();
        let digits = if digits < 5 { 0 } else { digits };
        Some(Self {
            len: text.len() - rest.len() + digits,
            version: rest[..digits].parse().unwrap_or(0),
            is_for_mariadb: text.starts_with("/*M"),
        })
    }

    pub(super) fn use_by(self, server: Option<MysqlServer>) -> CommentUse {
        let is_for_mysql = !self.is_for_mariadb && (50_700..100_000).contains(&self.version);
        match server {
            Some(MysqlServer::MySql(_)) if self.is_for_mariadb => CommentUse::Ordinary,
            Some(MysqlServer::MariaDb(_)) if is_for_mysql => CommentUse::Skipped,
            Some(MysqlServer::MySql(own) | MysqlServer::MariaDb(own)) if own < self.version => {
                CommentUse::Skipped
            }
            _ => CommentUse::Executed,
        }
    }
}
