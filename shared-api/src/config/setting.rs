//! The keys that code reads with a default, by the kind of their object. The tables of keys refer to these constants.

use std::marker::PhantomData;
use std::net::IpAddr;
use std::num::ParseIntError;
use std::str::FromStr;

use ipnet::Ipv4Net;

use super::Schedule;
use super::keep::Rules;
use super::limits::Allowance;
use crate::expiry::Expiry;
use crate::size::Size;

/// A key whose value has the type `T`. [`Effective`](super::Effective) reads it.
#[derive(Debug)]
pub struct Setting<T> {
    /// The name. A `*` in it stands for any text that is not empty.
    pub name: &'static str,
    pub(super) default: &'static str,
    value: PhantomData<fn() -> T>,
}

impl<T> Clone for Setting<T> {
    fn clone(&self) -> Self {
        *self
    }
}

impl<T> Copy for Setting<T> {}

/// The permissions of a file, which are written in octal.
#[derive(Clone, Copy, Debug)]
pub struct FileMode(pub(super) u32);

impl FromStr for FileMode {
    type Err = ParseIntError;

    fn from_str(text: &str) -> Result<Self, ParseIntError> {
        u32::from_str_radix(text, 8).map(Self)
    }
}

/// A type whose values are parsed with [`FromStr`]. `bool` is not one, because keys accept more words for it.
pub trait Parsed: FromStr {}

impl Parsed for Allowance {}
impl Parsed for Expiry {}
impl Parsed for FileMode {}
impl Parsed for IpAddr {}
impl Parsed for Ipv4Net {}
impl Parsed for Rules {}
impl Parsed for Schedule {}
impl Parsed for Size {}
impl Parsed for i64 {}
impl Parsed for u16 {}
impl Parsed for u32 {}
impl Parsed for u64 {}
impl Parsed for u8 {}
impl Parsed for usize {}

macro_rules! settings {
    ($($object:ident { $($constant:ident: $value:ty = ($name:literal, $default:literal);)+ })+) => {
        $(
            #[doc = concat!("The keys for `Effective::", stringify!($object), "`.")]
            pub mod $object {
                use super::*;

                $(
                    #[doc = concat!("The key `", $name, "`.")]
                    pub const $constant: Setting<$value> =
                        Setting { name: $name, default: $default, value: PhantomData };
                )+
            }
        )+

        #[test]
        fn every_default_has_its_type_and_is_in_its_table() {
            let unset = super::Map::new();
            $($(
                assert!($default.parse::<$value>().is_ok(), $name);
                assert_eq!(super::Effective::$object(&unset).get($name), $default, $name);
            )+)+
        }
    };
}

