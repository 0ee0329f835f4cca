
SET statement_timeout = 0;
SET lock_timeout = 0;
SET idle_in_transaction_session_timeout = 0;
SET client_encoding = 'UTF8';
SET standard_conforming_strings = on;
SELECT pg_catalog.set_config('search_path', '', false);
SET check_function_bodies = false;
SET xmloption = content;
SET client_min_messages = warning;
SET row_security = off;

CREATE FUNCTION public.hare_capture_fine() RETURNS trigger
    LANGUAGE plpgsql SECURITY DEFINER
    SET search_path TO 'pg_catalog', 'pg_temp'
    SET standard_conforming_strings TO 'on'
    SET plan_cache_mode TO 'force_generic_plan'
    AS $_$
#variable_conflict use_variable
-- Revision 2.
DECLARE
  hare_table oid := coalesce(CAST(pg_partition_root(TG_RELID) AS oid), TG_RELID);
  hare_mark text := current_setting('hare_seaorm.captured', true);
  hare_announced text := current_setting('hare_seaorm.announced', true);
  hare_marked oid[];
  hare_relation oid;
  hare_view oid;
  hare_entry text;
  hare_leaf regclass;
  hare_is_valid boolean;
  hare_headers text; hare_changed json; hare_now timestamptz; hare_occurred_at text; hare_random text; hare_id_high text; hare_id_low bigint;
BEGIN
  -- Depth 1 covers the client's statement and its cascades, but not the writes of other triggers.
  IF pg_trigger_depth() = 1 AND left(hare_mark, 16) = encode(timestamptz_send(statement_timestamp()), 'hex') THEN
    hare_marked := CAST(substr(hare_mark, 17) AS oid[]);
    IF hare_table = ANY (hare_marked) THEN RETURN NULL; END IF;
  END IF;
  -- During a rolling rename, an old process marks or announces a view of this table.
  IF hare_marked IS NOT NULL OR (hare_announced <> '' AND pg_trigger_depth() = 1
    AND strpos(hare_announced, concat(':', hare_table, ':')) = 0) THEN
    FOR hare_relation IN SELECT unnest(hare_marked)
      UNION SELECT CAST(entry[1] AS oid) FROM regexp_matches(hare_announced, '[0-9]+', 'g') AS entry
    LOOP
      IF (SELECT CASE WHEN count(DISTINCT d.refobjid) = 1 AND bool_and(r.ev_type = '1')
        AND pg_relation_is_updatable(min(r.ev_class), false) = 28
        AND strpos(pg_get_viewdef(min(r.ev_class)), ' WHERE ') = 0 THEN min(d.refobjid) END
      FROM pg_catalog.pg_rewrite r JOIN pg_catalog.pg_depend d ON d.objid = r.oid
        AND d.classid = CAST('pg_catalog.pg_rewrite' AS regclass)
        AND d.refclassid = CAST('pg_catalog.pg_class' AS regclass) AND d.refobjid <> r.ev_class
      WHERE r.ev_class = hare_relation
        AND NOT EXISTS (SELECT FROM pg_catalog.pg_trigger WHERE tgrelid = r.ev_class)) = hare_table THEN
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
      hare_is_valid := hare_table = CAST('"public"."fine"' AS regclass) AND pg_typeof(old."id") = CAST('"pg_catalog"."int4"' AS regtype) AND pg_typeof(old."cents") = CAST('"pg_catalog"."int4"' AS regtype);
      IF NOT hare_is_valid THEN hare_is_valid := hare_table = (SELECT CASE WHEN count(DISTINCT d.refobjid) = 1 AND bool_and(r.ev_type = '1')
        AND pg_relation_is_updatable(min(r.ev_class), false) = 28
        AND strpos(pg_get_viewdef(min(r.ev_class)), ' WHERE ') = 0 THEN min(d.refobjid) END
      FROM pg_catalog.pg_rewrite r JOIN pg_catalog.pg_depend d ON d.objid = r.oid
        AND d.classid = CAST('pg_catalog.pg_rewrite' AS regclass)
        AND d.refclassid = CAST('pg_catalog.pg_class' AS regclass) AND d.refobjid <> r.ev_class
      WHERE r.ev_class = CAST('"public"."fine"' AS regclass)
        AND NOT EXISTS (SELECT FROM pg_catalog.pg_trigger WHERE tgrelid = r.ev_class)) AND pg_typeof(old."id") = CAST('"pg_catalog"."int4"' AS regtype) AND pg_typeof(old."cents") = CAST('"pg_catalog"."int4"' AS regtype); END IF;
      IF hare_is_valid AND to_regclass('"public"."fines_outbox"') IS NULL THEN
        RAISE object_not_in_prerequisite_state USING MESSAGE = 'the capture triggers of `library.Fine` cannot write events, because "public"."fines_outbox" is missing: run its migration, run `hare_seaorm::capture::triggers::refresh` if it has moved, or stop capturing with `hare_seaorm::capture::triggers::remove`';
      END IF;
    EXCEPTION WHEN insufficient_privilege THEN
      RAISE insufficient_privilege USING MESSAGE = concat('the capture triggers of `library.Fine` run as the table''s owner, who cannot use the schema of a table or type: run `GRANT USAGE ON SCHEMA ',
        (SELECT string_agg(quote_ident(nspname), ', ') FROM pg_namespace
          WHERE nspname IN ('pg_catalog', 'public') AND NOT has_schema_privilege(oid, 'USAGE')),
        ' TO ', quote_ident(current_user), '`');
    WHEN syntax_error_or_access_rule_violation OR invalid_schema_name THEN
      hare_is_valid := false;
    END;
    IF hare_is_valid IS NOT TRUE THEN
      RAISE object_not_in_prerequisite_state USING MESSAGE = 'the capture triggers of `library.Fine` are stale, because its table has changed: run `hare_seaorm::capture::triggers::refresh`, or write without events after `SET LOCAL hare_seaorm.triggers = off`';
    END IF;
    hare_now := clock_timestamp();
    hare_occurred_at := to_json(CASE WHEN (hare_now AT TIME ZONE 'UTC') >= '0001-01-01' AND (hare_now AT TIME ZONE 'UTC') < '10000-01-01' THEN replace(to_char((hare_now AT TIME ZONE 'UTC'), 'YYYY-MM-DD"T"HH24:MI:SS.US'), '.000000', '') || '+00:00' WHEN isfinite((hare_now AT TIME ZONE 'UTC')) THEN concat(CASE WHEN (hare_now AT TIME ZONE 'UTC') > '0001-01-01' THEN concat('+', extract(year FROM (hare_now AT TIME ZONE 'UTC'))) WHEN extract(year FROM (hare_now AT TIME ZONE 'UTC')) = -1 THEN '0000' ELSE concat('-', lpad(CAST(-1 - extract(year FROM (hare_now AT TIME ZONE 'UTC')) AS text), 4, '0')) END, replace(to_char((hare_now AT TIME ZONE 'UTC'), '-MM-DD"T"HH24:MI:SS.US'), '.000000', ''), '+00:00') ELSE CAST((hare_now AT TIME ZONE 'UTC') AS text) END);
    hare_random := encode(uuid_send(gen_random_uuid()), 'hex');
    hare_id_high := lpad(to_hex(CAST(floor(date_part('epoch', hare_now) * 1000) AS bigint)),
      12, '0') || '7' || left(hare_random, 3);
    hare_id_low := CAST(CAST('x8' || right(hare_random, 15) AS bit(64)) AS bigint);
        WITH "hare_written" ("now_0", "now_1") AS (SELECT (old."id"), (old."cents") WHERE CAST('"public"."fine"' AS regclass) IS NOT NULL) INSERT INTO "public"."fines_outbox" ("id", "topic", "payload", "headers", "ordering_key") SELECT * FROM (SELECT "hare_written"."event_id", 'library.fine.deleted', row_to_json("hare_envelope"), CAST(hare_headers AS json), concat('library.Fine', ':', "hare_written"."now_0") FROM (SELECT *, CAST(concat(CAST(hare_id_high AS text), to_hex(CAST(hare_id_low AS bigint) + row_number() OVER ())) AS uuid) AS "event_id" FROM "hare_written") AS "hare_written" CROSS JOIN LATERAL (SELECT "hare_written"."now_0" AS "id", "hare_written"."now_1" AS "cents") AS "hare_before" CROSS JOIN LATERAL (SELECT 'library.Fine' AS "model", 'delete' AS "operation", "hare_written"."now_0" AS "pk", NULL AS "changed", "hare_before" AS "before", NULL AS "after", CAST(hare_occurred_at AS json) AS "occurred_at") AS "hare_envelope") AS "event";
      END LOOP;
    END LOOP;
  ELSE
    BEGIN
      hare_is_valid := hare_table = CAST('"public"."fine"' AS regclass) AND pg_typeof(old."id") = CAST('"pg_catalog"."int4"' AS regtype) AND pg_typeof(old."cents") = CAST('"pg_catalog"."int4"' AS regtype);
      IF NOT hare_is_valid THEN hare_is_valid := hare_table = (SELECT CASE WHEN count(DISTINCT d.refobjid) = 1 AND bool_and(r.ev_type = '1')
        AND pg_relation_is_updatable(min(r.ev_class), false) = 28
        AND strpos(pg_get_viewdef(min(r.ev_class)), ' WHERE ') = 0 THEN min(d.refobjid) END
      FROM pg_catalog.pg_rewrite r JOIN pg_catalog.pg_depend d ON d.objid = r.oid
        AND d.classid = CAST('pg_catalog.pg_rewrite' AS regclass)
        AND d.refclassid = CAST('pg_catalog.pg_class' AS regclass) AND d.refobjid <> r.ev_class
      WHERE r.ev_class = CAST('"public"."fine"' AS regclass)
        AND NOT EXISTS (SELECT FROM pg_catalog.pg_trigger WHERE tgrelid = r.ev_class)) AND pg_typeof(old."id") = CAST('"pg_catalog"."int4"' AS regtype) AND pg_typeof(old."cents") = CAST('"pg_catalog"."int4"' AS regtype); END IF;
      IF hare_is_valid AND to_regclass('"public"."fines_outbox"') IS NULL THEN
        RAISE object_not_in_prerequisite_state USING MESSAGE = 'the capture triggers of `library.Fine` cannot write events, because "public"."fines_outbox" is missing: run its migration, run `hare_seaorm::capture::triggers::refresh` if it has moved, or stop capturing with `hare_seaorm::capture::triggers::remove`';
      END IF;
    EXCEPTION WHEN insufficient_privilege THEN
      RAISE insufficient_privilege USING MESSAGE = concat('the capture triggers of `library.Fine` run as the table''s owner, who cannot use the schema of a table or type: run `GRANT USAGE ON SCHEMA ',
        (SELECT string_agg(quote_ident(nspname), ', ') FROM pg_namespace
          WHERE nspname IN ('pg_catalog', 'public') AND NOT has_schema_privilege(oid, 'USAGE')),
        ' TO ', quote_ident(current_user), '`');
    WHEN syntax_error_or_access_rule_violation OR invalid_schema_name THEN
      hare_is_valid := false;
    END;
    IF hare_is_valid IS NOT TRUE THEN
      RAISE object_not_in_prerequisite_state USING MESSAGE = 'the capture triggers of `library.Fine` are stale, because its table has changed: run `hare_seaorm::capture::triggers::refresh`, or write without events after `SET LOCAL hare_seaorm.triggers = off`';
    END IF;
    hare_now := clock_timestamp();
    hare_occurred_at := to_json(CASE WHEN (hare_now AT TIME ZONE 'UTC') >= '0001-01-01' AND (hare_now AT TIME ZONE 'UTC') < '10000-01-01' THEN replace(to_char((hare_now AT TIME ZONE 'UTC'), 'YYYY-MM-DD"T"HH24:MI:SS.US'), '.000000', '') || '+00:00' WHEN isfinite((hare_now AT TIME ZONE 'UTC')) THEN concat(CASE WHEN (hare_now AT TIME ZONE 'UTC') > '0001-01-01' THEN concat('+', extract(year FROM (hare_now AT TIME ZONE 'UTC'))) WHEN extract(year FROM (hare_now AT TIME ZONE 'UTC')) = -1 THEN '0000' ELSE concat('-', lpad(CAST(-1 - extract(year FROM (hare_now AT TIME ZONE 'UTC')) AS text), 4, '0')) END, replace(to_char((hare_now AT TIME ZONE 'UTC'), '-MM-DD"T"HH24:MI:SS.US'), '.000000', ''), '+00:00') ELSE CAST((hare_now AT TIME ZONE 'UTC') AS text) END);
    hare_random := encode(uuid_send(gen_random_uuid()), 'hex');
    hare_id_high := lpad(to_hex(CAST(floor(date_part('epoch', hare_now) * 1000) AS bigint)),
      12, '0') || '7' || left(hare_random, 3);
    hare_id_low := CAST(CAST('x8' || right(hare_random, 15) AS bit(64)) AS bigint);
    IF TG_OP = 'INSERT' THEN
      WITH "hare_written" ("now_0", "now_1") AS (SELECT (new."id"), (new."cents") WHERE CAST('"public"."fine"' AS regclass) IS NOT NULL) INSERT INTO "public"."fines_outbox" ("id", "topic", "payload", "headers", "ordering_key") SELECT * FROM (SELECT "hare_written"."event_id", 'library.fine.inserted', row_to_json("hare_envelope"), CAST(hare_headers AS json), concat('library.Fine', ':', "hare_written"."now_0") FROM (SELECT *, CAST(concat(CAST(hare_id_high AS text), to_hex(CAST(hare_id_low AS bigint) + row_number() OVER ())) AS uuid) AS "event_id" FROM "hare_written") AS "hare_written" CROSS JOIN LATERAL (SELECT "hare_written"."now_0" AS "id", "hare_written"."now_1" AS "cents") AS "hare_after" CROSS JOIN LATERAL (SELECT 'library.Fine' AS "model", 'insert' AS "operation", "hare_written"."now_0" AS "pk", NULL AS "changed", NULL AS "before", "hare_after" AS "after", CAST(hare_occurred_at AS json) AS "occurred_at") AS "hare_envelope") AS "event";
    ELSIF TG_OP = 'DELETE' THEN
      WITH "hare_written" ("now_0", "now_1") AS (SELECT (old."id"), (old."cents") WHERE CAST('"public"."fine"' AS regclass) IS NOT NULL) INSERT INTO "public"."fines_outbox" ("id", "topic", "payload", "headers", "ordering_key") SELECT * FROM (SELECT "hare_written"."event_id", 'library.fine.deleted', row_to_json("hare_envelope"), CAST(hare_headers AS json), concat('library.Fine', ':', "hare_written"."now_0") FROM (SELECT *, CAST(concat(CAST(hare_id_high AS text), to_hex(CAST(hare_id_low AS bigint) + row_number() OVER ())) AS uuid) AS "event_id" FROM "hare_written") AS "hare_written" CROSS JOIN LATERAL (SELECT "hare_written"."now_0" AS "id", "hare_written"."now_1" AS "cents") AS "hare_before" CROSS JOIN LATERAL (SELECT 'library.Fine' AS "model", 'delete' AS "operation", "hare_written"."now_0" AS "pk", NULL AS "changed", "hare_before" AS "before", NULL AS "after", CAST(hare_occurred_at AS json) AS "occurred_at") AS "hare_envelope") AS "event";
    ELSE
      hare_changed := to_json(array_remove(CAST(ARRAY[CASE WHEN CAST('"public"."fine"' AS regclass) IS NOT NULL AND NOT record_image_eq(ROW(old."id"), ROW(new."id")) THEN 'id' END, CASE WHEN CAST('"public"."fine"' AS regclass) IS NOT NULL AND NOT record_image_eq(ROW(old."cents"), ROW(new."cents")) THEN 'cents' END] AS text[]), NULL));
      -- History recognises the key changes of one statement by their common time.
      IF CAST('"public"."fine"' AS regclass) IS NOT NULL AND NOT record_image_eq(ROW(old."id"), ROW(new."id")) THEN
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
      IF CAST('"public"."fine"' AS regclass) IS NOT NULL AND CAST(ROW(CAST(to_json((old."id")) AS text)) AS text) <> CAST(ROW(CAST(to_json((new."id")) AS text)) AS text) THEN
        RAISE check_violation USING MESSAGE = 'an update of `library.Fine` is not valid: it changes `id`, which is part of the primary key, so consumers could get the row''s events out of order or keep a stale copy; delete the row and insert one with a new primary key, or accept that with `ordering_key_may_change` in `#[hare(capture(...))]`';
      END IF;
      WITH "hare_written" ("now_0", "now_1", "before_0", "before_1") AS (SELECT (new."id"), (new."cents"), (old."id"), (old."cents") WHERE CAST('"public"."fine"' AS regclass) IS NOT NULL) INSERT INTO "public"."fines_outbox" ("id", "topic", "payload", "headers", "ordering_key") SELECT * FROM (SELECT "hare_written"."event_id", 'library.fine.updated', row_to_json("hare_envelope"), CAST(hare_headers AS json), concat('library.Fine', ':', "hare_written"."now_0") FROM (SELECT *, CAST(concat(CAST(hare_id_high AS text), to_hex(CAST(hare_id_low AS bigint) + row_number() OVER ())) AS uuid) AS "event_id" FROM "hare_written") AS "hare_written" CROSS JOIN LATERAL (SELECT "hare_written"."before_0" AS "id", "hare_written"."before_1" AS "cents") AS "hare_before" CROSS JOIN LATERAL (SELECT "hare_written"."now_0" AS "id", "hare_written"."now_1" AS "cents") AS "hare_after" CROSS JOIN LATERAL (SELECT 'library.Fine' AS "model", 'update' AS "operation", "hare_written"."now_0" AS "pk", hare_changed AS "changed", "hare_before" AS "before", "hare_after" AS "after", CAST(hare_occurred_at AS json) AS "occurred_at") AS "hare_envelope") AS "event";
    END IF;
  END IF;

  -- Wakeup
  RETURN NULL;
