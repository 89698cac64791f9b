-- Identities are not in `certificates`, because earlier releases would treat them as administrators.
CREATE TABLE identities (
    id INTEGER PRIMARY KEY,
    method TEXT NOT NULL,
    -- A fingerprint, an email address or a UUID.
    identifier TEXT NOT NULL,
    name TEXT NOT NULL,
    -- PEM. A TLS identity without it is pending.
    certificate TEXT NOT NULL,
    -- The account at the identity provider, and a JSON array of its groups at the last login.
    issuer TEXT NOT NULL,
    subject TEXT NOT NULL,
    provider_groups TEXT NOT NULL,
    UNIQUE (method, identifier)
) STRICT;

-- The accounts of recently deleted OIDC identities. Their earlier tokens must not create them again.
CREATE TABLE deleted_accounts (
    issuer TEXT NOT NULL,
    subject TEXT NOT NULL,
    -- Seconds since 1970.
    deleted_at INTEGER NOT NULL,
    PRIMARY KEY (issuer, subject)
) STRICT, WITHOUT ROWID;

CREATE TABLE auth_groups (
    id INTEGER PRIMARY KEY,
    name TEXT NOT NULL UNIQUE,
    description TEXT NOT NULL
) STRICT;

CREATE TABLE identities_auth_groups (
    identity_id INTEGER NOT NULL REFERENCES identities (id) ON DELETE CASCADE,
    group_id INTEGER NOT NULL REFERENCES auth_groups (id) ON DELETE CASCADE,
    PRIMARY KEY (identity_id, group_id)
) STRICT, WITHOUT ROWID;

-- Ids are random, so the row of a deleted object has no effect until a task removes it.
CREATE TABLE auth_groups_permissions (
    group_id INTEGER NOT NULL REFERENCES auth_groups (id) ON DELETE CASCADE,
    entity_type TEXT NOT NULL,
    entity_id INTEGER NOT NULL,
    entitlement TEXT NOT NULL,
    PRIMARY KEY (group_id, entity_type, entity_id, entitlement)
) STRICT, WITHOUT ROWID;

CREATE TABLE identity_provider_groups (
    id INTEGER PRIMARY KEY,
    name TEXT NOT NULL UNIQUE
) STRICT;

CREATE TABLE identity_provider_mappings (
    provider_group_id INTEGER NOT NULL REFERENCES identity_provider_groups (id) ON DELETE CASCADE,
    group_id INTEGER NOT NULL REFERENCES auth_groups (id) ON DELETE CASCADE,
    PRIMARY KEY (provider_group_id, group_id)
) STRICT, WITHOUT ROWID;

-- Bearer tokens, sessions, login links and the tokens of pending identities.
CREATE TABLE auth_tokens (
    id INTEGER PRIMARY KEY,
    type INTEGER NOT NULL,
    -- SHA-256 of the secret.
    hash TEXT NOT NULL UNIQUE,
    -- The holder: an identity, the fingerprint of an entry of the trust list, or root if both are NULL.
    identity_id INTEGER REFERENCES identities (id) ON DELETE CASCADE,
    entry TEXT,
    -- The token or the certificate with which this one was requested.
    parent_id INTEGER REFERENCES auth_tokens (id) ON DELETE CASCADE,
    parent_fingerprint TEXT,
    -- Microseconds since 1970.
    created_at INTEGER NOT NULL,
    expires_at INTEGER NOT NULL,
    uuid TEXT NOT NULL,
    address TEXT NOT NULL,
    user_agent TEXT NOT NULL
) STRICT;
CREATE INDEX auth_tokens_identity_id ON auth_tokens (identity_id);
CREATE INDEX auth_tokens_parent_id ON auth_tokens (parent_id);
