//! Creating, changing and deleting ingresses. Only administrators may do that.

use super::serving::{self, Admission, Proposal};
use super::{access, require, secrets};
use crate::everywhere::Patch;
use crate::model::edit::Edit;
use crate::model::links::{self, Change, Named, Referent};
use crate::model::names::route_url;
use base::id::MemberId;
use lxd_member::access::Caller;
use lxd_member::context::Context;
use lxd_member::db::tables::ingresses::{self as table, StoredIngress};
use lxd_member::db::tables::{members, routes};
use lxd_member::db::{Database, Tx, new_id};
use lxd_member::error::{Error, Result};
use lxd_member::history::{self, Detailed};
use shared_api::config::Map;
use shared_api::config::ingress::{is_secret, validate};
use shared_api::ingress::{Ingress, IngressPost, IngressPut, IngressesPost};
use shared_api::name::IngressName;
use shared_api::paths;
use shared_api::projects::DEFAULT;
use std::net::{IpAddr, Ipv6Addr};

/// The member of an ingress that has lost it, for example by a recovery of the cluster.
const REMOVED: &str = "(removed)";

/// The address of an ingress, and the member that has it unless it floats.
#[derive(Clone, Copy, PartialEq, Eq)]
struct Site {
    address: IpAddr,
    member: Option<MemberId>,
}

/// Returns the ingresses that a caller may view. A `project` omits those that the caller cannot use there.
pub async fn list(db: &Database, who: &Caller, project: Option<&str>) -> Result<Vec<Ingress>> {
    let read = db.read(|tx| {
        let visible = access::visible(tx, who, project)?;
        visible.into_iter().map(|stored| show(tx, who, stored)).collect()
    });
    read.await
}

/// Returns an ingress without its secrets.
pub async fn get(db: &Database, who: &Caller, name: &str) -> Result<Ingress> {
    let read = db.read(|tx| {
        let stored = access::require_visible(tx, who, name)?;
        show(tx, who, stored)
    });
    read.await
}

/// Creates an ingress, and waits until it serves.
pub async fn create(ctx: &Context, who: &Caller, request: IngressesPost) -> Result<()> {
    let IngressesPost { name, description, listen_address, member, config } = request;
    let _: IngressName = name.parse().map_err(Error::invalid)?;
    let config = secrets::restore(config, &Map::new())?;

    let read = ctx.db.read(|tx| {
        let site = site(tx, &listen_address, &member)?;
        Ok((site, table::by_name(tx, &name)?.is_some()))
    });
    let (site, exists) = read.await?;

    // The write reports an existing name, because it also recognises a repeated request.
    let admission = if exists { None } else { Some(admit(ctx, &name, site, &config).await?) };
    let id = new_id();
    let write = ctx.db.write("create", |tx| {
        let (Some(admission), None) = (&admission, table::by_name(tx, &name)?) else {
            return Err(Error::conflict(format_args!("Ingress \"{name}\" already exists")));
        };

        let new = StoredIngress {
            id,
            name: name.clone(),
            description: description.clone(),
            address: site.address,
            is_floating: admission.member.is_none(),
            node: admission.member,
            config: config.clone(),
        };
        store(tx, &new, admission)
    });
    write.await?;

    ctx.events.lifecycle("ingress-created", paths::ingress(&name), who, None);
    wait(ctx, &name).await
}