END
$_$;

SET default_tablespace = '';

SET default_table_access_method = heap;

CREATE TABLE public.billing_outbox (
    sequence bigint NOT NULL,
    id uuid NOT NULL,
    topic character varying(255) NOT NULL,
    payload json NOT NULL,
    headers json NOT NULL,
    ordering_key character varying(255),
    idempotency_key character varying(255),
    created_at timestamp with time zone DEFAULT clock_timestamp() NOT NULL,
    attempts integer DEFAULT 0 NOT NULL,
    max_attempts integer,
    last_error text,
    next_attempt_at timestamp with time zone,
    lease_until timestamp with time zone,
    leased_by character varying(255),
    lease_token uuid,
    claims integer DEFAULT 0 NOT NULL,
    releases_key boolean DEFAULT false NOT NULL,
    published_at timestamp with time zone,
    dead_lettered_at timestamp with time zone,
    tenant character varying(40) NOT NULL,
    answer text
)
WITH (fillfactor='50', autovacuum_vacuum_scale_factor='0.02', vacuum_index_cleanup='on');

ALTER TABLE public.billing_outbox ALTER COLUMN sequence ADD GENERATED BY DEFAULT AS IDENTITY (
    SEQUENCE NAME public.billing_outbox_sequence_seq
    START WITH 1
    INCREMENT BY 1
    NO MINVALUE
    NO MAXVALUE
    CACHE 1
);

CREATE TABLE public.booking (
    id integer NOT NULL,
    branch_id integer NOT NULL,
    room character varying NOT NULL
);

CREATE TABLE public.bookings_outbox (
    sequence bigint NOT NULL,
    id uuid NOT NULL,
    topic character varying(255) NOT NULL,
    payload json NOT NULL,
    headers json NOT NULL,
    ordering_key character varying(255),
    idempotency_key character varying(255),
    created_at timestamp with time zone DEFAULT clock_timestamp() NOT NULL,
    attempts integer DEFAULT 0 NOT NULL,
    max_attempts integer,
    last_error text,
    next_attempt_at timestamp with time zone,
    lease_until timestamp with time zone,
    leased_by character varying(255),
    lease_token uuid,
    claims integer DEFAULT 0 NOT NULL,
    releases_key boolean DEFAULT false NOT NULL,
    published_at timestamp with time zone,
    dead_lettered_at timestamp with time zone,
    branch_id integer NOT NULL
)
WITH (fillfactor='50', autovacuum_vacuum_scale_factor='0.02', vacuum_index_cleanup='on');

ALTER TABLE public.bookings_outbox ALTER COLUMN sequence ADD GENERATED BY DEFAULT AS IDENTITY (
    SEQUENCE NAME public.bookings_outbox_sequence_seq
    START WITH 1
    INCREMENT BY 1
    NO MINVALUE
    NO MAXVALUE
    CACHE 1
);

CREATE TABLE public.export (
    branch_id integer NOT NULL,
    "position" character varying NOT NULL
);

CREATE TABLE public.fine (
    id integer NOT NULL,
    cents integer NOT NULL
);

CREATE TABLE public.fines_outbox (
    sequence bigint NOT NULL,
    id uuid NOT NULL,
    topic character varying(255) NOT NULL,
    payload json NOT NULL,
    headers json NOT NULL,
    ordering_key character varying(255),
    idempotency_key character varying(255),
    created_at timestamp with time zone DEFAULT clock_timestamp() NOT NULL,
    attempts integer DEFAULT 0 NOT NULL,
    max_attempts integer,
    last_error text,
    next_attempt_at timestamp with time zone,
    lease_until timestamp with time zone,
    leased_by character varying(255),
    lease_token uuid,
    claims integer DEFAULT 0 NOT NULL,
    releases_key boolean DEFAULT false NOT NULL,
    published_at timestamp with time zone,
    dead_lettered_at timestamp with time zone
)
WITH (fillfactor='50', autovacuum_vacuum_scale_factor='0.02', vacuum_index_cleanup='on');

ALTER TABLE public.fines_outbox ALTER COLUMN sequence ADD GENERATED BY DEFAULT AS IDENTITY (
    SEQUENCE NAME public.fines_outbox_sequence_seq
    START WITH 1
    INCREMENT BY 1
    NO MINVALUE
    NO MAXVALUE
    CACHE 1
);

CREATE TABLE public.hare_attempt (
    id uuid NOT NULL,
    event_id uuid NOT NULL,
    attempt integer NOT NULL,
    failed_at timestamp with time zone NOT NULL,
    relay character varying(255) NOT NULL,
    error text NOT NULL
);

CREATE TABLE public.hare_delivery (
    sequence bigint NOT NULL,
    subscription_id bigint NOT NULL,
    id uuid NOT NULL,
    topic character varying(255) NOT NULL,
    ordering_key character varying(255),
    created_at timestamp with time zone NOT NULL,
    attempts integer DEFAULT 0 NOT NULL,
    max_attempts integer,
    last_error text,
    next_attempt_at timestamp with time zone,
    lease_until timestamp with time zone,
    leased_by character varying(255),
    lease_token uuid,
    claims integer DEFAULT 0 NOT NULL,
    releases_key boolean DEFAULT false NOT NULL,
    published_at timestamp with time zone,
    dead_lettered_at timestamp with time zone
)
WITH (fillfactor='50', autovacuum_vacuum_scale_factor='0.02', vacuum_index_cleanup='on');

CREATE TABLE public.hare_form (
    id uuid NOT NULL,
    submitted_at timestamp with time zone NOT NULL,
    claim uuid,
    result text,
    error text
);

CREATE TABLE public.hare_history (
    sequence bigint NOT NULL,
    id uuid NOT NULL,
    topic character varying(255) NOT NULL,
    payload json NOT NULL,
    headers json NOT NULL,
    ordering_key character varying(255),
    idempotency_key character varying(255),
    created_at timestamp with time zone DEFAULT clock_timestamp() NOT NULL,
    attempts integer DEFAULT 0 NOT NULL,
    max_attempts integer,
    last_error text,
    next_attempt_at timestamp with time zone,
    lease_until timestamp with time zone,
    leased_by character varying(255),
    lease_token uuid,
    claims integer DEFAULT 0 NOT NULL,
    releases_key boolean DEFAULT false NOT NULL,
    published_at timestamp with time zone,
    dead_lettered_at timestamp with time zone
);

ALTER TABLE public.hare_history ALTER COLUMN sequence ADD GENERATED BY DEFAULT AS IDENTITY (
    SEQUENCE NAME public.hare_history_sequence_seq
    START WITH 1
    INCREMENT BY 1
    NO MINVALUE
    NO MAXVALUE
    CACHE 1
);

CREATE TABLE public.hare_horizon (
    outbox character varying(255) NOT NULL,
    topic character varying(255) NOT NULL,
    deleted_until timestamp with time zone NOT NULL
);

CREATE TABLE public.hare_inbox (
    consumer character varying(255) NOT NULL,
    event_id character varying(255) NOT NULL,
    processed_at timestamp with time zone DEFAULT clock_timestamp() NOT NULL
);

CREATE TABLE public.hare_migration (
    version character varying(255) NOT NULL,
    applied_at bigint NOT NULL
);

CREATE TABLE public.hare_operation (
    id uuid NOT NULL,
    outbox character varying(255) NOT NULL,
    action character varying(255) NOT NULL,
    topic character varying(255),
    operator character varying(255),
    reason text,
    events bigint,
    began_at timestamp with time zone DEFAULT clock_timestamp() NOT NULL,
    holds_until timestamp with time zone,
    ended_at timestamp with time zone,
    ended_by character varying(255)
);

CREATE TABLE public.hare_outbox (
    sequence bigint NOT NULL,
    id uuid NOT NULL,
    topic character varying(255) NOT NULL,
    payload json NOT NULL,
    headers json NOT NULL,
    ordering_key character varying(255),
    idempotency_key character varying(255),
    created_at timestamp with time zone DEFAULT clock_timestamp() NOT NULL,
    attempts integer DEFAULT 0 NOT NULL,
    max_attempts integer,
    last_error text,
    next_attempt_at timestamp with time zone,
    lease_until timestamp with time zone,
    leased_by character varying(255),
    lease_token uuid,
    claims integer DEFAULT 0 NOT NULL,
    releases_key boolean DEFAULT false NOT NULL,
    published_at timestamp with time zone,
    dead_lettered_at timestamp with time zone
)
WITH (fillfactor='50', autovacuum_vacuum_scale_factor='0.02', vacuum_index_cleanup='on');

ALTER TABLE public.hare_outbox ALTER COLUMN sequence ADD GENERATED BY DEFAULT AS IDENTITY (
    SEQUENCE NAME public.hare_outbox_sequence_seq
    START WITH 1
    INCREMENT BY 1
    NO MINVALUE
    NO MAXVALUE
    CACHE 1
);

CREATE TABLE public.hare_rate_limit (
    receiver character varying(255) NOT NULL,
    empty_at_us bigint NOT NULL
);

CREATE TABLE public.hare_schedule (
    outbox character varying(255) NOT NULL,
    schedule_key character varying(255) NOT NULL,
    sequence bigint,
    event_id uuid,
    late_events text,
    cause_id uuid,
    due_by timestamp with time zone,
    earlier_causes text
);

CREATE TABLE public.hare_subscription (
    id bigint NOT NULL,
    outbox character varying(255) NOT NULL,
    name character varying(255) NOT NULL,
    topics text NOT NULL,
    revision bigint NOT NULL,
    created_at timestamp with time zone NOT NULL,
    served_at timestamp with time zone,
    start_mode character varying(255) NOT NULL,
    is_started boolean NOT NULL,
    start_position text,
    lease_token uuid,
    lease_until timestamp with time zone,
    pending_copy text,
    disabled_at timestamp with time zone,
    missed_since timestamp with time zone,
    discard_before timestamp with time zone,
    disabled_reason text,
    recent_attempts text
);

ALTER TABLE public.hare_subscription ALTER COLUMN id ADD GENERATED BY DEFAULT AS IDENTITY (
    SEQUENCE NAME public.hare_subscription_id_seq
    START WITH 1
    INCREMENT BY 1
    NO MINVALUE
    NO MAXVALUE
    CACHE 1
);

CREATE TABLE public.hold (
    id integer NOT NULL,
    status character varying NOT NULL
);

CREATE TABLE public.holds_outbox (
    sequence bigint NOT NULL,
    id uuid NOT NULL,
    topic character varying(255) NOT NULL,
    payload json NOT NULL,
    headers json NOT NULL,
    ordering_key character varying(255),
    idempotency_key character varying(255),
    created_at timestamp with time zone DEFAULT clock_timestamp() NOT NULL,
    attempts integer DEFAULT 0 NOT NULL,
    max_attempts integer,
    last_error text,
    next_attempt_at timestamp with time zone,
    lease_until timestamp with time zone,
    leased_by character varying(255),
    lease_token uuid,
    claims integer DEFAULT 0 NOT NULL,
    releases_key boolean DEFAULT false NOT NULL,
    published_at timestamp with time zone,
    dead_lettered_at timestamp with time zone
)
WITH (fillfactor='50', autovacuum_vacuum_scale_factor='0.02', vacuum_index_cleanup='on');

ALTER TABLE public.holds_outbox ALTER COLUMN sequence ADD GENERATED BY DEFAULT AS IDENTITY (
    SEQUENCE NAME public.holds_outbox_sequence_seq
    START WITH 1
    INCREMENT BY 1
    NO MINVALUE
    NO MAXVALUE
    CACHE 1
);

CREATE TABLE public.invoices_outbox (
    sequence bigint NOT NULL,
    id uuid NOT NULL,
    topic character varying(255) NOT NULL,
    payload json NOT NULL,
    headers json NOT NULL,
    ordering_key character varying(255),
    idempotency_key character varying(255),
    created_at timestamp with time zone DEFAULT clock_timestamp() NOT NULL,
    attempts integer DEFAULT 0 NOT NULL,
    max_attempts integer,
    last_error text,
    next_attempt_at timestamp with time zone,
    lease_until timestamp with time zone,
    leased_by character varying(255),
    lease_token uuid,
    claims integer DEFAULT 0 NOT NULL,
    releases_key boolean DEFAULT false NOT NULL,
    published_at timestamp with time zone,
    dead_lettered_at timestamp with time zone,
    tenant character varying(40) NOT NULL
)
WITH (fillfactor='50', autovacuum_vacuum_scale_factor='0.02', vacuum_index_cleanup='on');

ALTER TABLE public.invoices_outbox ALTER COLUMN sequence ADD GENERATED BY DEFAULT AS IDENTITY (
    SEQUENCE NAME public.invoices_outbox_sequence_seq
    START WITH 1
    INCREMENT BY 1
    NO MINVALUE
    NO MAXVALUE
    CACHE 1
);

CREATE TABLE public.loan (
    id integer NOT NULL,
    status character varying NOT NULL
);

ALTER TABLE public.loan ALTER COLUMN id ADD GENERATED BY DEFAULT AS IDENTITY (
    SEQUENCE NAME public.loan_id_seq
    START WITH 1
    INCREMENT BY 1
    NO MINVALUE
    NO MAXVALUE
    CACHE 1
);

CREATE TABLE public.parcel (
    id integer NOT NULL,
    status character varying NOT NULL
);

CREATE TABLE public.patron (
    id integer NOT NULL,
    name character varying NOT NULL,
    email character varying
);

CREATE TABLE public.reader (
    id integer NOT NULL,
    name character varying NOT NULL
);

CREATE TABLE public.recalls_outbox (
    sequence bigint NOT NULL,
    id uuid NOT NULL,
    topic character varying(255) NOT NULL,
    payload json NOT NULL,
    headers json NOT NULL,
    ordering_key character varying(255),
    idempotency_key character varying(255),
    created_at timestamp with time zone DEFAULT clock_timestamp() NOT NULL,
    attempts integer DEFAULT 0 NOT NULL,
    max_attempts integer,
    last_error text,
    next_attempt_at timestamp with time zone,
    lease_until timestamp with time zone,
    leased_by character varying(255),
    lease_token uuid,
    claims integer DEFAULT 0 NOT NULL,
    releases_key boolean DEFAULT false NOT NULL,
    published_at timestamp with time zone,
    dead_lettered_at timestamp with time zone
)
WITH (fillfactor='50', autovacuum_vacuum_scale_factor='0.02', vacuum_index_cleanup='on');

ALTER TABLE public.recalls_outbox ALTER COLUMN sequence ADD GENERATED BY DEFAULT AS IDENTITY (
    SEQUENCE NAME public.recalls_outbox_sequence_seq
    START WITH 1
    INCREMENT BY 1
    NO MINVALUE
    NO MAXVALUE
    CACHE 1
);

CREATE TABLE public.renewal (
    id integer NOT NULL,
    days integer NOT NULL
);

CREATE TABLE public.renewals_outbox (
    sequence bigint NOT NULL,
    id uuid NOT NULL,
    topic character varying(255) NOT NULL,
    payload json NOT NULL,
    headers json NOT NULL,
    ordering_key character varying(255),
    idempotency_key character varying(255),
    created_at timestamp with time zone DEFAULT clock_timestamp() NOT NULL,
    attempts integer DEFAULT 0 NOT NULL,
    max_attempts integer,
    last_error text,
    next_attempt_at timestamp with time zone,
    lease_until timestamp with time zone,
    leased_by character varying(255),
    lease_token uuid,
    claims integer DEFAULT 0 NOT NULL,
    releases_key boolean DEFAULT false NOT NULL,
    published_at timestamp with time zone,
    dead_lettered_at timestamp with time zone
)
WITH (fillfactor='50', autovacuum_vacuum_scale_factor='0.02', vacuum_index_cleanup='on');

ALTER TABLE public.renewals_outbox ALTER COLUMN sequence ADD GENERATED BY DEFAULT AS IDENTITY (
    SEQUENCE NAME public.renewals_outbox_sequence_seq
    START WITH 1
    INCREMENT BY 1
    NO MINVALUE
    NO MAXVALUE
    CACHE 1
);

CREATE TABLE public.shipping_outbox (
    sequence bigint NOT NULL,
    id uuid NOT NULL,
    topic character varying(255) NOT NULL,
    payload json NOT NULL,
    headers json NOT NULL,
    ordering_key character varying(255),
    idempotency_key character varying(255),
    created_at timestamp with time zone DEFAULT clock_timestamp() NOT NULL,
    attempts integer DEFAULT 0 NOT NULL,
    max_attempts integer,
    last_error text,
    next_attempt_at timestamp with time zone,
    lease_until timestamp with time zone,
    leased_by character varying(255),
    lease_token uuid,
    claims integer DEFAULT 0 NOT NULL,
    releases_key boolean DEFAULT false NOT NULL,
    published_at timestamp with time zone,
    dead_lettered_at timestamp with time zone
)
WITH (fillfactor='50', autovacuum_vacuum_scale_factor='0.02', vacuum_index_cleanup='on');

