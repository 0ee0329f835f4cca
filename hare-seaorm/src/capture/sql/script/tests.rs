use super::*;
use crate::capture::data::operation::Operation::{Delete, Insert, Update};

const BACKENDS: &[DbBackend] = &[Postgres, MySql, Sqlite];

/// Formats the kind, the table and the initials of the operations, as in `INSERT s.t iu`.
fn describe(table: &WrittenTable) -> String {
    let mut operations = vec![Insert, Update, Delete];
    operations.retain(|operation| table.operations.contains(operation));
    let initials = String::from_iter(operations.iter().map(|operation| &operation.as_str()[..1]));
    format!("{} {} {initials}", table.kind, table.name)
}

/// Checks cases of the form `backends | statement | expected tables`.
fn assert_written_tables(cases: &[&str]) {
    for case in cases {
        let (backends, rest) = case.split_once(" | ").unwrap();
        let (sql, expected) = rest.split_once(" |").unwrap();
        for name in backends.replace("all", "Postgres MySql Sqlite").split(' ') {
            let backend = BACKENDS
                .iter()
                .find(|backend| format!("{backend:?}") == name)
                .unwrap();
            let found = Vec::from_iter(written_tables(sql, *backend).iter().map(describe));
            assert_eq!(found.join(", "), expected.trim(), "{name}: {sql}");
        }
    }
}

#[test]
fn inserts() {
    assert_written_tables(&[
        "all | INSERT INTO t (a) VALUES (1) | INSERT t i",
        "all | insert into s . t select * from b | INSERT s.t i",
        r#"Postgres | INSERT INTO "S"."T" ("a") VALUES ($1) RETURNING "a" | INSERT S.T i"#,
        "Postgres | INSERT INTO S.T VALUES (1) | INSERT s.t i",
        "Sqlite | INSERT INTO [a b] VALUES (1) | INSERT a b i",
        "MySql | INSERT t VALUES (1) | INSERT t i",
        "MySql | INSERT LOW_PRIORITY IGNORE INTO `a``b` SET c = 1 | INSERT a`b i",
        "Sqlite | INSERT OR REPLACE INTO t VALUES (1) | REPLACE t id",
        "Sqlite | INSERT OR IGNORE INTO t VALUES (1) | INSERT t i",
        "MySql Sqlite | REPLACE INTO t VALUES (1) | REPLACE t id",
        "MySql | REPLACE DELAYED t VALUES (1) | REPLACE t id",
        "Postgres Sqlite | INSERT INTO t VALUES (1) ON CONFLICT DO NOTHING | INSERT t i",
        "Postgres Sqlite | INSERT INTO t SELECT 1 FROM a JOIN b ON a.c = b.c WHERE true ON CONFLICT (id) WHERE x > 1 DO UPDATE SET a = 1 | INSERT t iu",
        "MySql | INSERT INTO t VALUES (1) ON DUPLICATE KEY UPDATE a = 1 | INSERT t iu",
        "Postgres | COPY s.t (a, b) FROM '/tmp/x' | INSERT s.t i",
        "Postgres | COPY t TO '/tmp/x' |",
        "MySql | LOAD DATA INFILE 'x' INTO TABLE t FIELDS TERMINATED BY ',' | INSERT t i",
        "MySql | LOAD DATA LOCAL INFILE 'x' REPLACE INTO TABLE t | REPLACE t id",
    ]);
}

#[test]
fn updates() {
    assert_written_tables(&[
        "all | UPDATE t SET a = 1 WHERE b IN (SELECT b FROM c) | UPDATE t u",
        "all | UPDATE t AS x SET a = (SELECT max(a) FROM b), c = 2 | UPDATE t u",
        "Postgres | UPDATE ONLY t * AS x SET a = 1 FROM b | UPDATE t u",
        "Postgres | UPDATE ONLY (t) SET a = 1 | UPDATE t u",
        "Sqlite | UPDATE OR IGNORE t SET a = 1 FROM b | UPDATE t u",
        "Sqlite | UPDATE OR REPLACE t SET a = 1 | UPDATE t ud",
        "MySql | UPDATE LOW_PRIORITY IGNORE `t` SET `a` = ? | UPDATE t u",
        "MySql | UPDATE a, b SET a.x = b.x WHERE a.id = b.id | UPDATE a u",
        "MySql | UPDATE a x JOIN s.b AS y ON x.id = y.id SET y.c = f(1, 2), y.d = 1 | UPDATE s.b u",
        "MySql | UPDATE a JOIN (SELECT * FROM b) c USING (id) SET a.x = 1, s.a.y = 2 | UPDATE a u",
        "MySql | UPDATE (a, b) LEFT JOIN c ON a.id = c.id SET a.x = 1, c.y = 1 | UPDATE a u, UPDATE c u",
        "MySql | UPDATE a, b SET x = 1 | UPDATE a u, UPDATE b u",
        r#"MySql | UPDATE "t" SET a = 1 | UPDATE t u"#,
    ]);
}

