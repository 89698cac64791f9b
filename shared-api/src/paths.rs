//! The paths of the API: a template for the router and, with parameters, a function for clients.

mod auth;
mod escaping;
mod ingress;
mod sites;
mod storage;

pub use auth::*;
pub use escaping::{escape, unescape};
pub use ingress::*;
pub use sites::*;
pub use storage::*;

pub const ROOT: &str = "/";
pub const API: &str = "/1.0";
pub const BACKUP_TARGETS: &str = "/1.0/backup-targets";
pub const BACKUP_TARGET: &str = "/1.0/backup-targets/{name}";
pub const TARGET_BACKUPS: &str = "/1.0/backup-targets/{name}/backups";
pub const TARGET_BACKUP: &str = "/1.0/backup-targets/{name}/backups/{id}";
pub const TARGET_CHECK: &str = "/1.0/backup-targets/{name}/check";
pub const TARGET_DOWNLOAD: &str = "/1.0/backup-targets/{name}/download";
pub const TARGET_FILES: &str = "/1.0/backup-targets/{name}/files";
pub const TARGET_CERTIFICATES: &str = "/1.0/backup-targets/{name}/certificates";
pub const TARGET_PLAN: &str = "/1.0/backup-targets/{name}/plan";
pub const TARGET_PRUNE: &str = "/1.0/backup-targets/{name}/prune";
pub const TARGET_RESTORE: &str = "/1.0/backup-targets/{name}/restore";
pub const TARGET_STATE: &str = "/1.0/backup-targets/{name}/state";
pub const TARGET_TEST: &str = "/1.0/backup-targets/{name}/test";
pub const ACME_CHALLENGE: &str = "/.well-known/acme-challenge/{token}";
pub const DOMAIN_CERTIFICATE: &str = "/1.0/cluster/domain-certificate";
pub const CERTIFICATES: &str = "/1.0/certificates";
pub const CERTIFICATE: &str = "/1.0/certificates/{fingerprint}";
pub const CLUSTER: &str = "/1.0/cluster";
pub const CLUSTER_BACKUP: &str = "/1.0/cluster/backup";
pub const CLUSTER_CERTIFICATE: &str = "/1.0/cluster/certificate";
pub const CLUSTER_SELFTEST: &str = "/1.0/cluster/selftest";
pub const CLUSTER_DOCTOR: &str = "/1.0/cluster/doctor";
pub const CLUSTER_GROUPS: &str = "/1.0/cluster/groups";
pub const CLUSTER_GROUP: &str = "/1.0/cluster/groups/{name}";
pub const CLUSTER_KEYS: &str = "/1.0/cluster/keys";
pub const CLUSTER_HISTORY: &str = "/1.0/cluster/history";
pub const CLUSTER_MEMBERS: &str = "/1.0/cluster/members";
pub const CLUSTER_MEMBER: &str = "/1.0/cluster/members/{name}";
pub const CLUSTER_MEMBER_EVACUATION: &str = "/1.0/cluster/members/{name}/evacuation";
pub const CLUSTER_MEMBER_STATE: &str = "/1.0/cluster/members/{name}/state";
pub const CLUSTER_MEMBER_USAGE: &str = "/1.0/cluster/members/{name}/usage";
pub const CLUSTER_REBALANCE: &str = "/1.0/cluster/rebalance";
pub const CLUSTER_TUNNELS: &str = "/1.0/cluster/tunnels";
pub const CLUSTER_UPGRADE: &str = "/1.0/cluster/upgrade";
pub const CLUSTER_ROLES: &str = "/1.0/cluster/roles";
pub const EVENTS: &str = "/1.0/events";
pub const IMAGES: &str = "/1.0/images";
pub const IMAGE_CATALOG: &str = "/1.0/image-catalog";
pub const IMAGE_ALIASES: &str = "/1.0/images/aliases";
pub const IMAGE_ALIAS: &str = "/1.0/images/aliases/{name}";
pub const IMAGE: &str = "/1.0/images/{fingerprint}";
pub const IMAGE_EXPORT: &str = "/1.0/images/{fingerprint}/export";
pub const IMAGE_REFRESH: &str = "/1.0/images/{fingerprint}/refresh";
pub const IMAGE_SECRET: &str = "/1.0/images/{fingerprint}/secret";
pub const INSTANCES: &str = "/1.0/instances";
pub const INSTANCE: &str = "/1.0/instances/{name}";
pub const INSTANCE_BACKUP: &str = "/1.0/instances/{name}/backups/{backup}";
pub const INSTANCE_BACKUP_EXPORT: &str = "/1.0/instances/{name}/backups/{backup}/export";
pub const INSTANCE_BACKUPS: &str = "/1.0/instances/{name}/backups";
pub const INSTANCE_EXPORT: &str = "/1.0/instances/{name}/export";
pub const INSTANCE_CONSOLE: &str = "/1.0/instances/{name}/console";
pub const INSTANCE_EXEC: &str = "/1.0/instances/{name}/exec";
pub const INSTANCE_REBUILD: &str = "/1.0/instances/{name}/rebuild";
pub const INSTANCE_REBUILD_CHECK: &str = "/1.0/instances/{name}/rebuild-check";
pub const INSTANCE_FILES: &str = "/1.0/instances/{name}/files";
pub const INSTANCE_SFTP: &str = "/1.0/instances/{name}/sftp";
pub const INSTANCE_LOG: &str = "/1.0/instances/{name}/logs/{file}";
pub const INSTANCE_LOGS: &str = "/1.0/instances/{name}/logs";
pub const INSTANCE_OUTPUT: &str = "/1.0/instances/{name}/logs/exec-output/{file}";
pub const INSTANCE_OUTPUTS: &str = "/1.0/instances/{name}/logs/exec-output";
pub const INSTANCE_METADATA: &str = "/1.0/instances/{name}/metadata";
pub const INSTANCE_METADATA_TEMPLATES: &str = "/1.0/instances/{name}/metadata/templates";
pub const INSTANCE_SNAPSHOT: &str = "/1.0/instances/{name}/snapshots/{snapshot}";
pub const INSTANCE_SNAPSHOTS: &str = "/1.0/instances/{name}/snapshots";
pub const INSTANCE_STATE: &str = "/1.0/instances/{name}/state";
pub const INSTANCE_USAGE: &str = "/1.0/instances/{name}/usage";
pub const CONFIGURATION_METADATA: &str = "/1.0/metadata/configuration";
pub const METRICS: &str = "/1.0/metrics";
pub const NETWORK_ACLS: &str = "/1.0/network-acls";
pub const NETWORK_ACL: &str = "/1.0/network-acls/{name}";
pub const NETWORK_ACL_LOG: &str = "/1.0/network-acls/{name}/log";
pub const NETWORK_ALLOCATIONS: &str = "/1.0/network-allocations";
pub const NETWORK_ZONES: &str = "/1.0/network-zones";
pub const NETWORK_ZONE: &str = "/1.0/network-zones/{name}";
pub const NETWORK_ZONE_RECORDS: &str = "/1.0/network-zones/{name}/records";
pub const NETWORK_ZONE_RECORD: &str = "/1.0/network-zones/{name}/records/{record}";
pub const NETWORKS: &str = "/1.0/networks";
pub const NETWORK: &str = "/1.0/networks/{name}";
pub const NETWORK_FORWARDS: &str = "/1.0/networks/{name}/forwards";
pub const NETWORK_FORWARD: &str = "/1.0/networks/{name}/forwards/{address}";
pub const NETWORK_LEASES: &str = "/1.0/networks/{name}/leases";
pub const NETWORK_LOAD_BALANCERS: &str = "/1.0/networks/{name}/load-balancers";
pub const NETWORK_LOAD_BALANCER: &str = "/1.0/networks/{name}/load-balancers/{address}";
pub const NETWORK_LOAD_BALANCER_STATE: &str = "/1.0/networks/{name}/load-balancers/{address}/state";
pub const NETWORK_PEERS: &str = "/1.0/networks/{name}/peers";
pub const NETWORK_PEER: &str = "/1.0/networks/{name}/peers/{peer}";
pub const NETWORK_STATE: &str = "/1.0/networks/{name}/state";
pub const NOTIFICATION_TARGETS: &str = "/1.0/notification-targets";
pub const NOTIFICATION_TARGET: &str = "/1.0/notification-targets/{name}";
pub const NOTIFICATION_TARGET_TEST: &str = "/1.0/notification-targets/{name}/test";
pub const OPERATIONS: &str = "/1.0/operations";
pub const OPERATION: &str = "/1.0/operations/{id}";
pub const OPERATION_WAIT: &str = "/1.0/operations/{id}/wait";
pub const OPERATION_WEBSOCKET: &str = "/1.0/operations/{id}/websocket";
pub const PROTECTION: &str = "/1.0/protection";
pub const PROTECTION_FAILOVER: &str = "/1.0/protection/failover";
pub const PROTECTION_KEEP_RUNNING: &str = "/1.0/protection/keep-running";
pub const PROTECTION_ORIGINALS: &str = "/1.0/protection/originals";
pub const PROTECTION_PREVIEW: &str = "/1.0/protection/preview";
pub const PROTECTION_RESUME: &str = "/1.0/protection/resume";
pub const PROTECTION_SUSPEND: &str = "/1.0/protection/suspend";
pub const PROTECTION_POLICIES: &str = "/1.0/protection/policies";
pub const PROTECTION_POLICY: &str = "/1.0/protection/policies/{name}";
pub const PLACEMENT_GROUPS: &str = "/1.0/placement-groups";
pub const PLACEMENT_GROUP: &str = "/1.0/placement-groups/{name}";
pub const PROFILES: &str = "/1.0/profiles";
pub const PROFILE: &str = "/1.0/profiles/{name}";
pub const PROJECTS: &str = "/1.0/projects";
pub const PROJECT: &str = "/1.0/projects/{name}";
pub const PROJECT_STATE: &str = "/1.0/projects/{name}/state";
pub const RESOURCES: &str = "/1.0/resources";
pub const STORAGE_POOLS: &str = "/1.0/storage-pools";
pub const STORAGE_POOL: &str = "/1.0/storage-pools/{name}";
pub const STORAGE_POOL_DISK: &str = "/1.0/storage-pools/{name}/disk";
pub const STORAGE_POOL_RESOURCES: &str = "/1.0/storage-pools/{name}/resources";
pub const STORAGE_VOLUMES: &str = "/1.0/storage-pools/{name}/volumes";
pub const STORAGE_VOLUMES_OF_TYPE: &str = "/1.0/storage-pools/{name}/volumes/{type}";
pub const STORAGE_VOLUME: &str = "/1.0/storage-pools/{name}/volumes/{type}/{volume}";
pub const STORAGE_VOLUME_EXPORT: &str = "/1.0/storage-pools/{name}/volumes/{type}/{volume}/export";
pub const STORAGE_VOLUME_BACKUPS: &str =
    "/1.0/storage-pools/{name}/volumes/{type}/{volume}/backups";
