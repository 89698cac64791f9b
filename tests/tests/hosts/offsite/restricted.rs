//! The backups that restricted clients see and restore.

use anyhow::{Context, Result, ensure};
use reqwest::Method;
use serde_json::{Value, json};
use tests::{
    api::{Api, Reply, run_at},
    failover::Driver,
    host::Host,
    offsite,
};

use super::scene::{Scene, TARGET};
use super::schedules::{SCHEDULED, pass_time, run_due};
use crate::commands::refused;

#[test]
fn restricted_clients_only_see_and_restore_their_projects() -> Result<()> {
    let scene = Scene::form("restricted", 2, Driver::Dir)?;
    scene.run(
        0,
        "lxc project create p -c features.images=false
        lxc profile device add default root disk path=/ pool=local --project p
        lxc init busybox secret; lxc init busybox own --project p --target node2
        lxc init busybox mighty --project p -c security.privileged=true
        lxc init busybox busy --project p -c limits.processes=20000 -c security.idmap.isolated=false
        lxc backup create offsite busy --project p; lxc delete busy --project p
        lxc backup create offsite secret; lxc backup create offsite --database
        lxc backup create offsite mighty --project p; lxc delete mighty --project p
        lxc project set p restricted=true restricted.backups=allow",
    )?;
    let host = scene.host(0);
    wait(host, post(host, "/backups?project=p", json!({"type": "instance", "name": "own"}))?)?;
    for query in ["project=p", "all-projects=true"] {
        let listed = get(host, &format!("/backups?{query}"))?.body["metadata"].to_string();
        ensure!(!listed.contains("secret") && !listed.contains("database"), "{query}: {listed}");
    }
    ensure!(get(host, "/backups?project=p")?.metadata()?.as_array().map(Vec::len) == Some(3));
    let target = get(host, "")?.metadata()?;
    ensure!(target["url"] == "" && target["config"] == json!({}), "{target}");
    wait(host, post(host, "/restore?project=p", restore_request("p", "own", "copy"))?)?;
    // The limits that the restriction has brought prevent no restore.
    wait(host, post(host, "/restore?project=p", restore_request("p", "busy", ""))?)?;

    let before = scene.inventory()?;
    let privileged =
        wait(host, post(host, "/restore?project=p", restore_request("p", "mighty", ""))?);
    refused(privileged, "rivileged")?;
    reject_foreign(&scene)?;
    scene.wait_inventory(&before)?;
    scene.finish()
}

#[test]
fn backups_stay_with_their_project_when_another_one_takes_its_name() -> Result<()> {
    let scene = Scene::form("namesakes", 1, Driver::Dir)?;
    let create = "lxc project create p -c features.images=false -c features.profiles=false";
    let save = "lxc init busybox own --project p; lxc backup create offsite own --project p";
    let delete = "lxc delete own --project p";
    scene.run(0, &format!("{create}; {save}; {delete}; lxc project rename p renamed"))?;
    scene.run(0, &format!("{create}; {save}; {delete}; lxc project delete p; {create}"))?;

    let host = scene.host(0);
    ensure!(get(host, "/backups?all-projects=true")?.metadata()? == json!([]));
    for backup in Api::of(host)
        .get(&format!("{TARGET}/backups?all-projects=true"))?
        .as_array()
        .into_iter()
        .flatten()
    {
        let source = json!({"type": "instance", "id": backup["id"]});
        let reply = post(host, "/files?project=p", json!({"source": source, "path": "/"}))?;
        ensure!(reply.status == 404, "{reply:?}");
    }
    scene.run(0, "lxc backup restore offsite own --project renamed")?;

    // A permission on an instance only shows its backups.
    let listed = scene.run(
        0,
        &format!(
            "lxc init busybox other --project p; lxc backup create offsite other --project p
            {save}; lxc auth group create team; lxc auth identity create bearer/ci --group team
            lxc auth group permission add team instance own can_manage_backups project=p
            curl -fks -H \"Authorization: Bearer $(lxc auth identity token issue bearer/ci)\" \\
                https://10.0.0.1:8443{TARGET}/backups?project=p"
        ),
    )?;
    ensure!(
        listed.matches("\"name\":\"own\"").count() == 1 && !listed.contains("\"name\":\"other\""),
        "{listed}"
    );
    scene.finish()
}

#[test]
fn backups_of_another_cluster_are_hidden_until_an_administrator_restores_their_object() -> Result<()>
{
    let first = Scene::form("first-site", 1, Driver::Dir)?;
    let second = Scene::form("second-site", 1, Driver::Dir)?;
    let create = "lxc project create p -c features.images=false -c features.profiles=false";
    first.run(0, &format!("{create}; lxc init busybox own --project p"))?;
    first.run(0, "lxc backup create offsite own --project p")?;
    second.run(0, &format!("{create}; lxc backup target remove offsite"))?;
    offsite::add_target(second.host(0), "offsite", &first.repository.url(), "")?;

    let host = second.host(0);
    let id = second.backups(0, "own")?.remove(0)["id"].take();
    let files = || {
        post(
            host,
            "/files?project=p",
            json!({"source": {"type": "instance", "id": id}, "path": "/"}),
        )
    };
    ensure!(get(host, "/backups?project=p")?.metadata()? == json!([]));
    ensure!(files()?.status == 404);
    refused(
        wait(host, post(host, "/restore?project=p", restore_request("p", "own", ""))?),
        "found",
    )?;

    second.run(0, "lxc backup restore offsite own --project p")?;
    ensure!(get(host, "/backups?project=p")?.metadata()?[0]["id"] == id);
    ensure!(files()?.status == 200);
    second.finish()?;
    first.finish()
}

