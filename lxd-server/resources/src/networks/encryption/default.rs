//! The default for new networks: encryption, if all members can use it. The choice is made once, so that no later fault
//! returns a network to cleartext.

use super::link::Link;
use crate::everywhere::create::Requested;
use crate::everywhere::kind::HostObject;
use crate::model::member;
use crate::networks::probe;
use lxd_member::context::Context;
use lxd_member::db::tables::objects::NETWORKS;
use lxd_member::error::Result;
use shared_api::config::Map;
use shared_api::config::encryption::{self, BY_DEFAULT, ENCRYPTION, INNER_PORT};
use shared_api::config::network::DEFAULT_TYPE;
use std::collections::BTreeSet;

/// Returns the completed keys of a new network, with [`BY_DEFAULT`] if it is to be encrypted.
pub(in crate::networks) async fn add_default(
    ctx: &Context,
    new: &Requested,
    mut config: Map,
) -> Result<Map> {
    config.remove(BY_DEFAULT);
    let plain = HostObject { name: new.name.clone(), kind: new.kind.clone(), config };
    if !is_left_in_cleartext(&plain) {
        return Ok(plain.config);
    }

    let encrypted = with_default(plain.clone());
    let Some(port) = encryption::port(&encrypted.config).filter(|port| *port != INNER_PORT) else {
        return Ok(plain.config);
    };
    let Some(reason) = obstacle(ctx, &encrypted, port).await? else { return Ok(encrypted.config) };

    tracing::info!(network = new.name, "The new network is not encrypted ({reason})");
    Ok(plain.config)
}

/// Makes an update keep the stored [`BY_DEFAULT`], unless it disables the encryption. Tools replace all keys with those of
/// their files.
pub(in crate::networks) async fn keep_default(
    ctx: &Context,
    name: &str,
    update: &mut Map,
) -> Result<()> {
    let network = ctx.db.read(|tx| NETWORKS.by_name(tx, name)).await?;
    keep(network.is_some_and(|network| encryption::is_by_default(&network.config)), update);
    Ok(())
}

/// Describes the traffic between members that is not encrypted, although no administrator has chosen that. Needs no quorum.
pub async fn describe_cleartext(ctx: &Context) -> Result<Option<String>> {
    let mut networks = ctx.db.read_local(|tx| NETWORKS.list(tx)).await?;
    networks.retain(|network| {
        !network.state.is_pending() && is_left_in_cleartext(&HostObject::of(network, ctx.node.id()))
    });
    let names = BTreeSet::from_iter(networks.iter().map(|network| network.name.as_str()));
    let Some(first) = names.first().filter(|_| member::is_clustered(ctx)) else { return Ok(None) };

    let bridge =
        HostObject { name: String::new(), kind: DEFAULT_TYPE.to_owned(), config: Map::new() };
    let reason = obstacle(ctx, &with_default(bridge), encryption::PORT).await?;
    let reason =
        reason.unwrap_or_else(|| format!("run: lxc network set {first} {ENCRYPTION}=true"));
    Ok(Some(format!("the traffic between members in {} ({reason})", probe::list(&names))))
}

fn is_left_in_cleartext(network: &HostObject) -> bool {
    probe::steps::has_tunnel(network)
        && encryption::choice(&network.config).is_none()
        && !encryption::is_enabled(&network.config)
}

fn with_default(mut network: HostObject) -> HostObject {
    network.config.insert(BY_DEFAULT.to_owned(), "true".to_owned());
    network
}

fn keep(is_stored: bool, update: &mut Map) {
    if is_stored {
        let value = if encryption::choice(update) == Some(false) { "" } else { "true" };
        update.insert(BY_DEFAULT.to_owned(), value.to_owned());
    } else {
        update.remove(BY_DEFAULT);
    }
}

/// Returns the reason why the members cannot run an encrypted network with this port.
async fn obstacle(ctx: &Context, network: &HostObject, port: u16) -> Result<Option<String>> {
    // All members have accepted an existing link, so one that is offline now is no reason for cleartext.
    if !Link::stored(ctx, port).await?.networks.is_empty() {
        return Ok(None);
    }
    Box::pin(probe::try_encrypted(ctx, network)).await
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_value_false_ends_the_default() {
        for (is_stored, key, value, is_encrypted) in [
            (true, "user.a", "1", true),
            (true, BY_DEFAULT, "", true),
            (true, ENCRYPTION, "", true),
            (true, ENCRYPTION, "true", true),
            (true, ENCRYPTION, "false", false),
            (false, BY_DEFAULT, "true", false),
        ] {
            let mut update = Map::from([(key.to_owned(), value.to_owned())]);
            keep(is_stored, &mut update);
            assert_eq!(encryption::is_by_default(&update), is_encrypted, "{key}={value}");
        }
    }
}
