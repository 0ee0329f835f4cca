DO $$
DECLARE
  target record;
  marker text;
BEGIN
  IF NOT EXISTS (SELECT FROM pg_catalog.pg_extension WHERE extname = 'citus') THEN
    RETURN;
  END IF;
  FOR target IN
    SELECT c.oid::regclass AS name, c.relnamespace::regnamespace AS schema,
      CASE c.relname WHEN 'hare_schedule' THEN 'INSERT OR UPDATE OR DELETE' ELSE 'INSERT' END
        AS operations
    FROM pg_catalog.pg_class c
    WHERE c.relkind IN ('r', 'p') AND NOT c.relispartition AND pg_has_role(c.relowner, 'USAGE')
      AND c.oid NOT IN (SELECT logicalrelid FROM pg_catalog.pg_dist_partition)
      AND NOT pg_catalog.relation_is_a_known_shard(c.oid)
      AND c.relname <> 'hare_delivery'
      AND (c.relname IN ('hare_inbox', 'hare_schedule') OR 4 = (
        SELECT count(*) FROM pg_catalog.pg_attribute WHERE attrelid = c.oid
          AND attname IN ('sequence', 'attempts', 'claims', 'releases_key')))
  LOOP
    -- Each schema has its own table and function, so that dropping it affects no other.
    marker := format('%s.hare_two_phase_commit', target.schema);
    IF to_regclass(marker) IS NULL THEN
      EXECUTE format('CREATE TABLE %s ()', marker);
    END IF;
    -- A restored dump has the table, but not the metadata.
    IF NOT EXISTS (SELECT FROM pg_catalog.pg_dist_partition WHERE logicalrelid = marker::regclass)
    THEN
      PERFORM pg_catalog.citus_add_local_table_to_metadata(marker::regclass);
    END IF;
    -- `SECURITY DEFINER` saves writers a privilege on the table.
    IF to_regprocedure(marker || '()') IS NULL THEN
      EXECUTE format('CREATE FUNCTION %s() RETURNS trigger LANGUAGE plpgsql
        SECURITY DEFINER SET search_path = pg_catalog, pg_temp AS %L',
        marker, format('BEGIN DELETE FROM %s; RETURN NULL; END', marker));
    END IF;
    -- `ALWAYS` also covers sessions with `session_replication_role = replica`.
    IF NOT EXISTS (SELECT FROM pg_catalog.pg_trigger
      WHERE tgrelid = target.name AND tgname = 'hare_two_phase_commit' AND tgenabled = 'A')
    THEN
      EXECUTE format('CREATE OR REPLACE TRIGGER hare_two_phase_commit AFTER %s ON %s
        EXECUTE FUNCTION %s()', target.operations, target.name, marker);
      EXECUTE format('ALTER TABLE %s ENABLE ALWAYS TRIGGER hare_two_phase_commit', target.name);
    END IF;
  END LOOP;
END
$$
