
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
WITH (fillfactor='50');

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
WITH (fillfactor='50');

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
    event_id uuid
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

INSERT INTO public.billing_outbox VALUES (2, '01a2cd52-3c86-7461-ad51-89dc7a38ef1d', 'invoice', '1', '{}', 'Acme', '1', '2026-12-31 18:17:28.456605+00', 0, NULL, NULL, NULL, NULL, NULL, NULL, 0, false, NULL, NULL, 'Acme', 'yes');
INSERT INTO public.billing_outbox VALUES (1, '01a2cd52-3c81-73a1-b094-28289d3cd816', 'invoice', '1', '{}', 'acme', '1', '2026-12-31 18:17:28.451786+00', 0, NULL, NULL, NULL, NULL, NULL, NULL, 0, false, '2026-12-31 18:17:28.494291+00', NULL, 'acme', NULL);
INSERT INTO public.billing_outbox VALUES (3, '01a2cd52-3cb3-7165-85fd-30ec7960af50', 'invoice', '2', '{}', 'acme', '2', '2026-12-31 18:17:28.500786+00', 0, NULL, NULL, NULL, NULL, NULL, NULL, 0, false, NULL, NULL, 'acme', NULL);
INSERT INTO public.billing_outbox VALUES (4, '01a2cd52-4619-74aa-a924-43ecb93ed4e6', 'overdue', '1', '{}', NULL, NULL, '2026-12-31 18:17:30.909259+00', 0, NULL, NULL, '2100-01-01 00:00:00+00', NULL, NULL, NULL, 0, false, NULL, NULL, 'acme', NULL);

INSERT INTO public.fine VALUES (1, 50);

INSERT INTO public.fines_outbox VALUES (1, '01a2cd52-4346-70bd-847b-c180a6d9be88', 'notice', '1', '{}', 'a', NULL, '2026-12-31 18:17:30.184526+00', 0, NULL, NULL, NULL, NULL, 'hare:dispatched', NULL, 0, true, '2026-12-31 18:17:30.203944+00', NULL);
INSERT INTO public.fines_outbox VALUES (3, '01a2cd52-43a8-712a-bf3d-832b9b02b438', 'receipt', '3', '{}', 'b', NULL, '2026-12-31 18:17:30.282082+00', 0, NULL, NULL, NULL, NULL, 'hare:dispatched', NULL, 0, false, '2026-12-31 18:17:30.287282+00', NULL);
INSERT INTO public.fines_outbox VALUES (4, '01a2cd52-43ab-7483-9b24-a74177ee8504', 'reminder', '4', '{}', 'c', NULL, '2026-12-31 18:17:30.285036+00', 0, NULL, NULL, '2100-01-01 00:00:00+00', NULL, 'hare:dispatched', NULL, 0, false, '2026-12-31 18:17:30.287282+00', NULL);
INSERT INTO public.fines_outbox VALUES (5, '01a2cd52-4426-7f75-84c2-5cac4a756921', 'library.fine.inserted', '{"model":"library.Fine","operation":"insert","pk":1,"changed":null,"before":null,"after":{"id":1,"cents":50},"occurred_at":"2026-12-31T18:17:30.406271+00:00"}', '{"hare-outbox-origin":"trigger"}', 'library.Fine:1', NULL, '2026-12-31 18:17:30.410257+00', 0, NULL, NULL, NULL, NULL, NULL, NULL, 0, false, NULL, NULL);

INSERT INTO public.hare_attempt VALUES ('01a2cd52-3bde-7241-8616-00600247104a', '01a2cd52-3ba6-7116-a4f6-2f3c924ec94a', 1, '2026-12-31 18:17:28.287794+00', 'vm:28322:b78acaa2', 'the receiver''s answer: 422');
INSERT INTO public.hare_attempt VALUES ('01a2cd52-3bde-7241-8616-0061390ea94b', '01a2cd52-3baa-70f4-a4ea-973f341a420a', 1, '2026-12-31 18:17:28.287794+00', 'vm:28322:b78acaa2', 'the receiver''s answer: 422');
INSERT INTO public.hare_attempt VALUES ('01a2cd52-3c75-76cc-a825-c90cc1f9b0d8', '01a2cd52-3bad-762f-8c1a-8f303f9c59ff', 1, '2026-12-31 18:17:28.438702+00', 'vm:28322:83b9a44a', 'the receiver''s answer: 422');
INSERT INTO public.hare_attempt VALUES ('01a2cd52-425d-70ee-96d3-423830fb91a4', '01a2cd52-4205-7741-8163-b4041fff4bb9', 1, '2026-12-31 18:17:29.951007+00', 'hare:subscription:1841910834938274229:vm:28322:c264095f', 'no such address');
INSERT INTO public.hare_attempt VALUES ('01a2cd52-425d-70ee-96d3-4239145c9cc1', '01a2cd52-420c-75e4-8bf3-0263ff3854c9', 1, '2026-12-31 18:17:29.951007+00', 'hare:subscription:1841910834938274229:vm:28322:c264095f', 'no such address');

