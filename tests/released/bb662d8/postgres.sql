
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
    pending_copy text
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
);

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

INSERT INTO public.billing_outbox VALUES (2, '01a2e179-0541-749c-8b5b-a16dfd913590', 'invoice', '1', '{}', 'Acme', '1', '2027-01-04 16:12:14.530194+00', 0, NULL, NULL, NULL, NULL, NULL, NULL, 0, false, NULL, NULL, 'Acme', 'yes');
INSERT INTO public.billing_outbox VALUES (1, '01a2e179-053f-75d5-aba9-a829abdb72c0', 'invoice', '1', '{}', 'acme', '1', '2027-01-04 16:12:14.528163+00', 0, NULL, NULL, NULL, NULL, NULL, NULL, 0, false, '2027-01-04 16:12:14.545086+00', NULL, 'acme', NULL);
INSERT INTO public.billing_outbox VALUES (3, '01a2e179-0552-7556-8d1d-1ee3abf5c480', 'invoice', '2', '{}', 'acme', '2', '2027-01-04 16:12:14.54749+00', 0, NULL, NULL, NULL, NULL, NULL, NULL, 0, false, NULL, NULL, 'acme', NULL);
INSERT INTO public.billing_outbox VALUES (4, '01a2e179-0bca-76ff-97fd-f52b86f894fd', 'overdue', '1', '{"hare-not-before-ms":"4102444800000"}', NULL, NULL, '2027-01-04 16:12:16.203954+00', 0, NULL, NULL, '2100-01-01 00:00:00+00', NULL, NULL, NULL, 0, false, NULL, NULL, 'acme', NULL);

INSERT INTO public.fine VALUES (1, 50);

INSERT INTO public.fines_outbox VALUES (1, '01a2e179-0a9f-72f6-9c05-0e31f557145c', 'notice', '1', '{}', 'a', NULL, '2027-01-04 16:12:15.904383+00', 0, NULL, NULL, NULL, NULL, 'hare:dispatched', NULL, 0, true, '2027-01-04 16:12:15.911721+00', NULL);
INSERT INTO public.fines_outbox VALUES (3, '01a2e179-0ac6-724a-84ed-daa0d0829ed6', 'receipt', '3', '{}', 'b', NULL, '2027-01-04 16:12:15.942957+00', 0, NULL, NULL, NULL, NULL, 'hare:dispatched', NULL, 0, false, '2027-01-04 16:12:15.944837+00', NULL);
INSERT INTO public.fines_outbox VALUES (4, '01a2e179-0ac7-7355-a15d-0ebf1fd488bf', 'reminder', '4', '{"hare-not-before-ms":"4102444800000"}', 'c', NULL, '2027-01-04 16:12:15.943977+00', 0, NULL, NULL, '2100-01-01 00:00:00+00', NULL, 'hare:dispatched', NULL, 0, false, '2027-01-04 16:12:15.944837+00', NULL);
INSERT INTO public.fines_outbox VALUES (5, '01a2e179-0b00-76c9-8fe2-2cea17dd4ad9', 'library.fine.inserted', '{"model":"library.Fine","operation":"insert","pk":1,"changed":null,"before":null,"after":{"id":1,"cents":50},"occurred_at":"2027-01-04T16:12:16.000696+00:00"}', '{"hare-outbox-origin":"trigger"}', 'library.Fine:1', NULL, '2027-01-04 16:12:16.00239+00', 0, NULL, NULL, NULL, NULL, NULL, NULL, 0, false, NULL, NULL);

INSERT INTO public.hare_attempt VALUES ('01a2e179-04fe-7046-9b41-20f54fe05f18', '01a2e179-04e5-7254-a67c-719c3585177f', 1, '2027-01-04 16:12:14.462604+00', 'vm:10641:f56818a7', 'the receiver''s answer: 422');
INSERT INTO public.hare_attempt VALUES ('01a2e179-04fe-7046-9b41-20f6c89cf28d', '01a2e179-04e6-77c8-9652-fa5250ca0274', 1, '2027-01-04 16:12:14.462604+00', 'vm:10641:f56818a7', 'the receiver''s answer: 422');
INSERT INTO public.hare_attempt VALUES ('01a2e179-053a-700f-bca9-a3111b81030a', '01a2e179-04e7-71c3-b946-6f4cb584d8cd', 1, '2027-01-04 16:12:14.523231+00', 'vm:10641:0f3da86e', 'the receiver''s answer: 422');
INSERT INTO public.hare_attempt VALUES ('01a2e179-0a29-732e-ac0c-520453edc8a3', '01a2e179-09f7-7339-9af4-711b15166088', 1, '2027-01-04 16:12:15.785917+00', 'hare:subscription:1842257034924865386:vm:10641:ca3a0159', 'no such address');
INSERT INTO public.hare_attempt VALUES ('01a2e179-0a29-732e-ac0c-52053f7fc824', '01a2e179-09fa-771b-93f8-74d7cac2b17a', 1, '2027-01-04 16:12:15.785917+00', 'hare:subscription:1842257034924865386:vm:10641:ca3a0159', 'no such address');
INSERT INTO public.hare_attempt VALUES ('01a2e179-0c95-7577-811a-78824192bc05', '01a2e179-0c7d-75cc-98d4-f33d9f58f24f', 1, '2027-01-04 16:12:16.405958+00', 'hare:subscription:1842257035642673908:vm:10641:a60fd658', 'out of paper');
INSERT INTO public.hare_attempt VALUES ('01a2e179-0cf4-72f7-8ab1-cb2d7a94abae', '01a2e179-0cd6-70c8-bcf6-ddd8579a9fa0', 1, '2027-01-04 16:12:16.501152+00', 'hare:subscription:1842257035731931163:vm:10641:acb5a767', 'the mailbox is full');

