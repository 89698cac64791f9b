// Generated from shared-api by `UPDATE=1 cargo nextest run --workspace --lib typescript`.

/**
 * An instance of a lost member.
 */
export type Affected = { project: string, name: string,
/**
 * The member that has taken it over.
 */
failed_over_to: string | null,
/**
 * A description of the failover and its loss, or the reason why the instance is unavailable.
 */
outcome: string, code: Code, };

/**
 * The answer to a question that the server may be unable to check.
 */
export type Answer = "yes" | "no" | "not-checked";

/**
 * The conclusions from the protection of an object.
 */
export type Assessment = { level: Level,
/**
 * The state of an instance's failover.
 */
failover: FailoverState | null,
/**
 * The events that an instance survives.
 */
survives: Survival | null,
/**
 * The problems. Their texts do not name the object.
 */
findings: Array<Finding>, };

/**
 * A set of identities with the same permissions.
 */
export type AuthGroup = { name: string, description: string, permissions: Array<Permission>,
/**
 * The ids of its members, by authentication method.
 */
identities: { [key in string]: Array<string> }, identity_provider_groups: Array<string>, };

/**
 * A port of an instance in the project of its route.
 */
export type Backend = { instance: string, port: number, };

/**
 * The state of a backend.
 */
export type BackendState = { instance: string, port: number,
/**
 * The reason why it receives no requests, or empty.
 */
problem: string, };

/**
 * A backup, which is one snapshot of the repository.
 */
export type Backup = {
/**
 * The id of restic's snapshot.
 */
id: string, created_at: string,
/**
 * The bytes of its files.
 */
size: number,
/**
 * Whether a schedule has made it. Keep rules only delete such backups.
 */
scheduled: boolean,
/**
 * The id of the cluster that has written it.
 */
cluster: string,
/**
 * The id of the instance or volume in that cluster, or 0.
 */
object: number,
/**
 * The name of the member that has written it.
 */
location: string,
/**
 * The reason why it may be incomplete or inconsistent, or empty.
 */
warning: string,
/**
 * The present names of the instance or volume, if it was renamed or moved since.
 */
current?: Subject | null, type: BackupKind,
/**
 * In a request, an empty project stands for that of its URL.
 */
project: string,
/**
 * The storage pool of a volume.
 */
pool: string, name: string, };

/**
 * The kind of object in a backup.
 */
export type BackupKind = "instance" | "volume" | "database";

/**
 * An entry of the history. Unlike a [`Lifecycle`] event, it has no context, which can contain secrets.
 */
export type Change = { timestamp: string,
/**
 * Name of the member that made the change.
 */
location: string, action: string, source: string, requestor: Requestor,
/**
 * The names that the action and the source lack, such as that of an identity.
 */
detail?: string,
/**
 * The reason for a failure.
 */
error?: string, };

/**
 * The class of an operation.
 */
export type Class = "task" | "websocket" | "token";

/**
 * One member's view of the cluster.
 */
export type Cluster = {
/**
 * Name of the member that sent the response.
 */
server_name: string, enabled: boolean,
/**
 * The member-specific keys that a new member has to choose.
 */
member_config: Array<MemberConfigKey>, };

/**
 * A group of cluster members. Each member is in at least one group.
 */
export type ClusterGroup = { description: string,
/**
 * Names of members, sorted.
 */
members: Array<string>, name: string, };

/**
 * The kind of a problem. Its name in JSON never changes.
 */
export type Code = "no-quorum" | "cluster-restarted" | "member-offline" | "member-unreachable" | "member-evacuated" | "member-outdated" | "member-removed" | "daemon-stopped" | "address-unavailable" | "connection-failed" | "clock-skewed" | "certificate-expiring" | "domain-certificate-failing" | "database-failed" | "database-lagging" | "database-disk-full" | "database-patch-ignored" | "task-failing" | "task-panicked" | "pool-unavailable" | "pool-full" | "size-not-enforced" | "image-unavailable" | "unknown-data" | "unknown-containers" | "network-unavailable" | "network-not-encrypted" | "tunnel-broken" | "ovn-unavailable" | "firewall-blocking" | "traffic-dropped" | "directory-inaccessible" | "floating-address-unavailable" | "ingress-unavailable" | "route-unavailable" | "ingress-certificate-failing" | "address-without-dhcp" | "forward-fragile" | "instance-unavailable" | "instance-not-running" | "instance-start-failed" | "instance-crashed" | "instance-restarted" | "instance-unhealthy" | "scheduled-run-failed" | "instance-paused" | "instance-not-confined" | "hypervisor-missing" | "identity-duplicated" | "placement-violated" | "placement-group-missing" | "instance-not-protected" | "instance-failed-over" | "original-kept" | "failover-impossible" | "failover-pending" | "failover-waiting" | "failover-suspended" | "replication-failing" | "backup-missing" | "backup-failing" | "backup-target-failing" | "notification-failing" | "notification-rejected" | "key-without-effect" | "apparmor-disabled" | "not-checked" | "other";

/**
 * The description of a key. Its texts are Markdown.
 */
export type Description = { defaultdesc?: string, longdesc: string,
/**
 * `global` or `local`.
 */
scope: string, shortdesc: string,
/**
 * `bool`, `integer` or `string`.
 */
type: string, };

/**
 * The public facts about a domain certificate.
 */
export type DomainCertificateDetails = { fingerprint: string, issuer: string, expires_at: string,
/**
 * Whether an operator has provided it, so that it is not renewed.
 */
uploaded: boolean, };

/**
 * The result of a drill.
 */