INSERT INTO public.hare_delivery VALUES (1, 1841910835379107031, '01a2cd52-4346-70bd-847b-c180a6d9be88', 'notice', 'a', '2026-12-31 18:17:30.184526+00', 0, NULL, NULL, NULL, NULL, NULL, NULL, 0, false, '2026-12-31 18:17:30.244463+00', NULL);
INSERT INTO public.hare_delivery VALUES (3, 1841910834938274229, '01a2cd52-4205-7741-8163-b4041fff4bb9', 'label', 'a', '2026-12-31 18:17:29.863148+00', 1, 1, 'no such address', NULL, NULL, NULL, NULL, 0, false, NULL, '2026-12-31 18:17:29.930018+00');
INSERT INTO public.hare_delivery VALUES (5, 1841910834938274229, '01a2cd52-420c-75e4-8bf3-0263ff3854c9', 'label', 'b', '2026-12-31 18:17:29.869928+00', 1, NULL, 'no such address', '2026-12-31 18:18:26.904084+00', NULL, NULL, NULL, 0, false, NULL, NULL);
INSERT INTO public.hare_delivery VALUES (4, 1841910834938274229, '01a2cd52-4208-7244-ba56-0c5ce9844a22', 'label', 'a', '2026-12-31 18:17:29.86666+00', 0, NULL, NULL, NULL, NULL, NULL, NULL, 0, false, NULL, NULL);
INSERT INTO public.hare_delivery VALUES (2, 1841910834938274231, '01a2cd52-41fe-72f4-888d-feb76315bc5d', 'library.parcel.updated', 'library.Parcel:1', '2026-12-31 18:17:29.859867+00', 0, NULL, NULL, NULL, NULL, NULL, NULL, 0, false, '2026-12-31 18:17:29.946894+00', NULL);
INSERT INTO public.hare_delivery VALUES (3, 1841910834938274231, '01a2cd52-4205-7741-8163-b4041fff4bb9', 'label', 'a', '2026-12-31 18:17:29.863148+00', 0, 1, NULL, NULL, NULL, NULL, NULL, 0, false, '2026-12-31 18:17:29.946894+00', NULL);
INSERT INTO public.hare_delivery VALUES (4, 1841910834938274231, '01a2cd52-4208-7244-ba56-0c5ce9844a22', 'label', 'a', '2026-12-31 18:17:29.86666+00', 0, NULL, NULL, NULL, NULL, NULL, NULL, 0, false, '2026-12-31 18:17:29.946894+00', NULL);
INSERT INTO public.hare_delivery VALUES (5, 1841910834938274231, '01a2cd52-420c-75e4-8bf3-0263ff3854c9', 'label', 'b', '2026-12-31 18:17:29.869928+00', 0, NULL, NULL, NULL, NULL, NULL, NULL, 0, false, '2026-12-31 18:17:29.946894+00', NULL);
INSERT INTO public.hare_delivery VALUES (6, 1841910834938274230, '01a2cd52-420f-769f-9658-f8d1f26b117a', 'sms', 'c', '2026-12-31 18:17:29.872404+00', 0, NULL, NULL, NULL, NULL, NULL, NULL, 0, false, '2026-12-31 18:17:29.959325+00', NULL);
INSERT INTO public.hare_delivery VALUES (7, 1841910834938274230, '01a2cd52-4211-76ce-8757-baaf978c3786', 'sms', 'c', '2026-12-31 18:17:29.87474+00', 0, NULL, NULL, NULL, NULL, NULL, NULL, 0, false, NULL, NULL);
INSERT INTO public.hare_delivery VALUES (1, 1841910835360141142, '01a2cd52-4346-70bd-847b-c180a6d9be88', 'notice', 'a', '2026-12-31 18:17:30.184526+00', 0, NULL, NULL, NULL, NULL, NULL, NULL, 0, false, NULL, NULL);
INSERT INTO public.hare_delivery VALUES (4, 1841910835360141142, '01a2cd52-43ab-7483-9b24-a74177ee8504', 'reminder', 'c', '2026-12-31 18:17:30.285036+00', 0, NULL, NULL, '2100-01-01 00:00:00+00', NULL, NULL, NULL, 0, false, NULL, NULL);
INSERT INTO public.hare_delivery VALUES (3, 1841910835379107031, '01a2cd52-43a8-712a-bf3d-832b9b02b438', 'receipt', 'b', '2026-12-31 18:17:30.282082+00', 0, NULL, NULL, NULL, NULL, NULL, NULL, 0, false, '2026-12-31 18:17:30.310899+00', NULL);
INSERT INTO public.hare_delivery VALUES (1, 1841910835729400685, '01a2cd52-44a0-74f8-87d0-3aac54ca16ba', 'library.hold.inserted', 'library.Hold:1', '2026-12-31 18:17:30.531666+00', 0, NULL, NULL, NULL, NULL, NULL, NULL, 0, false, '2026-12-31 18:17:30.611614+00', NULL);
INSERT INTO public.hare_delivery VALUES (2, 1841910835729400685, '01a2cd52-44e6-704c-80bc-17240729dbcc', 'library.hold.updated', 'library.Hold:1', '2026-12-31 18:17:30.603833+00', 0, NULL, NULL, NULL, NULL, NULL, NULL, 0, false, '2026-12-31 18:17:30.648387+00', NULL);
INSERT INTO public.hare_delivery VALUES (3, 1841910835729400683, '01a2cd52-44ed-7390-becd-85cabcef2101', 'notice', NULL, '2026-12-31 18:17:30.606946+00', 0, NULL, NULL, NULL, NULL, NULL, NULL, 0, false, '2026-12-31 18:17:30.663927+00', NULL);
INSERT INTO public.hare_delivery VALUES (12, 1841910835729400684, '01a2cd52-459b-718d-80d9-41227b45f439', 'reminder', NULL, '2026-12-31 18:17:30.782947+00', 0, NULL, NULL, '2100-01-01 00:00:00+00', NULL, NULL, NULL, 0, false, NULL, NULL);
INSERT INTO public.hare_delivery VALUES (11, 1841910835729400684, '01a2cd52-4594-73b9-a962-0534832ac737', 'reminder', NULL, '2026-12-31 18:17:30.776691+00', 0, NULL, NULL, '2020-01-01 00:00:00+00', NULL, NULL, NULL, 0, false, '2026-12-31 18:17:30.841692+00', NULL);
INSERT INTO public.hare_delivery VALUES (15, 1841910835729400684, '01a2cd52-45f3-752c-b639-518d5c55cfc7', 'reminder', NULL, '2026-12-31 18:17:30.86987+00', 0, NULL, NULL, '2100-01-01 00:00:00+00', NULL, NULL, NULL, 0, false, NULL, NULL);

