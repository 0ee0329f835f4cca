DO $_hare$
#variable_conflict use_variable
DECLARE
  hare_path text := current_setting('search_path');
  hare_timeout text := current_setting('lock_timeout');
  hare_messages text := current_setting('client_min_messages');
  hare_name text;
  hare_headers text; hare_changed json; hare_now timestamptz; hare_occurred_at text; hare_random text; hare_id_high text; hare_id_low bigint;
BEGIN
SET LOCAL search_path = pg_catalog, pg_temp;
SET LOCAL lock_timeout = 2000;
SET LOCAL client_min_messages = warning;
PERFORM pg_advisory_xact_lock(7521418632756357479);
FOR hare_name IN SELECT CAST(tgfoid AS regprocedure) FROM pg_trigger
  JOIN pg_proc ON pg_proc.oid = tgfoid AND starts_with(proname, 'hare_capture_')
  WHERE tgrelid = to_regclass('"public"."loan"') AND tgname = '0_hare' AND tgparentid = 0
LOOP
  EXECUTE format('DROP FUNCTION %s CASCADE', hare_name);
END LOOP;
DROP FUNCTION IF EXISTS "public"."hare_capture_loan"() CASCADE;
DROP TRIGGER IF EXISTS "0_hare_truncate" ON "public"."loan";
CREATE OR REPLACE FUNCTION "public"."hare_capture_loan"() RETURNS trigger LANGUAGE plpgsql SECURITY DEFINER
SET search_path = pg_catalog, pg_temp SET standard_conforming_strings = on
SET plan_cache_mode = force_generic_plan AS $hare$
#variable_conflict use_variable
DECLARE
  hare_table oid := coalesce(CAST(pg_partition_root(TG_RELID) AS oid), TG_RELID);
  hare_mark text := current_setting('hare_seaorm.captured', true);
  hare_announced text := current_setting('hare_seaorm.announced', true);
  hare_entry text;
  hare_leaf regclass;
  hare_is_valid boolean;
  hare_headers text; hare_changed json; hare_now timestamptz; hare_occurred_at text; hare_random text; hare_id_high text; hare_id_low bigint;