INSERT INTO public.hare_delivery VALUES (1, 1842257035151773598, '01a2e179-0a9f-72f6-9c05-0e31f557145c', 'notice', 'a', '2027-01-04 16:12:15.904383+00', 0, NULL, NULL, NULL, NULL, NULL, NULL, 0, false, '2027-01-04 16:12:15.928811+00', NULL);
INSERT INTO public.hare_delivery VALUES (4, 1842257035131358366, '01a2e179-0ac7-7355-a15d-0ebf1fd488bf', 'reminder', 'c', '2027-01-04 16:12:15.943977+00', 0, NULL, NULL, '2100-01-01 00:00:00+00', NULL, NULL, NULL, 0, false, NULL, NULL);
INSERT INTO public.hare_delivery VALUES (3, 1842257035151773598, '01a2e179-0ac6-724a-84ed-daa0d0829ed6', 'receipt', 'b', '2027-01-04 16:12:15.942957+00', 0, NULL, NULL, NULL, NULL, NULL, NULL, 0, false, '2027-01-04 16:12:15.957775+00', NULL);
INSERT INTO public.hare_delivery VALUES (2, 1842257034924865388, '01a2e179-09f5-742e-81bb-0ece1de55c05', 'library.parcel.updated', 'library.Parcel:1', '2027-01-04 16:12:15.73543+00', 0, NULL, NULL, NULL, NULL, NULL, NULL, 0, false, '2027-01-04 16:12:15.772888+00', NULL);
INSERT INTO public.hare_delivery VALUES (3, 1842257034924865388, '01a2e179-09f7-7339-9af4-711b15166088', 'label', 'a', '2027-01-04 16:12:15.736613+00', 0, 1, NULL, NULL, NULL, NULL, NULL, 0, false, '2027-01-04 16:12:15.772888+00', NULL);
INSERT INTO public.hare_delivery VALUES (4, 1842257034924865388, '01a2e179-09f9-7389-9e43-ca2b09061db5', 'label', 'a', '2027-01-04 16:12:15.73797+00', 0, NULL, NULL, NULL, NULL, NULL, NULL, 0, false, '2027-01-04 16:12:15.772888+00', NULL);
INSERT INTO public.hare_delivery VALUES (5, 1842257034924865388, '01a2e179-09fa-771b-93f8-74d7cac2b17a', 'label', 'b', '2027-01-04 16:12:15.738934+00', 0, NULL, NULL, NULL, NULL, NULL, NULL, 0, false, '2027-01-04 16:12:15.772888+00', NULL);
INSERT INTO public.hare_delivery VALUES (4, 1842257034924865386, '01a2e179-09f9-7389-9e43-ca2b09061db5', 'label', 'a', '2027-01-04 16:12:15.73797+00', 0, NULL, NULL, NULL, NULL, NULL, NULL, 0, false, NULL, NULL);
INSERT INTO public.hare_delivery VALUES (3, 1842257034924865386, '01a2e179-09f7-7339-9af4-711b15166088', 'label', 'a', '2027-01-04 16:12:15.736613+00', 1, 1, 'no such address', NULL, NULL, NULL, NULL, 0, false, NULL, '2027-01-04 16:12:15.782689+00');
INSERT INTO public.hare_delivery VALUES (6, 1842257034924865387, '01a2e179-09fb-715d-a7b7-eb630d88a7bf', 'sms', 'c', '2027-01-04 16:12:15.739711+00', 0, NULL, NULL, NULL, NULL, NULL, NULL, 0, false, '2027-01-04 16:12:15.782635+00', NULL);
INSERT INTO public.hare_delivery VALUES (5, 1842257034924865386, '01a2e179-09fa-771b-93f8-74d7cac2b17a', 'label', 'b', '2027-01-04 16:12:15.738934+00', 1, NULL, 'no such address', '2027-01-04 16:13:20.80112+00', NULL, NULL, NULL, 0, false, NULL, NULL);
INSERT INTO public.hare_delivery VALUES (7, 1842257034924865387, '01a2e179-09fc-720d-a96c-8832ce331f82', 'sms', 'c', '2027-01-04 16:12:15.740499+00', 0, NULL, NULL, NULL, NULL, NULL, NULL, 0, false, NULL, NULL);
INSERT INTO public.hare_delivery VALUES (1, 1842257035131358366, '01a2e179-0a9f-72f6-9c05-0e31f557145c', 'notice', 'a', '2027-01-04 16:12:15.904383+00', 0, NULL, NULL, NULL, NULL, NULL, NULL, 0, false, NULL, NULL);
INSERT INTO public.hare_delivery VALUES (2, 1842257035314329538, '01a2e179-0b5d-70b8-9e88-c7177470aefa', 'library.hold.updated', 'library.Hold:1', '2027-01-04 16:12:16.095435+00', 0, NULL, NULL, NULL, NULL, NULL, NULL, 0, false, '2027-01-04 16:12:16.114722+00', NULL);
INSERT INTO public.hare_delivery VALUES (3, 1842257035314329536, '01a2e179-0b5f-72a0-a36c-e312b273df43', 'notice', NULL, '2027-01-04 16:12:16.096517+00', 0, NULL, NULL, NULL, NULL, NULL, NULL, 0, false, '2027-01-04 16:12:16.117086+00', NULL);
INSERT INTO public.hare_delivery VALUES (1, 1842257035314329538, '01a2e179-0b42-772e-9b03-6089cb027429', 'library.hold.inserted', 'library.Hold:1', '2027-01-04 16:12:16.068117+00', 0, NULL, NULL, NULL, NULL, NULL, NULL, 0, false, '2027-01-04 16:12:16.097892+00', NULL);
INSERT INTO public.hare_delivery VALUES (12, 1842257035314329537, '01a2e179-0ba0-709f-ac65-f4ced641de0e', 'reminder', NULL, '2027-01-04 16:12:16.162581+00', 0, NULL, NULL, '2100-01-01 00:00:00+00', NULL, NULL, NULL, 0, false, NULL, NULL);
INSERT INTO public.hare_delivery VALUES (11, 1842257035314329537, '01a2e179-0b9e-7662-aa39-0c6512e1196b', 'reminder', NULL, '2027-01-04 16:12:16.159936+00', 0, NULL, NULL, '2020-01-01 00:00:00+00', NULL, NULL, NULL, 0, false, '2027-01-04 16:12:16.182475+00', NULL);
INSERT INTO public.hare_delivery VALUES (15, 1842257035314329537, '01a2e179-0bbe-739e-add1-a797178dd159', 'reminder', NULL, '2027-01-04 16:12:16.193951+00', 0, NULL, NULL, '2100-01-01 00:00:00+00', NULL, NULL, NULL, 0, false, NULL, NULL);
INSERT INTO public.hare_delivery VALUES (1, 1842257035642673908, '01a2e179-0c7d-75cc-98d4-f33d9f58f24f', 'letter', NULL, '2027-01-04 16:12:16.382524+00', 1, 1, 'out of paper', NULL, NULL, NULL, NULL, 0, false, NULL, '2027-01-04 16:12:16.40294+00');
INSERT INTO public.hare_delivery VALUES (2, 1842257035626687512, '01a2e179-0c92-7790-87d0-01aac74b5080', 'hare.failed.print', NULL, '2027-01-04 16:12:16.404008+00', 0, NULL, NULL, NULL, NULL, NULL, NULL, 0, false, NULL, NULL);
INSERT INTO public.hare_delivery VALUES (3, 1842257035731931163, '01a2e179-0cd6-70c8-bcf6-ddd8579a9fa0', 'reminder', NULL, '2027-01-04 16:12:16.472328+00', 1, NULL, 'the mailbox is full', '2027-01-04 17:14:39.337631+00', NULL, NULL, NULL, 0, false, NULL, NULL);
INSERT INTO public.hare_delivery VALUES (4, 1842257035731931163, '01a2e179-0ced-73cd-bd7a-c79d9ff3d330', 'reminder', NULL, '2027-01-04 16:12:16.497229+00', 0, NULL, NULL, '2020-01-01 00:00:00+00', NULL, NULL, NULL, 0, false, '2027-01-04 16:12:16.51678+00', NULL);
INSERT INTO public.hare_delivery VALUES (5, 1842257035731931163, '01a2e179-0cff-74c5-b29d-fd0974c93bbd', 'reminder', NULL, '2027-01-04 16:12:16.515167+00', 0, NULL, NULL, '2100-01-01 00:00:00+00', NULL, NULL, NULL, 0, false, NULL, NULL);

