//! A cluster of three with every kind of object that its release has, and the comparison of these objects.

use std::{collections::BTreeMap, fs};

use anyhow::{Context, Result, ensure};
use reqwest::Method;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use super::{colleagues, lxc, protected, published, teams};
use crate::{
    api::{Api, block_on},
    host::Host,
    rack::Rack,
};

/// The objects of all releases, besides those of [`crate::cluster::Cluster::form`].
const OBJECTS: &str = "
    config set cluster.join_token_expiry=50y
    project create shop
    project set shop user.owner=sales
    profile create web
    profile set web limits.cpu=1
    profile create small --project shop
    storage create extra dir --target MEMBER
    storage create extra dir
    storage create pending dir --target node1
    network create second --target MEMBER
    network create second ipv4.address=10.159.0.1/24 ipv6.address=fd42:1::1/64
    cluster group create gpu
    cluster group assign node2 default,gpu
    cluster set node2 user.rack=7
    remote add c 10.0.0.1:8443 --accept-certificate --password sekret
";

/// The objects of releases with instances. None is on node3, so that all can be read without it.
const INSTANCES: &str = r#"
    image import /run/tiny.tar.gz --alias tiny
    init tiny web --target node1 --profile default --profile web
    init tiny db --target node2 --storage extra
    file push /run/marker web/etc/marker
    snapshot web first
    query --wait -X POST /1.0/instances/web/backups -d {"name":"kept"}
    storage volume create local data --target node1
    storage volume snapshot local data first
    storage volume attach local data web /srv
    network acl create web
    network acl rule add web ingress action=allow protocol=tcp destination_port=80
    network zone create lxd.example.net
    network zone record create lxd.example.net mail
    network set second security.acls=web dns.zone.forward=lxd.example.net
    network forward create lxdbr0 192.0.2.6 user.owner=sales
    network load-balancer create lxdbr0 192.0.2.7
    cluster rotate-keys
"#;

/// The tokens, which are created last because a key rotation revokes them.
const TOKENS: &str = "
    cluster add spare
    config trust add --name later
";

/// Changes of the objects in [`INSTANCES`]. The file is the stored backup of the release.
const CHANGES: &str = "
    import /run/lxd/kept.tar.gz imported
    file pull imported/etc/marker /run/imported
    storage volume restore local data first
    restore web first
    rename web renamed
    move renamed --target node3
    file pull renamed/etc/marker /run/moved
    init tiny new --target node3
    delete db imported new renamed
    storage volume delete local data
";

/// Creates the files that [`INSTANCES`] needs.
const FILES: &str = r#"
    echo kept >/run/marker
    mkdir -p /run/tiny/rootfs/etc; cd /run/tiny
    printf 'architecture: %s\ncreation_date: 1767225600\n' "$(uname -m)" >metadata.yaml
    tar --create --gzip --file ../tiny.tar.gz metadata.yaml rootfs
"#;

/// The URLs at which the objects are shown. The first release only has the first ones.
const URLS: [&[&str]; 2] = [
    &[
        "/1.0",
        "/1.0/certificates?recursion=1",
        "/1.0/cluster",
        "/1.0/cluster/groups?recursion=1",
        "/1.0/cluster/members?recursion=1",
        "/1.0/networks/lxdbr0",
        "/1.0/networks/second?target=node2",
        "/1.0/profiles?recursion=1",
        "/1.0/profiles?recursion=1&project=shop",
        "/1.0/projects?recursion=1",
        "/1.0/storage-pools?recursion=1",
        "/1.0/storage-pools/extra?target=node2",
    ],
    &[
        "/1.0/images/aliases?recursion=1",
        "/1.0/images?recursion=1",
        "/1.0/instances/db",
        "/1.0/instances/web",
        "/1.0/instances/web/backups?recursion=1",
        "/1.0/instances/web/snapshots?recursion=1",
        "/1.0/network-acls?recursion=1",
        "/1.0/network-zones?recursion=1",
        "/1.0/network-zones/lxd.example.net/records?recursion=1",
        "/1.0/networks/lxdbr0/forwards?recursion=1",
        "/1.0/networks/lxdbr0/load-balancers?recursion=1",
        "/1.0/storage-pools/local/volumes/custom/data",
        "/1.0/storage-pools/local/volumes/custom/data/snapshots?recursion=1",
    ],
];

/// Fields whose values depend on the running daemons. They only have to exist.
const CHANGING: [&str; 5] = ["database", "environment", "last_used_at", "message", "roles"];

/// The responses of a release at node1, by URL.
#[derive(Debug, Serialize, Deserialize)]
pub struct Objects(BTreeMap<String, Value>);

