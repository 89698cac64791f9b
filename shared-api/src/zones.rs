//! DNS zones of networks: `/1.0/network-zones…`.

use serde::{Deserialize, Serialize};

use crate::config::{self, Map};
use crate::null;

/// A DNS zone with the names of instances, networks and custom records.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
#[cfg_attr(test, derive(ts_rs::TS))]
pub struct NetworkZone {
    pub description: String,
    #[serde(deserialize_with = "config::lenient")]
    pub config: Map,
    pub name: String,
    /// URLs of the networks that use it.
    #[serde(deserialize_with = "null::as_default")]
    pub used_by: Vec<String>,
    /// Only set in lists of all projects.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub project: String,
}

/// A request to create a zone.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct NetworkZonesPost {
    pub description: String,
    #[serde(deserialize_with = "config::lenient")]
    pub config: Map,
    pub name: String,
}

/// The writable part of a [`NetworkZone`].
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct NetworkZonePut {
    pub description: String,
    #[serde(deserialize_with = "config::lenient")]
    pub config: Map,
}

impl From<NetworkZone> for NetworkZonePut {
    fn from(zone: NetworkZone) -> Self {
        let NetworkZone { description, config, .. } = zone;
        Self { description, config }
    }
}

/// A name in a zone with custom entries.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
#[cfg_attr(test, derive(ts_rs::TS))]
pub struct NetworkZoneRecord {
    pub description: String,
    #[serde(deserialize_with = "null::as_default")]
    pub entries: Vec<NetworkZoneRecordEntry>,
    #[serde(deserialize_with = "config::lenient")]
    pub config: Map,
    /// The name relative to the zone, or `@` for the zone.
    pub name: String,
}

/// An entry of a record, in the syntax of zone files.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
#[cfg_attr(test, derive(ts_rs::TS))]
pub struct NetworkZoneRecordEntry {
    /// Such as `A` or `TXT`.
    #[serde(rename = "type")]
    pub kind: String,
    /// Time to live in seconds, or 0 for the default.
    #[serde(default, skip_serializing_if = "is_zero")]
    pub ttl: u32,
    pub value: String,
}

/// A request to create a record.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct NetworkZoneRecordsPost {
    pub description: String,
    #[serde(deserialize_with = "null::as_default")]
    pub entries: Vec<NetworkZoneRecordEntry>,
    #[serde(deserialize_with = "config::lenient")]
    pub config: Map,
    pub name: String,
}

/// The writable part of a [`NetworkZoneRecord`].
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct NetworkZoneRecordPut {
    pub description: String,
    #[serde(deserialize_with = "null::as_default")]
    pub entries: Vec<NetworkZoneRecordEntry>,
    #[serde(deserialize_with = "config::lenient")]
    pub config: Map,
}

impl From<NetworkZoneRecord> for NetworkZoneRecordPut {
    fn from(record: NetworkZoneRecord) -> Self {
        let NetworkZoneRecord { description, entries, config, .. } = record;
        Self { description, entries, config }
    }
}

fn is_zero(ttl: &u32) -> bool {
    *ttl == 0
}
