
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
      hare_is_valid := hare_table = CAST('"public"."fine"' AS regclass) AND pg_typeof(old."id") = CAST('"pg_catalog"."int4"' AS regtype) AND pg_typeof(old."cents") = CAST('"pg_catalog"."int4"' AS regtype);
    EXCEPTION WHEN syntax_error_or_access_rule_violation OR invalid_schema_name THEN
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
    EXCEPTION WHEN syntax_error_or_access_rule_violation OR invalid_schema_name THEN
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

INSERT INTO public.billing_outbox VALUES (2, '01a2c3d0-56f6-763f-bb05-ab375675a648', 'invoice', '1', '{}', 'Acme', '1', '2026-12-29 21:59:00.60053+00', 0, NULL, NULL, NULL, NULL, NULL, NULL, 0, false, NULL, NULL, 'Acme', 'yes');
INSERT INTO public.billing_outbox VALUES (1, '01a2c3d0-56f2-77a5-9b49-5df4b9c54859', 'invoice', '1', '{}', 'acme', '1', '2026-12-29 21:59:00.595867+00', 0, NULL, NULL, NULL, NULL, NULL, NULL, 0, false, '2026-12-29 21:59:00.618822+00', NULL, 'acme', NULL);
INSERT INTO public.billing_outbox VALUES (3, '01a2c3d0-570d-76dd-8e09-274135276991', 'invoice', '2', '{}', 'acme', '2', '2026-12-29 21:59:00.62369+00', 0, NULL, NULL, NULL, NULL, NULL, NULL, 0, false, NULL, NULL, 'acme', NULL);

INSERT INTO public.fine VALUES (1, 50);

INSERT INTO public.fines_outbox VALUES (1, '01a2c3d0-5cfc-72cb-862e-cf8b6601a95a', 'notice', '1', '{}', 'a', NULL, '2026-12-29 21:59:02.142251+00', 0, NULL, NULL, NULL, NULL, 'hare:dispatched', NULL, 0, true, '2026-12-29 21:59:02.150197+00', NULL);
INSERT INTO public.fines_outbox VALUES (3, '01a2c3d0-5d36-70a0-98f4-c270af83eeb2', 'receipt', '3', '{}', 'b', NULL, '2026-12-29 21:59:02.199099+00', 0, NULL, NULL, NULL, NULL, 'hare:dispatched', NULL, 0, false, '2026-12-29 21:59:02.210862+00', NULL);
INSERT INTO public.fines_outbox VALUES (4, '01a2c3d0-5d3b-77a5-80b7-df9748d2f2d2', 'reminder', '4', '{}', 'c', NULL, '2026-12-29 21:59:02.204296+00', 0, NULL, NULL, '2100-01-01 00:00:00+00', NULL, 'hare:dispatched', NULL, 0, false, '2026-12-29 21:59:02.210862+00', NULL);
INSERT INTO public.fines_outbox VALUES (5, '01a2c3d0-5d88-79d0-83a0-f4d0d558824a', 'library.fine.inserted', '{"model":"library.Fine","operation":"insert","pk":1,"changed":null,"before":null,"after":{"id":1,"cents":50},"occurred_at":"2026-12-29T21:59:02.280505+00:00"}', '{"hare-outbox-origin":"trigger"}', 'library.Fine:1', NULL, '2026-12-29 21:59:02.285913+00', 0, NULL, NULL, NULL, NULL, NULL, NULL, 0, false, NULL, NULL);

