//! Durations, and keys without effect.

use super::*;
use crate::protection_status::warned;
use lxd_workloads::replicas::terms::Terms;
use shared_api::health::Code;

#[test]
fn a_duration_is_stored_as_written_and_has_the_effect_of_its_number() -> Outcome {
    const KEY: &str = "cluster.failover_time";
    crate::member::keep_real_timers();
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
