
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
);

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

INSERT INTO public.billing_outbox VALUES (2, '01a2e732-82fb-733c-8f00-14fd9a7f0c44', 'invoice', '1', '{}', 'Acme', '1', '2027-01-05 18:52:56.957843+00', 0, NULL, NULL, NULL, NULL, NULL, NULL, 0, false, NULL, NULL, 'Acme', 'yes');
INSERT INTO public.billing_outbox VALUES (1, '01a2e732-82f2-753e-8584-c2c032b2694a', 'invoice', '1', '{}', 'acme', '1', '2027-01-05 18:52:56.948358+00', 0, NULL, NULL, NULL, NULL, NULL, NULL, 0, false, '2027-01-05 18:52:57.012096+00', NULL, 'acme', NULL);
INSERT INTO public.billing_outbox VALUES (3, '01a2e732-8338-766a-beb0-d4389050cdf1', 'invoice', '2', '{}', 'acme', '2', '2027-01-05 18:52:57.016847+00', 0, NULL, NULL, NULL, NULL, NULL, NULL, 0, false, NULL, NULL, 'acme', NULL);
INSERT INTO public.billing_outbox VALUES (4, '01a2e732-8f63-7633-bd98-a3209094507e', 'overdue', '1', '{"hare-not-before-ms":"4102444800000"}', NULL, NULL, '2027-01-05 18:53:00.133627+00', 0, NULL, NULL, '2100-01-01 00:00:00+00', NULL, NULL, NULL, 0, false, NULL, NULL, 'acme', NULL);

INSERT INTO public.fine VALUES (1, 50);

INSERT INTO public.fines_outbox VALUES (1, '01a2e732-8bf0-7611-b487-4268481c36ab', 'notice', '1', '{}', 'a', NULL, '2027-01-05 18:52:59.249553+00', 0, NULL, NULL, NULL, NULL, 'hare:dispatched', NULL, 0, true, '2027-01-05 18:52:59.283402+00', NULL);
INSERT INTO public.fines_outbox VALUES (3, '01a2e732-8c81-769c-8ab2-a025a661b92b', 'receipt', '3', '{}', 'b', NULL, '2027-01-05 18:52:59.394585+00', 0, NULL, NULL, NULL, NULL, 'hare:dispatched', NULL, 0, false, '2027-01-05 18:52:59.41925+00', NULL);
INSERT INTO public.fines_outbox VALUES (4, '01a2e732-8c88-76f9-a024-5726afce161c', 'reminder', '4', '{"hare-not-before-ms":"4102444800000"}', 'c', NULL, '2027-01-05 18:52:59.402322+00', 0, NULL, NULL, '2100-01-01 00:00:00+00', NULL, 'hare:dispatched', NULL, 0, false, '2027-01-05 18:52:59.41925+00', NULL);
INSERT INTO public.fines_outbox VALUES (5, '01a2e732-8d17-75ad-85fd-3c410b806c5b', 'library.fine.inserted', '{"model":"library.Fine","operation":"insert","pk":1,"changed":null,"before":null,"after":{"id":1,"cents":50},"occurred_at":"2027-01-05T18:52:59.543444+00:00"}', '{"hare-outbox-origin":"trigger"}', 'library.Fine:1', NULL, '2027-01-05 18:52:59.544721+00', 0, NULL, NULL, NULL, NULL, NULL, NULL, 0, false, NULL, NULL);

INSERT INTO public.hare_attempt VALUES ('01a2e732-8262-77fc-9a89-8c9d19200ee2', '01a2e732-8223-73f4-b39e-1ecce401d503', 1, '2027-01-05 18:52:56.803395+00', 'vm:26911:7c0e79bc', 'the receiver''s answer: 422');
INSERT INTO public.hare_attempt VALUES ('01a2e732-8262-77fc-9a89-8c9e021b7572', '01a2e732-8227-7075-adee-0c56737dcabe', 1, '2027-01-05 18:52:56.803395+00', 'vm:26911:7c0e79bc', 'the receiver''s answer: 422');
INSERT INTO public.hare_attempt VALUES ('01a2e732-82e0-73d0-a437-af29c45d4ffd', '01a2e732-8229-7073-b336-06342bc9d949', 1, '2027-01-05 18:52:56.929582+00', 'vm:26911:2afa2e15', 'the receiver''s answer: 422');
INSERT INTO public.hare_attempt VALUES ('01a2e732-8a72-754b-acaf-c394d00a4893', '01a2e732-89ec-7128-9636-4dedd1628275', 1, '2027-01-05 18:52:58.867322+00', 'hare:subscription:1842355382739587433:vm:26911:b238b43d', 'no such address');
INSERT INTO public.hare_attempt VALUES ('01a2e732-8a72-754b-acaf-c395c9a5b937', '01a2e732-89fc-737e-8b55-1b1d08d22d6c', 1, '2027-01-05 18:52:58.867322+00', 'hare:subscription:1842355382739587433:vm:26911:b238b43d', 'no such address');
INSERT INTO public.hare_attempt VALUES ('01a2e732-917d-7358-9377-6b15e87de1a7', '01a2e732-9146-723c-aec5-702cc4a4ee29', 1, '2027-01-05 18:53:00.669897+00', 'hare:subscription:1842355384919856089:vm:26911:e2580166', 'out of paper');
INSERT INTO public.hare_attempt VALUES ('01a2e732-9213-72ec-a765-78dab5157074', '01a2e732-91c2-71b6-b206-82c61beac405', 1, '2027-01-05 18:53:00.820053+00', 'hare:subscription:1842355385042036796:vm:26911:6da51b6f', 'the mailbox is full');
INSERT INTO public.hare_attempt VALUES ('01a2e732-93a7-7048-8c8d-624211755943', '01a2e732-9353-71cc-97d6-98ee607144c3', 1, '2027-01-05 18:53:01.224266+00', 'hare:subscription:1842355385448738331:vm:26911:06958484', 'declined');

