//! All limits of the daemon.

use crate::backoff::Backoff;
use std::ops::RangeInclusive;
use std::time::Duration;

/// Size of the largest request body, in bytes.
pub const BODY_BYTES_MAX: usize = 4 << 20;
/// Concurrent HTTPS connections.
pub const TLS_CONNECTIONS_MAX: usize = 4096;
/// Concurrent HTTPS connections of one restricted client. A WebSocket counts as a request instead.
pub const CONNECTIONS_PER_RESTRICTED_CLIENT: usize = 512;
/// Concurrent HTTPS connections of clients that are not known to be trusted.
pub const UNTRUSTED_CONNECTIONS_MAX: usize = 1024;
/// Concurrent untrusted HTTPS connections from one address.
pub const UNTRUSTED_CONNECTIONS_PER_ADDRESS: usize = 256;
/// Timeout of idle untrusted connections.
pub const UNTRUSTED_IDLE_TIMEOUT: Duration = Duration::from_secs(10);
/// Maximum age of the local trust list for authenticating requests that only read, and for keeping connections open.
pub const TRUST_LIST_AGE_MAX_READS: Duration = Duration::from_secs(300);
/// Maximum age of the local trust list for authenticating requests that change something.
pub const TRUST_LIST_AGE_MAX_CHANGES: Duration = Duration::from_secs(5);
/// Time for which a login link can be used.
pub const LOGIN_LINK_LIFETIME: Duration = Duration::from_secs(300);
/// Longest duration of a session that a login link or a password has opened.
pub const SESSION_LIFETIME: Duration = Duration::from_secs(12 * 3600);
/// Sessions of one client, and also its unused login links. A further one replaces the one that expires first.
pub const SESSIONS_MAX: u16 = 100;
/// Time for which an invitation can be used.
pub const INVITATION_LIFETIME: Duration = Duration::from_secs(7 * 24 * 3600);
/// Length of the password of an identity.
pub const PASSWORD_CHARACTERS: RangeInclusive<usize> = 12..=256;
/// Consecutive wrong one-time codes of an identity that cause no delay.
pub const WRONG_CODES_FREE: u32 = 4;
/// Time after each further one in which the identity cannot present a code.
pub const WRONG_CODE_BACKOFF: Backoff = Backoff::from_secs(60, 3600);
/// Time in which the identity provider has to answer a request.
pub const OIDC_TIMEOUT: Duration = Duration::from_secs(8);
/// Size of the largest response of the identity provider, in bytes.
pub const OIDC_RESPONSE_BYTES_MAX: usize = 1 << 20;
/// Size of the largest request body that is read and discarded after an early rejection, in bytes.
pub const DISCARDED_BODY_BYTES_MAX: usize = 256 << 10;
/// Concurrent connections on the unix socket.
pub const UNIX_CONNECTIONS_MAX: usize = 1024;
/// Concurrent connections of one instance to the guest API.
pub const GUEST_CONNECTIONS_PER_INSTANCE: usize = 64;
/// Concurrent TLS handshakes.
pub const HANDSHAKES_MAX: usize = 256;
/// Additional concurrent TLS handshakes from addresses at which a trusted client is connected.
pub const KNOWN_HANDSHAKES_MAX: usize = 1024;
/// Size of the unread responses to one trusted client from which further large ones are rejected, in bytes.
pub const UNREAD_BYTES_PER_CLIENT: usize = 256 << 20;
/// Concurrent requests of one restricted client, including its event streams, SFTP sessions and WebSockets.
pub const REQUESTS_PER_RESTRICTED_CLIENT: usize = 512;
/// Size of the largest message that a client may send on the WebSocket of an operation, in bytes.
pub const OPERATION_MESSAGE_BYTES_MAX: usize = 64 << 20;
/// Size of the largest WebSocket message that a listener for events may send, in bytes. Its messages are ignored.
pub const LISTENER_MESSAGE_BYTES_MAX: usize = 4096;
/// Timeout of a TLS handshake.
pub const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(10);
/// Timeout for receiving a request's headers, and for idle keep-alive connections.
pub const HEADER_TIMEOUT: Duration = Duration::from_secs(60);
/// Timeout for receiving a request body.
pub const BODY_TIMEOUT: Duration = Duration::from_secs(30);
/// Time that running requests get to finish when the daemon stops or a listener is closed.
pub const DRAIN_TIMEOUT: Duration = Duration::from_secs(5);
/// Time for which `lxd shutdown` waits for pools and networks that are being started.
pub const SHUTDOWN_STARTS_TIMEOUT: Duration = Duration::from_secs(30);
/// Interval of WebSocket pings, and timeout for sending a frame.
pub const PING_INTERVAL: Duration = Duration::from_secs(10);
/// Operations in memory, including finished ones. A restricted client leaves as many places free as it uses.
pub const OPERATIONS_MAX: usize = 10_000;
/// Time for which a finished operation stays in the list, as in LXD.
pub const OPERATION_LINGER: Duration = Duration::from_secs(5);
/// Time after which a finished operation is forgotten. A slow client asks for the result of its program late.
pub const OPERATION_RESULT: Duration = Duration::from_secs(30);
/// Time that a client has to connect the WebSockets of an operation. A browser opens them one after the other, each with
/// a new TLS handshake, for which it may ask its user to choose a certificate.
pub const SOCKET_TIMEOUT: Duration = Duration::from_secs(30);
/// Time that a client has to confirm the end of a WebSocket.
pub const SOCKET_CLOSE_TIMEOUT: Duration = Duration::from_secs(5);