export type Drill = { date: string,
/**
 * Empty if it has passed.
 */
error: string, };

/**
 * The name and the effect of an entitlement.
 */
export type EntitlementDescription = { name: string, description: string, };

/**
 * The entitlements of one kind of object.
 */
export type EntityDescription = {
/**
 * Whether each object belongs to a project.
 */
project_specific: boolean, entitlements: Array<EntitlementDescription>, };

/**
 * The software and host of a server.
 */
export type Environment = {
/**
 * `host:port` of each address that the API is bound to.
 */
addresses: Array<string>, architectures: Array<string>,
/**
 * The certificate of the API in PEM.
 */
certificate: string,
/**
 * SHA-256 of the certificate in hex.
 */
certificate_fingerprint: string, driver: string, driver_version: string, instance_types?: Array<string>, firewall: string, kernel: string, kernel_architecture: string, kernel_features: { [key in string]: string }, kernel_version: string, lxc_features: { [key in string]: string }, os_name: string, os_version: string, project: string, server: string, server_clustered: boolean, server_event_mode: string, server_name: string, server_pid: number,
/**
 * The version of LXD whose API the server provides.
 */
server_version: string,
/**
 * The version of the daemon itself. LXD does not have it.
 */
server_release?: string,
/**
 * The commit from which the daemon was built, if it is known.
 */
server_commit?: string,
/**
 * Storage drivers in use, separated by ` | `.
 */
storage: string, storage_version: string, storage_supported_drivers: Array<StorageDriver>, };

/**
 * An instance of a member, and the action that an evacuation of the member takes for it. LXD does not have this type
 * (extension `clustering_evacuation_plan`).
 */
export type EvacuationStep = { name: string, project: string,
/**
 * `migrate`, `stop`, `none` if the instance stays as it is, or `keep-replica` for an instance of another member.
 */
action: string,
/**
 * The member to which the instance moves, or empty.
 */
target: string,
/**
 * Whether it keeps running during its move.
 */
live?: boolean,
/**
 * Bytes of its files without snapshots, or `None` if they could not be measured.
 */
size: number | null,
/**
 * The reason why the instance does not move, a warning about its move, or empty.
 */
reason: string, };

/**
 * An event.
 */
export type Event = { type: EventKind, timestamp: string,
/**
 * An operation, a [`Lifecycle`] or a [`Logging`], depending on `kind`.
 */
metadata: JsonValue,
/**
 * Name of the member on which it happened.
 */
location?: string, project?: string, };

/**
 * The type of an event.
 */
export type EventKind = "operation" | "logging" | "lifecycle";

/**
 * A past failover.
 */
export type Failover = { date: string,
/**
 * The names of the former and the new member.
 */
from: string, to: string,
/**
 * The upper bound of the seconds of data that the new member lacks.
 */
loss: number,
/**
 * The lower value of `loss` if the former host stopped when it went silent. It is only set after a long silence.
 */
loss_if_off?: number | null,
/**
 * Whether `loss` only covers the disks of a machine. Its other data is that of the last round.
 */
disks_only?: boolean,
/**
 * The snapshot with the newer data of the former member. It is empty until such a snapshot exists.
 */
snapshot: string,
/**
 * Whether the former member has yet to deliver its newer data.
 */
pending: boolean,
/**
 * Whether an operator has acknowledged it.
 */
acknowledged?: boolean,
/**
 * Sentences about lost data, a missing address, a member outside its cluster groups or a copied volume, or empty.
 */
problem?: string,
/**
 * The custom volumes that the replica lacked. They were detached, and have stayed on the former member.
 */
lacks?: Array<string>, };

/**
 * The way in which an instance would fail over now.
 */
export type FailoverState = "automatic" | "suspended" | "manual" | "in-progress" | "waiting" | "not-ready" | "impossible" | "off" | "not-checked";

/**
 * A file in a backup.
 */
export type File = { path: string,
/**
 * `file`, `directory`, `symlink` or `special`.
 */
type: FileKind, size: number,
/**
 * The permission bits, as in `chmod`.
 */
mode: number, uid: number, gid: number, modified_at: string, };

export type FileKind = "file" | "directory" | "symlink" | "special";

/**
 * A problem and its solution.
 */
export type Finding = { problem: string,
/**
 * One line for each remedy.
 */
solution: string, code: Code, severity: Severity,
/**
 * The URL of the object, or empty.
 */
entity_url: string,
/**
 * The member whose outage causes the problem.
 */
caused_by?: string | null, remedies: Array<Remedy>,
/**
 * The outcome of an outage for each instance of its member.
 */
instances?: Array<Affected>,
/**
 * The further problems that end with this one.
 */
effects?: Array<Finding>, };

/**
 * The SHA-256 of a certificate's DER, or of the files of an image. Its text form is 64 lower-case hex digits.
 */
export type Fingerprint = string;

/**
 * Related keys. Each map has a single entry.
 */
export type Group = { keys: Array<{ [key in string]: Description }>, };

/**
 * The conditions for a member to work.
 */
export type Health = {
/**
 * The version of the daemon.
 */
version: string,
/**
 * The commit from which the daemon was built, if it is known.
 */
commit?: string,
/**
 * The time on the member's clock.
 */
time: string,
/**
 * The time at which the daemon was started, on the same clock.
 */
started: string,
/**
 * Bytes on the disk with the database.
 */
disk: StorageUsage,
/**
 * Bytes, without caches.
 */
memory: StorageUsage,
/**
 * Names of the members to which its database has no connection.
 */
disconnected: Array<string>,
/**
 * The number of committed log entries that each member lacks, by name. Only the leader reports it.
 */
lag?: { [key in string]: number },
/**
 * The end of the certificate that the member presents to clients.
 */
certificate_expires_at?: string | null,
/**
 * The background tasks by name. Only administrators receive them.
 */
tasks?: { [key in string]: TaskStatus }, };