INSERT INTO public.hare_history VALUES (1, '01a2cd52-3cd5-7391-b0d0-9f6b629c0bc2', 'library.reader.snapshot', '{"model":"library.Reader","operation":"snapshot","pk":1,"changed":null,"before":null,"after":{"id":1,"name":"Zoe"},"occurred_at":"2026-12-31T18:17:28.533580+00:00"}', '{}', 'library.Reader:1', NULL, '2026-12-31 18:17:28.534996+00', 0, NULL, NULL, NULL, NULL, NULL, NULL, 0, false, NULL, NULL);
INSERT INTO public.hare_history VALUES (2, '01a2cd52-3cde-73fc-99f0-7f7daf23844f', 'library.reader.updated', '{"model":"library.Reader","operation":"update","pk":1,"changed":["name"],"before":{"id":1,"name":"Zoe"},"after":{"id":1,"name":"Zoë"},"occurred_at":"2026-12-31T18:17:28.542407+00:00"}', '{"user":"ada"}', 'library.Reader:1', NULL, '2026-12-31 18:17:28.546247+00', 0, NULL, NULL, NULL, NULL, NULL, NULL, 0, false, NULL, NULL);
INSERT INTO public.hare_history VALUES (3, '01a2cd52-3ce4-74f1-8754-be7cdaedd969', 'library.reader.inserted', '{"model":"library.Reader","operation":"insert","pk":2,"changed":null,"before":null,"after":{"id":2,"name":"Max"},"occurred_at":"2026-12-31T18:17:28.548205+00:00"}', '{}', 'library.Reader:2', NULL, '2026-12-31 18:17:28.55083+00', 0, NULL, NULL, NULL, NULL, NULL, NULL, 0, false, NULL, NULL);
INSERT INTO public.hare_history VALUES (4, '01a2cd52-3ce9-717b-9afc-69971b5f2961', 'library.reader.deleted', '{"model":"library.Reader","operation":"delete","pk":2,"changed":null,"before":{"id":2,"name":"Max"},"after":null,"occurred_at":"2026-12-31T18:17:28.553132+00:00"}', '{}', 'library.Reader:2', NULL, '2026-12-31 18:17:28.555952+00', 0, NULL, NULL, NULL, NULL, NULL, NULL, 0, false, NULL, NULL);
INSERT INTO public.hare_history VALUES (5, '01a2cd52-3ced-7284-904b-8adc301b646c', 'library.reader.inserted', '{"changed":null,"model":"library.Reader","occurred_at":"2026-12-31T18:17:28.557330+00:00","operation":"insert","pk":3}', '{}', 'library.Reader:3', NULL, '2026-12-31 18:17:28.558797+00', 0, NULL, NULL, NULL, NULL, NULL, NULL, 0, false, NULL, NULL);
INSERT INTO public.hare_history VALUES (6, '01a2cd52-3cf0-72d8-9abf-d34c7a4a529b', 'library.reader.deleted', '{"changed":null,"model":"library.Reader","occurred_at":"2026-12-31T18:17:28.560076+00:00","operation":"delete","pk":3}', '{}', 'library.Reader:3', NULL, '2026-12-31 18:17:28.561651+00', 0, NULL, NULL, NULL, NULL, NULL, NULL, 0, false, NULL, NULL);
INSERT INTO public.hare_history VALUES (7, '01a2cd52-44a0-74f8-87d0-3aac54ca16ba', 'library.hold.inserted', '{"model":"library.Hold","operation":"insert","pk":1,"changed":null,"before":null,"after":{"id":1,"status":"placed"},"occurred_at":"2026-12-31T18:17:30.528247+00:00"}', '{"user":"ada"}', 'library.Hold:1', NULL, '2026-12-31 18:17:30.532617+00', 0, NULL, NULL, NULL, NULL, NULL, NULL, 0, false, NULL, NULL);
INSERT INTO public.hare_history VALUES (8, '01a2cd52-44e6-704c-80bc-17240729dbcc', 'library.hold.updated', '{"model":"library.Hold","operation":"update","pk":1,"changed":["status"],"before":{"id":1,"status":"placed"},"after":{"id":1,"status":"ready"},"occurred_at":"2026-12-31T18:17:30.598943+00:00"}', '{"user":"ada","hare-cause-id":"01a2cd52-44a0-74f8-87d0-3aac54ca16ba","hare-cause-depth":1}', 'library.Hold:1', NULL, '2026-12-31 18:17:30.604359+00', 0, NULL, NULL, NULL, NULL, NULL, NULL, 0, false, NULL, NULL);
INSERT INTO public.hare_history VALUES (9, '01a2cd52-453a-74de-85b6-814021c0fcce', 'library.patron.inserted', '{"model":"library.Patron","operation":"insert","pk":1,"changed":null,"before":null,"after":{"id":1,"name":"Max"},"occurred_at":"2026-12-31T18:17:30.682214+00:00","hare_erased":["email"]}', '{}', 'library.Patron:1', NULL, '2026-12-31 18:17:30.685593+00', 0, NULL, NULL, NULL, NULL, NULL, NULL, 0, false, NULL, NULL);
INSERT INTO public.hare_history VALUES (10, '01a2cd52-453f-743f-872d-de5af1096bb1', 'library.patron.updated', '{"model":"library.Patron","operation":"update","pk":1,"changed":["name"],"before":{"id":1,"name":"Max"},"after":{"id":1,"name":"Maxine"},"occurred_at":"2026-12-31T18:17:30.687392+00:00","hare_erased":["email"]}', '{}', 'library.Patron:1', NULL, '2026-12-31 18:17:30.692803+00', 0, NULL, NULL, NULL, NULL, NULL, NULL, 0, false, NULL, NULL);
INSERT INTO public.hare_history VALUES (11, '01a2cd52-4546-723b-917a-006df015383e', 'library.patron.inserted', '{"model":"library.Patron","operation":"insert","pk":2,"changed":null,"before":null,"after":{"id":2,"name":"Max"},"occurred_at":"2026-12-31T18:17:30.694465+00:00","hare_erased":["email"]}', '{}', 'library.Patron:2', NULL, '2026-12-31 18:17:30.697028+00', 0, NULL, NULL, NULL, NULL, NULL, NULL, 0, false, NULL, NULL);
INSERT INTO public.hare_history VALUES (12, '01a2cd52-454a-7157-9b0a-6ea53bd68de8', 'library.patron.updated', '{"model":"library.Patron","operation":"update","pk":2,"changed":["email"],"before":{"id":2,"name":"Max"},"after":{"id":2,"name":"Max"},"occurred_at":"2026-12-31T18:17:30.698713+00:00","hare_erased":["email"]}', '{}', 'library.Patron:2', NULL, '2026-12-31 18:17:30.702326+00', 0, NULL, NULL, NULL, NULL, NULL, NULL, 0, false, NULL, NULL);
INSERT INTO public.hare_history VALUES (13, '01a2cd52-4552-7228-9d4f-b3e5ebff492f', 'library.patron.inserted', '{"model":"library.Patron","operation":"insert","pk":3,"changed":null,"before":null,"after":{"id":3,"name":"Max"},"occurred_at":"2026-12-31T18:17:30.706044+00:00","hare_erased":["email"]}', '{}', 'library.Patron:3', NULL, '2026-12-31 18:17:30.706981+00', 0, NULL, NULL, NULL, NULL, NULL, NULL, 0, false, NULL, NULL);
INSERT INTO public.hare_history VALUES (14, '01a2cd52-4554-733c-980b-623f26713207', 'library.patron.deleted', '{"model":"library.Patron","operation":"delete","pk":3,"changed":null,"before":{"id":3,"name":"Max"},"after":null,"occurred_at":"2026-12-31T18:17:30.708432+00:00","hare_erased":["email"]}', '{}', 'library.Patron:3', NULL, '2026-12-31 18:17:30.710461+00', 0, NULL, NULL, NULL, NULL, NULL, NULL, 0, false, NULL, NULL);

