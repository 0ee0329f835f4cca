//! Reads the indexes, the foreign keys and the `AUTO_INCREMENT` column of a MariaDB or MySQL table
//! without starting the transaction's snapshot.
//!
//! MySQL's `information_schema` and `SHOW INDEX` read InnoDB tables
//! (<https://dev.mysql.com/doc/refman/8.4/en/data-dictionary-information-schema.html>). Under
//! REPEATABLE READ they start the snapshot, so the caller's later reads would miss what others
//! commit while its write waits for a lock. `SHOW CREATE TABLE` does not start the snapshot, and is
//! faster on both servers.
//!
//! Tested in `tests/databases/isolation.rs`.

use sea_orm::{ConnectionTrait, DbBackend, DbErr, Statement, TryGetableMany};

use super::catalog::CatalogScope;
use super::conn::Conn;
use super::identifier::backticked;
use crate::error::{is_denied, is_unknown_or_denied, is_unknown_table};
use crate::sql::{QualifiedName, Token, TokenCursor, Tokenizer};

#[derive(Debug, PartialEq, Eq)]
pub(crate) struct MysqlIndex {
    pub(crate) name: String,
    pub(crate) is_unique: bool,
    pub(crate) parts: Vec<IndexPart>,
}

/// One column or expression of an index.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct IndexPart {
    /// `None` for an expression.
    pub(crate) column: Option<String>,
    /// The length of the indexed prefix, if the index does not cover the whole value.
    pub(crate) prefix: Option<i64>,
}

impl IndexPart {
    /// Returns true if this part indexes `column`. The comparison is case-insensitive.
    pub(crate) fn is_on(&self, column: &str) -> bool {
        self.column
            .as_deref()
            .is_some_and(|name| name.to_lowercase() == column.to_lowercase())
    }
}

impl Conn<'_> {
    /// Returns the indexes of a table. A view or a missing table has none.
    pub(crate) async fn mysql_indexes(
        self,
        schema: Option<&str>,
        table: &str,
    ) -> Result<Vec<MysqlIndex>, DbErr> {
        match self.show_create_table("", schema, table).await {
            Ok(definition) => Ok(parse_indexes(&definition)),
            Err(error) if is_unknown_table(&error) => Ok(Vec::new()),
            // Fall back to `information_schema`. `SHOW CREATE TABLE` is denied if the role has only
            // column privileges, or lacks `SHOW VIEW`.
            Err(error) if is_denied(&error) => self.indexes_from_catalog(schema, table).await,
            Err(error) => Err(error),
        }
    }

    /// Returns the tables whose changes cascade directly to `table`. Returns `None` for a view, for
    /// a name that is not in the catalog, and if the role may not read the definition.
    pub(crate) async fn cascading_parents(
        self,
        table: &[String],
    ) -> Result<Option<Vec<QualifiedName>>, DbErr> {
        let (schema, table) = match table {
            [schema, table] => (Some(schema.as_str()), table.as_str()),
            name => (None, name.last().map_or("", String::as_str)),
        };
        let mut parents = match self.show_create_table("", schema, table).await {
            Ok(definition) => parse_cascading_parents(&definition),
            Err(error) if is_unknown_or_denied(&error) => None,
            Err(error) => return Err(error),
        };
        for parent in parents.iter_mut().flatten() {
            // A definition omits the database of a parent if it is the table's own.
            if let (Some(schema), 1) = (schema, parent.len()) {
                parent.insert(0, schema.to_owned());
            }
        }
        Ok(parents)
    }

    /// Returns whether an integer column is `AUTO_INCREMENT`. Returns `None` for a view, and if the
    /// role may not read the table's definition.
    pub(crate) async fn is_auto_increment(
        self,
        schema: Option<&str>,
        table: &str,
        column: &str,
    ) -> Result<Option<bool>, DbErr> {
        // In some modes, such as `ORACLE`, MariaDB would omit `AUTO_INCREMENT`.
        let prefix = "/*M! SET STATEMENT sql_mode = '' FOR */ ";
        match self.show_create_table(prefix, schema, table).await {
            Ok(definition) => Ok(parse_auto_increment(&definition, column)),
            Err(error) if is_denied(&error) => Ok(None),
            Err(error) => Err(error),
        }
    }

    /// Returns the statement that creates a table or view. `prefix` precedes the `SHOW`.
    async fn show_create_table(
        self,
        prefix: &str,
        schema: Option<&str>,
        table: &str,
    ) -> Result<String, DbErr> {
        let quoted_names: Vec<String> = schema.into_iter().chain([table]).map(backticked).collect();
        let show = format!("{prefix}SHOW CREATE TABLE {}", quoted_names.join("."));
        let show = Statement::from_string(DbBackend::MySql, show);
        let Some(row) = self.query_one_raw(show).await? else {
            return Ok(String::new());
        };
        // Read the text as bytes, because the default value of a binary column can make it invalid
        // UTF-8.
        let definition = row.try_get_by_index::<Vec<u8>>(1)?;
        Ok(String::from_utf8_lossy(&definition).into_owned())
    }

    /// Reads the indexes from `information_schema`, for roles that may not run `SHOW CREATE TABLE`.
    async fn indexes_from_catalog(
        self,
        schema: Option<&str>,
        table: &str,
    ) -> Result<Vec<MysqlIndex>, DbErr> {
        let sql = format!(
            "SELECT CAST(INDEX_NAME AS CHAR), CAST(NON_UNIQUE AS SIGNED), CAST(COLUMN_NAME AS CHAR), \
             CAST(SUB_PART AS SIGNED) FROM information_schema.STATISTICS \
             WHERE TABLE_SCHEMA = {} AND TABLE_NAME = ? ORDER BY INDEX_NAME, SEQ_IN_INDEX",
            if schema.is_some() { "?" } else { "DATABASE()" }
        );
        let names = schema.into_iter().chain([table]).map(Into::into);
        let statement = Statement::from_sql_and_values(DbBackend::MySql, sql, names);
        let mut indexes: Vec<MysqlIndex> = Vec::new();
        for row in self
            .query_catalog_for_write(statement, CatalogScope::OneTable)
            .await?
        {
            let (name, non_unique, column, prefix) =
                <(String, i64, _, _)>::try_get_many_by_index(&row)?;
            let part = IndexPart { column, prefix };
            match indexes.last_mut().filter(|last| last.name == name) {
                Some(index) => index.parts.push(part),
                None => indexes.push(MysqlIndex {
                    name,
                    is_unique: non_unique == 0,
                    parts: vec![part],
                }),
            }
        }
        Ok(indexes)
    }
}

