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
const INGRESSES: &str = "/1.0/ingresses";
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
            Referent::BackupTarget => self.add_backup_target(),
            Referent::Interface => self.add_pending(name, "bridge", ""),
            Referent::Instance => self.member.init(name, json!({}))?,
            Referent::Ingress => self.create_ingress(name)?,
            Referent::Member => {}
            Referent::Network if self.link.field == SUBNETS => {
                self.add_pending(name, "physical", &format!("ipv4.routes={ROUTE}"));
            }
            Referent::Network if matches!(self.link.holder, Referrer::Acl | Referrer::Peer) => {
                self.add_pending(name, "ovn", "");
            }
            Referent::Network => {
                add(self.member, name, "ovn", "ipv4.address=10.1.0.1/24");
            }
            Referent::Peer => {
                self.add_pending(&self.holder(), "ovn", "");
                self.create(&self.collection(), name, json!({"target_network": "far"}))?;
            }
            Referent::PlacementGroup => {
                let keys = map("policy=spread rigor=strict");
                self.create(&self.collection(), name, json!({"config": keys}))?;
            }
            Referent::Pool => {
                self.create(&self.collection(), name, json!({"driver": "dir"}))?;
            }
            Referent::Project => {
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
            Referrer::Acl => self.create_acl(),
            Referrer::Certificate => {
                member.tenant(name)?;
                Ok("/1.0/certificates?recursion=1".to_owned())
            }
            Referrer::Group => self.create(GROUPS, holder, self.request()),
            Referrer::Image => {
                let alias = member.get(&format!("/1.0/images/aliases/{IMAGE}"))?;
                self.patch(&format!("/1.0/images/{}", alias["target"].as_str().unwrap()))
            }
            Referrer::Instance => self.create_instance(),
            Referrer::Member => self.patch("/1.0/cluster/members/node1"),
            Referrer::Network => {
                let key = link.field.replace('*', "far");
                self.add_pending(holder, "bridge", &format!("{key}={name}"));
                Ok(format!("/1.0/networks/{holder}?target=node1"))
            }
            Referrer::NotificationTarget => {
                let config = json!({"url": "(hidden)", "projects": name});
                self.create(
                    "/1.0/notification-targets",
                    holder,
                    json!({"type": "webhook", "config": config}),
                )
            }
            Referrer::Peer => self.create_peering(),
            Referrer::Policy => self.create(POLICIES, holder, self.request()),
            Referrer::Profile => self.create("/1.0/profiles", holder, self.request()),
            Referrer::Project => self.create("/1.0/projects", holder, self.request()),
            Referrer::Route => self.create_route(),
            Referrer::Server => self.patch("/1.0"),
            Referrer::Snapshot => {
                let url = self.create_instance()?;
                member.snapshot(&url, "first")?;
                member.put(&url, json!({"profiles": ["default"]}))?;
                Ok(format!("{url}/snapshots/first"))
            }
            Referrer::Volume if link.target == Referent::Pool => {
                let volumes = format!("{}/volumes/custom", self.url());
                self.create(&volumes, holder, json!({})).map(|_| volumes)
            }
            Referrer::Volume => self.create(LOCAL, holder, self.request()),
        }
    }

    /// Renames the target. Networks with interfaces only get their new name in the database, because a cluster rejects
    /// the request and a standalone server would change this machine.
    pub(super) fn rename(&self, new: &str) -> Outcome {
        let is_on_host = self.link.target == Referent::Interface || self.link.field == SUBNETS;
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
            Referent::Acl => ACLS,
            Referent::BackupTarget => "/1.0/backup-targets",
            Referent::Group => GROUPS,
            Referent::Interface | Referent::Network => "/1.0/networks",
            Referent::Ingress => INGRESSES,
            Referent::Instance => "/1.0/instances",
            Referent::Member => "/1.0/cluster/members",
            Referent::Peer => return format!("/1.0/networks/{}/peers", self.holder()),
            Referent::PlacementGroup => "/1.0/placement-groups",
            Referent::Policy => POLICIES,
            Referent::Pool => "/1.0/storage-pools",
            Referent::Profile => "/1.0/profiles",
            Referent::Project => "/1.0/projects",
            Referent::Volume => LOCAL,
            Referent::Zone => "/1.0/network-zones",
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
            key @ "oci.network" => json!({"config": {"image.type": "oci", key: name}}),
            "parent" => nic(&format!("nictype=bridged parent={name}")),
            "pool" => json!({"devices": {"root": map(&format!("type=disk path=/ pool={name}"))}}),
            "security.acls" => nic(&format!("network=lan security.acls={name}")),
            "source" => disk(name),
            SUBNETS => config(SUBNETS, &format!("{name}:{ROUTE}")),
            key if self.link.target == Referent::Volume => config(key, &format!("local/{name}")),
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

    /// Creates an ingress whose ports follow from the number in the target's name.
    fn create_ingress(&self, name: &str) -> Outcome {
        let number = self.name.trim_matches(char::is_alphabetic);
        let ports = map(&format!("http.port=1{number} https.port=2{number}"));
        self.create(INGRESSES, name, json!({"config": ports})).map(drop)
    }

    fn create_route(&self) -> Outcome<String> {
        let Self { member, link, name } = self;
        let holder = self.holder();
        self.create_ingress(&holder)?;
        member.init(&holder, json!({}))?;

        let to = |instance| json!([{"instance": instance, "port": 80}]);
        let routes = format!("{INGRESSES}/{holder}/routes");
        let request = match link.field {
            "backends" => json!({"backends": to(name)}),
            key => json!({"backends": to(&holder), "config": {key: format!("http://{name}")}}),
        };
        self.create(&routes, &holder, request)
    }

    fn create_acl(&self) -> Outcome<String> {
        let name = &self.name;
        let selector = match self.link.target {
            Referent::Network => {
                let peers = format!("{}/peers", self.url());
                self.create(&peers, "far", json!({"target_network": "far"}))?;
                format!("@{name}/far")
            }
            Referent::Peer => format!("@{}/{name}", self.holder()),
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
        if self.link.target == Referent::Project {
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
            secrets: shared_api::backups::Secrets::default(),
        };
        let stored = self.member.ctx().db.write_idempotent(|tx| backup_targets::store(tx, &target));
        self.member.block_on(stored).unwrap();
    }
}
