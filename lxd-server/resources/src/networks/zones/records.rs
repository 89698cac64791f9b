//! Custom records of DNS zones.

use super::find as find_zone;
use crate::model::edit::Edit;
use host::dns::{self, Entry};
use lxd_member::access::Caller;
use lxd_member::context::Context;
use lxd_member::db::Tx;
use lxd_member::db::tables::zones;
use lxd_member::error::{Error, Result};
use serde::Deserialize;
use shared_api::config::zone::validate_record;
use shared_api::config::{self, Map};
use shared_api::paths;
use shared_api::zones::{
    NetworkZoneRecord, NetworkZoneRecordEntry, NetworkZoneRecordPut, NetworkZoneRecordsPost,
};

/// A change of some fields of a record. Omitted fields are kept, and an empty value removes a key.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default)]
pub struct Patch {
    description: Option<String>,
    entries: Option<Vec<NetworkZoneRecordEntry>>,
    #[serde(deserialize_with = "config::lenient")]
    config: Map,
}

/// Returns the records of a zone, sorted by name.
pub async fn list(ctx: &Context, zone: &str) -> Result<Vec<NetworkZoneRecord>> {
    let read = ctx.db.read(|tx| {
        find_zone(tx, zone)?;
        zones::records(tx, zone)
    });
    read.await
}

/// Returns a record of a zone.
pub async fn get(ctx: &Context, zone: &str, name: &str) -> Result<NetworkZoneRecord> {
    ctx.db.read(|tx| find(tx, zone, name)).await
}

/// Creates a record in a zone.
pub async fn create(
    ctx: &Context,
    who: &Caller,
    zone: &str,
    request: NetworkZoneRecordsPost,
) -> Result<()> {
    let NetworkZoneRecordsPost { description, entries, config, name } = request;
    let new = &NetworkZoneRecordPut { description, entries, config };
    let write = ctx.db.write("create", |tx| {
        find_zone(tx, zone)?;
        if zones::record(tx, zone, &name)?.is_some() {
            return Err(Error::conflict("The network zone record already exists"));
        }
        zones::save_record(tx, zone, &checked(zone, &name, new.clone())?)
    });
    write.await?;

    let source = paths::network_zone_record(zone, &name);
    ctx.events.lifecycle("network-zone-record-created", source, who, None);
    Ok(())
}

/// Changes a record. `unchanged` fails if the client has seen another version.
pub async fn update(
    ctx: &Context,
    who: &Caller,
    zone: &str,
    name: &str,
    unchanged: impl Fn(&NetworkZoneRecord) -> Result<()> + Sync,
    edit: Edit<NetworkZoneRecordPut, Patch>,
) -> Result<()> {
    let write = ctx.db.write("change", |tx| {
        let former = find(tx, zone, name)?;
        unchanged(&former)?;
        let new = edit.apply(former.clone(), merge);
        zones::save_record(tx, zone, &checked(zone, &former.name, new)?)
    });
    write.await?;

    let source = paths::network_zone_record(zone, name);
    ctx.events.lifecycle("network-zone-record-updated", source, who, None);
    Ok(())
}

/// Deletes a record of a zone.
pub async fn delete(ctx: &Context, who: &Caller, zone: &str, name: &str) -> Result<()> {
    let write = ctx.db.write("delete", |tx| {
        find(tx, zone, name)?;
        zones::delete_record(tx, zone, name)
    });
    write.await?;

    let source = paths::network_zone_record(zone, name);
    ctx.events.lifecycle("network-zone-record-deleted", source, who, None);
    Ok(())
}

fn merge(mut present: NetworkZoneRecord, patch: Patch) -> NetworkZoneRecordPut {
    present.config.extend(patch.config);
    NetworkZoneRecordPut {
        description: patch.description.unwrap_or(present.description),
        entries: patch.entries.unwrap_or(present.entries),
        config: present.config,
    }
}

fn find(tx: &mut Tx<'_>, zone: &str, name: &str) -> Result<NetworkZoneRecord> {
    find_zone(tx, zone)?;
    let found = zones::record(tx, zone, name)?;
    found.ok_or_else(|| Error::not_found("Network zone record not found"))
}

/// Returns a record with valid content, without keys that have empty values.
fn checked(zone: &str, name: &str, content: NetworkZoneRecordPut) -> Result<NetworkZoneRecord> {
    let NetworkZoneRecordPut { description, entries, mut config } = content;
    validate_record(&config).map_err(Error::invalid)?;
    config.retain(|_, value| !value.is_empty());
    // Any valid entry checks the name.
    dns::check(zone, &Entry::new(name, "A", "192.0.2.1")).map_err(|reason| {
        Error::invalid(format_args!("Invalid name of a zone record {name:?}: {reason}"))
    })?;
    for (number, entry) in entries.iter().enumerate() {
        let NetworkZoneRecordEntry { kind, value, .. } = entry;
        let is_same = |other: &NetworkZoneRecordEntry| other.kind == *kind && other.value == *value;
        if entries[..number].iter().any(is_same) {
            return Err(Error::invalid(format_args!(
                "Duplicate record for type \"{kind}\" and value \"{value}\""
            )));
        }
        dns::check(zone, &Entry::new(name, kind, value))
            .map_err(|reason| Error::invalid(format_args!("Bad zone record entry: {reason}")))?;
    }
    Ok(NetworkZoneRecord { description, entries, config, name: name.to_owned() })
}
