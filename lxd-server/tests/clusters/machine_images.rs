//! The types of images.

use super::*;
use host::programs::Program;

/// Uploads a unified image of a machine with the alias `vm`. Nothing reads its disk before it is unpacked.
fn upload(client: &Client) -> Outcome {
    let folder = tempfile::tempdir().unwrap();
    std::fs::write(folder.path().join("metadata.yaml"), "creation_date: 1").unwrap();
    std::fs::write(folder.path().join("rootfs.img"), "text").unwrap();
    let tar = Program::new("tar").args(["--create", "--file=-", "--directory"]).arg(folder.path());
    let file = client.block_on(tar.arg(".").run()).unwrap();
    client.import("/1.0/images", "vm", &file.into())?;

    let images = client.get("/1.0/images?recursion=1")?;
    let image = images.as_array().unwrap().iter().find(|image| image["type"] == "virtual-machine");
    let alias = json!({"name": "vm", "target": image.unwrap()["fingerprint"]});
    client.post("/1.0/images/aliases", alias).map(drop)
}

#[test]
fn images_only_create_instances_of_their_type() -> Outcome {
    let [one] = cluster()?;
    upload(&one)?;
    assert_eq!(one.get("/1.0/images/aliases/vm")?["type"], "virtual-machine");

    let source = json!({"type": "image", "alias": "vm"});
    let mismatch = "type \"virtual-machine\" doesn't match instance type \"container\"";
    let request = json!({"name": "c", "type": "container", "source": source});
    rejected(one.post("/1.0/instances", request), mismatch);

    one.init("c", json!({}))?;
    rejected(one.post("/1.0/instances/c/rebuild", json!({"source": source})), mismatch);

    let request = json!({"name": "v", "source": source});
    rejected(one.post("/1.0/instances", request), "Unsupported disk format");
    assert_eq!(one.get("/1.0/instances")?, json!(["/1.0/instances/c"]));
    Ok(())
}