INSERT INTO public.hare_horizon VALUES ('shipping_outbox', 'library.parcel.inserted', '2026-12-31 18:17:29.75651+00');
INSERT INTO public.hare_horizon VALUES ('fines_outbox', 'receipt', '2026-12-31 18:17:30.18828+00');

INSERT INTO public.hare_inbox VALUES ('billing', '0190163d-8694-739b-aea5-966c26f8ad91', '2026-12-31 18:17:28.504521+00');
INSERT INTO public.hare_inbox VALUES ('mail', '0190163d-8694-739b-aea5-966c26f8ad91', '2026-12-31 18:17:28.509173+00');
INSERT INTO public.hare_inbox VALUES ('prepare', '01a2cd52-44a0-74f8-87d0-3aac54ca16ba', '2026-12-31 18:17:30.597262+00');

INSERT INTO public.hare_operation VALUES ('01a2cd52-3d1b-74c6-a91b-3d4ff9b2f6b2', 'public.hare_outbox', 'replay', 'paid', 'vm:28322:c9e2cf29', NULL, NULL, '2026-12-31 18:17:28.605065+00', '2026-12-31 18:18:29.621309+00', '2026-12-31 18:17:29.623144+00', NULL);
INSERT INTO public.hare_operation VALUES ('01a2cd52-411c-73e6-8dc3-08d1f56efb03', 'public.hare_outbox', 'pause', 'later', 'ada', NULL, NULL, '2026-12-31 18:17:29.629233+00', NULL, '2026-12-31 18:17:29.63613+00', 'ada');
INSERT INTO public.hare_operation VALUES ('01a2cd52-412a-70bb-bccd-b535df46966f', 'public.hare_outbox', 'pause', 'mail.*', 'ada', 'the provider is down', NULL, '2026-12-31 18:17:29.643724+00', NULL, NULL, NULL);
INSERT INTO public.hare_operation VALUES ('01a2cd52-4131-764e-8e2a-27e922854339', 'public.hare_outbox', 'pause', 'sms', 'ada', NULL, NULL, '2026-12-31 18:17:29.650397+00', '2076-12-18 18:17:29.650285+00', NULL, NULL);
INSERT INTO public.hare_operation VALUES ('01a2cd52-42b2-70ba-88da-1668a4f97f69', 'public.shipping_outbox#1841910834938274231', 'pause', 'label', 'ada', 'moving', NULL, '2026-12-31 18:17:30.03585+00', NULL, NULL, NULL);