ALTER TABLE public.shipping_outbox ALTER COLUMN sequence ADD GENERATED BY DEFAULT AS IDENTITY (
    SEQUENCE NAME public.shipping_outbox_sequence_seq
    START WITH 1
    INCREMENT BY 1
    NO MINVALUE
    NO MAXVALUE
    CACHE 1
);

INSERT INTO public.billing_outbox VALUES (2, '01a2fb49-8098-770e-8f12-2a875edfe011', 'invoice', '1', '{}', 'Acme', '1', '2027-01-09 16:30:27.993301+00', 0, NULL, NULL, NULL, NULL, NULL, NULL, 0, false, NULL, NULL, 'Acme', 'yes');
INSERT INTO public.billing_outbox VALUES (1, '01a2fb49-8095-707b-876c-2d8dcde879c8', 'invoice', '1', '{}', 'acme', '1', '2027-01-09 16:30:27.991013+00', 0, NULL, NULL, NULL, NULL, NULL, NULL, 0, false, '2027-01-09 16:30:28.057968+00', NULL, 'acme', NULL);
INSERT INTO public.billing_outbox VALUES (3, '01a2fb49-80dc-7162-b724-cbe403283362', 'invoice', '2', '{}', 'acme', '2', '2027-01-09 16:30:28.061228+00', 0, NULL, NULL, NULL, NULL, NULL, NULL, 0, false, NULL, NULL, 'acme', NULL);
INSERT INTO public.billing_outbox VALUES (4, '01a2fb49-8995-7239-905b-2873d9fc316a', 'overdue', '1', '{"hare-not-before-ms":"4102444800000"}', NULL, NULL, '2027-01-09 16:30:30.296071+00', 0, NULL, NULL, '2100-01-01 00:00:00+00', NULL, NULL, NULL, 0, false, NULL, NULL, 'acme', NULL);

INSERT INTO public.booking VALUES (1, 1, 'cellar 1');
INSERT INTO public.booking VALUES (3, 3, 'cellar 3');

INSERT INTO public.bookings_outbox VALUES (1, '01a2fb49-8da6-767c-96a3-ac235aa519ec', 'library.booking.1.inserted', '{"model":"library.Booking","operation":"insert","pk":1,"changed":null,"before":null,"after":{"id":1,"branch_id":1,"room":"attic 1"},"occurred_at":"2027-01-09T16:30:31.334555+00:00"}', '{"user":"clerk 1","hare-outbox-transaction-id":"5f229bcd-b402-8996-8ec2-475f1e3f9a4e"}', 'library.Booking:1', NULL, '2027-01-09 16:30:31.336855+00', 0, NULL, NULL, NULL, NULL, 'hare:dispatched', NULL, 0, false, '2027-01-09 16:30:31.386499+00', NULL, 1);
INSERT INTO public.bookings_outbox VALUES (2, '01a2fb49-8daa-7203-b576-a802b733af68', 'public.1.paid', '1', '{"hare-outbox-transaction-id":"a3dd8413-ea9a-842b-869d-e2bcbd83d9e4"}', 'branch:1', NULL, '2027-01-09 16:30:31.340012+00', 0, NULL, NULL, NULL, NULL, 'hare:dispatched', NULL, 0, false, '2027-01-09 16:30:31.386499+00', NULL, 1);
INSERT INTO public.bookings_outbox VALUES (5, '01a2fb49-8db2-73a8-8df0-7e3ab2278afa', 'library.booking.3.inserted', '{"model":"library.Booking","operation":"insert","pk":3,"changed":null,"before":null,"after":{"id":3,"branch_id":3,"room":"attic 3"},"occurred_at":"2027-01-09T16:30:31.346404+00:00"}', '{"user":"clerk 3","hare-outbox-transaction-id":"78b42b0d-be7f-8322-8c13-5c0276ada88d"}', 'library.Booking:3', NULL, '2027-01-09 16:30:31.348801+00', 0, NULL, NULL, NULL, NULL, 'hare:dispatched', NULL, 0, false, '2027-01-09 16:30:31.386499+00', NULL, 3);
INSERT INTO public.bookings_outbox VALUES (6, '01a2fb49-8db5-70be-b39c-b97a8717cb61', 'public.3.paid', '3', '{"hare-outbox-transaction-id":"c804d0ee-8e93-80ea-84fb-fc119c9366e3"}', 'branch:3', NULL, '2027-01-09 16:30:31.351266+00', 0, NULL, NULL, NULL, NULL, 'hare:dispatched', NULL, 0, false, '2027-01-09 16:30:31.386499+00', NULL, 3);
INSERT INTO public.bookings_outbox VALUES (8, '01a2fb49-8e4f-7112-b336-e5fc89b3e59a', 'hare.disabled', '{"event_id":"01a2fb49-8daa-7203-b576-a802b733af68","last_error":"status 500","reason":"failing","subscription":"hook"}', '{"hare-cause-id":"01a2fb49-8daa-7203-b576-a802b733af68","hare-cause-depth":1}', NULL, NULL, '2027-01-09 16:30:31.506446+00', 0, NULL, NULL, NULL, NULL, 'hare:dispatched', NULL, 0, false, '2027-01-09 16:30:31.530198+00', NULL, 1);
INSERT INTO public.bookings_outbox VALUES (9, '01a2fb49-8e58-778a-8621-4906b13428e0', 'hare.disabled', '{"event_id":"01a2fb49-8daa-7203-b576-a802b733af68","last_error":"status 500","reason":"failing","subscription":"revived"}', '{"hare-cause-id":"01a2fb49-8daa-7203-b576-a802b733af68","hare-cause-depth":1}', NULL, NULL, '2027-01-09 16:30:31.51369+00', 0, NULL, NULL, NULL, NULL, 'hare:dispatched', NULL, 0, false, '2027-01-09 16:30:31.530198+00', NULL, 1);
INSERT INTO public.bookings_outbox VALUES (3, '01a2fb49-8dac-74a6-87a0-662ef7bd1f14', 'library.booking.2.inserted', '{"changed":null,"model":"hare.Erased","occurred_at":"1970-01-01T00:00:00+00:00","operation":"delete","pk":null}', '{}', NULL, NULL, '2027-01-09 16:30:31.342962+00', 0, NULL, NULL, NULL, NULL, 'hare:dispatched', NULL, 0, false, '2027-01-09 16:30:31.386499+00', NULL, 2);
INSERT INTO public.bookings_outbox VALUES (4, '01a2fb49-8daf-7212-baca-2e328a89a0cc', 'public.2.paid', '{"changed":null,"model":"hare.Erased","occurred_at":"1970-01-01T00:00:00+00:00","operation":"delete","pk":null}', '{}', NULL, NULL, '2027-01-09 16:30:31.34556+00', 0, NULL, NULL, NULL, NULL, 'hare:dispatched', NULL, 0, false, '2027-01-09 16:30:31.386499+00', NULL, 2);
INSERT INTO public.bookings_outbox VALUES (7, '01a2fb49-8db8-706d-98f1-73a8202c7532', 'library.booking.2.deleted', '{"changed":null,"model":"hare.Erased","occurred_at":"1970-01-01T00:00:00+00:00","operation":"delete","pk":null}', '{}', NULL, NULL, '2027-01-09 16:30:31.355401+00', 0, NULL, NULL, NULL, NULL, 'hare:dispatched', NULL, 0, false, '2027-01-09 16:30:31.386499+00', NULL, 2);
INSERT INTO public.bookings_outbox VALUES (10, '01a2fb49-8f6e-73b3-96cb-f9b49f964e00', 'library.booking.1.updated', '{"model":"library.Booking","operation":"update","pk":1,"changed":["branch_id","room"],"before":{"id":1,"branch_id":1,"room":"attic 1"},"after":{"id":1,"branch_id":1,"room":"cellar 1"},"occurred_at":"2027-01-09T16:30:31.790704+00:00"}', '{"hare-outbox-transaction-id":"24a21bd9-d86e-89a6-865c-4d6bbe9259db"}', 'library.Booking:1', NULL, '2027-01-09 16:30:31.791633+00', 0, NULL, NULL, NULL, NULL, NULL, NULL, 0, false, NULL, NULL, 1);
INSERT INTO public.bookings_outbox VALUES (11, '01a2fb49-8f71-74b3-9bc0-e8ac6052d022', 'public.1.moved', '1', '{"hare-outbox-transaction-id":"0c3efc41-5333-8802-8172-880a82d811f7"}', 'branch:1', NULL, '2027-01-09 16:30:31.795172+00', 0, NULL, NULL, NULL, NULL, NULL, NULL, 0, false, NULL, NULL, 1);
INSERT INTO public.bookings_outbox VALUES (12, '01a2fb49-8f78-713a-b237-e6162b4cef4e', 'library.booking.3.updated', '{"model":"library.Booking","operation":"update","pk":3,"changed":["branch_id","room"],"before":{"id":3,"branch_id":3,"room":"attic 3"},"after":{"id":3,"branch_id":3,"room":"cellar 3"},"occurred_at":"2027-01-09T16:30:31.800387+00:00"}', '{"hare-outbox-transaction-id":"3da1803d-6619-8c18-8d81-7ac7e797d4d3"}', 'library.Booking:3', NULL, '2027-01-09 16:30:31.801595+00', 0, NULL, NULL, NULL, NULL, NULL, NULL, 0, false, NULL, NULL, 3);
INSERT INTO public.bookings_outbox VALUES (13, '01a2fb49-8f7b-7051-9cea-c7abb0036e15', 'public.3.moved', '3', '{"hare-outbox-transaction-id":"aad0b1cb-9d2c-86eb-8ca2-6fb8d6003d3f"}', 'branch:3', NULL, '2027-01-09 16:30:31.804463+00', 0, NULL, NULL, NULL, NULL, NULL, NULL, 0, false, NULL, NULL, 3);

INSERT INTO public.export VALUES (1, '4.664a597051057.664a597515b97.664a597515b97.9.1.5aa519ec.2');

INSERT INTO public.fine VALUES (1, 50);

INSERT INTO public.fines_outbox VALUES (1, '01a2fb49-8766-76f7-944a-8ac0b483630b', 'notice', '1', '{}', 'a', NULL, '2027-01-09 16:30:29.735655+00', 0, NULL, NULL, NULL, NULL, 'hare:dispatched', NULL, 0, true, '2027-01-09 16:30:29.751857+00', NULL);
INSERT INTO public.fines_outbox VALUES (3, '01a2fb49-87b6-73f1-8fa4-b48e898cd581', 'receipt', '3', '{}', 'b', NULL, '2027-01-09 16:30:29.814943+00', 0, NULL, NULL, NULL, NULL, 'hare:dispatched', NULL, 0, false, '2027-01-09 16:30:29.826418+00', NULL);
INSERT INTO public.fines_outbox VALUES (4, '01a2fb49-87b7-7665-b70e-6b3959eb7918', 'reminder', '4', '{"hare-not-before-ms":"4102444800000"}', 'c', NULL, '2027-01-09 16:30:29.816762+00', 0, NULL, NULL, '2100-01-01 00:00:00+00', NULL, 'hare:dispatched', NULL, 0, false, '2027-01-09 16:30:29.826418+00', NULL);
INSERT INTO public.fines_outbox VALUES (5, '01a2fb49-8811-7943-8949-2cbdb6da648b', 'library.fine.inserted', '{"model":"library.Fine","operation":"insert","pk":1,"changed":null,"before":null,"after":{"id":1,"cents":50},"occurred_at":"2027-01-09T16:30:29.905454+00:00"}', '{"hare-outbox-origin":"trigger"}', 'library.Fine:1', NULL, '2027-01-09 16:30:29.907216+00', 0, NULL, NULL, NULL, NULL, NULL, NULL, 0, false, NULL, NULL);

INSERT INTO public.hare_attempt VALUES ('01a2fb49-8006-7447-8715-70e7bc4286f6', '01a2fb49-7fa2-77da-b3b3-a88025c4c648', 1, '2027-01-09 16:30:27.847568+00', 'vm:22621:454ed53b', 'the receiver''s answer: 422');
INSERT INTO public.hare_attempt VALUES ('01a2fb49-8006-7447-8715-70e8c23a4881', '01a2fb49-7fa4-7589-b174-9a00321d57fb', 1, '2027-01-09 16:30:27.847568+00', 'vm:22621:454ed53b', 'the receiver''s answer: 422');
INSERT INTO public.hare_attempt VALUES ('01a2fb49-808e-7187-be03-fc523c927bf6', '01a2fb49-7fa6-7100-827c-6f94ba97e5b9', 1, '2027-01-09 16:30:27.983794+00', 'vm:22621:3df045cd', 'the receiver''s answer: 422');
INSERT INTO public.hare_attempt VALUES ('01a2fb49-865e-728b-afb1-ecb22929f87e', '01a2fb49-861d-7262-8e9a-ce380faa141b', 1, '2027-01-09 16:30:29.472045+00', 'hare:subscription:1842700522778080822:vm:22621:403fe9cc', 'no such address');
INSERT INTO public.hare_attempt VALUES ('01a2fb49-865e-728b-afb1-ecb3e0575ac1', '01a2fb49-8621-7051-a319-4ee6e94978c6', 1, '2027-01-09 16:30:29.472045+00', 'hare:subscription:1842700522778080822:vm:22621:403fe9cc', 'no such address');
INSERT INTO public.hare_attempt VALUES ('01a2fb49-8a82-7673-b3ed-b2d2dcfe1e94', '01a2fb49-8a58-7286-b7f1-f928074b25b4', 1, '2027-01-09 16:30:30.531401+00', 'hare:subscription:1842700523993250732:vm:22621:4e843660', 'out of paper');
INSERT INTO public.hare_attempt VALUES ('01a2fb49-8b0f-74b4-ad73-cd9e314b6e96', '01a2fb49-8adf-7324-868f-e8e201ad4356', 1, '2027-01-09 16:30:30.672075+00', 'hare:subscription:1842700524128157513:vm:22621:f1ede34a', 'the mailbox is full');
INSERT INTO public.hare_attempt VALUES ('01a2fb49-8c76-759d-8eff-6837d07f085d', '01a2fb49-8c3c-70b7-8ec1-a0922cd73efa', 1, '2027-01-09 16:30:31.031118+00', 'hare:subscription:1842700524478702366:vm:22621:e27e962b', 'declined');
INSERT INTO public.hare_attempt VALUES ('01a2fb49-8e13-7455-a84b-ca2bb81cdaad', '01a2fb49-8daa-7203-b576-a802b733af68', 1, '2027-01-09 16:30:31.444799+00', 'hare:subscription:1842700524808653881:vm:22621:d92fcfbe', 'status 500');
INSERT INTO public.hare_attempt VALUES ('01a2fb49-8e21-7066-ac67-5a078fd37e1f', '01a2fb49-8daa-7203-b576-a802b733af68', 1, '2027-01-09 16:30:31.459486+00', 'hare:subscription:1842700524808653880:vm:22621:d92fcfbe', 'status 500');
INSERT INTO public.hare_attempt VALUES ('01a2fb49-8e56-75d1-8997-5200bcb212e8', '01a2fb49-8daa-7203-b576-a802b733af68', 2, '2027-01-09 16:30:31.510819+00', 'hare:subscription:1842700524808653880:vm:22621:d92fcfbe', 'status 500');
INSERT INTO public.hare_attempt VALUES ('01a2fb49-8e5b-76d4-bdc8-fe01efd56c8b', '01a2fb49-8daa-7203-b576-a802b733af68', 2, '2027-01-09 16:30:31.516397+00', 'hare:subscription:1842700524808653881:vm:22621:d92fcfbe', 'status 500');

