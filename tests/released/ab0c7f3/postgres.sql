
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
);

ALTER TABLE public.billing_outbox ALTER COLUMN sequence ADD GENERATED BY DEFAULT AS IDENTITY (
    SEQUENCE NAME public.billing_outbox_sequence_seq
    START WITH 1
    INCREMENT BY 1
    NO MINVALUE
    NO MAXVALUE
    CACHE 1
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
);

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
WITH (autovacuum_vacuum_scale_factor='0.02', vacuum_index_cleanup='on', fillfactor='50');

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
WITH (autovacuum_vacuum_scale_factor='0.02', vacuum_index_cleanup='on', fillfactor='50');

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
    due_by timestamp with time zone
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
    lease_until timestamp with time zone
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
);

ALTER TABLE public.holds_outbox ALTER COLUMN sequence ADD GENERATED BY DEFAULT AS IDENTITY (
    SEQUENCE NAME public.holds_outbox_sequence_seq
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
);

ALTER TABLE public.renewals_outbox ALTER COLUMN sequence ADD GENERATED BY DEFAULT AS IDENTITY (
    SEQUENCE NAME public.renewals_outbox_sequence_seq
    START WITH 1
    INCREMENT BY 1
    NO MINVALUE
    NO MAXVALUE
    CACHE 1
);

CREATE TABLE public.seaql_migrations (
    version character varying NOT NULL,
    applied_at bigint NOT NULL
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
);

ALTER TABLE public.shipping_outbox ALTER COLUMN sequence ADD GENERATED BY DEFAULT AS IDENTITY (
    SEQUENCE NAME public.shipping_outbox_sequence_seq
    START WITH 1
    INCREMENT BY 1
    NO MINVALUE
    NO MAXVALUE
    CACHE 1
);

INSERT INTO public.billing_outbox VALUES (2, '01a2d828-bbe0-75b4-8b4d-1a67c38dc4cd', 'invoice', '1', '{}', 'Acme', '1', '2027-01-02 20:47:57.930536+00', 0, NULL, NULL, NULL, NULL, NULL, NULL, 0, false, NULL, NULL, 'Acme', 'yes');
INSERT INTO public.billing_outbox VALUES (1, '01a2d828-bbd9-7293-a14a-2ac4240a85f7', 'invoice', '1', '{}', 'acme', '1', '2027-01-02 20:47:57.915514+00', 0, NULL, NULL, NULL, NULL, NULL, NULL, 0, false, '2027-01-02 20:47:57.98392+00', NULL, 'acme', NULL);
INSERT INTO public.billing_outbox VALUES (3, '01a2d828-bc29-71a9-9442-cd1090351d33', 'invoice', '2', '{}', 'acme', '2', '2027-01-02 20:47:57.994251+00', 0, NULL, NULL, NULL, NULL, NULL, NULL, 0, false, NULL, NULL, 'acme', NULL);
INSERT INTO public.billing_outbox VALUES (4, '01a2d828-cc35-7294-a8ad-f14d29f233f4', 'overdue', '1', '{"hare-not-before-ms":"4102444800000"}', NULL, NULL, '2027-01-02 20:48:02.122248+00', 0, NULL, NULL, '2100-01-01 00:00:00+00', NULL, NULL, NULL, 0, false, NULL, NULL, 'acme', NULL);

INSERT INTO public.fine VALUES (1, 50);

INSERT INTO public.fines_outbox VALUES (1, '01a2d828-c54d-702e-b04b-e9ca3524d4a9', 'notice', '1', '{}', 'a', NULL, '2027-01-02 20:48:00.334592+00', 0, NULL, NULL, NULL, NULL, 'hare:dispatched', NULL, 0, true, '2027-01-02 20:48:00.361952+00', NULL);
INSERT INTO public.fines_outbox VALUES (3, '01a2d828-c5ed-72d4-8463-d71d50e76b62', 'receipt', '3', '{}', 'b', NULL, '2027-01-02 20:48:00.494572+00', 0, NULL, NULL, NULL, NULL, 'hare:dispatched', NULL, 0, false, '2027-01-02 20:48:00.506519+00', NULL);
INSERT INTO public.fines_outbox VALUES (4, '01a2d828-c5f1-7102-9aa6-76a71ab9d6d8', 'reminder', '4', '{"hare-not-before-ms":"4102444800000"}', 'c', NULL, '2027-01-02 20:48:00.499093+00', 0, NULL, NULL, '2100-01-01 00:00:00+00', NULL, 'hare:dispatched', NULL, 0, false, '2027-01-02 20:48:00.506519+00', NULL);
INSERT INTO public.fines_outbox VALUES (5, '01a2d828-c6fe-71d0-84a9-334650e6e2e2', 'library.fine.inserted', '{"model":"library.Fine","operation":"insert","pk":1,"changed":null,"before":null,"after":{"id":1,"cents":50},"occurred_at":"2027-01-02T20:48:00.766966+00:00"}', '{"hare-outbox-origin":"trigger"}', 'library.Fine:1', NULL, '2027-01-02 20:48:00.775029+00', 0, NULL, NULL, NULL, NULL, NULL, NULL, 0, false, NULL, NULL);

INSERT INTO public.hare_attempt VALUES ('01a2d828-ba89-7305-a28e-f152fb1a38c8', '01a2d828-ba09-73aa-8643-da96cba31836', 1, '2027-01-02 20:47:57.58046+00', 'vm:3894:3c7923a3', 'the receiver''s answer: 422');
INSERT INTO public.hare_attempt VALUES ('01a2d828-ba89-7305-a28e-f15320fe24d5', '01a2d828-ba12-74df-ab5e-1385878880f4', 1, '2027-01-02 20:47:57.58046+00', 'vm:3894:3c7923a3', 'the receiver''s answer: 422');
INSERT INTO public.hare_attempt VALUES ('01a2d828-bba2-76a4-aef4-b99ebb134b3b', '01a2d828-ba19-749b-91ea-0ea7a5136928', 1, '2027-01-02 20:47:57.868234+00', 'vm:3894:8ebc6749', 'the receiver''s answer: 422');
INSERT INTO public.hare_attempt VALUES ('01a2d828-c3c5-716d-aad5-4ed2d600ce59', '01a2d828-c301-7762-987d-fb1a9f384ad4', 1, '2027-01-02 20:47:59.945952+00', 'hare:subscription:1842097028632448982:vm:3894:c83d1717', 'no such address');
INSERT INTO public.hare_attempt VALUES ('01a2d828-c3c5-716d-aad5-4ed331794fbb', '01a2d828-c315-7062-ac3f-8981e7c65fd8', 1, '2027-01-02 20:47:59.945952+00', 'hare:subscription:1842097028632448982:vm:3894:c83d1717', 'no such address');