/**
 * The verdict of health checks.
 */
export type HealthStatus = "starting" | "healthy" | "unhealthy";

/**
 * The latest changes of a cluster. LXD does not have this type (extension `cluster_history`).
 */
export type History = {
/**
 * The changes, oldest first.
 */
changes: Array<Change>,
/**
 * Names of the members that did not report their changes.
 */
missing: Array<string>, };

/**
 * A person or program that the cluster knows.
 */
export type Identity = { authentication_method: string,
/**
 * Such as `Client certificate (pending)` or `OIDC client`.
 */
type: string,
/**
 * A fingerprint, an email address or a UUID.
 */
id: string, name: string, groups: Array<string>,
/**
 * The groups that the identity provider has reported at the last single sign-on. LXD does not have this field.
 */
identity_provider_groups?: Array<string> | null, tls_certificate: string, expires_at?: string | null,
/**
 * The state of an identity that logs in with a password. LXD does not have this field.
 */
login?: Login | null, };

/**
 * A new bearer token.
 */
export type IdentityBearerToken = { token: string, };

/**
 * The identity of the caller, with all its rights.
 */
export type IdentityInfo = {
/**
 * The groups of the identity, and those to which its groups at the identity provider map.
 */
effective_groups: Array<string>, effective_permissions: Array<Permission>,
/**
 * Whether the rights come from groups instead of the trust list or the unix socket.
 */
fine_grained: boolean,
/**
 * The number of unused recovery codes, if the identity has one-time codes. LXD does not have this field.
 */
recovery_codes?: number | null, authentication_method: string,
/**
 * Such as `Client certificate (pending)` or `OIDC client`.
 */
type: string,
/**
 * A fingerprint, an email address or a UUID.
 */
id: string, name: string, groups: Array<string>,
/**
 * The groups that the identity provider has reported at the last single sign-on. LXD does not have this field.
 */
identity_provider_groups?: Array<string> | null, tls_certificate: string, expires_at?: string | null,
/**
 * The state of an identity that logs in with a password. LXD does not have this field.
 */
login?: Login | null, };

/**
 * A group of the identity provider, or a request to create one.
 */
export type IdentityProviderGroup = { name: string,
/**
 * The groups to which its members belong.
 */
groups: Array<string>, };

/**
 * An image.
 */
export type Image = { auto_update: boolean, properties: { [key in string]: string },
/**
 * Whether clients that are not trusted may read it.
 */
public: boolean, expires_at: string, profiles: Array<string>, aliases: Array<ImageAlias>, architecture: string,
/**
 * Whether it was downloaded for an instance.
 */
cached: boolean, filename: string, fingerprint: string,
/**
 * Bytes of all its files.
 */
size: number, update_source?: ImageSource | null, type: string, created_at: string,
/**
 * The zero time (`0001-01-01T00:00:00Z`) if it was never used.
 */
last_used_at: string, uploaded_at: string,
/**
 * Only set in lists of all projects.
 */
project?: string, };

/**
 * An alias as part of an image.
 */
export type ImageAlias = { name: string, description: string, };

/**
 * The server that an image was downloaded from.
 */
export type ImageSource = { alias: string, certificate: string,
/**
 * `lxd`, `simplestreams` or `oci`.
 */
protocol: string, server: string, image_type: string, };

/**
 * A reverse proxy that serves host names at one address.
 */
export type Ingress = { name: string, description: string,
/**
 * The address that clients connect to. `0.0.0.0` and `::` stand for all addresses of `member`.
 */
listen_address: string,
/**
 * The member whose own address it uses, or empty if the address floats.
 */
member: string, config: { [key in string]: string },
/**
 * The member that has the address now, or empty.
 */
location: string,
/**
 * The URLs of its routes.
 */
used_by: Array<string>, };

/**
 * The certificate for a host name or a wildcard of an ingress, and the state of its orders.
 */
export type IngressCertificate = {
/**
 * The host name or the wildcard.
 */
name: string, ingress: string,
/**
 * The project of its routes.
 */
project: string, certificate: DomainCertificateDetails | null,
/**
 * Whether an order is in progress or about to begin.
 */
ordering: boolean,
/**
 * The time of the renewal, or of the next attempt after a failure.
 */
next_order_at: string | null,
/**
 * The cause of the latest order's failure, or empty.
 */
error: string, };

/**
 * The state of an ingress on the member that serves it.
 */
export type IngressState = {
/**
 * The member that has the address, or empty.
 */
location: string,
/**
 * The reason why the ingress does not serve, or empty.
 */
error: string,
/**
 * The routes that the caller may view.
 */
routes: Array<RouteState>, };

/**
 * An instance.
 */
export type Instance = { architecture: string, config: { [key in string]: string }, devices: { [key in string]: { [key in string]: string } }, ephemeral: boolean, profiles: Array<string>, stateful: boolean, description: string, created_at: string,
/**
 * The configuration of its profiles, in order, and then its own.
 */
expanded_config?: { [key in string]: string }, expanded_devices?: { [key in string]: { [key in string]: string } }, name: string,
/**
 * Text for `status_code`.
 */
status: string, status_code: StatusCode, last_used_at: string,
/**
 * Name of the member that runs the instance, or `none` on a standalone server.
 */
location: string, type: string, project: string, };

