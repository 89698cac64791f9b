//! The check of a floating address. Each member takes it in turn, and an instance of another member pings it.
//!
//! The forward only has one port. The holder itself therefore answers the pings, which have to cross the hosts' network.

use std::net::IpAddr;
use std::time::Duration;

use anyhow::ensure;
use shared_api::config::setting;
use shared_api::networks::{
    NetworkForward, NetworkForwardPort, NetworkForwardPut, NetworkForwardsPost,
};
use shared_api::paths;
use shared_api::projects::{SELFTEST, is_selftest};

use super::Run;
use super::probes::{self, Endpoint, Family, SMALL_PACKET};
use crate::client::Tagged;
use crate::commands::cluster::selftest::report::{Check, PlacedCheck};
use crate::commands::cluster::selftest::{map, project, wait};

/// The time in which the address has to follow its target.
const HANDOVER_LIMIT: Duration = Duration::from_secs(30);
/// The port of the service "discard", on which no image listens.
const PORT: &str = "9";

struct Forward<'a> {
    run: &'a Run<'a>,
    network: &'a str,
    address: IpAddr,
}

pub(super) async fn all(run: &Run<'_>, endpoints: &[Endpoint<'_>]) {
    let Some((address, network)) = run.plan.floating_address.zip(run.plan.network()) else {
        return;
    };
    let forward = Forward { run, network: &network.name, address };

    if endpoints.is_empty() {
        return run.skip(PlacedCheck::new(Check::FloatingAddress), Check::Dhcp);
    }

    for (index, holder) in endpoints.iter().enumerate() {
        // The same member sends most pings, so its cache has the former holder's MAC address, like that of a router.
        let last = endpoints.len() - 1;
        let sender = &endpoints[if index == last { 0 } else { last }];

        let subject = PlacedCheck::new(Check::FloatingAddress).on(holder.member());
        run.journal.check(subject, forward.check(holder, sender)).await;
    }

    // The address would follow the instances through the later checks. The cleanup reports a forward that remains.
    if forward.own().await.is_some() {
        let _ = run.client.delete(&forward.path()).await;
    }
}

impl Forward<'_> {
    async fn check(&self, holder: &Endpoint<'_>, sender: &Endpoint<'_>) -> anyhow::Result<()> {
        let Self { run, address, .. } = self;
        let target = Endpoint::wait(holder.guest, Family::of(*address)).await?;
        self.lead_to(target.address).await?;

        let taken = wait::until(HANDOVER_LIMIT, async || {
            let forward: NetworkForward = run.client.get(&self.path()).await?;
            let is_taken = !run.plan.is_clustered || forward.location == holder.member();

            ensure!(is_taken, "The member does not take {address}");
            Ok(())
        });
        taken.await?;

        let answering = probes::ping(sender.guest, &[*address], SMALL_PACKET).await?;
        ensure!(!answering.is_empty(), "{address} does not answer {}", sender.member());
        Ok(())
    }

    /// Creates or changes the run's forward. The server rejects an address that is in use.
    async fn lead_to(&self, target: IpAddr) -> anyhow::Result<()> {
        let client = self.run.client;
        let ports = vec![NetworkForwardPort {
            protocol: "tcp".to_owned(),
            listen_port: PORT.to_owned(),
            target_address: target.to_string(),
            ..NetworkForwardPort::default()
        }];

        if let Some(Tagged { value, etag }) = self.own().await {
            return client
                .put(&self.path(), &etag, &NetworkForwardPut { ports, ..value.into() })
                .await;
        }

        let request = NetworkForwardsPost {
            description: "Temporary forward of lxc cluster selftest".to_owned(),
            config: map([(setting::floating::FLOATING.name, "true"), (SELFTEST, client.project())]),
            ports,
            listen_address: self.address.to_string(),
        };

        // The record comes first, so that the cleanup of a killed run finds the forward.
        project::set(client, client.project(), project::NETWORK, self.network).await?;
        let _uninterrupted = self.run.uninterrupted.lock().await;
        client.create(&paths::network_forwards(self.network), &request).await
    }

    /// Returns the forward with the address, if this run has created it.
    async fn own(&self) -> Option<Tagged<NetworkForward>> {
        let client = self.run.client;
        let forward = client.get_tagged::<NetworkForward>(&self.path()).await.ok()?;

        is_selftest(client.project(), &forward.value.config).then_some(forward)
    }

    fn path(&self) -> String {
        paths::network_forward(self.network, self.address.to_string())
    }
}