INSERT INTO public.hare_history VALUES (1, '01a2e179-055f-75a2-b5ad-5a4c28c1aa98', 'library.reader.snapshot', '{"model":"library.Reader","operation":"snapshot","pk":1,"changed":null,"before":null,"after":{"id":1,"name":"Zoe"},"occurred_at":"2027-01-04T16:12:14.559945+00:00"}', '{}', 'library.Reader:1', NULL, '2027-01-04 16:12:14.560469+00', 0, NULL, NULL, NULL, NULL, NULL, NULL, 0, false, NULL, NULL);
INSERT INTO public.hare_history VALUES (2, '01a2e179-0563-7016-9a00-6cefb4a5fe79', 'library.reader.updated', '{"model":"library.Reader","operation":"update","pk":1,"changed":["name"],"before":{"id":1,"name":"Zoe"},"after":{"id":1,"name":"Zoë"},"occurred_at":"2027-01-04T16:12:14.563138+00:00"}', '{"user":"ada"}', 'library.Reader:1', NULL, '2027-01-04 16:12:14.564748+00', 0, NULL, NULL, NULL, NULL, NULL, NULL, 0, false, NULL, NULL);
INSERT INTO public.hare_history VALUES (3, '01a2e179-0565-7774-9913-565cddac4225', 'library.reader.inserted', '{"model":"library.Reader","operation":"insert","pk":2,"changed":null,"before":null,"after":{"id":2,"name":"Max"},"occurred_at":"2027-01-04T16:12:14.565390+00:00"}', '{}', 'library.Reader:2', NULL, '2027-01-04 16:12:14.566318+00', 0, NULL, NULL, NULL, NULL, NULL, NULL, 0, false, NULL, NULL);
INSERT INTO public.hare_history VALUES (4, '01a2e179-0567-7704-8a0b-fcb7a3672279', 'library.reader.deleted', '{"model":"library.Reader","operation":"delete","pk":2,"changed":null,"before":{"id":2,"name":"Max"},"after":null,"occurred_at":"2027-01-04T16:12:14.567096+00:00"}', '{}', 'library.Reader:2', NULL, '2027-01-04 16:12:14.568188+00', 0, NULL, NULL, NULL, NULL, NULL, NULL, 0, false, NULL, NULL);
INSERT INTO public.hare_history VALUES (5, '01a2e179-0568-7526-9cf9-e1227884eba0', 'library.reader.inserted', '{"changed":null,"model":"library.Reader","occurred_at":"2027-01-04T16:12:14.568602+00:00","operation":"insert","pk":3}', '{}', 'library.Reader:3', NULL, '2027-01-04 16:12:14.569112+00', 0, NULL, NULL, NULL, NULL, NULL, NULL, 0, false, NULL, NULL);
INSERT INTO public.hare_history VALUES (6, '01a2e179-0569-7590-9827-7481fcd89b55', 'library.reader.deleted', '{"changed":null,"model":"library.Reader","occurred_at":"2027-01-04T16:12:14.569599+00:00","operation":"delete","pk":3}', '{}', 'library.Reader:3', NULL, '2027-01-04 16:12:14.570299+00', 0, NULL, NULL, NULL, NULL, NULL, NULL, 0, false, NULL, NULL);
INSERT INTO public.hare_history VALUES (7, '01a2e179-0b42-772e-9b03-6089cb027429', 'library.hold.inserted', '{"model":"library.Hold","operation":"insert","pk":1,"changed":null,"before":null,"after":{"id":1,"status":"placed"},"occurred_at":"2027-01-04T16:12:16.066959+00:00"}', '{"user":"ada"}', 'library.Hold:1', NULL, '2027-01-04 16:12:16.068496+00', 0, NULL, NULL, NULL, NULL, NULL, NULL, 0, false, NULL, NULL);
INSERT INTO public.hare_history VALUES (8, '01a2e179-0b5d-70b8-9e88-c7177470aefa', 'library.hold.updated', '{"model":"library.Hold","operation":"update","pk":1,"changed":["status"],"before":{"id":1,"status":"placed"},"after":{"id":1,"status":"ready"},"occurred_at":"2027-01-04T16:12:16.093869+00:00"}', '{"user":"ada","hare-cause-id":"01a2e179-0b42-772e-9b03-6089cb027429","hare-cause-depth":1}', 'library.Hold:1', NULL, '2027-01-04 16:12:16.09548+00', 0, NULL, NULL, NULL, NULL, NULL, NULL, 0, false, NULL, NULL);
INSERT INTO public.hare_history VALUES (9, '01a2e179-0b7b-7262-838b-b7254c3509d7', 'library.patron.inserted', '{"model":"library.Patron","operation":"insert","pk":1,"changed":null,"before":null,"after":{"id":1,"name":"Max"},"occurred_at":"2027-01-04T16:12:16.123826+00:00","hare_erased":["email"]}', '{}', 'library.Patron:1', NULL, '2027-01-04 16:12:16.124899+00', 0, NULL, NULL, NULL, NULL, NULL, NULL, 0, false, NULL, NULL);
INSERT INTO public.hare_history VALUES (10, '01a2e179-0b7d-7296-99b7-15daea099db9', 'library.patron.updated', '{"model":"library.Patron","operation":"update","pk":1,"changed":["name"],"before":{"id":1,"name":"Max"},"after":{"id":1,"name":"Maxine"},"occurred_at":"2027-01-04T16:12:16.125823+00:00","hare_erased":["email"]}', '{}', 'library.Patron:1', NULL, '2027-01-04 16:12:16.127237+00', 0, NULL, NULL, NULL, NULL, NULL, NULL, 0, false, NULL, NULL);
INSERT INTO public.hare_history VALUES (11, '01a2e179-0b7f-7659-8e4e-81ce5227ff5e', 'library.patron.inserted', '{"model":"library.Patron","operation":"insert","pk":2,"changed":null,"before":null,"after":{"id":2,"name":"Max"},"occurred_at":"2027-01-04T16:12:16.127708+00:00","hare_erased":["email"]}', '{}', 'library.Patron:2', NULL, '2027-01-04 16:12:16.128586+00', 0, NULL, NULL, NULL, NULL, NULL, NULL, 0, false, NULL, NULL);
INSERT INTO public.hare_history VALUES (12, '01a2e179-0b81-745b-87a5-4e435ac36923', 'library.patron.updated', '{"model":"library.Patron","operation":"update","pk":2,"changed":["email"],"before":{"id":2,"name":"Max"},"after":{"id":2,"name":"Max"},"occurred_at":"2027-01-04T16:12:16.129455+00:00","hare_erased":["email"]}', '{}', 'library.Patron:2', NULL, '2027-01-04 16:12:16.131331+00', 0, NULL, NULL, NULL, NULL, NULL, NULL, 0, false, NULL, NULL);
INSERT INTO public.hare_history VALUES (13, '01a2e179-0b83-7595-8ccb-3110140cd381', 'library.patron.inserted', '{"model":"library.Patron","operation":"insert","pk":3,"changed":null,"before":null,"after":{"id":3,"name":"Max"},"occurred_at":"2027-01-04T16:12:16.131808+00:00","hare_erased":["email"]}', '{}', 'library.Patron:3', NULL, '2027-01-04 16:12:16.132425+00', 0, NULL, NULL, NULL, NULL, NULL, NULL, 0, false, NULL, NULL);
INSERT INTO public.hare_history VALUES (14, '01a2e179-0b85-737f-8c0c-81b5b0059a0e', 'library.patron.deleted', '{"model":"library.Patron","operation":"delete","pk":3,"changed":null,"before":{"id":3,"name":"Max"},"after":null,"occurred_at":"2027-01-04T16:12:16.133085+00:00","hare_erased":["email"]}', '{}', 'library.Patron:3', NULL, '2027-01-04 16:12:16.134315+00', 0, NULL, NULL, NULL, NULL, NULL, NULL, 0, false, NULL, NULL);

