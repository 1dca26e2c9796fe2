-- How many workflows a chain has started, by the id of its first workflow. Chains of one or two have no row.
CREATE TABLE chains (
    owner TEXT NOT NULL,
    origin TEXT NOT NULL,
    descendants BIGINT NOT NULL,
    looping BIGINT NOT NULL,
    used_at BIGINT NOT NULL,
    PRIMARY KEY (owner, origin)
);
CREATE INDEX chains_used ON chains (used_at);

-- A step that begins to wait looks for its key among all events since its workflow began.
CREATE INDEX events_key ON events (owner, name, key, created_at);

-- A workflow passes its place in a chain on only once.
ALTER TABLE workflows ADD COLUMN has_successor BIGINT NOT NULL DEFAULT 0;
