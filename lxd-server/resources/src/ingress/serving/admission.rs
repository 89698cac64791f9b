//! The checks of the hosts before an ingress is created or changed.

use super::requests::{Request, ask};
use crate::model::errors::host_error;
use crate::model::host_parts::OnHost;
use crate::model::member;
use crate::networks::floating::{self, Floating};
use crate::networks::listeners::check_listeners;
use base::id::MemberId;
use futures::FutureExt;
use futures::future::join_all;
use host::network::floating::Addresses;
use lxd_member::context::Context;
use lxd_member::db::Tx;
use lxd_member::db::tables::floating_addresses::{self, Assignment};
use lxd_member::db::tables::ingresses::{self, StoredIngress};
use lxd_member::db::tables::members;
use lxd_member::error::{Error, Result};
use serde::{Deserialize, Serialize};
use shared_api::config::Map;
use shared_api::config::ingress::Settings;
use std::net::IpAddr;

/// A new or changed ingress whose keys are valid.
pub struct Proposal<'a> {
    pub name: &'a str,
    pub address: IpAddr,
    /// The requested or stored member. Without one, the hosts are asked for the address.
    pub member: Option<MemberId>,
    pub config: &'a Map,
}

/// The consent of the hosts to a [`Proposal`].
pub struct Admission {
    /// The member whose own address the ingress uses, or `None` if the address floats.
    pub member: Option<MemberId>,
    sockets: Sockets,
    assignment: Option<Assignment>,
}

/// The address and the ports of an ingress.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Sockets {
    name: String,
    address: IpAddr,
    ports: [u16; 2],
}

/// The findings of a member about [`Sockets`].
#[derive(Serialize, Deserialize)]
pub(super) struct Inspection {
    has_address: bool,
    /// The reason why it cannot serve them.
    obstacle: Option<String>,
}

/// Finds the member for an ingress, and checks that its host can serve it. Unchanged ports need no host.
pub async fn admit(ctx: &Context, proposal: &Proposal<'_>) -> Result<Admission> {
    let Proposal { name, address, member, config } = *proposal;
    let settings = Settings::of(config);
    let sockets = Sockets { name: name.to_owned(), address, ports: settings.ports() };
    let former = ctx.db.read(|tx| ingresses::by_name(tx, name)).await?;
    let former = former.filter(|former| former.address == address);

    let member = match member {
        None if !former.as_ref().is_some_and(|former| former.is_floating) => {
            owner(ctx, &sockets).boxed().await?
        }
        member => member,
    };
    let mut admission = Admission { member, sockets, assignment: None };
    ctx.db.read_local(|tx| admission.check(tx)).await?;

    let is_unchanged =
        former.is_some_and(|old| old.node == member && old.settings().ports() == settings.ports());
    match member {
        None => {
            let floating = Floating::of_ingress(name, address, &settings);
            admission.assignment = floating.admit(ctx).boxed().await?;
        }
        Some(_) if is_unchanged => {}
        Some(node) => {
            let found: Inspection = ask(ctx, node, &admission.sockets.inspection()).await?;
            found.obstacle.map_or(Ok(()), |reason| Err(Error::invalid(reason)))?;
        }
    }
    Ok(admission)
}

impl Admission {
    /// Repeats the checks against the database, and stores the first assignment. It belongs into the write of the ingress.
    pub fn record(&self, tx: &mut Tx<'_>) -> Result<()> {
        self.check(tx)?;
        self.assignment.map_or(Ok(()), |first| floating_addresses::add(tx, first))
    }

    fn check(&self, tx: &mut Tx<'_>) -> Result<()> {
        let Sockets { name, address, ports } = &self.sockets;
        if let Some(other) =
            ingresses::list(tx)?.iter().find(|other| other.name != *name && self.overlaps(other))
        {
            let name = &other.name;
            let text = format_args!("The ingress \"{name}\" already listens at this address");
            return Err(Error::conflict(text));
        }
        check_listeners(tx, *address, self.member.is_none(), ports)
    }

    /// Returns whether another ingress has the same floating address, or could have one of the sockets on the same host.
    fn overlaps(&self, other: &StoredIngress) -> bool {
        let Sockets { address, ports, .. } = self.sockets;
        let is_same = other.address == address;
        if is_same && (other.is_floating || self.member.is_none()) {
            return true;
        }

        let has_wildcard = address.is_unspecified() || other.address.is_unspecified();
        self.member.is_some()
            && other.node == self.member
            && (is_same || has_wildcard)
            && other.settings().ports().iter().any(|port| ports.contains(port))
    }
}

impl Sockets {
    fn inspection(&self) -> Request {
        Request::Inspect(self.clone())
    }

    /// Returns whether every host has the address.
    fn is_everywhere(&self) -> bool {
        self.address.is_unspecified() || self.address.is_loopback()
    }
}

/// Examines this host for an ingress that does not float.
pub(super) async fn inspect(ctx: &Context, sockets: &Sockets) -> Result<Inspection> {
    member::reject_witness(ctx).await?;
    if !ctx.runtime().has_real_instances() {
        return Ok(Inspection { has_address: false, obstacle: None });
    }

    let Sockets { name, address, ports } = sockets;
    let addresses = Addresses::read(&ctx.dir).await.map_err(host_error)?;
    let has_address = sockets.is_everywhere() || addresses.is_foreign(*address);
    let checked = match has_address {
        true => floating::check_host(ctx, name, *address, *ports).await,
        false => Err(Error::invalid(format_args!(
            "The host does not have the address {address}; omit the member to let the address float"
        ))),
    };
    Ok(Inspection {
        has_address,
        obstacle: checked.err().map(|error| format!("On {}: {}", ctx.host, error.chain())),
    })
}

/// Returns the member whose host has an address. The probe for a floating address finds those that do not answer here.
async fn owner(ctx: &Context, sockets: &Sockets) -> Result<Option<MemberId>> {
    if sockets.is_everywhere() {
        return Ok(Some(ctx.node.id()));
    }

    let members = ctx.db.read_local(members::without_witnesses).await?;
    let request = sockets.inspection();
    let each = members.iter().map(|member| ask::<Inspection>(ctx, member.id, &request).boxed());
    let answers = join_all(Vec::from_iter(each)).await;

    let mut owners = members.iter().zip(answers).filter_map(|(member, answer)| {
        answer.is_ok_and(|found| found.has_address).then_some(member.id)
    });
    match (owners.next(), owners.next()) {
        (owner, None) => Ok(owner),
        _ => Err(Error::invalid(format_args!(
            "Several members have the address {}; choose one with --target",
            sockets.address
        ))),
    }
}