INSERT INTO public.hare_attempt VALUES ('01a2c3d0-568c-7563-a1e6-dcf52de9a41d', '01a2c3d0-566a-754a-a78e-67cd658b7239', 1, '2026-12-29 21:59:00.493014+00', 'vm:14070:f959e25a', 'the receiver''s answer: 422');
INSERT INTO public.hare_attempt VALUES ('01a2c3d0-568c-7563-a1e6-dcf6d520d134', '01a2c3d0-566d-71c7-8e4c-1f38ddc9ab47', 1, '2026-12-29 21:59:00.493014+00', 'vm:14070:f959e25a', 'the receiver''s answer: 422');
INSERT INTO public.hare_attempt VALUES ('01a2c3d0-56ec-7493-884c-2f0f75a911e4', '01a2c3d0-566f-7037-91e3-d8bcd3fc703b', 1, '2026-12-29 21:59:00.588852+00', 'vm:14070:4a6c979e', 'the receiver''s answer: 422');
INSERT INTO public.hare_attempt VALUES ('01a2c3d0-5c8d-74a1-b2e8-88a9f69761a5', '01a2c3d0-5c55-743a-a355-7b91c9c9f2b1', 1, '2026-12-29 21:59:02.030232+00', 'hare:subscription:1841747498880277605:vm:14070:25352dc2', 'no such address');
INSERT INTO public.hare_attempt VALUES ('01a2c3d0-5c8d-74a1-b2e8-88aa5d6c0dbb', '01a2c3d0-5c59-71f7-b9ce-c1c592c78b8f', 1, '2026-12-29 21:59:02.030232+00', 'hare:subscription:1841747498880277605:vm:14070:25352dc2', 'no such address');

INSERT INTO public.hare_delivery VALUES (1, 1841747499150585268, '01a2c3d0-5cfc-72cb-862e-cf8b6601a95a', 'notice', 'a', '2026-12-29 21:59:02.142251+00', 0, NULL, NULL, NULL, NULL, NULL, NULL, 0, false, '2026-12-29 21:59:02.17358+00', NULL);
INSERT INTO public.hare_delivery VALUES (2, 1841747498880277607, '01a2c3d0-5c51-7104-8423-00d4e0e70841', 'library.parcel.updated', 'library.Parcel:1', '2026-12-29 21:59:01.971384+00', 0, NULL, NULL, NULL, NULL, NULL, NULL, 0, false, '2026-12-29 21:59:02.010779+00', NULL);
INSERT INTO public.hare_delivery VALUES (3, 1841747498880277607, '01a2c3d0-5c55-743a-a355-7b91c9c9f2b1', 'label', 'a', '2026-12-29 21:59:01.97528+00', 0, 1, NULL, NULL, NULL, NULL, NULL, 0, false, '2026-12-29 21:59:02.010779+00', NULL);
INSERT INTO public.hare_delivery VALUES (4, 1841747498880277607, '01a2c3d0-5c58-7471-a228-4039107695fc', 'label', 'a', '2026-12-29 21:59:01.976891+00', 0, NULL, NULL, NULL, NULL, NULL, NULL, 0, false, '2026-12-29 21:59:02.010779+00', NULL);
INSERT INTO public.hare_delivery VALUES (5, 1841747498880277607, '01a2c3d0-5c59-71f7-b9ce-c1c592c78b8f', 'label', 'b', '2026-12-29 21:59:01.978233+00', 0, NULL, NULL, NULL, NULL, NULL, NULL, 0, false, '2026-12-29 21:59:02.010779+00', NULL);
INSERT INTO public.hare_delivery VALUES (3, 1841747498880277605, '01a2c3d0-5c55-743a-a355-7b91c9c9f2b1', 'label', 'a', '2026-12-29 21:59:01.97528+00', 1, 1, 'no such address', NULL, NULL, NULL, NULL, 0, false, NULL, '2026-12-29 21:59:02.024068+00');
INSERT INTO public.hare_delivery VALUES (5, 1841747498880277605, '01a2c3d0-5c59-71f7-b9ce-c1c592c78b8f', 'label', 'b', '2026-12-29 21:59:01.978233+00', 1, NULL, 'no such address', '2026-12-29 21:59:58.295108+00', NULL, NULL, NULL, 0, false, NULL, NULL);
INSERT INTO public.hare_delivery VALUES (4, 1841747498880277605, '01a2c3d0-5c58-7471-a228-4039107695fc', 'label', 'a', '2026-12-29 21:59:01.976891+00', 0, NULL, NULL, NULL, NULL, NULL, NULL, 0, false, NULL, NULL);
INSERT INTO public.hare_delivery VALUES (6, 1841747498880277606, '01a2c3d0-5c5b-76d4-b314-1a6e1dd47753', 'sms', 'c', '2026-12-29 21:59:01.979734+00', 0, NULL, NULL, NULL, NULL, NULL, NULL, 0, false, '2026-12-29 21:59:02.031618+00', NULL);
INSERT INTO public.hare_delivery VALUES (7, 1841747498880277606, '01a2c3d0-5c61-72bf-bd90-16a4e00c2ce7', 'sms', 'c', '2026-12-29 21:59:01.985742+00', 0, NULL, NULL, NULL, NULL, NULL, NULL, 0, false, NULL, NULL);
INSERT INTO public.hare_delivery VALUES (1, 1841747499146816513, '01a2c3d0-5cfc-72cb-862e-cf8b6601a95a', 'notice', 'a', '2026-12-29 21:59:02.142251+00', 0, NULL, NULL, NULL, NULL, NULL, NULL, 0, false, NULL, NULL);
INSERT INTO public.hare_delivery VALUES (4, 1841747499146816513, '01a2c3d0-5d3b-77a5-80b7-df9748d2f2d2', 'reminder', 'c', '2026-12-29 21:59:02.204296+00', 0, NULL, NULL, '2100-01-01 00:00:00+00', NULL, NULL, NULL, 0, false, NULL, NULL);
INSERT INTO public.hare_delivery VALUES (3, 1841747499150585268, '01a2c3d0-5d36-70a0-98f4-c270af83eeb2', 'receipt', 'b', '2026-12-29 21:59:02.199099+00', 0, NULL, NULL, NULL, NULL, NULL, NULL, 0, false, '2026-12-29 21:59:02.228777+00', NULL);