impl Objects {
    /// Creates the objects with the programs of node1.
    pub fn create(rack: &Rack) -> Result<Self> {
        let first = &rack.hosts[0];
        let api = Api::of(first);
        lxc(first, first.flavour, OBJECTS)?;
        let tenant =
            json!({"name": "t", "type": "client", "restricted": true, "projects": ["shop"]});
        Api::trusted(first, first, tenant)?;
        let mut urls = URLS[0].to_vec();
        if api.get("/1.0/instances").is_ok() {
            first.sh(FILES)?;
            lxc(first, first.flavour, INSTANCES)?;
            urls.extend(URLS[1]);
        }
        if api.get(protected::POLICIES).is_ok() {
            protected::create(rack)?;
            urls.extend(protected::URLS);
        }
        if api.get(teams::GROUPS).is_ok() {
            teams::create(first)?;
            urls.extend(teams::URLS);
        }
        if api.get("/1.0")?["api_extensions"].to_string().contains(colleagues::EXTENSION) {
            colleagues::create(first)?;
            urls.extend(colleagues::URLS);
        }
        if api.get(published::INGRESSES).is_ok() {
            published::create(first)?;
            urls.extend(published::URLS);
        }
        lxc(first, first.flavour, TOKENS)?;
        let read = |url: &str| Ok((url.to_owned(), api.get(url).context(url.to_owned())?));
        urls.into_iter().map(read).collect::<Result<_>>().map(Self)
    }

    /// Returns whether the release has instances.
    #[must_use]
    pub fn have_instances(&self) -> bool {
        self.0.contains_key("/1.0/instances/web")
    }

    /// Returns whether the release has the objects of [`protected`].
    #[must_use]
    pub fn have_protection(&self) -> bool {
        self.0.contains_key(protected::POLICIES)
    }

    /// Returns whether the release has the objects of [`teams`].
    pub(super) fn have_teams(&self) -> bool {
        self.0.contains_key(teams::GROUPS)
    }

    /// Returns whether the release has the objects of [`published`].
    pub(super) fn have_ingresses(&self) -> bool {
        self.0.contains_key(published::INGRESSES)
    }

    /// Checks that node1 shows every field of every object as the release did, and that the tokens, the settings of
    /// the client and the files still exist.
    pub fn check(&self, first: &Host) -> Result<()> {
        for (url, former) in &self.0 {
            let present = Api::of(first).get(url).context(url.clone())?;
            let mut changing = CHANGING.to_vec();
            changing.extend(url.contains("/members").then_some("status"));
            ensure!(
                contains(&present, former, &changing),
                "{url} was\n{former}\nand is\n{present}"
            );
        }
        let mut outputs = vec![
            ("cluster list-tokens", "spare"),
            ("config trust list-tokens", "later"),
            ("project list c:", "shop"),
        ];
        outputs.extend(self.have_instances().then_some(("file pull web/etc/marker -", "kept")));
        for (line, expected) in outputs {
            let output = lxc(first, first.flavour, line)?;
            ensure!(output.contains(expected), "lxc {line} lacks {expected}: {output}");
        }
        Ok(())
    }

    /// Restores, imports, moves and deletes the instances and volumes, if the release has them.
    pub fn change(self, first: &Host) -> Result<()> {
        if !self.have_instances() {
            return Ok(());
        }
        if self.have_protection() {
            protected::change(first)?;
        }
        if self.have_teams() {
            teams::change(first)?;
        }
        if self.0.contains_key(colleagues::URLS[0]) {
            colleagues::change(first)?;
        }
        if self.have_ingresses() {
            published::change(first)?;
        }

        let export = Api::of(first).request(Method::GET, "/1.0/instances/web/backups/kept/export");
        let backup = block_on(async { export.send().await?.error_for_status()?.bytes().await })?;
        fs::write(first.data().join("kept.tar.gz"), backup)?;
        lxc(first, first.flavour, CHANGES)?;
        let markers = first.sh("cat /run/imported /run/moved")?;
        ensure!(markers == "kept\nkept\n", "the files contain {markers:?}");
        Ok(())
    }
}

/// Returns whether `present` has all fields and items of `former`.
fn contains(present: &Value, former: &Value, changing: &[&str]) -> bool {
    match (present, former) {
        (Value::Object(present), Value::Object(former)) => former.iter().all(|(key, former)| {
            present.get(key).is_some_and(|present| match former.as_object() {
                _ if !changing.contains(&key.as_str()) => contains(present, former, changing),
                Some(fields) => fields.keys().all(|field| present.get(field).is_some()),
                None => true,
            })
        }),
        (Value::Array(present), Value::Array(former)) => {
            former.iter().all(|former| present.iter().any(|item| contains(item, former, changing)))
        }
        _ => present == former,
    }
}
