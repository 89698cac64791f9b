//! The guest API: programs in an instance learn its configuration and devices through `/dev/lxd/sock`.

use super::identities::cloud_init_id;
use base::id::InstanceId;
use base::{clock, limits};
use host::instance;
use lxd_member::context::Context;
use lxd_member::error::{Error, Result};
use lxd_member::events::Filter;
use lxd_resources::events::{self, Listener};
use lxd_resources::images;
use lxd_resources::model::expand::{self, Expanded};
use parking_lot::Mutex;
use serde_json::{Value, json};
use shared_api::config::device::get;
use shared_api::config::{Devices, Effective, Map, setting};
use shared_api::events::Kind;
use shared_api::images::Image;
use shared_api::instances::InstanceKind;
use std::collections::{BTreeSet, HashMap, VecDeque};
use std::os::fd::AsFd;
use std::sync::Arc;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

/// The connections of each instance to the guest API.
#[derive(Clone, Default)]
pub struct Guests(Arc<Mutex<HashMap<Option<InstanceId>, Arc<Semaphore>>>>);

/// A connection to the guest API.
#[derive(Clone)]
pub struct Guest {
    /// `None` if the process does not run in an instance.
    id: Option<InstanceId>,
    _connection: Arc<OwnedSemaphorePermit>,
}

impl Guests {
    /// Finds the instance at the other end of a socket. Returns `None` if it has too many connections or has just
    /// ended.
    pub fn identify(&self, socket: &impl AsFd) -> Option<Guest> {
        let id = instance::container_of_peer(socket).ok()?.and_then(|id| id.parse().ok());
        let connections = {
            let mut all = self.0.lock();
            let new = || Arc::new(Semaphore::new(limits::GUEST_CONNECTIONS_PER_INSTANCE));
            all.entry(id).or_insert_with(new).clone()
        };
        Some(Guest { id, _connection: Arc::new(connections.try_acquire_owned().ok()?) })
    }
}

impl Guest {
    async fn instance(&self, ctx: &Context) -> Result<Expanded> {
        let id = self.id.ok_or_else(|| Error::internal("pid not in container?"))?;
        let found = ctx.db.read_local(|tx| expand::by_id(tx, id)).await?;
        // The socket only disappears at the next start.
        match Effective::instance(&found.config).is_on(setting::instance::SECURITY_DEVLXD) {
            true => Ok(found),
            false => Err(not_authorized()),
        }
    }

    /// Returns the type of the instance.
    pub async fn kind(&self, ctx: &Context) -> Result<InstanceKind> {
        Ok(self.instance(ctx).await?.row.kind)
    }

    /// Returns the keys that are meant for programs in the instance.
    pub async fn config(&self, ctx: &Context) -> Result<Map> {
        Ok(visible(self.instance(ctx).await?.config))
    }

    /// Returns one of these keys.
    pub async fn config_key(&self, ctx: &Context, key: &str) -> Result<String> {
        match self.config(ctx).await?.remove(key) {
            Some(value) => Ok(value),
            None if is_visible(key) => Err(Error::not_found("not found")),
            None => Err(not_authorized()),
        }
    }

    /// Returns the metadata for cloud-init.
    pub async fn metadata(&self, ctx: &Context) -> Result<String> {
        let Expanded { row, config, .. } = self.instance(ctx).await?;
        let id = cloud_init_id(&config);
        let own = config.get("user.meta-data").map_or("", String::as_str);
        Ok(format!("#cloud-config\ninstance-id: {id}\nlocal-hostname: {}\n{own}", row.name))
    }

    /// Returns the devices, with the addresses of network interfaces.
    pub async fn devices(&self, ctx: &Context) -> Result<Devices> {
        Ok(with_addresses(self.instance(ctx).await?))
    }

    /// Returns an image that programs in the instance may download.
    pub async fn image(&self, ctx: &Context, fingerprint: &str) -> Result<Image> {
        let Expanded { row, config, .. } = self.instance(ctx).await?;
        if !Effective::instance(&config).is_on(setting::instance::SECURITY_DEVLXD_IMAGES) {
            return Err(not_authorized());
        }
        let image = images::get(&ctx.db, &row.project, fingerprint, false).await?;
        let is_visible = image.public || image.cached;
        if is_visible { Ok(image) } else { Err(Error::not_found("Image not found")) }
    }