INSERT INTO public.hare_horizon VALUES ('shipping_outbox', 'library.parcel.inserted', '2027-01-04 16:12:15.688716+00');
INSERT INTO public.hare_horizon VALUES ('fines_outbox', 'receipt', '2027-01-04 16:12:15.905848+00');

INSERT INTO public.hare_inbox VALUES ('billing', '0190163d-8694-739b-aea5-966c26f8ad91', '2027-01-04 16:12:14.548972+00');
INSERT INTO public.hare_inbox VALUES ('mail', '0190163d-8694-739b-aea5-966c26f8ad91', '2027-01-04 16:12:14.55073+00');
INSERT INTO public.hare_inbox VALUES ('prepare', '01a2e179-0b42-772e-9b03-6089cb027429', '2027-01-04 16:12:16.093272+00');

INSERT INTO public.hare_migration VALUES ('m20261201_000001_hare_create_outbox', 1799079136);
INSERT INTO public.hare_migration VALUES ('m20261221_000001_hare_leave_room', 1799079136);
INSERT INTO public.hare_migration VALUES ('m20261222_000002_hare_create_operation', 1799079136);
INSERT INTO public.hare_migration VALUES ('m20261222_000004_hare_create_attempt', 1799079136);
INSERT INTO public.hare_migration VALUES ('m20261222_000005_hare_drop_topic_index', 1799079136);
INSERT INTO public.hare_migration VALUES ('m20261226_000001_hare_create_horizon', 1799079136);
INSERT INTO public.hare_migration VALUES ('m20270101_000003_hare_vacuum_outbox', 1799079136);
INSERT INTO public.hare_migration VALUES ('m20261201_000002_hare_create_inbox', 1799079136);
INSERT INTO public.hare_migration VALUES ('m20261222_000001_hare_index_previous', 1799079136);
INSERT INTO public.hare_migration VALUES ('m20261222_000003_hare_create_history', 1799079136);
INSERT INTO public.hare_migration VALUES ('m20261226_000002_hare_create_history_horizon', 1799079136);
INSERT INTO public.hare_migration VALUES ('m20270101_000002_hare_drop_history_lane', 1799079136);
INSERT INTO public.hare_migration VALUES ('m20261227_000001_hare_create_rate_limit', 1799079136);
INSERT INTO public.hare_migration VALUES ('m20261227_000002_hare_create_subscription', 1799079136);
INSERT INTO public.hare_migration VALUES ('m20270101_000004_hare_vacuum_delivery', 1799079136);
INSERT INTO public.hare_migration VALUES ('m20270103_000002_hare_add_pending_copy', 1799079136);
INSERT INTO public.hare_migration VALUES ('m20261230_000001_hare_create_schedule', 1799079136);
INSERT INTO public.hare_migration VALUES ('m20270101_000001_hare_extend_schedule', 1799079136);
INSERT INTO public.hare_migration VALUES ('m20270103_000001_hare_add_earlier_causes', 1799079136);

INSERT INTO public.hare_operation VALUES ('01a2e179-057b-74dc-af82-38abe19a6828', 'public.hare_outbox', 'replay', 'paid', 'vm:10641:8ce8c124', NULL, NULL, '2027-01-04 16:12:14.588419+00', '2027-01-04 16:13:15.599728+00', '2027-01-04 16:12:15.600846+00', NULL);
INSERT INTO public.hare_operation VALUES ('01a2e179-0974-766a-9df7-b38e56337c83', 'public.hare_outbox', 'pause', 'later', 'ada', NULL, NULL, '2027-01-04 16:12:15.604538+00', NULL, '2027-01-04 16:12:15.608671+00', 'ada');
INSERT INTO public.hare_operation VALUES ('01a2e179-097c-75ce-b2bb-6ec559924a25', 'public.hare_outbox', 'pause', 'mail.*', 'ada', 'the provider is down', NULL, '2027-01-04 16:12:15.612824+00', NULL, NULL, NULL);
INSERT INTO public.hare_operation VALUES ('01a2e179-0980-7137-914d-3d3991b2da3c', 'public.hare_outbox', 'pause', 'sms', 'ada', NULL, NULL, '2027-01-04 16:12:15.616634+00', '2076-12-22 16:12:15.616589+00', NULL, NULL);
INSERT INTO public.hare_operation VALUES ('01a2e179-0a4c-7077-9d23-4293fea2f448', 'public.shipping_outbox#1842257034924865388', 'pause', 'label', 'ada', 'moving', NULL, '2027-01-04 16:12:15.821487+00', NULL, NULL, NULL);
INSERT INTO public.hare_operation VALUES ('01a2e179-0a5b-770b-9913-7a866bf6d3ab', 'public.shipping_outbox', 'subscription', NULL, 'ada', 'Created the subscription archive with the topics `sms`', 0, '2027-01-04 16:12:15.836401+00', NULL, '2027-01-04 16:12:15.836352+00', NULL);

