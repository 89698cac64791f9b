//! The candidates of each kind, and the requests for names.

use std::ffi::OsStr;
use std::time::Duration;

use anyhow::Context as _;
use clap_complete::engine::{PathCompleter, ValueCompleter};
use serde_json::Value;
use shared_api::auth::EntityType;
use shared_api::volumes::CUSTOM;
use shared_api::{config, paths};
use tokio::time::timeout;

use super::kinds::{Kind, named};
use super::line::Line;
use super::{Candidates, described, keys, plain, prefixed, suffixed};
use crate::block_on;
use crate::client::Client;
use crate::commands::cluster::tokens as join_tokens;
use crate::commands::config::trust::tokens as client_tokens;
use crate::commands::file::location;
use crate::commands::image::catalog::{self, Catalog};
use crate::context::Context;

/// Timeout of requests that may read an image server or a repository of backups.
pub(super) const REPOSITORY_TIMEOUT: Duration = Duration::from_secs(5);

/// Timeout of other requests for names. After that, the shell offers no candidates.
const SERVER_TIMEOUT: Duration = Duration::from_secs(1);

/// The names on a remote that can continue a line.
pub(super) struct Names<'a> {
    pub(super) ctx: &'a Context,
    pub(super) line: &'a Line,
    /// Empty for the default remote.
    pub(super) remote: &'a str,
}