INSERT INTO public.hare_delivery VALUES (1, 1842355383508186102, '01a2e732-8bf0-7611-b487-4268481c36ab', 'notice', 'a', '2027-01-05 18:52:59.249553+00', 0, NULL, NULL, NULL, NULL, NULL, NULL, 0, false, '2027-01-05 18:52:59.32181+00', NULL);
INSERT INTO public.hare_delivery VALUES (3, 1842355383967869799, '01a2e732-8e06-7175-b7b0-e5941691235f', 'notice', NULL, '2027-01-05 18:52:59.783447+00', 0, NULL, NULL, NULL, NULL, NULL, NULL, 0, false, '2027-01-05 18:52:59.843571+00', NULL);
INSERT INTO public.hare_delivery VALUES (2, 1842355383967869801, '01a2e732-8e04-7384-8f81-ddc5beaa62a9', 'library.hold.updated', 'library.Hold:1', '2027-01-05 18:52:59.782131+00', 0, NULL, NULL, NULL, NULL, NULL, NULL, 0, false, '2027-01-05 18:52:59.845672+00', NULL);
INSERT INTO public.hare_delivery VALUES (4, 1842355382739587433, '01a2e732-89f4-76c1-afec-49569396e75f', 'label', 'a', '2027-01-05 18:52:58.742431+00', 0, NULL, NULL, NULL, NULL, NULL, NULL, 0, false, NULL, NULL);
INSERT INTO public.hare_delivery VALUES (2, 1842355382739587435, '01a2e732-89dd-7004-9acc-21f65e46a993', 'library.parcel.updated', 'library.Parcel:1', '2027-01-05 18:52:58.722303+00', 0, NULL, NULL, NULL, NULL, NULL, NULL, 0, false, '2027-01-05 18:52:58.850523+00', NULL);
INSERT INTO public.hare_delivery VALUES (3, 1842355382739587435, '01a2e732-89ec-7128-9636-4dedd1628275', 'label', 'a', '2027-01-05 18:52:58.733967+00', 0, 1, NULL, NULL, NULL, NULL, NULL, 0, false, '2027-01-05 18:52:58.850523+00', NULL);
INSERT INTO public.hare_delivery VALUES (4, 1842355382739587435, '01a2e732-89f4-76c1-afec-49569396e75f', 'label', 'a', '2027-01-05 18:52:58.742431+00', 0, NULL, NULL, NULL, NULL, NULL, NULL, 0, false, '2027-01-05 18:52:58.850523+00', NULL);
INSERT INTO public.hare_delivery VALUES (5, 1842355382739587435, '01a2e732-89fc-737e-8b55-1b1d08d22d6c', 'label', 'b', '2027-01-05 18:52:58.750105+00', 0, NULL, NULL, NULL, NULL, NULL, NULL, 0, false, '2027-01-05 18:52:58.850523+00', NULL);
INSERT INTO public.hare_delivery VALUES (3, 1842355382739587433, '01a2e732-89ec-7128-9636-4dedd1628275', 'label', 'a', '2027-01-05 18:52:58.733967+00', 1, 1, 'no such address', NULL, NULL, NULL, NULL, 0, false, NULL, '2027-01-05 18:52:58.857675+00');
INSERT INTO public.hare_delivery VALUES (5, 1842355382739587433, '01a2e732-89fc-737e-8b55-1b1d08d22d6c', 'label', 'b', '2027-01-05 18:52:58.750105+00', 1, NULL, 'no such address', '2027-01-05 18:54:03.224073+00', NULL, NULL, NULL, 0, false, NULL, NULL);
INSERT INTO public.hare_delivery VALUES (6, 1842355382739587434, '01a2e732-89ff-7223-8ce0-921326e4d9ff', 'sms', 'c', '2027-01-05 18:52:58.752884+00', 0, NULL, NULL, NULL, NULL, NULL, NULL, 0, false, '2027-01-05 18:52:58.871899+00', NULL);
INSERT INTO public.hare_delivery VALUES (7, 1842355382739587434, '01a2e732-8a02-7102-a308-0b1978b2efac', 'sms', 'c', '2027-01-05 18:52:58.755047+00', 0, NULL, NULL, NULL, NULL, NULL, NULL, 0, false, NULL, NULL);
INSERT INTO public.hare_delivery VALUES (1, 1842355383459534782, '01a2e732-8bf0-7611-b487-4268481c36ab', 'notice', 'a', '2027-01-05 18:52:59.249553+00', 0, NULL, NULL, NULL, NULL, NULL, NULL, 0, false, NULL, NULL);
INSERT INTO public.hare_delivery VALUES (1, 1842355385448738330, '01a2e732-9347-7470-8721-4b11d803a560', 'paid', 'paid', '2027-01-05 18:53:01.129297+00', 0, NULL, NULL, NULL, NULL, NULL, NULL, 0, false, '2027-01-05 18:53:01.197876+00', NULL);
INSERT INTO public.hare_delivery VALUES (4, 1842355383459534782, '01a2e732-8c88-76f9-a024-5726afce161c', 'reminder', 'c', '2027-01-05 18:52:59.402322+00', 0, NULL, NULL, '2100-01-01 00:00:00+00', NULL, NULL, NULL, 0, false, NULL, NULL);
INSERT INTO public.hare_delivery VALUES (3, 1842355383508186102, '01a2e732-8c81-769c-8ab2-a025a661b92b', 'receipt', 'b', '2027-01-05 18:52:59.394585+00', 0, NULL, NULL, NULL, NULL, NULL, NULL, 0, false, '2027-01-05 18:52:59.443844+00', NULL);
INSERT INTO public.hare_delivery VALUES (1, 1842355383967869801, '01a2e732-8db0-719b-92c1-883af3e9c85a', 'library.hold.inserted', 'library.Hold:1', '2027-01-05 18:52:59.703953+00', 0, NULL, NULL, NULL, NULL, NULL, NULL, 0, false, '2027-01-05 18:52:59.78902+00', NULL);
INSERT INTO public.hare_delivery VALUES (12, 1842355383967869800, '01a2e732-8ed8-7184-8cd8-336b38a32e36', 'reminder', NULL, '2027-01-05 18:52:59.994655+00', 0, NULL, NULL, '2100-01-01 00:00:00+00', NULL, NULL, NULL, 0, false, NULL, NULL);
INSERT INTO public.hare_delivery VALUES (11, 1842355383967869800, '01a2e732-8ecb-7399-a8a6-3877fec1df76', 'reminder', NULL, '2027-01-05 18:52:59.98518+00', 0, NULL, NULL, '2020-01-01 00:00:00+00', NULL, NULL, NULL, 0, false, '2027-01-05 18:53:00.063452+00', NULL);
INSERT INTO public.hare_delivery VALUES (15, 1842355383967869800, '01a2e732-8f3e-7106-b833-8be0d4574923', 'reminder', NULL, '2027-01-05 18:53:00.099757+00', 0, NULL, NULL, '2100-01-01 00:00:00+00', NULL, NULL, NULL, 0, false, NULL, NULL);
INSERT INTO public.hare_delivery VALUES (1, 1842355384919856089, '01a2e732-9146-723c-aec5-702cc4a4ee29', 'letter', NULL, '2027-01-05 18:53:00.616046+00', 1, 1, 'out of paper', NULL, NULL, NULL, NULL, 0, false, NULL, '2027-01-05 18:53:00.654216+00');
INSERT INTO public.hare_delivery VALUES (2, 1842355384886254452, '01a2e732-916d-737d-a63a-9df7a58d2c8d', 'hare.failed.print', NULL, '2027-01-05 18:53:00.661798+00', 0, NULL, NULL, NULL, NULL, NULL, NULL, 0, false, NULL, NULL);
INSERT INTO public.hare_delivery VALUES (3, 1842355385042036796, '01a2e732-91c2-71b6-b206-82c61beac405', 'reminder', NULL, '2027-01-05 18:53:00.745398+00', 1, NULL, 'the mailbox is full', '2027-01-05 19:51:08.997524+00', NULL, NULL, NULL, 0, false, NULL, NULL);
INSERT INTO public.hare_delivery VALUES (4, 1842355385042036796, '01a2e732-91fd-7092-8e66-007b3dd340d9', 'reminder', NULL, '2027-01-05 18:53:00.806984+00', 0, NULL, NULL, '2020-01-01 00:00:00+00', NULL, NULL, NULL, 0, false, '2027-01-05 18:53:00.872536+00', NULL);
INSERT INTO public.hare_delivery VALUES (5, 1842355385042036796, '01a2e732-9238-77ad-a903-b81b2cebe91c', 'reminder', NULL, '2027-01-05 18:53:00.865916+00', 0, NULL, NULL, '2100-01-01 00:00:00+00', NULL, NULL, NULL, 0, false, NULL, NULL);
INSERT INTO public.hare_delivery VALUES (1, 1842355385373875391, '01a2e732-9347-7470-8721-4b11d803a560', 'paid', 'paid', '2027-01-05 18:53:01.129297+00', 0, NULL, NULL, NULL, NULL, NULL, NULL, 0, false, NULL, NULL);
INSERT INTO public.hare_delivery VALUES (2, 1842355385373875391, '01a2e732-934a-77cc-999c-0de629988620', 'paid', 'paid', '2027-01-05 18:53:01.131776+00', 0, NULL, NULL, NULL, NULL, NULL, NULL, 0, false, NULL, NULL);
INSERT INTO public.hare_delivery VALUES (2, 1842355385448738330, '01a2e732-934a-77cc-999c-0de629988620', 'paid', 'paid', '2027-01-05 18:53:01.131776+00', 0, NULL, NULL, NULL, NULL, NULL, NULL, 0, false, '2027-01-05 18:53:01.197876+00', NULL);
INSERT INTO public.hare_delivery VALUES (2, 1842355385448738332, '01a2e732-934a-77cc-999c-0de629988620', 'paid', 'paid', '2027-01-05 18:53:01.131776+00', 0, NULL, NULL, NULL, NULL, NULL, NULL, 0, false, '2027-01-05 18:53:01.199343+00', NULL);
INSERT INTO public.hare_delivery VALUES (4, 1842355385448738331, '01a2e732-9353-71cc-97d6-98ee607144c3', 'charge', 'charge', '2027-01-05 18:53:01.140943+00', 1, 1, 'declined', NULL, NULL, NULL, NULL, 0, false, NULL, '2027-01-05 18:53:01.21723+00');
INSERT INTO public.hare_delivery VALUES (5, 1842355385416665624, '01a2e732-93a0-75ef-be6d-7da115feb973', 'hare.failed.card', NULL, '2027-01-05 18:53:01.219614+00', 0, NULL, NULL, NULL, NULL, NULL, NULL, 0, false, NULL, NULL);
INSERT INTO public.hare_delivery VALUES (1, 1842355385448738332, '01a2e732-9347-7470-8721-4b11d803a560', 'paid', 'paid', '2027-01-05 18:53:01.129297+00', 0, NULL, NULL, '2027-01-05 18:53:01.311632+00', NULL, NULL, NULL, 1, false, NULL, NULL);
INSERT INTO public.hare_delivery VALUES (3, 1842355385692135920, '01a2e732-934f-75d5-9561-f3d2ba3db583', 'due', 'due', '2027-01-05 18:53:01.136657+00', 0, NULL, NULL, '2100-01-01 00:00:00+00', NULL, NULL, NULL, 0, false, NULL, NULL);

