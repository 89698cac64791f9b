//! Requests to a cluster that this server does not belong to, with failover between its members.

use super::{ConnectError, Remote};
use crate::error::{Error, ErrorContext, Kind, Result};
use crate::tls::KeyPair;
use base::limits;
use futures::StreamExt;
use futures::stream::FuturesUnordered;
use reqwest::Method;
use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::Value;
use std::collections::BTreeMap;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;
use tokio::time::{sleep, timeout};

/// Time that the first member has to respond before the others are tried.
const HEAD_START: Duration = Duration::from_millis(300);

/// Clients for the members of one cluster.
pub struct Remotes {
    all: Vec<Remote>,
    /// Index of the member that responded last.
    current: AtomicUsize,
}

impl Remotes {
    /// Creates clients for the members at `addresses`, which all present the certificate with this SHA-256.
    pub fn new(addresses: &[String], fingerprint: &str, own: &KeyPair) -> Result<Self> {
        let all = addresses.iter().map(|address| Remote::new(address, fingerprint, own));
        Ok(Self { all: all.collect::<Result<_>>()?, current: AtomicUsize::new(0) })
    }

    /// Finds a member that responds and has the expected certificate. All members are tried at the same time, except
    /// that the first one has a head start.
    ///
    /// # Errors
    /// The address and error of each member.
    pub async fn probe(&self) -> Result<(), Vec<(String, ConnectError)>> {
        let probes = self.all.iter().enumerate().map(async |(index, remote)| {
            if index > 0 {
                sleep(HEAD_START).await;
            }
            let probed = timeout(limits::JOIN_CONNECT_TIMEOUT, remote.probe()).await;
            (index, probed.unwrap_or(Err(ConnectError::Late)))
        });
        let mut probes = FuturesUnordered::from_iter(probes);
        let mut failures = BTreeMap::new();
        while let Some((index, probed)) = probes.next().await {
            match probed {
                Ok(()) => {
                    self.current.store(index, Ordering::Relaxed);
                    return Ok(());
                }
                Err(reason) => drop(failures.insert(index, reason)),
            }
        }
        let with_address = |(index, reason): (usize, _)| (self.all[index].address.clone(), reason);
        Err(failures.into_iter().map(with_address).collect())
    }

    /// Returns the address of the member that responded last, as `host:port`.
    pub fn address(&self) -> &str {
        self.all.get(self.index()).map_or("", |remote| &remote.address)
    }

    /// Sends a GET request.
    pub async fn get<T: DeserializeOwned>(&self, path: &str) -> Result<T> {
        let result = self.send(Method::GET, path, None).await?;
        serde_json::from_value(result).context(format_args!("read {path} of {}", self.address()))
    }

    /// Sends a POST request and returns the metadata of the response. The request may be sent more than once.
    pub async fn post<T: DeserializeOwned>(&self, path: &str, body: &impl Serialize) -> Result<T> {
        let body = serde_json::to_value(body).context("write a request to a member")?;
        let result = self.send(Method::POST, path, Some(body)).await?;
        serde_json::from_value(result).context(format_args!("read {path} of {}", self.address()))
    }

    /// Sends a DELETE request.
    pub async fn delete(&self, path: &str) -> Result<()> {
        self.send(Method::DELETE, path, None).await.map(drop)
    }

    async fn send(&self, method: Method, path: &str, body: Option<Value>) -> Result<Value> {
        let first = self.index();
        let mut last = Error::internal("No address of a member is known");
        for index in (first..self.all.len()).chain(0..first) {
            match self.all[index].send(method.clone(), path, body.clone(), "lxd").await {
                Err(error) if error.kind == Kind::Unreachable => last = error,
                result => {
                    self.current.store(index, Ordering::Relaxed);
                    return result;
                }
            }
        }
        Err(last)
    }

    fn index(&self) -> usize {
        self.current.load(Ordering::Relaxed)
    }
}
