//! Containers that were created without an image, and have no root file system.

use super::*;
use axum::body::Bytes;
use std::fs;

const INSTANCES: &str = "/1.0/instances";
const EMPTY: &str = "/1.0/instances/empty";

fn create(client: &Client) -> Outcome {
    client.post(INSTANCES, json!({"name": "empty", "source": {"type": "none"}})).map(drop)
}

#[test]
fn requests_for_files_name_the_missing_root() -> Outcome {
    let [one] = cluster()?;
    create(&one)?;

    for method in ["GET", "POST", "DELETE"] {
        let request = one.request(method, &format!("{EMPTY}/files?path=/a"));
        let failure = one.send(request, Bytes::new()).unwrap_err();
        assert!(failure.status == 400 && failure.text.contains("lxc rebuild"), "{failure:?}");
    }
    Ok(())
}

#[test]
fn exports_with_empty_parts_can_be_imported() -> Outcome {
    let [one] = cluster()?;
    create(&one)?;
    one.snapshot(EMPTY, "first")?;
    one.import(INSTANCES, "twin", &one.export(EMPTY, "empty")?)?;
    assert_eq!(one.snapshots("/1.0/instances/twin")?, ["first"]);

    one.post(&format!("{EMPTY}/rebuild"), json!({"source": {"type": "image", "alias": "tiny"}}))?;
    one.import(INSTANCES, "rebuilt", &one.export(EMPTY, "rebuilt")?)?;
    one.act("rebuilt", "start")
}

#[test]
fn an_export_with_misplaced_data_is_not_imported_as_empty() -> Outcome {
    let [one] = cluster()?;
    create(&one)?;
    let volume = one.path("local/containers/empty");

    fs::create_dir(volume.join("etc")).unwrap();
    rejected(one.import(INSTANCES, "twin", &one.export(EMPTY, "tree")?), "\"rootfs\" is missing");

    fs::remove_dir(volume.join("etc")).unwrap();
    fs::write(volume.join("root.img"), "disk").unwrap();
    rejected(one.import(INSTANCES, "twin", &one.export(EMPTY, "disk")?), "\"rootfs\" is missing");
    Ok(())
}
