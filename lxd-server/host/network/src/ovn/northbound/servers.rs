//! The hosts that serve a database of OVN.

use std::net::IpAddr;

use tokio::net::lookup_host;

/// Returns the addresses of the servers in a connection. Names that do not resolve are left out. A local socket counts as
/// the loopback address.
pub async fn servers(connection: &str) -> Vec<IpAddr> {
    let mut all = Vec::new();
    for remote in connection.split(',') {
        match remote.trim().split_once(':') {
            Some(("tcp" | "ssl", address)) => {
                let found = lookup_host((host(address), 0)).await.into_iter().flatten();
                all.extend(found.map(|found| found.ip()));
            }
            Some(("unix", _)) => all.push(IpAddr::from([127, 0, 0, 1])),
            _ => {}
        }
    }
    all
}

/// Removes the optional port of an address, and the brackets of IPv6.
fn host(address: &str) -> &str {
    let end = if address.starts_with('[') { ']' } else { ':' };
    address.trim_start_matches('[').split(end).next().unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn each_remote_has_an_address() {
        let found = servers("tcp:10.0.0.1:6641, ssl:[fd00::2]:6641,tcp:10.0.0.3,unix:/nb").await;
        let found = Vec::from_iter(found.iter().map(ToString::to_string));
        assert_eq!(found, ["10.0.0.1", "fd00::2", "10.0.0.3", "127.0.0.1"]);
    }
}
