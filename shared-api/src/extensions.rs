//! API extensions: names by which clients recognise features of the server.

/// The extension for join tokens with their own expiry, failure domain, groups and member-specific
/// keys. LXD does not have it.
pub const JOIN_TOKEN_OPTIONS: &str = "clustering_join_token_options";
/// The extension for requests with an `Idempotency-Key`, which take effect once even if they are
/// sent to several members. LXD does not have it.
pub const IDEMPOTENCY_KEY: &str = "idempotency_key";

/// The extension for restricted projects that are separated from each other and from the hosts. LXD does not have it.
pub const PROJECT_BOUNDARY: &str = "projects_boundary";

/// The extension for containers from OCI images. Incus has it, and LXD does not.
pub const OCI: &str = "instance_oci";

/// The extension for the parameters `follow` and `tail` of the console log. LXD does not have it.
pub const LOG_STREAM: &str = "console_log_stream";

/// The extension for backups of the cluster database. LXD does not have it.
pub const CLUSTER_BACKUP: &str = "cluster_backup";

/// The extension for the rotation of the members' authority. LXD does not have it.
pub const KEY_ROTATION: &str = "cluster_key_rotation";

/// The present version of the protocol of copies between clusters. Clients pass an export to servers without it.
pub const COPY_BETWEEN_CLUSTERS: &str = "copy_between_clusters_2";

/// The extension for streamed exports, and for imports with overrides. LXD does not have it.
pub const BACKUP_STREAMS: &str = "backup_streams";

/// The extension for virtual machines that are created from the upload of a disk. LXD does not have it.
pub const DISK_IMPORT: &str = "instance_disk_import";

/// The extension for imports of OVA and VMA files, of compressed disks, and of disks as custom volumes.
pub const MACHINE_IMPORT: &str = "instance_machine_import";

/// The keys `replicas.*`, `protect.policy` and `snapshots.keep`, and the paths below `/1.0/protection`.
pub const PROTECTION: &str = "instance_protection";

/// The paths below `/1.0/backup-targets`, protection policies, and their keys.
pub const BACKUP_TARGETS: &str = "backup_targets";

/// The paths below `/1.0/notification-targets`.
pub const NOTIFICATIONS: &str = "notification_targets";

/// The extension for keys, devices and profiles in the move of an instance, of LXD 5.21.
pub const MOVE_CONFIG: &str = "instance_move_config";

/// `?force=1` deletes a running instance.
pub const FORCE_DELETE: &str = "instance_force_delete";

/// The extension for tokens in a field other than the password, of LXD 5.21.
pub const TRUST_TOKEN: &str = "explicit_trust_token";

/// The extension for snapshots that include attached volumes, of LXD 6.6.
pub const MULTI_VOLUME: &str = "instance_snapshots_multi_volume";

/// The extension of placement groups with the key `together`. LXD does not have it.
pub const GROUPS: &str = "placement_groups_together";

/// The field `source.disk_volumes_mode` of a copy. LXD does not have it.
pub const COPY_VOLUMES: &str = "instance_copy_disk_volumes";

/// Exports that contain attached volumes, and refreshes that include them. LXD has neither.
pub const EXPORT_VOLUMES: &str = "instance_export_disk_volumes";

/// Applications have `oci.idle`, commands with an `account`, and logs with times and runs. Tags can be resolved.
pub const APPLICATION_COMMANDS: &str = "application_commands";

/// Ingresses with their routes and certificates.
pub const INGRESS: &str = "ingress";

/// Rebuilds can be checked while their instances still run.
pub const REBUILD_CHECK: &str = "instance_rebuild_check";

/// Invitations, passwords and one-time codes. LXD does not have them.
pub const PASSWORDS: &str = "auth_passwords";

/// The extension for placement groups, of LXD 6.6.
pub const PLACEMENT_GROUPS: &str = "instance_placement_groups";

/// The plan at `/1.0/cluster/rebalance`, and the key `scope` of placement groups. LXD has neither.
pub const REBALANCE_PLAN: &str = "clustering_rebalance_plan";

/// The extension for replicators, of LXD 6.8.
pub const REPLICATORS: &str = "replicators";

