-- The tables of one memory. `properties` holds a whole record as JSON, and other columns repeat its keys.
PRAGMA user_version = 1;

CREATE TABLE entities (
    id INTEGER PRIMARY KEY,
    entity_id TEXT NOT NULL UNIQUE,
    name TEXT NOT NULL,
    entity_type TEXT NOT NULL,
    -- The name in lower case, by which a text refers to the entity.
    folded_name TEXT NOT NULL,
    -- Only for a passage: its document or conversation, and its place there.
    source TEXT,
    position INTEGER,
    properties TEXT NOT NULL
);
CREATE INDEX entities_by_name ON entities (name);
CREATE INDEX entities_by_folded_name ON entities (folded_name) WHERE source IS NULL;
CREATE INDEX passages ON entities (source, position) WHERE source IS NOT NULL;

CREATE TABLE relationships (
    id INTEGER PRIMARY KEY,
    source_entity_id TEXT NOT NULL,
    target_entity_id TEXT NOT NULL,
    relationship_type TEXT NOT NULL,
    properties TEXT NOT NULL,
    UNIQUE (source_entity_id, target_entity_id, relationship_type)
);
CREATE INDEX relationships_by_target ON relationships (target_entity_id);

-- The records of all other datasets.
CREATE TABLE records (
    id INTEGER PRIMARY KEY,
    dataset TEXT NOT NULL,
    key TEXT NOT NULL,
    properties TEXT NOT NULL,
    UNIQUE (dataset, key)
);
CREATE INDEX records_by_dataset ON records (dataset);

-- Both tables have one row for each entity, under its `id`. An empty `model` marks a missing embedding.
CREATE VIRTUAL TABLE words USING fts5 (text, tokenize = 'porter unicode61 remove_diacritics 2');
CREATE TABLE embeddings (id INTEGER PRIMARY KEY, model TEXT NOT NULL DEFAULT '', vector BLOB);
CREATE INDEX embeddings_by_model ON embeddings (model);
