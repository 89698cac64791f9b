-- Forwards and peers of OVN networks. config is a JSON object, and ports is a JSON array in the format of the API.

-- Unlike those in networks_forwards, these forwards belong to no member.
CREATE TABLE networks_logical_forwards (
    id INTEGER PRIMARY KEY,
    network_id INTEGER NOT NULL REFERENCES networks (id) ON DELETE CASCADE,
    listen_address TEXT NOT NULL UNIQUE,
    description TEXT NOT NULL,
    config TEXT NOT NULL,
    ports TEXT NOT NULL
) STRICT;

CREATE INDEX networks_logical_forwards_network_id ON networks_logical_forwards (network_id);

-- The target need not exist. A peering is mutual while two networks name each other.
CREATE TABLE networks_peers (
    id INTEGER PRIMARY KEY,
    network_id INTEGER NOT NULL REFERENCES networks (id) ON DELETE CASCADE,
    name TEXT NOT NULL,
    description TEXT NOT NULL,
    config TEXT NOT NULL,
    target_project TEXT NOT NULL,
    target_network TEXT NOT NULL,
    UNIQUE (network_id, name),
    UNIQUE (network_id, target_project, target_network)
) STRICT;