INSERT INTO public.hare_delivery VALUES (1, 1842097029407900272, '01a2d828-c54d-702e-b04b-e9ca3524d4a9', 'notice', 'a', '2027-01-02 20:48:00.334592+00', 0, NULL, NULL, NULL, NULL, NULL, NULL, 0, false, '2027-01-02 20:48:00.429794+00', NULL);
INSERT INTO public.hare_delivery VALUES (15, 1842097030211143042, '01a2d828-cbc6-77d1-80e7-ab22fd69c886', 'reminder', NULL, '2027-01-02 20:48:02.013352+00', 0, NULL, NULL, '2100-01-01 00:00:00+00', NULL, NULL, NULL, 0, false, NULL, NULL);
INSERT INTO public.hare_delivery VALUES (2, 1842097028632448984, '01a2d828-c2f3-7144-808a-506813da682c', 'library.parcel.updated', 'library.Parcel:1', '2027-01-02 20:47:59.742013+00', 0, NULL, NULL, NULL, NULL, NULL, NULL, 0, false, '2027-01-02 20:47:59.843789+00', NULL);
INSERT INTO public.hare_delivery VALUES (3, 1842097028632448984, '01a2d828-c301-7762-987d-fb1a9f384ad4', 'label', 'a', '2027-01-02 20:47:59.749865+00', 0, 1, NULL, NULL, NULL, NULL, NULL, 0, false, '2027-01-02 20:47:59.843789+00', NULL);
INSERT INTO public.hare_delivery VALUES (4, 1842097028632448984, '01a2d828-c309-71e8-aa8d-50488be98da9', 'label', 'a', '2027-01-02 20:47:59.75648+00', 0, NULL, NULL, NULL, NULL, NULL, NULL, 0, false, '2027-01-02 20:47:59.843789+00', NULL);
INSERT INTO public.hare_delivery VALUES (5, 1842097028632448984, '01a2d828-c315-7062-ac3f-8981e7c65fd8', 'label', 'b', '2027-01-02 20:47:59.766345+00', 0, NULL, NULL, NULL, NULL, NULL, NULL, 0, false, '2027-01-02 20:47:59.843789+00', NULL);
INSERT INTO public.hare_delivery VALUES (3, 1842097028632448982, '01a2d828-c301-7762-987d-fb1a9f384ad4', 'label', 'a', '2027-01-02 20:47:59.749865+00', 1, 1, 'no such address', NULL, NULL, NULL, NULL, 0, false, NULL, '2027-01-02 20:47:59.917683+00');
INSERT INTO public.hare_delivery VALUES (5, 1842097028632448982, '01a2d828-c315-7062-ac3f-8981e7c65fd8', 'label', 'b', '2027-01-02 20:47:59.766345+00', 1, NULL, 'no such address', '2027-01-02 20:48:58.839205+00', NULL, NULL, NULL, 0, false, NULL, NULL);
INSERT INTO public.hare_delivery VALUES (6, 1842097028632448983, '01a2d828-c317-70f3-a28e-41855ec5848f', 'sms', 'c', '2027-01-02 20:47:59.77442+00', 0, NULL, NULL, NULL, NULL, NULL, NULL, 0, false, '2027-01-02 20:47:59.929776+00', NULL);
INSERT INTO public.hare_delivery VALUES (4, 1842097028632448982, '01a2d828-c309-71e8-aa8d-50488be98da9', 'label', 'a', '2027-01-02 20:47:59.75648+00', 0, NULL, NULL, NULL, NULL, NULL, NULL, 0, false, NULL, NULL);
INSERT INTO public.hare_delivery VALUES (7, 1842097028632448983, '01a2d828-c321-732b-81cc-f9dd9f88ce25', 'sms', 'c', '2027-01-02 20:47:59.780404+00', 0, NULL, NULL, NULL, NULL, NULL, NULL, 0, false, NULL, NULL);
INSERT INTO public.hare_delivery VALUES (1, 1842097029353665689, '01a2d828-c54d-702e-b04b-e9ca3524d4a9', 'notice', 'a', '2027-01-02 20:48:00.334592+00', 0, NULL, NULL, NULL, NULL, NULL, NULL, 0, false, NULL, NULL);
INSERT INTO public.hare_delivery VALUES (4, 1842097029353665689, '01a2d828-c5f1-7102-9aa6-76a71ab9d6d8', 'reminder', 'c', '2027-01-02 20:48:00.499093+00', 0, NULL, NULL, '2100-01-01 00:00:00+00', NULL, NULL, NULL, 0, false, NULL, NULL);
INSERT INTO public.hare_delivery VALUES (3, 1842097029407900272, '01a2d828-c5ed-72d4-8463-d71d50e76b62', 'receipt', 'b', '2027-01-02 20:48:00.494572+00', 0, NULL, NULL, NULL, NULL, NULL, NULL, 0, false, '2027-01-02 20:48:00.55344+00', NULL);
INSERT INTO public.hare_delivery VALUES (1, 1842097030211143043, '01a2d828-c889-71a8-8450-aeb2b0bcbe44', 'library.hold.inserted', 'library.Hold:1', '2027-01-02 20:48:01.165869+00', 0, NULL, NULL, NULL, NULL, NULL, NULL, 0, false, '2027-01-02 20:48:01.314745+00', NULL);
INSERT INTO public.hare_delivery VALUES (2, 1842097030211143043, '01a2d828-c90c-717d-887f-91ee16ca7257', 'library.hold.updated', 'library.Hold:1', '2027-01-02 20:48:01.295694+00', 0, NULL, NULL, NULL, NULL, NULL, NULL, 0, false, '2027-01-02 20:48:01.405193+00', NULL);
INSERT INTO public.hare_delivery VALUES (3, 1842097030211143041, '01a2d828-c910-76bd-bd38-a84eb5c40819', 'notice', NULL, '2027-01-02 20:48:01.302167+00', 0, NULL, NULL, NULL, NULL, NULL, NULL, 0, false, '2027-01-02 20:48:01.415119+00', NULL);
INSERT INTO public.hare_delivery VALUES (12, 1842097030211143042, '01a2d828-cae1-7517-adad-224843c480c4', 'reminder', NULL, '2027-01-02 20:48:01.766599+00', 0, NULL, NULL, '2100-01-01 00:00:00+00', NULL, NULL, NULL, 0, false, NULL, NULL);
INSERT INTO public.hare_delivery VALUES (11, 1842097030211143042, '01a2d828-cacd-7724-9299-3b296a2d58d5', 'reminder', NULL, '2027-01-02 20:48:01.751185+00', 0, NULL, NULL, '2020-01-01 00:00:00+00', NULL, NULL, NULL, 0, false, '2027-01-02 20:48:01.918734+00', NULL);