BEGIN
  -- Depth 1 covers the client's statement and its cascades, but not the writes of other triggers.
  IF pg_trigger_depth() = 1 AND left(hare_mark, 16) = encode(timestamptz_send(statement_timestamp()), 'hex') THEN
    IF hare_table = ANY (CAST(substr(hare_mark, 17) AS oid[])) THEN RETURN NULL; END IF;
  END IF;
  -- Only a statement in SeaORM's format can belong to a generic write.
  IF hare_announced <> '' AND pg_trigger_depth() = 1
    AND current_query() LIKE ANY (ARRAY['%INSERT INTO "% RETURNING %', '%DELETE FROM "%$1%']) THEN
    hare_entry := concat(':', hare_table, ':', lower(TG_OP), ';');
    IF TG_LEVEL = 'STATEMENT' THEN
      -- SeaORM calls no after-hook for a row of VALUES that was not inserted, so remove its entry
      -- here. Each inserted row has added a `+`. Further entries belong to concurrent writes.
      FOR hare_row IN cardinality(string_to_array(hare_announced, '+'))
        .. cardinality(string_to_array(current_query(), '), (')) LOOP
        hare_announced := regexp_replace(hare_announced, 'open' || hare_entry, '');
      END LOOP;
      PERFORM set_config('hare_seaorm.announced', replace(hare_announced, '+', ''), true);
    ELSIF strpos(hare_announced, 'open' || hare_entry) > 0 THEN
      PERFORM set_config('hare_seaorm.announced', concat(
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
    OR NOT CAST(nullif(current_setting('hare_seaorm.triggers', true), '') AS boolean) THEN
    RETURN NULL;
  END IF;

  hare_headers := '{"hare-outbox-origin":"trigger"}';
  IF concat(current_setting('hare_seaorm.context', true), current_setting('hare_seaorm.headers', true)) <> '' THEN
    BEGIN
      -- Of two headers with the same name, the later one wins.
      SELECT concat('{', string_agg(concat(to_json(key), ':', value, ','), '' ORDER BY rank, n),
          substr(hare_headers, 2)),
        count(*) FILTER (WHERE key = '' OR CAST(value AS jsonb) IS NULL
          OR starts_with(lower(key COLLATE "C"), 'hare-outbox-')) = 0
      INTO hare_headers, hare_is_valid
      FROM (SELECT DISTINCT ON (key) *
        FROM (VALUES (1, 'hare_seaorm.context'), (2, 'hare_seaorm.headers')) AS setting (rank, name),
          json_each(CAST(nullif(current_setting(name, true), '') AS json))
            WITH ORDINALITY AS header (key, value, n)
        ORDER BY key, rank DESC, n DESC) AS merged;
    EXCEPTION WHEN data_exception THEN hare_is_valid := false;
    END;
    IF NOT hare_is_valid THEN
      RAISE invalid_parameter_value USING MESSAGE =
        'the event headers are not valid: set hare_seaorm.headers to a JSON object without NUL '
        'characters, in which no name is empty or starts with "hare-outbox-"';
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
        BEGIN
      hare_is_valid := hare_table = CAST('"public"."loan"' AS regclass) AND pg_typeof(old."id") = CAST('"pg_catalog"."int4"' AS regtype) AND pg_typeof(old."status") = CAST('"pg_catalog"."text"' AS regtype);
    EXCEPTION WHEN syntax_error_or_access_rule_violation OR invalid_schema_name THEN
      hare_is_valid := false;
    END;
    IF hare_is_valid IS NOT TRUE THEN
      RAISE object_not_in_prerequisite_state USING MESSAGE = 'the capture triggers of `library.Loan` are stale, because its table has changed: run `hare_seaorm::capture::triggers::refresh`, or write without events after `SET LOCAL hare_seaorm.triggers = off`';
    END IF;
    hare_now := clock_timestamp();
    hare_occurred_at := to_json(CASE WHEN (hare_now AT TIME ZONE 'UTC') >= '0001-01-01' AND (hare_now AT TIME ZONE 'UTC') < '10000-01-01' THEN replace(to_char((hare_now AT TIME ZONE 'UTC'), 'YYYY-MM-DD"T"HH24:MI:SS.US'), '.000000', '') || '+00:00' WHEN isfinite((hare_now AT TIME ZONE 'UTC')) THEN concat(CASE WHEN (hare_now AT TIME ZONE 'UTC') > '0001-01-01' THEN concat('+', extract(year FROM (hare_now AT TIME ZONE 'UTC'))) WHEN extract(year FROM (hare_now AT TIME ZONE 'UTC')) = -1 THEN '0000' ELSE concat('-', lpad(CAST(-1 - extract(year FROM (hare_now AT TIME ZONE 'UTC')) AS text), 4, '0')) END, replace(to_char((hare_now AT TIME ZONE 'UTC'), '-MM-DD"T"HH24:MI:SS.US'), '.000000', ''), '+00:00') ELSE CAST((hare_now AT TIME ZONE 'UTC') AS text) END);
    hare_random := encode(uuid_send(gen_random_uuid()), 'hex');
    hare_id_high := lpad(to_hex(CAST(floor(date_part('epoch', hare_now) * 1000) AS bigint)),
      12, '0') || '7' || left(hare_random, 3);
    hare_id_low := CAST(CAST('x8' || right(hare_random, 15) AS bit(64)) AS bigint);
        WITH "hare_written" ("now_0", "now_1") AS (SELECT (old."id"), (old."status") WHERE CAST('"public"."loan"' AS regclass) IS NOT NULL) INSERT INTO "public"."hare_outbox" ("id", "topic", "payload", "headers", "ordering_key") SELECT * FROM (SELECT "hare_written"."event_id", 'library.loan.deleted', row_to_json("hare_envelope"), CAST(hare_headers AS json), concat('library.Loan', ':', "hare_written"."now_0") FROM (SELECT *, CAST(concat(CAST(hare_id_high AS text), to_hex(CAST(hare_id_low AS bigint) + row_number() OVER ())) AS uuid) AS "event_id" FROM "hare_written") AS "hare_written" CROSS JOIN LATERAL (SELECT "hare_written"."now_0" AS "id", CASE WHEN "hare_written"."now_1" IS NOT NULL THEN concat("hare_written"."now_1") END AS "status") AS "hare_before" CROSS JOIN LATERAL (SELECT 'library.Loan' AS "model", 'delete' AS "operation", "hare_written"."now_0" AS "pk", NULL AS "changed", "hare_before" AS "before", NULL AS "after", CAST(hare_occurred_at AS json) AS "occurred_at") AS "hare_envelope") AS "event";
      END LOOP;
    END LOOP;
  ELSE
    BEGIN
      hare_is_valid := hare_table = CAST('"public"."loan"' AS regclass) AND pg_typeof(old."id") = CAST('"pg_catalog"."int4"' AS regtype) AND pg_typeof(old."status") = CAST('"pg_catalog"."text"' AS regtype);
    EXCEPTION WHEN syntax_error_or_access_rule_violation OR invalid_schema_name THEN
      hare_is_valid := false;
    END;
    IF hare_is_valid IS NOT TRUE THEN
      RAISE object_not_in_prerequisite_state USING MESSAGE = 'the capture triggers of `library.Loan` are stale, because its table has changed: run `hare_seaorm::capture::triggers::refresh`, or write without events after `SET LOCAL hare_seaorm.triggers = off`';
    END IF;
    hare_now := clock_timestamp();
    hare_occurred_at := to_json(CASE WHEN (hare_now AT TIME ZONE 'UTC') >= '0001-01-01' AND (hare_now AT TIME ZONE 'UTC') < '10000-01-01' THEN replace(to_char((hare_now AT TIME ZONE 'UTC'), 'YYYY-MM-DD"T"HH24:MI:SS.US'), '.000000', '') || '+00:00' WHEN isfinite((hare_now AT TIME ZONE 'UTC')) THEN concat(CASE WHEN (hare_now AT TIME ZONE 'UTC') > '0001-01-01' THEN concat('+', extract(year FROM (hare_now AT TIME ZONE 'UTC'))) WHEN extract(year FROM (hare_now AT TIME ZONE 'UTC')) = -1 THEN '0000' ELSE concat('-', lpad(CAST(-1 - extract(year FROM (hare_now AT TIME ZONE 'UTC')) AS text), 4, '0')) END, replace(to_char((hare_now AT TIME ZONE 'UTC'), '-MM-DD"T"HH24:MI:SS.US'), '.000000', ''), '+00:00') ELSE CAST((hare_now AT TIME ZONE 'UTC') AS text) END);
    hare_random := encode(uuid_send(gen_random_uuid()), 'hex');
    hare_id_high := lpad(to_hex(CAST(floor(date_part('epoch', hare_now) * 1000) AS bigint)),
      12, '0') || '7' || left(hare_random, 3);
    hare_id_low := CAST(CAST('x8' || right(hare_random, 15) AS bit(64)) AS bigint);
    IF TG_OP = 'INSERT' THEN
      WITH "hare_written" ("now_0", "now_1") AS (SELECT (new."id"), (new."status") WHERE CAST('"public"."loan"' AS regclass) IS NOT NULL) INSERT INTO "public"."hare_outbox" ("id", "topic", "payload", "headers", "ordering_key") SELECT * FROM (SELECT "hare_written"."event_id", 'library.loan.inserted', row_to_json("hare_envelope"), CAST(hare_headers AS json), concat('library.Loan', ':', "hare_written"."now_0") FROM (SELECT *, CAST(concat(CAST(hare_id_high AS text), to_hex(CAST(hare_id_low AS bigint) + row_number() OVER ())) AS uuid) AS "event_id" FROM "hare_written") AS "hare_written" CROSS JOIN LATERAL (SELECT "hare_written"."now_0" AS "id", CASE WHEN "hare_written"."now_1" IS NOT NULL THEN concat("hare_written"."now_1") END AS "status") AS "hare_after" CROSS JOIN LATERAL (SELECT 'library.Loan' AS "model", 'insert' AS "operation", "hare_written"."now_0" AS "pk", NULL AS "changed", NULL AS "before", "hare_after" AS "after", CAST(hare_occurred_at AS json) AS "occurred_at") AS "hare_envelope") AS "event";
    ELSIF TG_OP = 'DELETE' THEN
      WITH "hare_written" ("now_0", "now_1") AS (SELECT (old."id"), (old."status") WHERE CAST('"public"."loan"' AS regclass) IS NOT NULL) INSERT INTO "public"."hare_outbox" ("id", "topic", "payload", "headers", "ordering_key") SELECT * FROM (SELECT "hare_written"."event_id", 'library.loan.deleted', row_to_json("hare_envelope"), CAST(hare_headers AS json), concat('library.Loan', ':', "hare_written"."now_0") FROM (SELECT *, CAST(concat(CAST(hare_id_high AS text), to_hex(CAST(hare_id_low AS bigint) + row_number() OVER ())) AS uuid) AS "event_id" FROM "hare_written") AS "hare_written" CROSS JOIN LATERAL (SELECT "hare_written"."now_0" AS "id", CASE WHEN "hare_written"."now_1" IS NOT NULL THEN concat("hare_written"."now_1") END AS "status") AS "hare_before" CROSS JOIN LATERAL (SELECT 'library.Loan' AS "model", 'delete' AS "operation", "hare_written"."now_0" AS "pk", NULL AS "changed", "hare_before" AS "before", NULL AS "after", CAST(hare_occurred_at AS json) AS "occurred_at") AS "hare_envelope") AS "event";
    ELSE
      hare_changed := to_json(array_remove(CAST(ARRAY[CASE WHEN CAST('"public"."loan"' AS regclass) IS NOT NULL AND NOT record_image_eq(ROW(old."id"), ROW(new."id")) THEN 'id' END, CASE WHEN CAST('"public"."loan"' AS regclass) IS NOT NULL AND NOT record_image_eq(ROW(old."status"), ROW(new."status")) THEN 'status' END] AS text[]), NULL));
      -- History recognises the key changes of one statement by their common time.
      IF CAST('"public"."loan"' AS regclass) IS NOT NULL AND NOT record_image_eq(ROW(old."id"), ROW(new."id")) THEN
        -- The writer can set the saved time, so it must lie within the client's statement.
        IF CAST(substring(current_setting('hare_seaorm.moved', true)
            FROM concat('^', new.cmin,
              ' "([0-9]{4}(-[0-9]{2}){2}T[0-9]{2}(:[0-9]{2}){2}'
              '([.][0-9]{6})?[+]00:00)"$')) AS timestamptz)
          BETWEEN statement_timestamp() AND hare_now THEN
          hare_occurred_at := split_part(current_setting('hare_seaorm.moved'), ' ', 2);
        END IF;
        PERFORM set_config('hare_seaorm.moved', concat(new.cmin, ' ', hare_occurred_at), true);
      END IF;
      WITH "hare_written" ("now_0", "now_1", "before_0", "before_1") AS (SELECT (new."id"), (new."status"), (old."id"), (old."status") WHERE CAST('"public"."loan"' AS regclass) IS NOT NULL) INSERT INTO "public"."hare_outbox" ("id", "topic", "payload", "headers", "ordering_key") SELECT * FROM (SELECT "hare_written"."event_id", 'library.loan.updated', row_to_json("hare_envelope"), CAST(hare_headers AS json), concat('library.Loan', ':', "hare_written"."now_0") FROM (SELECT *, CAST(concat(CAST(hare_id_high AS text), to_hex(CAST(hare_id_low AS bigint) + row_number() OVER ())) AS uuid) AS "event_id" FROM "hare_written") AS "hare_written" CROSS JOIN LATERAL (SELECT "hare_written"."before_0" AS "id", CASE WHEN "hare_written"."before_1" IS NOT NULL THEN concat("hare_written"."before_1") END AS "status") AS "hare_before" CROSS JOIN LATERAL (SELECT "hare_written"."now_0" AS "id", CASE WHEN "hare_written"."now_1" IS NOT NULL THEN concat("hare_written"."now_1") END AS "status") AS "hare_after" CROSS JOIN LATERAL (SELECT 'library.Loan' AS "model", 'update' AS "operation", "hare_written"."now_0" AS "pk", hare_changed AS "changed", "hare_before" AS "before", "hare_after" AS "after", CAST(hare_occurred_at AS json) AS "occurred_at") AS "hare_envelope") AS "event";
    END IF;
  END IF;

  -- Wakeup
  RETURN NULL;
END
$hare$;
EXECUTE format('ALTER FUNCTION %s OWNER TO %s', '"public"."hare_capture_loan"()',
  (SELECT CAST(relowner AS regrole) FROM pg_class WHERE oid = to_regclass('"public"."loan"')));
FOR hare_name IN SELECT 'PUBLIC' UNION SELECT CAST(CAST(grantee AS regrole) AS text)
  FROM pg_proc, aclexplode(proacl)
  WHERE oid = to_regprocedure('"public"."hare_capture_loan"()') AND grantee NOT IN (0, proowner)
LOOP
  EXECUTE format('REVOKE ALL ON FUNCTION %s FROM %s CASCADE', '"public"."hare_capture_loan"()', hare_name);
END LOOP;
CREATE TRIGGER "0_hare" AFTER INSERT OR UPDATE OR DELETE ON "public"."loan" FOR EACH ROW WHEN (pg_trigger_depth() > 0 OR current_setting('hare_seaorm.captured', true) IS DISTINCT FROM concat(encode(timestamptz_send(statement_timestamp()), 'hex'), ARRAY[CAST(CAST('"public"."loan"' AS regclass) AS oid)])) EXECUTE FUNCTION "public"."hare_capture_loan"();
CREATE TRIGGER "0_hare_insert" AFTER INSERT ON "public"."loan" WHEN (current_setting('hare_seaorm.announced', true) <> '') EXECUTE FUNCTION "public"."hare_capture_loan"();
CREATE TRIGGER "0_hare_truncate" BEFORE TRUNCATE ON "public"."loan" EXECUTE FUNCTION "public"."hare_capture_loan"();
FOR hare_name IN SELECT relid FROM pg_partition_tree(to_regclass('"public"."loan"'))
  WHERE isleaf AND NOT EXISTS (SELECT FROM pg_trigger
    WHERE tgrelid = relid AND tgname = '0_hare_truncate' AND tgfoid = to_regprocedure('"public"."hare_capture_loan"()'))
LOOP
  EXECUTE format('DROP TRIGGER IF EXISTS "0_hare_truncate" ON %s', hare_name);
  EXECUTE format('CREATE TRIGGER "0_hare_truncate" BEFORE TRUNCATE ON %s EXECUTE FUNCTION %s',
    hare_name, '"public"."hare_capture_loan"()');
END LOOP;
WITH "hare_written" ("now_0", "now_1", "before_0", "before_1") AS (SELECT (new."id"), (new."status"), (old."id"), (old."status") FROM "public"."loan" AS old, "public"."loan" AS new WHERE false) INSERT INTO "public"."hare_outbox" ("id", "topic", "payload", "headers", "ordering_key") SELECT * FROM (SELECT "hare_written"."event_id", 'library.loan.updated', row_to_json("hare_envelope"), CAST(hare_headers AS json), concat('library.Loan', ':', "hare_written"."now_0") FROM (SELECT *, CAST(concat(CAST(hare_id_high AS text), to_hex(CAST(hare_id_low AS bigint) + row_number() OVER ())) AS uuid) AS "event_id" FROM "hare_written") AS "hare_written" CROSS JOIN LATERAL (SELECT "hare_written"."before_0" AS "id", CASE WHEN "hare_written"."before_1" IS NOT NULL THEN concat("hare_written"."before_1") END AS "status") AS "hare_before" CROSS JOIN LATERAL (SELECT "hare_written"."now_0" AS "id", CASE WHEN "hare_written"."now_1" IS NOT NULL THEN concat("hare_written"."now_1") END AS "status") AS "hare_after" CROSS JOIN LATERAL (SELECT 'library.Loan' AS "model", 'update' AS "operation", "hare_written"."now_0" AS "pk", hare_changed AS "changed", "hare_before" AS "before", "hare_after" AS "after", CAST(hare_occurred_at AS json) AS "occurred_at") AS "hare_envelope") AS "event";
PERFORM set_config('search_path', hare_path, true), set_config('lock_timeout', hare_timeout, true),
  set_config('client_min_messages', hare_messages, true);
END
$_hare$;