INSERT INTO public.hare_history VALUES (1, '01a2e732-8369-77f5-b938-6d862a528967', 'library.reader.snapshot', '{"model":"library.Reader","operation":"snapshot","pk":1,"changed":null,"before":null,"after":{"id":1,"name":"Zoe"},"occurred_at":"2027-01-05T18:52:57.065936+00:00"}', '{}', 'library.Reader:1', NULL, '2027-01-05 18:52:57.066634+00', 0, NULL, NULL, NULL, NULL, NULL, NULL, 0, false, NULL, NULL);
INSERT INTO public.hare_history VALUES (2, '01a2e732-8371-72d8-8eb7-8124cf1430c3', 'library.reader.updated', '{"model":"library.Reader","operation":"update","pk":1,"changed":["name"],"before":{"id":1,"name":"Zoe"},"after":{"id":1,"name":"Zoë"},"occurred_at":"2027-01-05T18:52:57.073899+00:00"}', '{"user":"ada"}', 'library.Reader:1', NULL, '2027-01-05 18:52:57.07956+00', 0, NULL, NULL, NULL, NULL, NULL, NULL, 0, false, NULL, NULL);
INSERT INTO public.hare_history VALUES (3, '01a2e732-8384-70c9-8ac9-fac45e8faba6', 'library.reader.inserted', '{"model":"library.Reader","operation":"insert","pk":2,"changed":null,"before":null,"after":{"id":2,"name":"Max"},"occurred_at":"2027-01-05T18:52:57.092561+00:00"}', '{}', 'library.Reader:2', NULL, '2027-01-05 18:52:57.096322+00', 0, NULL, NULL, NULL, NULL, NULL, NULL, 0, false, NULL, NULL);
INSERT INTO public.hare_history VALUES (4, '01a2e732-838c-70c9-89ce-8f812aeb3966', 'library.reader.deleted', '{"model":"library.Reader","operation":"delete","pk":2,"changed":null,"before":{"id":2,"name":"Max"},"after":null,"occurred_at":"2027-01-05T18:52:57.100315+00:00"}', '{}', 'library.Reader:2', NULL, '2027-01-05 18:52:57.102347+00', 0, NULL, NULL, NULL, NULL, NULL, NULL, 0, false, NULL, NULL);
INSERT INTO public.hare_history VALUES (5, '01a2e732-8393-75ff-83f9-cb3f985a8ffa', 'library.reader.inserted', '{"changed":null,"model":"library.Reader","occurred_at":"2027-01-05T18:52:57.107794+00:00","operation":"insert","pk":3}', '{}', 'library.Reader:3', NULL, '2027-01-05 18:52:57.111623+00', 0, NULL, NULL, NULL, NULL, NULL, NULL, 0, false, NULL, NULL);
INSERT INTO public.hare_history VALUES (6, '01a2e732-839b-73df-90a0-ffefe4fe1487', 'library.reader.deleted', '{"changed":null,"model":"library.Reader","occurred_at":"2027-01-05T18:52:57.115024+00:00","operation":"delete","pk":3}', '{}', 'library.Reader:3', NULL, '2027-01-05 18:52:57.116955+00', 0, NULL, NULL, NULL, NULL, NULL, NULL, 0, false, NULL, NULL);
INSERT INTO public.hare_history VALUES (7, '01a2e732-8db0-719b-92c1-883af3e9c85a', 'library.hold.inserted', '{"model":"library.Hold","operation":"insert","pk":1,"changed":null,"before":null,"after":{"id":1,"status":"placed"},"occurred_at":"2027-01-05T18:52:59.696450+00:00"}', '{"user":"ada"}', 'library.Hold:1', NULL, '2027-01-05 18:52:59.704285+00', 0, NULL, NULL, NULL, NULL, NULL, NULL, 0, false, NULL, NULL);
INSERT INTO public.hare_history VALUES (8, '01a2e732-8e04-7384-8f81-ddc5beaa62a9', 'library.hold.updated', '{"model":"library.Hold","operation":"update","pk":1,"changed":["status"],"before":{"id":1,"status":"placed"},"after":{"id":1,"status":"ready"},"occurred_at":"2027-01-05T18:52:59.780161+00:00"}', '{"user":"ada","hare-cause-id":"01a2e732-8db0-719b-92c1-883af3e9c85a","hare-cause-depth":1}', 'library.Hold:1', NULL, '2027-01-05 18:52:59.782192+00', 0, NULL, NULL, NULL, NULL, NULL, NULL, 0, false, NULL, NULL);
INSERT INTO public.hare_history VALUES (9, '01a2e732-8e5b-7588-9958-ba97d04245e1', 'library.patron.inserted', '{"model":"library.Patron","operation":"insert","pk":1,"changed":null,"before":null,"after":{"id":1,"name":"Max"},"occurred_at":"2027-01-05T18:52:59.867571+00:00","hare_erased":["email"]}', '{}', 'library.Patron:1', NULL, '2027-01-05 18:52:59.86918+00', 0, NULL, NULL, NULL, NULL, NULL, NULL, 0, false, NULL, NULL);
INSERT INTO public.hare_history VALUES (10, '01a2e732-8e5f-705c-9eba-a7b09e713152', 'library.patron.updated', '{"model":"library.Patron","operation":"update","pk":1,"changed":["name"],"before":{"id":1,"name":"Max"},"after":{"id":1,"name":"Maxine"},"occurred_at":"2027-01-05T18:52:59.871976+00:00","hare_erased":["email"]}', '{}', 'library.Patron:1', NULL, '2027-01-05 18:52:59.88386+00', 0, NULL, NULL, NULL, NULL, NULL, NULL, 0, false, NULL, NULL);
INSERT INTO public.hare_history VALUES (11, '01a2e732-8e6f-729e-8a8e-ee3f43f2c95b', 'library.patron.inserted', '{"model":"library.Patron","operation":"insert","pk":2,"changed":null,"before":null,"after":{"id":2,"name":"Max"},"occurred_at":"2027-01-05T18:52:59.887937+00:00","hare_erased":["email"]}', '{}', 'library.Patron:2', NULL, '2027-01-05 18:52:59.891791+00', 0, NULL, NULL, NULL, NULL, NULL, NULL, 0, false, NULL, NULL);
INSERT INTO public.hare_history VALUES (12, '01a2e732-8e7a-73f9-897f-e53a59076344', 'library.patron.updated', '{"model":"library.Patron","operation":"update","pk":2,"changed":["email"],"before":{"id":2,"name":"Max"},"after":{"id":2,"name":"Max"},"occurred_at":"2027-01-05T18:52:59.898381+00:00","hare_erased":["email"]}', '{}', 'library.Patron:2', NULL, '2027-01-05 18:52:59.900731+00', 0, NULL, NULL, NULL, NULL, NULL, NULL, 0, false, NULL, NULL);
INSERT INTO public.hare_history VALUES (13, '01a2e732-8e7f-774e-8a7b-5c0c7dbf2c73', 'library.patron.inserted', '{"model":"library.Patron","operation":"insert","pk":3,"changed":null,"before":null,"after":{"id":3,"name":"Max"},"occurred_at":"2027-01-05T18:52:59.903441+00:00","hare_erased":["email"]}', '{}', 'library.Patron:3', NULL, '2027-01-05 18:52:59.904088+00', 0, NULL, NULL, NULL, NULL, NULL, NULL, 0, false, NULL, NULL);
INSERT INTO public.hare_history VALUES (14, '01a2e732-8e83-74fb-854f-0972fb4ce445', 'library.patron.deleted', '{"model":"library.Patron","operation":"delete","pk":3,"changed":null,"before":{"id":3,"name":"Max"},"after":null,"occurred_at":"2027-01-05T18:52:59.907762+00:00","hare_erased":["email"]}', '{}', 'library.Patron:3', NULL, '2027-01-05 18:52:59.909061+00', 0, NULL, NULL, NULL, NULL, NULL, NULL, 0, false, NULL, NULL);

