//! This server as a witness: a member that votes, but has no storage pools, networks, images and instances.

use super::join::join;
use crate::cluster::wire::JoinAs;
use host::network;
use lxd_member::context::Context;
use lxd_member::db::tables::objects::{NETWORKS, POOLS};
use lxd_member::error::{Error, ErrorContext, Result};
use lxd_resources::model::member;
use shared_api::address::PORT;
use shared_api::cluster::{ClusterPut, JoinToken};
use std::net::SocketAddr;

/// Returns an error unless this server is a witness or can become one.
pub async fn check_witness(ctx: &Context) -> Result<()> {
    let is_used = match member::is_clustered(ctx) {
        // Without its row, the server has to run in order to rejoin or leave its cluster.
        true => member::own(ctx).await.is_ok_and(|own| !own.witness),
        false => ctx.db.read(|tx| Ok(POOLS.list(tx)?.len() + NETWORKS.list(tx)?.len())).await? > 0,
    };
    if is_used {
        return Err(Error::conflict(format_args!(
            "{} belongs to a server that is not a witness. Set LXD_DIR to another directory",
            ctx.dir.display()
        )));
    }
    Ok(())
}

/// Joins a cluster as a witness. By default, `address` is the first one of this host.
pub async fn join_as_witness(ctx: &Context, token: &str, address: Option<&str>) -> Result<()> {
    let token = JoinToken::decode(token).map_err(|_| {
        Error::invalid("The first start needs a valid token from: lxc cluster add NAME --witness")
    })?;

    let server_address = match address {
        Some(address) => address.to_owned(),
        None => {
            let all = network::addresses().await.context("list the host's addresses")?;
            SocketAddr::new(*all.first().context("find an address of this host")?, PORT).to_string()
        }
    };

    let request =
        ClusterPut { server_address, cluster_password: token.encode(), ..ClusterPut::default() };
    join(ctx, &request, JoinAs::Witness, None).await
}
