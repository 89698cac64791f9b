//! Tests of whole clusters in this process. The daemons have real databases, connections and `dir` pools, but their
//! containers are [fake](fake::Fake), so the tests need no root.

#![cfg(test)]

mod all_instances;
mod api;
mod attached_copies;
mod attached_exports;
mod attached_snapshots;
mod auth;
mod backups;
mod changed_points;
mod client;
mod clients;
mod clones;
mod configuration;
mod console_logs;
mod delete_protection;
mod dependencies;
mod doctor;
mod empty_instances;
mod entitlements;
mod evacuation;
mod extreme_values;
mod failed_moves;
mod failover;
mod failover_time;
pub(crate) mod fake;
mod fan;
mod grants;
mod history;
mod identities;
mod image_servers;
mod images;
mod imports;
mod incidents;
mod ingresses;
mod instance_acls;
mod instances;
mod interface_names;
mod isos;
mod jobs;
mod keys;
mod last_copies;
mod lifecycle;
mod links;
mod lists;
mod live_moves;
mod loopback_ports;
mod lost_quorum;
mod machine_exports;
mod machine_hardware;
mod machine_images;
mod machine_imports;
mod machine_sizes;
mod machine_snapshots;
mod machines;
mod many_instances;
mod member;
mod mirror_rounds;
mod mirrors;
mod moves;
mod moves_between_projects;
mod moves_with_volumes;
mod network_rows;
mod network_traffic;
mod notifications;
mod offline_owners;
mod options;
mod outages;
mod pauses;
mod placement;
mod placement_groups;
mod policies;
mod pool_disks;
mod pool_space;
mod profiles;
mod project_deletion;
mod project_networks;
mod protection_preview;
mod protection_status;
pub(crate) mod provider;
mod providers;
mod proxmox;
mod readiness;
mod rebuilds;
mod remedies;
mod replicas;
mod request_fields;
mod restrictions;
mod returning_hosts;
mod scheduled_starts;
mod secrets;
mod shutdowns;
mod snapshots;
mod stack_volumes;
mod stored_values;
mod streams;
mod substitutes;
mod tenant_backups;
mod tenant_defaults;
mod tenant_limits;
mod tenant_networks;
mod usage;
mod volumes;
mod withdrawals;

pub(crate) use member::loopback;

use client::{Client, Outcome, rejected};
use fake::Fault;
use member::{Member, cluster, wait_until_eq};
use serde_json::{Value, json};

/// The custom volumes of the two pools.
const LOCAL: &str = "/1.0/storage-pools/local/volumes/custom";
const OTHER: &str = "/1.0/storage-pools/other/volumes/custom";

/// Returns the part of a request that sets one key.
fn config(key: &str, value: &str) -> Value {
    json!({"config": {key: value}})
}

/// Returns the part of a request that attaches a custom volume of the pool `local`.
fn disk(volume: &str) -> Value {
    json!({"devices": {"data": {"type": "disk", "pool": "local", "source": volume, "path": "/data"}}})
}

/// Returns the request for a group. A permission is `TYPE URL ENTITLEMENT`.
pub(crate) fn group(name: &str, permissions: &[&str]) -> Value {
    let permission = |text: &&str| {
        let words = Vec::from_iter(text.split(' '));
        json!({"entity_type": words[0], "url": words[1], "entitlement": words[2]})
    };
    json!({"name": name, "permissions": Vec::from_iter(permissions.iter().map(permission))})
}