INSERT INTO public.hare_history VALUES (1, '01a2d828-bc60-7561-957c-8b4e198b3138', 'library.reader.snapshot', '{"model":"library.Reader","operation":"snapshot","pk":1,"changed":null,"before":null,"after":{"id":1,"name":"Zoe"},"occurred_at":"2027-01-02T20:47:58.048836+00:00"}', '{}', 'library.Reader:1', NULL, '2027-01-02 20:47:58.049838+00', 0, NULL, NULL, NULL, NULL, NULL, NULL, 0, false, NULL, NULL);
INSERT INTO public.hare_history VALUES (2, '01a2d828-bc6f-77f7-9ed5-c877d0629f5c', 'library.reader.updated', '{"model":"library.Reader","operation":"update","pk":1,"changed":["name"],"before":{"id":1,"name":"Zoe"},"after":{"id":1,"name":"Zoë"},"occurred_at":"2027-01-02T20:47:58.063218+00:00"}', '{"user":"ada"}', 'library.Reader:1', NULL, '2027-01-02 20:47:58.066751+00', 0, NULL, NULL, NULL, NULL, NULL, NULL, 0, false, NULL, NULL);
INSERT INTO public.hare_history VALUES (3, '01a2d828-bc7d-7425-8295-38e37ab0934a', 'library.reader.inserted', '{"model":"library.Reader","operation":"insert","pk":2,"changed":null,"before":null,"after":{"id":2,"name":"Max"},"occurred_at":"2027-01-02T20:47:58.077364+00:00"}', '{}', 'library.Reader:2', NULL, '2027-01-02 20:47:58.078834+00', 0, NULL, NULL, NULL, NULL, NULL, NULL, 0, false, NULL, NULL);
INSERT INTO public.hare_history VALUES (4, '01a2d828-bc80-72f5-94db-c665fe75e0b4', 'library.reader.deleted', '{"model":"library.Reader","operation":"delete","pk":2,"changed":null,"before":{"id":2,"name":"Max"},"after":null,"occurred_at":"2027-01-02T20:47:58.080337+00:00"}', '{}', 'library.Reader:2', NULL, '2027-01-02 20:47:58.082489+00', 0, NULL, NULL, NULL, NULL, NULL, NULL, 0, false, NULL, NULL);
INSERT INTO public.hare_history VALUES (5, '01a2d828-bc89-70ba-9de3-1a743fc873da', 'library.reader.inserted', '{"changed":null,"model":"library.Reader","occurred_at":"2027-01-02T20:47:58.089579+00:00","operation":"insert","pk":3}', '{}', 'library.Reader:3', NULL, '2027-01-02 20:47:58.091566+00', 0, NULL, NULL, NULL, NULL, NULL, NULL, 0, false, NULL, NULL);
INSERT INTO public.hare_history VALUES (6, '01a2d828-bc8c-752d-9024-197d932ef9ad', 'library.reader.deleted', '{"changed":null,"model":"library.Reader","occurred_at":"2027-01-02T20:47:58.092868+00:00","operation":"delete","pk":3}', '{}', 'library.Reader:3', NULL, '2027-01-02 20:47:58.101976+00', 0, NULL, NULL, NULL, NULL, NULL, NULL, 0, false, NULL, NULL);
INSERT INTO public.hare_history VALUES (7, '01a2d828-c889-71a8-8450-aeb2b0bcbe44', 'library.hold.inserted', '{"model":"library.Hold","operation":"insert","pk":1,"changed":null,"before":null,"after":{"id":1,"status":"placed"},"occurred_at":"2027-01-02T20:48:01.161668+00:00"}', '{"user":"ada"}', 'library.Hold:1', NULL, '2027-01-02 20:48:01.166237+00', 0, NULL, NULL, NULL, NULL, NULL, NULL, 0, false, NULL, NULL);
INSERT INTO public.hare_history VALUES (8, '01a2d828-c90c-717d-887f-91ee16ca7257', 'library.hold.updated', '{"model":"library.Hold","operation":"update","pk":1,"changed":["status"],"before":{"id":1,"status":"placed"},"after":{"id":1,"status":"ready"},"occurred_at":"2027-01-02T20:48:01.292253+00:00"}', '{"user":"ada","hare-cause-id":"01a2d828-c889-71a8-8450-aeb2b0bcbe44","hare-cause-depth":1}', 'library.Hold:1', NULL, '2027-01-02 20:48:01.295795+00', 0, NULL, NULL, NULL, NULL, NULL, NULL, 0, false, NULL, NULL);
INSERT INTO public.hare_history VALUES (9, '01a2d828-c9bd-766a-856b-fbe2c7338392', 'library.patron.inserted', '{"model":"library.Patron","operation":"insert","pk":1,"changed":null,"before":null,"after":{"id":1,"name":"Max"},"occurred_at":"2027-01-02T20:48:01.469433+00:00","hare_erased":["email"]}', '{}', 'library.Patron:1', NULL, '2027-01-02 20:48:01.475711+00', 0, NULL, NULL, NULL, NULL, NULL, NULL, 0, false, NULL, NULL);
INSERT INTO public.hare_history VALUES (10, '01a2d828-c9ce-76c9-8316-a35fb828e3eb', 'library.patron.updated', '{"model":"library.Patron","operation":"update","pk":1,"changed":["name"],"before":{"id":1,"name":"Max"},"after":{"id":1,"name":"Maxine"},"occurred_at":"2027-01-02T20:48:01.486637+00:00","hare_erased":["email"]}', '{}', 'library.Patron:1', NULL, '2027-01-02 20:48:01.495317+00', 0, NULL, NULL, NULL, NULL, NULL, NULL, 0, false, NULL, NULL);
INSERT INTO public.hare_history VALUES (11, '01a2d828-c9e5-74d7-870f-f60f92101d0a', 'library.patron.inserted', '{"model":"library.Patron","operation":"insert","pk":2,"changed":null,"before":null,"after":{"id":2,"name":"Max"},"occurred_at":"2027-01-02T20:48:01.509305+00:00","hare_erased":["email"]}', '{}', 'library.Patron:2', NULL, '2027-01-02 20:48:01.517829+00', 0, NULL, NULL, NULL, NULL, NULL, NULL, 0, false, NULL, NULL);
INSERT INTO public.hare_history VALUES (12, '01a2d828-c9fa-761b-821b-f8aec11b6faf', 'library.patron.updated', '{"model":"library.Patron","operation":"update","pk":2,"changed":["email"],"before":{"id":2,"name":"Max"},"after":{"id":2,"name":"Max"},"occurred_at":"2027-01-02T20:48:01.530432+00:00","hare_erased":["email"]}', '{}', 'library.Patron:2', NULL, '2027-01-02 20:48:01.548049+00', 0, NULL, NULL, NULL, NULL, NULL, NULL, 0, false, NULL, NULL);
INSERT INTO public.hare_history VALUES (13, '01a2d828-ca19-73bc-9f7e-258172ebce3c', 'library.patron.inserted', '{"model":"library.Patron","operation":"insert","pk":3,"changed":null,"before":null,"after":{"id":3,"name":"Max"},"occurred_at":"2027-01-02T20:48:01.561837+00:00","hare_erased":["email"]}', '{}', 'library.Patron:3', NULL, '2027-01-02 20:48:01.566174+00', 0, NULL, NULL, NULL, NULL, NULL, NULL, 0, false, NULL, NULL);
INSERT INTO public.hare_history VALUES (14, '01a2d828-ca26-7185-965c-c36e53afe4b5', 'library.patron.deleted', '{"model":"library.Patron","operation":"delete","pk":3,"changed":null,"before":{"id":3,"name":"Max"},"after":null,"occurred_at":"2027-01-02T20:48:01.574275+00:00","hare_erased":["email"]}', '{}', 'library.Patron:3', NULL, '2027-01-02 20:48:01.579458+00', 0, NULL, NULL, NULL, NULL, NULL, NULL, 0, false, NULL, NULL);

