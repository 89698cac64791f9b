//! Reports firewalls and other settings of the host that would break the first instance, and networks in cleartext.

use crate::Client;
use shared_api::init::Preseed;
use shared_api::paths;

/// Prints a warning for each obstacle. After a failed join, these include a firewall before the server's address.
pub(super) async fn report(client: &Client, preseed: &Preseed) {
    let address = preseed.cluster.as_ref().map_or("", |cluster| &cluster.server_address);
    let found = client.post::<Vec<String>>(paths::INTERNAL_INIT_OBSTACLES, &address).await;
    for obstacle in found.unwrap_or_default() {
        crate::print_notice(format_args!("Warning: {obstacle}"));
    }
}

/// Names the networks of a cluster that are not encrypted, and the reason.
pub(super) async fn report_cleartext(client: &Client) {
    if let Ok(Some(traffic)) = client.get::<Option<String>>(paths::INTERNAL_INIT_CLEARTEXT).await {
        crate::print_notice(format_args!("Not encrypted: {traffic}"));
    }
}
