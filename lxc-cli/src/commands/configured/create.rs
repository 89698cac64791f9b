//! Creation of objects that exist on all members of a cluster: storage pools and networks.

use std::collections::BTreeMap;

use anyhow::{Context as _, bail};
use clap::Args;
use serde::Serialize;
use serde_json::Value;
use shared_api::cluster::Member;
use shared_api::config::Map;
use shared_api::paths;

use crate::client::Client;
use crate::commands::cluster;
use crate::context;

#[derive(Args)]
pub(crate) struct Members {
    /// Cluster member on which to prepare the creation. A later call without this option completes it
    #[arg(long, value_name = "member")]
    pub(crate) target: Option<String>,
    /// Create it on all cluster members at once, without --target. Member-specific keys apply to each member
    #[arg(long, conflicts_with = "target")]
    all_members: bool,
    /// Configuration of a single cluster member. Implies --all-members
    #[arg(long = "member", value_name = "member:key=value", conflicts_with = "target")]
    own: Vec<String>,
}

impl Members {
    /// Sends the requests that create an object. `paths` are those of its collection and of the object. `request`
    /// returns the body for a configuration, and `is_member_key` whether each member has its own value for a key.
    pub(crate) async fn create<R: Serialize>(
        &self,
        client: &Client,
        paths: [&str; 2],
        config: Map,
        is_member_key: fn(&str) -> bool,
        request: impl Fn(Map) -> R,
    ) -> anyhow::Result<()> {
        let [collection, object] = paths;
        let post = async |member: Option<&str>, config| {
            let path = client.in_project(collection, &context::target(member));
            client.create(&path, &request(config)).await
        };
        if !self.all_members && self.own.is_empty() {
            return post(self.target.as_deref(), config).await;
        }
        let object = client.in_project(object, &[]);
        if client.get::<Value>(&object).await.is_ok() {
            bail!("{object} already exists");
        }
        let (each, config): (Map, Map) =
            config.into_iter().partition(|(key, _)| is_member_key(key));
        let mut is_prepared = false;
        let created = async {
            for (member, own) in self.own_configurations(client).await? {
                let own = each.clone().into_iter().chain(own).collect();
                post(Some(&member), own).await.with_context(|| format!("Member {member}"))?;
                is_prepared = true;
            }
            post(None, config).await
        };
        let Err(error) = created.await else { return Ok(()) };
        if is_prepared && client.delete(&object).await.is_err() {
            return Err(error.context(format!("{object} is incomplete and has to be deleted")));
        }
        Err(error)
    }

    /// Returns the configuration of each member.
    async fn own_configurations(&self, client: &Client) -> anyhow::Result<BTreeMap<String, Map>> {
        cluster::check_clustered(client).await?;
        let path = paths::with_query(paths::CLUSTER_MEMBERS, &[("recursion", "1")]);
        let members: Vec<Member> = client.get(&path).await?;
        let mut all: BTreeMap<_, _> =
            members.iter().map(|member| (member.server_name.clone(), Map::new())).collect();
        for text in &self.own {
            let parts =
                text.split_once(':').and_then(|(name, pair)| Some((name, pair.split_once('=')?)));
            let Some((name, (key, value))) = parts else {
                bail!("Bad member:key=value: {text}");
            };
            let own =
                all.get_mut(name).with_context(|| format!("No cluster member called '{name}'"))?;
            own.insert(key.to_owned(), value.to_owned());
        }
        // The server explains why a witness cannot have keys.
        let is_witness = |name: &str| {
            members.iter().any(|member| member.server_name == name && member.is_witness())
        };
        all.retain(|name, own| !is_witness(name) || !own.is_empty());
        Ok(all)
    }
}
