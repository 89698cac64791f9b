//! The requests of lxd-ui, without a browser, and the separate address for metrics.

use anyhow::{Context, Result, ensure};
use futures::StreamExt;
use reqwest::Method;
use serde_json::{Value, json};
use tests::{
    api::{Api, block_on, run_at},
    cluster::Cluster,
    daemon::Daemon,
    flavour::Flavour,
    host::Host,
    rack::Rack,
};
use tokio_tungstenite::tungstenite::Message;

/// Creates one object of each kind, and a second project with an instance and a volume.
const OBJECTS: &str = "
lxc launch demo:busybox web --target node2
lxc snapshot web
lxc storage volume create local data --target node1
lxc storage volume snapshot local data
lxc network forward create lxdbr0 192.0.2.1
lxc network load-balancer create lxdbr0 192.0.2.2
lxc network acl create acl
lxc network zone create lxd.example
lxc network zone record create lxd.example www
lxc project create team -c features.images=false
lxc profile show default | lxc profile edit default --project team
lxc launch demo:busybox db --project team --target node2
lxc storage volume create local logs --project team --target node2";

/// The paths of those objects that lxd-ui can save. Storage pools have no ETag, as in LXD, and it expects none.
const EDITABLE: [&str; 14] = [
    "instances/web",
    "instances/web/snapshots/snap0",
    "profiles/default",
    "projects/team",
    "storage-pools/local/volumes/custom/data",
    "storage-pools/local/volumes/custom/data/snapshots/snap0",
    "networks/lxdbr0",
    "networks/lxdbr0/forwards/192.0.2.1",
    "networks/lxdbr0/load-balancers/192.0.2.2",
    "network-acls/acl",
    "network-zones/lxd.example",
    "network-zones/lxd.example/records/www",
    "cluster/members/node2",
    "cluster/groups/default",
];

#[test]
fn the_pages_of_lxd_ui_list_and_save_objects() -> Result<()> {
    let rack = Rack::new("web-clients", Flavour::Ours, 2)?;
    let _cluster = Cluster::form(&rack)?;
    rack.serve_images()?;
    let host = &rack.hosts[0];
    host.sh(OBJECTS)?;
    let api = Api::of(host);
    objects_with_recursion_have_their_etag(&api)?;
    allocations_list_all_addresses(host)?;
    let volumes = api.get("/1.0/storage-volumes/custom?recursion=1")?;
    ensure!(column(&volumes, "name") == ["data", "data/snap0"], "{volumes}");
    ensure!(column(&volumes, "pool") == ["local", "local"], "{volumes}");
    all_projects_are_those_of_a_restricted_client(host)?;
    block_on(sockets_end_with_a_close_frame(&api))?;
    rack.finish()
}