/**
 * A backup that the owner of an instance keeps.
 */
export type InstanceBackup = { name: string, created_at: string,
/**
 * The zero time (`0001-01-01T00:00:00Z`) means never.
 */
expires_at: string,
/**
 * Whether the snapshots are missing.
 */
instance_only: boolean, container_only: boolean,
/**
 * Whether the backup can only be restored to a pool of the same driver.
 */
optimized_storage: boolean, };

/**
 * An instance with its state, snapshots and backups, as `recursion=2` returns it.
 */
export type InstanceFull = { backups: Array<InstanceBackup> | null,
/**
 * `None` if the member is offline.
 */
state: InstanceState | null, snapshots: Array<InstanceSnapshot> | null, architecture: string, config: { [key in string]: string }, devices: { [key in string]: { [key in string]: string } }, ephemeral: boolean, profiles: Array<string>, stateful: boolean, description: string, created_at: string,
/**
 * The configuration of its profiles, in order, and then its own.
 */
expanded_config?: { [key in string]: string }, expanded_devices?: { [key in string]: { [key in string]: string } }, name: string,
/**
 * Text for `status_code`.
 */
status: string, status_code: StatusCode, last_used_at: string,
/**
 * Name of the member that runs the instance, or `none` on a standalone server.
 */
location: string, type: string, project: string, };

/**
 * The result of the health checks of a running instance.
 */
export type InstanceHealth = { status: HealthStatus,
/**
 * The number of checks that have failed in a row.
 */
failures: number, };

/**
 * A run of a scheduled application that has ended without a request.
 */
export type InstanceRun = { started_at: string,
/**
 * The duration in seconds.
 */
seconds: number, exit_code: number, };

/**
 * A snapshot of an instance.
 */
export type InstanceSnapshot = {
/**
 * The zero time (`0001-01-01T00:00:00Z`) means never.
 */
expires_at: string, architecture: string, config: { [key in string]: string }, created_at: string, devices: { [key in string]: { [key in string]: string } }, ephemeral: boolean, expanded_config: { [key in string]: string }, expanded_devices: { [key in string]: { [key in string]: string } }, last_used_at: string,
/**
 * Its name without the instance's.
 */
name: string, profiles: Array<string>, stateful: boolean,
/**
 * Bytes, or −1 if the storage driver does not support it.
 */
size: number, };

/**
 * The current state of an instance.
 */
export type InstanceState = {
/**
 * Text for `status_code`.
 */
status: string, status_code: StatusCode,
/**
 * The usage of disk devices, if their driver supports it.
 */
disk: { [key in string]: InstanceStateDisk } | null, memory: InstanceStateMemory,
/**
 * The interfaces by their names in the instance. `None` if it is stopped.
 */
network: { [key in string]: InstanceStateNetwork } | null,
/**
 * Id of the first process on the host, or 0.
 */
pid: number,
/**
 * Number of processes.
 */
processes: number, cpu: InstanceStateCpu,
/**
 * The changed keys and devices that a running virtual machine applies at its next start.
 */
pending?: Array<string>,
/**
 * The result of the health checks, if the instance is running and has any.
 */
health?: InstanceHealth,
/**
 * The exit code of a stopped application whose program has ended without a request.
 */
exit_code?: number,
/**
 * Whether an application has failed or is unhealthy after the kernel has killed a process for lack of memory.
 */
out_of_memory?: boolean,
/**
 * The reason why the start of a stopped instance waits for another instance.
 */
waiting?: string,
/**
 * The last runs of an application with `boot.schedule`, the latest first.
 */
runs?: Array<InstanceRun>, };

/**
 * The CPU usage of an instance.
 */
export type InstanceStateCpu = {
/**
 * Nanoseconds.
 */
usage: number, };

/**
 * The usage of a disk device.
 */
export type InstanceStateDisk = {
/**
 * Bytes.
 */
usage: number, };

/**
 * The memory usage of an instance, in bytes.
 */
export type InstanceStateMemory = { usage: number, usage_peak: number, swap_usage: number, swap_usage_peak: number, };

/**
 * A network interface of an instance.
 */
export type InstanceStateNetwork = { addresses: Array<InstanceStateNetworkAddress>, counters: InstanceStateNetworkCounters, hwaddr: string,
/**
 * Name of the other end on the host, if there is one.
 */
host_name: string, mtu: number,
/**
 * `up` or `down`.
 */
state: string,
/**
 * `broadcast` or `loopback`.
 */
type: string, };

/**
 * An address of a network interface.
 */
export type InstanceStateNetworkAddress = {
/**
 * `inet` or `inet6`.
 */
family: string, address: string,
/**
 * The length of the prefix.
 */
netmask: string,
/**
 * `global`, `link` or `local`.
 */
scope: string, };

/**
 * The counters of a network interface.
 */
export type InstanceStateNetworkCounters = { bytes_received: number, bytes_sent: number, packets_received: number, packets_sent: number, errors_received: number, errors_sent: number, packets_dropped_outbound: number, packets_dropped_inbound: number, };

/**
 * The secret of a link with which the holder of an identity chooses a password.
 */
export type Invitation = {
/**
 * The name with which the holder logs in.
 */
name: string, secret: string, expires_at: string, };

/**
 * A join token. It admits a single member with this name.
 */
export type JoinToken = { server_name: string,
/**
 * Fingerprint of the cluster's certificate.
 */
fingerprint: Fingerprint,
/**
 * `host:port` of each member that was online when the token was created.
 */
addresses: Array<string>, secret: string, expires_at: string, };