/// Events that a slow listener may lag behind before it is disconnected.
pub const EVENT_BACKLOG: usize = 1024;
/// Length of the longest name of a member, pool, profile or project, in bytes.
pub const NAME_BYTES_MAX: usize = 63;
/// Time for which a command waits for each member that may be lost.
pub const LOST_MEMBER_TIMEOUT: Duration = Duration::from_secs(5);
/// Timeout of a request to another member.
pub const PEER_TIMEOUT: Duration = Duration::from_secs(10);
/// Time for which an idle connection to another member is kept, and interval at which a busy one is probed.
pub const PEER_IDLE_TIMEOUT: Duration = Duration::from_secs(10);
/// HTTP clients for other members in memory.
pub const PEER_CLIENTS_MAX: usize = 256;
/// Concurrent requests that are forwarded to one other member, including WebSockets.
pub const FORWARDED_MAX: usize = 1024;
/// Time after which a request no longer waits for a silent member.
pub const SILENCE_MAX: Duration = Duration::from_millis(500);
/// Time that a new listener waits until the other members confirm that they send their events.
pub const EVENT_CONFIRMATION: Duration = Duration::from_millis(100);
/// Size of the largest event that another member may send, in bytes.
pub const EVENT_BYTES_MAX: usize = 4 << 20;
/// Time that the members of a cluster have to respond to a new joiner.
pub const JOIN_CONNECT_TIMEOUT: Duration = Duration::from_secs(5);
/// Time after which the join of a silent joiner is cancelled and its token is valid again.
pub const JOIN_TIMEOUT: Duration = Duration::from_secs(60);
/// Time for which a request waits for the end of a key rotation.
pub const KEY_ROTATION_TIMEOUT: Duration = Duration::from_secs(30);
/// Time after which a member replaces its key for an encrypted network.
pub const TUNNEL_KEY_LIFETIME: Duration = Duration::from_secs(30 * 24 * 3600);
/// Timeout of a read or write of the cluster database.
pub const WRITE_TIMEOUT: Duration = Duration::from_secs(30);
/// Time that a joiner waits for further data of the cluster database before it gives up.
pub const JOIN_SILENCE: Duration = Duration::from_secs(60);
/// Requests with an `Idempotency-Key` that are recorded per caller.
pub const REQUESTS_MAX: i64 = 1000;
/// Size of the largest response that is recorded for repeated requests, in bytes. Larger ones are computed again.
pub const RECORDED_BYTES_MAX: usize = 64 << 10;
/// Time that a repeated request waits for the run that is already in progress.
pub const JOIN_REQUEST_TIMEOUT: Duration = Duration::from_secs(30);
/// Timeout for starting a container, until its first process runs.
pub const START_TIMEOUT: Duration = Duration::from_secs(120);
/// Time for which a start waits for the report of an application's init, which first waits for DHCP.
pub const PROGRAM_START_TIMEOUT: Duration = Duration::from_secs(30);
/// Time for all commands of `oci.post_start`, and for those of `oci.pre_stop` in a stop without a limit.
pub const LIFE_CYCLE_TIMEOUT: Duration = Duration::from_secs(300);
/// Size of the largest log of an application in a restricted project, in bytes.
pub const RESTRICTED_LOG_BYTES_MAX: u64 = 32 << 20;
/// Running instances whose cgroups and AppArmor profiles are checked in one run of the repair.
pub const INSTANCE_CHECKS_PER_RUN: usize = 20;
/// Memory for rendering a template of an image, in bytes.
pub const TEMPLATE_MEMORY_BYTES: u64 = 256 << 20;
/// Processor time for rendering a template of an image, in seconds.
pub const TEMPLATE_SECONDS: u64 = 10;
/// Size of the largest file that a template of an image creates, in bytes.
pub const TEMPLATE_OUTPUT_BYTES: usize = 8 << 20;
/// Timeout for unpacking an image, and for copying or deleting the files of an instance.
pub const VOLUME_TIMEOUT: Duration = Duration::from_secs(3600);
/// Bytes of the files of an unpacked image. The space in its pool and the size of the new instance also limit them.
pub const IMAGE_UNPACKED_BYTES_MAX: u64 = 1 << 40;
/// Size of the disk in an image of a virtual machine, including its holes, in bytes.
pub const IMAGE_DISK_BYTES_MAX: u64 = 8 << 40;
/// Address space for checking or converting the disk of an image, in bytes.
pub const DISK_CONVERSION_MEMORY_BYTES: u64 = 2 << 30;
/// Timeout for checking or converting the disk of an image.
pub const DISK_CONVERSION_TIMEOUT: Duration = Duration::from_secs(4 * 3600);
/// Files in the tarball of an image of a virtual machine.
pub const MACHINE_IMAGE_FILES_MAX: u64 = 1000;
/// Bytes of the metadata and all templates in an image of a virtual machine.
pub const MACHINE_TEMPLATES_BYTES_MAX: u64 = 16 << 20;
/// Files of an image.
pub const IMAGE_FILES_MAX: u64 = 10_000_000;
/// Files of a volume or of one of its snapshots in a backup.
pub const VOLUME_FILES_MAX: u64 = 100_000_000;
/// Snapshots in a backup that is imported.
pub const BACKUP_SNAPSHOTS_MAX: usize = 5_000;
/// Size of the largest `index.yaml` of a backup or `metadata.yaml` of an image, in bytes.
pub const INDEX_BYTES_MAX: u64 = 8 << 20;

