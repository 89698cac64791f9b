-- The members' new authority in PEM, until all of them trust no other one.
CREATE TABLE key_rotation (
    one INTEGER PRIMARY KEY CHECK (one = 1),
    certificate TEXT NOT NULL,
    key TEXT NOT NULL
) STRICT;

-- step: 1 the member also trusts the new authority, 2 it presents a certificate from it, 3 it trusts no other one.
-- key_fingerprint: SHA-256 of the public key of its replica.
CREATE TABLE key_rotation_members (
    node_id INTEGER PRIMARY KEY REFERENCES nodes (id) ON DELETE CASCADE,
    step INTEGER NOT NULL,
    key_fingerprint TEXT NOT NULL
) STRICT;