/**
 * A [`JoinToken`] in the metadata of the operation that created it.
 */
export type JoinTokenMetadata = { addresses: Array<string>, expiresAt: string, fingerprint: Fingerprint, secret: string, serverName: string, };

export type JsonValue = number | string | boolean | Array<JsonValue> | { [key in string]: JsonValue } | null;

/**
 * The summary of an assessment, from the best to the worst.
 */
export type Level = "protected" | "no-copy" | "unprotected" | "limited" | "critical";

/**
 * The creation, change or deletion of an object.
 */
export type Lifecycle = {
/**
 * The type of the change, such as `profile-created`.
 */
action: string,
/**
 * URL of the object, including its project.
 */
source: string, context?: { [key in string]: JsonValue } | null, requestor?: Requestor | null, };

/**
 * The state of an invited identity: without a password, with one, or with a password and one-time codes.
 */
export type Login = "invited" | "password" | "totp";

/**
 * The secret of a link that opens one session.
 */
export type LoginLink = { secret: string, expires_at: string,
/**
 * Whether the cluster has no quorum, so that the session can only read, and only at this member.
 */
read_only: boolean, };

/**
 * A cluster member.
 */
export type Member = { roles: Array<string>, failure_domain: string, description: string, config: { [key in string]: string }, groups: Array<string>, server_name: string, url: string,
/**
 * Whether it holds a replica of the database.
 */
database: boolean,
/**
 * `Online`, `Offline` or `Evacuated`.
 */
status: string, message: string, architecture: string, };

/**
 * The value that a member-specific key of a pool or network has on one member.
 */
export type MemberConfigKey = {
/**
 * `storage-pool` or `network`.
 */
entity: string, name: string, key: string, value: string,
/**
 * The question to ask, such as `"source" property for storage pool "local"`.
 */
description: string, };

/**
 * The state of a member and its host.
 */
export type MemberState = { sysinfo: SystemInfo, storage_pools: { [key in string]: PoolResources },
/**
 * LXD does not have this field.
 */
health: Health, };

/**
 * The keys of all kinds of objects.
 */
export type Metadata = {
/**
 * The groups of keys by kind of object.
 */
configs: { [key in string]: { [key in string]: Group } },
/**
 * The possible permissions by entity type.
 */
entities: { [key in string]: EntityDescription }, };

/**
 * The method of a request that changes something.
 */
export type Method = "POST" | "PUT" | "PATCH" | "DELETE";

/**
 * The way in which a failover begins.
 */
export type Mode = "automatic" | "manual";

/**
 * A time in the past.
 */
export type Moment = { date: string,
/**
 * The seconds since then.
 */
age: number, };

/**
 * A network.
 */
export type Network = { config: { [key in string]: string }, description: string, name: string,
/**
 * `bridge`, or the type of an unmanaged interface.
 */
type: string,
/**
 * URLs of the objects that use the network. `null` for some unmanaged interfaces.
 */
used_by: Array<string> | null, managed: boolean,
/**
 * `Created`, `Pending`, `Errored` or `Unknown`. Empty if unmanaged.
 */
status: string,
/**
 * Names of the members on which the network is defined. `null` if unmanaged.
 */
locations: Array<string> | null,
/**
 * Only set in lists of all projects.
 */
project?: string, };

/**
 * An address that is in use on a network.
 */
export type NetworkLease = { hostname: string, hwaddr: string, address: string,
/**
 * `dynamic`, `gateway` or `static`.
 */
type: string,
/**
 * Name of the member with the instance. Empty for gateways.
 */
location: string, };

/**
 * A load balancer: every member distributes connections to an address over instances.
 */
export type NetworkLoadBalancer = { description: string, config: { [key in string]: string }, backends: Array<NetworkLoadBalancerBackend>, ports: Array<NetworkLoadBalancerPort>, listen_address: string,
/**
 * The name of the member that has its floating address, or empty.
 */
location: string, };

/**
 * A target of connections.
 */
export type NetworkLoadBalancerBackend = { name: string, description: string,
/**
 * One port, or as many as there are listen ports. Empty for the same ports.
 */
target_port: string, target_address: string, };

/**
 * Ports whose connections are distributed over some backends.
 */
export type NetworkLoadBalancerPort = { description: string,
/**
 * `tcp` or `udp`.
 */
protocol: string,
/**
 * Ports and ranges, such as `80,90-99`.
 */
listen_port: string,
/**
 * Names of the backends.
 */
target_backend: Array<string>, };

/**
 * The results of the health checks of one member.
 */
export type NetworkLoadBalancerState = {
/**
 * The checked backends by name.
 */
backend_health: { [key in string]: NetworkLoadBalancerStateBackendHealth }, };

/**
 * The health of a backend.
 */
export type NetworkLoadBalancerStateBackendHealth = { address: string, ports: Array<NetworkLoadBalancerStateBackendHealthPort>, };

/**
 * The health of a port of a backend.
 */
export type NetworkLoadBalancerStateBackendHealthPort = { protocol: string, port: number,
/**
 * `online` or `offline`.
 */
status: string, };

/**
 * One side of a peering, which routes traffic directly between two OVN networks.
 */
export type NetworkPeer = { description: string, config: { [key in string]: string }, name: string, target_project: string, target_network: string,
/**
 * [`Self::PENDING`] or [`Self::CREATED`].
 */
status: string,
/**
 * URLs of the ACLs that name it in a selector.
 */
used_by: Array<string>, };

/**
 * A DNS zone with the names of instances, networks and custom records.
 */
