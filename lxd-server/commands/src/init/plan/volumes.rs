//! Plans the creation and the changes of custom volumes, and the keys of the server that name them.

use super::{CONFIG, ExistingObject, NewObject, Step, create, merged, merged_description, update};
use crate::{Request, Versioned};
use lxd_member::error::{Error, Result};
use reqwest::Method;
use serde_json::{Value, json};
use shared_api::config::{self, Values};
use shared_api::init::{self, Preseed};
use shared_api::name::VolumeName;
use shared_api::server::Server;
use shared_api::volumes::{CUSTOM, Volume, VolumePut, VolumesPost};
use shared_api::{paths, projects};

/// Returns whether a key of the server names a volume, which has to exist first.
pub(super) fn names_volume(key: &str) -> bool {
    key.starts_with("storage.")
}

/// Returns the URL of a volume on this server. `member` is its name in a cluster.
pub(in crate::init) fn volume_url(volume: &init::Volume, member: &str) -> String {
    located(&paths::storage_volume(&volume.pool, CUSTOM, &volume.name), volume, member)
}

/// Returns the step that creates or changes a volume on this server. `member` is its name in a cluster.
///
/// # Errors
/// The volume has no pool, or an invalid type, name or key.
pub(in crate::init) fn volume(
    volume: &init::Volume,
    current: Option<&Versioned<Volume>>,
    member: &str,
) -> Result<Option<Step>> {
    let init::Volume { config, description, name, content_type, pool, .. } = volume.clone();
    let label = format!("storage volume \"{name}\" in pool \"{pool}\"");
    check(volume).map_err(|error| error.prefix(format_args!("Invalid {label}")))?;
    let object = format!("storage_volumes/{pool}/{name}");
    let url = volume_url(volume, member);
    let Some(current) = current else {
        let collection = format!("{}/{CUSTOM}", paths::storage_volumes(&pool));
        let collection = &located(&collection, volume, member);
        let kind = CUSTOM.to_owned();
        let body =
            VolumesPost { config, description, name, kind, content_type, ..VolumesPost::default() };
        let new = NewObject { action: format!("create {label}"), object, collection, url };
        return Ok(Some(create(new, &body)));
    };
    let old = VolumePut::from(current.metadata.clone());
    let new = VolumePut {
        config: merged(&old.config, &config),
        description: merged_description(&description, &old.description),
        ..VolumePut::default()
    };
    let existing = ExistingObject { action: format!("update {label}"), object, url, current };
    Ok((new != old).then(|| update(existing, &old, &new)))
}

/// Returns the step that sets the keys of the server that name volumes.
pub(in crate::init) fn daemon_storage(preseed: &Preseed, server: &Server) -> Option<Step> {
    let mut old = Values::new();
    let mut new = Values::new();
    for (key, value) in preseed.config.iter().filter(|(key, _)| names_volume(key)) {
        let current = server.config.as_ref().and_then(|config| config.get(key));
        let current = current.and_then(Value::as_str).unwrap_or_default();
        if current != value {
            old.insert(key.clone(), current.into());
            new.insert(key.clone(), value.as_str().into());
        }
    }
    let patch =
        |config: &Values| Request::new(Method::PATCH, paths::API, json!({"config": config}));
    (!new.is_empty()).then(|| Step {
        action: "update server configuration".to_owned(),
        object: CONFIG.to_owned(),
        request: patch(&new),
        undo: patch(&old),
    })
}

fn check(volume: &init::Volume) -> Result<()> {
    if volume.pool.is_empty() {
        return Err(Error::invalid("No pool provided"));
    }
    if !["", CUSTOM].contains(&volume.kind.as_str()) {
        return Err(Error::invalid("Only volumes of type \"custom\" can be created"));
    }
    volume.name.parse::<VolumeName>().map_err(Error::invalid)?;
    config::volume::validate(&volume.name, &volume.config).map_err(Error::invalid)
}

/// Adds the project of a volume and the member to a path.
fn located(path: &str, volume: &init::Volume, member: &str) -> String {
    let project = if volume.project.is_empty() { projects::DEFAULT } else { &volume.project };
    let target = (!member.is_empty()).then_some(("target", member));
    paths::with_query(path, &Vec::from_iter([("project", project)].into_iter().chain(target)))
}