/// Size of the largest descriptor or manifest in an OVA, in bytes.
pub const OVF_BYTES_MAX: u64 = 4 << 20;
/// Size of the largest `pct.conf` in a backup of Proxmox, in bytes.
pub const PROXMOX_CONFIG_BYTES_MAX: u64 = 256 << 10;
/// Bytes of the name, the extended attributes and the list of holes of a file in a tarball.
pub const ENTRY_HEADER_BYTES_MAX: u64 = 16 << 20;
/// Percentage of the free space of a pool that an archive may fill.
pub const UNPACKED_POOL_PERCENT_MAX: u64 = 95;
/// Bytes of a disk that uploads, downloads, stored exports and recorded output leave free, because it may hold the database.
pub const DISK_RESERVE_BYTES: u64 = 1 << 30;
/// Percentage of a small disk that stays free instead.
pub const DISK_RESERVE_PERCENT: u64 = 5;
/// Factor by which an archive may exceed the size of a volume or the space of a pool whose file system compresses.
pub const COMPRESSION_RATIO_MAX: u64 = 10;
/// Time after which a local storage pool has failed if its disk does not answer a single read.
pub const POOL_TIMEOUT: Duration = Duration::from_secs(60);
/// Timeout for connecting to a Ceph cluster.
pub const CEPH_TIMEOUT: Duration = Duration::from_secs(20);
/// Timeout for commands of Ceph that move no data, and for starting or measuring a pool in a Ceph cluster.
pub const CEPH_COMMAND_TIMEOUT: Duration = Duration::from_secs(60);
/// Interval at which members check whether a pool in Ceph is almost full. `ceph df` is expensive.
pub const CEPH_USAGE_INTERVAL: Duration = Duration::from_secs(300);
/// Time to wait for another program to close the device of a pool in ZFS.
pub const ZFS_BUSY_TIMEOUT: Duration = Duration::from_secs(10);
/// Time to wait for an RBD image that is in use. Ceph notices after 30 seconds that a host has crashed.
pub const RBD_BUSY_TIMEOUT: Duration = Duration::from_secs(40);
/// Number of images that an RBD clone may depend on. The kernel cannot map it with more than 16.
pub const RBD_ANCESTORS_MAX: usize = 12;
/// Number of images that a clone of another member's image may depend on. Each failover adds one.
pub const RBD_INHERITED_ANCESTORS_MAX: usize = 14;
/// Time for which a failover cuts a client off from Ceph, ten years. A host must not outlast it with unwritten data.
pub const RBD_BLOCKLIST_DURATION: Duration = Duration::from_secs(3650 * 24 * 3600);
/// Longest interruption of the network after which a transfer resumes. Its volume stays locked in the meantime.
pub const TRANSFER_INTERRUPTION_MAX: Duration = Duration::from_secs(120);
/// Time that a member has to resume a transfer once it responds again.
pub const TRANSFER_RESUME_TIMEOUT: Duration = Duration::from_secs(30);
/// Bytes that the sender of a transfer keeps to resume it. This is more than the buffers of a connection hold.
pub const TRANSFER_WINDOW_BYTES: usize = 16 << 20;
/// Time for which a copy between clusters waits for the other server to connect, or to show that it is alive.
pub const MIGRATION_SILENCE: Duration = Duration::from_secs(60);
/// Size of the checksums that another cluster sends for a refresh, in bytes. A copy with more receives all data.
pub const CHECKSUMS_BYTES_MAX: u64 = 128 << 20;
/// The longest interruption of a cluster link after which a round continues.
pub const LINK_INTERRUPTION_MAX: Duration = Duration::from_secs(600);
/// The calls that a member serves for one cluster link at the same time.
pub const LINK_CALLS_MAX: usize = 256;
/// The bridges of stacks that a cluster link may create for one project.
pub const LINK_BRIDGES_MAX: usize = 64;
/// Time after which an export or import fails if its client neither reads nor sends.
pub const ARCHIVE_SILENCE: Duration = Duration::from_secs(600);
/// Rounds in which a running instance is moved, including the one after it has stopped.
pub const PRECOPY_ROUNDS_MAX: u32 = 8;
/// Duration of a round that is short enough to stop the instance for the next one.
pub const PRECOPY_ROUND_GOAL: Duration = Duration::from_millis(500);
/// The list of the files with flags of `chattr` in one volume or snapshot of an export or a stream, in bytes.
pub const FLAGS_BYTES_MAX: u64 = 256 << 20;
/// Memory for the list of a volume's files, if its changes are found file by file. It suffices for about five million files.
pub const TREE_LISTING_BYTES_MAX: usize = 1 << 30;
/// Levels of directories in such a volume. Deleting a replica needs a descriptor and a stack frame for each.
pub const TREE_DEPTH_MAX: usize = 500;
/// Time after which a download fails if the image server sends nothing.
pub const DOWNLOAD_SILENCE: Duration = Duration::from_secs(30);
/// Time in which a registry must name the digest of a tag. Afterwards, the cached image is used, if there is one.
pub const OCI_CHECK_TIMEOUT: Duration = Duration::from_secs(5);
/// Time after which a pull fails if a download has received less than [`OCI_STALL_BYTES`] in it.
pub const OCI_STALL_TIME: Duration = Duration::from_secs(120);
/// Bytes that each download of a pull must receive within [`OCI_STALL_TIME`].
pub const OCI_STALL_BYTES: u64 = 64 << 10;
/// Size of the largest manifest, index, configuration or token of a registry, in bytes.
pub const OCI_DOCUMENT_BYTES_MAX: u64 = 4 << 20;
/// Layers of an OCI image.
pub const OCI_LAYERS_MAX: usize = 256;
/// Nested directories in a layer.
pub const OCI_DEPTH_MAX: usize = 256;
/// Size of the largest index of an image server, in bytes.
pub const IMAGE_INDEX_BYTES_MAX: usize = 64 << 20;
/// Size of all lists of images that the index of an image server names, in bytes.
pub const IMAGE_CATALOG_BYTES_MAX: usize = 256 << 20;
/// Concurrent TCP connections of other DNS servers.
pub const DNS_CONNECTIONS_MAX: usize = 64;
/// Time after which a TCP connection of another DNS server is closed.
pub const DNS_TIMEOUT: Duration = Duration::from_secs(30);
/// Pause after a failed attempt to accept a connection of a DNS server.
pub const DNS_RETRY: Duration = Duration::from_secs(1);
/// Time that a member has to report the states of its instances for a list.
pub const STATE_TIMEOUT: Duration = Duration::from_secs(2);
/// Time for which a helper that accesses the files of an instance is kept for further requests, as in LXD.
pub const FILES_IDLE_TIMEOUT: Duration = Duration::from_secs(10);
/// Size in bytes of an answer from a virtual machine about a file, including the names in a directory.
pub const AGENT_ANSWER_BYTES_MAX: u32 = 4 << 20;
/// Size in bytes at which a member deletes the older entries of its history.
pub const HISTORY_BYTES_MAX: usize = 4 << 20;
/// Length in bytes after which the URL, the detail and the error of an entry in the history are cut.
pub const HISTORY_TEXT_BYTES_MAX: usize = 1000;
/// Number of changes that may wait to be written to the history. Further ones are not recorded.
pub const HISTORY_BACKLOG: usize = 10_000;
/// Number of failed logins that a member records in a minute. Further ones are only counted.
pub const FAILED_LOGINS_PER_MINUTE: usize = 20;
/// Number of those that may come from one address.
pub const FAILED_LOGINS_PER_ADDRESS: usize = 5;
/// Rounds with a base that a member sends at the same time.
pub const ROUNDS_MAX: usize = 4;
/// Rounds without a base and snapshots that a member sends at the same time.
pub const FIRST_ROUNDS_MAX: usize = 2;
/// Time for which a host that shuts down sends the last changes to the replicas.
pub const LAST_ROUNDS_TIMEOUT: Duration = Duration::from_secs(60);
/// Time for which a member can be offline before its replicas are rebuilt elsewhere.
pub const HOLDER_OFFLINE_MAX: Duration = Duration::from_secs(300);
/// Time for which a new instance keeps its place in a placement group while it waits for its image, or after a crash.
pub const PLACEMENT_RESERVATION_MAX: Duration = Duration::from_secs(15 * 60);
/// Time beyond two intervals after which a replica is reported as late.
pub const REPLICA_DELAY_MAX: Duration = Duration::from_secs(30);
/// Time that a member has to check whether instances would start on it.
pub const SURVEY_TIMEOUT: Duration = Duration::from_secs(5);
/// The time in which a shared host path must respond. It is shorter than that of a survey, which reports the failure.
pub const SHARED_PATH_TIMEOUT: Duration = Duration::from_secs(3);
/// Pause before the daemon repeats a failed start of an instance.
pub const START_BACKOFF: Backoff = Backoff::from_secs(5, 300);
/// Time for which an automatic restart is reported, and increases the delay of the next one.
pub const RESTART_MEMORY: Duration = Duration::from_mins(10);
/// Time after which an instance that waits for its dependencies is reported as a failed start.
pub const DEPENDENCY_WAIT: Duration = Duration::from_mins(5);
/// Longest suspension of automatic failovers.
pub const SUSPENSION_MAX: Duration = Duration::from_hours(24);
/// Instances of a lost member that are taken over at the same time.
pub const TAKEOVERS_MAX: usize = 8;
/// Time after its schedule from which a backup, restore test or prune is reported as late.
pub const BACKUP_DELAY_MAX: Duration = Duration::from_secs(3600);
/// The same time for work that is still in progress.
pub const RUNNING_BACKUP_DELAY_MAX: Duration = Duration::from_secs(24 * 3600);
/// Time for which a failed backup or restore test is reported if no schedule repeats it.
pub const UNSCHEDULED_FAILURE_WARNING: Duration = Duration::from_secs(24 * 3600);
/// Free space that the copy of a running machine's disk leaves in a pool without snapshots.
pub const LIVE_COPY_RESERVE_BYTES: u64 = 128 << 20;
/// Duration of a round of such a copy that is short enough to pause the machine for the next one.
pub const LIVE_COPY_ROUND_GOAL: Duration = Duration::from_millis(100);
/// Time for which a snapshot or backup waits until a guest has frozen its file systems.
pub const GUEST_FREEZE_TIMEOUT: Duration = Duration::from_secs(60);
/// Time for which a backup pauses the instances of a pool without snapshots.
pub const BACKUP_PAUSE_MAX: Duration = Duration::from_secs(60);
/// Attempts to pause an instance while none of its processes has a write lease on a file.
pub const FILE_LEASE_ATTEMPTS_MAX: u32 = 50;
/// Time after which no such attempt or wait begins. The kernel ends each wait after `fs.lease-break-time`.
pub const FILE_LEASE_TIMEOUT: Duration = Duration::from_secs(60);
/// Leased files that one attempt recalls, and that a job keeps open.
pub const FILE_LEASES_MAX: usize = 1000;
/// Time for which work waits for a foreign lock of a repository. restic considers a lock stale after 30 minutes.
pub const REPOSITORY_LOCK_WAIT: Duration = Duration::from_secs(35 * 60);
/// Time that the receiver of a notification has for one delivery.
pub const NOTIFICATION_TIMEOUT: Duration = Duration::from_secs(20);
/// Pause after a failed delivery.
pub const NOTIFICATION_BACKOFF: Backoff = Backoff::from_secs(2, 300);
/// Longest wait that the receiver of a notification can request with `Retry-After`.
pub const NOTIFICATION_RETRY_AFTER_MAX: Duration = Duration::from_secs(3600);
/// Bytes of the text in a webhook. After a rejection, the next size is tried.
pub const WEBHOOK_TEXT_BYTES: [usize; 4] = [4000, 2000, 1000, 500];
/// Time for which a notification waits for the failovers of a lost member. It exceeds the longest time to failover.
pub const NOTIFICATION_HOLD_MAX: Duration = Duration::from_secs(7 * 60);
/// Number of alerts that one notification lists.
pub const NOTIFICATION_ALERTS_MAX: usize = 100;
/// Number of undelivered messages that a notification target keeps.
pub const QUEUED_NOTIFICATIONS_MAX: i64 = 100;
/// Number of the latest entries that the log of a network ACL returns.
pub const ACL_LOG_ENTRIES_MAX: usize = 10_000;
/// Size of the end of `ovn-controller.log` that is searched for these entries.
pub const ACL_LOG_BYTES_MAX: u64 = 128 << 20;
/// Time for which a member reports a connection that the boundary has dropped.
pub const BOUNDARY_DROPS_KEPT: Duration = Duration::from_secs(15 * 60);
/// Number of such connections that it records for each version of IP.
pub const BOUNDARY_DROPS_MAX: usize = 256;
/// Estimated time for computing all password hashes in the routes of a project.
pub const PASSWORD_WORK_MAX: Duration = Duration::from_secs(2);
/// Bytes of an uploaded certificate of an ingress with its key.
pub const CERTIFICATE_BYTES_MAX: usize = 64 << 10;
/// Number of certificates without a route above which a restricted client cannot upload further ones to its project.
pub const UNUSED_CERTIFICATES_MAX: usize = 100;
/// Number of orders for certificates that a restricted project places in three hours.
pub const PROJECT_ORDERS_MAX: usize = 30;
/// Number of certificates that a restricted project receives in a week.
pub const PROJECT_CERTIFICATES_MAX: usize = 20;
/// Number of pairs of a listen port and a target that one forward or load balancer of an OVN network can have.
pub const OVN_TARGETS_MAX: usize = 10_000;
/// Number of backends of one port in an OVN network. They must fit into one message of OpenFlow.
pub const OVN_BACKENDS_MAX: usize = 500;

/// The time for which a write of a machine waits for the holder of a synchronous replica.
pub const MIRROR_TIMEOUT: Duration = Duration::from_secs(3);

/// The bytes that a machine with synchronous replicas writes before a round is due, whatever its interval. Each round
/// sends the changed blocks again, and slows the guest's writes meanwhile.
pub const TAIL_BYTES: u64 = 1 << 30;

/// The bytes of writes that a holder keeps for one disk between rounds. Beyond that, the replica becomes stale.
pub const TAIL_BYTES_MAX: u64 = 8 << 30;