INSERT INTO public.hare_horizon VALUES ('shipping_outbox', 'library.parcel.inserted', '2027-01-05 18:52:58.518861+00');
INSERT INTO public.hare_horizon VALUES ('fines_outbox', 'receipt', '2027-01-05 18:52:59.257141+00');

INSERT INTO public.hare_inbox VALUES ('billing', '0190163d-8694-739b-aea5-966c26f8ad91', '2027-01-05 18:52:57.020968+00');
INSERT INTO public.hare_inbox VALUES ('mail', '0190163d-8694-739b-aea5-966c26f8ad91', '2027-01-05 18:52:57.023607+00');
INSERT INTO public.hare_inbox VALUES ('prepare', '01a2e732-8db0-719b-92c1-883af3e9c85a', '2027-01-05 18:52:59.774506+00');

INSERT INTO public.hare_migration VALUES ('m20261201_000001_hare_create_outbox', 1799175180);
INSERT INTO public.hare_migration VALUES ('m20261221_000001_hare_leave_room', 1799175180);
INSERT INTO public.hare_migration VALUES ('m20261222_000002_hare_create_operation', 1799175180);
INSERT INTO public.hare_migration VALUES ('m20261222_000004_hare_create_attempt', 1799175180);
INSERT INTO public.hare_migration VALUES ('m20261222_000005_hare_drop_topic_index', 1799175180);
INSERT INTO public.hare_migration VALUES ('m20261226_000001_hare_create_horizon', 1799175180);
INSERT INTO public.hare_migration VALUES ('m20270101_000003_hare_vacuum_outbox', 1799175180);
INSERT INTO public.hare_migration VALUES ('m20261201_000002_hare_create_inbox', 1799175180);
INSERT INTO public.hare_migration VALUES ('m20261222_000001_hare_index_previous', 1799175180);
INSERT INTO public.hare_migration VALUES ('m20261222_000003_hare_create_history', 1799175180);
INSERT INTO public.hare_migration VALUES ('m20261226_000002_hare_create_history_horizon', 1799175180);
INSERT INTO public.hare_migration VALUES ('m20270101_000002_hare_drop_history_lane', 1799175180);
INSERT INTO public.hare_migration VALUES ('m20261227_000001_hare_create_rate_limit', 1799175180);
INSERT INTO public.hare_migration VALUES ('m20261227_000002_hare_create_subscription', 1799175180);
INSERT INTO public.hare_migration VALUES ('m20270101_000004_hare_vacuum_delivery', 1799175180);
INSERT INTO public.hare_migration VALUES ('m20270103_000002_hare_add_pending_copy', 1799175180);
INSERT INTO public.hare_migration VALUES ('m20261230_000001_hare_create_schedule', 1799175180);
INSERT INTO public.hare_migration VALUES ('m20270101_000001_hare_extend_schedule', 1799175180);
INSERT INTO public.hare_migration VALUES ('m20270103_000001_hare_add_earlier_causes', 1799175180);

INSERT INTO public.hare_operation VALUES ('01a2e732-83c5-7059-9760-2a00eead2827', 'public.hare_outbox', 'replay', 'paid', 'vm:26911:0aeddde7', NULL, NULL, '2027-01-05 18:52:57.158699+00', '2027-01-05 18:53:58.195757+00', '2027-01-05 18:52:58.200477+00', NULL);
INSERT INTO public.hare_operation VALUES ('01a2e732-87e8-725b-872c-8d5f78b369f6', 'public.hare_outbox', 'pause', 'later', 'ada', NULL, NULL, '2027-01-05 18:52:58.217344+00', NULL, '2027-01-05 18:52:58.237581+00', 'ada');
INSERT INTO public.hare_operation VALUES ('01a2e732-8805-7148-93fc-88c5de9fcb55', 'public.hare_outbox', 'pause', 'mail.*', 'ada', 'the provider is down', NULL, '2027-01-05 18:52:58.24704+00', NULL, NULL, NULL);
INSERT INTO public.hare_operation VALUES ('01a2e732-881b-770f-a58c-fc98b313c71d', 'public.hare_outbox', 'pause', 'sms', 'ada', NULL, NULL, '2027-01-05 18:52:58.268714+00', '2076-12-23 18:52:58.268618+00', NULL, NULL);
INSERT INTO public.hare_operation VALUES ('01a2e732-8af7-76b5-96d3-50ee2f409003', 'public.shipping_outbox#1842355382739587435', 'pause', 'label', 'ada', 'moving', NULL, '2027-01-05 18:52:59.00082+00', NULL, NULL, NULL);
INSERT INTO public.hare_operation VALUES ('01a2e732-8b1f-7215-a0b8-8a31c7243feb', 'public.shipping_outbox', 'subscription', NULL, 'ada', 'Created the subscription archive with the topics `sms`', 0, '2027-01-05 18:52:59.044012+00', NULL, '2027-01-05 18:52:59.043878+00', NULL);
INSERT INTO public.hare_operation VALUES ('01a2e732-9303-71f2-8c49-ae5fd1dfc26e', 'public.invoices_outbox', 'subscription', NULL, 'ada', 'Created the subscription former with the topics `paid`', 0, '2027-01-05 18:53:01.060382+00', NULL, '2027-01-05 18:53:01.060312+00', NULL);
INSERT INTO public.hare_operation VALUES ('01a2e732-9325-765d-ba9f-acbbb86eee5c', 'public.invoices_outbox', 'subscription', NULL, 'ada', 'Created the subscription unpaid with the topics `hare.failed.card`', 0, '2027-01-05 18:53:01.093943+00', NULL, '2027-01-05 18:53:01.093891+00', NULL);
INSERT INTO public.hare_operation VALUES ('01a2e732-9409-71eb-a9b7-e4603bb5e8a1', 'public.invoices_outbox#1842355385448738332', 'resend', NULL, 'ada', 'the event 01a2e732-9347-7470-8721-4b11d803a560 (topic paid)', 1, '2027-01-05 18:53:01.321841+00', NULL, '2027-01-05 18:53:01.321784+00', NULL);
INSERT INTO public.hare_operation VALUES ('01a2e732-945e-71e8-a713-573f2ac13108', 'public.invoices_outbox', 'subscription', NULL, 'ada', 'Created the subscription partner with the topics `paid`, `due`', 0, '2027-01-05 18:53:01.411848+00', NULL, '2027-01-05 18:53:01.411739+00', NULL);

