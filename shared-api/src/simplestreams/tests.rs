//! Tests with a catalogue in the shapes of the public servers.

use super::*;
use InstanceKind::{Container, VirtualMachine};

/// Products in the shapes of lxd-imagebuilder's maintainer and of Ubuntu's cloud images.
const PRODUCTS: &str = include_str!("../../tests/catalog.json");

fn catalog(text: &str) -> Catalog {
    Catalog::new("https://server/", &[serde_json::from_str(text).unwrap()])
}

fn find(name: &str, host: &str) -> Option<Image> {
    let guests = Vec::from_iter(host.parse::<Architecture>().unwrap().guests());
    catalog(PRODUCTS).find(name, Container, &guests).cloned()
}

#[test]
fn an_alias_names_the_newest_image_that_the_host_runs() {
    for (name, host, description) in [
        ("debian/12", "x86_64", Some("Debian bookworm amd64 (20260102_0524)")),
        ("debian/12", "aarch64", Some("Debian bookworm arm64 (20260104_05:24)")),
        ("debian/12/arm64", "x86_64", Some("Debian bookworm arm64 (20260104_05:24)")),
        ("debian/11", "x86_64", Some("Debian bullseye i386 (20260101_0524)")),
        ("debian/11", "aarch64", None),
        ("lts", "x86_64", Some("ubuntu 24.04 LTS amd64 (release) (20260110.1)")),
        ("lts/amd64v3", "x86_64", Some("ubuntu 24.04 LTS amd64v3 (release) (20260111)")),
        ("windows/11", "x86_64", None),
        ("", "x86_64", None),
    ] {
        let found = find(name, host).map(|image| image.properties["description"].clone());
        assert_eq!(found.as_deref(), description, "{name} on {host}");
    }
}

#[test]
fn images_have_the_properties_of_their_product_and_version() {
    let ubuntu = find("24.04", "x86_64").unwrap();
    let shown = ["label", "version", "type"].map(|key| ubuntu.properties[key].as_str());
    assert_eq!(shown, ["release", "24.04", "squashfs"]);
    assert_eq!(ubuntu.created_at.to_string(), "2026-01-10T00:00:00Z");
    assert_eq!(ubuntu.expires_at.to_string(), "2029-05-31T00:00:00Z");
    assert_eq!(find("centos/7", "x86_64").unwrap().properties["requirements.cgroup"], "v1");
}

#[test]
fn an_alias_depends_on_the_type_and_a_fingerprint_implies_it() {
    let catalog = catalog(PRODUCTS);
    let machine = catalog.find("debian/12/amd64", VirtualMachine, &[]).unwrap();
    assert_eq!(machine.rootfs.as_ref().unwrap().name(), "disk.qcow2");
    assert_eq!(machine.describe(None).kind, "virtual-machine");

    assert_eq!(catalog.find("debian/12/amd64", Container, &[]).unwrap().kind, Container);
    assert_eq!(catalog.find(&machine.fingerprint.to_string(), Container, &[]), Some(machine));
    assert_eq!(catalog.find("centos/7/amd64", VirtualMachine, &[]), None);
}

#[test]
fn unified_images_have_one_file() {
    let image = find("appliance", "x86_64").unwrap();
    assert_eq!(image.metadata.url, "https://server/images/appliance/image.tar.gz");
    assert_eq!(image.fingerprint.to_string(), image.metadata.sha256);
    assert_eq!((image.size(), image.rootfs), (5000, None));
}

#[test]
fn the_beginning_of_a_fingerprint_must_be_unique() {
    let [one, other] = ["22.04", "24.04"].map(|name| find(name, "x86_64").unwrap());
    let [first, second] = [&one, &other].map(|image| image.fingerprint.to_string());
    assert_eq!(find(&first[..12], "x86_64"), Some(one));
    let similar = PRODUCTS.replace(&second[..12], &first[..12]);
    assert_eq!(catalog(&similar).find(&first[..12], Container, &[]), None);
}

#[test]
fn images_without_a_valid_fingerprint_are_ignored() {
    let fingerprint = find("appliance", "x86_64").unwrap().fingerprint.to_string();
    let damaged = catalog(&PRODUCTS.replace(&fingerprint, "../../a"));
    assert_eq!(damaged.find("appliance/amd64", Container, &[]), None);
}

#[test]
fn only_lists_with_downloads_are_read() {
    let index = r#"{"index": {
        "aws": {"datatype": "image-ids", "path": "aws.json", "products": ["a"]},
        "download": {"datatype": "image-downloads", "path": "download.json", "products": ["a"]},
        "empty": {"datatype": "image-downloads", "path": "empty.json", "products": []}
    }}"#;
    let index: Index = serde_json::from_str(index).unwrap();
    assert_eq!(Vec::from_iter(index.lists()), ["download.json"]);
}