INSERT INTO public.hare_horizon VALUES ('shipping_outbox', 'library.parcel.inserted', '2027-01-02 20:47:59.587402+00');
INSERT INTO public.hare_horizon VALUES ('fines_outbox', 'receipt', '2027-01-02 20:48:00.339052+00');

INSERT INTO public.hare_inbox VALUES ('billing', '0190163d-8694-739b-aea5-966c26f8ad91', '2027-01-02 20:47:57.998977+00');
INSERT INTO public.hare_inbox VALUES ('mail', '0190163d-8694-739b-aea5-966c26f8ad91', '2027-01-02 20:47:58.005163+00');
INSERT INTO public.hare_inbox VALUES ('prepare', '01a2d828-c889-71a8-8450-aeb2b0bcbe44', '2027-01-02 20:48:01.290601+00');

INSERT INTO public.hare_migration VALUES ('m20261201_000001_hare_create_outbox', 1798922882);
INSERT INTO public.hare_migration VALUES ('m20261221_000001_hare_leave_room', 1798922882);
INSERT INTO public.hare_migration VALUES ('m20261222_000002_hare_create_operation', 1798922882);
INSERT INTO public.hare_migration VALUES ('m20261222_000004_hare_create_attempt', 1798922882);
INSERT INTO public.hare_migration VALUES ('m20261222_000005_hare_drop_topic_index', 1798922882);
INSERT INTO public.hare_migration VALUES ('m20261226_000001_hare_create_horizon', 1798922882);
INSERT INTO public.hare_migration VALUES ('m20270101_000003_hare_vacuum_outbox', 1798922882);
INSERT INTO public.hare_migration VALUES ('m20261201_000002_hare_create_inbox', 1798922882);
INSERT INTO public.hare_migration VALUES ('m20261222_000001_hare_index_previous', 1798922882);
INSERT INTO public.hare_migration VALUES ('m20261222_000003_hare_create_history', 1798922882);
INSERT INTO public.hare_migration VALUES ('m20261226_000002_hare_create_history_horizon', 1798922882);
INSERT INTO public.hare_migration VALUES ('m20270101_000002_hare_drop_history_lane', 1798922882);
INSERT INTO public.hare_migration VALUES ('m20261227_000001_hare_create_rate_limit', 1798922882);
INSERT INTO public.hare_migration VALUES ('m20261227_000002_hare_create_subscription', 1798922882);
INSERT INTO public.hare_migration VALUES ('m20270101_000004_hare_vacuum_delivery', 1798922882);
INSERT INTO public.hare_migration VALUES ('m20261230_000001_hare_create_schedule', 1798922882);
INSERT INTO public.hare_migration VALUES ('m20270101_000001_hare_extend_schedule', 1798922882);

INSERT INTO public.hare_operation VALUES ('01a2d828-bcec-74e9-899a-d3669368b7c8', 'public.hare_outbox', 'replay', 'paid', 'vm:3894:e5fb374d', NULL, NULL, '2027-01-02 20:47:58.18995+00', '2027-01-02 20:48:59.216228+00', '2027-01-02 20:47:59.233674+00', NULL);
INSERT INTO public.hare_operation VALUES ('01a2d828-c111-7497-a831-5e73573273c2', 'public.hare_outbox', 'pause', 'later', 'ada', NULL, NULL, '2027-01-02 20:47:59.250024+00', NULL, '2027-01-02 20:47:59.263858+00', 'ada');
INSERT INTO public.hare_operation VALUES ('01a2d828-c12c-77d8-881c-9520eaa2ff91', 'public.hare_outbox', 'pause', 'mail.*', 'ada', 'the provider is down', NULL, '2027-01-02 20:47:59.276603+00', NULL, NULL, NULL);
INSERT INTO public.hare_operation VALUES ('01a2d828-c139-7235-aa85-43f13b17c8ee', 'public.hare_outbox', 'pause', 'sms', 'ada', NULL, NULL, '2027-01-02 20:47:59.290706+00', '2076-12-20 20:47:59.290627+00', NULL, NULL);
INSERT INTO public.hare_operation VALUES ('01a2d828-c440-75ae-b1bf-90ff23c01b27', 'public.shipping_outbox#1842097028632448984', 'pause', 'label', 'ada', 'moving', NULL, '2027-01-02 20:48:00.065422+00', NULL, NULL, NULL);
INSERT INTO public.hare_operation VALUES ('01a2d828-c478-746d-8f87-16d35203e095', 'public.shipping_outbox', 'subscription', NULL, 'ada', 'Created the subscription archive with the topics `sms`', 0, '2027-01-02 20:48:00.121158+00', NULL, '2027-01-02 20:48:00.121059+00', NULL);

