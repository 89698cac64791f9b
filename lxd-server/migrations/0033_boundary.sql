-- The addresses of the members' hosts, which restricted projects must not reach.
CREATE TABLE nodes_addresses (
    node_id INTEGER NOT NULL REFERENCES nodes (id) ON DELETE CASCADE,
    address TEXT NOT NULL,
    PRIMARY KEY (node_id, address)
) STRICT, WITHOUT ROWID;

-- The projects whose instances have last had the target addresses of forwards and load balancers.
CREATE TABLE networks_targets (
    network_id INTEGER NOT NULL REFERENCES networks (id) ON DELETE CASCADE,
    address TEXT NOT NULL,
    project_id INTEGER NOT NULL REFERENCES projects (id) ON DELETE CASCADE,
    PRIMARY KEY (network_id, address)
) STRICT, WITHOUT ROWID;

-- The custom volumes that were imported or copied from another cluster, with the ids of their originals, or 0.
CREATE TABLE storage_volumes_imports (
    storage_volume_id INTEGER PRIMARY KEY REFERENCES storage_volumes (id) ON DELETE CASCADE,
    original INTEGER NOT NULL
) STRICT;

-- The unused codes that replace a one-time code, as SHA-256 in hex.
CREATE TABLE recovery_codes (
    identity_id INTEGER NOT NULL REFERENCES identities (id) ON DELETE CASCADE,
    hash TEXT NOT NULL,
    PRIMARY KEY (identity_id, hash)
) STRICT, WITHOUT ROWID;

-- The report of the latest self-test that a member has run, as JSON.
CREATE TABLE selftest_report (
    id INTEGER PRIMARY KEY CHECK (id = 1),
    report TEXT NOT NULL
) STRICT;

-- Bridges with NAT stay open to hosts that route to them, unless they belong to a stack or only to restricted projects.
WITH users (name, is_restricted) AS (
    SELECT value, project_id IN (SELECT project_id FROM projects_config
        WHERE key = 'restricted' AND lower(value) IN ('true', '1', 'yes', 'on'))
    FROM (
        SELECT key, value, project_id FROM profiles_devices_config
            JOIN profiles_devices ON profiles_devices.id = profile_device_id
            JOIN profiles ON profiles.id = profile_id
        UNION SELECT key, value, project_id FROM instances_devices_config
            JOIN instances_devices ON instances_devices.id = instance_device_id
            JOIN instances ON instances.id = instance_id)
    WHERE key IN ('network', 'parent'))
INSERT OR IGNORE INTO networks_config (network_id, node_id, key, value)
SELECT id, 0, replace(key, '.nat', '.routing'), 'true' FROM networks JOIN networks_config ON network_id = id
WHERE type = 0 AND key IN ('ipv4.nat', 'ipv6.nat') AND lower(value) IN ('true', '1', 'yes', 'on')
    AND id NOT IN (SELECT network_id FROM networks_config WHERE key = 'user.compose')
    AND name NOT IN (SELECT name FROM users GROUP BY name HAVING min(is_restricted));
