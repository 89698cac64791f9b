//! The catalogues of image servers with the simplestreams protocol, such as `images:`.

mod products;
#[cfg(test)]
mod tests;

pub use products::{Index, Products};

use std::cmp::Reverse;
use std::collections::BTreeSet;

use jiff::Timestamp;

use crate::architecture::Architecture;
use crate::config::Map;
use crate::fingerprint::Fingerprint;
use crate::images;
use crate::instances::{InstanceKind, NEVER};

/// The path of an [`Index`] at a server.
pub const INDEX: &str = "streams/v1/index.json";

/// The images of a server, the newest first.
#[derive(Clone, Debug)]
pub struct Catalog(Vec<Image>);

/// An image that a server offers.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Image {
    /// The SHA-256 of its files in a row.
    pub fingerprint: Fingerprint,
    pub kind: InstanceKind,
    /// Names such as `debian/12`, which each architecture and type has once.
    pub plain_aliases: Vec<String>,
    /// Names such as `debian/12/amd64`.
    pub full_aliases: Vec<String>,
    pub architecture: Architecture,
    /// The day on which it was built.
    pub created_at: Timestamp,
    /// The end of the support of its release, or the epoch.
    pub expires_at: Timestamp,
    /// The properties of the image object, which replace those of `metadata.yaml`.
    pub properties: Map,
    /// The tarball with the metadata. That of a unified image also contains the root file system.
    pub metadata: File,
    /// The root file system or disk of a split image.
    pub rootfs: Option<File>,
}

/// A file of an image at a server.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct File {
    /// Its absolute URL.
    pub url: String,
    /// Its size in bytes.
    pub size: u64,
    /// Its SHA-256 in hex.
    pub sha256: String,
}

impl Catalog {
    /// Combines the lists of the server with this URL. An alias belongs to the newest image that claims it.
    pub fn new(server: &str, lists: &[Products]) -> Self {
        let server = server.trim_end_matches('/');
        let mut images = Vec::from_iter(lists.iter().flat_map(|list| list.images(server)));
        // The sort is stable, so the formats of a version stay in the order of preference.
        images.sort_by_cached_key(|image| {
            Reverse((image.created_at, image.properties.get("serial").cloned()))
        });
        let mut taken = BTreeSet::new();
        for image in &mut images {
            let architecture = image.architecture.id();
            for aliases in [&mut image.plain_aliases, &mut image.full_aliases] {
                aliases.retain(|alias| taken.insert((architecture, image.kind, alias.clone())));
            }
        }
        Self(images)
    }

    /// Returns all images.
    pub fn images(&self) -> &[Image] {
        &self.0
    }

    /// Returns the image with this alias and type, or the only one of any type whose fingerprint begins with `name`. An
    /// alias without an architecture stands for the first of `architectures` that has it.
    pub fn find(
        &self,
        name: &str,
        kind: InstanceKind,
        architectures: &[Architecture],
    ) -> Option<&Image> {
        let images = || self.0.iter().filter(|image| image.kind == kind);
        let has = |aliases: &[String]| aliases.iter().any(|alias| alias == name);
        let of = |wanted: &Architecture| {
            images().find(|image| image.architecture == *wanted && has(&image.plain_aliases))
        };
        let by_alias = architectures.iter().find_map(of);
        let by_alias = by_alias.or_else(|| images().find(|image| has(&image.full_aliases)));
        by_alias.or_else(|| self.by_fingerprint(name))
    }

    fn by_fingerprint(&self, prefix: &str) -> Option<&Image> {
        let mut found =
            self.0.iter().filter(|image| image.fingerprint.to_string().starts_with(prefix));
        let first = found.next().filter(|_| !prefix.is_empty())?;
        found.all(|other| other.fingerprint == first.fingerprint).then_some(first)
    }
}

impl Image {
    /// Returns its one or two files.
    pub fn files(&self) -> impl Iterator<Item = &File> {
        std::iter::once(&self.metadata).chain(&self.rootfs)
    }

    /// Returns the bytes of all files.
    pub fn size(&self) -> i64 {
        let size = self.files().fold(0u64, |sum, file| sum.saturating_add(file.size));
        i64::try_from(size).unwrap_or(i64::MAX)
    }

    /// Returns the image in LXD's API. Only images of the architecture `own` show their plain aliases.
    pub fn describe(&self, own: Option<Architecture>) -> images::Image {
        let plain = self.plain_aliases.iter().filter(|_| own == Some(self.architecture));
        let alias = |name: &String| images::ImageAlias { name: name.clone(), ..Default::default() };
        images::Image {
            auto_update: false,
            properties: self.properties.clone(),
            public: true,
            expires_at: self.expires_at,
            profiles: Vec::new(),
            aliases: plain.chain(&self.full_aliases).map(alias).collect(),
            architecture: self.architecture.to_string(),
            cached: false,
            filename: self.metadata.name().to_owned(),
            fingerprint: self.fingerprint.to_string(),
            size: self.size(),
            update_source: None,
            kind: self.kind.to_string(),
            created_at: self.created_at,
            last_used_at: NEVER,
            uploaded_at: self.created_at,
            project: String::new(),
        }
    }
}

impl File {
    /// Returns the last part of its URL.
    pub fn name(&self) -> &str {
        self.url.rsplit('/').next().unwrap_or_default()
    }
}