INSERT INTO public.hare_outbox VALUES (6, '01a2d828-ba19-749b-91ea-0ea7a5136928', 'retried', '{"number":1,"text":"Zoë''s \"tea\" \\ 茶"}', '{}', 'retried', NULL, '2027-01-02 20:47:57.467574+00', 1, NULL, 'the receiver''s answer: 422', '2027-01-02 20:48:57.848252+00', NULL, NULL, NULL, 0, false, NULL, NULL);
INSERT INTO public.hare_outbox VALUES (1, '01a2d828-b957-76a4-8f1f-ed329cc94a09', 'library.loan.inserted', '{"model":"library.Loan","operation":"insert","pk":1,"changed":null,"before":null,"after":{"id":1,"status":"open"},"occurred_at":"2027-01-02T20:47:57.271402+00:00"}', '{}', 'library.Loan:1', NULL, '2027-01-02 20:47:57.280941+00', 0, NULL, NULL, NULL, NULL, NULL, NULL, 0, false, '2027-01-02 20:47:57.392852+00', NULL);
INSERT INTO public.hare_outbox VALUES (2, '01a2d828-b965-71c5-ab3f-3c0663e23a91', 'paid', '{"number":1,"text":"Zoë''s \"tea\" \\ 茶"}', '{}', NULL, 'invoice:1', '2027-01-02 20:47:57.289363+00', 0, NULL, NULL, NULL, NULL, NULL, NULL, 0, false, '2027-01-02 20:47:57.392852+00', NULL);
INSERT INTO public.hare_outbox VALUES (3, '01a2d828-b9ee-722e-95a3-4dbcfabddb9c', 'library.loan.updated', '{"model":"library.Loan","operation":"update","pk":1,"changed":["status"],"before":{"id":1,"status":"open"},"after":{"id":1,"status":"returned"},"occurred_at":"2027-01-02T20:47:57.422477+00:00"}', '{}', 'library.Loan:1', NULL, '2027-01-02 20:47:57.437139+00', 0, NULL, NULL, NULL, NULL, NULL, NULL, 0, false, NULL, NULL);
INSERT INTO public.hare_outbox VALUES (8, '01a2d828-ba25-7730-a533-aa2c38f8406b', 'skipped', '{"number":2,"text":"Zoë''s \"tea\" \\ 茶"}', '{}', 'skipped', NULL, '2027-01-02 20:47:57.478938+00', 0, 2, NULL, NULL, NULL, NULL, NULL, 0, false, NULL, NULL);
INSERT INTO public.hare_outbox VALUES (307, '01a2d828-bc39-72fe-b964-c56671677395', 'later', '{"number":1,"text":"Zoë''s \"tea\" \\ 茶"}', '{"hare-not-before-ms":"7258118400000"}', NULL, NULL, '2027-01-02 20:47:58.010929+00', 0, NULL, NULL, '2200-01-01 00:00:00+00', NULL, NULL, NULL, 0, false, NULL, NULL);
INSERT INTO public.hare_outbox VALUES (4, '01a2d828-ba09-73aa-8643-da96cba31836', 'blocking', '{"number":1,"text":"Zoë''s \"tea\" \\ 茶"}', '{}', 'blocking', NULL, '2027-01-02 20:47:57.451262+00', 1, 1, 'the receiver''s answer: 422', NULL, NULL, NULL, NULL, 0, false, NULL, '2027-01-02 20:47:57.556839+00');
INSERT INTO public.hare_outbox VALUES (5, '01a2d828-ba12-74df-ab5e-1385878880f4', 'skipped', '{"number":1,"text":"Zoë''s \"tea\" \\ 茶"}', '{}', 'skipped', NULL, '2027-01-02 20:47:57.460097+00', 1, 1, 'the receiver''s answer: 422', NULL, NULL, NULL, NULL, 0, true, NULL, '2027-01-02 20:47:57.556839+00');
INSERT INTO public.hare_outbox VALUES (7, '01a2d828-ba21-714b-b851-59a81590b951', 'blocking', '{"number":2,"text":"Zoë''s \"tea\" \\ 茶"}', '{}', 'blocking', NULL, '2027-01-02 20:47:57.474188+00', 0, 1, NULL, '9999-01-01 00:00:00.000001+00', NULL, NULL, NULL, 0, false, NULL, NULL);
INSERT INTO public.hare_outbox VALUES (9, '01a2d828-ba29-766b-9dc6-1ea57b3060db', 'retried', '{"number":2,"text":"Zoë''s \"tea\" \\ 茶"}', '{}', 'retried', NULL, '2027-01-02 20:47:57.485479+00', 0, NULL, NULL, '9999-01-01 00:00:00.000001+00', NULL, NULL, NULL, 0, false, NULL, NULL);
INSERT INTO public.hare_outbox VALUES (308, '01a2d828-bc3d-72bb-bf5e-04f56f56a7d0', 'paid', '{"number":2,"text":"Zoë''s \"tea\" \\ 茶"}', '{"tenant":"acme"}', NULL, 'invoice:2', '2027-01-02 20:47:58.014588+00', 0, NULL, NULL, NULL, NULL, NULL, NULL, 0, false, NULL, NULL);
INSERT INTO public.hare_outbox VALUES (309, '01a2d828-d1c7-73ff-82ce-b99bb0f6fb77', 'leased', '{"number":1,"text":"Zoë''s \"tea\" \\ 茶"}', '{"hare-outbox-transaction-id":"e131453a-c72a-82e5-827b-64a30e86f5c7"}', 'leased', NULL, '2027-01-02 20:48:03.531308+00', 0, NULL, NULL, NULL, '2027-01-02 20:48:13.647144+00', 'released', '01a2d828-d232-740f-aa5e-5fd8bb1043dc', 1, false, NULL, NULL);

INSERT INTO public.hare_rate_limit VALUES ('sms', 1798922879907724);

INSERT INTO public.hare_schedule VALUES ('holds_outbox', 'sent', 11, '01a2d828-cacd-7724-9299-3b296a2d58d5', NULL, NULL, NULL);
INSERT INTO public.hare_schedule VALUES ('holds_outbox', 'pending', 12, '01a2d828-cae1-7517-adad-224843c480c4', NULL, NULL, NULL);
INSERT INTO public.hare_schedule VALUES ('holds_outbox', 'replaced', 15, '01a2d828-cbc6-77d1-80e7-ab22fd69c886', NULL, NULL, NULL);
INSERT INTO public.hare_schedule VALUES ('holds_outbox', 'undispatched', 16, '01a2d828-cc24-76b9-ac9c-2a5f3e48810b', NULL, NULL, NULL);
INSERT INTO public.hare_schedule VALUES ('billing_outbox', 'pending', 4, '01a2d828-cc35-7294-a8ad-f14d29f233f4', NULL, NULL, NULL);
INSERT INTO public.hare_schedule VALUES ('renewals_outbox', 'reindex', 6, '01a2d828-d19d-7577-a186-48b251a5fa5d', NULL, NULL, '2096-12-15 20:48:03.474971+00');

