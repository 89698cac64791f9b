//! Questions for the first member of a cluster.

use super::ask::Answer;
use super::{Dialog, Host, MAAS, Terminal};
use lxd_member::error::Result;
use shared_api::address::Address;
use shared_api::config::server::HTTPS_ADDRESS;
use shared_api::init::ClusterPreseed;
use shared_api::name::MemberName;

impl<T: Terminal, H: Host> Dialog<'_, T, H> {
    /// Asks for the address at which other members reach this server. The API must be able to listen there.
    pub(super) async fn member_address(&mut self) -> Result<String> {
        let default = self.facts.address.clone().unwrap_or_default();
        let question = format!(
            "What IP address or DNS name should be used to reach this server? [default={default}]: "
        );
        loop {
            let address = self.ask_value(&question, &default, |text| {
                let address = text.parse().ok().filter(|address: &Address| !address.is_wildcard());
                address.ok_or_else(|| "Invalid IP address or DNS name".to_owned())
            })?;
            let Some(reason) = self.host.bind_error(&address).await else {
                return Ok(address.to_string());
            };
            self.invalid_because(&format!("Can't bind address \"{address}\": {reason}"))?;
        }
    }

    /// Asks for the name of this server in the cluster.
    pub(super) fn member_name(&mut self) -> Result<String> {
        let default = self.facts.name.clone();
        let question = format!(
            "What member name should be used to identify this server in the cluster? [default={default}]: "
        );
        self.ask_value(&question, &default, |text| match text.parse::<MemberName>() {
            Ok(name) => Ok(name.to_string()),
            Err(error) => Err(error.to_string()),
        })
    }

    /// Configures the first member of a new cluster.
    pub(super) async fn bootstrap(&mut self, address: &str) -> Result<()> {
        let server_name = self.member_name()?;
        self.set(HTTPS_ADDRESS, address);
        let question = "Setup password authentication on the cluster? (yes/no) [default=no]: ";
        if self.questions.has_password && self.ask_yes_no(question, Answer::No)? {
            self.trust_password()?;
        }
        self.preseed.cluster =
            Some(ClusterPreseed { server_name, enabled: true, ..ClusterPreseed::default() });
        self.local_pool().await?;
        self.decline(
            "Do you want to configure a new remote storage pool? (yes/no) [default=no]: ",
        )?;
        self.decline(MAAS)?;
        if !self.existing_interface().await? {
            self.cluster_network().await?;
        }
        self.images()
    }
}