#[test]
fn metrics_address_serves_nothing_else() -> Result<()> {
    let rack = Rack::new("metrics-address", Flavour::Ours, 1)?;
    let host = &rack.hosts[0];
    let daemon = Daemon::start_ready(host)?;
    // Without extensions, OpenSSL creates a certificate of version 1.
    host.sh("cd; openssl req -new -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes \
            -subj /CN=old -keyout key | openssl x509 -req -signkey key -out old.crt
        lxc config trust add old.crt
        lxc config set core.https_address=127.0.0.1 core.metrics_address=127.0.0.1")?;
    let status = |request: &str| {
        let options = "-sk -o /dev/null -w '%{http_code}'";
        host.sh(&format!("cd; curl {options} https://127.0.0.1:{request} || :"))
    };
    let trusted = |request: &str| status(&format!("{request} --cert old.crt --key key"));
    let taken = host.lxc(&["config", "set", "core.metrics_address=127.0.0.1:8443"]);
    ensure!(format!("{taken:?}").contains("Cannot listen on metrics socket"), "{taken:?}");
    daemon.stop()?;
    let _daemon = Daemon::start_ready(host)?;
    ensure!(status("9100/1.0/metrics")? == "403");
    for (request, expected) in [
        ("9100/1.0/metrics", "200"),
        ("9100/1.0/profiles", "404"),
        ("9100/1.0 -X PATCH -d {}", "404"),
        ("8443/1.0/profiles", "200"),
    ] {
        ensure!(trusted(request)? == expected, "{request}");
    }
    host.lxc(&["config", "unset", "core.metrics_address"])?;
    ensure!(trusted("9100/1.0/metrics")? == "000");
    rack.finish()
}

/// Saves each object as lxd-ui does, with all fields that it has received.
fn objects_with_recursion_have_their_etag(api: &Api) -> Result<()> {
    for path in EDITABLE.map(|path| format!("/1.0/{path}")) {
        let shown = api.call(Method::GET, &format!("{path}?project=default&recursion=2"), None)?;
        let etag = shown.etag.clone().with_context(|| format!("{path} has no ETag"))?;
        let object = shown.metadata()?;
        let saved = block_on(api.send_if(Method::PUT, &path, Some(&object), Some(&etag)))?;
        let saved = saved.metadata().context(path.clone())?;
        if let Some(id) = saved["id"].as_str() {
            let ended = api.get(&format!("/1.0/operations/{id}/wait"))?;
            ensure!(ended["status"] == "Success", "{path}: {ended}");
        }
    }
    Ok(())
}

fn allocations_list_all_addresses(host: &Host) -> Result<()> {
    let list = host.sh("lxc network list-allocations -f csv")?;
    let address = host.sh("lxc config get web volatile.eth0.ipv4.address")?;
    let instance =
        format!("/1.0/instances/web,{}/32,lxdbr0,instance,true,00:16:3e", address.trim());
    for row in [
        instance.as_str(),
        ".0/24,lxdbr0,network,true,",
        "/1.0/networks/lxdbr0/forwards/192.0.2.1,192.0.2.1/32,lxdbr0,network-forward,false,",
        "/load-balancers/192.0.2.2,192.0.2.2/32,lxdbr0,network-load-balancer,false,",
    ] {
        ensure!(list.contains(row), "{row} is missing in {list}");
    }
    ensure!(!list.contains("team"), "{list}");
    let all = host.sh("lxc network list-allocations --all-projects -c u -f csv")?;
    ensure!(all.contains("/1.0/instances/db?project=team\n") && all.contains("/web\n"), "{all}");
    Ok(())
}

fn all_projects_are_those_of_a_restricted_client(host: &Host) -> Result<()> {
    let entry = json!({"type": "client", "restricted": true, "projects": ["team"]});
    let tenant = Api::trusted(host, host, entry)?;
    let admin = Api::of(host);
    let occupy = |path: &str| -> Result<String> {
        let operation = admin.post(path, &json!({"command": ["tail", "-f", "/dev/null"]}))?;
        Ok(operation["id"].as_str().context("no id")?.to_owned())
    };
    let secret = occupy("/1.0/instances/web/exec")?;
    let running = occupy("/1.0/instances/db/exec?project=team")?;
    let operations = admin.get("/1.0/operations?all-projects=true")?.to_string();
    ensure!(operations.contains(&secret) && operations.contains(&running), "{operations}");
    run_at(host, async || {
        let mut events = tenant.websocket("/1.0/events?type=lifecycle&all-projects=true").await?;
        for project in ["default", "team"] {
            let path = format!("/1.0/profiles?project={project}");
            admin.send(Method::POST, &path, Some(&json!({"name": "new"}))).await?.metadata()?;
        }
        let event = loop {
            if let Message::Text(text) = events.next().await.context("no event")??
                && text.contains("profile-created")
            {
                break text;
            }
        };
        ensure!(event.contains("/1.0/profiles/new?project=team"), "{event}");
        for (list, own) in [
            ("instances", "/db?"),
            ("storage-volumes", "/logs?"),
            ("storage-pools/local/volumes", "/logs?"),
            ("network-allocations", "/db?"),
            ("operations", running.as_str()),
        ] {
            let path = format!("/1.0/{list}?all-projects=true");
            let shown = tenant.send(Method::GET, &path, None).await?.metadata()?.to_string();
            let foreign = ["/web", "/data", secret.as_str()];
            let is_hidden = !foreign.iter().any(|name| shown.contains(name));
            ensure!(shown.contains(own) && is_hidden, "{list}: {shown}");
        }
        Ok(())
    })
}

/// Checks the end that lxd-ui expects from both sockets of a terminal: a close frame without a code.
async fn sockets_end_with_a_close_frame(api: &Api) -> Result<()> {
    let exec = json!({"command": ["sh"], "interactive": true, "wait-for-websocket": true});
    let operation = api.send(Method::POST, "/1.0/instances/web/exec", Some(&exec)).await?;
    let operation = operation.metadata()?;
    let connect = async |name: &str| {
        let [id, secret] = [&operation["id"], &operation["metadata"]["fds"][name]]
            .map(|text| text.as_str().unwrap_or_default());
        api.websocket(&format!("/1.0/operations/{id}/websocket?secret={secret}")).await
    };
    let data = connect("0").await?;
    let mut control = connect("control").await?;
    // The server ends the program, and then the other socket.
    control.close(None).await?;
    for socket in [data, control] {
        let last = socket.collect::<Vec<_>>().await.into_iter().map_while(Result::ok).last();
        ensure!(last == Some(Message::Close(None)), "{last:?}");
    }
    Ok(())
}

fn column<'a>(list: &'a Value, field: &str) -> Vec<&'a str> {
    let rows = list.as_array().into_iter().flatten();
    rows.filter_map(|row| row[field].as_str()).collect()
}