/// Returns true if the output of `SHOW CREATE TABLE` is that of a table, and not of a view.
fn defines_table(definition: &str) -> bool {
    let tokens = Tokenizer::of_mysql_definition(definition);
    tokens.take(3).any(|token| token.is_keyword("table"))
}

/// Returns whether the output of `SHOW CREATE TABLE` declares `column` as `AUTO_INCREMENT`, or
/// `None` if it does not declare the column.
fn parse_auto_increment(definition: &str, column: &str) -> Option<bool> {
    if !defines_table(definition) {
        return None;
    }
    let tokens: Vec<Token<'_>> = Tokenizer::of_mysql_definition(definition).collect();
    let items = TokenCursor::new(&tokens, DbBackend::MySql).take_first_list();
    items.into_iter().find_map(|mut item| {
        let is_column = item.take_identifier()?.to_lowercase() == column.to_lowercase();
        is_column.then(|| item.skip_past("auto_increment"))
    })
}

/// Extracts the parents of the foreign keys that have an action from the output of
/// `SHOW CREATE TABLE`. Returns `None` for a view.
fn parse_cascading_parents(definition: &str) -> Option<Vec<QualifiedName>> {
    let tokens: Vec<Token<'_>> = Tokenizer::of_mysql_definition(definition).collect();
    let items = TokenCursor::new(&tokens, DbBackend::MySql).take_first_list();
    let parents = items.into_iter().filter_map(|mut item| {
        item.skip_past("references");
        let parent = item.take_qualified_name()?;
        item.take_until_keyword(&["cascade", "set"]);
        (!item.is_at_end()).then_some(parent)
    });
    defines_table(definition).then(|| parents.collect())
}

/// Extracts the indexes from the output of `SHOW CREATE TABLE`.
fn parse_indexes(definition: &str) -> Vec<MysqlIndex> {
    let tokens: Vec<Token<'_>> = Tokenizer::of_mysql_definition(definition).collect();
    let items = TokenCursor::new(&tokens, DbBackend::MySql).take_first_list();
    items.into_iter().filter_map(parse_index).collect()
}

/// Parses one item of a table definition, such as `UNIQUE KEY u (a, b)`.
///
/// Returns `None` for columns, constraints, and `FULLTEXT` or `SPATIAL` indexes.
fn parse_index(mut item: TokenCursor<'_, '_>) -> Option<MysqlIndex> {
    let is_primary = item.eat("primary");
    let is_unique = is_primary || item.eat("unique");
    if !item.eat("key") {
        return None;
    }
    let name = if is_primary {
        "PRIMARY".to_owned()
    } else {
        item.take_identifier()?
    };
    let parts = item.take_first_list().into_iter().map(parse_index_part);
    Some(MysqlIndex {
        name,
        is_unique,
        parts: parts.collect(),
    })
}

