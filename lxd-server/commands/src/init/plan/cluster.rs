//! Plans how a server creates or joins a cluster.

use super::json;
use crate::Request;
use lxd_member::error::{Error, Result};
use reqwest::Method;
use shared_api::address::Address;
use shared_api::cluster::{Cluster, ClusterPut, JoinToken};
use shared_api::config::Values;
use shared_api::config::server::{CLUSTER_ADDRESS, HTTPS_ADDRESS};
use shared_api::init::{ClusterPreseed, Preseed};
use shared_api::name::MemberName;
use shared_api::paths;
use shared_api::server::Server;

/// The step that creates or joins a cluster.
#[derive(Clone, Debug, PartialEq)]
pub(in crate::init) struct ClusterStep {
    /// LXD's prefix for error messages of this step.
    pub(in crate::init) failure: &'static str,
    pub(in crate::init) body: ClusterPut,
}

impl ClusterStep {
    pub(in crate::init) fn request(&self) -> Request {
        Request::new(Method::PUT, paths::CLUSTER, json(&self.body))
    }
}

/// Returns the step that creates or joins the cluster of the preseed. Returns `None` if the preseed does not enable
/// clustering, or if the server is already that member.
///
/// # Errors
/// The server is a member with another name, address or cluster; or the preseed lacks the name or the address of the
/// new member.
pub(in crate::init) fn cluster(
    preseed: &Preseed,
    current: &Cluster,
    server: &Server,
) -> Result<Option<ClusterStep>> {
    let Some(requested) = preseed.cluster.as_ref().filter(|cluster| cluster.enabled) else {
        return Ok(None);
    };
    let is_join = preseed.is_join();
    let failure = if is_join { "Failed to join cluster" } else { "Failed to configure cluster" };
    if current.enabled {
        let difference = difference(requested, is_join, current, server);
        return match difference {
            None => Ok(None),
            Some(difference) => Err(Error::invalid(format_args!(
                "{failure}: This server is already clustered: {difference}"
            ))),
        };
    }
    if is_join && requested.server_address.is_empty() && !has_address(preseed, server) {
        let text = "Failed to configure cluster: No server address provided for this member";
        return Err(Error::invalid(text));
    }
    if requested.server_name.is_empty() {
        let text = format!("{failure}: ServerName is required when enabling clustering");
        return Err(Error::invalid(text));
    }
    let name = requested.server_name.parse::<MemberName>();
    name.map_err(|error| Error::invalid(error).prefix(failure))?;
    let body = ClusterPut {
        server_name: requested.server_name.clone(),
        enabled: true,
        member_config: requested.member_config.clone(),
        cluster_address: requested.cluster_address.clone(),
        cluster_certificate: requested.cluster_certificate.clone(),
        server_address: requested.server_address.clone(),
        cluster_password: requested.cluster_password.clone(),
        ..ClusterPut::default()
    };
    Ok(Some(ClusterStep { failure, body }))
}

/// Returns whether the server has an address after the preseed's keys are set. The daemon uses it for a request without one.
fn has_address(preseed: &Preseed, server: &Server) -> bool {
    [CLUSTER_ADDRESS, HTTPS_ADDRESS].into_iter().any(|key| match preseed.config.get(key) {
        Some(address) => !address.is_empty(),
        None => server.config.as_ref().is_some_and(|config| config.contains_key(key)),
    })
}

/// Describes how an existing member differs from the preseed.
fn difference(
    requested: &ClusterPreseed,
    is_join: bool,
    current: &Cluster,
    server: &Server,
) -> Option<String> {
    let actual = &current.server_name;
    let name = &requested.server_name;
    if actual != name {
        return Some(format!("its name is \"{actual}\", not \"{name}\""));
    }
    let environment = &server.environment;
    let actual = &environment.certificate_fingerprint;
    match JoinToken::decode(&requested.cluster_token) {
        Ok(token) if token.fingerprint.to_string() != *actual => {
            let other = token.fingerprint;
            return Some(format!(
                "the fingerprint of its cluster's certificate is {actual}, not {other}"
            ));
        }
        Err(_)
            if is_join
                && requested.cluster_certificate.trim() != environment.certificate.trim() =>
        {
            return Some("its cluster's certificate differs from the given one".to_owned());
        }
        _ => {}
    }
    let actual = server.config.as_ref().map(member_address).unwrap_or_default();
    let differs =
        !requested.server_address.is_empty() && canonical(&requested.server_address) != actual;
    differs.then(|| format!("its address is \"{actual}\", not \"{}\"", requested.server_address))
}

fn member_address(config: &Values) -> String {
    let address = config.get(CLUSTER_ADDRESS).and_then(serde_json::Value::as_str);
    canonical(address.unwrap_or_default())
}

/// Adds the default port, if the address is valid.
fn canonical(address: &str) -> String {
    address.parse().map_or_else(|_| address.to_owned(), |address: Address| address.to_string())
}
