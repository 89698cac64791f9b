//! The JSON files of an image server. Their generators omit fields or write `null`, and list other kinds of files.

use std::collections::BTreeMap;

use jiff::Timestamp;
use jiff::civil::Date;
use jiff::tz::TimeZone;
use serde::Deserialize;
use serde::de::IgnoredAny;

use super::{File, Image};
use crate::architecture::Architecture;
use crate::config::Map;
use crate::fingerprint::Fingerprint;
use crate::instances::InstanceKind;
use crate::null;

/// Ubuntu's builds for recent processors. Their aliases only apply if they name this architecture.
const OPTIMISED: &str = "amd64v3";

/// The file [`INDEX`](super::INDEX), which names the lists of images.
#[derive(Debug, Deserialize)]
pub struct Index {
    #[serde(deserialize_with = "null::as_default")]
    index: BTreeMap<String, Stream>,
}

#[derive(Debug, Default, Deserialize)]
#[serde(default)]
struct Stream {
    datatype: String,
    path: String,
    products: Option<Vec<IgnoredAny>>,
}

/// A list of images, such as `streams/v1/images.json`.
#[derive(Debug, Deserialize)]
pub struct Products {
    #[serde(deserialize_with = "null::as_default")]
    products: BTreeMap<String, Product>,
}

#[derive(Debug, Deserialize)]
struct Product {
    aliases: Option<String>,
    arch: Option<String>,
    os: Option<String>,
    release: Option<String>,
    release_title: Option<String>,
    variant: Option<String>,
    version: Option<String>,
    support_eol: Option<String>,
    requirements: Option<Map>,
    versions: Option<BTreeMap<String, Version>>,
}

#[derive(Debug, Deserialize)]
struct Version {
    label: Option<String>,
    items: Option<BTreeMap<String, Item>>,
}

#[derive(Debug, Deserialize)]
struct Item {
    ftype: Option<String>,
    path: Option<String>,
    size: Option<u64>,
    sha256: Option<String>,
    combined_squashfs_sha256: Option<String>,
    combined_rootxz_sha256: Option<String>,
    combined_sha256: Option<String>,
    #[serde(rename = "combined_disk-kvm-img_sha256")]
    combined_disk_kvm_sha256: Option<String>,
    #[serde(rename = "combined_uefi1-img_sha256")]
    combined_uefi1_sha256: Option<String>,
    #[serde(rename = "combined_disk1-img_sha256")]
    combined_disk1_sha256: Option<String>,
    combined_type: Option<String>,
}

/// The files of a version that form an image.
struct Format<'a> {
    /// The property `type`.
    name: &'static str,
    kind: InstanceKind,
    fingerprint: Fingerprint,
    metadata: &'a Item,
    rootfs: Option<&'a Item>,
}

impl Index {
    /// Returns the paths of the lists of images at the server. The file of an empty list may be missing.
    pub fn lists(&self) -> impl Iterator<Item = &str> {
        let has_images = |stream: &&Stream| {
            stream.datatype == "image-downloads"
                && stream.products.as_ref().is_none_or(|products| !products.is_empty())
        };
        self.index.values().filter(has_images).map(|stream| stream.path.as_str())
    }
}

impl Products {
    /// Returns all images, each with all aliases of its product.
    pub(super) fn images(&self, server: &str) -> Vec<Image> {
        let mut images = Vec::new();
        for product in self.products.values() {
            let Ok(architecture) = text(&product.arch).parse() else { continue };
            for (serial, version) in product.versions.iter().flatten() {
                images.extend(product.images(server, architecture, serial, version));
            }
        }
        images
    }
}

