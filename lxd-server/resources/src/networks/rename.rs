//! Renaming of networks, which in a cluster is only possible for logical ones.

use super::lookups::Lookups;
use super::{Networks, scoped, separate};
use crate::everywhere::kind::{HostObject, ObjectKind};
use crate::model::errors::host_error;
use crate::model::links::{self, Change};
use crate::model::{member, users};
use host::network;
use lxd_member::access::Caller;
use lxd_member::context::Context;
use lxd_member::db::Tx;
use lxd_member::db::tables::network_peers;
use lxd_member::db::tables::objects::{NETWORKS, Object, State};
use lxd_member::db::tables::scope::{Scope, name_of};
use lxd_member::error::{Error, Result};
use lxd_member::events::old_name;
use lxd_member::jobs::Undo;
use serde::{Deserialize, Serialize};
use shared_api::name::NetworkName;

/// Renames the unused network with this key in its project. A bridge is created again with the new name.
pub async fn rename_network(ctx: &Context, who: &Caller, name: &str, new_name: &str) -> Result<()> {
    rename(ctx, name, new_name).await?;

    let scope = Scope::of_key(name);
    let context = Some(old_name(name_of(name)));
    let source = scoped::url(&scope.key(new_name));
    ctx.events.lifecycle_in(scope.project(), "network-renamed", source, who, context);

    // A failure within the job would leave it unfinished, which prevents the deletion of the network.
    let followed = Networks::follow_record(ctx, &scope.key(new_name)).await;
    followed.map_err(|error| error.prefix("The network was renamed, but its rules are outdated"))
}

async fn rename(ctx: &Context, name: &str, new_name: &str) -> Result<()> {
    if let Some(ended) = ctx.db.finished_result() {
        return ended;
    }
    let found = ctx.db.read(|tx| NETWORKS.by_name(tx, name)).await?;
    let is_logical = found.is_some_and(|found| network::capabilities(&found.kind).is_logical);
    if member::is_clustered(ctx) && !is_logical {
        return Err(Error::invalid("Renaming clustered network not supported"));
    }
    ctx.db.read(|tx| Networks::RULES.find(tx, name)).await?;
    if new_name.is_empty() {
        return Err(Error::invalid("New network name not provided"));
    }
    let _: NetworkName = new_name.parse().map_err(Error::invalid)?;
    let new_key = Scope::of_key(name).key(new_name);
    let new_name = new_key.as_str();
    if is_logical {
        return ctx.db.finish_request(Ok(()), |tx| rename_logical(tx, name, new_name)).await;
    }
    let locks = [name, new_name].map(|name| Networks::RULES.lock(name));
    let renamed = ctx.jobs.run(ctx, "Renaming network", locks, async |job| {
        let network = ctx.db.read(|tx| find_unused(tx, name, new_name)).await?;
        let old = HostObject::of(&network, ctx.node.id());
        let new = HostObject { name: new_name.to_owned(), ..old.clone() };
        // The longest valid name depends on the keys.
        (Networks::RULES.check)(new_name, &new.kind, &new.config).map_err(Error::invalid)?;
        network::check(&separate(ctx, &new)?).await.map_err(host_error)?;
        job.undo(&RenameNetwork { id: network.id, old: old.clone(), new: new.clone() }).await?;
        Networks::delete(ctx, &old).await?;
        Networks::create(ctx, &new).await?;
        let rename = ctx.db.finish_request(Ok(()), |tx| {
            find_unused(tx, name, new_name)?;
            store(tx, &network, new_name)
        });
        rename.await
    });
    renamed.await
}

/// Renames a logical network, which hosts and the northbound database only know by its id.
fn rename_logical(tx: &mut Tx<'_>, name: &str, new_name: &str) -> Result<()> {
    let network = find_unused(tx, name, new_name)?;
    if network.state != State::Created {
        return Err(Error::invalid("Cannot rename network when not in created state"));
    }
    // Peers and the selectors of ACLs refer to the name.
    if network_peers::list(tx)?.iter().any(|peer| peer.network == network.id) {
        return Err(Error::invalid("Network has peers; delete them first"));
    }
    (Networks::RULES.check)(new_name, &network.kind, &network.config).map_err(Error::invalid)?;
    store(tx, &network, new_name)
}

/// Gives a network the key `new` in the database, also where other objects name it.
pub fn store(tx: &mut Tx<'_>, network: &Object, new: &str) -> Result<()> {
    links::apply_to_network(tx, network, Change::RenameTo(name_of(new)))?;
    NETWORKS.rename(tx, network.id, new)
}

fn find_unused(tx: &mut Tx<'_>, name: &str, new_name: &str) -> Result<Object> {
    let network = Networks::RULES.find(tx, name)?;
    users::check_unused("Network", name, &Networks::RULES.users(tx)?)?;
    links::check_interface(tx, &network)?;
    match NETWORKS.by_name(tx, new_name)? {
        Some(_) => {
            Err(Error::conflict(format_args!("Network \"{}\" already exists", name_of(new_name))))
        }
        None => Ok(network),
    }
}

/// Gives the bridge the name that the network has in the database, which is the new one if the renaming was complete.
#[derive(Serialize, Deserialize)]
pub struct RenameNetwork {
    id: i64,
    old: HostObject,
    new: HostObject,
}

impl Undo for RenameNetwork {
    const NAME: &'static str = "rename network";

    async fn undo(self, ctx: &Context) -> Result<()> {
        let networks = ctx.db.read(|tx| NETWORKS.list(tx)).await?;
        let is_renamed =
            networks.iter().any(|network| network.id == self.id && network.name == self.new.name);
        let (stale, current) = if is_renamed { (self.old, self.new) } else { (self.new, self.old) };
        Networks::delete(ctx, &stale).await?;
        Networks::start(ctx, &current, &Lookups::default()).await
    }
}