/// The supported extensions in LXD's order. Those for the health and state of load balancers are from Incus.
pub const ALL: &[&str] = &[
    "container_host_shutdown_timeout",
    "container_stop_priority",
    "container_last_used_at",
    "etag",
    "patch",
    "usb_devices",
    "https_allowed_credentials",
    "image_compression_algorithm",
    "directory_manipulation",
    "container_cpu_time",
    "storage_lvm_mount_options",
    "network",
    "profile_usedby",
    "container_push",
    "container_exec_recording",
    "certificate_update",
    "container_exec_signal_handling",
    "gpu_devices",
    "container_image_properties",
    "migration_progress",
    "id_map",
    "network_firewall_filtering",
    "network_routes",
    "storage",
    "file_delete",
    "file_append",
    "network_dhcp_expiry",
    "network_vlan",
    "image_create_aliases",
    "container_stateless_copy",
    "container_only_migration",
    "unix_device_rename",
    "storage_rsync_bwlimit",
    "network_vxlan_interface",
    "storage_btrfs_mount_options",
    "entity_description",
    "image_force_refresh",
    "id_map_base",
    "file_symlinks",
    "container_push_target",
    "network_vlan_physical",
    "container_edit_metadata",
    "storage_driver_ceph",
    "storage_ceph_user_name",
    "storage_volatile_initial_source",
    "resources",
    "kernel_limits",
    "storage_api_volume_rename",
    "console",
    "restrict_devlxd",
    "devlxd_events",
    "proxy",
    "network_dhcp_gateway",
    "file_get_symlink",
    "network_leases",
    "unix_device_hotplug",
    "storage_api_local_volume_handling",
    "operation_description",
    "clustering",
    "event_lifecycle",
    "storage_api_remote_volume_handling",
    "container_mount_propagation",
    "container_backup",
    "devlxd_images",
    "container_local_cross_pool_handling",
    "proxy_unix",
    "proxy_udp",
    "clustering_join",
    "proxy_tcp_udp_multi_port_handling",
    "network_state",
    "proxy_unix_dac_properties",
    "container_protection_delete",
    "unix_priv_drop",
    "proxy_haproxy_protocol",
    "network_hwaddr",
    "proxy_nat",
    "network_nat_order",
    "container_full",
    "backup_compression",
    "storage_api_volume_snapshots",
    "storage_unmapped",
    "projects",
    "network_vxlan_ttl",
    "container_incremental_copy",
    "usb_optional_vendorid",
    "snapshot_scheduling",
    "snapshot_schedule_aliases",
    "container_copy_project",
    "clustering_server_address",
    "clustering_image_replication",
    "container_protection_shift",
    "snapshot_expiry",
    "container_backup_override_pool",
    "snapshot_expiry_creation",
    "network_leases_location",
    "resources_cpu_socket",
    "resources_gpu",
    "resources_numa",
    "kernel_features",
    "event_location",
    "storage_api_remote_volume_snapshots",
    "network_nat_address",
    "container_nic_routes",
    "cluster_internal_copy",
    "lxc_features",
    "container_nic_ipvlan",
    "storage_cephfs",
    "container_nic_ipfilter",
    "resources_v2",
    "container_exec_user_group_cwd",
    "container_syscall_intercept",
    "container_disk_shift",
    "daemon_storage",
    "instances",
    "image_types",
    "resources_disk_sata",
    "clustering_roles",
    "images_expiry",
    "backup_compression_algorithm",
    "ceph_data_pool_name",
    "container_raw_mount",
    "container_nic_routed",
    "virtual-machines",
    "image_profiles",
    "clustering_architecture",
    "vm_boot_priority",
    "api_filtering",
    "instance_nic_network",
    "clustering_sizing",
    "firewall_driver",
    "projects_limits",
    "limits_hugepages",
    "container_nic_routed_gateway",
    "projects_restrictions",
    "custom_volume_snapshot_expiry",
    "volume_snapshot_scheduling",
    "clustering_edit_roles",
    "container_nic_routed_host_address",
    "container_nic_ipvlan_gateway",
    "resources_usb_pci",
    "resources_cpu_threads_numa",
    "resources_cpu_core_die",
    "api_os",
    "container_nic_routed_host_table",
    "container_nic_ipvlan_host_table",
    "container_nic_ipvlan_mode",
    "resources_system",
    "network_dns_search",
    "container_nic_routed_limits",
    "instance_nic_bridged_vlan",
    "custom_block_volumes",
    "clustering_failure_domains",
    "console_vga_type",
    "projects_limits_disk",
    "network_type_macvlan",
    "network_type_ovn",
    "projects_networks",
    "projects_networks_restricted_uplinks",
    "network_type_physical",
    "network_ovn_external_subnets",
    "network_ovn_nat",
    "network_ovn_external_routes_remove",
    "tpm_device_type",
    "network_physical_ovn_ingress_mode",
    "network_ovn_dhcp",
    "network_physical_routes_anycast",
    "projects_limits_instances",
    "custom_volume_backup",
    "backup_override_name",
    "storage_rsync_compression",
    "instance_nic_bridged_port_isolation",
    "instance_bulk_state_change",
    "network_gvrp",
    "instance_pool_move",
    "storage_volume_state",
    "network_acl",
    "storage_ceph_features",
    "certificate_project",
    "network_ovn_acl",
    "projects_compression",
    "projects_images_remote_cache_expiry",
    "projects_images_auto_update",
    "projects_restricted_cluster_target",
    "images_default_architecture",
    "network_ovn_acl_defaults",
    "project_usage",
    "network_bridge_acl",
    "warnings",
    "projects_restricted_backups_and_snapshots",
    "clustering_join_token",
    "clustering_description",
    "server_trusted_proxy",
    "clustering_update_cert",
    "storage_api_project",
    "server_supported_storage_drivers",
    "event_lifecycle_requestor_address",
    "clustering_evacuation",
    "network_ovn_nat_address",
    "network_forward",
    "custom_volume_refresh",
    "metrics",
    "image_source_project",
    "clustering_config",
    "network_peer",
    "linux_sysctl",
    "network_dns",
    "certificate_self_renewal",
    "instance_project_move",
    "storage_volume_project_move",
    "cloud_init",
    "network_dns_nat",
    "database_leader",
    "instance_all_projects",
    "clustering_groups",
    "instance_get_full",
    "event_project",
    "instance_allow_inconsistent_copy",
    "network_state_ovn",
    "storage_volume_api_filtering",
    "image_restrictions",
    "storage_zfs_export",
    "network_dns_records",
    "network_acl_log",
    "metrics_cpu_seconds",
    "instance_snapshot_never",
    "certificate_token",
    "event_hub",
    "projects_restricted_intercept",
    "metrics_authentication",
    "cluster_migration_inconsistent_copy",
    "cluster_ovn_chassis",
    "storage_volume_state_total",
    "instance_file_head",
    "image_copy_profile",
    "clustering_evacuation_mode",
    "storage_cephfs_fscache",
    "storage_volumes_all_projects",
    "projects_networks_restricted_access",
    "acme",
    "cluster_join_token_expiry",
    "remote_token_expiry",
    "cpu_hotplug",
    "network_load_balancer",
    "cluster_member_state",
    "storage_pool_source_wipe",
    "disk_io_cache",
    "oidc",
    "auth_user",
    "security_csm",
    "instances_rebuild",
    "custom_volume_iso",
    "network_allocations",
    "operations_get_query_all_projects",
    "metadata_configuration",
    "operation_wait",
    "cluster_internal_custom_volume_copy",
    "disk_io_bus",
    "ovn_ssl_config",
    MOVE_CONFIG,
    "server_instance_type_info",
    "oidc_groups_claim",
    "import_instance_devices",
    "access_management",
    "vm_disk_io_limits",
    "storage_volumes_all",
    "instances_files_modify_permissions",
    "image_restriction_nesting",
    "device_usb_serial",
    "network_allocate_external_ips",
    "explicit_trust_token",
    "instance_create_start",
    "instance_protection_start",
    "disk_io_bus_virtio_blk",
    "projects_limits_disk_pool",
    "metadata_configuration_entity_types",
    "access_management_tls",
    "images_all_projects",
    "metadata_configuration_scope",
    "network_get_target",
    "network_zones_all_projects",
    "entities_with_entitlements",
    "profiles_all_projects",
    "cloud_init_ssh_keys",
    "oidc_scopes",
    "project_default_network_and_storage",
    "client_cert_presence",
    "network_acls_all_projects",
    "networks_all_projects",
    "clustering_restore_skip_mode",
    "oidc_client_secret",
    "device_patch_removal",
    "auth_bearer_devlxd",
    "ovn_dhcp_ranges",
    "operation_requestor",
    "projects_force_delete",
    "auth_oidc_sessions",
    MULTI_VOLUME,
    PLACEMENT_GROUPS,
    FORCE_DELETE,
    "instance_boot_mode",
    "auth_bearer",
    "cluster_links",
    REPLICATORS,
    "oidc_device_client_id",
    "project_replica_mode",
    "cluster_links_used_by",
    "clustering_evacuation_force",
    "access_management_expiry",
    "network_load_balancer_health_check",
    "network_load_balancer_state",
    "instance_auto_restart",
    OCI,
    "instance_dependencies",
    "network_dns_aliases",
    LOG_STREAM,
    IDEMPOTENCY_KEY,
    JOIN_TOKEN_OPTIONS,
    "clustering_evacuation_plan",
    "clustering_reboot",
    REBALANCE_PLAN,
    "cluster_upgrade_status",
    "cluster_role_reasons",
    "cluster_history",
    CLUSTER_BACKUP,
    KEY_ROTATION,
    "clustering_witness",
    "copy_between_clusters",
    BACKUP_STREAMS,
    PROTECTION,
    BACKUP_TARGETS,
    "network_tunnel_encryption",
    "backup_identities",
    "backup_checks",
    "failover_time",
    "network_floating_addresses",
    "disk_source_shared",
    COPY_VOLUMES,
    NOTIFICATIONS,
    "domain_certificate",
    "web_console",
    DISK_IMPORT,
    MACHINE_IMPORT,
    "image_catalog",
    "protection_preview",
    GROUPS,
    "cluster_selftest",
    "container_disk_tmpfs",
    "disk_volume_subpath",
    "instance_healthcheck",
    "instance_oci_entrypoint",
    "oci_network_config",
    PASSWORDS,
    PROJECT_BOUNDARY,
    EXPORT_VOLUMES,
    "instance_restore_dry_run",
    REBUILD_CHECK,
    COPY_BETWEEN_CLUSTERS,
    APPLICATION_COMMANDS,
    INGRESS,
];