#[test]
fn deletes() {
    assert_written_tables(&[
        "all | DELETE FROM t WHERE a = 1 | DELETE t d",
        "all | DELETE FROM s.t | DELETE s.t d",
        "Postgres | DELETE FROM ONLY a AS x USING b, c WHERE x.id = b.id | DELETE a d",
        "MySql | DELETE QUICK IGNORE FROM t ORDER BY a LIMIT 1 | DELETE t d",
        "MySql | DELETE x, b FROM a AS x JOIN b ON x.id = b.id WHERE x.c = 1 | DELETE a d, DELETE b d",
        "MySql | DELETE s.a.*, c.* FROM s.a JOIN b JOIN c | DELETE s.a d, DELETE c d",
        "MySql | DELETE FROM x USING a AS x JOIN b WHERE x.id = b.id | DELETE a d",
        "MySql | DELETE a FROM s.a, b | DELETE s.a d",
        "Postgres MySql | TRUNCATE TABLE t | TRUNCATE t d",
        "Postgres | TRUNCATE ONLY a, s.b * RESTART IDENTITY | TRUNCATE a d, TRUNCATE s.b d",
    ]);
}

#[test]
fn a_merge_has_the_operations_of_its_when_clauses() {
    assert_written_tables(&[
        "Postgres | MERGE INTO ONLY t AS x USING b ON x.id = b.id WHEN MATCHED AND b.c > 1 THEN DELETE WHEN NOT MATCHED THEN INSERT VALUES (1) | MERGE t id",
        "Postgres | MERGE INTO t USING b ON true WHEN MATCHED THEN UPDATE SET a = 1 WHEN NOT MATCHED THEN DO NOTHING | MERGE t u",
    ]);
}

#[test]
fn writes_in_and_after_a_with_clause_are_found() {
    assert_written_tables(&[
        "all | WITH RECURSIVE a (x, y) AS (SELECT 1), b AS (SELECT 2) UPDATE t SET a = 1 | UPDATE t u",
        "Postgres | WITH gone AS NOT MATERIALIZED (DELETE FROM a RETURNING *), n AS (INSERT INTO b SELECT * FROM gone) SELECT 1 | DELETE a d, INSERT b i",
        "Postgres | WITH RECURSIVE a AS (SELECT 1) SEARCH DEPTH FIRST BY x SET y INSERT INTO t SELECT 1 | INSERT t i",
        "all | WITH a AS (SELECT 1) SELECT * FROM a |",
    ]);
}

#[test]
fn writes_after_a_search_or_cycle_clause_are_found() {
    assert_written_tables(&[
        "Postgres | WITH RECURSIVE a AS (SELECT 1) SEARCH DEPTH FIRST BY x, y SET z, b AS (DELETE FROM t) SELECT 1 | DELETE t d",
        "Postgres | WITH RECURSIVE a AS (SELECT 1) CYCLE x, y SET z TO 1 DEFAULT 0 USING p, b AS (DELETE FROM t) SELECT 1 | DELETE t d",
        "Postgres | WITH RECURSIVE a AS (SELECT 1) SEARCH BREADTH FIRST BY set SET z CYCLE x SET c USING p, b AS (DELETE FROM t) UPDATE u SET a = 1 | DELETE t d, UPDATE u u",
    ]);
}

#[test]
fn an_explain_is_a_write_only_if_it_executes_the_statement() {
    assert_written_tables(&[
        "Postgres | EXPLAIN (ANALYZE, BUFFERS) UPDATE t SET a = 1 | UPDATE t u",
        "MySql | ANALYZE FORMAT=JSON DELETE FROM t | DELETE t d",
        "MySql | SET STATEMENT max_statement_time=1 FOR DELETE FROM t | DELETE t d",
        "all | EXPLAIN DELETE FROM t |",
        "Postgres Sqlite | ANALYZE t |",
        "MySql | SET names = 'utf8mb4' |",
    ]);
}

#[test]
fn other_statements_write_no_tables() {
    assert_written_tables(&[
        "all | SELECT * FROM t FOR UPDATE |",
        "all | SELECT 'UPDATE t SET a = 1' |",
        "all | /* UPDATE t SET a = 1 */ SELECT 1 -- ; DELETE FROM t |",
        "all | CREATE TABLE t (a int) |",
        "all | CREATE TRIGGER x AFTER INSERT ON t BEGIN UPDATE t SET a = 1; END |",
        "all | SAVEPOINT hare_write |",
        "all |  |",
    ]);
}

#[test]
fn comments_and_several_statements() {
    assert_written_tables(&[
        "all | /* a */ UPDATE /* b */ t -- c\n SET a = 1 | UPDATE t u",
        "all | SELECT 1; DELETE FROM a; INSERT INTO b VALUES (';') | DELETE a d, INSERT b i",
        "all | CREATE TABLE a (b int); DELETE FROM t | DELETE t d",
        "MySql Sqlite | SELECT 1; CREATE TRIGGER x AFTER INSERT ON t FOR EACH ROW BEGIN SELECT 1; DELETE FROM t; END |",
        "Sqlite | CREATE TRIGGER x AFTER INSERT ON t BEGIN SELECT 1; END; DELETE FROM t | DELETE t d",
        "MySql | CREATE PROCEDURE p() BEGIN IF a THEN BEGIN DO 1; END; END IF; DELETE FROM a; END p; DELETE FROM t | DELETE t d",
        "Postgres | CREATE FUNCTION f() RETURNS void AS $$ BEGIN DELETE FROM a; END $$; DELETE FROM t | DELETE t d",
        "Postgres | ALTER TABLE t DISABLE TRIGGER x; DELETE FROM t | DELETE t d",
        "MySql | /*!50000 DELETE */ FROM t # x | DELETE t d",
    ]);
}

