//! The ACLs in which the console keeps the rules of one instance. Their rules name its addresses, and follow them.
//!
//! The description links such an ACL to its instance at first. From then on, its keys have the UUID, which a rename keeps,
//! and the last known addresses.

use super::{acls, dns, scoped};
use crate::model::cache;
use crate::model::edit::Edit;
use crate::model::expand::{self, Expanded};
use crate::model::projects::DEFAULT;
use base::id::{InstanceId, MemberId};
use futures::FutureExt;
use lxd_member::access::Caller;
use lxd_member::context::Context;
use lxd_member::db::tables::scope::name_of;
use lxd_member::db::tables::{addresses, instances, network_acls};
use lxd_member::db::{Changes, Tx};
use lxd_member::error::{Error, Kind, Result};
use lxd_member::tasks::{LastRun, Task};
use shared_api::instances::identity::{self, UUID};
use shared_api::networks::{NetworkAcl, NetworkAclPut};
use std::collections::BTreeMap;
use std::time::Duration;

/// The beginnings of the name and the description. The latter ends with `NAME` or `NAME (PROJECT)`.
const NAME: &str = "instance-";
const DESCRIPTION: &str = "Rules for the instance ";
/// The key with the UUID of the instance. Those with its addresses continue with `.DEVICE.FAMILY`.
const KEY: &str = "user.instance";

/// The task that updates the ACLs of this member's instances.
pub struct Follower(Changes);

struct Update {
    key: String,
    former: NetworkAclPut,
    new: NetworkAclPut,
}

impl Follower {
    pub fn new(ctx: &Context) -> Self {
        Self(ctx.db.changes())
    }
}

impl Task<Context> for Follower {
    const PERIOD: Option<Duration> = Some(Duration::from_secs(15));

    async fn run(&mut self, ctx: &Context) -> Result<()> {
        match self.0.follow(follow(ctx).boxed()).await {
            // The quorum is missing, or the ACL has just changed, which causes another run.
            Err(error) if matches!(error.kind, Kind::Unavailable | Kind::Conflict) => Ok(()),
            followed => followed.inspect_err(|error| {
                tracing::warn!("An ACL has a former address of its instance: {}", error.chain());
            }),
        }
    }

    async fn wake_up(&mut self, _: &Context, _: LastRun) {
        self.0.next().await;
    }
}

async fn follow(ctx: &Context) -> Result<()> {
    let mut result = Ok(());

    for Update { key, former, new } in cache::list(ctx, updates).await?.iter() {
        let unchanged = |present: &NetworkAcl| match NetworkAclPut::from(present.clone()) {
            present if present == *former => Ok(()),
            _ => Err(Error::conflict("The network ACL has changed")),
        };
        let updated =
            acls::update(ctx, &Caller::Daemon, key, unchanged, Edit::Replace(new.clone()));
        result = result.and(updated.boxed().await);
    }
    result
}

fn updates(tx: &mut Tx<'_>, node: MemberId) -> Result<Vec<Update>> {
    let mut all = Vec::new();

    for acl in network_acls::list(tx)? {
        let Some(id) = instance_of(tx, &acl)? else { continue };
        let instance = expand::by_id(tx, id)?;
        if instance.row.node != node {
            continue;
        }

        let key = acl.name.clone();
        let former = NetworkAclPut::from(acl);
        let new = with_addresses(tx, former.clone(), &instance)?;
        all.extend((new != former).then_some(Update { key, former, new }));
    }
    Ok(all)
}

fn instance_of(tx: &mut Tx<'_>, acl: &NetworkAcl) -> Result<Option<InstanceId>> {
    if !name_of(&acl.name).starts_with(NAME) {
        return Ok(None);
    }
    if let Some(uuid) = acl.config.get(KEY)
        && let Some(id) =
            addresses::holders(tx, InstanceId::new(0), identity::Kind::Uuid, uuid)?.pop()
    {
        return Ok(Some(id));
    }

    // The console also gives the ACL of a deleted instance to a new one with its name.
    let Some(label) = acl.description.strip_prefix(DESCRIPTION) else { return Ok(None) };
    let qualified = label.strip_suffix(')').and_then(|label| label.split_once(" ("));
    let (name, project) = qualified.unwrap_or((label, DEFAULT));
    Ok(instances::by_name(tx, project, name)?.map(|row| row.id))
}

/// Records the present addresses of an instance, and puts them in the place of the former ones.
fn with_addresses(
    tx: &mut Tx<'_>,
    mut acl: NetworkAclPut,
    instance: &Expanded,
) -> Result<NetworkAclPut> {
    acl.config.extend(instance.config.get(UUID).map(|uuid| (KEY.to_owned(), uuid.clone())));

    let mut successors = BTreeMap::new();
    for (name, nic) in &instance.devices {
        let Some(network) = scoped::network_of(tx, &instance.scope, nic)? else { continue };
        for address in dns::addresses(&network.config, &instance.config, name, nic) {
            let family = if address.contains(':') { "ipv6" } else { "ipv4" };
            let former = acl.config.insert(format!("{KEY}.{name}.{family}"), address.clone());
            successors.extend(former.map(|former| (former, address)));
        }
    }

    let destinations = acl.ingress.iter_mut().map(|rule| &mut rule.destination);
    for list in destinations.chain(acl.egress.iter_mut().map(|rule| &mut rule.source)) {
        let follow =
            |item: &str| successors.get(item.trim()).map_or(item, String::as_str).to_owned();
        *list = Vec::from_iter(list.split(',').map(follow)).join(",");
    }
    Ok(acl)
}