INSERT INTO public.hare_history VALUES (1, '01a2c3d0-5725-731e-852d-c04f10292159', 'library.reader.snapshot', '{"model":"library.Reader","operation":"snapshot","pk":1,"changed":null,"before":null,"after":{"id":1,"name":"Zoe"},"occurred_at":"2026-12-29T21:59:00.645661+00:00"}', '{}', 'library.Reader:1', NULL, '2026-12-29 21:59:00.646237+00', 0, NULL, NULL, NULL, NULL, NULL, NULL, 0, false, NULL, NULL);
INSERT INTO public.hare_history VALUES (2, '01a2c3d0-5729-71e2-8277-33e92e57aaa4', 'library.reader.updated', '{"model":"library.Reader","operation":"update","pk":1,"changed":["name"],"before":{"id":1,"name":"Zoe"},"after":{"id":1,"name":"Zoë"},"occurred_at":"2026-12-29T21:59:00.649917+00:00"}', '{"user":"ada"}', 'library.Reader:1', NULL, '2026-12-29 21:59:00.652509+00', 0, NULL, NULL, NULL, NULL, NULL, NULL, 0, false, NULL, NULL);
INSERT INTO public.hare_history VALUES (3, '01a2c3d0-572f-7239-94d4-5d660397d036', 'library.reader.inserted', '{"model":"library.Reader","operation":"insert","pk":2,"changed":null,"before":null,"after":{"id":2,"name":"Max"},"occurred_at":"2026-12-29T21:59:00.655877+00:00"}', '{}', 'library.Reader:2', NULL, '2026-12-29 21:59:00.656914+00', 0, NULL, NULL, NULL, NULL, NULL, NULL, 0, false, NULL, NULL);
INSERT INTO public.hare_history VALUES (4, '01a2c3d0-5732-739d-8de1-b9689ae708e1', 'library.reader.deleted', '{"model":"library.Reader","operation":"delete","pk":2,"changed":null,"before":{"id":2,"name":"Max"},"after":null,"occurred_at":"2026-12-29T21:59:00.658335+00:00"}', '{}', 'library.Reader:2', NULL, '2026-12-29 21:59:00.660566+00', 0, NULL, NULL, NULL, NULL, NULL, NULL, 0, false, NULL, NULL);
INSERT INTO public.hare_history VALUES (5, '01a2c3d0-5735-74c3-8126-c774847d9a33', 'library.reader.inserted', '{"changed":null,"model":"library.Reader","occurred_at":"2026-12-29T21:59:00.661715+00:00","operation":"insert","pk":3}', '{}', 'library.Reader:3', NULL, '2026-12-29 21:59:00.662798+00', 0, NULL, NULL, NULL, NULL, NULL, NULL, 0, false, NULL, NULL);
INSERT INTO public.hare_history VALUES (6, '01a2c3d0-5737-713c-8d5f-edaf9b25dd1d', 'library.reader.deleted', '{"changed":null,"model":"library.Reader","occurred_at":"2026-12-29T21:59:00.663602+00:00","operation":"delete","pk":3}', '{}', 'library.Reader:3', NULL, '2026-12-29 21:59:00.664719+00', 0, NULL, NULL, NULL, NULL, NULL, NULL, 0, false, NULL, NULL);

