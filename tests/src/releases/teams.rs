//! The objects that the fourth release has added: identities, placement groups, floating addresses, notification
//! targets, virtual machines and the domain certificate.

use anyhow::{Result, ensure};

use super::lxc;
use crate::{daemon::LIMIT, flavour::Flavour, host::Host, wait::wait_until};

/// A URL that only releases with these objects have.
pub(super) const GROUPS: &str = "/1.0/auth/groups?recursion=1";

/// The URLs at which the objects are shown.
pub(super) const URLS: [&str; 7] = [
    GROUPS,
    "/1.0/auth/identities?recursion=1",
    "/1.0/auth/identity-provider-groups?recursion=1",
    "/1.0/cluster/domain-certificate",
    "/1.0/instances/machine",
    "/1.0/instances/machine/snapshots?recursion=1",
    "/1.0/placement-groups?recursion=1",
];

/// The instance `heir` continues its backups under another id.
const OBJECTS: &str = "
    auth group create sales
    auth group permission add sales project shop operator
    auth identity create bearer/ci --group sales
    auth identity create tls/pending --group sales
    auth identity-provider-group create staff
    auth identity-provider-group group add staff sales
    config set cluster.failover_time=12
    protect suspend --for 1s
    network forward create second 10.0.0.50 floating=true floating.api=true
    notification target create chat webhook url=http://127.0.0.1:9/hook label=berlin
    placement-group create apart policy=spread rigor=strict
    init --empty --vm machine --target node2 --device root,size=1MiB --config placement.group=apart
    snapshot machine first
    init tiny heir --target node2
    backup create offsite heir
    delete heir
    backup restore offsite heir --target node2
    config set acme.ca_url=https://127.0.0.1:1 acme.domain=lxd.example.test
";

/// Creates a bearer token and the domain certificate, which the home directory keeps.
const CREDENTIALS: &str = r"
    cd
    lxc auth identity token issue bearer/ci --expiry 50y >token
    openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -days 18000 -subj /CN=lxd \
        -addext subjectAltName=DNS:lxd.example.test -addext basicConstraints=CA:FALSE \
        -keyout domain.key -out domain.crt
    lxc cluster domain-certificate upload domain.crt domain.key
";

/// Uses the floating address, the domain certificate, the token and its permission in one request.
const VISIT: &str = r#"
    curl --fail --max-time 5 --cacert ~/domain.crt --resolve lxd.example.test:8443:10.0.0.50 \
        --header "Authorization: Bearer $(cat ~/token)" https://lxd.example.test:8443/1.0/projects/shop
"#;

const REQUESTS: &str = "
    auth group create round
    auth group permission add round server viewer
    auth identity create bearer/round --group round
    auth identity token issue bearer/round
    auth identity list
    auth identity delete bearer/round
    auth group delete round
    placement-group create round policy=spread rigor=permissive
    placement-group delete round
    notification target create round webhook url=http://127.0.0.1:9/round
    notification target list
    notification target delete round
    protect suspend --for 1m
    protect resume
    network forward list second
    cluster domain-certificate show
    cluster rebalance --dry-run
    query /1.0/cluster/doctor
    query /1.0/cluster/members/MEMBER/usage
    snapshot machine round
    delete machine/round
";

const CHANGES: &str = "
    restore machine first
    move machine --target node3
    delete machine
    placement-group delete apart
    backup restore offsite heir --replace
    notification target delete chat
    auth identity token revoke bearer/ci
";

/// Creates the objects with the programs of node1, after those of the third release.
pub(super) fn create(first: &Host) -> Result<()> {
    lxc(first, first.flavour, OBJECTS)?;
    first.sh(CREDENTIALS)?;

    visit(first)
}

/// Sends requests about the objects, which must succeed during an upgrade.
pub(super) fn use_objects(host: &Host, client: Flavour) -> Result<()> {
    lxc(host, client, REQUESTS).map(drop)
}

/// Uses the credentials of the release, and changes and deletes its objects.
pub(super) fn change(first: &Host) -> Result<()> {
    visit(first)?;
    use_objects(first, first.flavour)?;

    // The response for a target also has its latest delivery, which changes.
    let label = lxc(first, first.flavour, "notification target get chat label")?;
    ensure!(label == "berlin\n", "the notification target has the label {label:?}");

    lxc(first, first.flavour, CHANGES)?;
    wait_until("the token is rejected", LIMIT, || first.sh(VISIT).err()).map(drop)
}

fn visit(first: &Host) -> Result<()> {
    wait_until("the token is accepted at the floating address", LIMIT, || first.sh(VISIT).ok())
        .map(drop)
}