INSERT INTO public.hare_subscription VALUES (1842097028632448982, 'shipping_outbox', 'courier', '["label"]', 962490061823, '2027-01-02 20:47:59.555302+00', '2027-01-02 20:48:00.022467+00', 'now', true, NULL, NULL, NULL);
INSERT INTO public.hare_subscription VALUES (1842097028632448983, 'shipping_outbox', 'sms', '["sms"]', 617555771089, '2027-01-02 20:47:59.555302+00', '2027-01-02 20:48:00.022467+00', 'now', true, NULL, NULL, NULL);
INSERT INTO public.hare_subscription VALUES (1842097028632448984, 'shipping_outbox', 'tracking', '["library.parcel.*","label"]', 805031959157, '2027-01-02 20:47:59.555302+00', '2027-01-02 20:48:00.022467+00', 'now', true, NULL, NULL, NULL);
INSERT INTO public.hare_subscription VALUES (1842097029219667759, 'shipping_outbox', 'archive', '["sms"]', 972201080810, '2027-01-02 20:48:00.098351+00', NULL, 'retained', false, NULL, NULL, NULL);
INSERT INTO public.hare_subscription VALUES (1842097029353665689, 'fines_outbox', 'email', '["notice","reminder"]', 569097661340, '2027-01-02 20:48:00.249308+00', NULL, 'now', true, NULL, NULL, NULL);
INSERT INTO public.hare_subscription VALUES (1842097029724363243, 'fines_outbox#names', 'mail', '[]', 1842097029353665689, '2027-01-02 20:48:00.593086+00', NULL, 'former_name', true, NULL, NULL, NULL);
INSERT INTO public.hare_subscription VALUES (1842097029746212959, 'fines_outbox#changes', '1842097029407900272', '[]', 1798922880611496, '2027-01-02 20:48:00.617237+00', NULL, 'change', true, NULL, NULL, NULL);
INSERT INTO public.hare_subscription VALUES (1842097030211143041, 'holds_outbox', 'announce', '["notice"]', 482406786966, '2027-01-02 20:48:01.104355+00', '2027-01-02 20:48:02.065278+00', 'now', true, NULL, NULL, NULL);
INSERT INTO public.hare_subscription VALUES (1842097030211143042, 'holds_outbox', 'mail', '["reminder"]', 744982482726, '2027-01-02 20:48:01.104355+00', '2027-01-02 20:48:02.065278+00', 'now', true, NULL, NULL, NULL);
INSERT INTO public.hare_subscription VALUES (1842097030211143043, 'holds_outbox', 'prepare', '["library.hold.inserted","library.hold.updated","library.hold.deleted","library.hold.snapshot"]', 104917257431, '2027-01-02 20:48:01.104355+00', '2027-01-02 20:48:02.065278+00', 'now', true, NULL, NULL, NULL);

INSERT INTO public.hold VALUES (1, 'ready');

INSERT INTO public.holds_outbox VALUES (1, '01a2d828-c889-71a8-8450-aeb2b0bcbe44', 'library.hold.inserted', '{"model":"library.Hold","operation":"insert","pk":1,"changed":null,"before":null,"after":{"id":1,"status":"placed"},"occurred_at":"2027-01-02T20:48:01.161668+00:00"}', '{"user":"ada"}', 'library.Hold:1', NULL, '2027-01-02 20:48:01.165869+00', 0, NULL, NULL, NULL, NULL, 'hare:dispatched', NULL, 0, false, '2027-01-02 20:48:01.210514+00', NULL);
INSERT INTO public.holds_outbox VALUES (2, '01a2d828-c90c-717d-887f-91ee16ca7257', 'library.hold.updated', '{"model":"library.Hold","operation":"update","pk":1,"changed":["status"],"before":{"id":1,"status":"placed"},"after":{"id":1,"status":"ready"},"occurred_at":"2027-01-02T20:48:01.292253+00:00"}', '{"user":"ada","hare-cause-id":"01a2d828-c889-71a8-8450-aeb2b0bcbe44","hare-cause-depth":1}', 'library.Hold:1', NULL, '2027-01-02 20:48:01.295694+00', 0, NULL, NULL, NULL, NULL, 'hare:dispatched', NULL, 0, false, '2027-01-02 20:48:01.325642+00', NULL);
INSERT INTO public.holds_outbox VALUES (3, '01a2d828-c910-76bd-bd38-a84eb5c40819', 'notice', '{"hold":1}', '{"user":"ada","hare-cause-id":"01a2d828-c889-71a8-8450-aeb2b0bcbe44","hare-cause-depth":1}', NULL, NULL, '2027-01-02 20:48:01.302167+00', 0, NULL, NULL, NULL, NULL, 'hare:dispatched', NULL, 0, false, '2027-01-02 20:48:01.325642+00', NULL);
INSERT INTO public.holds_outbox VALUES (4, '01a2d828-c976-7164-8aaa-6a277a7af037', 'receipt', '1', '{"hare-cause-id":"01a2d828-c910-76bd-bd38-a84eb5c40819","hare-cause-depth":2}', NULL, NULL, '2027-01-02 20:48:01.40869+00', 0, NULL, NULL, NULL, NULL, 'hare:dispatched', NULL, 0, false, '2027-01-02 20:48:01.425273+00', NULL);
INSERT INTO public.holds_outbox VALUES (5, '01a2d828-c9bd-766a-856b-fbe2c7338392', 'library.patron.inserted', '{"model":"library.Patron","operation":"insert","pk":1,"changed":null,"before":null,"after":{"id":1,"name":"Max"},"occurred_at":"2027-01-02T20:48:01.469433+00:00","hare_erased":["email"]}', '{}', 'library.Patron:1', NULL, '2027-01-02 20:48:01.475563+00', 0, NULL, NULL, NULL, NULL, 'hare:dispatched', NULL, 0, false, '2027-01-02 20:48:01.597486+00', NULL);
INSERT INTO public.holds_outbox VALUES (6, '01a2d828-c9ce-76c9-8316-a35fb828e3eb', 'library.patron.updated', '{"model":"library.Patron","operation":"update","pk":1,"changed":["name"],"before":{"id":1,"name":"Max"},"after":{"id":1,"name":"Maxine"},"occurred_at":"2027-01-02T20:48:01.486637+00:00","hare_erased":["email"]}', '{}', 'library.Patron:1', NULL, '2027-01-02 20:48:01.495201+00', 0, NULL, NULL, NULL, NULL, 'hare:dispatched', NULL, 0, false, '2027-01-02 20:48:01.597486+00', NULL);
INSERT INTO public.holds_outbox VALUES (7, '01a2d828-c9e5-74d7-870f-f60f92101d0a', 'library.patron.inserted', '{"model":"library.Patron","operation":"insert","pk":2,"changed":null,"before":null,"after":{"id":2,"name":"Max"},"occurred_at":"2027-01-02T20:48:01.509305+00:00","hare_erased":["email"]}', '{}', 'library.Patron:2', NULL, '2027-01-02 20:48:01.517758+00', 0, NULL, NULL, NULL, NULL, 'hare:dispatched', NULL, 0, false, '2027-01-02 20:48:01.597486+00', NULL);
INSERT INTO public.holds_outbox VALUES (8, '01a2d828-c9fa-761b-821b-f8aec11b6faf', 'library.patron.updated', '{"model":"library.Patron","operation":"update","pk":2,"changed":["email"],"before":{"id":2,"name":"Max"},"after":{"id":2,"name":"Max"},"occurred_at":"2027-01-02T20:48:01.530432+00:00","hare_erased":["email"]}', '{}', 'library.Patron:2', NULL, '2027-01-02 20:48:01.547866+00', 0, NULL, NULL, NULL, NULL, 'hare:dispatched', NULL, 0, false, '2027-01-02 20:48:01.597486+00', NULL);
INSERT INTO public.holds_outbox VALUES (11, '01a2d828-cacd-7724-9299-3b296a2d58d5', 'reminder', '{"text":"sent"}', '{"hare-not-before-ms":"1577836800000"}', NULL, NULL, '2027-01-02 20:48:01.751185+00', 0, NULL, NULL, '2020-01-01 00:00:00+00', NULL, 'hare:dispatched', NULL, 0, false, '2027-01-02 20:48:01.813897+00', NULL);
INSERT INTO public.holds_outbox VALUES (16, '01a2d828-cc24-76b9-ac9c-2a5f3e48810b', 'reminder', '{"text":"undispatched"}', '{"hare-not-before-ms":"4102444800000"}', NULL, NULL, '2027-01-02 20:48:02.086943+00', 0, NULL, NULL, '2100-01-01 00:00:00+00', NULL, NULL, NULL, 0, false, NULL, NULL);
INSERT INTO public.holds_outbox VALUES (9, '01a2d828-ca19-73bc-9f7e-258172ebce3c', 'library.patron.inserted', '{"model":"library.Patron","operation":"insert","pk":3,"changed":null,"before":null,"after":{"id":3,"name":"Max"},"occurred_at":"2027-01-02T20:48:01.561837+00:00","hare_erased":["email"]}', '{}', 'library.Patron:3', NULL, '2027-01-02 20:48:01.566095+00', 0, NULL, NULL, NULL, NULL, 'hare:dispatched', NULL, 0, false, '2027-01-02 20:48:01.597486+00', NULL);
INSERT INTO public.holds_outbox VALUES (10, '01a2d828-ca26-7185-965c-c36e53afe4b5', 'library.patron.deleted', '{"model":"library.Patron","operation":"delete","pk":3,"changed":null,"before":{"id":3,"name":"Max"},"after":null,"occurred_at":"2027-01-02T20:48:01.574275+00:00","hare_erased":["email"]}', '{}', 'library.Patron:3', NULL, '2027-01-02 20:48:01.579367+00', 0, NULL, NULL, NULL, NULL, 'hare:dispatched', NULL, 0, false, '2027-01-02 20:48:01.597486+00', NULL);
INSERT INTO public.holds_outbox VALUES (12, '01a2d828-cae1-7517-adad-224843c480c4', 'reminder', '{"text":"pending"}', '{"hare-not-before-ms":"4102444800000"}', NULL, NULL, '2027-01-02 20:48:01.766599+00', 0, NULL, NULL, '2100-01-01 00:00:00+00', NULL, 'hare:dispatched', NULL, 0, false, '2027-01-02 20:48:01.813897+00', NULL);
INSERT INTO public.holds_outbox VALUES (15, '01a2d828-cbc6-77d1-80e7-ab22fd69c886', 'reminder', '{"text":"replacement"}', '{"hare-not-before-ms":"4102444800000"}', NULL, NULL, '2027-01-02 20:48:02.013352+00', 0, NULL, NULL, '2100-01-01 00:00:00+00', NULL, 'hare:dispatched', NULL, 0, false, '2027-01-02 20:48:02.031011+00', NULL);