INSERT INTO public.hare_outbox VALUES (6, '01a2cd52-3bad-762f-8c1a-8f303f9c59ff', 'retried', '{"number":1,"text":"Zoë''s \"tea\" \\ 茶"}', '{}', 'retried', NULL, '2026-12-31 18:17:28.239449+00', 1, NULL, 'the receiver''s answer: 422', '2026-12-31 18:18:28.434131+00', NULL, NULL, NULL, 0, false, NULL, NULL);
INSERT INTO public.hare_outbox VALUES (1, '01a2cd52-3b54-7200-8827-4b3af8473c4f', 'library.loan.inserted', '{"model":"library.Loan","operation":"insert","pk":1,"changed":null,"before":null,"after":{"id":1,"status":"open"},"occurred_at":"2026-12-31T18:17:28.148594+00:00"}', '{}', 'library.Loan:1', NULL, '2026-12-31 18:17:28.151931+00', 0, NULL, NULL, NULL, NULL, NULL, NULL, 0, false, '2026-12-31 18:17:28.207989+00', NULL);
INSERT INTO public.hare_outbox VALUES (2, '01a2cd52-3b5a-737c-9a55-172defae0328', 'paid', '{"number":1,"text":"Zoë''s \"tea\" \\ 茶"}', '{}', NULL, 'invoice:1', '2026-12-31 18:17:28.157587+00', 0, NULL, NULL, NULL, NULL, NULL, NULL, 0, false, '2026-12-31 18:17:28.207989+00', NULL);
INSERT INTO public.hare_outbox VALUES (3, '01a2cd52-3ba0-74a3-8390-5bc18d1edbdb', 'library.loan.updated', '{"model":"library.Loan","operation":"update","pk":1,"changed":["status"],"before":{"id":1,"status":"open"},"after":{"id":1,"status":"returned"},"occurred_at":"2026-12-31T18:17:28.224946+00:00"}', '{}', 'library.Loan:1', NULL, '2026-12-31 18:17:28.229083+00', 0, NULL, NULL, NULL, NULL, NULL, NULL, 0, false, NULL, NULL);
INSERT INTO public.hare_outbox VALUES (8, '01a2cd52-3bb3-70ca-a311-fe6720cd73c4', 'skipped', '{"number":2,"text":"Zoë''s \"tea\" \\ 茶"}', '{}', 'skipped', NULL, '2026-12-31 18:17:28.244506+00', 0, 2, NULL, NULL, NULL, NULL, NULL, 0, false, NULL, NULL);
INSERT INTO public.hare_outbox VALUES (308, '01a2cd52-3cc2-71e0-a5bc-8e84bd102dd6', 'paid', '{"number":2,"text":"Zoë''s \"tea\" \\ 茶"}', '{"tenant":"acme"}', NULL, 'invoice:2', '2026-12-31 18:17:28.517063+00', 0, NULL, NULL, NULL, NULL, NULL, NULL, 0, false, NULL, NULL);
INSERT INTO public.hare_outbox VALUES (4, '01a2cd52-3ba6-7116-a4f6-2f3c924ec94a', 'blocking', '{"number":1,"text":"Zoë''s \"tea\" \\ 茶"}', '{}', 'blocking', NULL, '2026-12-31 18:17:28.232496+00', 1, 1, 'the receiver''s answer: 422', NULL, NULL, NULL, NULL, 0, false, NULL, '2026-12-31 18:17:28.28018+00');
INSERT INTO public.hare_outbox VALUES (5, '01a2cd52-3baa-70f4-a4ea-973f341a420a', 'skipped', '{"number":1,"text":"Zoë''s \"tea\" \\ 茶"}', '{}', 'skipped', NULL, '2026-12-31 18:17:28.235892+00', 1, 1, 'the receiver''s answer: 422', NULL, NULL, NULL, NULL, 0, true, NULL, '2026-12-31 18:17:28.28018+00');
INSERT INTO public.hare_outbox VALUES (7, '01a2cd52-3bb0-77f0-91cc-341ea579c228', 'blocking', '{"number":2,"text":"Zoë''s \"tea\" \\ 茶"}', '{}', 'blocking', NULL, '2026-12-31 18:17:28.242084+00', 0, 1, NULL, '9999-01-01 00:00:00.000001+00', NULL, NULL, NULL, 0, false, NULL, NULL);
INSERT INTO public.hare_outbox VALUES (9, '01a2cd52-3bb5-7660-b49b-b67ed0be48cd', 'retried', '{"number":2,"text":"Zoë''s \"tea\" \\ 茶"}', '{}', 'retried', NULL, '2026-12-31 18:17:28.247461+00', 0, NULL, NULL, '9999-01-01 00:00:00.000001+00', NULL, NULL, NULL, 0, false, NULL, NULL);
INSERT INTO public.hare_outbox VALUES (307, '01a2cd52-3cbf-72bc-a3ab-f594822872d4', 'later', '{"number":1,"text":"Zoë''s \"tea\" \\ 茶"}', '{}', NULL, NULL, '2026-12-31 18:17:28.513081+00', 0, NULL, NULL, '2200-01-01 00:00:00+00', NULL, NULL, NULL, 0, false, NULL, NULL);
INSERT INTO public.hare_outbox VALUES (309, '01a2cd52-4620-7715-8d48-955f0af4614b', 'leased', '{"number":1,"text":"Zoë''s \"tea\" \\ 茶"}', '{}', 'leased', NULL, '2026-12-31 18:17:30.913315+00', 0, NULL, NULL, NULL, '2026-12-31 18:17:40.962801+00', 'released', '01a2cd52-464a-76a7-bfc0-38f54e7024e0', 1, false, NULL, NULL);

INSERT INTO public.hare_rate_limit VALUES ('sms', 1798741049954632);

