-- Protection policies, and off-site backups.

-- config: JSON.
CREATE TABLE protection_policies (
    id INTEGER PRIMARY KEY,
    name TEXT NOT NULL UNIQUE,
    description TEXT NOT NULL,
    config TEXT NOT NULL
) STRICT;

-- repository: restic's id of the repository. config, secrets: JSON.
CREATE TABLE backup_targets (
    id INTEGER PRIMARY KEY,
    name TEXT NOT NULL UNIQUE,
    description TEXT NOT NULL,
    url TEXT NOT NULL,
    repository TEXT NOT NULL,
    config TEXT NOT NULL,
    secrets TEXT NOT NULL
) STRICT;

-- The latest results of recurring work. duty: backup, test or prune. storage_volume_id: the root volume of an instance or a
-- custom volume, or NULL for work on the database or the whole repository. record: JSON.
CREATE TABLE backup_records (
    id INTEGER PRIMARY KEY,
    backup_target_id INTEGER NOT NULL REFERENCES backup_targets (id) ON DELETE CASCADE,
    storage_volume_id INTEGER REFERENCES storage_volumes (id) ON DELETE CASCADE,
    duty TEXT NOT NULL,
    record TEXT NOT NULL
) STRICT;
CREATE INDEX backup_records_volume ON backup_records (storage_volume_id);

-- Backups that may be incomplete or inconsistent. backup: the id of restic's snapshot.
CREATE TABLE backup_flaws (
    backup_target_id INTEGER NOT NULL REFERENCES backup_targets (id) ON DELETE CASCADE,
    backup TEXT NOT NULL,
    warning TEXT NOT NULL,
    PRIMARY KEY (backup_target_id, backup)
) STRICT, WITHOUT ROWID;