impl Names<'_> {
    /// Returns the candidates of a kind. The caller drops those that do not begin with `current`.
    pub(super) fn complete(&self, kind: Kind, current: &str) -> anyhow::Result<Candidates> {
        Ok(match kind {
            Kind::Free => Vec::new(),
            Kind::Words(words) => plain(words.iter().copied()),
            // A target such as `@gpu` is a cluster group.
            Kind::List { path: paths::CLUSTER_MEMBERS, .. } if current.starts_with('@') => {
                prefixed("@", self.complete(named(paths::CLUSTER_GROUPS), "")?)
            }
            Kind::List { path, field } => fields(&self.list(&self.fill(path)?)?, field),
            Kind::Items { path, list, field } => fields(&self.get(&self.fill(path)?)?[list], field),
            Kind::Alias => plain(self.ctx.settings()?.aliases().into_keys()),
            Kind::BackupCluster => plain(self.backups()?.into_iter().map(|backup| backup.cluster)),
            Kind::BackupFile => self.backup_files(current)?,
            Kind::BackupId => self.backup_ids()?,
            Kind::BackupInstance => self.backup_instances()?,
            Kind::BackupVolume => self.backup_volumes()?,
            Kind::ClientToken => self.client_tokens()?,
            Kind::Device => plain(entries(&self.devices()?).map(|(name, _)| name)),
            Kind::DeviceKey => keys::candidates(&self.device_keys(), ""),
            Kind::DeviceOverride => self.device_overrides(current)?,
            Kind::DevicePair => self.pairs(&self.device_keys(), current)?,
            Kind::DeviceType => plain(keys::device_types().map(|(name, _)| name)),
            Kind::Directory => PathCompleter::dir().complete(OsStr::new(current)),
            Kind::Driver => plain(config::pool::DRIVERS.iter().map(|driver| driver.name)),
            Kind::EntityType => plain(EntityType::ALL.map(EntityType::name)),
            Kind::File => local_files(current),
            Kind::Identity => self.identities()?,
            Kind::Image => self.images(current)?,
            Kind::ImageAlias => self.image_aliases()?,
            Kind::ImageProperty => self.image_properties()?,
            Kind::Instance => self.instances(current)?,
            Kind::InstanceFile => self.instance_files(current)?,
            Kind::InterfaceType => plain(keys::interface_types()),
            Kind::JoinToken => self.join_tokens()?,
            Kind::Key => self.config_keys("")?,
            Kind::MemberConfig => self.member_config()?,
            Kind::MemberPair => self.member_pairs(current)?,
            Kind::NetworkType => plain(config::network::TYPES.iter().map(|kind| kind.name)),
            Kind::Operation => self.operations()?,
            Kind::Pair => self.config_pairs(current)?,
            Kind::Path => self.files_of_earlier_instance(current)?,
            Kind::PeerNetwork => self.peer_networks(current)?,
            Kind::Permission => self.permission(current)?,
            Kind::PoolVolume => self.pool_volumes(current)?,
            Kind::Remote => plain(self.ctx.settings()?.remotes().into_keys()),
            Kind::RulePair => self.pairs(keys::RULE_FIELDS, current)?,
            Kind::Server => self.remotes(kind)?,
            Kind::Template => self.templates()?,
            Kind::Volume => self.volumes(self.argument("pool")?, current)?,
            Kind::VolumeSnapshot => self.volume_snapshots()?,
        })
    }

    /// Returns the remotes that have objects of a kind, with a colon. Only a destination needs the default remote.
    pub(super) fn remotes(&self, kind: Kind) -> anyhow::Result<Candidates> {
        let settings = self.ctx.settings()?;
        let remotes = settings.remotes().into_iter();
        let servers = remotes
            .filter(|(_, remote)| {
                remote.is_server() || matches!(kind, Kind::Image | Kind::ImageAlias)
            })
            .filter(|(name, _)| self.line.has_source() || name != settings.default_remote());
        Ok(plain(servers.map(|(name, _)| format!("{name}:"))))
    }

    /// Returns the volumes and snapshots of a pool, in the forms that have as many slashes as `current`.
    pub(super) fn volumes(&self, pool: &str, current: &str) -> anyhow::Result<Candidates> {
        let volumes = self.list(&paths::storage_volumes(pool))?;
        let mut names = Vec::new();
        for volume in items(&volumes) {
            let name = text(volume, "name");
            let kind = text(volume, "type");
            if kind == CUSTOM {
                names.push(name.to_owned());
            }
            names.push(format!("{kind}/{name}"));
        }

        names.retain(|name| name.matches('/').count() == current.matches('/').count());
        Ok(plain(names))
    }

    /// Returns an earlier argument by its value name.
    pub(super) fn argument(&self, name: &str) -> anyhow::Result<&str> {
        self.line.argument(name).with_context(|| format!("Missing {name}"))
    }

    /// Fills the parameters of a path with the first arguments of the line.
    pub(super) fn fill(&self, template: &str) -> anyhow::Result<String> {
        let mut arguments = self.line.arguments();
        let parts = template.split('/').map(|part| match part {
            "{type}" => Some(CUSTOM.to_owned()),
            _ if part.starts_with('{') => arguments.next().map(paths::escape),
            _ => Some(part.to_owned()),
        });
        let parts: Option<Vec<String>> = parts.collect();
        Ok(parts.context("Missing argument")?.join("/"))
    }

    /// Returns a client for one call of [`Self::wait`], whose runtime owns the connections.
    pub(super) fn client(&self) -> anyhow::Result<Client> {
        self.ctx.server(Some(&format!("{}:", self.remote)))
    }

    /// Runs a request until it ends or times out. The user's timeout replaces `default`.
    pub(super) fn wait<T>(
        &self,
        default: Duration,
        request: impl Future<Output = anyhow::Result<T>>,
    ) -> anyhow::Result<T> {
        let limit = self.ctx.environment.completion_timeout.unwrap_or(default);
        block_on(async { timeout(limit, request).await? }, || true)
    }

    pub(super) fn get(&self, path: &str) -> anyhow::Result<Value> {
        let client = self.client()?;
        self.wait(SERVER_TIMEOUT, client.get(&client.in_project(path, &[])))
    }

    pub(super) fn list(&self, path: &str) -> anyhow::Result<Value> {
        // The profiles of a copy are those of its project.
        let is_of_copy = path == paths::PROFILES && self.line.has_source();
        self.list_in(path, self.line.option("target-project").filter(|_| is_of_copy))
    }

    fn list_in(&self, path: &str, project: Option<&str>) -> anyhow::Result<Value> {
        let client = self.client()?;
        let url = client.in_other_project(path, project, &[("recursion", "1")]);
        self.wait(SERVER_TIMEOUT, client.get(&url))
    }

    fn instances(&self, current: &str) -> anyhow::Result<Candidates> {
        let Some((instance, _)) = current.split_once('/') else {
            return self.complete(named(paths::INSTANCES), current);
        };
        let snapshots = self.list(&paths::instance_snapshots(instance))?;
        Ok(prefixed(&format!("{instance}/"), fields(&snapshots, "name")))
    }

    fn instance_files(&self, current: &str) -> anyhow::Result<Candidates> {
        let Some(slash) = current.find('/') else {
            return Ok(suffixed(self.instances(current)?, "/"));
        };
        let (instance, path) = current.split_at(slash);
        Ok(prefixed(instance, self.files(instance, path)?))
    }

    fn files_of_earlier_instance(&self, current: &str) -> anyhow::Result<Candidates> {
        let earlier = self.argument("instance").or_else(|_| self.argument("instance/path"))?;
        self.files(earlier.split('/').next().unwrap_or_default(), current)
    }

    /// Returns the absolute paths in an instance that begin with `current`.
    fn files(&self, instance: &str, current: &str) -> anyhow::Result<Candidates> {
        let list = |path: &str| {
            let argument = format!("{}:{instance}/{path}", self.remote);
            self.wait(SERVER_TIMEOUT, location::list(self.ctx, &argument))
        };
        let (directory, _) = current.rsplit_once('/').unwrap_or_default();
        let all = list(directory)?.into_iter().map(|name| format!("{directory}/{name}"));
        let mut found = Vec::from_iter(all.filter(|path| path.starts_with(current)));
        found.sort_unstable();

        // A listing has no types, and the shell only needs the type of the file that it inserts.
        if let [only] = found.as_mut_slice()
            && list(only.as_str()).is_ok()
        {
            only.push('/');
        }
        Ok(plain(found))
    }

    fn templates(&self) -> anyhow::Result<Candidates> {
        let templates = self.get(&self.fill(paths::INSTANCE_METADATA_TEMPLATES)?)?;
        Ok(plain(items(&templates).filter_map(Value::as_str)))
    }

    fn pool_volumes(&self, current: &str) -> anyhow::Result<Candidates> {
        Ok(match current.split_once('/') {
            Some((pool, volume)) => prefixed(&format!("{pool}/"), self.volumes(pool, volume)?),
            None => suffixed(self.complete(named(paths::STORAGE_POOLS), current)?, "/"),
        })
    }

    fn volume_snapshots(&self) -> anyhow::Result<Candidates> {
        let start = format!("{}/", self.argument("volume")?);
        let all = self.volumes(self.argument("pool")?, &start)?;
        let names = all.iter().filter_map(|candidate| candidate.get_value().to_str());
        Ok(plain(names.filter_map(|name| name.strip_prefix(start.as_str()))))
    }

    fn peer_networks(&self, current: &str) -> anyhow::Result<Candidates> {
        if let Some((project, _)) = current.split_once('/') {
            let networks = self.list_in(paths::NETWORKS, Some(project))?;
            return Ok(prefixed(&format!("{project}/"), fields(&networks, "name")));
        }

        let mut found = self.complete(named(paths::NETWORKS), current)?;
        found.extend(suffixed(self.complete(named(paths::PROJECTS), current)?, "/"));
        Ok(found)
    }

    /// Returns the aliases that begin with `current`, or else the fingerprints.
    fn images(&self, current: &str) -> anyhow::Result<Candidates> {
        let images = self.wait(REPOSITORY_TIMEOUT, self.catalog()?.images())?;
        let aliases = images.iter().flat_map(|image| &image.aliases);
        let names = aliases.map(|alias| alias.name.as_str());
        let found = plain(names.filter(|name| name.starts_with(current)));
        if found.is_empty() {
            return Ok(plain(images.iter().map(|image| image.fingerprint.as_str())));
        }
        Ok(found)
    }

    fn image_aliases(&self) -> anyhow::Result<Candidates> {
        let aliases = self.wait(REPOSITORY_TIMEOUT, self.catalog()?.aliases())?;
        Ok(plain(aliases.into_iter().map(|alias| alias.name)))
    }

    fn image_properties(&self) -> anyhow::Result<Candidates> {
        let remote = self.line.first_remote().unwrap_or_default();
        let argument = format!("{remote}:{}", self.argument("image")?);
        let image = self.wait(REPOSITORY_TIMEOUT, catalog::find(self.ctx, &argument, None))?;
        Ok(plain(image.properties.into_keys()))
    }

    fn catalog(&self) -> anyhow::Result<Catalog> {
        Catalog::open(self.ctx, &self.ctx.resource(&format!("{}:", self.remote))?.remote)
    }

    fn operations(&self) -> anyhow::Result<Candidates> {
        let by_status = self.list(paths::OPERATIONS)?;
        Ok(entries(&by_status).flat_map(|(_, operations)| fields(operations, "id")).collect())
    }

    fn join_tokens(&self) -> anyhow::Result<Candidates> {
        let pending = self.wait(SERVER_TIMEOUT, join_tokens::pending(self.ctx, &self.client()?))?;
        Ok(plain(pending.into_iter().map(|pending| pending.token.server_name)))
    }

    fn client_tokens(&self) -> anyhow::Result<Candidates> {
        let pending = self.wait(SERVER_TIMEOUT, client_tokens::pending(&self.client()?))?;
        Ok(plain(pending.into_iter().map(|pending| pending.token.client_name)))
    }
}

pub(super) fn items(list: &Value) -> impl Iterator<Item = &Value> {
    list.as_array().into_iter().flatten()
}

pub(super) fn entries(object: &Value) -> impl Iterator<Item = (&String, &Value)> {
    object.as_object().into_iter().flatten()
}

pub(super) fn text<'a>(object: &'a Value, field: &str) -> &'a str {
    object[field].as_str().unwrap_or_default()
}

/// Returns a field of each object in a list, with the description of the object.
fn fields(list: &Value, field: &str) -> Candidates {
    let objects = items(list).filter(|object| !text(object, field).is_empty());
    objects.map(|object| described(text(object, field), text(object, "description"))).collect()
}

/// Returns the files of this machine, including devices, and the directories that lead to them.
fn local_files(current: &str) -> Candidates {
    PathCompleter::any().filter(|path| !path.is_dir()).complete(OsStr::new(current))
}