INSERT INTO public.loan VALUES (1, 'returned');

INSERT INTO public.parcel VALUES (1, 'sent');

INSERT INTO public.patron VALUES (1, 'Maxine', 'max@example.com');
INSERT INTO public.patron VALUES (2, 'Max', 'other@example.com');

INSERT INTO public.reader VALUES (1, 'Zoë');

INSERT INTO public.renewal VALUES (1, 14);
INSERT INTO public.renewal VALUES (2, 14);
INSERT INTO public.renewal VALUES (3, 14);

INSERT INTO public.renewals_outbox VALUES (1, '01a2d828-d14f-7085-8be4-125797ae82fa', 'library.renewal.inserted', '{"model":"library.Renewal","operation":"insert","pk":1,"changed":null,"before":null,"after":{"id":1,"days":14},"occurred_at":"2027-01-02T20:48:03.407489+00:00"}', '{"hare-outbox-transaction-id":"6b507610-b935-800f-87b7-088d4f5cae80"}', 'library.Renewal:1', NULL, '2027-01-02 20:48:03.414117+00', 0, NULL, NULL, NULL, NULL, NULL, NULL, 0, false, NULL, NULL);
INSERT INTO public.renewals_outbox VALUES (2, '01a2d828-d161-71cb-9294-e19313f4c65d', 'library.renewal.inserted', '{"model":"library.Renewal","operation":"insert","pk":2,"changed":null,"before":null,"after":{"id":2,"days":14},"occurred_at":"2027-01-02T20:48:03.415899+00:00"}', '{"hare-outbox-transaction-id":"6b507610-b935-800f-87b7-088d4f5cae80"}', 'library.Renewal:2', NULL, '2027-01-02 20:48:03.426179+00', 0, NULL, NULL, NULL, NULL, NULL, NULL, 0, false, NULL, NULL);
INSERT INTO public.renewals_outbox VALUES (3, '01a2d828-d162-70c0-a533-da28e22a221e', 'receipt', '2', '{"hare-outbox-transaction-id":"6b507610-b935-800f-87b7-088d4f5cae80"}', NULL, NULL, '2027-01-02 20:48:03.437065+00', 0, NULL, NULL, NULL, NULL, NULL, NULL, 0, false, NULL, NULL);
INSERT INTO public.renewals_outbox VALUES (4, '01a2d828-d176-740d-8f65-66e863097720', 'library.renewal.inserted', '{"model":"library.Renewal","operation":"insert","pk":3,"changed":null,"before":null,"after":{"id":3,"days":14},"occurred_at":"2027-01-02T20:48:03.446368+00:00"}', '{"hare-outbox-transaction-id":"fd73d3b9-0d05-84ec-8003-930856c1238e"}', 'library.Renewal:3', NULL, '2027-01-02 20:48:03.455649+00', 0, NULL, NULL, NULL, NULL, NULL, NULL, 0, false, NULL, NULL);
INSERT INTO public.renewals_outbox VALUES (6, '01a2d828-d19d-7577-a186-48b251a5fa5d', 'reindex', '2', '{"hare-not-before-ms":"3375722883497","hare-outbox-transaction-id":"17515bbf-c8cf-8f9e-8144-07a3df5e6964"}', 'reindex', NULL, '2027-01-02 20:48:03.514863+00', 0, NULL, NULL, '2076-12-20 20:48:03.497778+00', NULL, NULL, NULL, 0, false, NULL, NULL);

