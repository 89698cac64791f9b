//! A permission on the command line.

use std::fmt;

use anyhow::{bail, ensure};
use serde_json::Value;
use shared_api::auth::{Entitlement, EntityType, InvalidPermission, Object, Permission};
use shared_api::volumes::CUSTOM;

use crate::client::Client;
use crate::error::ErrorWithHint;
use crate::pairs;

pub(super) const HELP: &str = "\
Keys:
  project   Project of the entity, instead of the current one
  pool      Storage pool of a volume
  location  Member of a volume, if several members have one with its name

Examples of the arguments:
  auditors server viewer
  shop-team project shop operator
  support instance web user project=shop
  backups storage_volume data can_manage_backups pool=local";

#[derive(clap::Args)]
pub(super) struct Selection {
    /// Name of the group
    #[arg(value_name = "[remote:]group")]
    pub(super) group: String,
    /// Type of the entity, such as server, project or instance
    #[arg(value_name = "entity-type")]
    kind: String,
    /// Name of the entity (except for the server), the entitlement, and key=value pairs
    #[arg(value_name = "permission", required = true)]
    words: Vec<String>,
}

/// A valid entitlement on an object.
pub(super) struct Selected {
    object: Object,
    entitlement: &'static Entitlement,
}

impl Selection {
    pub(super) async fn resolve(&self, client: &Client) -> anyhow::Result<Selected> {
        let kinds = EntityType::ALL.map(EntityType::name);
        let kind = self.kind.parse().map_err(|error| with_choices(&error, kinds))?;
        let (name, entitlement, keys) = match (kind, &self.words[..]) {
            (EntityType::Server, [entitlement]) => ("", entitlement, &[][..]),
            (EntityType::Server, _) => bail!("Only an entitlement may follow \"server\""),
            (_, [name, entitlement, keys @ ..]) => (name.as_str(), entitlement, keys),
            _ => bail!("A name and an entitlement must follow \"{kind}\""),
        };

        let names = Entitlement::of(kind).map(|known| known.name.as_str());
        let entitlement =
            Entitlement::find(kind, entitlement).map_err(|error| with_choices(&error, names))?;

        let mut object = Object::new(kind, client.project(), name);
        locate(&mut object, keys)?;
        if let Some(name) = full_name(client, &object).await {
            object.name = name;
        }
        Ok(Selected { object, entitlement })
    }
}

impl Selected {
    pub(super) fn permission(&self) -> Permission {
        Permission {
            entity_type: self.object.kind.to_string(),
            url: self.object.url(),
            entitlement: self.entitlement.name.clone(),
        }
    }

    /// Returns whether this is a permission of a group. Either of them may omit the member of a volume.
    pub(super) fn matches(&self, permission: &Permission) -> bool {
        let is_same = |other: Object| other.contains(&self.object) || self.object.contains(&other);
        permission.entitlement == self.entitlement.name
            && Object::parse(self.object.kind, &permission.url).is_ok_and(is_same)
    }
}

impl fmt::Display for Selected {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "entitlement {:?} on {}", self.entitlement.name, self.object.url())
    }
}

/// Applies the `key=value` arguments.
fn locate(object: &mut Object, arguments: &[String]) -> anyhow::Result<()> {
    let kind = object.kind;
    let is_volume = kind == EntityType::StorageVolume;

    for (key, value) in pairs::parse(arguments, |word| format!("Invalid key=value pair: {word}"))? {
        ensure!(!value.is_empty(), "The key {key:?} needs a value");
        match key.as_str() {
            "project" if kind.is_in_project() => object.project = value,
            "pool" if is_volume => object.pool = value,
            "location" if is_volume => object.location = value,
            "type" if is_volume => ensure!(value == CUSTOM, "Only custom volumes have permissions"),
            _ => bail!("The key {key:?} does not apply to entities of type \"{kind}\""),
        }
    }

    ensure!(!is_volume || !object.pool.is_empty(), "A storage volume needs pool=POOL");
    Ok(())
}

/// Returns the identifier or full fingerprint by which groups list an object, if the caller can view the object.
async fn full_name(client: &Client, object: &Object) -> Option<String> {
    let fields: &[&str] = match object.kind {
        EntityType::Identity => &["authentication_method", "id"],
        EntityType::Certificate | EntityType::Image => &["fingerprint"],
        _ => return None,
    };

    let found: Value = client.get(&object.url()).await.ok()?;
    let parts: Option<Vec<&str>> = fields.iter().map(|field| found[field].as_str()).collect();
    Some(parts?.join("/"))
}

fn with_choices(
    error: &InvalidPermission,
    choices: impl IntoIterator<Item = &'static str>,
) -> ErrorWithHint {
    let hint = format!("Use one of {}.", Vec::from_iter(choices).join(", "));
    ErrorWithHint { text: error.to_string(), hint }
}
