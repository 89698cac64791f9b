//! Questions for joining a cluster, with a token or with an address and the trust password.

use super::ask::{Answer, parse_answer};
use super::{Dialog, Host, Terminal};
use lxd_control::cluster::ClusterPreview;
use lxd_member::error::{Error, Result};
use shared_api::cluster::{ClusterPut, JoinToken, MemberConfigKey};
use shared_api::config::{self, Map};
use shared_api::init::ClusterPreseed;

/// The first question of a join.
pub(super) const FIRST_QUESTION: &str = "Do you have a join token? (yes/no/[token]) [default=no]: ";
/// The error for the beginning of a token.
const CUT: &str = "This looks like a join token, but its end is missing";

impl<T: Terminal, H: Host> Dialog<'_, T, H> {
    /// Configures a server that joins a cluster, whose members will reach it at `address`.
    pub(super) async fn join(&mut self, address: &str) -> Result<()> {
        let request = match self.token()? {
            Some((text, token)) => ClusterPut {
                server_name: token.server_name,
                cluster_password: text,
                ..ClusterPut::default()
            },
            None => self.cluster_and_password().await?,
        };
        let cluster = self.host.inspect_cluster(&request).await?;
        if !cluster.deleted.is_empty() {
            let deleted = cluster.deleted.join(", ");
            self.terminal
                .print(&format!("Joining deletes these parts of this server: {deleted}\n"))?;
        }
        let question =
            "All existing data is lost when joining a cluster, continue? (yes/no) [default=no] ";
        if !self.ask_yes_no(question, Answer::No)? {
            return Err(aborted());
        }
        let member_config = self.member_config(cluster.member_config)?;
        self.preseed.cluster = Some(ClusterPreseed {
            server_name: request.server_name,
            enabled: true,
            member_config,
            cluster_address: cluster.address,
            cluster_certificate: cluster.certificate,
            server_address: address.to_owned(),
            cluster_password: request.cluster_password,
            ..ClusterPreseed::default()
        });
        Ok(())
    }

    /// Asks for a join token. Returns `None` if the user has none.
    fn token(&mut self) -> Result<Option<(String, JoinToken)>> {
        loop {
            let text = self.terminal.ask(FIRST_QUESTION)?;
            match parse_answer(&text) {
                _ if text.is_empty() => return Ok(None),
                Some(Answer::No) => return Ok(None),
                Some(Answer::Yes) => break,
                None => {}
            }
            match JoinToken::decode(&text) {
                Ok(token) => return Ok(Some((text, token))),
                Err(_) if is_cut(&text) => self.invalid_because(CUT)?,
                Err(_) => self.invalid_because("Not yes/no, or invalid join token")?,
            }
        }
        self.ask_value("Please provide join token: ", "", |text| match JoinToken::decode(text) {
            Ok(token) => Ok(Some((text.to_owned(), token))),
            Err(_) if is_cut(text) => Err(CUT.to_owned()),
            Err(error) => Err(format!("Invalid join token: {error}")),
        })
    }

    /// Asks for everything that a token would contain: the name, the cluster's address and the trust password.
    async fn cluster_and_password(&mut self) -> Result<ClusterPut> {
        let server_name = self.member_name()?;
        let cluster = loop {
            let question = "IP address or FQDN of an existing cluster member (may include port): ";
            let address = self.ask_text(question)?;
            let request = ClusterPut { cluster_address: address, ..ClusterPut::default() };
            match self.host.inspect_cluster(&request).await {
                Ok(cluster) => break cluster,
                Err(error) => {
                    let text = error.message;
                    let text = format!("Error connecting to existing cluster member: {text}\n");
                    self.terminal.print(&text)?;
                }
            }
        };
        self.confirm_fingerprint(&cluster)?;
        let cluster_password = self.terminal.ask_hidden("Cluster trust password: ")?;
        Ok(ClusterPut {
            server_name,
            cluster_address: cluster.address,
            cluster_certificate: cluster.certificate,
            cluster_password,
            ..ClusterPut::default()
        })
    }

    /// Asks the user to compare the fingerprint of the received certificate with that of the cluster.
    fn confirm_fingerprint(&mut self, cluster: &ClusterPreview) -> Result<()> {
        let fingerprint = &cluster.fingerprint;
        self.terminal.print(&format!(
            "Cluster fingerprint: {fingerprint}\n\
             You can validate this fingerprint by running \"lxc info\" locally on an existing cluster member.\n"
        ))?;
        loop {
            let question = "Is this the correct fingerprint? (yes/no/[fingerprint]) [default=no]: ";
            let text = self.terminal.ask(question)?;
            match parse_answer(&text) {
                _ if text.is_empty() => return Err(aborted()),
                Some(Answer::No) => return Err(aborted()),
                Some(Answer::Yes) => return Ok(()),
                None if text.eq_ignore_ascii_case(fingerprint) => return Ok(()),
                None => self.invalid_because("Not yes/no or fingerprint")?,
            }
        }
    }

    /// Asks for the value of each member-specific key.
    fn member_config(&mut self, keys: Vec<MemberConfigKey>) -> Result<Vec<MemberConfigKey>> {
        let choose = |key: MemberConfigKey| {
            let question = format!("Choose {}: ", key.description);
            let value = self.ask_value(&question, "", |value| check_value(&key, value))?;
            Ok(MemberConfigKey { value, ..key })
        };
        keys.into_iter().map(choose).collect()
    }
}

/// Checks a value for a member-specific key, and returns it.
fn check_value(key: &MemberConfigKey, value: &str) -> Result<String, String> {
    let config = Map::from([(key.key.clone(), value.to_owned())]);
    let checked = match key.entity.as_str() {
        "storage-pool" => config::pool::validate_member_keys(&config),
        _ => config::network::validate_member_keys(&key.name, &config),
    };
    checked.map(|()| value.to_owned()).map_err(|error| error.to_string())
}

/// Returns whether a text begins like a token, which is a JSON object in base64.
fn is_cut(text: &str) -> bool {
    text.starts_with("eyJ")
}

fn aborted() -> Error {
    Error::invalid("User aborted configuration")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_parent_of_a_network_can_be_chosen() {
        let key = MemberConfigKey {
            entity: "network".to_owned(),
            name: "lan".to_owned(),
            key: "parent".to_owned(),
            value: String::new(),
            description: String::new(),
        };
        assert_eq!(check_value(&key, "eth1"), Ok("eth1".to_owned()));
        let error = check_value(&key, "a/b").unwrap_err();
        assert!(
            error.starts_with("Invalid value for network \"lan\" option \"parent\""),
            "{error}"
        );
    }
}