INSERT INTO public.hare_schedule VALUES ('holds_outbox', 'sent', 11, '01a2cd52-4594-73b9-a962-0534832ac737');
INSERT INTO public.hare_schedule VALUES ('holds_outbox', 'pending', 12, '01a2cd52-459b-718d-80d9-41227b45f439');
INSERT INTO public.hare_schedule VALUES ('holds_outbox', 'replaced', 15, '01a2cd52-45f3-752c-b639-518d5c55cfc7');
INSERT INTO public.hare_schedule VALUES ('holds_outbox', 'undispatched', 16, '01a2cd52-4613-723d-a905-55d2233843d8');
INSERT INTO public.hare_schedule VALUES ('billing_outbox', 'pending', 4, '01a2cd52-4619-74aa-a924-43ecb93ed4e6');

INSERT INTO public.hare_subscription VALUES (1841910834938274229, 'shipping_outbox', 'courier', '["label"]', 727523781248, '2026-12-31 18:17:29.745888+00', '2026-12-31 18:17:30.000019+00', 'now', true, NULL, NULL, NULL);
INSERT INTO public.hare_subscription VALUES (1841910834938274230, 'shipping_outbox', 'sms', '["sms"]', 165352769130, '2026-12-31 18:17:29.745888+00', '2026-12-31 18:17:30.000019+00', 'now', true, NULL, NULL, NULL);
INSERT INTO public.hare_subscription VALUES (1841910834938274231, 'shipping_outbox', 'tracking', '["library.parcel.*","label"]', 119200726177, '2026-12-31 18:17:29.745888+00', '2026-12-31 18:17:30.000019+00', 'now', true, NULL, NULL, NULL);
INSERT INTO public.hare_subscription VALUES (1841910835268947373, 'shipping_outbox', 'archive', '["sms"]', 406361990741, '2026-12-31 18:17:30.068706+00', NULL, 'retained', false, NULL, NULL, NULL);
INSERT INTO public.hare_subscription VALUES (1841910835360141142, 'fines_outbox', 'email', '["notice","reminder"]', 446413675783, '2026-12-31 18:17:30.157474+00', NULL, 'now', true, NULL, NULL, NULL);
INSERT INTO public.hare_subscription VALUES (1841910835541323833, 'fines_outbox#names', 'mail', '[]', 1841910835360141142, '2026-12-31 18:17:30.334002+00', NULL, 'former_name', true, NULL, NULL, NULL);
INSERT INTO public.hare_subscription VALUES (1841910835557132254, 'fines_outbox#changes', '1841910835379107031', '[]', 1798741050348721, '2026-12-31 18:17:30.349298+00', NULL, 'change', true, NULL, NULL, NULL);
INSERT INTO public.hare_subscription VALUES (1841910835729400683, 'holds_outbox', 'announce', '["notice"]', 686112461603, '2026-12-31 18:17:30.51852+00', '2026-12-31 18:17:30.896534+00', 'now', true, NULL, NULL, NULL);
INSERT INTO public.hare_subscription VALUES (1841910835729400684, 'holds_outbox', 'mail', '["reminder"]', 121113274076, '2026-12-31 18:17:30.51852+00', '2026-12-31 18:17:30.896534+00', 'now', true, NULL, NULL, NULL);
INSERT INTO public.hare_subscription VALUES (1841910835729400685, 'holds_outbox', 'prepare', '["library.hold.inserted","library.hold.updated","library.hold.deleted","library.hold.snapshot"]', 1084834588326, '2026-12-31 18:17:30.51852+00', '2026-12-31 18:17:30.896534+00', 'now', true, NULL, NULL, NULL);

INSERT INTO public.hold VALUES (1, 'ready');

