//! The northbound database of OVN: reads its rows, and writes their difference to a [`Topology`].
//!
//! `layout/` is the function from the topology to rows. The other files know tables and rows, but no networks. They
//! choose the UUIDs of new rows, which `ovn-nbctl` supports since OVN 23.03.

mod client;
mod contents;
mod diff;
mod layout;
mod row;
mod servers;
mod table;
#[cfg(test)]
mod tests;
mod tls;
mod transaction;
mod value;

pub use contents::Tables;
pub use layout::{acl_log_prefix, port_name, router_hwaddr};
pub use servers::servers;
pub use tls::Tls;

use std::path::PathBuf;

use super::{Error, Topology, chassis};
use client::{Client, Database};
use value::quote;

/// The settings for the northbound database.
#[derive(Clone, Debug, PartialEq)]
pub struct Northbound {
    /// Addresses that start with `unix:`, `tcp:` or `ssl:`, separated by commas.
    pub connection: String,
    pub tls: Tls,
    /// The daemon's directory (`LXD_DIR`).
    pub root: PathBuf,
}

impl Northbound {
    /// Reads a consistent snapshot. Fails within four seconds if the database does not answer.
    pub async fn read(&self) -> Result<Tables, Error> {
        let output = self.client()?.query(&Tables::query()).await?;
        Tables::parse(&output).ok_or(Error::Output(Database::North.program()))
    }

    /// Returns an error unless the database answers, and the cluster of a topology may change its rows.
    pub async fn check_access(&self, owner: &Topology) -> Result<(), Error> {
        transaction::check_owner(&self.read().await?, owner)
    }

    /// Returns an error unless the database answers a trivial query within three seconds.
    pub async fn probe(&self) -> Result<(), Error> {
        self.client()?.probe().await
    }

    /// Writes the difference, and returns whether there was one. Only very large differences take several transactions.
    ///
    /// Fails with [`Error::Conflict`] if another writer was faster. Callers read `present` before they determine `wanted`,
    /// so that an outdated topology cannot replace a newer one. Fails with [`Error::OtherOwner`] instead of changing the
    /// rows of another copy of the cluster.
    pub async fn write(&self, present: &Tables, wanted: &Topology) -> Result<bool, Error> {
        match transaction::check_owner(present, wanted) {
            Err(_) if wanted.networks.is_empty() => return Ok(false),
            checked => checked?,
        }

        let transactions = transaction::plan(present, &layout::rows(wanted), wanted);
        let client = self.client()?;
        for (number, transaction) in transactions.iter().enumerate() {
            let Err(failed) = client.run(&transaction.arguments).await? else { continue };
            let now = self.read().await?;
            let is_outdated = transaction::stamp(&now, &wanted.cluster) != transaction.stamp
                || number == 0 && now != *present;
            return Err(if is_outdated {
                Error::Conflict
            } else {
                Error::Rejected(client.reason(&failed))
            });
        }
        Ok(!transactions.is_empty())
    }

    /// Returns the host name of the chassis that connects a network to its uplink at present.
    pub async fn gateway_chassis(&self, network: i64) -> Result<Option<String>, Error> {
        let connection = chassis::southbound().await?;
        let port = format!("logical_port={}", quote(layout::gateway_binding(network)));
        let binding = ["--", "--columns=chassis", "find", "Port_Binding", &port];
        let hosts = ["--", "--columns=_uuid,hostname", "list", "Chassis"];
        let commands = Vec::from_iter(binding.into_iter().chain(hosts).map(String::from));
        let output = Client::new(Database::South, &connection, self)?.query(&commands).await?;
        let listings: Option<Vec<_>> = output.lines().map(contents::listing).collect();
        let Some([bindings, hosts]) = listings.as_deref() else {
            return Err(Error::Output(Database::South.program()));
        };
        let active = bindings.first().and_then(|binding| binding.first());
        let host = hosts.iter().find(|host| host.first() == active);
        Ok(host.and_then(|host| host.get(1)?.as_text()))
    }

    fn client(&self) -> Result<Client<'_>, Error> {
        Client::new(Database::North, &self.connection, self)
    }
}