INSERT INTO public.hare_delivery VALUES (1, 1842700523221057803, '01a2fb49-8766-76f7-944a-8ac0b483630b', 'notice', 'a', '2027-01-09 16:30:29.735655+00', 0, NULL, NULL, NULL, NULL, NULL, NULL, 0, false, '2027-01-09 16:30:29.777913+00', NULL);
INSERT INTO public.hare_delivery VALUES (12, 1842700523504031131, '01a2fb49-893e-740b-bbf3-86cf56bcdc44', 'reminder', NULL, '2027-01-09 16:30:30.209221+00', 0, NULL, NULL, '2100-01-01 00:00:00+00', NULL, NULL, NULL, 0, false, NULL, NULL);
INSERT INTO public.hare_delivery VALUES (2, 1842700522778080824, '01a2fb49-8619-76e7-9eaf-23e31160b965', 'library.parcel.updated', 'library.Parcel:1', '2027-01-09 16:30:29.404527+00', 0, NULL, NULL, NULL, NULL, NULL, NULL, 0, false, '2027-01-09 16:30:29.453152+00', NULL);
INSERT INTO public.hare_delivery VALUES (3, 1842700522778080824, '01a2fb49-861d-7262-8e9a-ce380faa141b', 'label', 'a', '2027-01-09 16:30:29.4068+00', 0, 1, NULL, NULL, NULL, NULL, NULL, 0, false, '2027-01-09 16:30:29.453152+00', NULL);
INSERT INTO public.hare_delivery VALUES (4, 1842700522778080824, '01a2fb49-861f-7394-928d-949efc0843f5', 'label', 'a', '2027-01-09 16:30:29.408825+00', 0, NULL, NULL, NULL, NULL, NULL, NULL, 0, false, '2027-01-09 16:30:29.453152+00', NULL);
INSERT INTO public.hare_delivery VALUES (5, 1842700522778080824, '01a2fb49-8621-7051-a319-4ee6e94978c6', 'label', 'b', '2027-01-09 16:30:29.411022+00', 0, NULL, NULL, NULL, NULL, NULL, NULL, 0, false, '2027-01-09 16:30:29.453152+00', NULL);
INSERT INTO public.hare_delivery VALUES (11, 1842700523504031131, '01a2fb49-8939-77a6-9032-68e89d685235', 'reminder', NULL, '2027-01-09 16:30:30.204835+00', 0, NULL, NULL, '2020-01-01 00:00:00+00', NULL, NULL, NULL, 0, false, '2027-01-09 16:30:30.247218+00', NULL);
INSERT INTO public.hare_delivery VALUES (2, 1842700523917469848, '01a2fb49-8a7f-71d3-876b-56fdc2b2eaac', 'hare.failed.print', NULL, '2027-01-09 16:30:30.530232+00', 0, NULL, NULL, NULL, NULL, NULL, NULL, 0, false, NULL, NULL);
INSERT INTO public.hare_delivery VALUES (5, 1842700524128157513, '01a2fb49-8b26-7546-b27b-b8fd70c2c652', 'reminder', NULL, '2027-01-09 16:30:30.700384+00', 0, NULL, NULL, '2100-01-01 00:00:00+00', NULL, NULL, NULL, 0, false, NULL, NULL);
INSERT INTO public.hare_delivery VALUES (4, 1842700522778080822, '01a2fb49-861f-7394-928d-949efc0843f5', 'label', 'a', '2027-01-09 16:30:29.408825+00', 0, NULL, NULL, NULL, NULL, NULL, NULL, 0, false, NULL, NULL);
INSERT INTO public.hare_delivery VALUES (3, 1842700522778080822, '01a2fb49-861d-7262-8e9a-ce380faa141b', 'label', 'a', '2027-01-09 16:30:29.4068+00', 1, 1, 'no such address', NULL, NULL, NULL, NULL, 0, false, NULL, '2027-01-09 16:30:29.470169+00');
INSERT INTO public.hare_delivery VALUES (5, 1842700522778080822, '01a2fb49-8621-7051-a319-4ee6e94978c6', 'label', 'b', '2027-01-09 16:30:29.411022+00', 1, NULL, 'no such address', '2027-01-09 16:31:29.634806+00', NULL, NULL, NULL, 0, false, NULL, NULL);
INSERT INTO public.hare_delivery VALUES (6, 1842700522778080823, '01a2fb49-8623-7493-935c-c6caa74e3aea', 'sms', 'c', '2027-01-09 16:30:29.412867+00', 0, NULL, NULL, NULL, NULL, NULL, NULL, 0, false, '2027-01-09 16:30:29.475102+00', NULL);
INSERT INTO public.hare_delivery VALUES (7, 1842700522778080823, '01a2fb49-8625-73a0-b919-a0ac73e241ae', 'sms', 'c', '2027-01-09 16:30:29.414216+00', 0, NULL, NULL, NULL, NULL, NULL, NULL, 0, false, NULL, NULL);
INSERT INTO public.hare_delivery VALUES (1, 1842700523122830730, '01a2fb49-8766-76f7-944a-8ac0b483630b', 'notice', 'a', '2027-01-09 16:30:29.735655+00', 0, NULL, NULL, NULL, NULL, NULL, NULL, 0, false, NULL, NULL);
INSERT INTO public.hare_delivery VALUES (1, 1842700524478702365, '01a2fb49-8c35-7524-941b-6b926db57d74', 'paid', 'paid', '2027-01-09 16:30:30.967477+00', 0, NULL, NULL, NULL, NULL, NULL, NULL, 0, false, '2027-01-09 16:30:31.035371+00', NULL);
INSERT INTO public.hare_delivery VALUES (4, 1842700523122830730, '01a2fb49-87b7-7665-b70e-6b3959eb7918', 'reminder', 'c', '2027-01-09 16:30:29.816762+00', 0, NULL, NULL, '2100-01-01 00:00:00+00', NULL, NULL, NULL, 0, false, NULL, NULL);
INSERT INTO public.hare_delivery VALUES (2, 1842700524478702365, '01a2fb49-8c38-7138-928b-54eb0b2ca8bb', 'paid', 'paid', '2027-01-09 16:30:30.969614+00', 0, NULL, NULL, NULL, NULL, NULL, NULL, 0, false, '2027-01-09 16:30:31.035371+00', NULL);
INSERT INTO public.hare_delivery VALUES (3, 1842700523221057803, '01a2fb49-87b6-73f1-8fa4-b48e898cd581', 'receipt', 'b', '2027-01-09 16:30:29.814943+00', 0, NULL, NULL, NULL, NULL, NULL, NULL, 0, false, '2027-01-09 16:30:29.844958+00', NULL);
INSERT INTO public.hare_delivery VALUES (1, 1842700523504031132, '01a2fb49-8887-75ff-8064-82e4849570e3', 'library.hold.inserted', 'library.Hold:1', '2027-01-09 16:30:30.025016+00', 0, NULL, NULL, NULL, NULL, NULL, NULL, 0, false, '2027-01-09 16:30:30.07787+00', NULL);
INSERT INTO public.hare_delivery VALUES (2, 1842700523504031132, '01a2fb49-88b6-74c1-9440-aefd171e35be', 'library.hold.updated', 'library.Hold:1', '2027-01-09 16:30:30.073822+00', 0, NULL, NULL, NULL, NULL, NULL, NULL, 0, false, '2027-01-09 16:30:30.106249+00', NULL);
INSERT INTO public.hare_delivery VALUES (3, 1842700523504031130, '01a2fb49-88ba-73ce-b627-8ce075bb5f3a', 'notice', NULL, '2027-01-09 16:30:30.075657+00', 0, NULL, NULL, NULL, NULL, NULL, NULL, 0, false, '2027-01-09 16:30:30.121276+00', NULL);
INSERT INTO public.hare_delivery VALUES (15, 1842700523504031131, '01a2fb49-897e-7756-9394-59e754108963', 'reminder', NULL, '2027-01-09 16:30:30.27736+00', 0, NULL, NULL, '2100-01-01 00:00:00+00', NULL, NULL, NULL, 0, false, NULL, NULL);
INSERT INTO public.hare_delivery VALUES (1, 1842700523993250732, '01a2fb49-8a58-7286-b7f1-f928074b25b4', 'letter', NULL, '2027-01-09 16:30:30.490256+00', 1, 1, 'out of paper', NULL, NULL, NULL, NULL, 0, false, NULL, '2027-01-09 16:30:30.528285+00');
INSERT INTO public.hare_delivery VALUES (3, 1842700524128157513, '01a2fb49-8adf-7324-868f-e8e201ad4356', 'reminder', NULL, '2027-01-09 16:30:30.626737+00', 1, NULL, 'the mailbox is full', '2027-01-09 17:30:19.948011+00', NULL, NULL, NULL, 0, false, NULL, NULL);
INSERT INTO public.hare_delivery VALUES (4, 1842700524128157513, '01a2fb49-8b02-7056-a18a-3e604dd1d6c0', 'reminder', NULL, '2027-01-09 16:30:30.666112+00', 0, NULL, NULL, '2020-01-01 00:00:00+00', NULL, NULL, NULL, 0, false, '2027-01-09 16:30:30.702969+00', NULL);
INSERT INTO public.hare_delivery VALUES (1, 1842700524345995635, '01a2fb49-8c35-7524-941b-6b926db57d74', 'paid', 'paid', '2027-01-09 16:30:30.967477+00', 0, NULL, NULL, NULL, NULL, NULL, NULL, 0, false, NULL, NULL);
INSERT INTO public.hare_delivery VALUES (2, 1842700524345995635, '01a2fb49-8c38-7138-928b-54eb0b2ca8bb', 'paid', 'paid', '2027-01-09 16:30:30.969614+00', 0, NULL, NULL, NULL, NULL, NULL, NULL, 0, false, NULL, NULL);
INSERT INTO public.hare_delivery VALUES (5, 1842700524808653879, '01a2fb49-8db2-73a8-8df0-7e3ab2278afa', 'library.booking.3.inserted', 'library.Booking:3', '2027-01-09 16:30:31.348801+00', 0, NULL, NULL, NULL, NULL, NULL, NULL, 0, false, '2027-01-09 16:30:31.440421+00', NULL);
INSERT INTO public.hare_delivery VALUES (6, 1842700524808653879, '01a2fb49-8db5-70be-b39c-b97a8717cb61', 'public.3.paid', 'branch:3', '2027-01-09 16:30:31.351266+00', 0, NULL, NULL, NULL, NULL, NULL, NULL, 0, false, '2027-01-09 16:30:31.440421+00', NULL);
INSERT INTO public.hare_delivery VALUES (2, 1842700524478702367, '01a2fb49-8c38-7138-928b-54eb0b2ca8bb', 'paid', 'paid', '2027-01-09 16:30:30.969614+00', 0, NULL, NULL, NULL, NULL, NULL, NULL, 0, false, '2027-01-09 16:30:31.022432+00', NULL);
INSERT INTO public.hare_delivery VALUES (4, 1842700524478702366, '01a2fb49-8c3c-70b7-8ec1-a0922cd73efa', 'charge', 'charge', '2027-01-09 16:30:30.97453+00', 1, 1, 'declined', NULL, NULL, NULL, NULL, 0, false, NULL, '2027-01-09 16:30:31.025791+00');
INSERT INTO public.hare_delivery VALUES (5, 1842700524397768471, '01a2fb49-8c71-710a-bbe6-a8784845a021', 'hare.failed.card', NULL, '2027-01-09 16:30:31.028027+00', 0, NULL, NULL, NULL, NULL, NULL, NULL, 0, false, NULL, NULL);
INSERT INTO public.hare_delivery VALUES (1, 1842700524478702367, '01a2fb49-8c35-7524-941b-6b926db57d74', 'paid', 'paid', '2027-01-09 16:30:30.967477+00', 0, NULL, NULL, '2027-01-09 16:30:31.081709+00', NULL, NULL, NULL, 1, false, NULL, NULL);
INSERT INTO public.hare_delivery VALUES (3, 1842700524650871524, '01a2fb49-8c3a-7651-b23a-b0f13f6a4847', 'due', 'due', '2027-01-09 16:30:30.971782+00', 0, NULL, NULL, '2100-01-01 00:00:00+00', NULL, NULL, NULL, 0, false, NULL, NULL);
INSERT INTO public.hare_delivery VALUES (3, 1842700524808653882, '01a2fb49-8dac-74a6-87a0-662ef7bd1f14', 'library.booking.2.inserted', NULL, '2027-01-09 16:30:31.342962+00', 0, NULL, NULL, NULL, NULL, NULL, NULL, 0, false, '2027-01-09 16:30:31.469549+00', NULL);
INSERT INTO public.hare_delivery VALUES (7, 1842700524808653882, '01a2fb49-8db8-706d-98f1-73a8202c7532', 'library.booking.2.deleted', NULL, '2027-01-09 16:30:31.355401+00', 0, NULL, NULL, NULL, NULL, NULL, NULL, 0, false, '2027-01-09 16:30:31.469549+00', NULL);
INSERT INTO public.hare_delivery VALUES (1, 1842700524808653878, '01a2fb49-8da6-767c-96a3-ac235aa519ec', 'library.booking.1.inserted', 'library.Booking:1', '2027-01-09 16:30:31.336855+00', 0, NULL, NULL, NULL, NULL, NULL, NULL, 0, false, '2027-01-09 16:30:31.435835+00', NULL);
INSERT INTO public.hare_delivery VALUES (2, 1842700524808653878, '01a2fb49-8daa-7203-b576-a802b733af68', 'public.1.paid', 'branch:1', '2027-01-09 16:30:31.340012+00', 0, NULL, NULL, NULL, NULL, NULL, NULL, 0, false, '2027-01-09 16:30:31.435835+00', NULL);
INSERT INTO public.hare_delivery VALUES (1, 1842700524808653882, '01a2fb49-8da6-767c-96a3-ac235aa519ec', 'library.booking.1.inserted', 'library.Booking:1', '2027-01-09 16:30:31.336855+00', 0, NULL, NULL, NULL, NULL, NULL, NULL, 0, false, '2027-01-09 16:30:31.469549+00', NULL);
INSERT INTO public.hare_delivery VALUES (5, 1842700524808653882, '01a2fb49-8db2-73a8-8df0-7e3ab2278afa', 'library.booking.3.inserted', 'library.Booking:3', '2027-01-09 16:30:31.348801+00', 0, NULL, NULL, NULL, NULL, NULL, NULL, 0, false, '2027-01-09 16:30:31.469549+00', NULL);

INSERT INTO public.hare_form VALUES ('e9f09cbc-0e2f-df6e-9768-d889af7b6916', '2027-01-09 16:30:31.876743+00', '01a2fb49-8fbf-76c9-a345-f79fa0c741e2', 'unmatched_pause-1', NULL);