INSERT INTO public.hare_outbox VALUES (6, '01a2e732-8229-7073-b336-06342bc9d949', 'retried', '{"number":1,"text":"Zoë''s \"tea\" \\ 茶"}', '{}', 'retried', NULL, '2027-01-05 18:52:56.746445+00', 1, NULL, 'the receiver''s answer: 422', '2027-01-05 18:53:56.919879+00', NULL, NULL, NULL, 0, false, NULL, NULL);
INSERT INTO public.hare_outbox VALUES (1, '01a2e732-81ba-77db-9dbe-19cf93e1d960', 'library.loan.inserted', '{"model":"library.Loan","operation":"insert","pk":1,"changed":null,"before":null,"after":{"id":1,"status":"open"},"occurred_at":"2027-01-05T18:52:56.634482+00:00"}', '{}', 'library.Loan:1', NULL, '2027-01-05 18:52:56.636808+00', 0, NULL, NULL, NULL, NULL, NULL, NULL, 0, false, '2027-01-05 18:52:56.720779+00', NULL);
INSERT INTO public.hare_outbox VALUES (2, '01a2e732-81c1-7277-8147-1f27180b6cdd', 'paid', '{"number":1,"text":"Zoë''s \"tea\" \\ 茶"}', '{}', NULL, 'invoice:1', '2027-01-05 18:52:56.643151+00', 0, NULL, NULL, NULL, NULL, NULL, NULL, 0, false, '2027-01-05 18:52:56.720779+00', NULL);
INSERT INTO public.hare_outbox VALUES (3, '01a2e732-821e-7677-967a-0e5c7f921c8f', 'library.loan.updated', '{"model":"library.Loan","operation":"update","pk":1,"changed":["status"],"before":{"id":1,"status":"open"},"after":{"id":1,"status":"returned"},"occurred_at":"2027-01-05T18:52:56.734117+00:00"}', '{}', 'library.Loan:1', NULL, '2027-01-05 18:52:56.736382+00', 0, NULL, NULL, NULL, NULL, NULL, NULL, 0, false, NULL, NULL);
INSERT INTO public.hare_outbox VALUES (8, '01a2e732-8232-70a6-8ca1-e62523225c9b', 'skipped', '{"number":2,"text":"Zoë''s \"tea\" \\ 茶"}', '{}', 'skipped', NULL, '2027-01-05 18:52:56.754589+00', 0, 2, NULL, NULL, NULL, NULL, NULL, 0, false, NULL, NULL);
INSERT INTO public.hare_outbox VALUES (4, '01a2e732-8223-73f4-b39e-1ecce401d503', 'blocking', '{"number":1,"text":"Zoë''s \"tea\" \\ 茶"}', '{}', 'blocking', NULL, '2027-01-05 18:52:56.740169+00', 1, 1, 'the receiver''s answer: 422', NULL, NULL, NULL, NULL, 0, false, NULL, '2027-01-05 18:52:56.799904+00');
INSERT INTO public.hare_outbox VALUES (5, '01a2e732-8227-7075-adee-0c56737dcabe', 'skipped', '{"number":1,"text":"Zoë''s \"tea\" \\ 茶"}', '{}', 'skipped', NULL, '2027-01-05 18:52:56.744485+00', 1, 1, 'the receiver''s answer: 422', NULL, NULL, NULL, NULL, 0, true, NULL, '2027-01-05 18:52:56.799904+00');
INSERT INTO public.hare_outbox VALUES (7, '01a2e732-822d-77b1-acf6-7f5afac123c4', 'blocking', '{"number":2,"text":"Zoë''s \"tea\" \\ 茶"}', '{}', 'blocking', NULL, '2027-01-05 18:52:56.750007+00', 0, 1, NULL, '9999-01-01 00:00:00.000001+00', NULL, NULL, NULL, 0, false, NULL, NULL);
INSERT INTO public.hare_outbox VALUES (9, '01a2e732-8237-7167-9764-ec82d95e60e0', 'retried', '{"number":2,"text":"Zoë''s \"tea\" \\ 茶"}', '{}', 'retried', NULL, '2027-01-05 18:52:56.76126+00', 0, NULL, NULL, '9999-01-01 00:00:00.000001+00', NULL, NULL, NULL, 0, false, NULL, NULL);
INSERT INTO public.hare_outbox VALUES (308, '01a2e732-8347-763d-815a-8ec6fe72d908', 'paid', '{"number":2,"text":"Zoë''s \"tea\" \\ 茶"}', '{"tenant":"acme"}', NULL, 'invoice:2', '2027-01-05 18:52:57.035449+00', 0, NULL, NULL, NULL, NULL, NULL, NULL, 0, false, NULL, NULL);
INSERT INTO public.hare_outbox VALUES (307, '01a2e732-8343-7655-9d72-19b17f683f25', 'later', '{"number":1,"text":"Zoë''s \"tea\" \\ 茶"}', '{"hare-not-before-ms":"7258118400000"}', NULL, NULL, '2027-01-05 18:52:57.028399+00', 0, NULL, NULL, '2200-01-01 00:00:00+00', NULL, NULL, NULL, 0, false, NULL, NULL);
INSERT INTO public.hare_outbox VALUES (309, '01a2e732-9487-7157-96b9-b00985d1c6fd', 'leased', '{"number":1,"text":"Zoë''s \"tea\" \\ 茶"}', '{"hare-outbox-transaction-id":"80a438ec-e0da-8e81-8223-2798357d012f"}', 'leased', NULL, '2027-01-05 18:53:01.449733+00', 0, NULL, NULL, NULL, '2027-01-05 18:53:11.522147+00', 'released', '01a2e732-94c3-7402-afef-e30a896cec8f', 1, false, NULL, NULL);

INSERT INTO public.hare_rate_limit VALUES ('sms', 1799175178865228);

INSERT INTO public.hare_schedule VALUES ('holds_outbox', 'sent', 11, '01a2e732-8ecb-7399-a8a6-3877fec1df76', NULL, NULL, NULL, NULL);
INSERT INTO public.hare_schedule VALUES ('holds_outbox', 'pending', 12, '01a2e732-8ed8-7184-8cd8-336b38a32e36', NULL, NULL, NULL, NULL);
INSERT INTO public.hare_schedule VALUES ('holds_outbox', 'replaced', 15, '01a2e732-8f3e-7106-b833-8be0d4574923', NULL, NULL, NULL, NULL);
INSERT INTO public.hare_schedule VALUES ('holds_outbox', 'undispatched', 16, '01a2e732-8f58-76fc-b811-97a24746af56', NULL, NULL, NULL, NULL);
INSERT INTO public.hare_schedule VALUES ('billing_outbox', 'pending', 4, '01a2e732-8f63-7633-bd98-a3209094507e', NULL, NULL, NULL, NULL);
INSERT INTO public.hare_schedule VALUES ('renewals_outbox', 'reindex', 6, '01a2e732-90c2-76e4-847b-470d0af5713b', NULL, NULL, '2096-12-18 18:53:00.479572+00', NULL);
INSERT INTO public.hare_schedule VALUES ('recalls_outbox', 'loan:1', 5, '01a2e732-9238-77ad-a903-b81b2cebe91c', '[[3,"01a2e732-91c2-71b6-b206-82c61beac405"],[4,"01a2e732-91fd-7092-8e66-007b3dd340d9"]]', '01a2e732-91fd-7092-8e66-007b3dd340d9', NULL, '["01a2e732-91c2-71b6-b206-82c61beac405"]');

