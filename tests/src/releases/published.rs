//! The objects that the sixth release has added: ingresses with their routes and certificates, published ports, cluster
//! links and replicators.

use anyhow::{Result, ensure};

use super::lxc;
use crate::{daemon::LIMIT, flavour::Flavour, host::Host, wait::wait_until};

/// A URL that only releases with these objects have.
pub(super) const INGRESSES: &str = "/1.0/ingresses?recursion=1";

/// The URLs at which the objects are shown.
pub(super) const URLS: [&str; 4] = [
    INGRESSES,
    "/1.0/cluster/links?recursion=1",
    "/1.0/ingresses/public/routes?recursion=1",
    "/1.0/instances/site",
];

/// Tokens would otherwise expire after a week, also that of the link and those that are created later.
const OBJECTS: &str = "
    config set core.remote_token_expiry=50y
    init tiny site --target node2
    config device add site http proxy listen=tcp:0.0.0.0:8081 connect=tcp:0.0.0.0:80 publish=true
    ingress create public http.port=8080 https.port=8444 hold=1 --target node1
    cluster link create far
    project create mirrored
    replicator create dr cluster=far --project mirrored
";

/// Uploads the certificate of the fourth release before the route, which would otherwise order one.
const ROUTE: &str = "
    cd
    lxc ingress certificate upload public lxd.example.test domain.crt domain.key
    lxc ingress route add public lxd.example.test site:80
";

/// Only succeeds if the ingress presents the certificate. The backend is stopped, so the response is an error page.
const VISIT: &str = r"
    curl --max-time 10 --cacert ~/domain.crt --resolve lxd.example.test:8444:10.0.0.1 \
        https://lxd.example.test:8444/
";

const REQUESTS: &str = "
    ingress list
    ingress route add public round.example.test site:80 tls=off
    ingress route list public
    ingress route remove public round.example.test
    ingress certificate list public
    ingress info public
    cluster link create round
    cluster link list
    cluster link delete round
    replicator list --project mirrored
    replicator show dr --project mirrored
";

const CHANGES: &str = "
    move site --target node3
    ingress route remove public lxd.example.test
    ingress delete public
    delete site
    replicator delete dr --project mirrored
    cluster link delete far
";

/// Creates the objects with the programs of node1, after those of the fifth release.
pub(super) fn create(first: &Host) -> Result<()> {
    lxc(first, first.flavour, OBJECTS)?;
    first.sh(ROUTE)?;

    visit(first)
}

/// Sends requests about the objects, which must succeed during an upgrade.
pub(super) fn use_objects(host: &Host, client: Flavour) -> Result<()> {
    lxc(host, client, REQUESTS).map(drop)
}

/// Uses the certificate of the release, and changes and deletes its objects.
pub(super) fn change(first: &Host) -> Result<()> {
    visit(first)?;
    use_objects(first, first.flavour)?;

    // The response for a replicator also has its latest run, which changes.
    let link = lxc(first, first.flavour, "replicator get dr cluster --project mirrored")?;
    ensure!(link == "far\n", "the replicator has the link {link:?}");

    lxc(first, first.flavour, CHANGES).map(drop)
}

fn visit(first: &Host) -> Result<()> {
    wait_until("the ingress presents its certificate", LIMIT, || first.sh(VISIT).ok()).map(drop)
}