INSERT INTO public.holds_outbox VALUES (1, '01a2cd52-44a0-74f8-87d0-3aac54ca16ba', 'library.hold.inserted', '{"model":"library.Hold","operation":"insert","pk":1,"changed":null,"before":null,"after":{"id":1,"status":"placed"},"occurred_at":"2026-12-31T18:17:30.528247+00:00"}', '{"user":"ada"}', 'library.Hold:1', NULL, '2026-12-31 18:17:30.531666+00', 0, NULL, NULL, NULL, NULL, 'hare:dispatched', NULL, 0, false, '2026-12-31 18:17:30.552233+00', NULL);
INSERT INTO public.holds_outbox VALUES (2, '01a2cd52-44e6-704c-80bc-17240729dbcc', 'library.hold.updated', '{"model":"library.Hold","operation":"update","pk":1,"changed":["status"],"before":{"id":1,"status":"placed"},"after":{"id":1,"status":"ready"},"occurred_at":"2026-12-31T18:17:30.598943+00:00"}', '{"user":"ada","hare-cause-id":"01a2cd52-44a0-74f8-87d0-3aac54ca16ba","hare-cause-depth":1}', 'library.Hold:1', NULL, '2026-12-31 18:17:30.603833+00', 0, NULL, NULL, NULL, NULL, 'hare:dispatched', NULL, 0, false, '2026-12-31 18:17:30.616716+00', NULL);
INSERT INTO public.holds_outbox VALUES (3, '01a2cd52-44ed-7390-becd-85cabcef2101', 'notice', '{"hold":1}', '{"user":"ada","hare-cause-id":"01a2cd52-44a0-74f8-87d0-3aac54ca16ba","hare-cause-depth":1}', NULL, NULL, '2026-12-31 18:17:30.606946+00', 0, NULL, NULL, NULL, NULL, 'hare:dispatched', NULL, 0, false, '2026-12-31 18:17:30.616716+00', NULL);
INSERT INTO public.holds_outbox VALUES (4, '01a2cd52-4523-7185-afa2-c399377b3ddc', 'receipt', '1', '{"hare-cause-id":"01a2cd52-44ed-7390-becd-85cabcef2101","hare-cause-depth":2}', NULL, NULL, '2026-12-31 18:17:30.661365+00', 0, NULL, NULL, NULL, NULL, 'hare:dispatched', NULL, 0, false, '2026-12-31 18:17:30.665437+00', NULL);
INSERT INTO public.holds_outbox VALUES (5, '01a2cd52-453a-74de-85b6-814021c0fcce', 'library.patron.inserted', '{"model":"library.Patron","operation":"insert","pk":1,"changed":null,"before":null,"after":{"id":1,"name":"Max"},"occurred_at":"2026-12-31T18:17:30.682214+00:00","hare_erased":["email"]}', '{}', 'library.Patron:1', NULL, '2026-12-31 18:17:30.685466+00', 0, NULL, NULL, NULL, NULL, 'hare:dispatched', NULL, 0, false, '2026-12-31 18:17:30.712363+00', NULL);
INSERT INTO public.holds_outbox VALUES (6, '01a2cd52-453f-743f-872d-de5af1096bb1', 'library.patron.updated', '{"model":"library.Patron","operation":"update","pk":1,"changed":["name"],"before":{"id":1,"name":"Max"},"after":{"id":1,"name":"Maxine"},"occurred_at":"2026-12-31T18:17:30.687392+00:00","hare_erased":["email"]}', '{}', 'library.Patron:1', NULL, '2026-12-31 18:17:30.692703+00', 0, NULL, NULL, NULL, NULL, 'hare:dispatched', NULL, 0, false, '2026-12-31 18:17:30.712363+00', NULL);
INSERT INTO public.holds_outbox VALUES (7, '01a2cd52-4546-723b-917a-006df015383e', 'library.patron.inserted', '{"model":"library.Patron","operation":"insert","pk":2,"changed":null,"before":null,"after":{"id":2,"name":"Max"},"occurred_at":"2026-12-31T18:17:30.694465+00:00","hare_erased":["email"]}', '{}', 'library.Patron:2', NULL, '2026-12-31 18:17:30.696977+00', 0, NULL, NULL, NULL, NULL, 'hare:dispatched', NULL, 0, false, '2026-12-31 18:17:30.712363+00', NULL);
INSERT INTO public.holds_outbox VALUES (8, '01a2cd52-454a-7157-9b0a-6ea53bd68de8', 'library.patron.updated', '{"model":"library.Patron","operation":"update","pk":2,"changed":["email"],"before":{"id":2,"name":"Max"},"after":{"id":2,"name":"Max"},"occurred_at":"2026-12-31T18:17:30.698713+00:00","hare_erased":["email"]}', '{}', 'library.Patron:2', NULL, '2026-12-31 18:17:30.702271+00', 0, NULL, NULL, NULL, NULL, 'hare:dispatched', NULL, 0, false, '2026-12-31 18:17:30.712363+00', NULL);
INSERT INTO public.holds_outbox VALUES (12, '01a2cd52-459b-718d-80d9-41227b45f439', 'reminder', '{"text":"pending"}', '{}', NULL, NULL, '2026-12-31 18:17:30.782947+00', 0, NULL, NULL, '2100-01-01 00:00:00+00', NULL, 'hare:dispatched', NULL, 0, false, '2026-12-31 18:17:30.802956+00', NULL);
INSERT INTO public.holds_outbox VALUES (9, '01a2cd52-4552-7228-9d4f-b3e5ebff492f', 'library.patron.inserted', '{"model":"library.Patron","operation":"insert","pk":3,"changed":null,"before":null,"after":{"id":3,"name":"Max"},"occurred_at":"2026-12-31T18:17:30.706044+00:00","hare_erased":["email"]}', '{}', 'library.Patron:3', NULL, '2026-12-31 18:17:30.706931+00', 0, NULL, NULL, NULL, NULL, 'hare:dispatched', NULL, 0, false, '2026-12-31 18:17:30.712363+00', NULL);
INSERT INTO public.holds_outbox VALUES (10, '01a2cd52-4554-733c-980b-623f26713207', 'library.patron.deleted', '{"model":"library.Patron","operation":"delete","pk":3,"changed":null,"before":{"id":3,"name":"Max"},"after":null,"occurred_at":"2026-12-31T18:17:30.708432+00:00","hare_erased":["email"]}', '{}', 'library.Patron:3', NULL, '2026-12-31 18:17:30.710402+00', 0, NULL, NULL, NULL, NULL, 'hare:dispatched', NULL, 0, false, '2026-12-31 18:17:30.712363+00', NULL);
INSERT INTO public.holds_outbox VALUES (11, '01a2cd52-4594-73b9-a962-0534832ac737', 'reminder', '{"text":"sent"}', '{}', NULL, NULL, '2026-12-31 18:17:30.776691+00', 0, NULL, NULL, '2020-01-01 00:00:00+00', NULL, 'hare:dispatched', NULL, 0, false, '2026-12-31 18:17:30.802956+00', NULL);
INSERT INTO public.holds_outbox VALUES (15, '01a2cd52-45f3-752c-b639-518d5c55cfc7', 'reminder', '{"text":"replacement"}', '{}', NULL, NULL, '2026-12-31 18:17:30.86987+00', 0, NULL, NULL, '2100-01-01 00:00:00+00', NULL, 'hare:dispatched', NULL, 0, false, '2026-12-31 18:17:30.886088+00', NULL);
INSERT INTO public.holds_outbox VALUES (16, '01a2cd52-4613-723d-a905-55d2233843d8', 'reminder', '{"text":"undispatched"}', '{}', NULL, NULL, '2026-12-31 18:17:30.902562+00', 0, NULL, NULL, '2100-01-01 00:00:00+00', NULL, NULL, NULL, 0, false, NULL, NULL);

INSERT INTO public.loan VALUES (1, 'returned');

INSERT INTO public.parcel VALUES (1, 'sent');

