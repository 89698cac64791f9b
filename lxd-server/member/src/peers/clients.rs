//! One HTTP client for each other member, so that requests reuse its connections.

use super::Remote;
use crate::error::Result;
use crate::tls::KeyPair;
use base::limits;
use parking_lot::Mutex;
use std::collections::HashMap;

/// HTTP clients, keyed by address and by the SHA-256 of the cluster certificate.
#[derive(Default)]
pub(super) struct Clients(Mutex<HashMap<(String, String), Remote>>);

impl Clients {
    /// Returns the client for the member at `address`. It authenticates with the certificate `own`.
    pub(super) fn get(&self, address: &str, fingerprint: &str, own: &KeyPair) -> Result<Remote> {
        let key = (address.to_owned(), fingerprint.to_owned());
        let mut clients = self.0.lock();
        if let Some(client) = clients.get(&key) {
            return Ok(client.clone());
        }
        if clients.len() >= limits::PEER_CLIENTS_MAX {
            // The clients mostly belong to members that have left or to a previous certificate. Requests keep the client they use.
            clients.clear();
        }
        let client = Remote::new(address, fingerprint, own)?;
        clients.insert(key, client.clone());
        Ok(client)
    }
}
