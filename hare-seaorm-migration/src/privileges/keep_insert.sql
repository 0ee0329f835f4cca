DO $hare$
DECLARE
  fix text;
BEGIN
  FOR pass IN 1..2 LOOP
    WITH tables AS (
      SELECT t.oid, t.relname <> 'hare_delivery' AND s.has_events AS is_outbox
      FROM pg_catalog.pg_class t, LATERAL (
        SELECT count(*) = 4 AS has_events FROM pg_catalog.pg_attribute WHERE attrelid = t.oid
          AND attname IN ('sequence', 'attempts', 'claims', 'releases_key')) s
      WHERE {condition}
    ), parts (oid, kept) AS (
      -- A captured write needs `INSERT`, and `USAGE` on the sequence of a `serial` column.
      SELECT oid, CASE WHEN is_outbox THEN 'INSERT' END FROM tables
      UNION SELECT p.relid, NULL FROM tables, pg_catalog.pg_partition_tree(oid) p WHERE p.level > 0
      UNION SELECT d.objid, CASE WHEN t.is_outbox AND d.deptype = 'a' THEN 'USAGE' END
      FROM tables t JOIN pg_catalog.pg_depend d ON d.refobjid = t.oid
        AND d.refclassid = 'pg_catalog.pg_class'::regclass AND d.classid = d.refclassid
      JOIN pg_catalog.pg_sequence q ON q.seqrelid = d.objid
    ), revocations AS (
      SELECT format('REVOKE %s ON %s FROM %s CASCADE', string_agg(DISTINCT g.privilege_type, ', '),
        c.oid::regclass, string_agg(DISTINCT COALESCE(r.rolname::text, 'PUBLIC'), ', ')) AS command
      FROM parts JOIN pg_catalog.pg_class c USING (oid), LATERAL (
        SELECT * FROM aclexplode(c.relacl)
        UNION SELECT x.* FROM pg_catalog.pg_attribute, aclexplode(attacl) x
        WHERE attrelid = c.oid AND NOT attisdropped) g
      LEFT JOIN pg_catalog.pg_roles r ON r.oid = g.grantee
      WHERE (g.grantee = 0 OR r.rolname IN ('anon', 'authenticated')) AND g.grantee <> c.relowner
        AND g.privilege_type IS DISTINCT FROM parts.kept
      GROUP BY c.oid
    )
    SELECT string_agg(command, '; ' ORDER BY command) INTO fix FROM revocations;
    IF fix IS NULL THEN
      RETURN;
    END IF;
    -- `REVOKE` can succeed without an effect, so the second pass verifies it.
    BEGIN
      EXECUTE fix;
    EXCEPTION WHEN insufficient_privilege THEN
      EXIT;
    END;
  END LOOP;
  RAISE EXCEPTION 'the role `%` cannot revoke the public privileges on the tables of hare-seaorm: '
    'run `%` as their owner, or as the role that granted them, then rerun the migration',
    current_user, fix;
END
$hare$