INSERT INTO public.patron VALUES (1, 'Maxine', 'max@example.com');
INSERT INTO public.patron VALUES (2, 'Max', 'other@example.com');

INSERT INTO public.reader VALUES (1, 'Zoë');

INSERT INTO public.seaql_migrations VALUES ('m20261201_000001_hare_create_outbox', 1798741047);
INSERT INTO public.seaql_migrations VALUES ('m20261221_000001_hare_leave_room', 1798741047);
INSERT INTO public.seaql_migrations VALUES ('m20261222_000002_hare_create_operation', 1798741047);
INSERT INTO public.seaql_migrations VALUES ('m20261222_000004_hare_create_attempt', 1798741048);
INSERT INTO public.seaql_migrations VALUES ('m20261222_000005_hare_drop_topic_index', 1798741048);
INSERT INTO public.seaql_migrations VALUES ('m20261226_000001_hare_create_horizon', 1798741048);
INSERT INTO public.seaql_migrations VALUES ('m20261201_000002_hare_create_inbox', 1798741048);
INSERT INTO public.seaql_migrations VALUES ('tables', 1798741048);
INSERT INTO public.seaql_migrations VALUES ('m20261222_000001_hare_index_previous', 1798741048);
INSERT INTO public.seaql_migrations VALUES ('m20261222_000003_hare_create_history', 1798741048);
INSERT INTO public.seaql_migrations VALUES ('m20261226_000002_hare_create_history_horizon', 1798741048);
INSERT INTO public.seaql_migrations VALUES ('m20261227_000001_hare_create_rate_limit', 1798741049);
INSERT INTO public.seaql_migrations VALUES ('m20261227_000002_hare_create_subscription', 1798741049);
INSERT INTO public.seaql_migrations VALUES ('shipping', 1798741049);
INSERT INTO public.seaql_migrations VALUES ('fines', 1798741050);
INSERT INTO public.seaql_migrations VALUES ('m20261230_000001_hare_create_schedule', 1798741050);
INSERT INTO public.seaql_migrations VALUES ('holds', 1798741050);

INSERT INTO public.shipping_outbox VALUES (2, '01a2cd52-41fe-72f4-888d-feb76315bc5d', 'library.parcel.updated', '{"model":"library.Parcel","operation":"update","pk":1,"changed":["status"],"before":{"id":1,"status":"packed"},"after":{"id":1,"status":"sent"},"occurred_at":"2026-12-31T18:17:29.854725+00:00"}', '{}', 'library.Parcel:1', NULL, '2026-12-31 18:17:29.859867+00', 0, NULL, NULL, NULL, NULL, 'hare:dispatched', NULL, 0, false, '2026-12-31 18:17:29.877236+00', NULL);
INSERT INTO public.shipping_outbox VALUES (3, '01a2cd52-4205-7741-8163-b4041fff4bb9', 'label', '1', '{}', 'a', NULL, '2026-12-31 18:17:29.863148+00', 0, 1, NULL, NULL, NULL, 'hare:dispatched', NULL, 0, false, '2026-12-31 18:17:29.877236+00', NULL);
INSERT INTO public.shipping_outbox VALUES (4, '01a2cd52-4208-7244-ba56-0c5ce9844a22', 'label', '2', '{}', 'a', NULL, '2026-12-31 18:17:29.86666+00', 0, NULL, NULL, NULL, NULL, 'hare:dispatched', NULL, 0, false, '2026-12-31 18:17:29.877236+00', NULL);
INSERT INTO public.shipping_outbox VALUES (5, '01a2cd52-420c-75e4-8bf3-0263ff3854c9', 'label', '3', '{}', 'b', NULL, '2026-12-31 18:17:29.869928+00', 0, NULL, NULL, NULL, NULL, 'hare:dispatched', NULL, 0, false, '2026-12-31 18:17:29.877236+00', NULL);
INSERT INTO public.shipping_outbox VALUES (6, '01a2cd52-420f-769f-9658-f8d1f26b117a', 'sms', '1', '{}', 'c', NULL, '2026-12-31 18:17:29.872404+00', 0, NULL, NULL, NULL, NULL, 'hare:dispatched', NULL, 0, false, '2026-12-31 18:17:29.877236+00', NULL);
INSERT INTO public.shipping_outbox VALUES (7, '01a2cd52-4211-76ce-8757-baaf978c3786', 'sms', '2', '{}', 'c', NULL, '2026-12-31 18:17:29.87474+00', 0, NULL, NULL, NULL, NULL, 'hare:dispatched', NULL, 0, false, '2026-12-31 18:17:29.877236+00', NULL);
INSERT INTO public.shipping_outbox VALUES (8, '01a2cd52-42dc-743f-8801-5f582d26de93', 'label', '4', '{}', 'd', NULL, '2026-12-31 18:17:30.078486+00', 0, NULL, NULL, NULL, NULL, NULL, NULL, 0, false, NULL, NULL);

SELECT pg_catalog.setval('public.billing_outbox_sequence_seq', 4, true);

SELECT pg_catalog.setval('public.fines_outbox_sequence_seq', 5, true);

SELECT pg_catalog.setval('public.hare_history_sequence_seq', 14, true);

SELECT pg_catalog.setval('public.hare_outbox_sequence_seq', 309, true);

SELECT pg_catalog.setval('public.hare_subscription_id_seq', 1, false);

SELECT pg_catalog.setval('public.holds_outbox_sequence_seq', 16, true);

SELECT pg_catalog.setval('public.loan_id_seq', 1, true);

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

CREATE INDEX hare_history_lane ON public.hare_history USING btree (ordering_key, sequence) WHERE (published_at IS NULL);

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