/// Changes an ingress, and waits until the change applies. `unchanged` fails if the client has seen another version.
pub async fn update(
    ctx: &Context,
    who: &Caller,
    name: &str,
    unchanged: impl Fn(&IngressPut) -> Result<()> + Sync,
    edit: Edit<IngressPut, Patch>,
) -> Result<()> {
    let edited = |old: &StoredIngress| -> Result<StoredIngress> {
        let IngressPut { description, config } = edit.apply(writable(old), merge);
        let config = secrets::restore(config, &old.config)?;
        Ok(StoredIngress { description, config, ..old.clone() })
    };

    let planned = edited(&ctx.db.read(|tx| require(tx, name)).await?)?;
    if !planned.is_floating && planned.node.is_none() {
        return Err(Error::conflict(format_args!(
            "The member of the ingress was removed; choose another one with: lxc ingress move {name}"
        )));
    }
    let admission = admit(ctx, name, Site::of(&planned), &planned.config).await?;

    let write = ctx.db.write("change", |tx| {
        let old = require(tx, name)?;
        unchanged(&writable(&old))?;

        let new = edited(&old)?;
        require_admitted(&planned, &new)?;
        store(tx, &new, &admission)?;
        Ok(Detailed { value: (), detail: history::changed("keys", &old.config, &new.config) })
    });
    let detail = write.await?.detail;

    ctx.events.lifecycle_with(DEFAULT, "ingress-updated", paths::ingress(name), who, detail);
    wait(ctx, name).await
}

/// Gives an ingress another address or member. It keeps its routes and certificates.
pub async fn relocate(ctx: &Context, who: &Caller, name: &str, request: IngressPost) -> Result<()> {
    let read = ctx.db.read(|tx| {
        let present = require(tx, name)?;
        let address = match request.listen_address.as_str() {
            "" => present.address.to_string(),
            given => given.to_owned(),
        };
        site(tx, &address, &request.member).map(|site| (present, site))
    });
    let (planned, mut site) = read.await?;
    if site.address == planned.address {
        site.member = site.member.or(planned.node);
    }
    let admission = admit(ctx, name, site, &planned.config).await?;

    let write = ctx.db.write("move", |tx| {
        let old = require(tx, name)?;
        require_admitted(&planned, &old)?;

        let former = Site::of(&old);
        let is_floating = admission.member.is_none();
        let new =
            StoredIngress { address: site.address, is_floating, node: admission.member, ..old };
        store(tx, &new, &admission)?;
        Ok(former != Site::of(&new))
    });
    let has_moved = write.await?;

    ctx.events.lifecycle("ingress-updated", paths::ingress(name), who, None);
    if has_moved {
        serving::release(ctx).await?;
    }
    wait(ctx, name).await
}

/// Deletes an ingress without routes, and its certificates.
pub async fn delete(ctx: &Context, who: &Caller, name: &str) -> Result<()> {
    let write = ctx.db.write("delete", |tx| {
        let stored = require(tx, name)?;
        if let [first, others @ ..] = &routes::of_ingress(tx, stored.id)?[..] {
            let more = match others.len() {
                0 => String::new(),
                count => format!(" and {count} more"),
            };
            return Err(Error::invalid(format_args!(
                "Ingress \"{name}\" is in use by route \"{}\" in project \"{}\"{more}; remove its routes first",
                first.name, first.route.project
            )));
        }

        links::apply(tx, Named::in_cluster(Referent::Ingress, name), Change::Delete)?;
        table::delete(tx, stored.id)
    });
    write.await?;

    ctx.events.lifecycle("ingress-deleted", paths::ingress(name), who, None);
    serving::release(ctx).await
}

/// Returns an error if an ingress uses the address of a member that is about to be removed.
pub fn check_removal(tx: &mut Tx<'_>, node: MemberId) -> Result<()> {
    match table::list(tx)?.into_iter().find(|ingress| ingress.node == Some(node)) {
        Some(StoredIngress { name, .. }) => Err(Error::invalid(format_args!(
            "Ingress \"{name}\" uses an address of the member; first run: lxc ingress move {name} [ADDRESS] --target MEMBER"
        ))),
        None => Ok(()),
    }
}

/// Waits until the serving member has applied a change that is already in the database.
pub async fn wait(ctx: &Context, name: &str) -> Result<()> {
    let action = format!("The change is saved, but ingress \"{name}\" has not applied it");
    serving::wait(ctx, name).await.map_err(|error| error.prefix(action))
}