INSERT INTO public.hare_horizon VALUES ('shipping_outbox', 'library.parcel.inserted', '2026-12-29 21:59:01.891408+00');
INSERT INTO public.hare_horizon VALUES ('fines_outbox', 'receipt', '2026-12-29 21:59:02.143976+00');

INSERT INTO public.hare_inbox VALUES ('billing', '0190163d-8694-739b-aea5-966c26f8ad91', '2026-12-29 21:59:00.626879+00');
INSERT INTO public.hare_inbox VALUES ('mail', '0190163d-8694-739b-aea5-966c26f8ad91', '2026-12-29 21:59:00.629078+00');

INSERT INTO public.hare_operation VALUES ('01a2c3d0-5748-71d1-8f1e-59b27a07f3a6', 'public.hare_outbox', 'replay', 'paid', 'vm:14070:79216a77', NULL, NULL, '2026-12-29 21:59:00.681059+00', '2026-12-29 22:00:01.710751+00', '2026-12-29 21:59:01.712772+00', NULL);
INSERT INTO public.hare_operation VALUES ('01a2c3d0-5b61-7592-ad68-9a8c48f8fc47', 'public.hare_outbox', 'pause', 'later', 'ada', NULL, NULL, '2026-12-29 21:59:01.731666+00', NULL, '2026-12-29 21:59:01.745525+00', 'ada');
INSERT INTO public.hare_operation VALUES ('01a2c3d0-5b7c-7457-89e4-4917c03ef963', 'public.hare_outbox', 'pause', 'mail.*', 'ada', 'the provider is down', NULL, '2026-12-29 21:59:01.758525+00', NULL, NULL, NULL);
INSERT INTO public.hare_operation VALUES ('01a2c3d0-5b86-770c-bf74-267fee41182b', 'public.hare_outbox', 'pause', 'sms', 'ada', NULL, NULL, '2026-12-29 21:59:01.768526+00', '2076-12-16 21:59:01.768439+00', NULL, NULL);
INSERT INTO public.hare_operation VALUES ('01a2c3d0-5cb5-7609-92bf-28a3dbe3e901', 'public.shipping_outbox#1841747498880277607', 'pause', 'label', 'ada', 'moving', NULL, '2026-12-29 21:59:02.070259+00', NULL, NULL, NULL);

