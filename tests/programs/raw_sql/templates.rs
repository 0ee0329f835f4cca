//! The statements that scripts consist of.
//!
//! A template starts with its databases: `p` for PostgreSQL, `a` for MariaDB, `m` for MySQL and `s`
//! for SQLite. Spaces separate its tokens, and `[[ ... ]]` becomes a string. The placeholders are:
//!
//! | Placeholder | Value |
//! |---|---|
//! | `<t>` | Any table or view |
//! | `<c>`, `<o>`, `<p>` | A captured table, the uncaptured one, and the captured tables' parent |
//! | `<a>` | The statement's alias |
//! | `<k>`, `<K>` | A column of `<o>` that is named like a keyword, without and with quotes |
//! | `<s>`, `<i>` | A string and an unused id |
//! | `<call>` | A procedure |
//! | `<new>` | The name of the object that the statement creates |
//! | `<sql>` | One of [`WRITES`] |

pub const WRITES: &[&str] = &[
    "pams UPDATE <t> SET n = n + 1",
    "pams UPDATE <t> SET n = n + 1 WHERE <s> <> 'x'",
    "pams UPDATE <t> SET id = id + 1",
    "pams UPDATE <t> SET id = id , n = 7",
    "pams UPDATE <t> AS <a> SET n = <a>.n + 1",
    "pams UPDATE <o> SET s = <s> , <K> = ( SELECT MAX(n) FROM <c> )",
    "pams DELETE FROM <t>",
    "pams DELETE FROM <t> WHERE id IN ( SELECT 1 FROM raw_idle UNION SELECT 1 )",
    "pams INSERT INTO <t> ( id , n ) VALUES ( <i> , 1 )",
    "pams INSERT INTO <o> ( id , s ) SELECT <i> , <s> FROM <c>",
    "pms WITH <a> AS ( SELECT 1 AS n ) DELETE FROM <t>",
    "ps UPDATE <t> SET ( n , id ) = ( 2 , 2 )",
    "ps UPDATE <t> AS x SET n = 2 FROM <c> AS <a> WHERE <a>.id = x.id RETURNING 1",
    "ps INSERT INTO <t> ( id ) VALUES ( 1 ) ON CONFLICT ( id ) DO UPDATE SET id = excluded.id",
    "ps INSERT INTO <p> VALUES ( 1 , 2 ) ON CONFLICT ( id ) DO UPDATE SET id = excluded.n",
    "ps INSERT INTO <p> VALUES ( 1 , 2 ) ON CONFLICT DO NOTHING",
    "p DELETE FROM ONLY <t> <a> USING <o> o WHERE o.<k> = <a>.id",
    "p WITH <a> AS ( DELETE FROM <t> RETURNING 1 ) INSERT INTO <o> ( id ) VALUES ( <i> )",
    "p MERGE INTO <t> x USING <c> <a> ON x.id = <a>.id WHEN MATCHED THEN UPDATE SET id = 2",
    "p TRUNCATE <o> , <t> CASCADE",
    "s UPDATE OR REPLACE <t> SET n = 2",
    "s INSERT OR REPLACE INTO <t> ( id ) VALUES ( 1 )",
    "s UPDATE <p> SET id = 'id'",
    "ams REPLACE INTO <t> ( id ) VALUES ( 1 )",
    "am INSERT IGNORE <t> SET id = <i>",
    "am INSERT INTO <t> ( id ) VALUES ( 1 ) ON DUPLICATE KEY UPDATE id = VALUES(id) , n = 2",
    "am INSERT INTO <p> VALUES ( 1 , 2 ) ON DUPLICATE KEY UPDATE id = VALUES(n)",
    "m INSERT INTO <p> VALUES ( 1 , 2 ) AS new ON DUPLICATE KEY UPDATE id = new.id",
    "am UPDATE <p> SET _rowid = 2",
    "am UPDATE <o> o JOIN <t> <a> ON o.<k> = <a>.id SET o.n = o.<k> , <a>.n = 2",
    "am UPDATE <o> o , <c> <a> SET o.<k> = <a>.n , o.s = <s>",
    "am UPDATE ( <o> o STRAIGHT_JOIN <t> <a> ) SET o.n = @<k> , <a>.n = 2",
    "am UPDATE raw_idle o RIGHT JOIN <t> <a> ON <a>.id = 1e0JOIN <o> x SET <a>.n = 2",
    "am UPDATE { OJ <t> <a> LEFT OUTER JOIN raw_idle ON TRUE } SET n = 2",
    "am DELETE <a> FROM <o> o JOIN <p> p ON p.id = o.<k> JOIN <t> <a>",
    "am DELETE FROM <a>.* USING <t> AS <a> , <c> c WHERE c.id = 1",
    "am TRUNCATE <o>",
    "pam CALL <call> ( )",
];

