//! Durations, keys without effect, and keys that members of the preceding release do not know.

use super::*;
use crate::protection_status::warned;
use lxd_member::error::ErrorContext;
use lxd_workloads::replicas::terms::Terms;
use shared_api::health::Code;

#[test]
fn a_duration_is_stored_as_written_and_has_the_effect_of_its_number() -> Outcome {
    const KEY: &str = "cluster.failover_time";
    let [one] = cluster()?;
    let timing = || one.block_on(one.ctx().db.read(Terms::read)).unwrap().timing;

    one.patch("/1.0", config(KEY, "120"))?;
    let expected = timing();
    one.patch("/1.0", config(KEY, "2m"))?;
    assert_eq!(timing(), expected);
    assert_eq!(one.get("/1.0")?["config"][KEY], "2m");

    rejected(one.patch("/1.0", config(KEY, "6m")), "between 5 and 300");
    rejected(one.patch("/1.0", config("images.remote_cache_expiry", "1m")), "whole number of days");
    Ok(())
}

#[test]
fn new_keys_wait_for_the_last_member_of_the_preceding_release() -> Outcome {
    let [one, _two, mut three] = cluster()?;
    one.on("node1").init("web", json!({}))?;
    let port = json!({"type": "proxy", "listen": "tcp:0.0.0.0:80", "connect": "tcp:0.0.0.0:80", "publish": "true"});
    let profile = "/1.0/profiles/spare";
    one.post("/1.0/profiles", json!({"name": "spare"}))?;
    let changes = [
        ("/1.0", config("backups.expected", "false")),
        (profile, config("oci.init", "true")),
        (profile, json!({"devices": {"port": port}})),
    ];

    three.stop(lxd_server::daemon::StopReason::Restart);
    let earlier = "UPDATE nodes SET api_extensions = 349 WHERE name = 'node3'";
    let written =
        one.ctx().db.write_idempotent(|tx| tx.execute(earlier).context("write").map(drop));
    one.block_on(written).unwrap();

    one.patch("/1.0", config("images.remote_cache_expiry", "3"))?;
    one.patch(WEB, config("user.delay", "5s"))?;
    for (url, change) in &changes {
        rejected(one.patch(url, change.clone()), "finish the upgrade");
    }

    three.start();
    for (url, change) in &changes {
        wait_until_eq(|| one.patch(url, change.clone()).is_ok(), true);
    }
    Ok(())
}

#[test]
fn keys_that_only_tune_a_missing_feature_cause_a_warning() -> Outcome {
    let [one] = cluster()?;
    one.patch("/1.0", config("instances.nic.host_name", "mac"))?;
    one.patch("/1.0/projects/default", config("limits.disk.pool.lcoal", "1GiB"))?;
    one.post(LOCAL, json!({"name": "data", "config": {"zfs.blocksize": "16KiB"}}))?;
    one.launch("web", config("limits.cpu.nodes", "0"))?;

    let mut objects = warned(&one, Code::KeyWithoutEffect);
    objects.sort_by_key(Value::to_string);
    assert_eq!(objects, ["/1.0", WEB, "/1.0/projects/default", &format!("{LOCAL}/data")]);

    rejected(one.patch(WEB, config("security.sev", "true")), "\"security.sev\" is not supported");
    rejected(one.patch("/1.0", config("loki.loglevel", "info")), "not supported by this server");
    Ok(())
}