INSERT INTO public.hare_outbox VALUES (6, '01a2e179-04e7-71c3-b946-6f4cb584d8cd', 'retried', '{"number":1,"text":"Zoë''s \"tea\" \\ 茶"}', '{}', 'retried', NULL, '2027-01-04 16:12:14.440084+00', 1, NULL, 'the receiver''s answer: 422', '2027-01-04 16:13:14.521323+00', NULL, NULL, NULL, 0, false, NULL, NULL);
INSERT INTO public.hare_outbox VALUES (1, '01a2e179-04c1-7125-9120-8aace8f87624', 'library.loan.inserted', '{"model":"library.Loan","operation":"insert","pk":1,"changed":null,"before":null,"after":{"id":1,"status":"open"},"occurred_at":"2027-01-04T16:12:14.400979+00:00"}', '{}', 'library.Loan:1', NULL, '2027-01-04 16:12:14.402431+00', 0, NULL, NULL, NULL, NULL, NULL, NULL, 0, false, '2027-01-04 16:12:14.427956+00', NULL);
INSERT INTO public.hare_outbox VALUES (2, '01a2e179-04c3-74f7-99c8-abc22f5ae409', 'paid', '{"number":1,"text":"Zoë''s \"tea\" \\ 茶"}', '{}', NULL, 'invoice:1', '2027-01-04 16:12:14.405453+00', 0, NULL, NULL, NULL, NULL, NULL, NULL, 0, false, '2027-01-04 16:12:14.427956+00', NULL);
INSERT INTO public.hare_outbox VALUES (3, '01a2e179-04e2-75d0-8976-354fc010b7ba', 'library.loan.updated', '{"model":"library.Loan","operation":"update","pk":1,"changed":["status"],"before":{"id":1,"status":"open"},"after":{"id":1,"status":"returned"},"occurred_at":"2027-01-04T16:12:14.434386+00:00"}', '{}', 'library.Loan:1', NULL, '2027-01-04 16:12:14.436556+00', 0, NULL, NULL, NULL, NULL, NULL, NULL, 0, false, NULL, NULL);
INSERT INTO public.hare_outbox VALUES (8, '01a2e179-04e9-74a6-bec4-0873e935e637', 'skipped', '{"number":2,"text":"Zoë''s \"tea\" \\ 茶"}', '{}', 'skipped', NULL, '2027-01-04 16:12:14.441877+00', 0, 2, NULL, NULL, NULL, NULL, NULL, 0, false, NULL, NULL);
INSERT INTO public.hare_outbox VALUES (308, '01a2e179-0558-701c-b85c-5c2ad44a23c3', 'paid', '{"number":2,"text":"Zoë''s \"tea\" \\ 茶"}', '{"tenant":"acme"}', NULL, 'invoice:2', '2027-01-04 16:12:14.553081+00', 0, NULL, NULL, NULL, NULL, NULL, NULL, 0, false, NULL, NULL);
INSERT INTO public.hare_outbox VALUES (4, '01a2e179-04e5-7254-a67c-719c3585177f', 'blocking', '{"number":1,"text":"Zoë''s \"tea\" \\ 茶"}', '{}', 'blocking', NULL, '2027-01-04 16:12:14.437902+00', 1, 1, 'the receiver''s answer: 422', NULL, NULL, NULL, NULL, 0, false, NULL, '2027-01-04 16:12:14.460507+00');
INSERT INTO public.hare_outbox VALUES (5, '01a2e179-04e6-77c8-9652-fa5250ca0274', 'skipped', '{"number":1,"text":"Zoë''s \"tea\" \\ 茶"}', '{}', 'skipped', NULL, '2027-01-04 16:12:14.439055+00', 1, 1, 'the receiver''s answer: 422', NULL, NULL, NULL, NULL, 0, true, NULL, '2027-01-04 16:12:14.460507+00');
INSERT INTO public.hare_outbox VALUES (7, '01a2e179-04e8-7330-9af2-fb9227c7db08', 'blocking', '{"number":2,"text":"Zoë''s \"tea\" \\ 茶"}', '{}', 'blocking', NULL, '2027-01-04 16:12:14.440929+00', 0, 1, NULL, '9999-01-01 00:00:00.000001+00', NULL, NULL, NULL, 0, false, NULL, NULL);
INSERT INTO public.hare_outbox VALUES (9, '01a2e179-04ea-753e-b07b-90f4e9706922', 'retried', '{"number":2,"text":"Zoë''s \"tea\" \\ 茶"}', '{}', 'retried', NULL, '2027-01-04 16:12:14.442866+00', 0, NULL, NULL, '9999-01-01 00:00:00.000001+00', NULL, NULL, NULL, 0, false, NULL, NULL);
INSERT INTO public.hare_outbox VALUES (307, '01a2e179-0557-756b-b276-c7d050ba0bcc', 'later', '{"number":1,"text":"Zoë''s \"tea\" \\ 茶"}', '{"hare-not-before-ms":"7258118400000"}', NULL, NULL, '2027-01-04 16:12:14.551923+00', 0, NULL, NULL, '2200-01-01 00:00:00+00', NULL, NULL, NULL, 0, false, NULL, NULL);
INSERT INTO public.hare_outbox VALUES (309, '01a2e179-0d28-756a-8801-27d4087378ac', 'leased', '{"number":1,"text":"Zoë''s \"tea\" \\ 茶"}', '{"hare-outbox-transaction-id":"6feedee0-d19b-87c6-8dc4-bfceaf9c463c"}', 'leased', NULL, '2027-01-04 16:12:16.553422+00', 0, NULL, NULL, NULL, '2027-01-04 16:12:26.574686+00', 'released', '01a2e179-0d3b-724c-a847-810427846709', 1, false, NULL, NULL);

INSERT INTO public.hare_rate_limit VALUES ('sms', 1799079135780243);

INSERT INTO public.hare_schedule VALUES ('holds_outbox', 'sent', 11, '01a2e179-0b9e-7662-aa39-0c6512e1196b', NULL, NULL, NULL, NULL);
INSERT INTO public.hare_schedule VALUES ('holds_outbox', 'pending', 12, '01a2e179-0ba0-709f-ac65-f4ced641de0e', NULL, NULL, NULL, NULL);
INSERT INTO public.hare_schedule VALUES ('holds_outbox', 'replaced', 15, '01a2e179-0bbe-739e-add1-a797178dd159', NULL, NULL, NULL, NULL);
INSERT INTO public.hare_schedule VALUES ('holds_outbox', 'undispatched', 16, '01a2e179-0bc8-7603-9bde-ad882e76a865', NULL, NULL, NULL, NULL);
INSERT INTO public.hare_schedule VALUES ('billing_outbox', 'pending', 4, '01a2e179-0bca-76ff-97fd-f52b86f894fd', NULL, NULL, NULL, NULL);
INSERT INTO public.hare_schedule VALUES ('renewals_outbox', 'reindex', 6, '01a2e179-0c43-72d3-b4a7-2ec155c579c2', NULL, NULL, '2096-12-17 16:12:16.322638+00', NULL);
INSERT INTO public.hare_schedule VALUES ('recalls_outbox', 'loan:1', 5, '01a2e179-0cff-74c5-b29d-fd0974c93bbd', '[[3,"01a2e179-0cd6-70c8-bcf6-ddd8579a9fa0"],[4,"01a2e179-0ced-73cd-bd7a-c79d9ff3d330"]]', '01a2e179-0ced-73cd-bd7a-c79d9ff3d330', NULL, '["01a2e179-0cd6-70c8-bcf6-ddd8579a9fa0"]');

