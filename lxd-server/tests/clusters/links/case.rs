//! The two objects of a link.

use super::*;
use crate::client::IMAGE;
use crate::network_rows::add_in_state;
use base::id::TargetId;
use lxd_member::db::tables::backup_targets;
use lxd_member::db::tables::objects::{NETWORKS, State};
use lxd_resources::networks::rename;
use shared_api::config::project_networks::SUBNETS;

const ACLS: &str = "/1.0/network-acls";
const GROUPS: &str = "/1.0/cluster/groups";
const POLICIES: &str = "/1.0/protection/policies";
const ROUTE: &str = "203.0.113.0/24";

/// A link, and the name of its target.
pub(super) struct Case<'a> {
    pub(super) member: &'a Member,
    pub(super) link: &'a Link,
    pub(super) name: String,
}

impl Case<'_> {
    /// Returns the URL of the target.
    pub(super) fn url(&self) -> String {
        format!("{}/{}", self.collection(), self.name)
    }

    pub(super) fn create_target(&self) -> Outcome {
        let name = &self.name;
        match self.link.target {
            Target::BackupTarget => self.add_backup_target(),
            Target::Interface => self.add_pending(name, "bridge", ""),
            Target::Member => {}
            Target::Network if self.link.field == SUBNETS => {
                self.add_pending(name, "physical", &format!("ipv4.routes={ROUTE}"));
            }
            Target::Network if matches!(self.link.holder, Holder::Acl | Holder::Peer) => {
                self.add_pending(name, "ovn", "");
            }
            Target::Network => {
                add(self.member, name, "ovn", "ipv4.address=10.1.0.1/24");
            }
            Target::Peer => {
                self.add_pending(&self.holder(), "ovn", "");
                self.create(&self.collection(), name, json!({"target_network": "far"}))?;
            }
            Target::PlacementGroup => {
                let keys = map("policy=spread rigor=strict");
                self.create(&self.collection(), name, json!({"config": keys}))?;
            }
            Target::Pool => {
                self.create(&self.collection(), name, json!({"driver": "dir"}))?;
            }
            Target::Project => {
                self.create(&self.collection(), name, config("features.networks", "true"))?;
            }
            _ => {
                self.create(&self.collection(), name, json!({}))?;
            }
        }
        Ok(())
    }

    /// Creates the holder, and returns a URL that shows the link.
    pub(super) fn create_holder(&self) -> Outcome<String> {
        let Self { member, link, name } = self;
        let holder = &self.holder();
        match link.holder {
            Holder::Acl => self.create_acl(),
            Holder::Certificate => {
                member.tenant(name)?;
                Ok("/1.0/certificates?recursion=1".to_owned())
            }
            Holder::Group => self.create(GROUPS, holder, self.request()),
            Holder::Image => {
                let alias = member.get(&format!("/1.0/images/aliases/{IMAGE}"))?;
                self.patch(&format!("/1.0/images/{}", alias["target"].as_str().unwrap()))
            }
            Holder::Instance => self.create_instance(),
            Holder::Member => self.patch("/1.0/cluster/members/node1"),
            Holder::Network => {
                let key = link.field.replace('*', "far");
                self.add_pending(holder, "bridge", &format!("{key}={name}"));
                Ok(format!("/1.0/networks/{holder}?target=node1"))
            }
            Holder::NotificationTarget => {
                let config = json!({"url": "(hidden)", "projects": name});
                self.create(
                    "/1.0/notification-targets",
                    holder,
                    json!({"type": "webhook", "config": config}),
                )
            }
            Holder::Peer => self.create_peering(),
            Holder::Policy => self.create(POLICIES, holder, self.request()),
            Holder::Profile => self.create("/1.0/profiles", holder, self.request()),
            Holder::Project => self.create("/1.0/projects", holder, self.request()),
            Holder::Server => self.patch("/1.0"),
            Holder::Snapshot => {
                let url = self.create_instance()?;
                member.snapshot(&url, "first")?;
                member.put(&url, json!({"profiles": ["default"]}))?;
                Ok(format!("{url}/snapshots/first"))
            }
            Holder::Volume if link.target == Target::Pool => {
                let volumes = format!("{}/volumes/custom", self.url());
                self.create(&volumes, holder, json!({})).map(|_| volumes)
            }
            Holder::Volume => self.create(LOCAL, holder, self.request()),
        }
    }

    /// Renames the target. Networks with interfaces only get their new name in the database, because a cluster rejects
    /// the request and a standalone server would change this machine.
    pub(super) fn rename(&self, new: &str) -> Outcome {
        let is_on_host = self.link.target == Target::Interface || self.link.field == SUBNETS;
        if is_on_host && self.link.on_rename != Rule::InUse {
            let renamed = self.member.ctx().db.write_idempotent(|tx| {
                let network = NETWORKS.by_name(tx, &self.name)?.unwrap();
                rename::store(tx, &network, new)
            });
            if self.member.block_on(renamed).is_ok() {
                return Ok(());
            }
        }
        self.member.post(&self.url(), json!({"name": new, "server_name": new})).map(drop)
    }

    /// Returns the name of the holder, which does not contain that of the target.
    fn holder(&self) -> String {
        self.name.replace('n', "h")
    }

    fn collection(&self) -> String {
        let path = match self.link.target {
            Target::Acl => ACLS,
            Target::BackupTarget => "/1.0/backup-targets",
            Target::Group => GROUPS,
            Target::Interface | Target::Network => "/1.0/networks",
            Target::Member => "/1.0/cluster/members",
            Target::Peer => return format!("/1.0/networks/{}/peers", self.holder()),
            Target::PlacementGroup => "/1.0/placement-groups",
            Target::Policy => POLICIES,
            Target::Pool => "/1.0/storage-pools",
            Target::Profile => "/1.0/profiles",
            Target::Project => "/1.0/projects",
            Target::Volume => LOCAL,
            Target::Zone => "/1.0/network-zones",
        };
        path.to_owned()
    }

    /// Returns the part of a request that names the target.
    fn request(&self) -> Value {
        let name = &self.name;
        match self.link.field {
            field @ ("groups" | "profiles") => json!({field: ["default", name]}),
            "members" => json!({"members": [name]}),
            "network" => nic(&format!("network={name}")),
            "parent" => nic(&format!("nictype=bridged parent={name}")),
            "pool" => json!({"devices": {"root": map(&format!("type=disk path=/ pool={name}"))}}),
            "security.acls" => nic(&format!("network=lan security.acls={name}")),
            "source" => disk(name),
            SUBNETS => config(SUBNETS, &format!("{name}:{ROUTE}")),
            key if self.link.target == Target::Volume => config(key, &format!("local/{name}")),
            key => config(key, name),
        }
    }

    fn create(&self, collection: &str, name: &str, mut request: Value) -> Outcome<String> {
        request["name"] = name.into();
        self.member.post(collection, request)?;
        Ok(format!("{collection}/{name}"))
    }

    fn patch(&self, url: &str) -> Outcome<String> {
        self.member.patch(url, self.request()).map(|_| url.to_owned())
    }

    fn create_instance(&self) -> Outcome<String> {
        self.member.on("node1").init(&self.holder(), self.request())?;
        Ok(format!("/1.0/instances/{}", self.holder()))
    }

    fn create_acl(&self) -> Outcome<String> {
        let name = &self.name;
        let selector = match self.link.target {
            Target::Network => {
                let peers = format!("{}/peers", self.url());
                self.create(&peers, "far", json!({"target_network": "far"}))?;
                format!("@{name}/far")
            }
            Target::Peer => format!("@{}/{name}", self.holder()),
            _ => name.clone(),
        };

        let field = self.link.field;
        let direction = if field == "source" { "ingress" } else { "egress" };
        let rule = json!({"action": "allow", "state": "enabled", field: selector});
        self.create(ACLS, &self.holder(), json!({direction: [rule]}))
    }

    fn create_peering(&self) -> Outcome<String> {
        let name = &self.name;
        let holder = self.holder();
        self.add_pending(&holder, "ovn", "");

        let mut project = "default";
        if self.link.target == Target::Project {
            project = name;
            self.add_pending(&format!("{name}/{name}"), "ovn", "");
        }

        let back = json!({"target_project": "default", "target_network": holder});
        self.create(&format!("/1.0/networks/{name}/peers?project={project}"), "back", back)?;
        let forth = json!({"target_project": project, "target_network": name});
        self.create(&format!("/1.0/networks/{holder}/peers"), "forth", forth)
    }

    /// Stores a network that neither the host nor OVN receives.
    fn add_pending(&self, key: &str, kind: &str, keys: &str) {
        add_in_state(self.member, key, kind, keys, State::Pending);
    }

    fn add_backup_target(&self) {
        let target = backup_targets::Target {
            id: TargetId::random(),
            name: self.name.clone(),
            description: String::new(),
            url: self.member.path("missing").display().to_string(),
            repository: String::new(),
            config: map(""),
            secrets: shared_api::offsite::Secrets::default(),
        };
        let stored = self.member.ctx().db.write_idempotent(|tx| backup_targets::store(tx, &target));
        self.member.block_on(stored).unwrap();
    }
}
