-- $1 is a JSON array of the outboxes' schemas and names, $2 of the library's tables, and $3 of the
-- public roles. Names are matched in the catalog, because `to_regclass` needs a schema's `USAGE`.
WITH RECURSIVE outboxes AS (
  SELECT c.oid, c.relnamespace FROM jsonb_array_elements(CAST($1 AS jsonb)) AS wanted
  JOIN pg_catalog.pg_class AS c ON c.relname = CAST(wanted ->> 1 AS name)
  JOIN pg_catalog.pg_namespace AS n ON n.oid = c.relnamespace
  WHERE coalesce(n.nspname = CAST(wanted ->> 0 AS name), pg_table_is_visible(c.oid))
), tables (oid, gets_events) AS (
  SELECT oid, true FROM outboxes
  UNION
  SELECT c.oid, c.relname IN ('hare_outbox', 'hare_history') OR c.oid IN (SELECT oid FROM outboxes)
  FROM pg_catalog.pg_class AS c
  WHERE c.relname = ANY (ARRAY(SELECT CAST(jsonb_array_elements_text(CAST($2 AS jsonb)) AS name)))
    AND (c.relnamespace IN (SELECT relnamespace FROM outboxes) OR pg_table_is_visible(c.oid))
  UNION
  -- `pg_partition_tree` would wait for a lock on each partition.
  SELECT i.inhrelid, false FROM tables AS t JOIN pg_catalog.pg_inherits AS i ON i.inhparent = t.oid
), parts (oid, to_write) AS (
  -- A captured write needs `INSERT`, and `USAGE` on the sequence of a `serial` column.
  SELECT oid, CASE WHEN gets_events THEN 'INSERT' END FROM tables
  UNION
  SELECT d.objid, CASE WHEN t.gets_events THEN 'USAGE' END
  FROM tables AS t JOIN pg_catalog.pg_depend AS d ON d.refobjid = t.oid
    AND d.refclassid = CAST('pg_catalog.pg_class' AS regclass) AND d.classid = d.refclassid
  JOIN pg_catalog.pg_sequence AS s ON s.seqrelid = d.objid
), grants AS (
  SELECT c.oid, g.grantee, g.privilege_type IS NOT DISTINCT FROM p.to_write AS is_to_write
  FROM parts AS p JOIN pg_catalog.pg_class AS c ON c.oid = p.oid, LATERAL (
    SELECT * FROM aclexplode(c.relacl)
    UNION SELECT x.* FROM pg_catalog.pg_attribute AS a, aclexplode(a.attacl) AS x
    WHERE a.attrelid = c.oid AND NOT a.attisdropped) AS g
  WHERE g.grantee <> c.relowner AND CASE WHEN g.grantee = 0 THEN true ELSE EXISTS (
    SELECT FROM pg_catalog.pg_roles AS r WHERE to_jsonb(r.rolname) <@ CAST($3 AS jsonb)
      AND NOT r.rolsuper AND pg_has_role(r.oid, g.grantee, 'USAGE')) END
)
SELECT CASE WHEN grantee = 0 THEN 'PUBLIC' ELSE CAST(CAST(grantee AS regrole) AS text) END AS grantee,
  string_agg(DISTINCT CAST(CAST(oid AS regclass) AS text), ', ') AS relations,
  bool_and(is_to_write) AS only_inserts
FROM grants GROUP BY grants.grantee ORDER BY 1