#[test]
fn neither_restrictions_nor_the_keys_of_a_tenant_reduce_the_backups_of_a_policy() -> Result<()> {
    let scene = Scene::form("bound", 1, Driver::Dir)?;
    scene.run(
        0,
        &format!(
            "lxc protect create gold {SCHEDULED} backups.keep=last=2
            lxc project create p --storage local -c features.images=false -c protect.policy=gold
            lxc project set p restricted=true
            lxc init busybox own --project p -c backups.keep=last=1 -c backups.schedule=@never"
        ),
    )?;
    for _ in 0..3 {
        pass_time(&scene, 0)?;
        run_due(&scene, &[0])?;
    }

    let all = scene.backups(0, "own")?;
    ensure!(all.len() == 3, "{all:?}");
    scene.run(0, "lxc backup prune offsite")?;
    ensure!(scene.backups(0, "own")?.ends_with(&all[1..]));

    let host = scene.host(0);
    let requested = post(host, "/backups?project=p", json!({"type": "instance", "name": "own"}))?;
    refused(wait(host, requested), "doesn't allow for backup creation")?;
    scene.run(0, "lxc backup create offsite own --project p")?;
    scene.finish()
}

#[test]
fn a_download_ends_with_the_right_to_the_project_of_its_backup() -> Result<()> {
    let scene = Scene::form("revoked", 1, Driver::Dir)?;
    scene.run(
        0,
        "lxc project create p -c features.images=false -c features.profiles=false
        lxc init busybox own --project p
        truncate -s 256M /run/lxd/storage-pools/local/containers/p_own/rootfs/large
        lxc backup create offsite own --project p
        lxc auth group create team; lxc auth identity create bearer/ci --group team
        for name in default p; do lxc auth group permission add team project $name operator; done",
    )?;

    // The request names the project `default`. At this rate, the whole file would take minutes.
    let source = json!({"type": "instance", "project": "p", "name": "own"});
    let body = json!({"source": source, "path": "/large"});
    let download = format!(
        "token=$(lxc auth identity token issue bearer/ci)
        curl -fks --limit-rate 2M -o large -H \"Authorization: Bearer $token\" -d '{body}' \\
            https://10.0.0.1:8443{TARGET}/download &
        until [ -s large ]; do kill -0 $!; sleep 0.1; done
        lxc auth group permission remove team project p operator
        wait $! || echo interrupted"
    );
    ensure!(scene.run(0, &download)?.contains("interrupted"));
    scene.finish()
}

/// Checks that requests for other projects, the database and the whole repository fail.
fn reject_foreign(scene: &Scene) -> Result<()> {
    let host = scene.host(0);
    let id = scene.backups(0, "secret")?.remove(0)["id"].take();
    let database = scene.backups(0, "")?.remove(0)["id"].take();
    for source in [
        json!({"type": "instance", "project": "default", "name": "secret"}),
        json!({"type": "instance", "project": "p", "name": "secret", "id": id}),
        json!({"type": "instance", "id": id}),
        json!({"type": "database"}),
        json!({"type": "instance", "id": database}),
    ] {
        let body = json!({"source": source, "name": "taken"});
        let restored = wait(host, post(host, "/restore?project=p", body.clone())?);
        let is_database = source["type"] == "database";
        refused(restored, if is_database { "lxd cluster restore" } else { "No backup of" })?;
        for path in ["/files?project=p", "/download?project=p"] {
            let reply = post(host, path, body.clone())?;
            ensure!((400..500).contains(&reply.status), "{path}, {source}: {reply:?}");
        }
    }
    let secret = json!({"type": "instance", "project": "default", "name": "secret"});
    for reply in [
        get(host, "/backups")?,
        get(host, "/plan")?,
        get(host, "/state")?,
        post(host, "/backups?project=p", secret.clone())?,
        post(host, "/backups?project=p", json!({"type": "database"}))?,
        post(host, "/test?project=p", secret)?,
        post(host, "/restore", restore_request("p", "own", "taken"))?,
        post(host, "/prune", json!({}))?,
        send(
            host,
            Method::DELETE,
            &format!("{TARGET}/backups/{}", id.as_str().context("an id")?),
            None,
        )?,
        send(host, Method::DELETE, TARGET, None)?,
    ] {
        ensure!((400..500).contains(&reply.status), "{reply:?}");
    }
    Ok(())
}

fn get(host: &Host, path: &str) -> Result<Reply> {
    send(host, Method::GET, &format!("{TARGET}{path}"), None)
}

fn post(host: &Host, path: &str, body: Value) -> Result<Reply> {
    send(host, Method::POST, &format!("{TARGET}{path}"), Some(&body))
}

/// Sends a request as a client of the project `p`. Connections end with the runtime of `run_at`, so each request has a
/// new client.
fn send(host: &Host, method: Method, path: &str, body: Option<&Value>) -> Result<Reply> {
    let entry = json!({"type": "client", "restricted": true, "projects": ["p"]});
    let tenant = Api::trusted(host, host, entry)?;
    run_at(host, async || tenant.send(method, path, body).await)
}

/// Waits for the operation of a reply, and returns its failure or that of the request.
fn wait(host: &Host, reply: Reply) -> Result<()> {
    let id = reply.metadata()?["id"].take();
    let id = id.as_str().context("an operation has an id")?;
    let ended = Api::of(host).get(&format!("/1.0/operations/{id}/wait?project=p"))?;
    ensure!(ended["status"] == "Success", "{}", ended["err"]);
    Ok(())
}

/// Returns the body of a request that restores an instance of a project under a name.
fn restore_request(project: &str, instance: &str, name: &str) -> Value {
    json!({"source": {"type": "instance", "project": project, "name": instance}, "name": name})
}