INSERT INTO public.hare_history VALUES (1, '01a2fb49-80e7-7069-86db-10aa6d15b5fb', 'library.reader.snapshot', '{"model":"library.Reader","operation":"snapshot","pk":1,"changed":null,"before":null,"after":{"id":1,"name":"Zoe"},"occurred_at":"2027-01-09T16:30:28.071817+00:00"}', '{}', 'library.Reader:1', NULL, '2027-01-09 16:30:28.072461+00', 0, NULL, NULL, NULL, NULL, NULL, NULL, 0, false, NULL, NULL);
INSERT INTO public.hare_history VALUES (2, '01a2fb49-80ec-75ea-9c4b-e20370ca79ad', 'library.reader.updated', '{"model":"library.Reader","operation":"update","pk":1,"changed":["name"],"before":{"id":1,"name":"Zoe"},"after":{"id":1,"name":"Zoë"},"occurred_at":"2027-01-09T16:30:28.076638+00:00"}', '{"user":"ada"}', 'library.Reader:1', NULL, '2027-01-09 16:30:28.078792+00', 0, NULL, NULL, NULL, NULL, NULL, NULL, 0, false, NULL, NULL);
INSERT INTO public.hare_history VALUES (3, '01a2fb49-80ef-764a-8ccf-c9d37f554ac0', 'library.reader.inserted', '{"model":"library.Reader","operation":"insert","pk":2,"changed":null,"before":null,"after":{"id":2,"name":"Max"},"occurred_at":"2027-01-09T16:30:28.079577+00:00"}', '{}', 'library.Reader:2', NULL, '2027-01-09 16:30:28.081081+00', 0, NULL, NULL, NULL, NULL, NULL, NULL, 0, false, NULL, NULL);
INSERT INTO public.hare_history VALUES (4, '01a2fb49-80f1-76ca-9ccd-8c04f9084c7d', 'library.reader.deleted', '{"model":"library.Reader","operation":"delete","pk":2,"changed":null,"before":{"id":2,"name":"Max"},"after":null,"occurred_at":"2027-01-09T16:30:28.081922+00:00"}', '{}', 'library.Reader:2', NULL, '2027-01-09 16:30:28.083867+00', 0, NULL, NULL, NULL, NULL, NULL, NULL, 0, false, NULL, NULL);
INSERT INTO public.hare_history VALUES (5, '01a2fb49-80f4-7064-8c86-ca7f4bb97af1', 'library.reader.inserted', '{"changed":null,"model":"library.Reader","occurred_at":"2027-01-09T16:30:28.084587+00:00","operation":"insert","pk":3}', '{}', 'library.Reader:3', NULL, '2027-01-09 16:30:28.086134+00', 0, NULL, NULL, NULL, NULL, NULL, NULL, 0, false, NULL, NULL);
INSERT INTO public.hare_history VALUES (6, '01a2fb49-80f6-74f1-88b7-b96a5fce5a31', 'library.reader.deleted', '{"changed":null,"model":"library.Reader","occurred_at":"2027-01-09T16:30:28.086700+00:00","operation":"delete","pk":3}', '{}', 'library.Reader:3', NULL, '2027-01-09 16:30:28.088857+00', 0, NULL, NULL, NULL, NULL, NULL, NULL, 0, false, NULL, NULL);
INSERT INTO public.hare_history VALUES (7, '01a2fb49-8887-75ff-8064-82e4849570e3', 'library.hold.inserted', '{"model":"library.Hold","operation":"insert","pk":1,"changed":null,"before":null,"after":{"id":1,"status":"placed"},"occurred_at":"2027-01-09T16:30:30.023029+00:00"}', '{"user":"ada"}', 'library.Hold:1', NULL, '2027-01-09 16:30:30.025252+00', 0, NULL, NULL, NULL, NULL, NULL, NULL, 0, false, NULL, NULL);
INSERT INTO public.hare_history VALUES (8, '01a2fb49-88b6-74c1-9440-aefd171e35be', 'library.hold.updated', '{"model":"library.Hold","operation":"update","pk":1,"changed":["status"],"before":{"id":1,"status":"placed"},"after":{"id":1,"status":"ready"},"occurred_at":"2027-01-09T16:30:30.070755+00:00"}', '{"user":"ada","hare-cause-id":"01a2fb49-8887-75ff-8064-82e4849570e3","hare-cause-depth":1}', 'library.Hold:1', NULL, '2027-01-09 16:30:30.073889+00', 0, NULL, NULL, NULL, NULL, NULL, NULL, 0, false, NULL, NULL);
INSERT INTO public.hare_history VALUES (9, '01a2fb49-88f9-7486-90c7-8827ac52a9ee', 'library.patron.inserted', '{"model":"library.Patron","operation":"insert","pk":1,"changed":null,"before":null,"after":{"id":1,"name":"Max"},"occurred_at":"2027-01-09T16:30:30.137972+00:00","hare_erased":["email"]}', '{}', 'library.Patron:1', NULL, '2027-01-09 16:30:30.139496+00', 0, NULL, NULL, NULL, NULL, NULL, NULL, 0, false, NULL, NULL);
INSERT INTO public.hare_history VALUES (10, '01a2fb49-88fc-7349-95d3-3b64eb71130a', 'library.patron.updated', '{"model":"library.Patron","operation":"update","pk":1,"changed":["name"],"before":{"id":1,"name":"Max"},"after":{"id":1,"name":"Maxine"},"occurred_at":"2027-01-09T16:30:30.140573+00:00","hare_erased":["email"]}', '{}', 'library.Patron:1', NULL, '2027-01-09 16:30:30.143342+00', 0, NULL, NULL, NULL, NULL, NULL, NULL, 0, false, NULL, NULL);
INSERT INTO public.hare_history VALUES (11, '01a2fb49-8900-76f8-9e7b-7420188456e9', 'library.patron.inserted', '{"model":"library.Patron","operation":"insert","pk":2,"changed":null,"before":null,"after":{"id":2,"name":"Max"},"occurred_at":"2027-01-09T16:30:30.144120+00:00","hare_erased":["email"]}', '{}', 'library.Patron:2', NULL, '2027-01-09 16:30:30.146253+00', 0, NULL, NULL, NULL, NULL, NULL, NULL, 0, false, NULL, NULL);
INSERT INTO public.hare_history VALUES (12, '01a2fb49-8903-7441-9e79-daf560767c91', 'library.patron.updated', '{"model":"library.Patron","operation":"update","pk":2,"changed":["email"],"before":{"id":2,"name":"Max"},"after":{"id":2,"name":"Max"},"occurred_at":"2027-01-09T16:30:30.147410+00:00","hare_erased":["email"]}', '{}', 'library.Patron:2', NULL, '2027-01-09 16:30:30.14993+00', 0, NULL, NULL, NULL, NULL, NULL, NULL, 0, false, NULL, NULL);
INSERT INTO public.hare_history VALUES (13, '01a2fb49-8906-758a-9bfc-6f455cc5e920', 'library.patron.inserted', '{"model":"library.Patron","operation":"insert","pk":3,"changed":null,"before":null,"after":{"id":3,"name":"Max"},"occurred_at":"2027-01-09T16:30:30.150627+00:00","hare_erased":["email"]}', '{}', 'library.Patron:3', NULL, '2027-01-09 16:30:30.151479+00', 0, NULL, NULL, NULL, NULL, NULL, NULL, 0, false, NULL, NULL);
INSERT INTO public.hare_history VALUES (14, '01a2fb49-8908-72a4-895a-d0aa21fb3959', 'library.patron.deleted', '{"model":"library.Patron","operation":"delete","pk":3,"changed":null,"before":{"id":3,"name":"Max"},"after":null,"occurred_at":"2027-01-09T16:30:30.152366+00:00","hare_erased":["email"]}', '{}', 'library.Patron:3', NULL, '2027-01-09 16:30:30.154699+00', 0, NULL, NULL, NULL, NULL, NULL, NULL, 0, false, NULL, NULL);
INSERT INTO public.hare_history VALUES (15, '01a2fb49-8da6-767c-96a3-ac235aa519ec', 'library.booking.1.inserted', '{"model":"library.Booking","operation":"insert","pk":1,"changed":null,"before":null,"after":{"id":1,"branch_id":1,"room":"attic 1"},"occurred_at":"2027-01-09T16:30:31.334555+00:00"}', '{"user":"clerk 1","hare-outbox-transaction-id":"5f229bcd-b402-8996-8ec2-475f1e3f9a4e"}', 'library.Booking:1', NULL, '2027-01-09 16:30:31.337316+00', 0, NULL, NULL, NULL, NULL, NULL, NULL, 0, false, NULL, NULL);
INSERT INTO public.hare_history VALUES (16, '01a2fb49-8dac-74a6-87a0-662ef7bd1f14', 'library.booking.2.inserted', '{"changed":null,"model":"hare.Erased","occurred_at":"1970-01-01T00:00:00+00:00","operation":"delete","pk":null}', '{}', NULL, NULL, '2027-01-09 16:30:31.343083+00', 0, NULL, NULL, NULL, NULL, NULL, NULL, 0, false, NULL, NULL);
INSERT INTO public.hare_history VALUES (20, '01a2fb49-8f78-713a-b237-e6162b4cef4e', 'library.booking.3.updated', '{"model":"library.Booking","operation":"update","pk":3,"changed":["branch_id","room"],"before":{"id":3,"branch_id":3,"room":"attic 3"},"after":{"id":3,"branch_id":3,"room":"cellar 3"},"occurred_at":"2027-01-09T16:30:31.800387+00:00"}', '{"hare-outbox-transaction-id":"3da1803d-6619-8c18-8d81-7ac7e797d4d3"}', 'library.Booking:3', NULL, '2027-01-09 16:30:31.802612+00', 0, NULL, NULL, NULL, NULL, NULL, NULL, 0, false, NULL, NULL);
INSERT INTO public.hare_history VALUES (17, '01a2fb49-8db2-73a8-8df0-7e3ab2278afa', 'library.booking.3.inserted', '{"model":"library.Booking","operation":"insert","pk":3,"changed":null,"before":null,"after":{"id":3,"branch_id":3,"room":"attic 3"},"occurred_at":"2027-01-09T16:30:31.346404+00:00"}', '{"user":"clerk 3","hare-outbox-transaction-id":"78b42b0d-be7f-8322-8c13-5c0276ada88d"}', 'library.Booking:3', NULL, '2027-01-09 16:30:31.348979+00', 0, NULL, NULL, NULL, NULL, NULL, NULL, 0, false, NULL, NULL);
INSERT INTO public.hare_history VALUES (18, '01a2fb49-8db8-706d-98f1-73a8202c7532', 'library.booking.2.deleted', '{"changed":null,"model":"hare.Erased","occurred_at":"1970-01-01T00:00:00+00:00","operation":"delete","pk":null}', '{}', NULL, NULL, '2027-01-09 16:30:31.355495+00', 0, NULL, NULL, NULL, NULL, NULL, NULL, 0, false, NULL, NULL);
INSERT INTO public.hare_history VALUES (19, '01a2fb49-8f6e-73b3-96cb-f9b49f964e00', 'library.booking.1.updated', '{"model":"library.Booking","operation":"update","pk":1,"changed":["branch_id","room"],"before":{"id":1,"branch_id":1,"room":"attic 1"},"after":{"id":1,"branch_id":1,"room":"cellar 1"},"occurred_at":"2027-01-09T16:30:31.790704+00:00"}', '{"hare-outbox-transaction-id":"24a21bd9-d86e-89a6-865c-4d6bbe9259db"}', 'library.Booking:1', NULL, '2027-01-09 16:30:31.792478+00', 0, NULL, NULL, NULL, NULL, NULL, NULL, 0, false, NULL, NULL);

INSERT INTO public.hare_horizon VALUES ('shipping_outbox', 'library.parcel.inserted', '2027-01-09 16:30:29.319865+00');
INSERT INTO public.hare_horizon VALUES ('fines_outbox', 'receipt', '2027-01-09 16:30:29.73789+00');

INSERT INTO public.hare_inbox VALUES ('billing', '0190163d-8694-739b-aea5-966c26f8ad91', '2027-01-09 16:30:28.062972+00');
INSERT INTO public.hare_inbox VALUES ('mail', '0190163d-8694-739b-aea5-966c26f8ad91', '2027-01-09 16:30:28.064753+00');
INSERT INTO public.hare_inbox VALUES ('prepare', '01a2fb49-8887-75ff-8064-82e4849570e3', '2027-01-09 16:30:30.069266+00');

INSERT INTO public.hare_migration VALUES ('m20261201_000001_hare_create_outbox', 1799512226);
INSERT INTO public.hare_migration VALUES ('m20261221_000001_hare_leave_room', 1799512226);
INSERT INTO public.hare_migration VALUES ('m20261222_000002_hare_create_operation', 1799512226);
INSERT INTO public.hare_migration VALUES ('m20261222_000004_hare_create_attempt', 1799512226);
INSERT INTO public.hare_migration VALUES ('m20261222_000005_hare_drop_topic_index', 1799512226);
INSERT INTO public.hare_migration VALUES ('m20261226_000001_hare_create_horizon', 1799512226);
INSERT INTO public.hare_migration VALUES ('m20270101_000003_hare_vacuum_outbox', 1799512226);
INSERT INTO public.hare_migration VALUES ('m20261201_000002_hare_create_inbox', 1799512226);
INSERT INTO public.hare_migration VALUES ('m20261222_000001_hare_index_previous', 1799512226);
INSERT INTO public.hare_migration VALUES ('m20261222_000003_hare_create_history', 1799512226);
INSERT INTO public.hare_migration VALUES ('m20261226_000002_hare_create_history_horizon', 1799512226);
INSERT INTO public.hare_migration VALUES ('m20270101_000002_hare_drop_history_lane', 1799512226);
INSERT INTO public.hare_migration VALUES ('m20261227_000001_hare_create_rate_limit', 1799512226);
INSERT INTO public.hare_migration VALUES ('m20261227_000002_hare_create_subscription', 1799512226);
INSERT INTO public.hare_migration VALUES ('m20270101_000004_hare_vacuum_delivery', 1799512226);
INSERT INTO public.hare_migration VALUES ('m20270103_000002_hare_add_pending_copy', 1799512226);
INSERT INTO public.hare_migration VALUES ('m20261230_000001_hare_create_schedule', 1799512226);
INSERT INTO public.hare_migration VALUES ('m20270101_000001_hare_extend_schedule', 1799512226);
INSERT INTO public.hare_migration VALUES ('m20270103_000001_hare_add_earlier_causes', 1799512226);
INSERT INTO public.hare_migration VALUES ('m20270105_000001_hare_convert_to_utf8mb4', 1799512226);
INSERT INTO public.hare_migration VALUES ('m20270106_000001_hare_restrict_inbox', 1799512226);
INSERT INTO public.hare_migration VALUES ('m20270106_000002_hare_restrict_tables', 1799512226);
INSERT INTO public.hare_migration VALUES ('m20270107_000001_hare_add_disabling', 1799512226);
INSERT INTO public.hare_migration VALUES ('m20270108_000001_hare_create_form', 1799512226);

INSERT INTO public.hare_operation VALUES ('01a2fb49-811f-738b-907c-83318b1eeea4', 'public.hare_outbox', 'replay', 'paid', 'vm:22621:e364d6af', NULL, NULL, '2027-01-09 16:30:28.128486+00', '2027-01-09 16:31:29.149072+00', '2027-01-09 16:30:29.150736+00', NULL);
INSERT INTO public.hare_operation VALUES ('01a2fb49-852d-7120-abc6-d981ca38afc4', 'public.hare_outbox', 'pause', 'later', 'ada', NULL, NULL, '2027-01-09 16:30:29.166415+00', NULL, '2027-01-09 16:30:29.179552+00', 'ada');
INSERT INTO public.hare_operation VALUES ('01a2fb49-8546-76e3-9a34-7a9fb322000c', 'public.hare_outbox', 'pause', 'mail.*', 'ada', 'the provider is down', NULL, '2027-01-09 16:30:29.192097+00', NULL, NULL, NULL);
INSERT INTO public.hare_operation VALUES ('01a2fb49-8552-77d5-bc4f-58b500a6de8d', 'public.hare_outbox', 'pause', 'sms', 'ada', NULL, NULL, '2027-01-09 16:30:29.203722+00', '2076-12-27 16:30:29.203575+00', NULL, NULL);
INSERT INTO public.hare_operation VALUES ('01a2fb49-86a2-70b9-94f4-f2366330297a', 'public.shipping_outbox#1842700522778080824', 'pause', 'label', 'ada', 'moving', NULL, '2027-01-09 16:30:29.538853+00', NULL, NULL, NULL);
INSERT INTO public.hare_operation VALUES ('01a2fb49-86c8-70f5-977b-efd9031503c9', 'public.shipping_outbox', 'subscription', NULL, 'ada', 'Created the subscription archive with the topics `sms`', 0, '2027-01-09 16:30:29.577627+00', NULL, '2027-01-09 16:30:29.577569+00', NULL);
INSERT INTO public.hare_operation VALUES ('01a2fb49-8bb6-73d9-a804-46b0c2f0ef91', 'public.invoices_outbox', 'subscription', NULL, 'ada', 'Created the subscription former with the topics `paid`', 0, '2027-01-09 16:30:30.839449+00', NULL, '2027-01-09 16:30:30.83936+00', NULL);
INSERT INTO public.hare_operation VALUES ('01a2fb49-8be5-70b5-8db5-54c2249c7401', 'public.invoices_outbox', 'subscription', NULL, 'ada', 'Created the subscription unpaid with the topics `hare.failed.card`', 0, '2027-01-09 16:30:30.886519+00', NULL, '2027-01-09 16:30:30.88641+00', NULL);
INSERT INTO public.hare_operation VALUES ('01a2fb49-8caf-764b-be47-a72bb554b0b2', 'public.invoices_outbox#1842700524478702367', 'resend', NULL, 'ada', 'the event 01a2fb49-8c35-7524-941b-6b926db57d74 (topic paid)', 1, '2027-01-09 16:30:31.088577+00', NULL, '2027-01-09 16:30:31.088494+00', NULL);
INSERT INTO public.hare_operation VALUES ('01a2fb49-8cea-77e6-9cb0-d6c9ac93302e', 'public.invoices_outbox', 'subscription', NULL, 'ada', 'Created the subscription partner with the topics `paid`, `due`', 0, '2027-01-09 16:30:31.147795+00', NULL, '2027-01-09 16:30:31.147711+00', NULL);
INSERT INTO public.hare_operation VALUES ('01a2fb49-8f8d-76a1-8a9c-ede5c771e21d', 'public.bookings_outbox', 'subscription', NULL, 'ada', 'Enabled the subscription revived, with its missed events', 0, '2027-01-09 16:30:31.822548+00', NULL, '2027-01-09 16:30:31.822494+00', NULL);
INSERT INTO public.hare_operation VALUES ('01a2fb49-8f9c-763b-b6c2-bf86c212b541', 'public.bookings_outbox', 'subscription', NULL, 'ada', 'Requested a backfill of the subscription search', 0, '2027-01-09 16:30:31.836773+00', NULL, '2027-01-09 16:30:31.836699+00', NULL);
INSERT INTO public.hare_operation VALUES ('01a2fb49-8fd1-74a0-be4a-3ab4c3407394', 'public.bookings_outbox', 'pause', 'reports', 'ada', NULL, NULL, '2027-01-09 16:30:31.889755+00', NULL, NULL, NULL);

