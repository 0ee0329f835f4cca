DO $$
DECLARE
  marker text := format('%I.hare_two_phase_commit', current_schema());
  target record;
BEGIN
  IF NOT EXISTS (SELECT FROM pg_catalog.pg_extension WHERE extname = 'citus') THEN
    RETURN;
  END IF;
  EXECUTE format('CREATE TABLE IF NOT EXISTS %s ()', marker);
  -- A restored dump has the table, but not the metadata.
  IF NOT EXISTS (SELECT FROM pg_catalog.pg_dist_partition WHERE logicalrelid = marker::regclass)
  THEN
    PERFORM pg_catalog.citus_add_local_table_to_metadata(marker::regclass);
  END IF;
  -- `SECURITY DEFINER` saves writers a privilege on the table.
  EXECUTE format('CREATE OR REPLACE FUNCTION %s() RETURNS trigger LANGUAGE plpgsql
    SECURITY DEFINER SET search_path = pg_catalog, pg_temp AS %L',
    marker, format('BEGIN DELETE FROM %s; RETURN NULL; END', marker));
  FOR target IN
    SELECT c.oid::regclass AS name,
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
      AND NOT EXISTS (SELECT FROM pg_catalog.pg_trigger WHERE tgrelid = c.oid
        AND tgname = 'hare_two_phase_commit' AND tgenabled IN ('O', 'A'))
  LOOP
    EXECUTE format('CREATE OR REPLACE TRIGGER hare_two_phase_commit AFTER %s ON %s
      EXECUTE FUNCTION %s()', target.operations, target.name, marker);
  END LOOP;
END
$$
