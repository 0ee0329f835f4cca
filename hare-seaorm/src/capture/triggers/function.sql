
#variable_conflict use_variable
{REVISION}
DECLARE
  hare_table oid := coalesce(CAST(pg_partition_root(TG_RELID) AS oid), TG_RELID);
  hare_mark text := current_setting('{MARK}', true);
  hare_announced text := current_setting('{ANNOUNCED_ROWS}', true);
  hare_marked oid[];
  hare_relation oid;
  hare_view oid;
  hare_entry text;
  hare_leaf regclass;
  hare_is_valid boolean;
  {VARIABLES}
BEGIN
  -- Depth 1 covers the client's statement and its cascades, but not the writes of other triggers.
  IF pg_trigger_depth() = 1 AND left(hare_mark, 16) = {STATEMENT_ID} THEN
    hare_marked := CAST(substr(hare_mark, 17) AS oid[]);
    IF hare_table = ANY (hare_marked) THEN RETURN NULL; END IF;
  END IF;
  -- During a rolling rename, an old process marks or announces a view of this table.
  IF hare_marked IS NOT NULL OR (hare_announced <> '' AND pg_trigger_depth() = 1
    AND strpos(hare_announced, concat(':', hare_table, ':')) = 0) THEN
    FOR hare_relation IN SELECT unnest(hare_marked)
      UNION SELECT CAST(entry[1] AS oid) FROM regexp_matches(hare_announced, '[0-9]+', 'g') AS entry
    LOOP
      IF {table_behind_relation} = hare_table THEN
        IF hare_relation = ANY (hare_marked) THEN RETURN NULL; END IF;
        hare_view := hare_relation;
      ELSIF current_setting('transaction_isolation') NOT LIKE 'read %'
        AND pg_relation_filenode(hare_relation) IS NULL
        AND pg_table_is_visible(hare_relation) IS NOT NULL
        AND NOT EXISTS (SELECT FROM pg_class WHERE oid = hare_relation) THEN
        -- The relation exists and may be a view, but the snapshot does not show its definition.
        RAISE serialization_failure USING MESSAGE = format(
          'cannot capture a write to %I, because %s was created after the transaction began: '
          'retry the transaction', TG_TABLE_NAME, CAST(hare_relation AS regclass));
      END IF;
    END LOOP;
  END IF;
  -- Only a statement in SeaORM's format can belong to a generic write.
  IF hare_announced <> '' AND pg_trigger_depth() = 1
    AND current_query() LIKE ANY (ARRAY['%INSERT INTO "% RETURNING %', '%DELETE FROM "%$1%']) THEN
    hare_entry := concat(':', coalesce(hare_view, hare_table), ':', lower(TG_OP), ';');
    IF TG_LEVEL = 'STATEMENT' THEN
      -- SeaORM calls no after-hook for a row of VALUES that was not inserted, so remove its entry
      -- here. Each inserted row has added a `+`. Further entries belong to concurrent writes.
      FOR hare_row IN cardinality(string_to_array(hare_announced, '+'))
        .. cardinality(string_to_array(current_query(), '), (')) LOOP
        hare_announced := regexp_replace(hare_announced, 'open' || hare_entry, '');
      END LOOP;
      PERFORM set_config('{ANNOUNCED_ROWS}', replace(hare_announced, '+', ''), true);
    ELSIF strpos(hare_announced, 'open' || hare_entry) > 0 THEN
      PERFORM set_config('{ANNOUNCED_ROWS}', concat(
        regexp_replace(hare_announced, 'open' || hare_entry, 'done' || hare_entry),
        CASE TG_OP WHEN 'INSERT' THEN '+' END), true);
      RETURN NULL;
    ELSIF strpos(hare_announced, 'done' || hare_entry) > 0 THEN
      RAISE object_not_in_prerequisite_state USING MESSAGE = format(
        'cannot capture a write to %I while a generic write to it is unfinished: run one write '
        'at a time in a transaction, and roll back after a failed write', TG_TABLE_NAME);
    END IF;
  END IF;
  IF (TG_LEVEL = 'STATEMENT' AND TG_OP <> 'TRUNCATE')
    OR NOT CAST(nullif(current_setting('{SWITCH}', true), '') AS boolean) THEN
    RETURN NULL;
  END IF;

  hare_headers := '{{"{ORIGIN_HEADER}":"trigger"}}';
  IF concat(current_setting('{CONTEXT}', true), current_setting('{HEADERS}', true)) <> '' THEN
    BEGIN
      -- Of two headers with the same name, the later one wins.
      SELECT concat('{{', string_agg(concat(to_json(key), ':', value, ','), '' ORDER BY rank, n),
          substr(hare_headers, 2)),
        count(*) FILTER (WHERE key = '' OR CAST(value AS jsonb) IS NULL
          OR starts_with(lower(key COLLATE "C"), '{RESERVED_PREFIX}')) = 0
      INTO hare_headers, hare_is_valid
      FROM (SELECT DISTINCT ON (key) *
        FROM (VALUES (1, '{CONTEXT}'), (2, '{HEADERS}')) AS setting (rank, name),
          json_each(CAST(nullif(current_setting(name, true), '') AS json))
            WITH ORDINALITY AS header (key, value, n)
        ORDER BY key, rank DESC, n DESC) AS merged;
    EXCEPTION WHEN data_exception THEN hare_is_valid := false;
    END;
    IF NOT hare_is_valid THEN
      RAISE invalid_parameter_value USING MESSAGE =
        'the event headers are not valid: set {HEADERS} to a JSON object without NUL '
        'characters, in which no name is empty or starts with "{RESERVED_PREFIX}"';
    END IF;
  END IF;

  IF TG_OP = 'TRUNCATE' THEN
    -- A detached partition keeps this trigger, but loses the row trigger. A partitioned table
    -- stands in for the partitions that do not have this trigger yet.
    FOR hare_leaf IN
      SELECT c.oid FROM pg_trigger own, pg_class c
      WHERE own.tgrelid = TG_RELID AND own.tgname = TG_NAME AND c.relkind = 'r'
        AND c.oid = ANY (TG_RELID
          || ARRAY(SELECT CAST(relid AS oid) FROM pg_partition_tree(TG_RELID)))
        AND EXISTS (SELECT FROM pg_trigger t
          WHERE t.tgrelid = c.oid AND t.tgfoid = own.tgfoid AND t.tgname <> TG_NAME)
        AND (c.oid = TG_RELID OR NOT EXISTS (SELECT FROM pg_trigger t
          WHERE t.tgrelid = c.oid AND t.tgfoid = own.tgfoid AND t.tgname = TG_NAME))
        -- An old snapshot can also miss triggers and partitions.
      UNION SELECT TG_RELID WHERE current_setting('transaction_isolation') NOT LIKE 'read %'
    LOOP
      IF current_setting('transaction_isolation') NOT LIKE 'read %'
        OR row_security_active(hare_leaf) THEN
        RAISE feature_not_supported USING MESSAGE = format(
          'cannot capture TRUNCATE of %I above READ COMMITTED or under forced row-level security, '
          'because it could miss rows: use DELETE', TG_TABLE_NAME);
      END IF;
      FOR old IN EXECUTE format('SELECT * FROM ONLY %s', hare_leaf) LOOP
        {prepare}
        {delete};
      END LOOP;
    END LOOP;
  ELSE
    {prepare}
    IF TG_OP = 'INSERT' THEN
      {insert};
    ELSIF TG_OP = 'DELETE' THEN
      {delete};
    ELSE
      hare_changed := to_json(array_remove(CAST(ARRAY[{changed_fields}] AS text[]), NULL));
      -- History recognises the key changes of one statement by their common time.
      IF {key_differs} THEN
        -- The writer can set the saved time, so it must lie within the client's statement.
        IF CAST(substring(current_setting('hare_seaorm.moved', true)
            FROM concat('^', new.cmin,
              ' "([0-9]{{4}}(-[0-9]{{2}}){{2}}T[0-9]{{2}}(:[0-9]{{2}}){{2}}'
              '([.][0-9]{{6}})?[+]00:00)"$')) AS timestamptz)
          BETWEEN statement_timestamp() AND hare_now THEN
          hare_occurred_at := split_part(current_setting('hare_seaorm.moved'), ' ', 2);
        END IF;
        PERFORM set_config('hare_seaorm.moved', concat(new.cmin, ' ', hare_occurred_at), true);
      END IF;
      {update};
    END IF;
  END IF;