INSERT INTO public.seaql_migrations VALUES ('tables', 1798922877);
INSERT INTO public.seaql_migrations VALUES ('shipping', 1798922879);
INSERT INTO public.seaql_migrations VALUES ('fines', 1798922880);
INSERT INTO public.seaql_migrations VALUES ('holds', 1798922881);
INSERT INTO public.seaql_migrations VALUES ('renewals', 1798922883);

INSERT INTO public.shipping_outbox VALUES (2, '01a2d828-c2f3-7144-808a-506813da682c', 'library.parcel.updated', '{"model":"library.Parcel","operation":"update","pk":1,"changed":["status"],"before":{"id":1,"status":"packed"},"after":{"id":1,"status":"sent"},"occurred_at":"2027-01-02T20:47:59.731567+00:00"}', '{}', 'library.Parcel:1', NULL, '2027-01-02 20:47:59.742013+00', 0, NULL, NULL, NULL, NULL, 'hare:dispatched', NULL, 0, false, '2027-01-02 20:47:59.78668+00', NULL);
INSERT INTO public.shipping_outbox VALUES (3, '01a2d828-c301-7762-987d-fb1a9f384ad4', 'label', '1', '{}', 'a', NULL, '2027-01-02 20:47:59.749865+00', 0, 1, NULL, NULL, NULL, 'hare:dispatched', NULL, 0, false, '2027-01-02 20:47:59.78668+00', NULL);
INSERT INTO public.shipping_outbox VALUES (4, '01a2d828-c309-71e8-aa8d-50488be98da9', 'label', '2', '{}', 'a', NULL, '2027-01-02 20:47:59.75648+00', 0, NULL, NULL, NULL, NULL, 'hare:dispatched', NULL, 0, false, '2027-01-02 20:47:59.78668+00', NULL);
INSERT INTO public.shipping_outbox VALUES (5, '01a2d828-c315-7062-ac3f-8981e7c65fd8', 'label', '3', '{}', 'b', NULL, '2027-01-02 20:47:59.766345+00', 0, NULL, NULL, NULL, NULL, 'hare:dispatched', NULL, 0, false, '2027-01-02 20:47:59.78668+00', NULL);
INSERT INTO public.shipping_outbox VALUES (6, '01a2d828-c317-70f3-a28e-41855ec5848f', 'sms', '1', '{}', 'c', NULL, '2027-01-02 20:47:59.77442+00', 0, NULL, NULL, NULL, NULL, 'hare:dispatched', NULL, 0, false, '2027-01-02 20:47:59.78668+00', NULL);
INSERT INTO public.shipping_outbox VALUES (7, '01a2d828-c321-732b-81cc-f9dd9f88ce25', 'sms', '2', '{}', 'c', NULL, '2027-01-02 20:47:59.780404+00', 0, NULL, NULL, NULL, NULL, 'hare:dispatched', NULL, 0, false, '2027-01-02 20:47:59.78668+00', NULL);
INSERT INTO public.shipping_outbox VALUES (8, '01a2d828-c47e-7606-9a00-5f32e5124f18', 'label', '4', '{}', 'd', NULL, '2027-01-02 20:48:00.129238+00', 0, NULL, NULL, NULL, NULL, NULL, NULL, 0, false, NULL, NULL);

SELECT pg_catalog.setval('public.billing_outbox_sequence_seq', 4, true);

SELECT pg_catalog.setval('public.fines_outbox_sequence_seq', 5, true);

SELECT pg_catalog.setval('public.hare_history_sequence_seq', 14, true);

SELECT pg_catalog.setval('public.hare_outbox_sequence_seq', 309, true);

SELECT pg_catalog.setval('public.hare_subscription_id_seq', 1, false);

SELECT pg_catalog.setval('public.holds_outbox_sequence_seq', 16, true);

SELECT pg_catalog.setval('public.loan_id_seq', 1, true);

SELECT pg_catalog.setval('public.renewals_outbox_sequence_seq', 6, true);

SELECT pg_catalog.setval('public.shipping_outbox_sequence_seq', 8, true);

ALTER TABLE ONLY public.billing_outbox
    ADD CONSTRAINT billing_outbox_pkey PRIMARY KEY (sequence);

ALTER TABLE ONLY public.fine
    ADD CONSTRAINT fine_pkey PRIMARY KEY (id);

ALTER TABLE ONLY public.fines_outbox
    ADD CONSTRAINT fines_outbox_pkey PRIMARY KEY (sequence);

ALTER TABLE ONLY public.hare_attempt
    ADD CONSTRAINT hare_attempt_pkey PRIMARY KEY (id);

ALTER TABLE ONLY public.hare_delivery
    ADD CONSTRAINT hare_delivery_pkey PRIMARY KEY (sequence, subscription_id);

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

ALTER TABLE ONLY public.loan
    ADD CONSTRAINT loan_pkey PRIMARY KEY (id);

ALTER TABLE ONLY public.parcel
    ADD CONSTRAINT parcel_pkey PRIMARY KEY (id);

ALTER TABLE ONLY public.patron
    ADD CONSTRAINT patron_pkey PRIMARY KEY (id);

ALTER TABLE ONLY public.reader
    ADD CONSTRAINT reader_pkey PRIMARY KEY (id);

ALTER TABLE ONLY public.renewal
    ADD CONSTRAINT renewal_pkey PRIMARY KEY (id);

ALTER TABLE ONLY public.renewals_outbox
    ADD CONSTRAINT renewals_outbox_pkey PRIMARY KEY (sequence);

ALTER TABLE ONLY public.seaql_migrations
    ADD CONSTRAINT seaql_migrations_pkey PRIMARY KEY (version);

ALTER TABLE ONLY public.shipping_outbox
    ADD CONSTRAINT shipping_outbox_pkey PRIMARY KEY (sequence);

CREATE INDEX billing_outbox_dead ON public.billing_outbox USING btree (dead_lettered_at) WHERE (dead_lettered_at IS NOT NULL);

CREATE UNIQUE INDEX billing_outbox_id ON public.billing_outbox USING btree (id);

CREATE UNIQUE INDEX billing_outbox_idempotency_key ON public.billing_outbox USING btree (tenant, idempotency_key);

CREATE INDEX billing_outbox_lane ON public.billing_outbox USING btree (ordering_key, sequence) WHERE (published_at IS NULL);

CREATE INDEX billing_outbox_pending ON public.billing_outbox USING btree (next_attempt_at, sequence) WHERE ((published_at IS NULL) AND (dead_lettered_at IS NULL));

CREATE INDEX billing_outbox_published ON public.billing_outbox USING btree (published_at) WHERE (published_at IS NOT NULL);

CREATE INDEX billing_outbox_topic ON public.billing_outbox USING btree (topic, sequence);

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

CREATE INDEX hare_outbox_previous ON public.hare_outbox USING btree (ordering_key, topic, sequence);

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

