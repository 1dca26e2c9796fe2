-- Finds orders by their reference, for staff and for one tenant. Only its beginning is indexed, because an index entry has a limit.
-- The table is in one of these two schemas. A user who has lost the right to add an index there can still archive.
SET LOCAL search_path TO dronedispatch_archive, public;
DO 'BEGIN
    CREATE INDEX IF NOT EXISTS deliveries_reference ON deliveries (left(record->>''reference'', 200), id)
        WHERE record->>''reference'' IS NOT NULL;
    CREATE INDEX IF NOT EXISTS deliveries_tenant_reference
        ON deliveries (left(record->>''reference'', 200), coalesce(record->>''tenant'', ''default''), id)
        WHERE record->>''reference'' IS NOT NULL;
EXCEPTION WHEN insufficient_privilege THEN
    RAISE WARNING ''deliveries gets no index on references: %'', SQLERRM;
END';
SET LOCAL search_path TO dronedispatch_archive;