pub const STORAGE_VOLUME_BACKUP: &str =
    "/1.0/storage-pools/{name}/volumes/{type}/{volume}/backups/{backup}";
pub const STORAGE_VOLUME_BACKUP_EXPORT: &str =
    "/1.0/storage-pools/{name}/volumes/{type}/{volume}/backups/{backup}/export";
pub const STORAGE_VOLUME_SNAPSHOTS: &str =
    "/1.0/storage-pools/{name}/volumes/{type}/{volume}/snapshots";
pub const STORAGE_VOLUME_SNAPSHOT: &str =
    "/1.0/storage-pools/{name}/volumes/{type}/{volume}/snapshots/{snapshot}";
pub const STORAGE_VOLUME_STATE: &str = "/1.0/storage-pools/{name}/volumes/{type}/{volume}/state";
pub const ALL_VOLUMES: &str = "/1.0/storage-volumes";
pub const ALL_VOLUMES_OF_TYPE: &str = "/1.0/storage-volumes/{type}";
pub const WARNINGS: &str = "/1.0/warnings";
pub const WARNING: &str = "/1.0/warnings/{id}";

pub const INTERNAL_ENCRYPTION: &str = "/internal/encryption";
pub const INTERNAL_EVENTS: &str = "/internal/events";
pub const INTERNAL_IMAGE: &str = "/internal/images/{fingerprint}/{part}";
pub const INTERNAL_INSTANCES: &str = "/internal/instances";
pub const INTERNAL_INSTANCE_DATA: &str = "/internal/instances/{id}/data";
pub const INTERNAL_INSTANCE_MEMORY: &str = "/internal/instances/{id}/memory";
pub const INTERNAL_INSTANCE_MOVE: &str = "/internal/instances/{id}/move";
pub const INTERNAL_INSTANCE_SNAPSHOT: &str = "/internal/instances/{id}/snapshot";
pub const INTERNAL_ARRIVAL: &str = "/internal/arrival";
pub const INTERNAL_BACKUP_HANDOVER: &str = "/internal/backup-handover";
pub const INTERNAL_BACKUP_LOSS: &str = "/internal/backup-loss";
pub const INTERNAL_BACKUP_RUNS: &str = "/internal/backup-runs";
pub const INTERNAL_BACKUP_TARGET: &str = "/internal/backup-targets/{name}";
pub const INTERNAL_COPIES: &str = "/internal/copies";
pub const INTERNAL_COPIES_STRANDED: &str = "/internal/copies/stranded";
pub const INTERNAL_FAILOVER: &str = "/internal/failover";
pub const INTERNAL_FAILOVER_DATA: &str = "/internal/failover/data";
pub const INTERNAL_FAILOVER_SURRENDER: &str = "/internal/failover/surrender";
pub const INTERNAL_FAILOVER_SURVEY: &str = "/internal/failover/survey";
pub const INTERNAL_FLOATING: &str = "/internal/floating";
pub const INTERNAL_INGRESS: &str = "/internal/ingress";
pub const INTERNAL_LEASE: &str = "/internal/lease";
pub const INTERNAL_LEASE_RENEWAL: &str = "/internal/lease/renewal";
pub const INTERNAL_ROUND: &str = "/internal/round";
pub const INTERNAL_TAIL: &str = "/internal/tail";
pub const INTERNAL_MEMORY: &str = "/internal/memory";
pub const INTERNAL_INIT_CLEARTEXT: &str = "/internal/init/cleartext";
pub const INTERNAL_INIT_OBSTACLES: &str = "/internal/init/obstacles";
pub const INTERNAL_INIT_PASSWORD: &str = "/internal/init/password";
pub const INTERNAL_INIT_SURVEY: &str = "/internal/init/survey";
pub const INTERNAL_NETWORK_ACL_LOG: &str = "/internal/network-acls/{id}/log";
pub const INTERNAL_NETWORK: &str = "/internal/networks/{name}";
pub const INTERNAL_PROFILE: &str = "/internal/profiles/{name}";
pub const INTERNAL_PROBE: &str = "/internal/probe";
pub const INTERNAL_READY: &str = "/internal/ready";
pub const INTERNAL_RECOVER: &str = "/internal/recover";
pub const INTERNAL_REQUEST: &str = "/internal/requests/{id}";
pub const INTERNAL_SHUTDOWN: &str = "/internal/shutdown";
pub const INTERNAL_SQL: &str = "/internal/sql";
pub const INTERNAL_STORAGE_POOL: &str = "/internal/storage-pools/{name}";
pub const INTERNAL_STREAM: &str = "/internal/streams/{id}";
pub const INTERNAL_USAGE: &str = "/internal/usage";
pub const INTERNAL_VOLUMES: &str = "/internal/volumes";
pub const INTERNAL_CLUSTER_ACCEPT: &str = "/internal/cluster/accept";
pub const INTERNAL_CLUSTER_ACTIVATE: &str = "/internal/cluster/activate/{node}";
pub const INTERNAL_CLUSTER_ADDRESS: &str = "/internal/cluster/address";
pub const INTERNAL_DOMAIN_CERTIFICATE: &str = "/internal/cluster/domain-certificate";
pub const INTERNAL_CLUSTER_CERTIFICATE: &str = "/internal/cluster/certificate";
pub const INTERNAL_CLUSTER_DAEMON: &str = "/internal/cluster/daemon";
pub const INTERNAL_CLUSTER_HISTORY: &str = "/internal/cluster/history";
pub const INTERNAL_CLUSTER_JOIN: &str = "/internal/cluster/join";
pub const INTERNAL_CLUSTER_LEAVE: &str = "/internal/cluster/leave";
pub const INTERNAL_CLUSTER_LOG: &str = "/internal/cluster/log";
pub const INTERNAL_CLUSTER_PREFLIGHT: &str = "/internal/cluster/preflight";
pub const INTERNAL_CLUSTER_PROBE: &str = "/internal/cluster/probe";
pub const INTERNAL_CLUSTER_REACH: &str = "/internal/cluster/reach";
pub const INTERNAL_CLUSTER_REJOIN: &str = "/internal/cluster/rejoin";
pub const INTERNAL_CLUSTER_REMOVAL: &str = "/internal/cluster/removal";

