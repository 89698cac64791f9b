-- Leases of other lengths than 10 seconds, which members without a row use.

-- length: that of the member's present leases. bound: the most time that can be left of any of its leases. Both are in
-- nanoseconds. number: a new one for each change of the length.
CREATE TABLE leases (
    node_id INTEGER PRIMARY KEY REFERENCES nodes (id) ON DELETE CASCADE,
    length INTEGER NOT NULL,
    bound INTEGER NOT NULL,
    number INTEGER NOT NULL
) STRICT;

-- The latest suspension of automatic failovers. until: its end (RFC 3339), which may have passed.
CREATE TABLE failover_suspension (
    id INTEGER PRIMARY KEY CHECK (id = 1),
    until TEXT NOT NULL
) STRICT;
