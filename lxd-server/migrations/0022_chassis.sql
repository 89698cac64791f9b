-- The names by which OVN knows the hosts of members. nodes_roles.role 4 is ovn-chassis.
CREATE TABLE nodes_chassis (
    node_id INTEGER PRIMARY KEY REFERENCES nodes (id) ON DELETE CASCADE,
    name TEXT NOT NULL
) STRICT;
