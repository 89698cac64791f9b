-- Links to other sites, and the replication of projects between them.

-- secret: the proof of both sites. expires_at: RFC 3339 until the other site has used the token, and then NULL.
-- config: JSON.
CREATE TABLE cluster_links (
    id INTEGER PRIMARY KEY,
    name TEXT NOT NULL UNIQUE,
    description TEXT NOT NULL,
    config TEXT NOT NULL,
    secret TEXT NOT NULL,
    expires_at TEXT
) STRICT;

-- config: JSON.
CREATE TABLE replicators (
    project_id INTEGER PRIMARY KEY REFERENCES projects (id) ON DELETE CASCADE,
    name TEXT NOT NULL,
    description TEXT NOT NULL,
    config TEXT NOT NULL
) STRICT;

-- The projects with a replica mode. state: JSON. overview: JSON with the latest report of the leader.
CREATE TABLE project_sites (
    project_id INTEGER PRIMARY KEY REFERENCES projects (id) ON DELETE CASCADE,
    state TEXT NOT NULL,
    overview TEXT NOT NULL DEFAULT '{}'
) STRICT;

-- The progress of each instance and volume in such a project. state: JSON.
CREATE TABLE site_records (
    storage_volume_id INTEGER PRIMARY KEY REFERENCES storage_volumes (id) ON DELETE CASCADE,
    state TEXT NOT NULL
) STRICT;
