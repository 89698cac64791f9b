//! A bridge whose ports only reach each other, not even the host. No database knows it.

use base::id::InstanceId;

use super::Error;
use super::netlink::Netlink;
use super::nft::{delete_table, nft};
use super::ruleset::Family;

/// Returns the name of the bridge of which this instance is the first user.
pub fn bridge(id: InstanceId) -> String {
    format!("lxdt{:08x}", id.get() & 0xffff_ffff)
}

/// Returns the name on the host of one of the bridge's ports.
pub fn port(id: InstanceId, number: u8) -> String {
    format!("{}p{number:02x}", bridge(id))
}

/// Creates the bridge.
pub async fn create(id: InstanceId) -> Result<(), Error> {
    let name = bridge(id);
    let rules = nft!(
        "table bridge {name} {{
            chain input {{ type filter hook input priority 0; iifname \"{name}p*\" drop; }}
            chain output {{ type filter hook output priority 0; oifname \"{name}p*\" drop; }}
        }}\n",
        name
    );
    rules.run().await?;

    let netlink = Netlink::open()?;
    netlink.add_bridge(&name).await?;
    super::sysctl::disable_ipv6(&name)?;
    netlink.set_up(&name).await
}

/// Deletes the bridge, if it exists.
pub async fn delete(id: InstanceId) -> Result<(), Error> {
    let name = bridge(id);
    let netlink = Netlink::open()?;
    if let Some(link) = netlink.link(&name).await? {
        netlink.delete(&link).await?;
    }
    delete_table(Family::Bridge, &name).run().await
}