settings! {
    disk {
        PROPAGATION: String = ("propagation", "private");
        READONLY: bool = ("readonly", "false");
        RECURSIVE: bool = ("recursive", "false");
        REQUIRED: bool = ("required", "true");
        SHIFT: bool = ("shift", "false");
        SOURCE_SHARED: bool = ("source.shared", "false");
    }

    floating {
        FLOATING: bool = ("floating", "false");
        FLOATING_API: bool = ("floating.api", "false");
    }

    ingress {
        DEFAULT: bool = ("default", "false");
        HOLD: u64 = ("hold", "10");
        HTTP_PORT: u16 = ("http.port", "80");
        HTTPS_PORT: u16 = ("https.port", "443");
    }

    instance {
        BACKUPS_BEFORE_TIMEOUT: u64 = ("backups.before.timeout", "600");
        BACKUPS_TEST_TIMEOUT: u64 = ("backups.test.timeout", "120");
        BOOT_AUTORESTART: String = ("boot.autorestart", "false");
        BOOT_AUTOSTART_DELAY: u64 = ("boot.autostart.delay", "0");
        BOOT_AUTOSTART_PRIORITY: i64 = ("boot.autostart.priority", "0");
        BOOT_HOST_SHUTDOWN_TIMEOUT: u64 = ("boot.host_shutdown_timeout", "30");
        BOOT_SCHEDULE: String = ("boot.schedule", "");
        BOOT_SCHEDULE_PAUSED: bool = ("boot.schedule.paused", "false");
        BOOT_STOP_PRIORITY: i64 = ("boot.stop.priority", "0");
        CLUSTER_EVACUATE: String = ("cluster.evacuate", "auto");
        LIMITS_CPU_ALLOWANCE: Allowance = ("limits.cpu.allowance", "100%");
        LIMITS_CPU_PRIORITY: u64 = ("limits.cpu.priority", "10");
        LIMITS_MEMORY_ENFORCE: String = ("limits.memory.enforce", "hard");
        LIMITS_MEMORY_SWAP: bool = ("limits.memory.swap", "true");
        NVIDIA_RUNTIME: bool = ("nvidia.runtime", "false");
        OCI_IDLE: bool = ("oci.idle", "false");
        OCI_INIT: bool = ("oci.init", "false");
        OCI_LOG_SIZE: Size = ("oci.log_size", "16MiB");
        OCI_NO_NEW_PRIVILEGES: bool = ("oci.no_new_privileges", "false");
        OCI_READONLY: bool = ("oci.readonly", "false");
        OCI_SHM_SIZE: Size = ("oci.shm_size", "64MiB");
        OCI_STDIN_OPEN: bool = ("oci.stdin_open", "false");
        OCI_TTY: bool = ("oci.tty", "false");
        REPLICAS_COUNT: usize = ("replicas.count", "0");
        SECURITY_CSM: bool = ("security.csm", "false");
        SECURITY_DEVLXD: bool = ("security.devlxd", "true");
        SECURITY_DEVLXD_IMAGES: bool = ("security.devlxd.images", "false");
        SECURITY_IDMAP_ISOLATED: bool = ("security.idmap.isolated", "false");
        SECURITY_NESTING: bool = ("security.nesting", "false");
        SECURITY_PRIVILEGED: bool = ("security.privileged", "false");
        SECURITY_PROTECTION_DELETE: bool = ("security.protection.delete", "false");
        SECURITY_PROTECTION_SHIFT: bool = ("security.protection.shift", "false");
        SECURITY_PROTECTION_START: bool = ("security.protection.start", "false");
        SECURITY_SECUREBOOT: bool = ("security.secureboot", "true");
        SECURITY_SYSCALLS_INTERCEPT_MKNOD: bool = ("security.syscalls.intercept.mknod", "false");
        SECURITY_SYSCALLS_INTERCEPT_SETXATTR: bool = ("security.syscalls.intercept.setxattr", "false");
        SNAPSHOTS_SCHEDULE_STOPPED: bool = ("snapshots.schedule.stopped", "false");
        VOLATILE_CONTAINER_OCI: bool = ("volatile.container.oci", "false");
        VOLATILE_RESTORE_INCOMPLETE: bool = ("volatile.restore.incomplete", "false");
    }

    load_balancer {
        HEALTHCHECK: bool = ("healthcheck", "false");
        HEALTHCHECK_FAILURE_COUNT: u64 = ("healthcheck.failure_count", "3");
        HEALTHCHECK_INTERVAL: u64 = ("healthcheck.interval", "10");
        HEALTHCHECK_SUCCESS_COUNT: u64 = ("healthcheck.success_count", "3");
        HEALTHCHECK_TIMEOUT: u64 = ("healthcheck.timeout", "30");
    }

    member {
        SCHEDULER_INSTANCE: String = ("scheduler.instance", "all");
    }

    network {
        BRIDGE_MTU: u16 = ("bridge.mtu", "1500");
        DNS_MODE: String = ("dns.mode", "managed");
        FAN_OVERLAY_SUBNET: Ipv4Net = ("fan.overlay_subnet", "240.0.0.0/8");
        GVRP: bool = ("gvrp", "false");
        IPV4_DHCP: bool = ("ipv4.dhcp", "true");
        IPV4_FIREWALL: bool = ("ipv4.firewall", "true");
        IPV4_NAT: bool = ("ipv4.nat", "false");
        IPV4_ROUTES_ANYCAST: bool = ("ipv4.routes.anycast", "false");
        IPV4_ROUTING: bool = ("ipv4.routing", "true");
        IPV6_DHCP: bool = ("ipv6.dhcp", "true");
        IPV6_DHCP_STATEFUL: bool = ("ipv6.dhcp.stateful", "false");
        IPV6_FIREWALL: bool = ("ipv6.firewall", "true");
        IPV6_NAT: bool = ("ipv6.nat", "false");
        IPV6_ROUTES_ANYCAST: bool = ("ipv6.routes.anycast", "false");
        IPV6_ROUTING: bool = ("ipv6.routing", "true");
        TUNNEL_GROUP: IpAddr = ("tunnel.*.group", "239.0.0.1");
        TUNNEL_ID: u32 = ("tunnel.*.id", "1");
        TUNNEL_TTL: u8 = ("tunnel.*.ttl", "1");
        TUNNEL_CLUSTER_PORT: u16 = ("tunnel.cluster.port", "4789");
    }

    nic {
        DNS_SHARED: bool = ("dns.shared", "false");
        GVRP: bool = ("gvrp", "false");
        IPV4_HOST_ADDRESS: IpAddr = ("ipv4.host_address", "169.254.0.1");
        IPV6_HOST_ADDRESS: IpAddr = ("ipv6.host_address", "fe80::1");
        MODE: String = ("mode", "l3s");
        SECURITY_INTERNAL: bool = ("security.internal", "false");
        SECURITY_IPV4_FILTERING: bool = ("security.ipv4_filtering", "false");
        SECURITY_IPV6_FILTERING: bool = ("security.ipv6_filtering", "false");
        SECURITY_MAC_FILTERING: bool = ("security.mac_filtering", "false");
        SECURITY_PORT_ISOLATION: bool = ("security.port_isolation", "false");
    }

    notification {
        DELAY: u64 = ("delay", "30");
        INTERVAL: u64 = ("interval", "60");
        LABEL: String = ("label", "lxd");
        SEVERITY: String = ("severity", "moderate");
        TLS: String = ("tls", "starttls");
        FORMAT: String = ("format", "json");
    }

    placement {
        SCOPE: String = ("scope", "member");
        TOGETHER: bool = ("together", "false");
    }

    pool {
        BTRFS_MOUNT_OPTIONS: String = ("btrfs.mount_options", "user_subvol_rm_allowed");
        CEPH_OSD_PG_NUM: String = ("ceph.osd.pg_num", "32");
        CEPHFS_FSCACHE: bool = ("cephfs.fscache", "false");
        LVM_THINPOOL_NAME: String = ("lvm.thinpool_name", "LXDThinPool");
        RSYNC_BWLIMIT: Size = ("rsync.bwlimit", "0");
        RSYNC_COMPRESSION: bool = ("rsync.compression", "true");
        SOURCE_WIPE: bool = ("source.wipe", "false");
        VOLUME_BLOCK_MOUNT_OPTIONS: String = ("volume.block.mount_options", "discard");
        ZFS_EXPORT: bool = ("zfs.export", "true");
    }

    project {
        REPLICA_KEEP: Rules = ("replica.keep", "hourly=24,daily=14");
        LIMITS_ROUTES: u32 = ("limits.routes", "100");
    }

    proxy {
        BIND: String = ("bind", "host");
        GID: u32 = ("gid", "0");
        MODE: FileMode = ("mode", "0644");
        NAT: bool = ("nat", "false");
        PROXY_PROTOCOL: bool = ("proxy_protocol", "false");
        PUBLISH: bool = ("publish", "false");
        SECURITY_GID: u32 = ("security.gid", "0");
        SECURITY_UID: u32 = ("security.uid", "0");
        UID: u32 = ("uid", "0");
    }

    route {
        BACKEND_PROTOCOL: String = ("backend.protocol", "http");
        PATH_STRIP: bool = ("path.strip", "false");
        TLS: String = ("tls", "terminate");
        TLS_REDIRECT: bool = ("tls.redirect", "true");
    }

    server {
        BACKUPS_EXPECTED: bool = ("backups.expected", "true");
        CLUSTER_FAILOVER_TIME: u64 = ("cluster.failover_time", "14");
        CLUSTER_HEALING_THRESHOLD: u64 = ("cluster.healing_threshold", "0");
        CLUSTER_JOIN_TOKEN_EXPIRY: Expiry = ("cluster.join_token_expiry", "3H");
        CLUSTER_MAX_STANDBY: usize = ("cluster.max_standby", "2");
        CLUSTER_MAX_VOTERS: usize = ("cluster.max_voters", "3");
        CLUSTER_OFFLINE_THRESHOLD: u64 = ("cluster.offline_threshold", "20");
        CLUSTER_REPLICAS_BANDWIDTH: Size = ("cluster.replicas_bandwidth", "0");
        CORE_REMOTE_TOKEN_EXPIRY: Expiry = ("core.remote_token_expiry", "7d");
        IMAGES_AUTO_UPDATE_CACHED: bool = ("images.auto_update_cached", "true");
        IMAGES_AUTO_UPDATE_INTERVAL: i64 = ("images.auto_update_interval", "6");
        IMAGES_REMOTE_CACHE_EXPIRY: i64 = ("images.remote_cache_expiry", "10");
    }

    replicator {
        BANDWIDTH: Size = ("bandwidth", "0");
    }

    target {
        CHECK_PARTS: u32 = ("check.parts", "30");
        CHECK_SCHEDULE: Schedule = ("check.schedule", "@daily");
        DATABASE_KEEP: Rules = ("database.keep", "daily=14,monthly=12");
        DATABASE_SCHEDULE: Schedule = ("database.schedule", "@daily");
        LIMITS_DOWNLOAD: Size = ("limits.download", "0");
        LIMITS_JOBS: usize = ("limits.jobs", "2");
        LIMITS_UPLOAD: Size = ("limits.upload", "0");
        PRUNE_SCHEDULE: Schedule = ("prune.schedule", "@daily");
    }

    unix {
        GID: u32 = ("gid", "0");
        MODE: FileMode = ("mode", "0660");
        REQUIRED: bool = ("required", "true");
        UID: u32 = ("uid", "0");
    }

    usb {
        REQUIRED: bool = ("required", "false");
    }

    volume {
        SECURITY_UNMAPPED: bool = ("security.unmapped", "false");
    }

    zone {
        NETWORK_NAT: bool = ("network.nat", "true");
    }
}
