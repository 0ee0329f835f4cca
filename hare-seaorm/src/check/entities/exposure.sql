WITH outboxes AS (
  SELECT oid, relnamespace FROM pg_catalog.pg_class
  WHERE oid = ANY (CAST(ARRAY[{outboxes}] AS oid[]))
), tables AS (
  SELECT c.oid, c.relowner, c.relnamespace, c.relrowsecurity, c.relacl,
    c.oid IN (SELECT oid FROM outboxes) AS gets_events
  FROM pg_catalog.pg_class AS c
  WHERE c.oid IN (SELECT oid FROM outboxes)
    OR c.relname IN ({library_tables}) AND c.relnamespace IN (SELECT relnamespace FROM outboxes)
), commands (privilege, code) AS (
  VALUES ('SELECT', 'r'), ('INSERT', 'a'), ('UPDATE', 'w'), ('DELETE', 'd'), ('TRUNCATE', NULL)
), subjects AS (
  -- The roles that are subject to the entity's policies. The current role is left out, because it
  -- may run the relay.
  SELECT r.oid, has_any_column_privilege(r.oid, e.oid, 'SELECT, INSERT, UPDATE') AS uses_entity,
    has_table_privilege(r.oid, e.oid, 'TRUNCATE') AS can_truncate
  FROM pg_catalog.pg_roles AS r JOIN pg_catalog.pg_class AS e ON e.oid = {entity}
  WHERE NOT r.rolsuper AND NOT r.rolbypassrls AND r.rolname <> current_user
    AND NOT starts_with(r.rolname, 'pg_') AND NOT pg_has_role(r.oid, e.relowner, 'USAGE')
), policies AS (
  SELECT s.oid AS subject, p.polrelid, c.privilege, p.polpermissive,
    pg_get_expr(CASE c.code WHEN 'a' THEN COALESCE(p.polwithcheck, p.polqual) ELSE p.polqual END, p.polrelid) AS condition
  FROM pg_catalog.pg_policy AS p
  JOIN commands AS c ON c.code IS NOT NULL AND CAST(p.polcmd AS text) IN (c.code, '*')
  JOIN subjects AS s ON EXISTS (
    SELECT FROM unnest(p.polroles) AS r WHERE CASE WHEN r = 0 THEN true ELSE pg_has_role(s.oid, r, 'USAGE') END)
  WHERE p.polrelid = {entity} OR p.polrelid IN (SELECT oid FROM tables)
), admitted AS (
  -- A command without a row here is denied for every row of its table.
  SELECT subject, polrelid, privilege,
    bool_or(polpermissive AND condition = 'true') AND bool_and(polpermissive OR condition = 'true') AS is_unrestricted
  FROM policies WHERE condition IS NOT NULL GROUP BY 1, 2, 3
  HAVING bool_or(polpermissive AND condition <> 'false')
), access AS (
  SELECT s.oid AS subject, s.uses_entity, s.can_truncate,
    COALESCE(bool_or(a.privilege = 'SELECT' AND a.is_unrestricted), false) AS reads_all,
    count(*) FILTER (WHERE a.is_unrestricted) = 4 AS writes_all,
    COALESCE(bool_or(CASE a.privilege
      WHEN 'SELECT' THEN false
      WHEN 'DELETE' THEN has_table_privilege(s.oid, a.polrelid, a.privilege)
      ELSE has_any_column_privilege(s.oid, a.polrelid, a.privilege) END), false) AS writes_some
  FROM subjects AS s LEFT JOIN admitted AS a ON a.subject = s.oid AND a.polrelid = {entity}
  GROUP BY 1, 2, 3
), grants AS (
  SELECT t.oid AS table_oid, g.grantee, g.privilege_type
  FROM tables AS t, aclexplode(t.relacl) AS g
  UNION
  SELECT t.oid, g.grantee, g.privilege_type
  FROM tables AS t JOIN pg_catalog.pg_attribute AS a ON a.attrelid = t.oid, aclexplode(a.attacl) AS g
), held AS (
  SELECT t.oid, t.relrowsecurity, g.grantee, c.privilege, a.subject,
    CASE c.privilege WHEN 'SELECT' THEN a.reads_all WHEN 'TRUNCATE' THEN a.can_truncate
      ELSE a.writes_all END AS gains_nothing,
    c.privilege = 'INSERT' AND t.gets_events AND a.writes_some AS is_needed
  FROM tables AS t
  JOIN grants AS g ON g.table_oid = t.oid AND g.grantee <> t.relowner
  JOIN pg_catalog.pg_roles AS r ON r.oid = g.grantee AND r.rolname NOT IN ({api_roles})
  JOIN commands AS c ON c.privilege = g.privilege_type
  JOIN access AS a ON has_schema_privilege(a.subject, t.relnamespace, 'USAGE')
    AND pg_has_role(a.subject, r.oid, 'USAGE')
  -- A role that has nothing to do with the entity, such as a relay's, got its grant on purpose.
  WHERE a.uses_entity OR g.grantee IN (
    SELECT x.grantee FROM pg_catalog.pg_default_acl AS d, aclexplode(d.defaclacl) AS x
    WHERE d.defaclobjtype = 'r' AND d.defaclnamespace IN (0, t.relnamespace))
)
SELECT CAST(CAST(h.oid AS regclass) AS text) AS table_name,
  CAST(CAST(h.grantee AS regrole) AS text) AS grantee,
  bool_or(h.is_needed) AS needs_insert
FROM held AS h GROUP BY h.oid, h.grantee
HAVING bool_or(NOT h.is_needed AND NOT h.gains_nothing
  AND (NOT h.relrowsecurity OR h.privilege = 'TRUNCATE' OR EXISTS (
    SELECT FROM admitted AS a
    WHERE a.subject = h.subject AND a.polrelid = h.oid AND a.privilege = h.privilege AND a.is_unrestricted)))
ORDER BY 1, 2