export type NetworkZone = { description: string, config: { [key in string]: string }, name: string,
/**
 * URLs of the networks that use it.
 */
used_by: Array<string>,
/**
 * Only set in lists of all projects.
 */
project?: string, };

/**
 * A name in a zone with custom entries.
 */
export type NetworkZoneRecord = { description: string, entries: Array<NetworkZoneRecordEntry>, config: { [key in string]: string },
/**
 * The name relative to the zone, or `@` for the zone.
 */
name: string, };

/**
 * An entry of a record, in the syntax of zone files.
 */
export type NetworkZoneRecordEntry = {
/**
 * Such as `A` or `TXT`.
 */
type: string,
/**
 * Time to live in seconds, or 0 for the default.
 */
ttl?: number, value: string, };

/**
 * The state of an operation.
 */
export type Operation = { id: string, class: Class, description: string, created_at: string, updated_at: string,
/**
 * Text for `status_code`.
 */
status: string, status_code: StatusCode,
/**
 * URLs of the affected objects, by kind.
 */
resources: { [key in string]: Array<string> | null } | null, metadata: { [key in string]: JsonValue } | null, may_cancel: boolean,
/**
 * The error, if the operation failed.
 */
err: string,
/**
 * Name of the member that runs the operation, or `none` on a standalone server.
 */
location: string,
/**
 * The client that has started the operation.
 */
requestor?: Requestor | null, };

/**
 * An entitlement on one object.
 */
export type Permission = { entity_type: string, url: string, entitlement: string, };

/**
 * A possible permission, and the groups that have it.
 */
export type PermissionInfo = { entity_type: string, url: string, entitlement: string, groups: Array<string>, };

/**
 * A rule for the members of the instances that name it in `placement.group`.
 */
export type PlacementGroup = { name: string, description: string, config: { [key in string]: string }, project: string,
/**
 * The URLs of its instances, and of the profiles that name it.
 */
used_by: Array<string>, };

/**
 * The outcome that a failover would have for an instance.
 */
export type PlannedFailover = { project: string, name: string,
/**
 * The name of the new member. It is empty if the instance stays on its member.
 */
target: string,
/**
 * Whether the instance starts there. A stopped instance only changes its member.
 */
starts: boolean,
/**
 * The age of the replica in seconds.
 */
loss: number,
/**
 * The lower value of `loss` if the host of an offline member stopped when it went silent. It does not grow.
 */
loss_if_off?: number | null,
/**
 * The reason why the instance stays down, or empty. With a target, its start there has failed.
 */
reason: string,
/**
 * The reason why the instance may not start or work on its new member, or empty. It does not prevent the failover.
 */
problem?: string,
/**
 * The custom volumes that the replica lacks, and that the failover therefore detaches.
 */
lacks?: Array<string>,
/**
 * Whether `loss` only covers the disks of a machine. Its other data is that of the last round.
 */
disks_only?: boolean, };

/**
 * A named set of keys for snapshots, replicas and backups.
 */
export type Policy = { name: string, description: string, config: { [key in string]: string },
/**
 * The URLs of the projects, profiles, instances and volumes that set `protect.policy` to its name.
 */
used_by: Array<string>, };

/**
 * A storage pool.
 */
export type Pool = { config: { [key in string]: string }, description: string, name: string, driver: string,
/**
 * URLs of the objects that use the pool. `null` for a pending pool in a list.
 */
used_by: Array<string> | null,
/**
 * `Created`, `Pending`, `Errored` or `Unknown`.
 */
status: string,
/**
 * Names of the members on which the pool is defined.
 */
locations: Array<string> | null,
/**
 * Names of the members that cannot use the pool. LXD does not have this field.
 */
unavailable_on?: Array<string>, };

/**
 * An object that uses space.
 */
export type PoolContent = {
/**
 * `instance`, `volume`, `image` or `replica`, or one of the first two followed by ` snapshot` or ` export`.
 */
type: string,
/**
 * The name, which is `OWNER/NAME` for snapshots and exports.
 */
name: string, project: string,
/**
 * The size in bytes, including the data that it shares with others, if it can be measured.
 */
bytes: number | null, };

/**
 * The space of a storage pool on one member.
 */
export type PoolResources = {
/**
 * Bytes.
 */
space: StorageUsage, inodes: StorageUsage,
/**
 * With `recursion=1`, the data on this member that the client may see, the largest first.
 */
contents?: Array<PoolContent>, };

/**
 * A profile.
 */
export type Profile = { config: { [key in string]: string }, description: string, devices: { [key in string]: { [key in string]: string } }, name: string,
/**
 * URLs of the instances that use it.
 */
used_by: Array<string>,
/**
 * Only set in lists of all projects.
 */
project?: string, };

/**
 * A project.
 */
export type Project = { config: { [key in string]: string }, description: string, name: string,
/**
 * `leader` or `standby` if the project is replicated between two sites.
 */
replica_mode?: string,
/**
 * URLs of the objects in the project.
 */
used_by: Array<string>, };

/**
 * The protection of an instance, of a custom volume, or of the database by one target. Fields that do not apply are empty.
 */