INSERT INTO public.hare_outbox VALUES (6, '01a2fb49-7fa6-7100-827c-6f94ba97e5b9', 'retried', '{"number":1,"text":"Zoë''s \"tea\" \\ 茶"}', '{}', 'retried', NULL, '2027-01-09 16:30:27.751166+00', 1, NULL, 'the receiver''s answer: 422', '2027-01-09 16:31:27.982005+00', NULL, NULL, NULL, 0, false, NULL, NULL);
INSERT INTO public.hare_outbox VALUES (1, '01a2fb49-7f30-733c-8569-1a44f1b22e8d', 'library.loan.inserted', '{"model":"library.Loan","operation":"insert","pk":1,"changed":null,"before":null,"after":{"id":1,"status":"open"},"occurred_at":"2027-01-09T16:30:27.632322+00:00"}', '{}', 'library.Loan:1', NULL, '2027-01-09 16:30:27.63446+00', 0, NULL, NULL, NULL, NULL, NULL, NULL, 0, false, '2027-01-09 16:30:27.732109+00', NULL);
INSERT INTO public.hare_outbox VALUES (2, '01a2fb49-7f33-70e2-9860-493b19ebeffd', 'paid', '{"number":1,"text":"Zoë''s \"tea\" \\ 茶"}', '{}', NULL, 'invoice:1', '2027-01-09 16:30:27.637242+00', 0, NULL, NULL, NULL, NULL, NULL, NULL, 0, false, '2027-01-09 16:30:27.732109+00', NULL);
INSERT INTO public.hare_outbox VALUES (3, '01a2fb49-7f9f-75cf-8c12-fbb5f5af220f', 'library.loan.updated', '{"model":"library.Loan","operation":"update","pk":1,"changed":["status"],"before":{"id":1,"status":"open"},"after":{"id":1,"status":"returned"},"occurred_at":"2027-01-09T16:30:27.743423+00:00"}', '{}', 'library.Loan:1', NULL, '2027-01-09 16:30:27.74608+00', 0, NULL, NULL, NULL, NULL, NULL, NULL, 0, false, NULL, NULL);
INSERT INTO public.hare_outbox VALUES (8, '01a2fb49-7fa8-7151-960d-3221f57d1076', 'skipped', '{"number":2,"text":"Zoë''s \"tea\" \\ 茶"}', '{}', 'skipped', NULL, '2027-01-09 16:30:27.753149+00', 0, 2, NULL, NULL, NULL, NULL, NULL, 0, false, NULL, NULL);
INSERT INTO public.hare_outbox VALUES (308, '01a2fb49-80e3-7135-a054-93cdcd4bc5f9', 'paid', '{"number":2,"text":"Zoë''s \"tea\" \\ 茶"}', '{"tenant":"acme"}', NULL, 'invoice:2', '2027-01-09 16:30:28.068075+00', 0, NULL, NULL, NULL, NULL, NULL, NULL, 0, false, NULL, NULL);
INSERT INTO public.hare_outbox VALUES (4, '01a2fb49-7fa2-77da-b3b3-a88025c4c648', 'blocking', '{"number":1,"text":"Zoë''s \"tea\" \\ 茶"}', '{}', 'blocking', NULL, '2027-01-09 16:30:27.747999+00', 1, 1, 'the receiver''s answer: 422', NULL, NULL, NULL, NULL, 0, false, NULL, '2027-01-09 16:30:27.845343+00');
INSERT INTO public.hare_outbox VALUES (5, '01a2fb49-7fa4-7589-b174-9a00321d57fb', 'skipped', '{"number":1,"text":"Zoë''s \"tea\" \\ 茶"}', '{}', 'skipped', NULL, '2027-01-09 16:30:27.749821+00', 1, 1, 'the receiver''s answer: 422', NULL, NULL, NULL, NULL, 0, true, NULL, '2027-01-09 16:30:27.845343+00');
INSERT INTO public.hare_outbox VALUES (7, '01a2fb49-7fa7-742a-9db1-129a9b9353ec', 'blocking', '{"number":2,"text":"Zoë''s \"tea\" \\ 茶"}', '{}', 'blocking', NULL, '2027-01-09 16:30:27.752124+00', 0, 1, NULL, '9999-01-01 00:00:00.000001+00', NULL, NULL, NULL, 0, false, NULL, NULL);
INSERT INTO public.hare_outbox VALUES (9, '01a2fb49-7fa9-74e9-b6f8-a314c00848df', 'retried', '{"number":2,"text":"Zoë''s \"tea\" \\ 茶"}', '{}', 'retried', NULL, '2027-01-09 16:30:27.754146+00', 0, NULL, NULL, '9999-01-01 00:00:00.000001+00', NULL, NULL, NULL, 0, false, NULL, NULL);
INSERT INTO public.hare_outbox VALUES (307, '01a2fb49-80e1-7463-b4b4-d1c24fd15d35', 'later', '{"number":1,"text":"Zoë''s \"tea\" \\ 茶"}', '{"hare-not-before-ms":"7258118400000"}', NULL, NULL, '2027-01-09 16:30:28.066484+00', 0, NULL, NULL, '2200-01-01 00:00:00+00', NULL, NULL, NULL, 0, false, NULL, NULL);
INSERT INTO public.hare_outbox VALUES (309, '01a2fb49-9044-75b1-9d94-68afcce2cde9', 'leased', '{"number":1,"text":"Zoë''s \"tea\" \\ 茶"}', '{"hare-outbox-transaction-id":"eb90a28b-c684-8cf7-84a8-b228eb8d0c37"}', 'leased', NULL, '2027-01-09 16:30:32.006572+00', 0, NULL, NULL, NULL, '2027-01-09 16:30:42.094225+00', 'released', '01a2fb49-9097-7575-85a8-cd526d6e48bd', 1, false, NULL, NULL);

INSERT INTO public.hare_rate_limit VALUES ('sms', 1799512229472882);

INSERT INTO public.hare_schedule VALUES ('holds_outbox', 'sent', 11, '01a2fb49-8939-77a6-9032-68e89d685235', NULL, NULL, NULL, NULL);
INSERT INTO public.hare_schedule VALUES ('holds_outbox', 'pending', 12, '01a2fb49-893e-740b-bbf3-86cf56bcdc44', NULL, NULL, NULL, NULL);
INSERT INTO public.hare_schedule VALUES ('holds_outbox', 'replaced', 15, '01a2fb49-897e-7756-9394-59e754108963', NULL, NULL, NULL, NULL);
INSERT INTO public.hare_schedule VALUES ('holds_outbox', 'undispatched', 16, '01a2fb49-8992-7511-9f18-bebfd8d128f3', NULL, NULL, NULL, NULL);
INSERT INTO public.hare_schedule VALUES ('billing_outbox', 'pending', 4, '01a2fb49-8995-7239-905b-2873d9fc316a', NULL, NULL, NULL, NULL);
INSERT INTO public.hare_schedule VALUES ('renewals_outbox', 'reindex', 6, '01a2fb49-89aa-70d9-8904-4885fe4a4b69', NULL, NULL, '2096-12-22 16:30:30.313022+00', NULL);
INSERT INTO public.hare_schedule VALUES ('recalls_outbox', 'loan:1', 5, '01a2fb49-8b26-7546-b27b-b8fd70c2c652', '[[3,"01a2fb49-8adf-7324-868f-e8e201ad4356"],[4,"01a2fb49-8b02-7056-a18a-3e604dd1d6c0"]]', '01a2fb49-8b02-7056-a18a-3e604dd1d6c0', NULL, '["01a2fb49-8adf-7324-868f-e8e201ad4356"]');

