-- The orders are in `public`, where analysts look first, if the user may create a table there.
SELECT set_config('search_path', 'public', true) FROM pg_namespace
    WHERE nspname = 'public' AND has_schema_privilege(oid, 'USAGE') AND has_schema_privilege(oid, 'CREATE');
CREATE TABLE deliveries (id uuid PRIMARY KEY, status text NOT NULL, ended_at timestamptz NOT NULL, record jsonb NOT NULL);
CREATE INDEX deliveries_ended_at ON deliveries (ended_at);

SET LOCAL search_path TO dronedispatch_archive;
CREATE TABLE progress (name text PRIMARY KEY, id text NOT NULL);
