-- The members that answer for floating addresses. Floating forwards belong to no member, so they are in
-- networks_logical_forwards.

-- A row outlives its forward or load balancer until the member has removed the address from its host. kept: the address
-- does not end with the member's lease. version: a new number for each change.
CREATE TABLE floating_addresses (
    address TEXT NOT NULL PRIMARY KEY,
    node_id INTEGER NOT NULL REFERENCES nodes (id) ON DELETE CASCADE,
    kept INTEGER NOT NULL,
    version INTEGER NOT NULL
) STRICT, WITHOUT ROWID;
