-- Placement groups. Instances and profiles name them in the key placement.group.

-- config: JSON.
CREATE TABLE placement_groups (
    id INTEGER PRIMARY KEY,
    project_id INTEGER NOT NULL REFERENCES projects (id) ON DELETE CASCADE,
    name TEXT NOT NULL,
    description TEXT NOT NULL,
    config TEXT NOT NULL,
    UNIQUE (project_id, name)
) STRICT;

-- The members that were chosen for instances whose creation has not ended. member: a node id, which may have been removed.
-- expires: Unix time.
CREATE TABLE placement_reservations (
    id INTEGER PRIMARY KEY,
    group_id INTEGER NOT NULL REFERENCES placement_groups (id) ON DELETE CASCADE,
    instance TEXT NOT NULL,
    member INTEGER NOT NULL,
    expires INTEGER NOT NULL
) STRICT;
CREATE INDEX placement_reservations_group ON placement_reservations (group_id);

CREATE INDEX instances_placement ON instances_config (instance_id) WHERE key = 'placement.group';
CREATE INDEX profiles_placement ON profiles_config (profile_id) WHERE key = 'placement.group';