impl Site {
    fn of(ingress: &StoredIngress) -> Self {
        Self { address: ingress.address, member: ingress.node }
    }
}

/// Parses the address and the member of a request. Both may be empty.
fn site(tx: &mut Tx<'_>, address: &str, member: &str) -> Result<Site> {
    let address = match address {
        "" => Ipv6Addr::UNSPECIFIED.into(),
        text => text.parse::<IpAddr>().map(|address| address.to_canonical()).map_err(|_| {
            Error::invalid(format_args!(
                "Expected an IP address without a port instead of {text:?}"
            ))
        })?,
    };
    if member.is_empty() {
        return Ok(Site { address, member: None });
    }

    let found = members::without_witnesses(tx)?.into_iter().find(|found| found.name == member);
    let missing =
        || Error::not_found(format_args!("Cluster member {member:?} not found, or a witness"));
    Ok(Site { address, member: Some(found.ok_or_else(missing)?.id) })
}

async fn admit(ctx: &Context, name: &str, site: Site, config: &Map) -> Result<Admission> {
    validate(config).map_err(Error::invalid)?;
    let Site { address, member } = site;
    serving::admit(ctx, &Proposal { name, address, member, config }).await
}

/// Returns an error if a concurrent request has changed something that the hosts have checked.
fn require_admitted(planned: &StoredIngress, present: &StoredIngress) -> Result<()> {
    let checked = |ingress: &StoredIngress| {
        let settings = ingress.settings();
        (ingress.id, Site::of(ingress), settings.ports(), settings.parent)
    };
    match checked(planned) == checked(present) {
        true => Ok(()),
        false => Err(Error::conflict("The ingress was changed in the meantime; try again")),
    }
}

fn store(tx: &mut Tx<'_>, new: &StoredIngress, admission: &Admission) -> Result<()> {
    let own = new.settings();
    own.check_address(Some(new.address).filter(|_| new.is_floating)).map_err(Error::invalid)?;

    for other in table::list(tx)?.iter().filter(|other| other.id != new.id) {
        let theirs = other.settings();
        if own.is_default && theirs.is_default {
            return Err(Error::conflict(format_args!(
                "Ingress \"{}\" is already the default; unset its key \"default\" first",
                other.name
            )));
        }
        if let Some(name) = own.entrypoints.iter().find(|name| theirs.entrypoints.contains(name)) {
            let text =
                format!("Entrypoint \"{name}\" already belongs to ingress \"{}\"", other.name);
            return Err(Error::conflict(text));
        }
    }

    admission.record(tx)?;
    table::store(tx, new)
}

fn merge(mut present: IngressPut, patch: Patch) -> IngressPut {
    present.config.extend(patch.config);
    IngressPut { description: patch.description.unwrap_or(present.description), ..present }
}

fn writable(stored: &StoredIngress) -> IngressPut {
    let mut config = stored.config.clone();
    secrets::hide(&mut config, is_secret);
    IngressPut { description: stored.description.clone(), config }
}

fn show(tx: &mut Tx<'_>, who: &Caller, stored: StoredIngress) -> Result<Ingress> {
    let IngressPut { description, mut config } = writable(&stored);
    access::retain_keys(who, &mut config);

    let mut used_by = routes::of_ingress(tx, stored.id)?;
    used_by.retain(|found| who.sees(&found.route.project));

    let serving = table::location(tx, &stored)?.map(|node| members::get(tx, node)).transpose()?;
    let location = serving.flatten().map(|member| member.name).unwrap_or_default();
    let member = match stored.node {
        _ if stored.is_floating => String::new(),
        Some(_) => location.clone(),
        None => REMOVED.to_owned(),
    };

    Ok(Ingress {
        name: stored.name,
        description,
        listen_address: stored.address.to_string(),
        member,
        config,
        location,
        used_by: used_by.iter().map(|found| route_url(&found.route)).collect(),
    })
}