INSERT INTO public.hare_subscription VALUES (1842257035314329536, 'holds_outbox', 'announce', '["notice"]', 167656618203, '2027-01-04 16:12:16.052679+00', '2027-01-04 16:12:16.199222+00', 'now', true, NULL, NULL, NULL, NULL);
INSERT INTO public.hare_subscription VALUES (1842257035314329537, 'holds_outbox', 'mail', '["reminder"]', 656146094991, '2027-01-04 16:12:16.052679+00', '2027-01-04 16:12:16.199222+00', 'now', true, NULL, NULL, NULL, NULL);
INSERT INTO public.hare_subscription VALUES (1842257035314329538, 'holds_outbox', 'prepare', '["library.hold.inserted","library.hold.updated","library.hold.deleted","library.hold.snapshot"]', 809837328761, '2027-01-04 16:12:16.052679+00', '2027-01-04 16:12:16.199222+00', 'now', true, NULL, NULL, NULL, NULL);
INSERT INTO public.hare_subscription VALUES (1842257035626687512, 'recalls_outbox', 'alert', '["hare.failed.print"]', 780496857162, '2027-01-04 16:12:16.357298+00', NULL, 'now', true, NULL, NULL, NULL, NULL);
INSERT INTO public.hare_subscription VALUES (1842257034924865386, 'shipping_outbox', 'courier', '["label"]', 440304902803, '2027-01-04 16:12:15.672362+00', '2027-01-04 16:12:15.803333+00', 'now', true, NULL, NULL, NULL, NULL);
INSERT INTO public.hare_subscription VALUES (1842257034924865387, 'shipping_outbox', 'sms', '["sms"]', 1032237827564, '2027-01-04 16:12:15.672362+00', '2027-01-04 16:12:15.803333+00', 'now', true, NULL, NULL, NULL, NULL);
INSERT INTO public.hare_subscription VALUES (1842257034924865388, 'shipping_outbox', 'tracking', '["library.parcel.*","label"]', 462524453070, '2027-01-04 16:12:15.672362+00', '2027-01-04 16:12:15.803333+00', 'now', true, NULL, NULL, NULL, NULL);
INSERT INTO public.hare_subscription VALUES (1842257035091532848, 'shipping_outbox', 'archive', '["sms"]', 567490733892, '2027-01-04 16:12:15.832047+00', NULL, 'retained', false, NULL, NULL, NULL, NULL);
INSERT INTO public.hare_subscription VALUES (1842257035642673908, 'recalls_outbox', 'print', '["letter"]', 686857147441, '2027-01-04 16:12:16.372792+00', '2027-01-04 16:12:16.415751+00', 'now', true, NULL, NULL, NULL, NULL);
INSERT INTO public.hare_subscription VALUES (1842257035131358366, 'fines_outbox', 'email', '["notice","reminder"]', 945041209259, '2027-01-04 16:12:15.875082+00', NULL, 'now', true, NULL, NULL, NULL, NULL);
INSERT INTO public.hare_subscription VALUES (1842257035230866269, 'fines_outbox#names', 'mail', '[]', 1842257035131358366, '2027-01-04 16:12:15.967873+00', NULL, 'former_name', true, NULL, NULL, NULL, NULL);
INSERT INTO public.hare_subscription VALUES (1842257035236142256, 'fines_outbox#changes', '1842257035151773598', '[]', 1799079135972775, '2027-01-04 16:12:15.973057+00', NULL, 'change', true, NULL, NULL, NULL, NULL);
INSERT INTO public.hare_subscription VALUES (1842257035731931163, 'recalls_outbox', 'chase', '["reminder"]', 575538870336, '2027-01-04 16:12:16.459923+00', '2027-01-04 16:12:16.527184+00', 'now', true, NULL, NULL, NULL, NULL);
INSERT INTO public.hare_subscription VALUES (1842257035813845349, 'recalls_outbox', 'audit', '["reminder"]', 352444804918, '2027-01-04 16:12:16.540377+00', NULL, 'now', true, NULL, NULL, NULL, '{"due_after_us":1799079136537828,"needs_all_rows":true,"position":null,"topics":["reminder"]}');

INSERT INTO public.hold VALUES (1, 'ready');

INSERT INTO public.holds_outbox VALUES (1, '01a2e179-0b42-772e-9b03-6089cb027429', 'library.hold.inserted', '{"model":"library.Hold","operation":"insert","pk":1,"changed":null,"before":null,"after":{"id":1,"status":"placed"},"occurred_at":"2027-01-04T16:12:16.066959+00:00"}', '{"user":"ada"}', 'library.Hold:1', NULL, '2027-01-04 16:12:16.068117+00', 0, NULL, NULL, NULL, NULL, 'hare:dispatched', NULL, 0, false, '2027-01-04 16:12:16.074916+00', NULL);
INSERT INTO public.holds_outbox VALUES (2, '01a2e179-0b5d-70b8-9e88-c7177470aefa', 'library.hold.updated', '{"model":"library.Hold","operation":"update","pk":1,"changed":["status"],"before":{"id":1,"status":"placed"},"after":{"id":1,"status":"ready"},"occurred_at":"2027-01-04T16:12:16.093869+00:00"}', '{"user":"ada","hare-cause-id":"01a2e179-0b42-772e-9b03-6089cb027429","hare-cause-depth":1}', 'library.Hold:1', NULL, '2027-01-04 16:12:16.095435+00', 0, NULL, NULL, NULL, NULL, 'hare:dispatched', NULL, 0, false, '2027-01-04 16:12:16.099507+00', NULL);
INSERT INTO public.holds_outbox VALUES (3, '01a2e179-0b5f-72a0-a36c-e312b273df43', 'notice', '{"hold":1}', '{"user":"ada","hare-cause-id":"01a2e179-0b42-772e-9b03-6089cb027429","hare-cause-depth":1}', NULL, NULL, '2027-01-04 16:12:16.096517+00', 0, NULL, NULL, NULL, NULL, 'hare:dispatched', NULL, 0, false, '2027-01-04 16:12:16.099507+00', NULL);
INSERT INTO public.holds_outbox VALUES (4, '01a2e179-0b73-71ea-8914-2f831e76c3b2', 'receipt', '1', '{"hare-cause-id":"01a2e179-0b5f-72a0-a36c-e312b273df43","hare-cause-depth":2}', NULL, NULL, '2027-01-04 16:12:16.116032+00', 0, NULL, NULL, NULL, NULL, 'hare:dispatched', NULL, 0, false, '2027-01-04 16:12:16.117764+00', NULL);
INSERT INTO public.holds_outbox VALUES (5, '01a2e179-0b7b-7262-838b-b7254c3509d7', 'library.patron.inserted', '{"model":"library.Patron","operation":"insert","pk":1,"changed":null,"before":null,"after":{"id":1,"name":"Max"},"occurred_at":"2027-01-04T16:12:16.123826+00:00","hare_erased":["email"]}', '{}', 'library.Patron:1', NULL, '2027-01-04 16:12:16.12486+00', 0, NULL, NULL, NULL, NULL, 'hare:dispatched', NULL, 0, false, '2027-01-04 16:12:16.1351+00', NULL);
INSERT INTO public.holds_outbox VALUES (6, '01a2e179-0b7d-7296-99b7-15daea099db9', 'library.patron.updated', '{"model":"library.Patron","operation":"update","pk":1,"changed":["name"],"before":{"id":1,"name":"Max"},"after":{"id":1,"name":"Maxine"},"occurred_at":"2027-01-04T16:12:16.125823+00:00","hare_erased":["email"]}', '{}', 'library.Patron:1', NULL, '2027-01-04 16:12:16.127203+00', 0, NULL, NULL, NULL, NULL, 'hare:dispatched', NULL, 0, false, '2027-01-04 16:12:16.1351+00', NULL);
INSERT INTO public.holds_outbox VALUES (7, '01a2e179-0b7f-7659-8e4e-81ce5227ff5e', 'library.patron.inserted', '{"model":"library.Patron","operation":"insert","pk":2,"changed":null,"before":null,"after":{"id":2,"name":"Max"},"occurred_at":"2027-01-04T16:12:16.127708+00:00","hare_erased":["email"]}', '{}', 'library.Patron:2', NULL, '2027-01-04 16:12:16.128554+00', 0, NULL, NULL, NULL, NULL, 'hare:dispatched', NULL, 0, false, '2027-01-04 16:12:16.1351+00', NULL);
INSERT INTO public.holds_outbox VALUES (8, '01a2e179-0b81-745b-87a5-4e435ac36923', 'library.patron.updated', '{"model":"library.Patron","operation":"update","pk":2,"changed":["email"],"before":{"id":2,"name":"Max"},"after":{"id":2,"name":"Max"},"occurred_at":"2027-01-04T16:12:16.129455+00:00","hare_erased":["email"]}', '{}', 'library.Patron:2', NULL, '2027-01-04 16:12:16.131282+00', 0, NULL, NULL, NULL, NULL, 'hare:dispatched', NULL, 0, false, '2027-01-04 16:12:16.1351+00', NULL);
INSERT INTO public.holds_outbox VALUES (12, '01a2e179-0ba0-709f-ac65-f4ced641de0e', 'reminder', '{"text":"pending"}', '{"hare-not-before-ms":"4102444800000"}', NULL, NULL, '2027-01-04 16:12:16.162581+00', 0, NULL, NULL, '2100-01-01 00:00:00+00', NULL, 'hare:dispatched', NULL, 0, false, '2027-01-04 16:12:16.168537+00', NULL);
INSERT INTO public.holds_outbox VALUES (9, '01a2e179-0b83-7595-8ccb-3110140cd381', 'library.patron.inserted', '{"model":"library.Patron","operation":"insert","pk":3,"changed":null,"before":null,"after":{"id":3,"name":"Max"},"occurred_at":"2027-01-04T16:12:16.131808+00:00","hare_erased":["email"]}', '{}', 'library.Patron:3', NULL, '2027-01-04 16:12:16.132392+00', 0, NULL, NULL, NULL, NULL, 'hare:dispatched', NULL, 0, false, '2027-01-04 16:12:16.1351+00', NULL);
INSERT INTO public.holds_outbox VALUES (10, '01a2e179-0b85-737f-8c0c-81b5b0059a0e', 'library.patron.deleted', '{"model":"library.Patron","operation":"delete","pk":3,"changed":null,"before":{"id":3,"name":"Max"},"after":null,"occurred_at":"2027-01-04T16:12:16.133085+00:00","hare_erased":["email"]}', '{}', 'library.Patron:3', NULL, '2027-01-04 16:12:16.134281+00', 0, NULL, NULL, NULL, NULL, 'hare:dispatched', NULL, 0, false, '2027-01-04 16:12:16.1351+00', NULL);
INSERT INTO public.holds_outbox VALUES (11, '01a2e179-0b9e-7662-aa39-0c6512e1196b', 'reminder', '{"text":"sent"}', '{"hare-not-before-ms":"1577836800000"}', NULL, NULL, '2027-01-04 16:12:16.159936+00', 0, NULL, NULL, '2020-01-01 00:00:00+00', NULL, 'hare:dispatched', NULL, 0, false, '2027-01-04 16:12:16.168537+00', NULL);
INSERT INTO public.holds_outbox VALUES (15, '01a2e179-0bbe-739e-add1-a797178dd159', 'reminder', '{"text":"replacement"}', '{"hare-not-before-ms":"4102444800000"}', NULL, NULL, '2027-01-04 16:12:16.193951+00', 0, NULL, NULL, '2100-01-01 00:00:00+00', NULL, 'hare:dispatched', NULL, 0, false, '2027-01-04 16:12:16.196049+00', NULL);
INSERT INTO public.holds_outbox VALUES (16, '01a2e179-0bc8-7603-9bde-ad882e76a865', 'reminder', '{"text":"undispatched"}', '{"hare-not-before-ms":"4102444800000"}', NULL, NULL, '2027-01-04 16:12:16.201659+00', 0, NULL, NULL, '2100-01-01 00:00:00+00', NULL, NULL, NULL, 0, false, NULL, NULL);

