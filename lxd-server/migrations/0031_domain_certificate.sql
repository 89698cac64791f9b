-- The certificate for acme.domain, and its orders. Each table has at most one row.

-- certificate, key: PEM. ca_url: the directory of the authority that has issued it, or NULL after an upload.
CREATE TABLE domain_certificate (
    one INTEGER PRIMARY KEY CHECK (one = 1),
    certificate TEXT NOT NULL,
    key TEXT NOT NULL,
    ca_url TEXT
) STRICT;

-- key: PKCS #8.
CREATE TABLE acme_account (
    one INTEGER PRIMARY KEY CHECK (one = 1),
    key BLOB NOT NULL
) STRICT;

-- The order that has not succeeded yet. state: JSON.
CREATE TABLE acme_order (
    one INTEGER PRIMARY KEY CHECK (one = 1),
    state TEXT NOT NULL
) STRICT;