#[test]
fn unusual_names_and_wrapped_writes_are_found() {
    assert_written_tables(&[
        "Sqlite | DELETE FROM 'main'.'t' | DELETE main.t d",
        "MySql | DELETE FROM 2fa | DELETE 2fa d",
        "MySql | UPDATE t PARTITION (p0) x SET x.a = 1 | UPDATE t u",
        "MySql | BEGIN NOT ATOMIC DELETE FROM t; END | DELETE t d",
        "Postgres | CREATE TABLE a AS (WITH b AS (DELETE FROM t RETURNING *) SELECT * FROM b) | DELETE t d",
        "Postgres | COPY (DELETE FROM t RETURNING *) TO '/tmp/x' | DELETE t d",
        "Postgres | PREPARE p (int) AS DELETE FROM t WHERE id = $1 | DELETE t d",
        "Postgres | EXPLAIN ANALYSE DELETE FROM t | DELETE t d",
        "Postgres | COPY (SELECT * FROM t) TO '/tmp/x' |",
        "all | CREATE TABLE a AS SELECT * FROM t |",
    ]);
}

#[test]
fn every_name_of_an_unclear_write_counts() {
    for (backend, sql) in [
        (Postgres, r#"DELETE FROM U&"\0074""#),
        (
            Postgres,
            "DO $$BEGIN EXECUTE format('TRUNCATE %I', 't'); END$$",
        ),
        (
            Postgres,
            "DO LANGUAGE plperl $$spi_exec_query('TRUNCATE t')$$",
        ),
        (Postgres, r#"DO 'BEGIN TRUNCATE U&"\\0074"; END'"#),
        (MySql, "DELETE FROM [t]"),
        (MySql, r"EXECUTE IMMEDIATE CONCAT('DELETE ', 'FROM\nt')"),
        (MySql, "UPDATE { OJ a LEFT JOIN t ON true } SET n = 1"),
        (Sqlite, "SELECT '; DELETE FROM t"),
    ] {
        let mentioned = WrittenTable::mentioned(to_table_name(vec!["t".to_owned()]));
        assert!(written_tables(sql, backend).contains(&mentioned), "{sql}");
    }
}

#[test]
fn a_write_in_any_dialect_counts() {
    assert_written_tables(&[
        r"Postgres MySql | SELECT '\'; DELETE FROM t; -- ' | DELETE t d",
        r"Postgres MySql | SELECT '\''; DELETE FROM t; -- ' | DELETE t d",
        r"MySql | SELECT '\''; SET sql_mode = @a; SELECT '\'; DELETE FROM t; -- ' | DELETE t d",
        r"MySql | INSERT INTO a VALUES ('it\'s; DELETE FROM t') | INSERT a i",
        "MySql | SELECT 1 /*!99999 ' */; DELETE FROM t; -- ' | DELETE t d",
        "MySql Sqlite | SELECT 1 AS a, $a$; DELETE FROM t; SELECT $a$ | DELETE t d",
    ]);
}

#[test]
fn verbs_in_other_clauses_are_no_writes() {
    assert_written_tables(&[
        "all | ALTER TABLE t ADD FOREIGN KEY (a) REFERENCES b ON DELETE CASCADE |",
        "Postgres | WITH copy AS (SELECT delete FROM t FOR UPDATE) SELECT * FROM copy |",
        "Postgres | DO $$BEGIN IF true THEN REVOKE INSERT, UPDATE ON t FROM a; END IF; END$$ |",
        "Postgres | DO $$BEGIN PERFORM FROM t FOR UPDATE; EXECUTE 'GRANT DELETE ON t'; END$$ |",
        "MySql | SET @a = 'ALTER TABLE t ADD b int'; PREPARE s FROM @a; EXECUTE s |",
    ]);
}

#[test]
fn malformed_sql_does_not_panic() {
    let pieces = [
        "UPDATE", "DELETE", "FROM", "(", ")", ",", ".", "*", "t", "'", "\"", "$a$", "WITH", "AS",
        "SET", ";", "ON", "/*", "ä",
    ];
    for first in pieces {
        for second in pieces {
            for third in pieces {
                for backend in BACKENDS {
                    written_tables(&format!("{first} {second} {third}"), *backend);
                    written_tables(&format!("INSERT {first}{second}{third}"), *backend);
                    written_tables(&format!("WITH a AS {first} {second} {third}"), *backend);
                }
            }
        }
    }
}
