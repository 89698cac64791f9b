-- Notification targets, the alerts that they know, and the messages that wait for them.

-- config: JSON, with placeholders for the values in secrets (JSON). error: that of the latest delivery, '' after a success,
-- or NULL before the first attempt. delivered: the number of the last delivered message.
CREATE TABLE notification_targets (
    id INTEGER PRIMARY KEY,
    name TEXT NOT NULL UNIQUE,
    type TEXT NOT NULL,
    description TEXT NOT NULL,
    config TEXT NOT NULL,
    secrets TEXT NOT NULL,
    error TEXT,
    delivered INTEGER NOT NULL
) STRICT;

-- The open alerts that were announced to a target. alert: JSON.
CREATE TABLE notification_alerts (
    target_id INTEGER NOT NULL REFERENCES notification_targets (id) ON DELETE CASCADE,
    key TEXT NOT NULL,
    alert TEXT NOT NULL,
    PRIMARY KEY (target_id, key)
) STRICT, WITHOUT ROWID;

-- number: counts the messages of a target, so a gap means that some were dropped. message: JSON.
CREATE TABLE notification_messages (
    target_id INTEGER NOT NULL REFERENCES notification_targets (id) ON DELETE CASCADE,
    number INTEGER NOT NULL,
    message TEXT NOT NULL,
    PRIMARY KEY (target_id, number)
) STRICT, WITHOUT ROWID;
