//! The objects that use the space of a pool.

use super::replicas::{WEB, holders, launch_with_volume, replicate, replicated};
use super::*;

const RESOURCES: &str = "/1.0/storage-pools/local/resources";

/// Returns the contents of the pool except for images, each with its size in whole MiB.
fn contents(client: &Client) -> Outcome<Vec<String>> {
    let found = client.get(&format!("{RESOURCES}?recursion=1"))?;
    let all = found["contents"].as_array().unwrap().iter().filter(|entry| entry["type"] != "image");
    let line = |one: &Value| {
        let mebibytes = one["bytes"].as_u64().unwrap() >> 20;
        format!("{mebibytes} {} {}", one["type"], one["name"]).replace('"', "")
    };
    Ok(all.map(line).collect())
}

#[test]
fn each_member_lists_its_data_by_size() -> Outcome {
    let [one, two] = cluster()?;
    launch_with_volume(&one, "node1", replicated(1, "manual"))?;
    wait_until_eq(|| holders(&one, "web"), ["node2"]);
    let fill = |directory, mebibytes: usize| one.write(directory, &"x".repeat(mebibytes << 20));

    fill("local/containers/web/rootfs", 1);
    one.snapshot(WEB, "old")?;
    fill("local/containers/web/rootfs", 2);
    fill("local/custom/default_data", 3);
    one.post(&format!("{WEB}/backups"), json!({"name": "file", "compression_algorithm": "gzip"}))?;
    replicate(&one);

    assert_eq!(
        contents(&two.on("node1"))?,
        [
            "3 volume data",
            "2 instance web",
            "1 instance snapshot web/old",
            "0 instance export web/file"
        ]
    );
    let [replica] = &contents(&two)?[..] else { panic!("node2 has other data") };
    assert!(replica.ends_with(" replica web") && !replica.starts_with("0 "), "{replica}");
    assert!(one.get(RESOURCES)?.get("contents").is_none());
    Ok(())
}

#[test]
fn a_tenant_only_sees_its_own_data() -> Outcome {
    let [one] = cluster()?;
    one.init("secret", json!({}))?;
    one.snapshot("/1.0/instances/secret", "old")?;
    one.post(LOCAL, json!({"name": "private"}))?;
    one.create_project("shop", json!({}))?.init("web", json!({}))?;

    assert_eq!(contents(&one.tenant("shop")?)?, ["0 instance web"]);
    assert_eq!(contents(&one)?.len(), 4);
    Ok(())
}