pub fn certificate(fingerprint: impl AsRef<str>) -> String {
    fill(CERTIFICATE, fingerprint.as_ref())
}

pub fn cluster_group(name: impl AsRef<str>) -> String {
    fill(CLUSTER_GROUP, name.as_ref())
}

pub fn cluster_member(name: impl AsRef<str>) -> String {
    fill(CLUSTER_MEMBER, name.as_ref())
}

pub fn cluster_member_evacuation(name: impl AsRef<str>) -> String {
    fill(CLUSTER_MEMBER_EVACUATION, name.as_ref())
}

pub fn cluster_member_state(name: impl AsRef<str>) -> String {
    fill(CLUSTER_MEMBER_STATE, name.as_ref())
}

pub fn image(fingerprint: impl AsRef<str>) -> String {
    fill(IMAGE, fingerprint.as_ref())
}

pub fn image_alias(name: impl AsRef<str>) -> String {
    fill(IMAGE_ALIAS, name.as_ref())
}

pub fn image_export(fingerprint: impl AsRef<str>) -> String {
    fill(IMAGE_EXPORT, fingerprint.as_ref())
}

pub fn image_refresh(fingerprint: impl AsRef<str>) -> String {
    fill(IMAGE_REFRESH, fingerprint.as_ref())
}