INSERT INTO public.hare_subscription VALUES (1842355385448738331, 'invoices_outbox', 'card', '["charge"]', 824188135682, '2027-01-05 18:53:01.105145+00', '2027-01-05 18:53:01.26302+00', 'now', true, NULL, NULL, NULL, NULL);
INSERT INTO public.hare_subscription VALUES (1842355385448738332, 'invoices_outbox', 'ledger', '["paid"]', 865305023257, '2027-01-05 18:53:01.105145+00', '2027-01-05 18:53:01.26302+00', 'now', true, NULL, NULL, NULL, NULL);
INSERT INTO public.hare_subscription VALUES (1842355385692135920, 'invoices_outbox', 'partner', '["paid","due"]', 1075243948072, '2027-01-05 18:53:01.346749+00', NULL, 'now', true, NULL, NULL, NULL, NULL);
INSERT INTO public.hare_subscription VALUES (1842355383967869799, 'holds_outbox', 'announce', '["notice"]', 900089024497, '2027-01-05 18:52:59.662217+00', '2027-01-05 18:53:00.11215+00', 'now', true, NULL, NULL, NULL, NULL);
INSERT INTO public.hare_subscription VALUES (1842355383967869800, 'holds_outbox', 'mail', '["reminder"]', 937671174612, '2027-01-05 18:52:59.662217+00', '2027-01-05 18:53:00.11215+00', 'now', true, NULL, NULL, NULL, NULL);
INSERT INTO public.hare_subscription VALUES (1842355383967869801, 'holds_outbox', 'prepare', '["library.hold.inserted","library.hold.updated","library.hold.deleted","library.hold.snapshot"]', 981330577062, '2027-01-05 18:52:59.662217+00', '2027-01-05 18:53:00.11215+00', 'now', true, NULL, NULL, NULL, NULL);
INSERT INTO public.hare_subscription VALUES (1842355384886254452, 'recalls_outbox', 'alert', '["hare.failed.print"]', 786421629159, '2027-01-05 18:53:00.558781+00', NULL, 'now', true, NULL, NULL, NULL, NULL);
INSERT INTO public.hare_subscription VALUES (1842355385773530795, 'invoices_outbox', 'customer', '["paid","due"]', 279000717856, '2027-01-05 18:53:01.414935+00', NULL, 'now', true, NULL, NULL, NULL, '{"due_after_us":1799175181414935,"needs_all_rows":false,"position":null,"topics":["paid","due"]}');
INSERT INTO public.hare_subscription VALUES (1842355385448738330, 'invoices_outbox', 'archive', '["paid","due"]', 886993899409, '2027-01-05 18:53:01.105145+00', '2027-01-05 18:53:01.26302+00', 'now', true, NULL, NULL, NULL, '{"due_after_us":1799175181414935,"needs_all_rows":false,"position":null,"topics":["due"]}');
INSERT INTO public.hare_subscription VALUES (1842355385781786568, 'invoices_outbox#changes', '1842355385448738330', '[]', 1799175181427285, '2027-01-05 18:53:01.414935+00', NULL, 'change', true, NULL, NULL, NULL, NULL);
INSERT INTO public.hare_subscription VALUES (1842355382739587433, 'shipping_outbox', 'courier', '["label"]', 168168400302, '2027-01-05 18:52:58.470968+00', '2027-01-05 18:52:58.950088+00', 'now', true, NULL, NULL, NULL, NULL);
INSERT INTO public.hare_subscription VALUES (1842355382739587434, 'shipping_outbox', 'sms', '["sms"]', 763930869204, '2027-01-05 18:52:58.470968+00', '2027-01-05 18:52:58.950088+00', 'now', true, NULL, NULL, NULL, NULL);
INSERT INTO public.hare_subscription VALUES (1842355382739587435, 'shipping_outbox', 'tracking', '["library.parcel.*","label"]', 817144355220, '2027-01-05 18:52:58.470968+00', '2027-01-05 18:52:58.950088+00', 'now', true, NULL, NULL, NULL, NULL);
INSERT INTO public.hare_subscription VALUES (1842355383323963982, 'shipping_outbox', 'archive', '["sms"]', 970666155311, '2027-01-05 18:52:59.028625+00', NULL, 'retained', false, NULL, NULL, NULL, NULL);
INSERT INTO public.hare_subscription VALUES (1842355385788582188, 'invoices_outbox#changes', '1842355385373875391', '[]', 1799175181433929, '2027-01-05 18:53:01.414935+00', NULL, 'change', true, NULL, NULL, NULL, NULL);
INSERT INTO public.hare_subscription VALUES (1842355384919856089, 'recalls_outbox', 'print', '["letter"]', 909449774381, '2027-01-05 18:53:00.592195+00', '2027-01-05 18:53:00.691562+00', 'now', true, NULL, NULL, NULL, NULL);
INSERT INTO public.hare_subscription VALUES (1842355383459534782, 'fines_outbox', 'email', '["notice","reminder"]', 718487716195, '2027-01-05 18:52:59.167743+00', NULL, 'now', true, NULL, NULL, NULL, NULL);
INSERT INTO public.hare_subscription VALUES (1842355383774219288, 'fines_outbox#names', 'mail', '[]', 1842355383459534782, '2027-01-05 18:52:59.467268+00', NULL, 'former_name', true, NULL, NULL, NULL, NULL);
INSERT INTO public.hare_subscription VALUES (1842355383785221667, 'fines_outbox#changes', '1842355383508186102', '[]', 1799175179477723, '2027-01-05 18:52:59.477977+00', NULL, 'change', true, NULL, NULL, NULL, NULL);
INSERT INTO public.hare_subscription VALUES (1842355385042036796, 'recalls_outbox', 'chase', '["reminder"]', 476835346727, '2027-01-05 18:53:00.710277+00', '2027-01-05 18:53:00.910982+00', 'now', true, NULL, NULL, NULL, NULL);
INSERT INTO public.hare_subscription VALUES (1842355385274243500, 'recalls_outbox', 'audit', '["reminder"]', 930643932956, '2027-01-05 18:53:00.937889+00', NULL, 'now', true, NULL, NULL, NULL, '{"due_after_us":1799175180935504,"needs_all_rows":true,"position":null,"topics":["reminder"]}');
INSERT INTO public.hare_subscription VALUES (1842355385416665624, 'invoices_outbox', 'unpaid', '["hare.failed.card"]', 394520800218, '2027-01-05 18:53:01.077036+00', NULL, 'now', true, NULL, NULL, NULL, NULL);

INSERT INTO public.hold VALUES (1, 'ready');

INSERT INTO public.holds_outbox VALUES (1, '01a2e732-8db0-719b-92c1-883af3e9c85a', 'library.hold.inserted', '{"model":"library.Hold","operation":"insert","pk":1,"changed":null,"before":null,"after":{"id":1,"status":"placed"},"occurred_at":"2027-01-05T18:52:59.696450+00:00"}', '{"user":"ada"}', 'library.Hold:1', NULL, '2027-01-05 18:52:59.703953+00', 0, NULL, NULL, NULL, NULL, 'hare:dispatched', NULL, 0, false, '2027-01-05 18:52:59.736085+00', NULL);
INSERT INTO public.holds_outbox VALUES (2, '01a2e732-8e04-7384-8f81-ddc5beaa62a9', 'library.hold.updated', '{"model":"library.Hold","operation":"update","pk":1,"changed":["status"],"before":{"id":1,"status":"placed"},"after":{"id":1,"status":"ready"},"occurred_at":"2027-01-05T18:52:59.780161+00:00"}', '{"user":"ada","hare-cause-id":"01a2e732-8db0-719b-92c1-883af3e9c85a","hare-cause-depth":1}', 'library.Hold:1', NULL, '2027-01-05 18:52:59.782131+00', 0, NULL, NULL, NULL, NULL, 'hare:dispatched', NULL, 0, false, '2027-01-05 18:52:59.803368+00', NULL);
INSERT INTO public.holds_outbox VALUES (3, '01a2e732-8e06-7175-b7b0-e5941691235f', 'notice', '{"hold":1}', '{"user":"ada","hare-cause-id":"01a2e732-8db0-719b-92c1-883af3e9c85a","hare-cause-depth":1}', NULL, NULL, '2027-01-05 18:52:59.783447+00', 0, NULL, NULL, NULL, NULL, 'hare:dispatched', NULL, 0, false, '2027-01-05 18:52:59.803368+00', NULL);
INSERT INTO public.holds_outbox VALUES (4, '01a2e732-8e3e-717a-b6a3-3ec576a626b6', 'receipt', '1', '{"hare-cause-id":"01a2e732-8e06-7175-b7b0-e5941691235f","hare-cause-depth":2}', NULL, NULL, '2027-01-05 18:52:59.839234+00', 0, NULL, NULL, NULL, NULL, 'hare:dispatched', NULL, 0, false, '2027-01-05 18:52:59.856164+00', NULL);
INSERT INTO public.holds_outbox VALUES (5, '01a2e732-8e5b-7588-9958-ba97d04245e1', 'library.patron.inserted', '{"model":"library.Patron","operation":"insert","pk":1,"changed":null,"before":null,"after":{"id":1,"name":"Max"},"occurred_at":"2027-01-05T18:52:59.867571+00:00","hare_erased":["email"]}', '{}', 'library.Patron:1', NULL, '2027-01-05 18:52:59.869121+00', 0, NULL, NULL, NULL, NULL, 'hare:dispatched', NULL, 0, false, '2027-01-05 18:52:59.918384+00', NULL);
INSERT INTO public.holds_outbox VALUES (6, '01a2e732-8e5f-705c-9eba-a7b09e713152', 'library.patron.updated', '{"model":"library.Patron","operation":"update","pk":1,"changed":["name"],"before":{"id":1,"name":"Max"},"after":{"id":1,"name":"Maxine"},"occurred_at":"2027-01-05T18:52:59.871976+00:00","hare_erased":["email"]}', '{}', 'library.Patron:1', NULL, '2027-01-05 18:52:59.883766+00', 0, NULL, NULL, NULL, NULL, 'hare:dispatched', NULL, 0, false, '2027-01-05 18:52:59.918384+00', NULL);
INSERT INTO public.holds_outbox VALUES (7, '01a2e732-8e6f-729e-8a8e-ee3f43f2c95b', 'library.patron.inserted', '{"model":"library.Patron","operation":"insert","pk":2,"changed":null,"before":null,"after":{"id":2,"name":"Max"},"occurred_at":"2027-01-05T18:52:59.887937+00:00","hare_erased":["email"]}', '{}', 'library.Patron:2', NULL, '2027-01-05 18:52:59.891711+00', 0, NULL, NULL, NULL, NULL, 'hare:dispatched', NULL, 0, false, '2027-01-05 18:52:59.918384+00', NULL);
INSERT INTO public.holds_outbox VALUES (8, '01a2e732-8e7a-73f9-897f-e53a59076344', 'library.patron.updated', '{"model":"library.Patron","operation":"update","pk":2,"changed":["email"],"before":{"id":2,"name":"Max"},"after":{"id":2,"name":"Max"},"occurred_at":"2027-01-05T18:52:59.898381+00:00","hare_erased":["email"]}', '{}', 'library.Patron:2', NULL, '2027-01-05 18:52:59.900677+00', 0, NULL, NULL, NULL, NULL, 'hare:dispatched', NULL, 0, false, '2027-01-05 18:52:59.918384+00', NULL);
INSERT INTO public.holds_outbox VALUES (9, '01a2e732-8e7f-774e-8a7b-5c0c7dbf2c73', 'library.patron.inserted', '{"model":"library.Patron","operation":"insert","pk":3,"changed":null,"before":null,"after":{"id":3,"name":"Max"},"occurred_at":"2027-01-05T18:52:59.903441+00:00","hare_erased":["email"]}', '{}', 'library.Patron:3', NULL, '2027-01-05 18:52:59.90405+00', 0, NULL, NULL, NULL, NULL, 'hare:dispatched', NULL, 0, false, '2027-01-05 18:52:59.918384+00', NULL);
INSERT INTO public.holds_outbox VALUES (10, '01a2e732-8e83-74fb-854f-0972fb4ce445', 'library.patron.deleted', '{"model":"library.Patron","operation":"delete","pk":3,"changed":null,"before":{"id":3,"name":"Max"},"after":null,"occurred_at":"2027-01-05T18:52:59.907762+00:00","hare_erased":["email"]}', '{}', 'library.Patron:3', NULL, '2027-01-05 18:52:59.909008+00', 0, NULL, NULL, NULL, NULL, 'hare:dispatched', NULL, 0, false, '2027-01-05 18:52:59.918384+00', NULL);
INSERT INTO public.holds_outbox VALUES (11, '01a2e732-8ecb-7399-a8a6-3877fec1df76', 'reminder', '{"text":"sent"}', '{"hare-not-before-ms":"1577836800000"}', NULL, NULL, '2027-01-05 18:52:59.98518+00', 0, NULL, NULL, '2020-01-01 00:00:00+00', NULL, 'hare:dispatched', NULL, 0, false, '2027-01-05 18:53:00.023471+00', NULL);
INSERT INTO public.holds_outbox VALUES (12, '01a2e732-8ed8-7184-8cd8-336b38a32e36', 'reminder', '{"text":"pending"}', '{"hare-not-before-ms":"4102444800000"}', NULL, NULL, '2027-01-05 18:52:59.994655+00', 0, NULL, NULL, '2100-01-01 00:00:00+00', NULL, 'hare:dispatched', NULL, 0, false, '2027-01-05 18:53:00.023471+00', NULL);
INSERT INTO public.holds_outbox VALUES (15, '01a2e732-8f3e-7106-b833-8be0d4574923', 'reminder', '{"text":"replacement"}', '{"hare-not-before-ms":"4102444800000"}', NULL, NULL, '2027-01-05 18:53:00.099757+00', 0, NULL, NULL, '2100-01-01 00:00:00+00', NULL, 'hare:dispatched', NULL, 0, false, '2027-01-05 18:53:00.11109+00', NULL);
INSERT INTO public.holds_outbox VALUES (16, '01a2e732-8f58-76fc-b811-97a24746af56', 'reminder', '{"text":"undispatched"}', '{"hare-not-before-ms":"4102444800000"}', NULL, NULL, '2027-01-05 18:53:00.121399+00', 0, NULL, NULL, '2100-01-01 00:00:00+00', NULL, NULL, NULL, 0, false, NULL, NULL);