    /// Returns the changes of the instance from now on: those of the type `config`, of the type `device`, or all.
    pub async fn changes(&self, ctx: &Context, kinds: Option<Vec<String>>) -> Result<Changes> {
        let filter = Filter { kinds: vec![Kind::Lifecycle], project: None };
        let events = events::listen(ctx, filter).await;
        let known = self.instance(ctx).await?;
        let ctx = ctx.clone();
        let guest = self.clone();
        let next = VecDeque::new();
        Ok(Changes { ctx, guest, kinds, events, known, next })
    }
}

/// The changes of an instance, as its programs see them.
pub struct Changes {
    ctx: Context,
    guest: Guest,
    kinds: Option<Vec<String>>,
    events: Listener,
    known: Expanded,
    next: VecDeque<Value>,
}

impl Changes {
    /// Returns the next change. Returns `None` if the instance has been deleted or the daemon stops.
    pub async fn next(&mut self) -> Option<Value> {
        loop {
            if let Some(change) = self.next.pop_front() {
                return Some(change);
            }
            let stop = self.ctx.stop.clone();
            tokio::select! {
                event = self.events.next() => drop(event?),
                () = stop.cancelled() => return None,
            }
            let new = self.guest.instance(&self.ctx).await.ok()?;
            let is_wanted = |change: &Value| {
                self.kinds.as_ref().is_none_or(|all| all.iter().any(|kind| change["type"] == *kind))
            };
            self.next = changes(&self.known, &new).into_iter().filter(is_wanted).collect();
            self.known = new;
        }
    }
}

/// Compares the visible configuration and the devices of an instance.
fn changes(old: &Expanded, new: &Expanded) -> Vec<Value> {
    let event = |kind: &str, metadata: Value| json!({"type": kind, "timestamp": clock::now(), "metadata": metadata});
    let from = visible(old.config.clone());
    let to = visible(new.config.clone());
    let keys: BTreeSet<&String> = from.keys().chain(to.keys()).collect();
    let changed = keys.into_iter().filter(|key| from.get(*key) != to.get(*key)).map(|key| {
        let value = |config: &Map| config.get(key).cloned().unwrap_or_default();
        let change = json!({"key": key, "old_value": value(&from), "value": value(&to)});
        event("config", change)
    });
    let from = &old.devices;
    let to = &new.devices;
    let names: BTreeSet<&String> = from.keys().chain(to.keys()).collect();
    let devices = names.into_iter().filter(|name| from.get(*name) != to.get(*name)).map(|name| {
        let action = match (from.get(name), to.get(name)) {
            (None, _) => "added",
            (_, None) => "removed",
            _ => "updated",
        };
        let config = to.get(name).or(from.get(name));
        event("device", json!({"action": action, "name": name, "config": config}))
    });
    changed.chain(devices).collect()
}

fn visible(config: Map) -> Map {
    let mut config = instance::with_ssh_keys(config);
    config.retain(|key, _| is_visible(key));
    config
}

fn is_visible(key: &str) -> bool {
    key.starts_with("user.") || key.starts_with("cloud-init.")
}

fn with_addresses(instance: Expanded) -> Devices {
    let Expanded { config, mut devices, .. } = instance;
    for (name, device) in &mut devices {
        let address = config.get(&format!("volatile.{name}.hwaddr"));
        if let (Some("nic"), None, Some(address)) =
            (get(device, "type"), get(device, "hwaddr"), address)
        {
            device.insert("hwaddr".to_owned(), address.clone());
        }
    }
    devices
}

fn not_authorized() -> Error {
    Error::forbidden("not authorized")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_connections_of_one_instance_are_limited() {
        let guests = Guests::default();
        let (socket, _peer) = std::os::unix::net::UnixStream::pair().unwrap();

        let mut open = Vec::from_iter((0..1000).map_while(|_| guests.identify(&socket)));
        assert_eq!(open.len(), limits::GUEST_CONNECTIONS_PER_INSTANCE);

        open.pop();
        assert!(guests.identify(&socket).is_some());
    }
}