export type Protection = { type: BackupKind, project: string,
/**
 * The storage pool of a volume.
 */
pool: string, name: string,
/**
 * The name of its member.
 */
location: string,
/**
 * The name of its policy.
 */
policy: string,
/**
 * The name of the target of its scheduled backups.
 */
target: string,
/**
 * Whether it is an instance without scheduled snapshots, replicas and scheduled backups, or before its first backup.
 */
unprotected: boolean, last_snapshot: Moment | null,
/**
 * The start of its newest backup in any target.
 */
last_backup: Moment | null,
/**
 * The start of its latest successful restore test.
 */
last_test: Moment | null,
/**
 * Failed and late backups, tests and prunes, and keys that cannot take effect.
 */
backup_problems: Array<string>,
/**
 * Its copy at the standby site, if its project is replicated.
 */
standby?: Moment | null,
/**
 * The problems of that copy, and of the replication of its project.
 */
standby_problems?: Array<string>,
/**
 * The paths of the host that its disks use. Snapshots, replicas and backups do not contain them.
 */
host_paths?: Array<string>,
/**
 * The value of `replicas.count`.
 */
count: number,
/**
 * The value of `replicas.interval` in seconds.
 */
interval: number,
/**
 * The value of `replicas.failover`.
 */
failover: Mode,
/**
 * Whether its writes wait for the replicas that are current.
 */
synchronous?: boolean,
/**
 * Whether the cluster would try an automatic failover. The instance then stops when its member loses the quorum.
 */
guarded: boolean,
/**
 * The end of the suspension through which a guarded instance keeps running, and does not fail over.
 */
suspended_until?: string | null,
/**
 * The reason why the instance cannot fail over, or empty. It follows from the configuration, not from an outage.
 */
obstacle: string,
/**
 * The result of a dry run. It is missing if the instance has an obstacle or is not meant to fail over.
 */
readiness?: Readiness | null,
/**
 * The reason why the instance does not run although it should, or empty.
 */
outage?: string,
/**
 * The reasons why it is not ready, and conditions such as a late round. They do not include the obstacle.
 */
problems: Array<string>,
/**
 * Sentences that name the settings which could prevent its start on another member, and were not checked.
 */
unchecked?: Array<string>,
/**
 * The reasons why its forwards, floating addresses and ingresses would not survive the loss of their member.
 */
forward_problems?: Array<string>, replicas: Array<Replica>, last_failover: Failover | null,
/**
 * The conclusions from the other fields.
 */
assessment: Assessment, };

/**
 * The protection that an instance or a custom volume would lose in a change.
 */
export type ProtectionLoss = { type: BackupKind, project: string, name: string,
/**
 * A sentence for each loss.
 */
losses: Array<string>, };

/**
 * Whether an instance would survive the loss of its member now.
 */
export type Readiness = "ready" | "not-checked" | "not-ready";

/**
 * New recovery codes, which the server cannot show again.
 */
export type RecoveryCodes = {
/**
 * Each replaces a one-time code once.
 */
codes: Array<string>, };

/**
 * A step that solves a problem, or finds its cause.
 */
export type Remedy = {
/**
 * The effect of the step, the condition for taking it, or the host on which to take it.
 */
purpose: string,
/**
 * A line for the shell. It is empty if no command can take the step.
 */
command: string,
/**
 * The request that has the effect of the command, if the API has one.
 */
request?: RemedyRequest | null, };

/**
 * A request to the API.
 */
export type RemedyRequest = { method: Method,
/**
 * The path with its query.
 */
url: string, body: unknown, };

/**
 * A copy of an instance's data on another member.
 */
export type Replica = { member: string, online: boolean,
/**
 * Whether it is synchronous, and has every acknowledged write. Any other synchronous replica is stale.
 */
current?: boolean,
/**
 * The latest time at which the instance had the data of the replica. It is `None` until the first round has ended.
 */
taken_at: string | null,
/**
 * The seconds since then.
 */
age: number | null,
/**
 * The error of the latest round, or empty.
 */
error: string, };

/**
 * The replication of a project, as one of its two sites knows it.
 */
export type Replication = {
/**
 * `leader` or `standby`.
 */
mode: string,
/**
 * A number that each promotion increases.
 */
generation: number,
/**
 * The name of the link to the other site.
 */
link: string, copies: Array<StandbyCopy>,
/**
 * The problems that concern no single copy.
 */
problems: Array<string>,
/**
 * The objects that a promotion of this standby would lack.
 */
obstacles: Array<string>, last_drill: Drill | null, };

/**
 * The sender of the request that caused an event.
 */
export type Requestor = { username: string,
/**
 * `unix`, `tls`, `oidc`, `bearer` or `cluster`.
 */
protocol: string,
/**
 * `host:port`, or `@` for the Unix socket.
 */
address: string,
/**
 * The client as `lxc auth` names it, such as `tls/laptop`. LXD does not have it.
 */
identity?: string, };

/**
 * A host name, or a path below it, that leads to instances of one project.
 */
export type Route = {
/**
 * A host name or a wildcard with an optional path, such as `wiki.example.com` or `*.example.com/api`.
 */
name: string, description: string, backends: Array<Backend>, config: { [key in string]: string }, ingress: string, project: string, };

/**
 * The state of a route. Its counters begin again when the proxy reloads.
 */
export type RouteState = { name: string, project: string,
/**
 * The reason why the route is not served, or empty.
 */
error: string, backends: Array<BackendState>, requests: number,
/**
 * The number of responses with a status of 500 or more.
 */
errors: number,
/**
 * The mean time until the response, over the latest requests.
 */
response_time_ms: number, };

/**
 * The server, as trusted clients see it.
 */
export type Server = {
/**
 * `null` for a restricted certificate.
 */
config: { [key in string]: JsonValue } | null, api_extensions: Array<string>, api_status: string, api_version: string,
/**
 * `trusted`.
 */
auth: string, public: boolean, auth_methods: Array<string>,
/**
 * Whether the client has presented a certificate.
 */
client_certificate?: boolean | null,
/**
 * The user of the unix socket, or the fingerprint of the client's certificate.
 */
auth_user_name?: string,
/**
 * `unix` or `tls`.
 */
auth_user_method?: string, environment: Environment, };

