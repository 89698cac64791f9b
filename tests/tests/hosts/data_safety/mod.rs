//! Operations only destroy the data that they have created or that the user has named.

mod attributes;
mod file_leases;
mod model;
mod protected;
mod random_steps;

use anyhow::{Result, ensure};
use serde_json::json;
use tests::{
    api::Api,
    cluster::Cluster,
    daemon::{Daemon, LIMIT},
    flavour::Flavour,
    host::Host,
    rack::Rack,
    wait::wait_until,
};

use crate::commands::refused;

/// Prints the files named `marker` in all pools with their contents.
const MARKERS: &str = "cd /run/lxd/storage-pools; find . -name marker -exec grep -H . {} + | sort";

#[test]
fn data_that_is_newer_than_a_restored_database_survives() -> Result<()> {
    let rack = Rack::new("newer-data", Flavour::Ours, 1)?;
    let host = &rack.hosts[0];
    let mut cluster = Cluster::form(&rack)?;
    rack.serve_images()?;
    script(
        host,
        "lxc init demo:busybox old; lxc init demo:busybox hidden; lxc export old old.tgz",
    )?;
    script(
        host,
        "lxc storage volume create local unfinished; lxc storage volume create local known
        lxc cluster backup b.db
        lxc init demo:busybox late; lxc storage volume create local late
        cd /run/lxd/storage-pools/local
        for volume in containers/* custom/*; do echo $volume >$volume/marker; done
        lxc snapshot late; lxc snapshot old; lxc storage volume snapshot local known",
    )?;
    let before = host.sh(MARKERS)?;
    cluster.daemons.remove(0).stop()?;
    script(host, "echo yes | lxd cluster restore b.db")?;
    let daemon = Daemon::start_ready(host)?;
    // Rows of an unfinished deletion and creation do not own data either, unless a job says so.
    host.lxd(&["sql", "global", "UPDATE instances SET state = 3 WHERE name = 'hidden'"], "")?;
    let unfinished = "UPDATE storage_volumes SET state = 0 WHERE name = 'unfinished'";
    host.lxd(&["sql", "global", unfinished], "")?;
    daemon.stop()?;
    let _daemon = Daemon::start_ready(host)?;
    for line in [
        "init demo:busybox late",
        "init demo:busybox hidden",
        "import old.tgz late",
        "copy old late",
        "rename old late",
        "snapshot old snap0",
        "storage volume create local late",
        "storage volume create local unfinished",
        "storage volume rename local known late",
        "storage volume snapshot local known snap0",
    ] {
        refused(script(host, &format!("lxc {line}")), "run \"lxd recover\"")?;
        ensure!(host.sh(MARKERS)? == before, "{line}: {}", host.sh(MARKERS)?);
    }
    // A schedule would otherwise fail for ever.
    script(host, "lxc snapshot old; lxc delete old/snap1")?;
    ensure!(host.sh(MARKERS)? == before);
    rack.finish()
}

#[test]
fn waiting_and_failing_requests_keep_the_snapshots() -> Result<()> {
    let rack = Rack::new("queued-snapshots", Flavour::Ours, 3)?;
    let mut cluster = Cluster::form(&rack)?;
    rack.serve_images()?;
    let host = &rack.hosts[0];
    let api = Api::of(&rack.hosts[0]);
    script(
        host,
        "lxc init demo:busybox web --target node3; lxc copy web copy --target node1; lxc snapshot copy a
        lxc storage volume create local data --target node3
        lxc storage volume copy local/data local/copy --destination-target node1
        lxc storage volume snapshot local copy a",
    )?;
    let state = || {
        let stored = host.sh("cd /run/lxd/storage-pools/local; echo *-snapshots/*/*")?;
        let listed = ["instances/copy", "storage-pools/local/volumes/custom/copy"]
            .map(|url| api.get(&format!("/1.0/{url}/snapshots")).map(|all| all.to_string()));
        anyhow::Ok(stored + &listed.into_iter().collect::<Result<String>>()?)
    };
    let before = state()?;

    // The refresh holds the lock of the copy while the owner of the original does not answer.
    cluster.daemons[2].pause()?;
    let source = json!({"type": "copy", "source": "web", "refresh": true, "instance_only": true});
    api.post("/1.0/instances", &json!({"name": "copy", "source": source}))?;
    let snapshots = "/1.0/instances/copy/snapshots";
    api.post(&format!("{snapshots}/a"), &json!({"name": "keep"}))?;
    api.post(snapshots, &json!({"name": "a"}))?;
    api.delete(&format!("{snapshots}/a"))?;
    cluster.daemons[2].resume()?;
    let renamed = before
        .replace("/copy/a ", "/copy/keep ")
        .replace("copy/snapshots/a\"][", "copy/snapshots/keep\"][");
    wait_until("only the renamed snapshot remains", LIMIT, || {
        let is_idle = api.get("/1.0/operations").ok()?["running"].is_null();
        (is_idle && state().ok()? == renamed).then_some(())
    })?;

    cluster.daemons.remove(2).kill()?;
    for line in [
        "copy web copy --refresh",
        "storage volume copy local/data local/copy --refresh --destination-target node1",
    ] {
        refused(script(host, &format!("lxc {line}")), "cannot be reached")?;
    }
    // The client may already fail when it reads the original, so the requests are also sent directly.
    let volume = json!({"type": "copy", "name": "data", "pool": "local", "refresh": true});
    for (url, source) in [
        ("/1.0/instances", json!({"type": "copy", "source": "web", "refresh": true})),
        ("/1.0/storage-pools/local/volumes/custom", volume),
    ] {
        let operation = api.post(url, &json!({"name": "copy", "source": source}))?;
        let id = operation["id"].as_str().unwrap_or_default();
        let ended = api.get(&format!("/1.0/operations/{id}/wait"))?;
        ensure!(ended["status"] == "Failure", "{ended}");
    }
    ensure!(state()? == renamed, "{}", state()?);
    rack.finish()
}

/// Runs a round for the only instance of a cluster on its member.
fn replicate(owner: &Host) -> Result<()> {
    let api = Api::of(owner);
    let query = json!({"database": "global", "query": "SELECT id FROM instances"});
    let id = api.post("/internal/sql", &query)?["Results"][0]["rows"][0][0].take();

    api.post(&format!("/internal/test/rounds/{id}"), &json!({})).map(drop)
}

/// Runs commands in the folder of a host until one fails.
fn script(host: &Host, lines: &str) -> Result<String> {
    host.sh(&format!("cd {}; {lines}", host.folder.display()))
}