INSERT INTO public.hare_outbox VALUES (6, '01a2c3d0-566f-7037-91e3-d8bcd3fc703b', 'retried', '{"number":1,"text":"Zoë''s \"tea\" \\ 茶"}', '{}', 'retried', NULL, '2026-12-29 21:59:00.46433+00', 1, NULL, 'the receiver''s answer: 422', '2026-12-29 22:00:00.586502+00', NULL, NULL, NULL, 0, false, NULL, NULL);
INSERT INTO public.hare_outbox VALUES (1, '01a2c3d0-5630-7162-8132-c4989cde11b5', 'library.loan.inserted', '{"model":"library.Loan","operation":"insert","pk":1,"changed":null,"before":null,"after":{"id":1,"status":"open"},"occurred_at":"2026-12-29T21:59:00.400621+00:00"}', '{}', 'library.Loan:1', NULL, '2026-12-29 21:59:00.403117+00', 0, NULL, NULL, NULL, NULL, NULL, NULL, 0, false, '2026-12-29 21:59:00.442086+00', NULL);
INSERT INTO public.hare_outbox VALUES (2, '01a2c3d0-5634-747a-a1cb-92ec36bec1a1', 'paid', '{"number":1,"text":"Zoë''s \"tea\" \\ 茶"}', '{}', NULL, 'invoice:1', '2026-12-29 21:59:00.408438+00', 0, NULL, NULL, NULL, NULL, NULL, NULL, 0, false, '2026-12-29 21:59:00.442086+00', NULL);
INSERT INTO public.hare_outbox VALUES (3, '01a2c3d0-5664-7728-88d8-2c8ba7896615', 'library.loan.updated', '{"model":"library.Loan","operation":"update","pk":1,"changed":["status"],"before":{"id":1,"status":"open"},"after":{"id":1,"status":"returned"},"occurred_at":"2026-12-29T21:59:00.452298+00:00"}', '{}', 'library.Loan:1', NULL, '2026-12-29 21:59:00.457274+00', 0, NULL, NULL, NULL, NULL, NULL, NULL, 0, false, NULL, NULL);
INSERT INTO public.hare_outbox VALUES (8, '01a2c3d0-5672-70f4-9718-a7b97bc138d0', 'skipped', '{"number":2,"text":"Zoë''s \"tea\" \\ 茶"}', '{}', 'skipped', NULL, '2026-12-29 21:59:00.467207+00', 0, 2, NULL, NULL, NULL, NULL, NULL, 0, false, NULL, NULL);
INSERT INTO public.hare_outbox VALUES (308, '01a2c3d0-5719-7362-a0c8-6bfc200c54bf', 'paid', '{"number":2,"text":"Zoë''s \"tea\" \\ 茶"}', '{"tenant":"acme"}', NULL, 'invoice:2', '2026-12-29 21:59:00.633858+00', 0, NULL, NULL, NULL, NULL, NULL, NULL, 0, false, NULL, NULL);
INSERT INTO public.hare_outbox VALUES (309, '01a2c3d0-5d8f-76da-9d5d-8c2952c6ef48', 'leased', '{"number":1,"text":"Zoë''s \"tea\" \\ 茶"}', '{}', 'leased', NULL, '2026-12-29 21:59:02.288287+00', 0, NULL, NULL, NULL, '2026-12-29 21:59:12.318677+00', 'released', '01a2c3d0-5da0-740a-999f-056a40b7b190', 1, false, NULL, NULL);
INSERT INTO public.hare_outbox VALUES (4, '01a2c3d0-566a-754a-a78e-67cd658b7239', 'blocking', '{"number":1,"text":"Zoë''s \"tea\" \\ 茶"}', '{}', 'blocking', NULL, '2026-12-29 21:59:00.460337+00', 1, 1, 'the receiver''s answer: 422', NULL, NULL, NULL, NULL, 0, false, NULL, '2026-12-29 21:59:00.486786+00');
INSERT INTO public.hare_outbox VALUES (5, '01a2c3d0-566d-71c7-8e4c-1f38ddc9ab47', 'skipped', '{"number":1,"text":"Zoë''s \"tea\" \\ 茶"}', '{}', 'skipped', NULL, '2026-12-29 21:59:00.46234+00', 1, 1, 'the receiver''s answer: 422', NULL, NULL, NULL, NULL, 0, true, NULL, '2026-12-29 21:59:00.486786+00');
INSERT INTO public.hare_outbox VALUES (9, '01a2c3d0-5673-70a0-9231-bfaf4769f65a', 'retried', '{"number":2,"text":"Zoë''s \"tea\" \\ 茶"}', '{}', 'retried', NULL, '2026-12-29 21:59:00.468428+00', 0, NULL, NULL, '9999-01-01 00:00:00.000001+00', NULL, NULL, NULL, 0, false, NULL, NULL);
INSERT INTO public.hare_outbox VALUES (7, '01a2c3d0-5671-72bf-b8ac-38030c8d8b0d', 'blocking', '{"number":2,"text":"Zoë''s \"tea\" \\ 茶"}', '{}', 'blocking', NULL, '2026-12-29 21:59:00.465946+00', 0, 1, NULL, '9999-01-01 00:00:00.000001+00', NULL, NULL, NULL, 0, false, NULL, NULL);
INSERT INTO public.hare_outbox VALUES (307, '01a2c3d0-5716-7476-ac3d-31f348529baa', 'later', '{"number":1,"text":"Zoë''s \"tea\" \\ 茶"}', '{}', NULL, NULL, '2026-12-29 21:59:00.63113+00', 0, NULL, NULL, '2200-01-01 00:00:00+00', NULL, NULL, NULL, 0, false, NULL, NULL);