pub fn instance(name: impl AsRef<str>) -> String {
    fill(INSTANCE, name.as_ref())
}

pub fn instance_export(name: impl AsRef<str>) -> String {
    fill(INSTANCE_EXPORT, name.as_ref())
}

pub fn instance_backups(name: impl AsRef<str>) -> String {
    fill(INSTANCE_BACKUPS, name.as_ref())
}

pub fn instance_backup(name: impl AsRef<str>, backup: impl AsRef<str>) -> String {
    fill(&fill(INSTANCE_BACKUP, name.as_ref()), backup.as_ref())
}

pub fn instance_backup_export(name: impl AsRef<str>, backup: impl AsRef<str>) -> String {
    fill(&fill(INSTANCE_BACKUP_EXPORT, name.as_ref()), backup.as_ref())
}

pub fn instance_console(name: impl AsRef<str>) -> String {
    fill(INSTANCE_CONSOLE, name.as_ref())
}

pub fn instance_exec(name: impl AsRef<str>) -> String {
    fill(INSTANCE_EXEC, name.as_ref())
}

pub fn instance_rebuild(name: impl AsRef<str>) -> String {
    fill(INSTANCE_REBUILD, name.as_ref())
}

/// Returns the path that checks rebuilds on the member of an instance.
pub fn instance_rebuild_check(name: impl AsRef<str>) -> String {
    fill(INSTANCE_REBUILD_CHECK, name.as_ref())
}

