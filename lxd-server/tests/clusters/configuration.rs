//! Changes of instances and profiles, the checks of their values, and the limits of projects.

use super::*;

const WEB: &str = "/1.0/instances/web";
const DEFAULT: &str = "/1.0/profiles/default";

/// Returns a key of the running instance `web`, as its container has it.
fn applied(owner: &Member, key: &str) -> Option<String> {
    owner.containers.instance("web").unwrap().config.get(key).cloned()
}

#[test]
fn patch_files_of_the_database_are_reported() -> Outcome {
    let [one] = cluster()?;
    for name in ["patch.global.sql", "patch.local.sql"] {
        std::fs::write(one.ctx().dir.join("database").join(name), "SELECT 1;").unwrap();
        one.block_on(one.ctx().tasks.run_once("warnings")).unwrap();

        let warnings = one.get("/1.0/warnings?recursion=1")?.to_string();
        assert!(warnings.contains(name), "{warnings}");
    }
    Ok(())
}

#[test]
fn changes_reach_running_instances_or_are_rolled_back() -> Outcome {
    let [one, two] = cluster()?;
    one.on("node2").launch("web", json!({}))?;
    one.patch(DEFAULT, config("limits.processes", "100"))?;
    assert_eq!(applied(&two, "limits.processes").unwrap(), "100");
    one.patch(WEB, config("limits.processes", "200"))?;
    one.patch(DEFAULT, config("limits.processes", "300"))?;
    assert_eq!(applied(&two, "limits.processes").unwrap(), "200");
    two.containers.set_fault(Some(Fault::Change("limits.memory")));
    for url in [WEB, DEFAULT] {
        let before = two.get(url)?;
        rejected(one.patch(url, config("limits.memory", "1GiB")), "The host has a fault");
        assert_eq!((two.get(url)?, applied(&two, "limits.memory")), (before, None));
    }
    Ok(())
}

#[test]
fn the_owner_checks_changed_keys_on_every_way_in() -> Outcome {
    let [one, two] = cluster()?;
    one.on("node2").init("web", json!({}))?;
    two.containers.set_fault(Some(Fault::Check("limits.cpu")));
    for (key, value, text) in [
        ("limits.cpu", "1", "The host rejects limits.cpu"),
        ("limits.memory", "4096", "Memory limit is too low"),
        ("raw.seccomp", "2", "not supported by this server"),
        ("security.syscalls.allow", "mount", "not supported by this server"),
        ("snapshots.pattern", "a/b", "Cannot contain"),
        ("snapshots.schedule", "0 0 30 2 *", "a date that does not exist"),
    ] {
        rejected(one.patch(WEB, config(key, value)), text);
        rejected(one.patch(DEFAULT, config(key, value)), text);
        rejected(one.on("node2").init("new", config(key, value)), text);
    }
    one.on("node1").init("new", config("limits.cpu", "1"))?;
    one.post(LOCAL, json!({"name": "v"}))?;
    let pattern = json!({"name": "w", "config": {"snapshots.pattern": "a/b"}});
    rejected(one.post(LOCAL, pattern.clone()), "Cannot contain");
    rejected(one.patch(&format!("{LOCAL}/v"), pattern), "Cannot contain");
    let pool = one.patch("/1.0/storage-pools/local", config("volume.snapshots.pattern", "a/b"));
    rejected(pool, "Cannot contain");
    Ok(())
}

/// Earlier releases accepted these values.
#[test]
fn stored_values_block_neither_other_changes_nor_their_repair() -> Outcome {
    let [one] = cluster()?;
    let keys = json!({"snapshots.pattern": "old", "limits.cpu": "1", "security.nesting": "true"});
    one.init("web", json!({"config": keys}))?;
    one.patch(DEFAULT, config("snapshots.pattern", "old"))?;
    one.patch("/1.0/storage-pools/local", config("volume.snapshots.pattern", "old"))?;
    one.post(LOCAL, json!({"name": "v"}))?;
    one.patch("/1.0/projects/default", config("user.restricted", "true"))?;
    let update = |query: String| {
        let done =
            one.post("/internal/sql", json!({"database": "global", "query": query})).unwrap();
        assert!(done.to_string().contains("ffected\":1"), "{query}: {done}");
    };
    for table in ["instances", "profiles", "storage_pools", "storage_volumes"] {
        update(format!("UPDATE {table}_config SET value = 'a/b' WHERE value = 'old'"));
    }
    one.containers.set_fault(Some(Fault::Check("limits.cpu")));
    for url in [WEB, DEFAULT, "/1.0/storage-pools/local", &format!("{LOCAL}/v")] {
        one.patch(url, config("user.a", "b"))?;
    }
    one.init("new", json!({}))?;
    one.import("/1.0/instances", "copy", &one.export(WEB, "b")?)?;
    one.patch(WEB, config("snapshots.pattern", "new"))?;
    one.snapshot(WEB, "")?;
    one.delete("/1.0/instances/copy")?;
    update(
        "UPDATE projects_config SET key = 'restricted' WHERE key = 'user.restricted'".to_owned(),
    );
    one.patch("/1.0/projects/default", config("restricted.backups", "allow"))?;
    one.patch(WEB, config("security.nesting", "")).map(drop)
}

#[test]
fn keys_without_effect_cause_warnings() -> Outcome {
    let [one] = cluster()?;
    let buckets = "features.storage.buckets";
    one.patch("/1.0", config("core.shutdown_timeout", "9"))?;
    one.create_project("p", json!({buckets: "true"}))?;
    one.post(LOCAL, json!({"name": "v", "config": {"security.shifted": "true"}}))?;
    let named = || {
        let listed = one.get("/1.0/warnings?recursion=1").unwrap().to_string();
        ["core.shutdown_timeout", "security.shifted", buckets].map(|key| listed.contains(key))
    };
    wait_until_eq(named, [true; 3]);
    Ok(())
}

#[test]
fn projects_limit_the_number_and_the_sums_of_their_instances() -> Outcome {
    let [one] = cluster()?;
    let limits = json!({"limits.instances": "2", "limits.memory": "1GiB"});
    let small = one.create_project("small", limits)?;
    let memory = |size| config("limits.memory", size);
    let sum = "Reached maximum aggregate value \"1GiB\" for \"limits.memory\" in project \"small\"";
    rejected(small.init("web", json!({})), "has no \"limits.memory\" config");
    small.patch(DEFAULT, memory("256MiB"))?;
    small.init("web", memory("512MiB"))?;
    rejected(small.init("db", memory("768MiB")), sum);
    small.init("db", json!({}))?;
    rejected(small.init("more", json!({})), "Reached maximum number of instances in project");
    rejected(small.patch(WEB, memory("1GiB")), sum);
    rejected(small.patch(DEFAULT, memory("768MiB")), sum);
    rejected(one.patch("/1.0/projects/small", memory("512MiB")), "is too low");
    rejected(one.patch("/1.0/projects/small", config("limits.instances", "1")), "is too low");
    assert_eq!(one.stored(), "local/containers/small_db local/containers/small_web");
    small.delete(WEB)?;
    small.init("more", memory("768MiB"))
}
