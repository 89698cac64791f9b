//! The listen address of a new forward or load balancer, which the user names or the server allocates.

use anyhow::{bail, ensure};
use reqwest::Method;
use serde::Serialize;
use serde::de::IgnoredAny;
use shared_api::config::Map;

use crate::client::Client;
use crate::pairs;

/// The arguments after the network.
#[derive(clap::Args)]
pub(super) struct Listen {
    /// Address to which clients connect
    #[arg(value_name = "listen-address", required_unless_present = "allocate")]
    address: Option<String>,
    /// Configuration keys
    #[arg(value_name = "key=value")]
    config: Vec<String>,
    /// Take a free address from the routes of an OVN network's uplink
    #[arg(long, value_name = "family")]
    allocate: Option<Family>,
}

#[derive(Clone, Copy, clap::ValueEnum)]
enum Family {
    Ipv4,
    Ipv6,
}

impl Listen {
    /// Returns the address for the request, and the keys.
    pub(super) fn parse(self) -> anyhow::Result<(String, Map)> {
        let Self { address, mut config, allocate } = self;
        let address = match (allocate, address) {
            (None, address) => address.unwrap_or_default(),
            (Some(_), Some(first)) if !first.contains('=') => {
                bail!("Cannot specify listen address and --allocate at the same time")
            }
            (Some(family), first) => {
                config.splice(..0, first);
                if matches!(family, Family::Ipv4) { "0.0.0.0" } else { "::" }.to_owned()
            }
        };
        ensure!(!address.is_empty(), "Missing listen address");
        Ok((address, pairs::parse(&config, |pair| format!("Bad key/value pair: {pair}"))?))
    }
}

/// Creates a forward or load balancer, and returns its address if the server reports it.
pub(super) async fn create(
    client: &Client,
    path: &str,
    request: &impl Serialize,
) -> anyhow::Result<Option<String>> {
    let response = client.raw(Method::POST, path, Some(serde_json::to_string(request)?)).await?;
    response.metadata::<IgnoredAny>()?;
    let last = response.location().and_then(|url| url.split('?').next()?.rsplit('/').next());
    Ok(last.map(|address| address.replace("%3A", ":")))
}