INSERT INTO public.loan VALUES (1, 'returned');

INSERT INTO public.parcel VALUES (1, 'sent');

INSERT INTO public.patron VALUES (1, 'Maxine', 'max@example.com');
INSERT INTO public.patron VALUES (2, 'Max', 'other@example.com');

INSERT INTO public.reader VALUES (1, 'Zoë');

INSERT INTO public.recalls_outbox VALUES (1, '01a2e179-0c7d-75cc-98d4-f33d9f58f24f', 'letter', '1', '{"hare-outbox-transaction-id":"36f8ec74-e221-865c-85f2-b7a82f4270e1"}', NULL, NULL, '2027-01-04 16:12:16.382524+00', 0, 1, NULL, NULL, NULL, 'hare:dispatched', NULL, 0, false, '2027-01-04 16:12:16.388523+00', NULL);
INSERT INTO public.recalls_outbox VALUES (2, '01a2e179-0c92-7790-87d0-01aac74b5080', 'hare.failed.print', '{"event_id":"01a2e179-0c7d-75cc-98d4-f33d9f58f24f","sequence":1,"subscription":"print","subscription_id":1842257035642673908,"topic":"letter"}', '{"hare-cause-id":"01a2e179-0c7d-75cc-98d4-f33d9f58f24f","hare-cause-depth":1}', NULL, NULL, '2027-01-04 16:12:16.404008+00', 0, NULL, NULL, NULL, NULL, 'hare:dispatched', NULL, 0, false, '2027-01-04 16:12:16.407534+00', NULL);
INSERT INTO public.recalls_outbox VALUES (3, '01a2e179-0cd6-70c8-bcf6-ddd8579a9fa0', 'reminder', '1', '{"hare-not-before-ms":"1577836800000","hare-outbox-transaction-id":"12252dcc-c55a-8ba0-8ed7-4531a7dea487"}', NULL, NULL, '2027-01-04 16:12:16.472328+00', 0, NULL, NULL, '2020-01-01 00:00:00+00', NULL, 'hare:dispatched', NULL, 0, false, '2027-01-04 16:12:16.478466+00', NULL);
INSERT INTO public.recalls_outbox VALUES (4, '01a2e179-0ced-73cd-bd7a-c79d9ff3d330', 'reminder', '2', '{"hare-cause-id":"01a2e179-0cd6-70c8-bcf6-ddd8579a9fa0","hare-cause-depth":1,"hare-not-before-ms":"1577836800000","hare-outbox-transaction-id":"9a5f581f-ae8a-84b8-8da9-96d85d10027d"}', NULL, NULL, '2027-01-04 16:12:16.497229+00', 0, NULL, NULL, '2020-01-01 00:00:00+00', NULL, 'hare:dispatched', NULL, 0, false, '2027-01-04 16:12:16.5026+00', NULL);
INSERT INTO public.recalls_outbox VALUES (5, '01a2e179-0cff-74c5-b29d-fd0974c93bbd', 'reminder', '3', '{"hare-cause-id":"01a2e179-0ced-73cd-bd7a-c79d9ff3d330","hare-cause-depth":0,"hare-not-before-ms":"4102444800000","hare-outbox-transaction-id":"64a97859-404d-8c5f-87c9-57847f7a6e4f"}', NULL, NULL, '2027-01-04 16:12:16.515167+00', 0, NULL, NULL, '2100-01-01 00:00:00+00', NULL, 'hare:dispatched', NULL, 0, false, '2027-01-04 16:12:16.517651+00', NULL);