impl Product {
    fn images(
        &self,
        server: &str,
        architecture: Architecture,
        serial: &str,
        version: &Version,
    ) -> Vec<Image> {
        let arch = text(&self.arch);
        let names = text(&self.aliases).split(',').map(str::trim).filter(|name| !name.is_empty());
        let image = |format: Format<'_>| Image {
            fingerprint: format.fingerprint,
            kind: format.kind,
            plain_aliases: names.clone().filter(|_| arch != OPTIMISED).map(String::from).collect(),
            full_aliases: names.clone().map(|name| format!("{name}/{arch}")).collect(),
            architecture,
            created_at: day("%Y%m%d", serial.get(..8).unwrap_or_default()),
            expires_at: day("%Y-%m-%d", text(&self.support_eol)),
            properties: self.properties(serial, text(&version.label), format.name),
            metadata: format.metadata.file(server),
            rootfs: format.rootfs.map(|item| item.file(server)),
        };
        version.formats().map(image).collect()
    }

    fn properties(&self, serial: &str, label: &str, kind: &str) -> Map {
        let [os, title, arch] = [&self.os, &self.release_title, &self.arch].map(text);
        let labelled = if label.is_empty() { String::new() } else { format!(" ({label})") };
        let description = format!("{os} {title} {arch}{labelled} ({serial})");
        let properties = [
            ("architecture", arch),
            ("description", &description),
            ("label", label),
            ("os", os),
            ("release", text(&self.release)),
            ("serial", serial),
            ("type", kind),
            ("variant", text(&self.variant)),
            ("version", text(&self.version)),
        ];
        let set = properties.into_iter().filter(|(_, value)| !value.is_empty());
        let requirements = self.requirements.iter().flatten();
        set.map(|(key, value)| (key.to_owned(), value.to_owned()))
            .chain(requirements.map(|(key, value)| (format!("requirements.{key}"), value.clone())))
            .collect()
    }
}

impl Version {
    /// Returns the formats with a valid fingerprint, in the order of preference.
    fn formats(&self) -> impl Iterator<Item = Format<'_>> {
        let disks = ["disk-kvm.img", "uefi1.img", "disk1.img"].map(|name| self.split(name));
        let preferred = disks.into_iter().chain([self.split("squashfs")]).flatten();
        preferred.chain(self.unified()).chain(self.split("root.tar.xz"))
    }

    fn split(&self, name: &'static str) -> Option<Format<'_>> {
        use InstanceKind::{Container, VirtualMachine};

        let metadata = self.item("lxd.tar.xz")?;
        let rootfs = Some(self.item(name)?);
        let (kind, hash) = match name {
            "disk-kvm.img" => (VirtualMachine, &metadata.combined_disk_kvm_sha256),
            "uefi1.img" => (VirtualMachine, &metadata.combined_uefi1_sha256),
            "disk1.img" => (VirtualMachine, &metadata.combined_disk1_sha256),
            "squashfs" => (Container, &metadata.combined_squashfs_sha256),
            _ if metadata.combined_rootxz_sha256.is_none() => {
                (Container, &metadata.combined_sha256)
            }
            _ => (Container, &metadata.combined_rootxz_sha256),
        };
        Some(Format { name, kind, fingerprint: text(hash).parse().ok()?, metadata, rootfs })
    }

    fn unified(&self) -> impl Iterator<Item = Format<'_>> {
        let items = self.items.iter().flat_map(BTreeMap::values);
        items.filter(|item| text(&item.ftype) == "lxd_combined.tar.gz").filter_map(|metadata| {
            let kind = text(&metadata.combined_type).parse().unwrap_or_default();
            let fingerprint = text(&metadata.sha256).parse().ok()?;
            Some(Format { name: "tar.gz", kind, fingerprint, metadata, rootfs: None })
        })
    }

    fn item(&self, kind: &str) -> Option<&Item> {
        self.items.as_ref()?.values().find(|item| text(&item.ftype) == kind)
    }
}

impl Item {
    fn file(&self, server: &str) -> File {
        File {
            url: format!("{server}/{}", text(&self.path).trim_start_matches('/')),
            size: self.size.unwrap_or_default(),
            sha256: text(&self.sha256).to_owned(),
        }
    }
}

fn text(field: &Option<String>) -> &str {
    field.as_deref().unwrap_or_default()
}

/// Returns the start of a day, or the epoch if the text has another format.
fn day(format: &str, text: &str) -> Timestamp {
    let start = Date::strptime(format, text).and_then(|date| date.to_zoned(TimeZone::UTC));
    start.map(|start| start.timestamp()).unwrap_or_default()
}
