-- The changes to schema.sql at feature level 4.
PRAGMA user_version = 2;

DROP TABLE words;
CREATE VIRTUAL TABLE words USING fts5 (text, {});

-- The names and facts that only ingested texts have written. They are forgotten with their last source.
CREATE TABLE derived_names (
    id INTEGER REFERENCES entities ON DELETE CASCADE,
    source TEXT,
    PRIMARY KEY (id, source)
) WITHOUT ROWID;
CREATE INDEX derived_names_by_source ON derived_names (source);
CREATE TABLE derived_facts (
    id INTEGER REFERENCES relationships ON DELETE CASCADE,
    source TEXT,
    PRIMARY KEY (id, source)
) WITHOUT ROWID;
CREATE INDEX derived_facts_by_source ON derived_facts (source);
