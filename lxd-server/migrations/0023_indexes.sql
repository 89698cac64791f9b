-- The addresses and other identities of a new instance are looked up, so that it does not read those of all others.
CREATE INDEX instances_uuids ON instances_config (value) WHERE key = 'volatile.uuid';
CREATE INDEX instances_devices_keys ON instances_devices_config (key, value);
CREATE INDEX networks_addresses ON networks_config (value) WHERE key = 'volatile.network.ipv4.address';