pub fn instance_files(name: impl AsRef<str>) -> String {
    fill(INSTANCE_FILES, name.as_ref())
}

pub fn instance_sftp(name: impl AsRef<str>) -> String {
    fill(INSTANCE_SFTP, name.as_ref())
}

pub fn instance_log(name: impl AsRef<str>, file: impl AsRef<str>) -> String {
    fill(&fill(INSTANCE_LOG, name.as_ref()), file.as_ref())
}

/// Returns the path of the recorded output of a program.
pub fn instance_output(name: &str, file: &str) -> String {
    fill(&fill(INSTANCE_OUTPUT, name), file)
}

pub fn instance_metadata(name: impl AsRef<str>) -> String {
    fill(INSTANCE_METADATA, name.as_ref())
}

pub fn instance_metadata_templates(name: impl AsRef<str>) -> String {
    fill(INSTANCE_METADATA_TEMPLATES, name.as_ref())
}

pub fn instance_snapshots(name: impl AsRef<str>) -> String {
    fill(INSTANCE_SNAPSHOTS, name.as_ref())
}

pub fn instance_snapshot(name: impl AsRef<str>, snapshot: impl AsRef<str>) -> String {
    fill(&fill(INSTANCE_SNAPSHOT, name.as_ref()), snapshot.as_ref())
}

