-- $1 is the captured table, $2 the outbox, $3 the history table or NULL, and $4 the function.
-- $5 is the name of the header for transaction ids.
-- The result is the JSON form of `Table` in `catalog.rs`.
WITH RECURSIVE relation AS (
  SELECT wanted.role, c.oid, c.relname, c.relkind, c.relowner, c.relnamespace, c.relispartition,
    n.nspname,
    concat('"', replace(n.nspname, '"', '""'), '"."', replace(c.relname, '"', '""'), '"') AS name,
    (SELECT coalesce(json_object_agg(a.attname, json_build_object(
        'type_schema', tn.nspname, 'type_name', t.typname,
        'is_text', t.typcategory IN ('S', 'E'),
        'is_generated', a.attgenerated <> '', 'is_virtual', a.attgenerated = 'v')), '{}')
      FROM pg_catalog.pg_attribute a
      JOIN pg_catalog.pg_type t ON t.oid = a.atttypid
      JOIN pg_catalog.pg_namespace tn ON tn.oid = t.typnamespace
      WHERE a.attrelid = c.oid AND a.attnum > 0 AND NOT a.attisdropped) AS columns
  FROM (VALUES ('table', $1), ('outbox', $2), ('history', $3)) AS wanted (role, name)
  JOIN pg_catalog.pg_class c ON c.oid = to_regclass(wanted.name)
  JOIN pg_catalog.pg_namespace n ON n.oid = c.relnamespace
), member AS (
  -- `pg_partition_tree` would wait for a lock on each partition, without a timeout.
  SELECT oid, relname, relkind, true AS is_root FROM relation WHERE role = 'table'
  UNION ALL
  SELECT c.oid, c.relname, c.relkind, false FROM member m
  JOIN pg_catalog.pg_inherits i ON i.inhparent = m.oid AND m.relkind = 'p'
  JOIN pg_catalog.pg_class c ON c.oid = i.inhrelid
)
SELECT CAST(json_build_object(
  'name', r.name,
  'schema', r.nspname,
  'columns', r.columns,
  'owner', pg_get_userbyid(r.relowner),
  'denied_schemas', ARRAY(
    SELECT n.nspname FROM pg_catalog.pg_namespace n
    WHERE n.nspname = ANY (r.nspname || ARRAY(SELECT CAST(value ->> 'type_schema' AS name)
        FROM relation o, json_each(o.columns)))
      AND NOT has_schema_privilege(r.relowner, n.oid, 'USAGE')
    ORDER BY 1),
  'is_view', r.relkind = 'v',
  'has_extensions', EXISTS (SELECT FROM pg_catalog.pg_extension
    WHERE extname IN ('citus', 'timescaledb')),
  'obstacle', CASE
    WHEN r.relkind NOT IN ('r', 'p') THEN 'is a view or a foreign table'
    WHEN r.relispartition THEN 'is a partition of another table'
    WHEN EXISTS (SELECT FROM member WHERE relkind = 'f') THEN 'has a foreign table as a partition'
    WHEN r.relkind = 'r' AND EXISTS (SELECT FROM pg_catalog.pg_inherits WHERE inhparent = r.oid)
      THEN 'has inheritance children, which do not inherit triggers' END,
  'outboxes', ARRAY(
    SELECT json_build_object('name', o.name, 'schema', o.nspname, 'columns', o.columns,
      'is_writable', has_schema_privilege(r.relowner, o.relnamespace, 'USAGE')
        AND has_any_column_privilege(r.relowner, o.oid, 'INSERT'),
      'is_readable', has_table_privilege(o.oid, 'SELECT'))
    FROM relation o WHERE o.role <> 'table' ORDER BY o.role DESC),
  'function', (
    SELECT json_build_object('body', f.prosrc, 'comment', obj_description(f.oid, 'pg_proc'),
      'is_secured', f.prosecdef
        AND coalesce('search_path=pg_catalog, pg_temp' = ANY (f.proconfig), false),
      'is_granted', EXISTS (SELECT FROM aclexplode(coalesce(f.proacl, acldefault('f', f.proowner)))
        WHERE grantee <> f.proowner))
    FROM pg_catalog.pg_proc f WHERE f.proname = $4 AND f.pronargs = 0
      AND f.pronamespace = r.relnamespace AND f.proowner = r.relowner),
  'triggers', ARRAY(
    SELECT json_build_object('name', t.tgname, 'kind', t.tgtype, 'is_on_root', m.is_root,
      'is_enabled', t.tgenabled IN ('O', 'A'), 'function', ARRAY[fn.nspname, f.proname],
      'has_transaction_ids', m.is_root AND strpos(f.prosrc, $5) > 0)
    FROM member m
    JOIN pg_catalog.pg_trigger t ON t.tgrelid = m.oid
    JOIN pg_catalog.pg_proc f ON f.oid = t.tgfoid
    JOIN pg_catalog.pg_namespace fn ON fn.oid = f.pronamespace
    WHERE starts_with(t.tgname, '0_hare') AND starts_with(f.proname, 'hare_capture_')
      AND (t.tgparentid = 0 OR NOT m.is_root)),
  'new_partitions', ARRAY(
    SELECT m.relname FROM member m WHERE NOT m.is_root AND m.relkind = 'r' AND NOT EXISTS (
      SELECT FROM pg_catalog.pg_trigger t JOIN pg_catalog.pg_proc f ON f.oid = t.tgfoid
      WHERE t.tgrelid = m.oid AND t.tgname = '0_hare_truncate'
        AND f.proname = $4 AND f.pronamespace = r.relnamespace)
    ORDER BY 1),
  'is_switched_off', current_setting('session_replication_role') = 'replica'
    OR CAST(nullif(current_setting('hare_seaorm.triggers', true), '') AS boolean) IS FALSE
) AS text)
FROM relation r WHERE r.role = 'table'