/**
 * A new session.
 */
export type Session = {
/**
 * The value for `Authorization: Bearer`.
 */
token: string, expires_at: string, read_only: boolean, };

/**
 * The severity of a warning.
 */
export type Severity = "low" | "moderate" | "high";

/**
 * The copy of an instance or a volume at the standby.
 */
export type StandbyCopy = { name: string, is_volume: boolean,
/**
 * The time up to which it has all data, unless it is incomplete.
 */
current: Moment | null,
/**
 * Whether a promotion starts it.
 */
starts: boolean,
/**
 * Whether the leader no longer has the original.
 */
deleted: boolean, problem: string, };

/**
 * The status of a warning.
 */
export type Status = "new" | "acknowledged" | "resolved";

/**
 * The status of an operation or response.
 */
export type StatusCode = number;

/**
 * A supported storage driver.
 */
export type StorageDriver = { Name: string, Version: string, Remote: boolean, };

export type StorageUsage = { used: number, total: number, };

/**
 * An object as requests and backups name it. Fields that do not apply to its kind are empty.
 */
export type Subject = { type: BackupKind,
/**
 * In a request, an empty project stands for that of its URL.
 */
project: string,
/**
 * The storage pool of a volume.
 */
pool: string, name: string, };

/**
 * The events that an instance survives.
 */
export type Survival = {
/**
 * Whether a snapshot or a backup can undo a wrong change of its files.
 */
mistake: Answer,
/**
 * Whether it would run on another member, and be reachable at its forwards and routes.
 */
loss_of_host: Answer,
/**
 * Whether it has a backup or a standby outside of the cluster.
 */
loss_of_cluster: Answer, };

/**
 * The outcome of a request to suspend or resume automatic failovers.
 */
export type Suspension = {
/**
 * The end of the suspension, or `None` if failovers were resumed.
 */
until: string | null,
/**
 * The members that may still have their former lease, with the reasons.
 */
unconfirmed: { [key in string]: string }, };

/**
 * The load and the memory of a host. Memory is in bytes.
 */
export type SystemInfo = {
/**
 * Seconds since the host was started.
 */
uptime: number,
/**
 * Over 1, 5 and 15 minutes.
 */
load_averages: Array<number>, total_ram: number, free_ram: number, shared_ram: number, buffered_ram: number, total_swap: number, free_swap: number, processes: number, };

/**
 * A repository for backups. Restricted clients only see its name and description.
 */
export type Target = { name: string, description: string,
/**
 * The location in restic's syntax, without a password.
 */
url: string, config: { [key in string]: string }, used_by: Array<string>, };

/**
 * The runs of a background task since its daemon started.
 */
export type TaskStatus = {
/**
 * The number of runs that have ended, with any outcome.
 */
runs: number,
/**
 * The number of runs that have returned an error.
 */
failures: number,
/**
 * The number of restarts after a panic.
 */
panics: number,
/**
 * The end of the latest run that did not panic.
 */
last_run?: string | null,
/**
 * The time since which all runs have failed, for other reasons than an outage of the database or of a member.
 */
failing_since?: string | null,
/**
 * The latest error. It stays when later runs succeed.
 */
last_error?: string,
/**
 * The message of the latest panic.
 */
last_panic?: string, };

/**
 * The usage of an instance or a member.
 */
export type Usage = {
/**
 * The usual time between consecutive samples in seconds. Periods without measurements have no samples.
 */
interval: number,
/**
 * The samples, oldest first.
 */
samples: Array<UsageSample>, };

/**
 * The average usage during a period.
 */
export type UsageSample = {
/**
 * The last measurement of the period, in seconds since 1970.
 */
time: number,
/**
 * Number of busy cores.
 */
cpu: number,
/**
 * Memory in bytes.
 */
memory: number,
/**
 * Incoming traffic in bytes per second.
 */
received: number,
/**
 * Outgoing traffic in bytes per second.
 */
sent: number,
/**
 * Data read from disks in bytes per second.
 */
read: number,
/**
 * Data written to disks in bytes per second.
 */
written: number, };

/**
 * A storage volume.
 */
export type Volume = { config: { [key in string]: string }, description: string,
/**
 * In lists, the name of a snapshot is `volume/snapshot`.
 */
name: string,
/**
 * `custom` or `container`.
 */
type: string,
/**
 * URLs of the instances and profiles that use it.
 */
used_by: Array<string>,
/**
 * Name of its member, or `none` on a standalone server.
 */
location: string,
/**
 * `filesystem`.
 */
content_type: string, project: string,
/**
 * Always [`NEVER`], as in LXD 5.0.
 */
created_at: string,
/**
 * Name of its pool. Only lists of all pools have it.
 */
pool?: string, };

/**
 * A snapshot of a custom volume.
 */
export type VolumeSnapshot = { description: string,
/**
 * `None` or the zero time means never.
 */
expires_at: string | null,
/**
 * In lists, the name of the volume and a slash come first.
 */
name: string, config: { [key in string]: string }, content_type: string, created_at: string, };

/**
 * A warning.
 */
export type Warning = { status: Status, uuid: string,
/**
 * Name of the member that reports it, or `none` on a standalone server.
 */
location: string, project: string, type: string,
/**
 * Number of times that the condition has occurred.
 */
count: number, first_seen_at: string, last_seen_at: string, last_message: string, severity: Severity,
/**
 * URL of the object, or empty.
 */
entity_url: string, };
