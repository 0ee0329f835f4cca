-- All tables have the same columns, so that any write can run on any of them.
CREATE TABLE depot (id int PRIMARY KEY, parent_id int, amount int NOT NULL CHECK (amount >= 0),
  views int NOT NULL DEFAULT 0);
CREATE TABLE crate (LIKE depot INCLUDING ALL,
  FOREIGN KEY (parent_id) REFERENCES depot ON DELETE CASCADE ON UPDATE CASCADE);
CREATE TABLE parcel (LIKE depot INCLUDING ALL,
  FOREIGN KEY (parent_id) REFERENCES crate ON DELETE SET NULL ON UPDATE CASCADE)
  PARTITION BY RANGE (id);
CREATE TABLE parcel_low PARTITION OF parcel FOR VALUES FROM (MINVALUE) TO (10);
CREATE TABLE parcel_high PARTITION OF parcel FOR VALUES FROM (10) TO (MAXVALUE);
CREATE TABLE express_parcel (LIKE depot INCLUDING ALL,
  FOREIGN KEY (parent_id) REFERENCES crate ON DELETE CASCADE ON UPDATE CASCADE)
  PARTITION BY RANGE (id);
CREATE TABLE express_parcel_low PARTITION OF express_parcel FOR VALUES FROM (MINVALUE) TO (10);
CREATE TABLE express_parcel_high PARTITION OF express_parcel FOR VALUES FROM (10) TO (MAXVALUE);
CREATE TABLE tally (LIKE depot INCLUDING ALL);

-- The application's trigger, which writes another captured table.
CREATE FUNCTION count_parcel() RETURNS trigger LANGUAGE plpgsql AS $$
BEGIN
  INSERT INTO tally VALUES (coalesce(new.id, old.id) / 2, NULL, 1)
    ON CONFLICT (id) DO UPDATE SET amount = tally.amount + 1;
  RETURN NULL;
END $$;
CREATE TRIGGER count_parcel AFTER INSERT OR UPDATE OR DELETE ON parcel
  FOR EACH ROW EXECUTE FUNCTION count_parcel();

-- The oracle. A row is locked when its change is logged, so `position` orders each row's changes.
-- `cause` is a guess that only measures coverage.
CREATE TABLE change_log (position bigserial, model text, operation text, before jsonb, after jsonb,
  cause text, query text DEFAULT current_query(), transaction bigint DEFAULT txid_current());

CREATE FUNCTION log_row() RETURNS trigger LANGUAGE plpgsql AS $$
BEGIN
  INSERT INTO change_log (model, operation, before, after, cause)
  VALUES (TG_ARGV[0], lower(TG_OP), to_jsonb(old), to_jsonb(new), CASE
    WHEN pg_trigger_depth() > 1 THEN 'nested write'
    WHEN old.parent_id IS NULL THEN 'statement'
    WHEN TG_ARGV[0] = 'Crate' AND TG_OP = 'DELETE' AND current_query() ~ 'DELETE FROM "?depot'
      THEN 'ON DELETE CASCADE'
    WHEN TG_ARGV[0] = 'Crate' AND old.parent_id <> new.parent_id
      AND current_query() ~ 'UPDATE "?depot' THEN 'ON UPDATE CASCADE'
    WHEN TG_ARGV[0] = 'Parcel' AND TG_OP = 'UPDATE'
      AND current_query() ~ 'DELETE FROM "?(depot|crate)' THEN 'ON DELETE SET NULL'
    WHEN TG_ARGV[0] = 'Parcel' AND TG_OP = 'DELETE' AND current_query() !~ 'DELETE'
      THEN 'partition move'
    ELSE 'statement' END);
  RETURN NULL;
END $$;

CREATE FUNCTION log_truncate() RETURNS trigger LANGUAGE plpgsql AS $$
BEGIN
  EXECUTE format('INSERT INTO change_log (model, operation, before, cause)
    SELECT $1, ''delete'', to_jsonb(t), ''TRUNCATE'' FROM %I t', TG_TABLE_NAME) USING TG_ARGV[0];
  RETURN NULL;
END $$;

DO $$
DECLARE leaf text;
BEGIN
  FOREACH leaf IN ARRAY ARRAY['depot', 'crate', 'parcel_low', 'parcel_high', 'express_parcel_low',
    'express_parcel_high', 'tally']
  LOOP
    EXECUTE format('
      CREATE TRIGGER log_row AFTER INSERT OR UPDATE OR DELETE ON %1$I
        FOR EACH ROW EXECUTE FUNCTION log_row(%2$L);
      CREATE TRIGGER log_truncate BEFORE TRUNCATE ON %1$I EXECUTE FUNCTION log_truncate(%2$L)',
      leaf, regexp_replace(initcap(leaf), '_(Low|High)?', '', 'g'));
  END LOOP;
  -- The sessions lock rows in random order, so deadlocks are common.
  EXECUTE format('ALTER DATABASE %I SET deadlock_timeout = 20', current_database());
END $$;