INSERT INTO public.hare_rate_limit VALUES ('sms', 1798581542029608);

INSERT INTO public.hare_subscription VALUES (1841747498880277605, 'shipping_outbox', 'courier', '["label"]', 1086650152166, '2026-12-29 21:59:01.876281+00', '2026-12-29 21:59:02.055401+00', 'now', true, NULL, NULL, NULL);
INSERT INTO public.hare_subscription VALUES (1841747498880277606, 'shipping_outbox', 'sms', '["sms"]', 97089492738, '2026-12-29 21:59:01.876281+00', '2026-12-29 21:59:02.055401+00', 'now', true, NULL, NULL, NULL);
INSERT INTO public.hare_subscription VALUES (1841747498880277607, 'shipping_outbox', 'tracking', '["library.parcel.*","label"]', 26907558879, '2026-12-29 21:59:01.876281+00', '2026-12-29 21:59:02.055401+00', 'now', true, NULL, NULL, NULL);
INSERT INTO public.hare_subscription VALUES (1841747499086779626, 'shipping_outbox', 'archive', '["sms"]', 576124816275, '2026-12-29 21:59:02.077876+00', NULL, 'retained', false, NULL, NULL, NULL);
INSERT INTO public.hare_subscription VALUES (1841747499146816513, 'fines_outbox', 'email', '["notice","reminder"]', 521644974200, '2026-12-29 21:59:02.136094+00', NULL, 'now', true, NULL, NULL, NULL);
INSERT INTO public.hare_subscription VALUES (1841747499252124468, 'fines_outbox#names', 'mail', '[]', 1841747499146816513, '2026-12-29 21:59:02.238658+00', NULL, 'former_name', true, NULL, NULL, NULL);
INSERT INTO public.hare_subscription VALUES (1841747499258459706, 'fines_outbox#changes', '1841747499150585268', '[]', 1798581542244565, '2026-12-29 21:59:02.245244+00', NULL, 'change', true, NULL, NULL, NULL);

INSERT INTO public.loan VALUES (1, 'returned');

INSERT INTO public.parcel VALUES (1, 'sent');

INSERT INTO public.reader VALUES (1, 'Zoë');

INSERT INTO public.seaql_migrations VALUES ('m20261201_000001_hare_create_outbox', 1798581540);
INSERT INTO public.seaql_migrations VALUES ('m20261221_000001_hare_leave_room', 1798581540);
INSERT INTO public.seaql_migrations VALUES ('m20261222_000002_hare_create_operation', 1798581540);
INSERT INTO public.seaql_migrations VALUES ('m20261222_000004_hare_create_attempt', 1798581540);
INSERT INTO public.seaql_migrations VALUES ('m20261222_000005_hare_drop_topic_index', 1798581540);
INSERT INTO public.seaql_migrations VALUES ('m20261226_000001_hare_create_horizon', 1798581540);
INSERT INTO public.seaql_migrations VALUES ('m20261201_000002_hare_create_inbox', 1798581540);
INSERT INTO public.seaql_migrations VALUES ('tables', 1798581540);
INSERT INTO public.seaql_migrations VALUES ('m20261222_000001_hare_index_previous', 1798581540);
INSERT INTO public.seaql_migrations VALUES ('m20261222_000003_hare_create_history', 1798581540);
INSERT INTO public.seaql_migrations VALUES ('m20261226_000002_hare_create_history_horizon', 1798581540);
INSERT INTO public.seaql_migrations VALUES ('m20261227_000001_hare_create_rate_limit', 1798581541);
INSERT INTO public.seaql_migrations VALUES ('m20261227_000002_hare_create_subscription', 1798581541);
INSERT INTO public.seaql_migrations VALUES ('shipping', 1798581541);
INSERT INTO public.seaql_migrations VALUES ('fines', 1798581542);