pub fn instance_state(name: impl AsRef<str>) -> String {
    fill(INSTANCE_STATE, name.as_ref())
}

/// `part` is `metadata` or `rootfs`.
pub fn internal_image(fingerprint: &str, part: &str) -> String {
    format!("/internal/images/{}/{part}", escape(fingerprint))
}

pub fn internal_instance_data(id: i64) -> String {
    fill(INTERNAL_INSTANCE_DATA, &id.to_string())
}

pub fn internal_stream(id: i64) -> String {
    fill(INTERNAL_STREAM, &id.to_string())
}

pub fn internal_instance_move(id: i64) -> String {
    fill(INTERNAL_INSTANCE_MOVE, &id.to_string())
}

/// Returns the path at which the owner of an instance takes and deletes the temporary snapshot of a copy.
pub fn internal_instance_snapshot(id: i64) -> String {
    fill(INTERNAL_INSTANCE_SNAPSHOT, &id.to_string())
}

/// Returns the path from which the receiver of a live move fetches the memory of a machine.
pub fn internal_instance_memory(id: i64) -> String {
    fill(INTERNAL_INSTANCE_MEMORY, &id.to_string())
}

pub fn internal_network_acl_log(id: i64) -> String {
    fill(INTERNAL_NETWORK_ACL_LOG, &id.to_string())
}

pub fn internal_network(name: impl AsRef<str>) -> String {
    fill(INTERNAL_NETWORK, name.as_ref())
}

pub fn internal_profile(name: impl AsRef<str>) -> String {
    fill(INTERNAL_PROFILE, name.as_ref())
}

pub fn internal_request(id: impl AsRef<str>) -> String {
    fill(INTERNAL_REQUEST, id.as_ref())
}

pub fn internal_storage_pool(name: impl AsRef<str>) -> String {
    fill(INTERNAL_STORAGE_POOL, name.as_ref())
}

pub fn internal_cluster_activate(node: u64) -> String {
    fill(INTERNAL_CLUSTER_ACTIVATE, &node.to_string())
}

pub fn network(name: impl AsRef<str>) -> String {
    fill(NETWORK, name.as_ref())
}

pub fn network_acl(name: impl AsRef<str>) -> String {
    fill(NETWORK_ACL, name.as_ref())
}

pub fn network_acl_log(name: impl AsRef<str>) -> String {
    fill(NETWORK_ACL_LOG, name.as_ref())
}

pub fn network_forwards(name: impl AsRef<str>) -> String {
    fill(NETWORK_FORWARDS, name.as_ref())
}