INSERT INTO public.renewal VALUES (1, 14);
INSERT INTO public.renewal VALUES (2, 14);
INSERT INTO public.renewal VALUES (3, 14);

INSERT INTO public.renewals_outbox VALUES (1, '01a2e179-0c38-7636-91fd-4248c24a71d5', 'library.renewal.inserted', '{"model":"library.Renewal","operation":"insert","pk":1,"changed":null,"before":null,"after":{"id":1,"days":14},"occurred_at":"2027-01-04T16:12:16.312052+00:00"}', '{"hare-outbox-transaction-id":"eb64ebae-c0c5-87ea-8b14-a1effa94086e"}', 'library.Renewal:1', NULL, '2027-01-04 16:12:16.313424+00', 0, NULL, NULL, NULL, NULL, NULL, NULL, 0, false, NULL, NULL);
INSERT INTO public.renewals_outbox VALUES (2, '01a2e179-0c3a-728f-889d-c5bc6bfb934d', 'library.renewal.inserted', '{"model":"library.Renewal","operation":"insert","pk":2,"changed":null,"before":null,"after":{"id":2,"days":14},"occurred_at":"2027-01-04T16:12:16.314123+00:00"}', '{"hare-outbox-transaction-id":"eb64ebae-c0c5-87ea-8b14-a1effa94086e"}', 'library.Renewal:2', NULL, '2027-01-04 16:12:16.314648+00', 0, NULL, NULL, NULL, NULL, NULL, NULL, 0, false, NULL, NULL);
INSERT INTO public.renewals_outbox VALUES (3, '01a2e179-0c3a-728f-889d-c5bdd9f89886', 'receipt', '2', '{"hare-outbox-transaction-id":"eb64ebae-c0c5-87ea-8b14-a1effa94086e"}', NULL, NULL, '2027-01-04 16:12:16.315782+00', 0, NULL, NULL, NULL, NULL, NULL, NULL, 0, false, NULL, NULL);
INSERT INTO public.renewals_outbox VALUES (4, '01a2e179-0c3c-719e-8ea3-db82f392447f', 'library.renewal.inserted', '{"model":"library.Renewal","operation":"insert","pk":3,"changed":null,"before":null,"after":{"id":3,"days":14},"occurred_at":"2027-01-04T16:12:16.316936+00:00"}', '{"hare-outbox-transaction-id":"62d04100-a656-84a2-82ab-b0888a3f5f49"}', 'library.Renewal:3', NULL, '2027-01-04 16:12:16.320069+00', 0, NULL, NULL, NULL, NULL, NULL, NULL, 0, false, NULL, NULL);
INSERT INTO public.renewals_outbox VALUES (6, '01a2e179-0c43-72d3-b4a7-2ec155c579c2', 'reindex', '2', '{"hare-not-before-ms":"3375879136325","hare-outbox-transaction-id":"a95fe048-de3a-8d08-861c-10486a69a5fc"}', 'reindex', NULL, '2027-01-04 16:12:16.328807+00', 0, NULL, NULL, '2076-12-22 16:12:16.325877+00', NULL, NULL, NULL, 0, false, NULL, NULL);

INSERT INTO public.seaql_migrations VALUES ('tables', 1799079134);
INSERT INTO public.seaql_migrations VALUES ('shipping', 1799079135);
INSERT INTO public.seaql_migrations VALUES ('fines', 1799079135);
INSERT INTO public.seaql_migrations VALUES ('holds', 1799079136);
INSERT INTO public.seaql_migrations VALUES ('renewals', 1799079136);
INSERT INTO public.seaql_migrations VALUES ('recalls', 1799079136);

INSERT INTO public.shipping_outbox VALUES (2, '01a2e179-09f5-742e-81bb-0ece1de55c05', 'library.parcel.updated', '{"model":"library.Parcel","operation":"update","pk":1,"changed":["status"],"before":{"id":1,"status":"packed"},"after":{"id":1,"status":"sent"},"occurred_at":"2027-01-04T16:12:15.733594+00:00"}', '{}', 'library.Parcel:1', NULL, '2027-01-04 16:12:15.73543+00', 0, NULL, NULL, NULL, NULL, 'hare:dispatched', NULL, 0, false, '2027-01-04 16:12:15.741415+00', NULL);
INSERT INTO public.shipping_outbox VALUES (3, '01a2e179-09f7-7339-9af4-711b15166088', 'label', '1', '{}', 'a', NULL, '2027-01-04 16:12:15.736613+00', 0, 1, NULL, NULL, NULL, 'hare:dispatched', NULL, 0, false, '2027-01-04 16:12:15.741415+00', NULL);
INSERT INTO public.shipping_outbox VALUES (4, '01a2e179-09f9-7389-9e43-ca2b09061db5', 'label', '2', '{}', 'a', NULL, '2027-01-04 16:12:15.73797+00', 0, NULL, NULL, NULL, NULL, 'hare:dispatched', NULL, 0, false, '2027-01-04 16:12:15.741415+00', NULL);
INSERT INTO public.shipping_outbox VALUES (5, '01a2e179-09fa-771b-93f8-74d7cac2b17a', 'label', '3', '{}', 'b', NULL, '2027-01-04 16:12:15.738934+00', 0, NULL, NULL, NULL, NULL, 'hare:dispatched', NULL, 0, false, '2027-01-04 16:12:15.741415+00', NULL);
INSERT INTO public.shipping_outbox VALUES (6, '01a2e179-09fb-715d-a7b7-eb630d88a7bf', 'sms', '1', '{}', 'c', NULL, '2027-01-04 16:12:15.739711+00', 0, NULL, NULL, NULL, NULL, 'hare:dispatched', NULL, 0, false, '2027-01-04 16:12:15.741415+00', NULL);
INSERT INTO public.shipping_outbox VALUES (7, '01a2e179-09fc-720d-a96c-8832ce331f82', 'sms', '2', '{}', 'c', NULL, '2027-01-04 16:12:15.740499+00', 0, NULL, NULL, NULL, NULL, 'hare:dispatched', NULL, 0, false, '2027-01-04 16:12:15.741415+00', NULL);
INSERT INTO public.shipping_outbox VALUES (8, '01a2e179-0a5c-7730-9969-1abc925b9fd3', 'label', '4', '{}', 'd', NULL, '2027-01-04 16:12:15.837401+00', 0, NULL, NULL, NULL, NULL, NULL, NULL, 0, false, NULL, NULL);

SELECT pg_catalog.setval('public.billing_outbox_sequence_seq', 4, true);

SELECT pg_catalog.setval('public.fines_outbox_sequence_seq', 5, true);

SELECT pg_catalog.setval('public.hare_history_sequence_seq', 14, true);

SELECT pg_catalog.setval('public.hare_outbox_sequence_seq', 309, true);

SELECT pg_catalog.setval('public.hare_subscription_id_seq', 1, false);

SELECT pg_catalog.setval('public.holds_outbox_sequence_seq', 16, true);

SELECT pg_catalog.setval('public.loan_id_seq', 1, true);

SELECT pg_catalog.setval('public.recalls_outbox_sequence_seq', 5, true);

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

ALTER TABLE ONLY public.recalls_outbox
    ADD CONSTRAINT recalls_outbox_pkey PRIMARY KEY (sequence);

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