INSERT INTO public.invoices_outbox VALUES (1, '01a2e732-9347-7470-8721-4b11d803a560', 'paid', '1', '{"hare-outbox-transaction-id":"99942cb5-4e1d-8998-809c-bbabd4a7386d"}', 'paid', NULL, '2027-01-05 18:53:01.129297+00', 0, NULL, NULL, NULL, NULL, 'hare:dispatched', NULL, 0, false, '2027-01-05 18:53:01.159955+00', NULL, 'acme');
INSERT INTO public.invoices_outbox VALUES (2, '01a2e732-934a-77cc-999c-0de629988620', 'paid', '2', '{"hare-outbox-transaction-id":"11acf8ec-4edf-80db-8cc1-c88ac20a490b"}', 'paid', NULL, '2027-01-05 18:53:01.131776+00', 0, NULL, NULL, NULL, NULL, 'hare:dispatched', NULL, 0, false, '2027-01-05 18:53:01.159955+00', NULL, 'acme');
INSERT INTO public.invoices_outbox VALUES (4, '01a2e732-9353-71cc-97d6-98ee607144c3', 'charge', '4', '{"hare-outbox-transaction-id":"25308386-8997-8f2a-88d6-719fc6c7afdc"}', 'charge', NULL, '2027-01-05 18:53:01.140943+00', 0, 1, NULL, NULL, NULL, 'hare:dispatched', NULL, 0, false, '2027-01-05 18:53:01.159955+00', NULL, 'acme');
INSERT INTO public.invoices_outbox VALUES (5, '01a2e732-93a0-75ef-be6d-7da115feb973', 'hare.failed.card', '{"event_id":"01a2e732-9353-71cc-97d6-98ee607144c3","sequence":4,"subscription":"card","subscription_id":1842355385448738331,"topic":"charge"}', '{"hare-cause-id":"01a2e732-9353-71cc-97d6-98ee607144c3","hare-cause-depth":1}', NULL, NULL, '2027-01-05 18:53:01.219614+00', 0, NULL, NULL, NULL, NULL, 'hare:dispatched', NULL, 0, false, '2027-01-05 18:53:01.243856+00', NULL, 'acme');
INSERT INTO public.invoices_outbox VALUES (3, '01a2e732-934f-75d5-9561-f3d2ba3db583', 'due', '3', '{"hare-not-before-ms":"4102444800000","hare-outbox-transaction-id":"d6303395-efb5-8730-81f9-2a3b3c00efb1"}', 'due', NULL, '2027-01-05 18:53:01.136657+00', 0, NULL, NULL, '2100-01-01 00:00:00+00', NULL, 'hare:dispatched', NULL, 0, false, '2027-01-05 18:53:01.159955+00', NULL, 'acme');
INSERT INTO public.invoices_outbox VALUES (6, '01a2e732-947f-74fd-a3d7-018a508aa851', 'paid', '5', '{"hare-outbox-transaction-id":"bbccefc8-24b1-8c39-8849-5bc3aaabd8b8"}', 'paid', NULL, '2027-01-05 18:53:01.440941+00', 0, NULL, NULL, NULL, NULL, NULL, NULL, 0, false, NULL, NULL, 'acme');

INSERT INTO public.loan VALUES (1, 'returned');

INSERT INTO public.parcel VALUES (1, 'sent');

INSERT INTO public.patron VALUES (1, 'Maxine', 'max@example.com');
INSERT INTO public.patron VALUES (2, 'Max', 'other@example.com');

INSERT INTO public.reader VALUES (1, 'Zoë');