INSERT INTO public.hare_subscription VALUES (1842700524808653881, 'bookings_outbox', 'revived', '["public.1.*"]', 208615387088, '2027-01-09 16:30:31.264063+00', '2027-01-09 16:30:31.653089+00', 'now', false, NULL, NULL, NULL, '{"due_after_us":1799512231813908,"needs_all_rows":true,"position":null,"topics":["public.1.*"]}', NULL, '2027-01-09 16:30:31.386499+00', NULL, NULL, '{"enabled_at":"2027-01-09T16:30:31.813908Z","errors":[],"failing_for":{"nanos":0,"secs":0},"last_success_at":null,"retry_at":"1970-01-01T00:00:00Z"}');
INSERT INTO public.hare_subscription VALUES (1842700525382621752, 'bookings_outbox#changes', '1842700524808653881', '[]', 1799512231818625, '2027-01-09 16:30:31.813908+00', NULL, 'change', true, NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO public.hare_subscription VALUES (1842700524808653882, 'bookings_outbox', 'search', '["library.booking.*"]', 230162383825, '2027-01-09 16:30:31.264063+00', '2027-01-09 16:30:31.653089+00', 'backfill', false, NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO public.hare_subscription VALUES (1842700525397254085, 'bookings_outbox#changes', '1842700524808653882', '[]', 1799512231832977, '2027-01-09 16:30:31.829548+00', NULL, 'change', true, NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO public.hare_subscription VALUES (1842700524478702366, 'invoices_outbox', 'card', '["charge"]', 16941954088, '2027-01-09 16:30:30.941812+00', '2027-01-09 16:30:31.054314+00', 'now', true, NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO public.hare_subscription VALUES (1842700524478702367, 'invoices_outbox', 'ledger', '["paid"]', 891702735434, '2027-01-09 16:30:30.941812+00', '2027-01-09 16:30:31.054314+00', 'now', true, NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO public.hare_subscription VALUES (1842700524650871524, 'invoices_outbox', 'partner', '["paid","due"]', 838200883081, '2027-01-09 16:30:31.109539+00', NULL, 'now', true, NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO public.hare_subscription VALUES (1842700523504031130, 'holds_outbox', 'announce', '["notice"]', 341467751750, '2027-01-09 16:30:29.991861+00', '2027-01-09 16:30:30.287458+00', 'now', true, NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO public.hare_subscription VALUES (1842700523504031131, 'holds_outbox', 'mail', '["reminder"]', 273999452708, '2027-01-09 16:30:29.991861+00', '2027-01-09 16:30:30.287458+00', 'now', true, NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO public.hare_subscription VALUES (1842700523504031132, 'holds_outbox', 'prepare', '["library.hold.inserted","library.hold.updated","library.hold.deleted","library.hold.snapshot"]', 776815194939, '2027-01-09 16:30:29.991861+00', '2027-01-09 16:30:30.287458+00', 'now', true, NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO public.hare_subscription VALUES (1842700523917469848, 'recalls_outbox', 'alert', '["hare.failed.print"]', 475330640354, '2027-01-09 16:30:30.392689+00', NULL, 'now', true, NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO public.hare_subscription VALUES (1842700524700548587, 'invoices_outbox', 'customer', '["paid","due"]', 501631460775, '2027-01-09 16:30:31.148629+00', NULL, 'now', true, NULL, NULL, NULL, '{"due_after_us":1799512231148629,"needs_all_rows":false,"position":null,"topics":["paid","due"]}', NULL, NULL, NULL, NULL, NULL);
INSERT INTO public.hare_subscription VALUES (1842700524478702365, 'invoices_outbox', 'archive', '["paid","due"]', 254592609162, '2027-01-09 16:30:30.941812+00', '2027-01-09 16:30:31.054314+00', 'now', true, NULL, NULL, NULL, '{"due_after_us":1799512231148629,"needs_all_rows":false,"position":null,"topics":["due"]}', NULL, NULL, NULL, NULL, NULL);
INSERT INTO public.hare_subscription VALUES (1842700524708100446, 'invoices_outbox#changes', '1842700524478702365', '[]', 1799512231159874, '2027-01-09 16:30:31.148629+00', NULL, 'change', true, NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO public.hare_subscription VALUES (1842700522778080822, 'shipping_outbox', 'courier', '["label"]', 467998694370, '2027-01-09 16:30:29.282031+00', '2027-01-09 16:30:29.5073+00', 'now', true, NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO public.hare_subscription VALUES (1842700522778080823, 'shipping_outbox', 'sms', '["sms"]', 737764289304, '2027-01-09 16:30:29.282031+00', '2027-01-09 16:30:29.5073+00', 'now', true, NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO public.hare_subscription VALUES (1842700522778080824, 'shipping_outbox', 'tracking', '["library.parcel.*","label"]', 888639380655, '2027-01-09 16:30:29.282031+00', '2027-01-09 16:30:29.5073+00', 'now', true, NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO public.hare_subscription VALUES (1842700523078741609, 'shipping_outbox', 'archive', '["sms"]', 623601909496, '2027-01-09 16:30:29.570272+00', NULL, 'retained', false, NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO public.hare_subscription VALUES (1842700524713177434, 'invoices_outbox#changes', '1842700524345995635', '[]', 1799512231164790, '2027-01-09 16:30:31.148629+00', NULL, 'change', true, NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO public.hare_subscription VALUES (1842700523993250732, 'recalls_outbox', 'print', '["letter"]', 437032765463, '2027-01-09 16:30:30.466514+00', '2027-01-09 16:30:30.55002+00', 'now', true, NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO public.hare_subscription VALUES (1842700523122830730, 'fines_outbox', 'email', '["notice","reminder"]', 185594459510, '2027-01-09 16:30:29.617541+00', NULL, 'now', true, NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO public.hare_subscription VALUES (1842700523378661034, 'fines_outbox#names', 'mail', '[]', 1842700523122830730, '2027-01-09 16:30:29.862389+00', NULL, 'former_name', true, NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO public.hare_subscription VALUES (1842700523393512209, 'fines_outbox#changes', '1842700523221057803', '[]', 1799512229876111, '2027-01-09 16:30:29.871298+00', NULL, 'change', true, NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO public.hare_subscription VALUES (1842700524128157513, 'recalls_outbox', 'chase', '["reminder"]', 951441702991, '2027-01-09 16:30:30.598362+00', '2027-01-09 16:30:30.721493+00', 'now', true, NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO public.hare_subscription VALUES (1842700524280893565, 'recalls_outbox', 'audit', '["reminder"]', 569811475051, '2027-01-09 16:30:30.746846+00', NULL, 'now', true, NULL, NULL, NULL, '{"due_after_us":1799512230744454,"needs_all_rows":true,"position":null,"topics":["reminder"]}', NULL, NULL, NULL, NULL, NULL);
INSERT INTO public.hare_subscription VALUES (1842700524397768471, 'invoices_outbox', 'unpaid', '["hare.failed.card"]', 463939350496, '2027-01-09 16:30:30.861074+00', NULL, 'now', true, NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO public.hare_subscription VALUES (1842700524808653878, 'bookings_outbox', 'branch-1', '["library.booking.1.inserted","library.booking.1.updated","library.booking.1.deleted","library.booking.1.snapshot","public.1.*"]', 524986458058, '2027-01-09 16:30:31.264063+00', '2027-01-09 16:30:31.653089+00', 'now', true, NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO public.hare_subscription VALUES (1842700524808653879, 'bookings_outbox', 'branch-3', '["library.booking.3.inserted","library.booking.3.updated","library.booking.3.deleted","library.booking.3.snapshot","public.3.*"]', 439910527928, '2027-01-09 16:30:31.264063+00', '2027-01-09 16:30:31.653089+00', 'now', true, NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO public.hare_subscription VALUES (1842700524808653880, 'bookings_outbox', 'hook', '["public.1.*"]', 110959528619, '2027-01-09 16:30:31.264063+00', '2027-01-09 16:30:31.653089+00', 'now', true, NULL, NULL, NULL, NULL, '2027-01-09 16:30:31.501831+00', '2027-01-09 16:30:31.386499+00', NULL, 'failing', '{"enabled_at":"1970-01-01T00:00:00Z","errors":[{"error":"status 500","failed_at":"2027-01-09T16:30:31.500105141Z"}],"failing_for":{"nanos":1000000,"secs":0},"last_success_at":null,"retry_at":"2027-01-09T16:30:31.501105141Z"}');

INSERT INTO public.hold VALUES (1, 'ready');

INSERT INTO public.holds_outbox VALUES (1, '01a2fb49-8887-75ff-8064-82e4849570e3', 'library.hold.inserted', '{"model":"library.Hold","operation":"insert","pk":1,"changed":null,"before":null,"after":{"id":1,"status":"placed"},"occurred_at":"2027-01-09T16:30:30.023029+00:00"}', '{"user":"ada"}', 'library.Hold:1', NULL, '2027-01-09 16:30:30.025016+00', 0, NULL, NULL, NULL, NULL, 'hare:dispatched', NULL, 0, false, '2027-01-09 16:30:30.040497+00', NULL);
INSERT INTO public.holds_outbox VALUES (2, '01a2fb49-88b6-74c1-9440-aefd171e35be', 'library.hold.updated', '{"model":"library.Hold","operation":"update","pk":1,"changed":["status"],"before":{"id":1,"status":"placed"},"after":{"id":1,"status":"ready"},"occurred_at":"2027-01-09T16:30:30.070755+00:00"}', '{"user":"ada","hare-cause-id":"01a2fb49-8887-75ff-8064-82e4849570e3","hare-cause-depth":1}', 'library.Hold:1', NULL, '2027-01-09 16:30:30.073822+00', 0, NULL, NULL, NULL, NULL, 'hare:dispatched', NULL, 0, false, '2027-01-09 16:30:30.087744+00', NULL);
INSERT INTO public.holds_outbox VALUES (3, '01a2fb49-88ba-73ce-b627-8ce075bb5f3a', 'notice', '{"hold":1}', '{"user":"ada","hare-cause-id":"01a2fb49-8887-75ff-8064-82e4849570e3","hare-cause-depth":1}', NULL, NULL, '2027-01-09 16:30:30.075657+00', 0, NULL, NULL, NULL, NULL, 'hare:dispatched', NULL, 0, false, '2027-01-09 16:30:30.087744+00', NULL);
INSERT INTO public.holds_outbox VALUES (4, '01a2fb49-88e6-70a0-8e66-4dd457d9da56', 'receipt', '1', '{"hare-cause-id":"01a2fb49-88ba-73ce-b627-8ce075bb5f3a","hare-cause-depth":2}', NULL, NULL, '2027-01-09 16:30:30.119665+00', 0, NULL, NULL, NULL, NULL, 'hare:dispatched', NULL, 0, false, '2027-01-09 16:30:30.129122+00', NULL);
INSERT INTO public.holds_outbox VALUES (5, '01a2fb49-88f9-7486-90c7-8827ac52a9ee', 'library.patron.inserted', '{"model":"library.Patron","operation":"insert","pk":1,"changed":null,"before":null,"after":{"id":1,"name":"Max"},"occurred_at":"2027-01-09T16:30:30.137972+00:00","hare_erased":["email"]}', '{}', 'library.Patron:1', NULL, '2027-01-09 16:30:30.139441+00', 0, NULL, NULL, NULL, NULL, 'hare:dispatched', NULL, 0, false, '2027-01-09 16:30:30.160265+00', NULL);
INSERT INTO public.holds_outbox VALUES (6, '01a2fb49-88fc-7349-95d3-3b64eb71130a', 'library.patron.updated', '{"model":"library.Patron","operation":"update","pk":1,"changed":["name"],"before":{"id":1,"name":"Max"},"after":{"id":1,"name":"Maxine"},"occurred_at":"2027-01-09T16:30:30.140573+00:00","hare_erased":["email"]}', '{}', 'library.Patron:1', NULL, '2027-01-09 16:30:30.143263+00', 0, NULL, NULL, NULL, NULL, 'hare:dispatched', NULL, 0, false, '2027-01-09 16:30:30.160265+00', NULL);
INSERT INTO public.holds_outbox VALUES (7, '01a2fb49-8900-76f8-9e7b-7420188456e9', 'library.patron.inserted', '{"model":"library.Patron","operation":"insert","pk":2,"changed":null,"before":null,"after":{"id":2,"name":"Max"},"occurred_at":"2027-01-09T16:30:30.144120+00:00","hare_erased":["email"]}', '{}', 'library.Patron:2', NULL, '2027-01-09 16:30:30.146206+00', 0, NULL, NULL, NULL, NULL, 'hare:dispatched', NULL, 0, false, '2027-01-09 16:30:30.160265+00', NULL);
INSERT INTO public.holds_outbox VALUES (8, '01a2fb49-8903-7441-9e79-daf560767c91', 'library.patron.updated', '{"model":"library.Patron","operation":"update","pk":2,"changed":["email"],"before":{"id":2,"name":"Max"},"after":{"id":2,"name":"Max"},"occurred_at":"2027-01-09T16:30:30.147410+00:00","hare_erased":["email"]}', '{}', 'library.Patron:2', NULL, '2027-01-09 16:30:30.149822+00', 0, NULL, NULL, NULL, NULL, 'hare:dispatched', NULL, 0, false, '2027-01-09 16:30:30.160265+00', NULL);
INSERT INTO public.holds_outbox VALUES (9, '01a2fb49-8906-758a-9bfc-6f455cc5e920', 'library.patron.inserted', '{"model":"library.Patron","operation":"insert","pk":3,"changed":null,"before":null,"after":{"id":3,"name":"Max"},"occurred_at":"2027-01-09T16:30:30.150627+00:00","hare_erased":["email"]}', '{}', 'library.Patron:3', NULL, '2027-01-09 16:30:30.151429+00', 0, NULL, NULL, NULL, NULL, 'hare:dispatched', NULL, 0, false, '2027-01-09 16:30:30.160265+00', NULL);
INSERT INTO public.holds_outbox VALUES (10, '01a2fb49-8908-72a4-895a-d0aa21fb3959', 'library.patron.deleted', '{"model":"library.Patron","operation":"delete","pk":3,"changed":null,"before":{"id":3,"name":"Max"},"after":null,"occurred_at":"2027-01-09T16:30:30.152366+00:00","hare_erased":["email"]}', '{}', 'library.Patron:3', NULL, '2027-01-09 16:30:30.154499+00', 0, NULL, NULL, NULL, NULL, 'hare:dispatched', NULL, 0, false, '2027-01-09 16:30:30.160265+00', NULL);
INSERT INTO public.holds_outbox VALUES (11, '01a2fb49-8939-77a6-9032-68e89d685235', 'reminder', '{"text":"sent"}', '{"hare-not-before-ms":"1577836800000"}', NULL, NULL, '2027-01-09 16:30:30.204835+00', 0, NULL, NULL, '2020-01-01 00:00:00+00', NULL, 'hare:dispatched', NULL, 0, false, '2027-01-09 16:30:30.225416+00', NULL);
INSERT INTO public.holds_outbox VALUES (15, '01a2fb49-897e-7756-9394-59e754108963', 'reminder', '{"text":"replacement"}', '{"hare-not-before-ms":"4102444800000"}', NULL, NULL, '2027-01-09 16:30:30.27736+00', 0, NULL, NULL, '2100-01-01 00:00:00+00', NULL, 'hare:dispatched', NULL, 0, false, '2027-01-09 16:30:30.286258+00', NULL);
INSERT INTO public.holds_outbox VALUES (16, '01a2fb49-8992-7511-9f18-bebfd8d128f3', 'reminder', '{"text":"undispatched"}', '{"hare-not-before-ms":"4102444800000"}', NULL, NULL, '2027-01-09 16:30:30.292002+00', 0, NULL, NULL, '2100-01-01 00:00:00+00', NULL, NULL, NULL, 0, false, NULL, NULL);
INSERT INTO public.holds_outbox VALUES (12, '01a2fb49-893e-740b-bbf3-86cf56bcdc44', 'reminder', '{"text":"pending"}', '{"hare-not-before-ms":"4102444800000"}', NULL, NULL, '2027-01-09 16:30:30.209221+00', 0, NULL, NULL, '2100-01-01 00:00:00+00', NULL, 'hare:dispatched', NULL, 0, false, '2027-01-09 16:30:30.225416+00', NULL);

INSERT INTO public.invoices_outbox VALUES (1, '01a2fb49-8c35-7524-941b-6b926db57d74', 'paid', '1', '{"hare-outbox-transaction-id":"99480248-b95d-82be-8bbb-766fb0cae0c6"}', 'paid', NULL, '2027-01-09 16:30:30.967477+00', 0, NULL, NULL, NULL, NULL, 'hare:dispatched', NULL, 0, false, '2027-01-09 16:30:30.990304+00', NULL, 'acme');
INSERT INTO public.invoices_outbox VALUES (2, '01a2fb49-8c38-7138-928b-54eb0b2ca8bb', 'paid', '2', '{"hare-outbox-transaction-id":"8d0ee631-ff97-81db-8c1c-678985108078"}', 'paid', NULL, '2027-01-09 16:30:30.969614+00', 0, NULL, NULL, NULL, NULL, 'hare:dispatched', NULL, 0, false, '2027-01-09 16:30:30.990304+00', NULL, 'acme');
INSERT INTO public.invoices_outbox VALUES (4, '01a2fb49-8c3c-70b7-8ec1-a0922cd73efa', 'charge', '4', '{"hare-outbox-transaction-id":"10e1b657-c41e-87a1-878b-f423267a9c38"}', 'charge', NULL, '2027-01-09 16:30:30.97453+00', 0, 1, NULL, NULL, NULL, 'hare:dispatched', NULL, 0, false, '2027-01-09 16:30:30.990304+00', NULL, 'acme');
INSERT INTO public.invoices_outbox VALUES (5, '01a2fb49-8c71-710a-bbe6-a8784845a021', 'hare.failed.card', '{"event_id":"01a2fb49-8c3c-70b7-8ec1-a0922cd73efa","sequence":4,"subscription":"card","subscription_id":1842700524478702366,"topic":"charge"}', '{"hare-cause-id":"01a2fb49-8c3c-70b7-8ec1-a0922cd73efa","hare-cause-depth":1}', NULL, NULL, '2027-01-09 16:30:31.028027+00', 0, NULL, NULL, NULL, NULL, 'hare:dispatched', NULL, 0, false, '2027-01-09 16:30:31.042861+00', NULL, 'acme');
INSERT INTO public.invoices_outbox VALUES (3, '01a2fb49-8c3a-7651-b23a-b0f13f6a4847', 'due', '3', '{"hare-not-before-ms":"4102444800000","hare-outbox-transaction-id":"974abaad-5ba4-8aef-87e6-f4c8f6cfa034"}', 'due', NULL, '2027-01-09 16:30:30.971782+00', 0, NULL, NULL, '2100-01-01 00:00:00+00', NULL, 'hare:dispatched', NULL, 0, false, '2027-01-09 16:30:30.990304+00', NULL, 'acme');
INSERT INTO public.invoices_outbox VALUES (6, '01a2fb49-8cfe-7340-b9a3-e228ae78d8a5', 'paid', '5', '{"hare-outbox-transaction-id":"0b45a69c-18ce-8e8b-84e3-fd00f1db2e4d"}', 'paid', NULL, '2027-01-09 16:30:31.16752+00', 0, NULL, NULL, NULL, NULL, NULL, NULL, 0, false, NULL, NULL, 'acme');

INSERT INTO public.loan VALUES (1, 'returned');

INSERT INTO public.parcel VALUES (1, 'sent');

INSERT INTO public.patron VALUES (1, 'Maxine', 'max@example.com');
INSERT INTO public.patron VALUES (2, 'Max', 'other@example.com');

INSERT INTO public.reader VALUES (1, 'Zoë');

INSERT INTO public.recalls_outbox VALUES (1, '01a2fb49-8a58-7286-b7f1-f928074b25b4', 'letter', '1', '{"hare-outbox-transaction-id":"9e0e12cf-6bd9-8de8-8152-38b7b559220b"}', NULL, NULL, '2027-01-09 16:30:30.490256+00', 0, 1, NULL, NULL, NULL, 'hare:dispatched', NULL, 0, false, '2027-01-09 16:30:30.505957+00', NULL);
INSERT INTO public.recalls_outbox VALUES (2, '01a2fb49-8a7f-71d3-876b-56fdc2b2eaac', 'hare.failed.print', '{"event_id":"01a2fb49-8a58-7286-b7f1-f928074b25b4","sequence":1,"subscription":"print","subscription_id":1842700523993250732,"topic":"letter"}', '{"hare-cause-id":"01a2fb49-8a58-7286-b7f1-f928074b25b4","hare-cause-depth":1}', NULL, NULL, '2027-01-09 16:30:30.530232+00', 0, NULL, NULL, NULL, NULL, 'hare:dispatched', NULL, 0, false, '2027-01-09 16:30:30.540273+00', NULL);
INSERT INTO public.recalls_outbox VALUES (3, '01a2fb49-8adf-7324-868f-e8e201ad4356', 'reminder', '1', '{"hare-not-before-ms":"1577836800000","hare-outbox-transaction-id":"71526ec1-a66f-830c-8d45-fc2479cb88af"}', NULL, NULL, '2027-01-09 16:30:30.626737+00', 0, NULL, NULL, '2020-01-01 00:00:00+00', NULL, 'hare:dispatched', NULL, 0, false, '2027-01-09 16:30:30.639144+00', NULL);
INSERT INTO public.recalls_outbox VALUES (4, '01a2fb49-8b02-7056-a18a-3e604dd1d6c0', 'reminder', '2', '{"hare-cause-id":"01a2fb49-8adf-7324-868f-e8e201ad4356","hare-cause-depth":1,"hare-not-before-ms":"1577836800000","hare-outbox-transaction-id":"3a3c531d-8cd4-8db8-84c8-37f508ba3afe"}', NULL, NULL, '2027-01-09 16:30:30.666112+00', 0, NULL, NULL, '2020-01-01 00:00:00+00', NULL, 'hare:dispatched', NULL, 0, false, '2027-01-09 16:30:30.681227+00', NULL);
INSERT INTO public.recalls_outbox VALUES (5, '01a2fb49-8b26-7546-b27b-b8fd70c2c652', 'reminder', '3', '{"hare-cause-id":"01a2fb49-8b02-7056-a18a-3e604dd1d6c0","hare-cause-depth":0,"hare-not-before-ms":"4102444800000","hare-outbox-transaction-id":"fa29e764-e3ca-8489-8597-a4caa5220776"}', NULL, NULL, '2027-01-09 16:30:30.700384+00', 0, NULL, NULL, '2100-01-01 00:00:00+00', NULL, 'hare:dispatched', NULL, 0, false, '2027-01-09 16:30:30.708543+00', NULL);

INSERT INTO public.renewal VALUES (1, 14);
INSERT INTO public.renewal VALUES (2, 14);
INSERT INTO public.renewal VALUES (3, 14);

INSERT INTO public.renewals_outbox VALUES (1, '01a2fb49-899c-733b-9a68-da8d687d2541', 'library.renewal.inserted', '{"model":"library.Renewal","operation":"insert","pk":1,"changed":null,"before":null,"after":{"id":1,"days":14},"occurred_at":"2027-01-09T16:30:30.300638+00:00"}', '{"hare-outbox-transaction-id":"4d76097e-2ac9-81e4-8de4-5efad7cf9289"}', 'library.Renewal:1', NULL, '2027-01-09 16:30:30.303318+00', 0, NULL, NULL, NULL, NULL, NULL, NULL, 0, false, NULL, NULL);
INSERT INTO public.renewals_outbox VALUES (2, '01a2fb49-89a0-77e2-9d33-aa5487e2eb8b', 'library.renewal.inserted', '{"model":"library.Renewal","operation":"insert","pk":2,"changed":null,"before":null,"after":{"id":2,"days":14},"occurred_at":"2027-01-09T16:30:30.304585+00:00"}', '{"hare-outbox-transaction-id":"4d76097e-2ac9-81e4-8de4-5efad7cf9289"}', 'library.Renewal:2', NULL, '2027-01-09 16:30:30.305342+00', 0, NULL, NULL, NULL, NULL, NULL, NULL, 0, false, NULL, NULL);
INSERT INTO public.renewals_outbox VALUES (3, '01a2fb49-89a1-7454-9d92-daa79d7f568e', 'receipt', '2', '{"hare-outbox-transaction-id":"4d76097e-2ac9-81e4-8de4-5efad7cf9289"}', NULL, NULL, '2027-01-09 16:30:30.306945+00', 0, NULL, NULL, NULL, NULL, NULL, NULL, 0, false, NULL, NULL);
INSERT INTO public.renewals_outbox VALUES (4, '01a2fb49-89a4-7609-80c1-c3461373b0d8', 'library.renewal.inserted', '{"model":"library.Renewal","operation":"insert","pk":3,"changed":null,"before":null,"after":{"id":3,"days":14},"occurred_at":"2027-01-09T16:30:30.308208+00:00"}', '{"hare-outbox-transaction-id":"dbf3588a-737d-832d-80de-9c19a833b064"}', 'library.Renewal:3', NULL, '2027-01-09 16:30:30.310065+00', 0, NULL, NULL, NULL, NULL, NULL, NULL, 0, false, NULL, NULL);
INSERT INTO public.renewals_outbox VALUES (6, '01a2fb49-89aa-70d9-8904-4885fe4a4b69', 'reindex', '2', '{"hare-not-before-ms":"3376312230318","hare-outbox-transaction-id":"0d9f7b95-9bd7-8743-83c8-497f571e4202"}', 'reindex', NULL, '2027-01-09 16:30:30.323504+00', 0, NULL, NULL, '2076-12-27 16:30:30.318159+00', NULL, NULL, NULL, 0, false, NULL, NULL);

INSERT INTO public.shipping_outbox VALUES (2, '01a2fb49-8619-76e7-9eaf-23e31160b965', 'library.parcel.updated', '{"model":"library.Parcel","operation":"update","pk":1,"changed":["status"],"before":{"id":1,"status":"packed"},"after":{"id":1,"status":"sent"},"occurred_at":"2027-01-09T16:30:29.401536+00:00"}', '{}', 'library.Parcel:1', NULL, '2027-01-09 16:30:29.404527+00', 0, NULL, NULL, NULL, NULL, 'hare:dispatched', NULL, 0, false, '2027-01-09 16:30:29.41933+00', NULL);
INSERT INTO public.shipping_outbox VALUES (3, '01a2fb49-861d-7262-8e9a-ce380faa141b', 'label', '1', '{}', 'a', NULL, '2027-01-09 16:30:29.4068+00', 0, 1, NULL, NULL, NULL, 'hare:dispatched', NULL, 0, false, '2027-01-09 16:30:29.41933+00', NULL);
INSERT INTO public.shipping_outbox VALUES (4, '01a2fb49-861f-7394-928d-949efc0843f5', 'label', '2', '{}', 'a', NULL, '2027-01-09 16:30:29.408825+00', 0, NULL, NULL, NULL, NULL, 'hare:dispatched', NULL, 0, false, '2027-01-09 16:30:29.41933+00', NULL);
INSERT INTO public.shipping_outbox VALUES (5, '01a2fb49-8621-7051-a319-4ee6e94978c6', 'label', '3', '{}', 'b', NULL, '2027-01-09 16:30:29.411022+00', 0, NULL, NULL, NULL, NULL, 'hare:dispatched', NULL, 0, false, '2027-01-09 16:30:29.41933+00', NULL);
INSERT INTO public.shipping_outbox VALUES (6, '01a2fb49-8623-7493-935c-c6caa74e3aea', 'sms', '1', '{}', 'c', NULL, '2027-01-09 16:30:29.412867+00', 0, NULL, NULL, NULL, NULL, 'hare:dispatched', NULL, 0, false, '2027-01-09 16:30:29.41933+00', NULL);
INSERT INTO public.shipping_outbox VALUES (7, '01a2fb49-8625-73a0-b919-a0ac73e241ae', 'sms', '2', '{}', 'c', NULL, '2027-01-09 16:30:29.414216+00', 0, NULL, NULL, NULL, NULL, 'hare:dispatched', NULL, 0, false, '2027-01-09 16:30:29.41933+00', NULL);
INSERT INTO public.shipping_outbox VALUES (8, '01a2fb49-86ca-71aa-a0a1-aa4f06df40c0', 'label', '4', '{}', 'd', NULL, '2027-01-09 16:30:29.578796+00', 0, NULL, NULL, NULL, NULL, NULL, NULL, 0, false, NULL, NULL);

SELECT pg_catalog.setval('public.billing_outbox_sequence_seq', 4, true);

SELECT pg_catalog.setval('public.bookings_outbox_sequence_seq', 13, true);

SELECT pg_catalog.setval('public.fines_outbox_sequence_seq', 5, true);

SELECT pg_catalog.setval('public.hare_history_sequence_seq', 20, true);

SELECT pg_catalog.setval('public.hare_outbox_sequence_seq', 309, true);

SELECT pg_catalog.setval('public.hare_subscription_id_seq', 1, false);

SELECT pg_catalog.setval('public.holds_outbox_sequence_seq', 16, true);

SELECT pg_catalog.setval('public.invoices_outbox_sequence_seq', 6, true);

SELECT pg_catalog.setval('public.loan_id_seq', 1, true);

SELECT pg_catalog.setval('public.recalls_outbox_sequence_seq', 5, true);

SELECT pg_catalog.setval('public.renewals_outbox_sequence_seq', 6, true);

SELECT pg_catalog.setval('public.shipping_outbox_sequence_seq', 8, true);

ALTER TABLE ONLY public.billing_outbox
    ADD CONSTRAINT billing_outbox_pkey PRIMARY KEY (sequence);

ALTER TABLE ONLY public.booking
    ADD CONSTRAINT booking_pkey PRIMARY KEY (id);

ALTER TABLE ONLY public.bookings_outbox
    ADD CONSTRAINT bookings_outbox_pkey PRIMARY KEY (sequence);

ALTER TABLE ONLY public.export
    ADD CONSTRAINT export_pkey PRIMARY KEY (branch_id);

ALTER TABLE ONLY public.fine
    ADD CONSTRAINT fine_pkey PRIMARY KEY (id);

ALTER TABLE ONLY public.fines_outbox
    ADD CONSTRAINT fines_outbox_pkey PRIMARY KEY (sequence);

ALTER TABLE ONLY public.hare_attempt
    ADD CONSTRAINT hare_attempt_pkey PRIMARY KEY (id);

ALTER TABLE ONLY public.hare_delivery
    ADD CONSTRAINT hare_delivery_pkey PRIMARY KEY (sequence, subscription_id);

ALTER TABLE ONLY public.hare_form
    ADD CONSTRAINT hare_form_pkey PRIMARY KEY (id);

ALTER TABLE ONLY public.hare_history
    ADD CONSTRAINT hare_history_pkey PRIMARY KEY (sequence);

ALTER TABLE ONLY public.hare_horizon
    ADD CONSTRAINT hare_horizon_pkey PRIMARY KEY (outbox, topic);

ALTER TABLE ONLY public.hare_inbox
    ADD CONSTRAINT hare_inbox_pkey PRIMARY KEY (consumer, event_id);

ALTER TABLE ONLY public.hare_migration
    ADD CONSTRAINT hare_migration_pkey PRIMARY KEY (version);

ALTER TABLE ONLY public.hare_operation
    ADD CONSTRAINT hare_operation_pkey PRIMARY KEY (id);

ALTER TABLE ONLY public.hare_outbox
    ADD CONSTRAINT hare_outbox_pkey PRIMARY KEY (sequence);

ALTER TABLE ONLY public.hare_rate_limit
    ADD CONSTRAINT hare_rate_limit_pkey PRIMARY KEY (receiver);

ALTER TABLE ONLY public.hare_schedule
    ADD CONSTRAINT hare_schedule_pkey PRIMARY KEY (outbox, schedule_key);

ALTER TABLE ONLY public.hare_subscription
    ADD CONSTRAINT hare_subscription_pkey PRIMARY KEY (id);

ALTER TABLE ONLY public.hold
    ADD CONSTRAINT hold_pkey PRIMARY KEY (id);

ALTER TABLE ONLY public.holds_outbox
    ADD CONSTRAINT holds_outbox_pkey PRIMARY KEY (sequence);

ALTER TABLE ONLY public.invoices_outbox
    ADD CONSTRAINT invoices_outbox_pkey PRIMARY KEY (sequence);

ALTER TABLE ONLY public.loan
    ADD CONSTRAINT loan_pkey PRIMARY KEY (id);

ALTER TABLE ONLY public.parcel
    ADD CONSTRAINT parcel_pkey PRIMARY KEY (id);

ALTER TABLE ONLY public.patron
    ADD CONSTRAINT patron_pkey PRIMARY KEY (id);

ALTER TABLE ONLY public.reader
    ADD CONSTRAINT reader_pkey PRIMARY KEY (id);

ALTER TABLE ONLY public.recalls_outbox
    ADD CONSTRAINT recalls_outbox_pkey PRIMARY KEY (sequence);

ALTER TABLE ONLY public.renewal
    ADD CONSTRAINT renewal_pkey PRIMARY KEY (id);

ALTER TABLE ONLY public.renewals_outbox
    ADD CONSTRAINT renewals_outbox_pkey PRIMARY KEY (sequence);

ALTER TABLE ONLY public.shipping_outbox
    ADD CONSTRAINT shipping_outbox_pkey PRIMARY KEY (sequence);

CREATE INDEX billing_outbox_dead ON public.billing_outbox USING btree (dead_lettered_at) WHERE (dead_lettered_at IS NOT NULL);

CREATE UNIQUE INDEX billing_outbox_id ON public.billing_outbox USING btree (id);

CREATE UNIQUE INDEX billing_outbox_idempotency_key ON public.billing_outbox USING btree (tenant, idempotency_key);

CREATE INDEX billing_outbox_lane ON public.billing_outbox USING btree (ordering_key, sequence) WHERE (published_at IS NULL);

CREATE INDEX billing_outbox_pending ON public.billing_outbox USING btree (next_attempt_at, sequence) WHERE ((published_at IS NULL) AND (dead_lettered_at IS NULL));

CREATE INDEX billing_outbox_published ON public.billing_outbox USING btree (published_at) WHERE (published_at IS NOT NULL);

CREATE INDEX billing_outbox_topic ON public.billing_outbox USING btree (topic, sequence);

CREATE INDEX bookings_outbox_dead ON public.bookings_outbox USING btree (dead_lettered_at) WHERE (dead_lettered_at IS NOT NULL);

CREATE INDEX bookings_outbox_header_7d6780e4032b48f2 ON public.bookings_outbox USING btree ("left"(COALESCE(((
CASE
    WHEN (strpos((headers)::text, chr(92)) = 0) THEN (headers)::text
    ELSE regexp_replace(((headers)::text COLLATE "C"), '(\\\\|\\ud[89ab]..\\ud[c-f]..)|\\u(?:0000|d[89a-f]..)'::text, '\1'::text, 'gi'::text)
END)::json ->> 'user'::text),
CASE
    WHEN (strpos((headers)::text, 'null'::text) > 0) THEN 'null'::text
    ELSE NULL::text
END), 128) COLLATE "C", sequence) WHERE (("left"(COALESCE(((
CASE
    WHEN (strpos((headers)::text, chr(92)) = 0) THEN (headers)::text
    ELSE regexp_replace(((headers)::text COLLATE "C"), '(\\\\|\\ud[89ab]..\\ud[c-f]..)|\\u(?:0000|d[89a-f]..)'::text, '\1'::text, 'gi'::text)
END)::json ->> 'user'::text),
CASE
    WHEN (strpos((headers)::text, 'null'::text) > 0) THEN 'null'::text
    ELSE NULL::text
END), 128) COLLATE "C") IS NOT NULL);

CREATE UNIQUE INDEX bookings_outbox_id ON public.bookings_outbox USING btree (id);

CREATE UNIQUE INDEX bookings_outbox_idempotency_key ON public.bookings_outbox USING btree (idempotency_key);

CREATE INDEX bookings_outbox_lane ON public.bookings_outbox USING btree (ordering_key, sequence) WHERE (published_at IS NULL);

CREATE INDEX bookings_outbox_pending ON public.bookings_outbox USING btree (next_attempt_at, sequence) WHERE ((published_at IS NULL) AND (dead_lettered_at IS NULL));

CREATE INDEX bookings_outbox_published ON public.bookings_outbox USING btree (published_at) WHERE (published_at IS NOT NULL);

CREATE INDEX bookings_outbox_topic ON public.bookings_outbox USING btree (topic, sequence);

CREATE INDEX fines_outbox_dead ON public.fines_outbox USING btree (dead_lettered_at) WHERE (dead_lettered_at IS NOT NULL);

CREATE UNIQUE INDEX fines_outbox_id ON public.fines_outbox USING btree (id);

CREATE UNIQUE INDEX fines_outbox_idempotency_key ON public.fines_outbox USING btree (idempotency_key);

CREATE INDEX fines_outbox_lane ON public.fines_outbox USING btree (ordering_key, sequence) WHERE (published_at IS NULL);

CREATE INDEX fines_outbox_pending ON public.fines_outbox USING btree (next_attempt_at, sequence) WHERE ((published_at IS NULL) AND (dead_lettered_at IS NULL));

CREATE INDEX fines_outbox_published ON public.fines_outbox USING btree (published_at) WHERE (published_at IS NOT NULL);

CREATE INDEX fines_outbox_topic ON public.fines_outbox USING btree (topic, sequence);

CREATE INDEX hare_attempt_event_id ON public.hare_attempt USING btree (event_id);

CREATE INDEX hare_attempt_failed_at ON public.hare_attempt USING btree (failed_at);

CREATE INDEX hare_delivery_dead ON public.hare_delivery USING btree (subscription_id, dead_lettered_at) WHERE (dead_lettered_at IS NOT NULL);

CREATE INDEX hare_delivery_lane ON public.hare_delivery USING btree (subscription_id, ordering_key, sequence) WHERE (published_at IS NULL);

CREATE INDEX hare_delivery_pending ON public.hare_delivery USING btree (subscription_id, next_attempt_at, sequence) WHERE ((published_at IS NULL) AND (dead_lettered_at IS NULL));

CREATE INDEX hare_history_dead ON public.hare_history USING btree (dead_lettered_at) WHERE (dead_lettered_at IS NOT NULL);

CREATE INDEX hare_history_header_7d6780e4032b48f2 ON public.hare_history USING btree ("left"(COALESCE(((
CASE
    WHEN (strpos((headers)::text, chr(92)) = 0) THEN (headers)::text
    ELSE regexp_replace(((headers)::text COLLATE "C"), '(\\\\|\\ud[89ab]..\\ud[c-f]..)|\\u(?:0000|d[89a-f]..)'::text, '\1'::text, 'gi'::text)
END)::json ->> 'user'::text),
CASE
    WHEN (strpos((headers)::text, 'null'::text) > 0) THEN 'null'::text
    ELSE NULL::text
END), 128) COLLATE "C", sequence) WHERE (("left"(COALESCE(((
CASE
    WHEN (strpos((headers)::text, chr(92)) = 0) THEN (headers)::text
    ELSE regexp_replace(((headers)::text COLLATE "C"), '(\\\\|\\ud[89ab]..\\ud[c-f]..)|\\u(?:0000|d[89a-f]..)'::text, '\1'::text, 'gi'::text)
END)::json ->> 'user'::text),
CASE
    WHEN (strpos((headers)::text, 'null'::text) > 0) THEN 'null'::text
    ELSE NULL::text
END), 128) COLLATE "C") IS NOT NULL);

CREATE UNIQUE INDEX hare_history_id ON public.hare_history USING btree (id);

CREATE UNIQUE INDEX hare_history_idempotency_key ON public.hare_history USING btree (idempotency_key);

CREATE INDEX hare_history_pending ON public.hare_history USING btree (next_attempt_at, sequence) WHERE ((published_at IS NULL) AND (dead_lettered_at IS NULL));

CREATE INDEX hare_history_previous ON public.hare_history USING btree (ordering_key, topic, sequence);

CREATE INDEX hare_history_published ON public.hare_history USING btree (published_at) WHERE (published_at IS NOT NULL);

CREATE INDEX hare_history_topic ON public.hare_history USING btree (topic, sequence);

CREATE INDEX hare_inbox_processed ON public.hare_inbox USING btree (consumer, processed_at);

CREATE INDEX hare_operation_ended ON public.hare_operation USING btree (outbox, ended_at);

CREATE INDEX hare_outbox_dead ON public.hare_outbox USING btree (dead_lettered_at) WHERE (dead_lettered_at IS NOT NULL);

CREATE UNIQUE INDEX hare_outbox_id ON public.hare_outbox USING btree (id);

CREATE UNIQUE INDEX hare_outbox_idempotency_key ON public.hare_outbox USING btree (idempotency_key);

CREATE INDEX hare_outbox_lane ON public.hare_outbox USING btree (ordering_key, sequence) WHERE (published_at IS NULL);

CREATE INDEX hare_outbox_pending ON public.hare_outbox USING btree (next_attempt_at, sequence) WHERE ((published_at IS NULL) AND (dead_lettered_at IS NULL));

CREATE INDEX hare_outbox_published ON public.hare_outbox USING btree (published_at) WHERE (published_at IS NOT NULL);

CREATE INDEX hare_schedule_event ON public.hare_schedule USING btree (outbox, sequence);

CREATE UNIQUE INDEX hare_subscription_name ON public.hare_subscription USING btree (outbox, name);

CREATE INDEX holds_outbox_dead ON public.holds_outbox USING btree (dead_lettered_at) WHERE (dead_lettered_at IS NOT NULL);

CREATE UNIQUE INDEX holds_outbox_id ON public.holds_outbox USING btree (id);

CREATE UNIQUE INDEX holds_outbox_idempotency_key ON public.holds_outbox USING btree (idempotency_key);

CREATE INDEX holds_outbox_lane ON public.holds_outbox USING btree (ordering_key, sequence) WHERE (published_at IS NULL);

CREATE INDEX holds_outbox_pending ON public.holds_outbox USING btree (next_attempt_at, sequence) WHERE ((published_at IS NULL) AND (dead_lettered_at IS NULL));

CREATE INDEX holds_outbox_published ON public.holds_outbox USING btree (published_at) WHERE (published_at IS NOT NULL);

CREATE INDEX holds_outbox_topic ON public.holds_outbox USING btree (topic, sequence);

CREATE INDEX invoices_outbox_dead ON public.invoices_outbox USING btree (dead_lettered_at) WHERE (dead_lettered_at IS NOT NULL);

CREATE UNIQUE INDEX invoices_outbox_id ON public.invoices_outbox USING btree (id);

CREATE UNIQUE INDEX invoices_outbox_idempotency_key ON public.invoices_outbox USING btree (idempotency_key);

CREATE INDEX invoices_outbox_lane ON public.invoices_outbox USING btree (ordering_key, sequence) WHERE (published_at IS NULL);

CREATE INDEX invoices_outbox_pending ON public.invoices_outbox USING btree (next_attempt_at, sequence) WHERE ((published_at IS NULL) AND (dead_lettered_at IS NULL));

CREATE INDEX invoices_outbox_published ON public.invoices_outbox USING btree (published_at) WHERE (published_at IS NOT NULL);

CREATE INDEX invoices_outbox_topic ON public.invoices_outbox USING btree (topic, sequence);

CREATE INDEX recalls_outbox_dead ON public.recalls_outbox USING btree (dead_lettered_at) WHERE (dead_lettered_at IS NOT NULL);

CREATE UNIQUE INDEX recalls_outbox_id ON public.recalls_outbox USING btree (id);

CREATE UNIQUE INDEX recalls_outbox_idempotency_key ON public.recalls_outbox USING btree (idempotency_key);

CREATE INDEX recalls_outbox_lane ON public.recalls_outbox USING btree (ordering_key, sequence) WHERE (published_at IS NULL);

CREATE INDEX recalls_outbox_pending ON public.recalls_outbox USING btree (next_attempt_at, sequence) WHERE ((published_at IS NULL) AND (dead_lettered_at IS NULL));

CREATE INDEX recalls_outbox_published ON public.recalls_outbox USING btree (published_at) WHERE (published_at IS NOT NULL);

CREATE INDEX recalls_outbox_topic ON public.recalls_outbox USING btree (topic, sequence);

CREATE INDEX renewals_outbox_dead ON public.renewals_outbox USING btree (dead_lettered_at) WHERE (dead_lettered_at IS NOT NULL);

CREATE UNIQUE INDEX renewals_outbox_id ON public.renewals_outbox USING btree (id);

CREATE UNIQUE INDEX renewals_outbox_idempotency_key ON public.renewals_outbox USING btree (idempotency_key);

CREATE INDEX renewals_outbox_lane ON public.renewals_outbox USING btree (ordering_key, sequence) WHERE (published_at IS NULL);

CREATE INDEX renewals_outbox_pending ON public.renewals_outbox USING btree (next_attempt_at, sequence) WHERE ((published_at IS NULL) AND (dead_lettered_at IS NULL));

CREATE INDEX renewals_outbox_published ON public.renewals_outbox USING btree (published_at) WHERE (published_at IS NOT NULL);

CREATE INDEX renewals_outbox_topic ON public.renewals_outbox USING btree (topic, sequence);

CREATE INDEX shipping_outbox_dead ON public.shipping_outbox USING btree (dead_lettered_at) WHERE (dead_lettered_at IS NOT NULL);

CREATE UNIQUE INDEX shipping_outbox_id ON public.shipping_outbox USING btree (id);

CREATE UNIQUE INDEX shipping_outbox_idempotency_key ON public.shipping_outbox USING btree (idempotency_key);

CREATE INDEX shipping_outbox_lane ON public.shipping_outbox USING btree (ordering_key, sequence) WHERE (published_at IS NULL);

CREATE INDEX shipping_outbox_pending ON public.shipping_outbox USING btree (next_attempt_at, sequence) WHERE ((published_at IS NULL) AND (dead_lettered_at IS NULL));

CREATE INDEX shipping_outbox_published ON public.shipping_outbox USING btree (published_at) WHERE (published_at IS NOT NULL);

CREATE INDEX shipping_outbox_topic ON public.shipping_outbox USING btree (topic, sequence);

CREATE TRIGGER "0_hare" AFTER INSERT OR DELETE OR UPDATE ON public.fine FOR EACH ROW WHEN (((pg_trigger_depth() > 0) OR (current_setting('hare_seaorm.captured'::text, true) IS DISTINCT FROM concat(encode(timestamptz_send(statement_timestamp()), 'hex'::text), ARRAY[('public.fine'::regclass)::oid])))) EXECUTE FUNCTION public.hare_capture_fine();

CREATE TRIGGER "0_hare_insert" AFTER INSERT ON public.fine FOR EACH STATEMENT WHEN ((current_setting('hare_seaorm.announced'::text, true) <> ''::text)) EXECUTE FUNCTION public.hare_capture_fine();

CREATE TRIGGER "0_hare_truncate" BEFORE TRUNCATE ON public.fine FOR EACH STATEMENT EXECUTE FUNCTION public.hare_capture_fine();