pub fn network_forward(name: impl AsRef<str>, address: impl AsRef<str>) -> String {
    fill(&fill(NETWORK_FORWARD, name.as_ref()), address.as_ref())
}

pub fn network_leases(name: impl AsRef<str>) -> String {
    fill(NETWORK_LEASES, name.as_ref())
}

pub fn network_load_balancers(name: impl AsRef<str>) -> String {
    fill(NETWORK_LOAD_BALANCERS, name.as_ref())
}

pub fn network_load_balancer(name: impl AsRef<str>, address: impl AsRef<str>) -> String {
    fill(&fill(NETWORK_LOAD_BALANCER, name.as_ref()), address.as_ref())
}

pub fn network_load_balancer_state(name: impl AsRef<str>, address: impl AsRef<str>) -> String {
    fill(&fill(NETWORK_LOAD_BALANCER_STATE, name.as_ref()), address.as_ref())
}

pub fn network_peers(name: impl AsRef<str>) -> String {
    fill(NETWORK_PEERS, name.as_ref())
}

pub fn network_peer(name: impl AsRef<str>, peer: impl AsRef<str>) -> String {
    fill(&fill(NETWORK_PEER, name.as_ref()), peer.as_ref())
}

pub fn network_state(name: impl AsRef<str>) -> String {
    fill(NETWORK_STATE, name.as_ref())
}

pub fn network_zone(name: impl AsRef<str>) -> String {
    fill(NETWORK_ZONE, name.as_ref())
}

pub fn network_zone_records(name: impl AsRef<str>) -> String {
    fill(NETWORK_ZONE_RECORDS, name.as_ref())
}

pub fn network_zone_record(name: impl AsRef<str>, record: impl AsRef<str>) -> String {
    fill(&fill(NETWORK_ZONE_RECORD, name.as_ref()), record.as_ref())
}

/// Returns the path of a backup target from a template such as [`BACKUP_TARGET`] or [`TARGET_PLAN`].
pub fn of_target(template: &str, name: impl AsRef<str>) -> String {
    fill(template, name.as_ref())
}

pub fn target_backup(name: impl AsRef<str>, id: impl AsRef<str>) -> String {
    fill(&fill(TARGET_BACKUP, name.as_ref()), id.as_ref())
}

pub fn protection_policy(name: impl AsRef<str>) -> String {
    fill(PROTECTION_POLICY, name.as_ref())
}

pub fn operation(id: impl AsRef<str>) -> String {
    fill(OPERATION, id.as_ref())
}

pub fn operation_wait(id: impl AsRef<str>) -> String {
    fill(OPERATION_WAIT, id.as_ref())
}

pub fn operation_websocket(id: impl AsRef<str>) -> String {
    fill(OPERATION_WEBSOCKET, id.as_ref())
}

pub fn placement_group(name: impl AsRef<str>) -> String {
    fill(PLACEMENT_GROUP, name.as_ref())
}

pub fn profile(name: impl AsRef<str>) -> String {
    fill(PROFILE, name.as_ref())
}

pub fn project(name: impl AsRef<str>) -> String {
    fill(PROJECT, name.as_ref())
}

pub fn project_state(name: impl AsRef<str>) -> String {
    fill(PROJECT_STATE, name.as_ref())
}

pub fn warning(id: impl AsRef<str>) -> String {
    fill(WARNING, id.as_ref())
}

/// Appends a query string to a path, unless there are no pairs.
pub fn with_query(path: &str, pairs: &[(&str, &str)]) -> String {
    let mut url = path.to_owned();
    for (index, (key, value)) in pairs.iter().enumerate() {
        url.push(if index == 0 { '?' } else { '&' });
        url.push_str(key);
        url.push('=');
        url.push_str(&escape(value));
    }
    url
}

/// Replaces the parameter `{…}` of a template with the escaped value.
fn fill(template: &str, value: &str) -> String {
    let (before, rest) = template.split_once('{').expect("a template has a parameter");
    let (_, after) = rest.split_once('}').expect("a parameter is closed");
    format!("{before}{}{after}", escape(value))
}

#[cfg(test)]
mod tests;