INSERT INTO public.recalls_outbox VALUES (1, '01a2e732-9146-723c-aec5-702cc4a4ee29', 'letter', '1', '{"hare-outbox-transaction-id":"4aeacd18-b248-8845-892b-ecafa34fccbb"}', NULL, NULL, '2027-01-05 18:53:00.616046+00', 0, 1, NULL, NULL, NULL, 'hare:dispatched', NULL, 0, false, '2027-01-05 18:53:00.631635+00', NULL);
INSERT INTO public.recalls_outbox VALUES (2, '01a2e732-916d-737d-a63a-9df7a58d2c8d', 'hare.failed.print', '{"event_id":"01a2e732-9146-723c-aec5-702cc4a4ee29","sequence":1,"subscription":"print","subscription_id":1842355384919856089,"topic":"letter"}', '{"hare-cause-id":"01a2e732-9146-723c-aec5-702cc4a4ee29","hare-cause-depth":1}', NULL, NULL, '2027-01-05 18:53:00.661798+00', 0, NULL, NULL, NULL, NULL, 'hare:dispatched', NULL, 0, false, '2027-01-05 18:53:00.67934+00', NULL);
INSERT INTO public.recalls_outbox VALUES (3, '01a2e732-91c2-71b6-b206-82c61beac405', 'reminder', '1', '{"hare-not-before-ms":"1577836800000","hare-outbox-transaction-id":"843e674b-4e7e-8058-8cc9-717ebc265eee"}', NULL, NULL, '2027-01-05 18:53:00.745398+00', 0, NULL, NULL, '2020-01-01 00:00:00+00', NULL, 'hare:dispatched', NULL, 0, false, '2027-01-05 18:53:00.768561+00', NULL);
INSERT INTO public.recalls_outbox VALUES (4, '01a2e732-91fd-7092-8e66-007b3dd340d9', 'reminder', '2', '{"hare-cause-id":"01a2e732-91c2-71b6-b206-82c61beac405","hare-cause-depth":1,"hare-not-before-ms":"1577836800000","hare-outbox-transaction-id":"95cbc832-4219-8053-81b8-8a97e195e2b2"}', NULL, NULL, '2027-01-05 18:53:00.806984+00', 0, NULL, NULL, '2020-01-01 00:00:00+00', NULL, 'hare:dispatched', NULL, 0, false, '2027-01-05 18:53:00.831062+00', NULL);
INSERT INTO public.recalls_outbox VALUES (5, '01a2e732-9238-77ad-a903-b81b2cebe91c', 'reminder', '3', '{"hare-cause-id":"01a2e732-91fd-7092-8e66-007b3dd340d9","hare-cause-depth":0,"hare-not-before-ms":"4102444800000","hare-outbox-transaction-id":"dd2d04e7-d6a4-88e8-808d-7978cc8c8af9"}', NULL, NULL, '2027-01-05 18:53:00.865916+00', 0, NULL, NULL, '2100-01-01 00:00:00+00', NULL, 'hare:dispatched', NULL, 0, false, '2027-01-05 18:53:00.880415+00', NULL);

INSERT INTO public.renewal VALUES (1, 14);
INSERT INTO public.renewal VALUES (2, 14);
INSERT INTO public.renewal VALUES (3, 14);

INSERT INTO public.renewals_outbox VALUES (1, '01a2e732-90aa-7459-9632-b566e0ccb406', 'library.renewal.inserted', '{"model":"library.Renewal","operation":"insert","pk":1,"changed":null,"before":null,"after":{"id":1,"days":14},"occurred_at":"2027-01-05T18:53:00.458238+00:00"}', '{"hare-outbox-transaction-id":"1272c0e9-f2d2-8a4f-8915-4fa5a6314f1a"}', 'library.Renewal:1', NULL, '2027-01-05 18:53:00.460584+00', 0, NULL, NULL, NULL, NULL, NULL, NULL, 0, false, NULL, NULL);
INSERT INTO public.renewals_outbox VALUES (2, '01a2e732-90ad-7759-9bb5-e2d980ccd2c1', 'library.renewal.inserted', '{"model":"library.Renewal","operation":"insert","pk":2,"changed":null,"before":null,"after":{"id":2,"days":14},"occurred_at":"2027-01-05T18:53:00.461772+00:00"}', '{"hare-outbox-transaction-id":"1272c0e9-f2d2-8a4f-8915-4fa5a6314f1a"}', 'library.Renewal:2', NULL, '2027-01-05 18:53:00.462404+00', 0, NULL, NULL, NULL, NULL, NULL, NULL, 0, false, NULL, NULL);
INSERT INTO public.renewals_outbox VALUES (3, '01a2e732-90ae-760e-b5c9-3ed56f6faded', 'receipt', '2', '{"hare-outbox-transaction-id":"1272c0e9-f2d2-8a4f-8915-4fa5a6314f1a"}', NULL, NULL, '2027-01-05 18:53:00.463956+00', 0, NULL, NULL, NULL, NULL, NULL, NULL, 0, false, NULL, NULL);
INSERT INTO public.renewals_outbox VALUES (4, '01a2e732-90b3-7255-99d2-9ab48aff4d7e', 'library.renewal.inserted', '{"model":"library.Renewal","operation":"insert","pk":3,"changed":null,"before":null,"after":{"id":3,"days":14},"occurred_at":"2027-01-05T18:53:00.467533+00:00"}', '{"hare-outbox-transaction-id":"ebb0eb74-80d0-82c5-8668-fbfccebaad57"}', 'library.Renewal:3', NULL, '2027-01-05 18:53:00.469216+00', 0, NULL, NULL, NULL, NULL, NULL, NULL, 0, false, NULL, NULL);
INSERT INTO public.renewals_outbox VALUES (6, '01a2e732-90c2-76e4-847b-470d0af5713b', 'reindex', '2', '{"hare-not-before-ms":"3375975180485","hare-outbox-transaction-id":"13d9a4cd-ffb8-8dec-8aed-88e1f798b6e6"}', 'reindex', NULL, '2027-01-05 18:53:00.490957+00', 0, NULL, NULL, '2076-12-23 18:53:00.485131+00', NULL, NULL, NULL, 0, false, NULL, NULL);

INSERT INTO public.seaql_migrations VALUES ('tables', 1799175176);
INSERT INTO public.seaql_migrations VALUES ('shipping', 1799175178);
INSERT INTO public.seaql_migrations VALUES ('fines', 1799175179);
INSERT INTO public.seaql_migrations VALUES ('holds', 1799175179);
INSERT INTO public.seaql_migrations VALUES ('renewals', 1799175180);
INSERT INTO public.seaql_migrations VALUES ('recalls', 1799175180);
INSERT INTO public.seaql_migrations VALUES ('invoices', 1799175181);

INSERT INTO public.shipping_outbox VALUES (2, '01a2e732-89dd-7004-9acc-21f65e46a993', 'library.parcel.updated', '{"model":"library.Parcel","operation":"update","pk":1,"changed":["status"],"before":{"id":1,"status":"packed"},"after":{"id":1,"status":"sent"},"occurred_at":"2027-01-05T18:52:58.717191+00:00"}', '{}', 'library.Parcel:1', NULL, '2027-01-05 18:52:58.722303+00', 0, NULL, NULL, NULL, NULL, 'hare:dispatched', NULL, 0, false, '2027-01-05 18:52:58.766863+00', NULL);
INSERT INTO public.shipping_outbox VALUES (3, '01a2e732-89ec-7128-9636-4dedd1628275', 'label', '1', '{}', 'a', NULL, '2027-01-05 18:52:58.733967+00', 0, 1, NULL, NULL, NULL, 'hare:dispatched', NULL, 0, false, '2027-01-05 18:52:58.766863+00', NULL);
INSERT INTO public.shipping_outbox VALUES (4, '01a2e732-89f4-76c1-afec-49569396e75f', 'label', '2', '{}', 'a', NULL, '2027-01-05 18:52:58.742431+00', 0, NULL, NULL, NULL, NULL, 'hare:dispatched', NULL, 0, false, '2027-01-05 18:52:58.766863+00', NULL);
INSERT INTO public.shipping_outbox VALUES (5, '01a2e732-89fc-737e-8b55-1b1d08d22d6c', 'label', '3', '{}', 'b', NULL, '2027-01-05 18:52:58.750105+00', 0, NULL, NULL, NULL, NULL, 'hare:dispatched', NULL, 0, false, '2027-01-05 18:52:58.766863+00', NULL);
INSERT INTO public.shipping_outbox VALUES (6, '01a2e732-89ff-7223-8ce0-921326e4d9ff', 'sms', '1', '{}', 'c', NULL, '2027-01-05 18:52:58.752884+00', 0, NULL, NULL, NULL, NULL, 'hare:dispatched', NULL, 0, false, '2027-01-05 18:52:58.766863+00', NULL);
INSERT INTO public.shipping_outbox VALUES (7, '01a2e732-8a02-7102-a308-0b1978b2efac', 'sms', '2', '{}', 'c', NULL, '2027-01-05 18:52:58.755047+00', 0, NULL, NULL, NULL, NULL, 'hare:dispatched', NULL, 0, false, '2027-01-05 18:52:58.766863+00', NULL);
INSERT INTO public.shipping_outbox VALUES (8, '01a2e732-8b27-76e6-890b-443323c43cfb', 'label', '4', '{}', 'd', NULL, '2027-01-05 18:52:59.051612+00', 0, NULL, NULL, NULL, NULL, NULL, NULL, 0, false, NULL, NULL);

SELECT pg_catalog.setval('public.billing_outbox_sequence_seq', 4, true);

SELECT pg_catalog.setval('public.fines_outbox_sequence_seq', 5, true);

SELECT pg_catalog.setval('public.hare_history_sequence_seq', 14, true);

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