INSERT INTO public.shipping_outbox VALUES (2, '01a2c3d0-5c51-7104-8423-00d4e0e70841', 'library.parcel.updated', '{"model":"library.Parcel","operation":"update","pk":1,"changed":["status"],"before":{"id":1,"status":"packed"},"after":{"id":1,"status":"sent"},"occurred_at":"2026-12-29T21:59:01.969664+00:00"}', '{}', 'library.Parcel:1', NULL, '2026-12-29 21:59:01.971384+00', 0, NULL, NULL, NULL, NULL, 'hare:dispatched', NULL, 0, false, '2026-12-29 21:59:01.990392+00', NULL);
INSERT INTO public.shipping_outbox VALUES (3, '01a2c3d0-5c55-743a-a355-7b91c9c9f2b1', 'label', '1', '{}', 'a', NULL, '2026-12-29 21:59:01.97528+00', 0, 1, NULL, NULL, NULL, 'hare:dispatched', NULL, 0, false, '2026-12-29 21:59:01.990392+00', NULL);
INSERT INTO public.shipping_outbox VALUES (4, '01a2c3d0-5c58-7471-a228-4039107695fc', 'label', '2', '{}', 'a', NULL, '2026-12-29 21:59:01.976891+00', 0, NULL, NULL, NULL, NULL, 'hare:dispatched', NULL, 0, false, '2026-12-29 21:59:01.990392+00', NULL);
INSERT INTO public.shipping_outbox VALUES (5, '01a2c3d0-5c59-71f7-b9ce-c1c592c78b8f', 'label', '3', '{}', 'b', NULL, '2026-12-29 21:59:01.978233+00', 0, NULL, NULL, NULL, NULL, 'hare:dispatched', NULL, 0, false, '2026-12-29 21:59:01.990392+00', NULL);
INSERT INTO public.shipping_outbox VALUES (6, '01a2c3d0-5c5b-76d4-b314-1a6e1dd47753', 'sms', '1', '{}', 'c', NULL, '2026-12-29 21:59:01.979734+00', 0, NULL, NULL, NULL, NULL, 'hare:dispatched', NULL, 0, false, '2026-12-29 21:59:01.990392+00', NULL);
INSERT INTO public.shipping_outbox VALUES (7, '01a2c3d0-5c61-72bf-bd90-16a4e00c2ce7', 'sms', '2', '{}', 'c', NULL, '2026-12-29 21:59:01.985742+00', 0, NULL, NULL, NULL, NULL, 'hare:dispatched', NULL, 0, false, '2026-12-29 21:59:01.990392+00', NULL);
INSERT INTO public.shipping_outbox VALUES (8, '01a2c3d0-5cc0-741d-8ec2-a71719f870cd', 'label', '4', '{}', 'd', NULL, '2026-12-29 21:59:02.080695+00', 0, NULL, NULL, NULL, NULL, NULL, NULL, 0, false, NULL, NULL);

SELECT pg_catalog.setval('public.billing_outbox_sequence_seq', 3, true);

SELECT pg_catalog.setval('public.fines_outbox_sequence_seq', 5, true);

SELECT pg_catalog.setval('public.hare_history_sequence_seq', 6, true);

SELECT pg_catalog.setval('public.hare_outbox_sequence_seq', 309, true);

SELECT pg_catalog.setval('public.hare_subscription_id_seq', 1, false);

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

ALTER TABLE ONLY public.hare_subscription
    ADD CONSTRAINT hare_subscription_pkey PRIMARY KEY (id);

ALTER TABLE ONLY public.loan
    ADD CONSTRAINT loan_pkey PRIMARY KEY (id);

ALTER TABLE ONLY public.parcel
    ADD CONSTRAINT parcel_pkey PRIMARY KEY (id);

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

CREATE UNIQUE INDEX hare_subscription_name ON public.hare_subscription USING btree (outbox, name);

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

