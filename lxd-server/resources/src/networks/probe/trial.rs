//! The test whether all members can run an encrypted network, before they have its link.
//!
//! Each member checks its host and its firewall, and sends datagrams of the link's size to the link's port on all others.

use super::wire::Request;
use super::{Members, absent, findings, list, measure, measured_members, steps};
use crate::everywhere::kind::HostObject;
use crate::model::errors::host_error;
use crate::model::host_parts::OnHost;
use crate::networks::member_keys;
use host::network::probe::End;
use host::network::{self, Encryption};
use lxd_member::context::Context;
use lxd_member::db::tables::objects::NETWORKS;
use lxd_member::error::{Error, Result};
use shared_api::config::encryption;
use std::collections::BTreeMap;
use std::net::IpAddr;

/// Returns the reasons why the members could not run an encrypted network, if there are any. Changes nothing.
pub(in crate::networks) async fn try_encrypted(
    ctx: &Context,
    network: &HostObject,
) -> Result<Option<String>> {
    let members = measured_members(ctx).await?;
    if members.len() < 2 {
        // A closed firewall is no reason for cleartext yet. `lxd init` and the first join name its ports.
        return Ok(check_host(ctx, network).await.err().map(|error| error.message));
    }

    let request = Request { trial: Some(network.clone()), ..Request::default() };
    let measurement = measure(&mut Members(ctx), request).await?;

    let absent = absent(&members, |node| measurement.absence(node));
    let absent = absent.iter().map(|(reason, names)| format!("{}: {reason}", list(names)));
    let lost = findings::problems(&measurement, &network.name);
    let lost = lost.iter().map(|problem| format!("port {}/udp: {problem}", port(network)));

    let reasons = Vec::from_iter(absent.chain(lost));
    Ok((!reasons.is_empty()).then(|| reasons.join("; ")))
}

/// Returns the end that the network would have on this member, whose cluster address is `own`.
///
/// # Errors
/// This host cannot run the network.
pub(super) async fn ends(
    ctx: &Context,
    network: &HostObject,
    own: Option<IpAddr>,
) -> Result<BTreeMap<String, End>> {
    check_host(ctx, network).await?;
    if let Some(obstacle) = ctx.networks().obstacle_of_link(port(network)).await {
        return Err(Error::conflict(obstacle));
    }

    let mut network = network.clone();
    if let Some(defined) = ctx.db.read_local(|tx| NETWORKS.by_name(tx, &network.name)).await? {
        network
            .config
            .extend(defined.part(ctx.node.id()).into_iter().flat_map(|part| part.config.clone()));
    }

    let mut ends = steps::ends(&[member_keys::locate(&network).await?], own).await?;
    // The datagrams need no tunnel.
    ends.values_mut().for_each(|end| end.is_up = true);
    Ok(ends)
}

async fn check_host(ctx: &Context, network: &HostObject) -> Result<()> {
    Encryption::check_port(&ctx.dir, port(network)).await.map_err(|error| match error {
        network::Error::NoEncryption(reason) => Error::invalid(reason),
        error => host_error(&error),
    })
}

fn port(network: &HostObject) -> u16 {
    encryption::port(&network.config).unwrap_or(encryption::PORT)
}