/// Parses `column`, `column(prefix_length)` or `(expression)`.
fn parse_index_part(mut part: TokenCursor<'_, '_>) -> IndexPart {
    let column = part.take_identifier();
    let length = part.take_parenthesized().filter(|_| column.is_some());
    let prefix = length.and_then(|mut length| length.take_identifier()?.parse().ok());
    IndexPart { column, prefix }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn summary(definition: &str) -> Vec<String> {
        let describe = |index: MysqlIndex| {
            let parts = index
                .parts
                .into_iter()
                .map(|part| (part.column, part.prefix));
            format!(
                "{} {} {:?}",
                index.name,
                index.is_unique,
                Vec::from_iter(parts)
            )
        };
        parse_indexes(definition)
            .into_iter()
            .map(describe)
            .collect()
    }

    #[test]
    fn indexes_are_found_among_comments_defaults_and_odd_names() {
        let definition = r"CREATE TABLE `t(,` (
          `id` decimal(10,2) NOT NULL COMMENT 'it''s, KEY `no` (`id`), \\',
          `KEY a` enum('x)','y') DEFAULT (concat(_utf8mb4'a',_utf8mb4'b')),
          PRIMARY KEY (`id`,`KEY a` DESC) USING BTREE,
          UNIQUE KEY `u``(` (`a``b`(10)) COMMENT ',',
          UNIQUE KEY `f` ((lower(`name`)),`id`),
          KEY `k` (`name`) /*!80000 INVISIBLE */,
          FULLTEXT KEY `words` (`name`),
          CONSTRAINT `c` FOREIGN KEY (`id`) REFERENCES `p` (`id`)
        ) ENGINE=InnoDB /*!50100 PARTITION BY KEY (id) */";
        let expected = [
            r#"PRIMARY true [(Some("id"), None), (Some("KEY a"), None)]"#,
            r#"u`( true [(Some("a`b"), Some(10))]"#,
            r#"f true [(None, None), (Some("id"), None)]"#,
            r#"k false [(Some("name"), None)]"#,
        ];
        assert_eq!(summary(definition), expected);
    }

    #[test]
    fn every_quoting_style_is_read() {
        for table in [
            r#"CREATE TABLE "t" ("a" text, UNIQUE KEY "u" ("a"(3)))"#,
            "CREATE TABLE t (a text, UNIQUE KEY u (a(3)))",
        ] {
            assert_eq!(summary(table), [r#"u true [(Some("a"), Some(3))]"#]);
        }
    }

    #[test]
    fn names_that_resemble_literals_are_read() {
        let bare = "CREATE TABLE t ($a$ int, 1st text, UNIQUE KEY 2nd (1st(3),$a$))";
        let expected = r#"2nd true [(Some("1st"), Some(3)), (Some("$a$"), None)]"#;
        assert_eq!(summary(bare), [expected]);
        let quoted = r#"CREATE TABLE "t" ("a\" int, UNIQUE KEY "u" ("a\"))"#;
        assert_eq!(summary(quoted), [r#"u true [(Some("a\\"), None)]"#]);
    }

    #[test]
    fn a_bare_name_may_contain_non_ascii_whitespace() {
        let bare = "CREATE TABLE t (UNIQUE KEY u\u{3000}v (a\u{a0}b,\u{3000}c))";
        let index = parse_indexes(bare).remove(0);
        assert_eq!(index.name, "u\u{3000}v");
        let columns = index.parts.into_iter().filter_map(|part| part.column);
        assert_eq!(Vec::from_iter(columns), ["a\u{a0}b", "\u{3000}c"]);
    }

    #[test]
    fn auto_increment_is_found_only_as_an_attribute() {
        let definition = "CREATE TABLE `t` (`Id` int(11) NOT NULL AUTO_INCREMENT, \
            `n` int COMMENT 'no AUTO_INCREMENT here', PRIMARY KEY (`Id`)) AUTO_INCREMENT=7";
        let found = ["id", "n", "other"].map(|column| parse_auto_increment(definition, column));
        assert_eq!(found, [Some(true), Some(false), None]);
        let view = "CREATE VIEW `v` AS select (`id`) from `t`";
        assert_eq!(parse_auto_increment(view, "id"), None);
    }

    #[test]
    fn only_a_foreign_key_with_an_action_has_a_cascading_parent() {
        let definition = "CREATE TABLE `t` (`a` set('x') COMMENT 'REFERENCES b', \
            CONSTRAINT `c` FOREIGN KEY (`a`) REFERENCES `p` (`id`) ON DELETE NO ACTION, \
            CONSTRAINT `d` FOREIGN KEY (`a`) REFERENCES `s`.`q` (`id`) ON DELETE SET NULL)";
        assert_eq!(parse_cascading_parents(definition).unwrap(), [["s", "q"]]);
        assert_eq!(parse_cascading_parents("CREATE VIEW `v` AS select 1"), None);
    }

    #[test]
    fn a_view_has_no_index() {
        assert_eq!(
            parse_indexes("CREATE VIEW `v` AS select `t`.`a` from `t` where (`t`.`a` > 1)"),
            []
        );
    }
}