pub const READS: &[&str] = &[
    "pams SELECT <s> , <s> FROM <c>",
    "pams SELECT o.<K> AS <a> FROM <o> o , <c>",
    "pams SELECT replace( <s> , 'a' , 'b' ) AS <a> FROM <c>",
    "pams WITH <a> AS ( SELECT * FROM <c> ) SELECT * FROM <a>",
    "pam SELECT o.<k> FROM <o> o , <c> FOR UPDATE",
    "p SELECT delete FROM <o> , <c>",
    "s SELECT $a(';) , 1 FROM <c>",
    "a SELECT 1 AS $a$ FROM <c>",
    "pams EXPLAIN DELETE FROM <c>",
];

/// Statements that run the statements in them.
pub const WRAPPERS: &[&str] = &[
    "p EXPLAIN ANALYZE <sql>",
    "p EXPLAIN ( \"analyze\" , VERBOSE ) <sql>",
    "p COPY ( DELETE FROM <t> RETURNING 1 ) TO '/dev/null'",
    "p DO [[ BEGIN IF true THEN <sql> ; END IF ; END ]]",
    "p DO [[ DECLARE r record ; BEGIN FOR r IN SELECT 1 FROM <c> LOOP <sql> ; END LOOP ; END ]]",
    "p DO [[ BEGIN EXECUTE [[ <sql> ]] ; END ]]",
    "p SET LOCAL lock_timeout = '9s' ; <sql> ; COMMIT",
    "a ANALYZE <sql>",
    "a SET STATEMENT max_statement_time = 9 FOR <sql>",
    "a BEGIN NOT ATOMIC DECLARE x int ; comment : BEGIN <sql> ; END ; END",
    "a IF 1 THEN <sql> ; ELSE <sql> ; END IF",
    "a FOR i IN 1 .. 1 DO <sql> ; END FOR",
    "a EXECUTE IMMEDIATE [[ <sql> ]]",
    "am SET @s = [[ <sql> ]] ; PREPARE s FROM @s ; EXECUTE s",
];

/// Statements that create an object, after the kind of that object.
pub const DEFINITIONS: &[&str] = &[
    "pams VIEW CREATE VIEW <new> AS SELECT n AS event , id AS begin FROM <t>",
    "pam VIEW CREATE VIEW <new> AS SELECT id , n FROM <t> ; DELETE FROM <new>",
    "pams TABLE CREATE TABLE <new> ( id int , begin int , copy int , \
     FOREIGN KEY ( id ) REFERENCES raw_idle ( id ) ON DELETE CASCADE ON UPDATE SET NULL )",
    "pams TABLE CREATE TABLE <new> AS SELECT id AS event , n AS begin FROM <c>",
    "p TABLE CREATE TABLE <new> AS WITH x AS ( DELETE FROM <t> RETURNING 1 AS n ) TABLE x",
    "ams TRIGGER CREATE TRIGGER <new> AFTER INSERT ON raw_hook FOR EACH ROW BEGIN \
     UPDATE raw_other SET n = CASE WHEN begin THEN 1 END ; DELETE FROM raw_item ; END",
    "am TRIGGER CREATE DEFINER = CURRENT_USER TRIGGER <new> AFTER INSERT ON raw_hook \
     FOR EACH ROW UPDATE raw_other SET begin = 1",
    "am PROCEDURE CREATE PROCEDURE <new> ( begin int ) SELECT begin , 1 AS end",
    "am PROCEDURE CREATE PROCEDURE <new> ( ) COMMENT <s> BEGIN DECLARE begin int ; \
     DECLARE EXIT HANDLER FOR NOT FOUND , 1062 BEGIN END ; l : REPEAT \
     IF CASE WHEN 1 THEN begin END THEN <sql> ; ELSE BEGIN <sql> ; END ; END IF ; \
     UNTIL 1 END REPEAT l ; CASE WHEN 1 THEN <sql> ; END CASE ; END",
    "am PROCEDURE CREATE PROCEDURE <new> ( ) IF 1 THEN DO 1 ; <sql> ; END IF ; CALL <new> ( )",
    "p PROCEDURE CREATE PROCEDURE <new> ( ) LANGUAGE plpgsql AS [[ BEGIN <sql> ; END ]]",
    "p PROCEDURE CREATE PROCEDURE <new> ( ) LANGUAGE sql AS [[ <sql> ]] ; CALL <new> ( )",
    "p PROCEDURE CREATE PROCEDURE <new> ( ) BEGIN ATOMIC SELECT 1 AS end ; <sql> ; END",
    "p FUNCTION CREATE FUNCTION <new> ( begin int ) RETURNS int RETURN begin",
    "p RULE CREATE RULE <new> AS ON INSERT TO raw_hook DO ( DELETE FROM <t> ; DELETE FROM <c> )",
];
