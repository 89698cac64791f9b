//! The volumes and disks of a stack.
//!
//! A volume for data is filled once. Local files are in volumes whose names depend on their contents, so a change
//! creates another volume, and no volume is ever overwritten.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::{Path, PathBuf};

use anyhow::{Context as _, bail, ensure};
use shared_api::config::{Devices, Map};
use shared_api::name::VolumeName;

use super::{Findings, Site, map};
use crate::files::{self, Entry, Origin};
use crate::load::clean;
use crate::model::{Content, Grant, Mount, Service};
use crate::scalars::bytes;
use crate::{Loaded, names};

/// The absolute paths that are copied from the client.
const COPIED: [&str; 2] = ["/etc/localtime", "/etc/timezone"];
/// The default permissions of secrets and configs.
const GRANT_MODE: u32 = 0o444;

/// A custom volume of a stack.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Volume {
    pub role: Role,
    /// The keys of a new volume.
    pub config: Map,
    /// The files of a new volume.
    pub entries: Vec<Entry>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Role {
    /// The named volume with this key, or an anonymous one with this service and path.
    Data(String),
    /// Data that takes the place of a local directory.
    Directory(PathBuf),
    /// Copies of local files.
    Files,
    /// A volume that must exist, and that the stack does not own.
    External,
}

pub(super) struct Storage<'a> {
    loaded: &'a Loaded,
    site: &'a Site,
    /// The local directories that become volumes for data. A directory comes before those in it.
    directories: BTreeSet<&'a Path>,
    /// The local directories whose volumes already exist.
    stored: Vec<PathBuf>,
    pub(super) volumes: BTreeMap<String, Volume>,
}

/// The disks of one service.
#[derive(Default)]
struct Disks {
    /// The devices by their paths.
    devices: BTreeMap<String, Map>,
    /// The paths of read-only files and directories, which share one volume.
    copies: BTreeMap<String, Origin>,
}

impl<'a> Storage<'a> {
    pub(super) fn new(loaded: &'a Loaded, site: &'a Site) -> Self {
        let is_data = |mount: &&Mount| {
            let path = Path::new(&mount.source);
            let is_written = !path.exists() || path.is_dir() && !mount.read_only.0;
            mount.kind == "bind" && is_local(loaded, path) && is_written
        };
        let all = loaded.stack.services.values().flat_map(mounts);
        let written = all.filter(is_data).map(|mount| Path::new(&mount.source));

        // A directory stays in the volume of an outer one that no service mounts any longer.
        let stored =
            Vec::from_iter(site.directories.iter().map(|path| clean(&loaded.directory.join(path))));
        let root = |path: &'a Path| {
            path.ancestors().find(|outer| stored.iter().any(|one| one == outer)).unwrap_or(path)
        };
        let directories = written.map(root).collect();
        Self { loaded, site, directories, stored, volumes: BTreeMap::new() }
    }

    /// Returns the disks of a service, and adds their volumes.
    pub(super) fn disks(
        &mut self,
        instance: &str,
        service: &Service,
        findings: &mut Findings<'_>,
    ) -> Devices {
        let mut disks = Disks::default();
        for mount in mounts(service) {
            findings.check("volumes", self.mount(instance, mount, &mut disks));
        }
        for entry in &service.tmpfs {
            let (path, options) = entry.split_once(':').unwrap_or((entry, ""));
            let size = options.split(',').find_map(|option| option.strip_prefix("size="));
            let size =
                size.map(|size| bytes(size).context("write a size such as size=64m")).transpose();
            findings.check(
                "tmpfs",
                size.map(|size| drop(disks.devices.insert(path.to_owned(), tmpfs(size)))),
            );
        }

        let stack = &self.loaded.stack;
        for (key, grants, defined, directory) in [
            ("secrets", &service.secrets, &stack.secrets, "/run/secrets"),
            ("configs", &service.configs, &stack.configs, "/"),
        ] {
            for grant in grants {
                let target =
                    Path::new(directory).join(grant.target.as_ref().unwrap_or(&grant.source));
                let origin = self.granted(grant, defined);
                findings.check(
                    key,
                    origin.map(|origin| {
                        disks.copies.insert(target.display().to_string(), origin);
                    }),
                );
            }
        }
        findings.check("volumes", self.attach_copies(instance, &mut disks));

        let numbered = disks.devices.into_iter().zip(1..).map(|((path, mut device), number)| {
            device.extend(map([("type", "disk"), ("path", &path)]));
            (format!("mount{number}"), device)
        });
        numbered.collect()
    }

    fn mount(&mut self, instance: &str, mount: &Mount, disks: &mut Disks) -> anyhow::Result<()> {
        let Mount { kind, source, target, .. } = mount;
        ensure!(
            target.starts_with('/') && target != "/",
            "\"{target}\" is no place for a mount; use an absolute path"
        );

        let mut device = match kind.as_str() {
            "tmpfs" => tmpfs(mount.tmpfs.size.map(|size| size.0)),
            "volume" => {
                let name = self.named(instance, mount)?;
                self.disk(&name, &mount.volume.subpath)
            }
            "bind" => match self.bind(mount, disks)? {
                Some(device) => device,
                None => return Ok(()),
            },
            _ => {
                bail!("the type \"{kind}\" of {source} is not supported; use volume, bind or tmpfs")
            }
        };

        device.extend(mount.read_only.0.then(|| ("readonly".to_owned(), "true".to_owned())));
        disks.devices.insert(target.clone(), device);
        Ok(())
    }

    /// Adds a named or anonymous volume, and returns its name.
    fn named(
        &mut self,
        instance: &str,
        Mount { source, target, .. }: &Mount,
    ) -> anyhow::Result<String> {
        if source.is_empty() {
            let role = Role::Data(format!("{instance}:{target}"));
            return self.add(names::volume(instance, target), Volume::empty(role));
        }

        let stack = &self.loaded.stack;
        let defined = stack.volumes.get(source);
        let defined = defined.with_context(|| {
            format!("\"{source}\" is not defined; add it to the section volumes")
        })?;
        ensure!(
            defined.driver.as_ref().is_none_or(|driver| driver == "local"),
            "the driver of \"{source}\" is not supported; remove it, and choose a storage pool with --storage"
        );

        let role = if defined.external.0 { Role::External } else { Role::Data(source.clone()) };
        let is_default = !defined.external.0 && defined.name == format!("{}_{source}", stack.name);
        let name = if is_default { source } else { &defined.name };
        self.add(
            name.clone(),
            Volume { config: defined.extension.config.clone(), ..Volume::empty(role) },
        )
    }

    /// Returns the disk for a local path, unless the path joins the read-only copies.
    fn bind(&mut self, mount: &Mount, disks: &mut Disks) -> anyhow::Result<Option<Map>> {
        let Mount { source, target, .. } = mount;
        let path = Path::new(source);
        let is_copied = COPIED.contains(&source.as_str());
        ensure!(
            !source.ends_with("/docker.sock"),
            "there is no Docker at {source}; remove the mount, or run the service in a container with Docker"
        );
        ensure!(
            is_copied || is_local(self.loaded, path),
            "{source} is outside of the stack's directory; mount a named volume at {target}, or add a disk with that \
             path to x-lxd.devices, which prevents failovers"
        );

        if let Some(root) = self.directories.iter().copied().find(|root| path.starts_with(root)) {
            let name = self.add_directory(root)?;
            return Ok(Some(self.disk(&name, &path.strip_prefix(root)?.to_string_lossy())));
        }

        let origin = Origin::Path(path.to_owned());
        if is_copied || mount.read_only.0 {
            // Many hosts have no /etc/timezone.
            disks.copies.extend(path.exists().then(|| (target.clone(), origin)));
            return Ok(None);
        }

        // A service may write to the file, so a change of another file must not replace its volume.
        ensure!(
            path.is_file(),
            "{source} is neither a file nor a directory; add a disk to x-lxd.devices"
        );
        let local = relative(path, &self.loaded.directory);
        let entries = vec![Entry { name: "file".to_owned(), origin }];
        let config = map([(names::FILE, &local)]);
        let name = self.add_files(&names::volume("file", &local), entries, config)?;
        Ok(Some(self.disk(&name, "file")))
    }

    /// Adds the volume that takes the place of a local directory, and returns its name.
    fn add_directory(&mut self, root: &Path) -> anyhow::Result<String> {
        let local = relative(root, &self.loaded.directory);
        if let Some(inner) = self.stored.iter().find(|one| *one != root && one.starts_with(root)) {
            let inner = relative(inner, &self.loaded.directory);
            bail!(
                "./{local} would hide the data of ./{inner}, which is in the volume {}; mount the directories in it separately",
                names::volume("dir", &inner)
            );
        }

        let entry = Entry { name: String::new(), origin: Origin::Path(root.into()) };
        let volume = Volume {
            role: Role::Directory(root.into()),
            config: map([(names::DIRECTORY, &format!("./{local}"))]),
            entries: Vec::from_iter(root.exists().then_some(entry)),
        };
        self.add(names::volume("dir", &local), volume)
    }

    fn granted(
        &self,
        grant: &Grant,
        defined: &BTreeMap<String, Content>,
    ) -> anyhow::Result<Origin> {
        let name = &grant.source;
        let bytes = match defined.get(name) {
            Some(Content { file: Some(path), .. }) if path.is_dir() => {
                return Ok(Origin::Path(path.clone()));
            }
            Some(Content { file: Some(path), .. }) => {
                fs::read(path).with_context(|| format!("{} cannot be read", path.display()))?
            }
            Some(Content { content: Some(text), .. }) => text.clone().into_bytes(),
            Some(Content { environment: Some(variable), .. }) => {
                let value = self.loaded.variables.get(variable);
                value
                    .with_context(|| format!("\"{name}\" needs the variable {variable}; set it"))?
                    .clone()
                    .into_bytes()
            }
            _ => bail!("\"{name}\" is not defined; give it a file or a variable"),
        };

        Ok(Origin::Data {
            bytes,
            uid: grant.uid.0.try_into().context("uid")?,
            gid: grant.gid.0.try_into().context("gid")?,
            mode: grant.mode.map_or(GRANT_MODE, |mode| mode.0),
        })
    }

    fn attach_copies(&mut self, instance: &str, disks: &mut Disks) -> anyhow::Result<()> {
        if disks.copies.is_empty() {
            return Ok(());
        }

        let entry = |(origin, number): (&Origin, u32)| Entry {
            name: number.to_string(),
            origin: origin.clone(),
        };
        let entries = Vec::from_iter(disks.copies.values().zip(1..).map(entry));
        let config = map([(names::REPLACEABLE, "true")]);
        let name = self.add_files(&format!("{instance}-files"), entries.clone(), config)?;
        for (target, entry) in disks.copies.keys().zip(entries) {
            let mut device = self.disk(&name, &entry.name);
            device.insert("readonly".to_owned(), "true".to_owned());
            disks.devices.insert(target.clone(), device);
        }
        Ok(())
    }

    /// Adds a volume with local files, whose name ends with their digest.
    fn add_files(
        &mut self,
        stem: &str,
        entries: Vec<Entry>,
        config: Map,
    ) -> anyhow::Result<String> {
        // Different paths can have the same stem.
        let path = config.get(names::FILE).map_or("", String::as_str);
        let digest = files::digest(&format!("{}\0{path}\0", self.site.salt), &entries)?;
        self.add(format!("{stem}-{digest}"), Volume { role: Role::Files, config, entries })
    }

    fn add(&mut self, name: String, mut volume: Volume) -> anyhow::Result<String> {
        name.parse::<VolumeName>()?;
        volume.config.extend(names::mark(&self.loaded.stack.name, &name));

        let first = self.volumes.entry(name.clone()).or_insert_with(|| volume.clone());
        ensure!(
            first.role == volume.role,
            "two volumes would be called \"{name}\"; rename one of them"
        );
        Ok(name)
    }

    fn disk(&self, volume: &str, inside: &str) -> Map {
        let source = format!("{volume}/{inside}");
        map([("pool", &self.site.pool), ("source", source.trim_end_matches('/'))])
    }
}

impl Volume {
    fn empty(role: Role) -> Self {
        Self { role, config: Map::new(), entries: Vec::new() }
    }
}

/// Returns the mounts of a service that no device in `x-lxd` replaces.
fn mounts(service: &Service) -> impl Iterator<Item = &Mount> {
    let devices = &service.extension.devices;
    service
        .volumes
        .iter()
        .filter(|mount| !devices.values().any(|device| device.get("path") == Some(&mount.target)))
}

/// Returns whether a path belongs to the stack instead of the host.
fn is_local(loaded: &Loaded, path: &Path) -> bool {
    path.starts_with(&loaded.directory) || loaded.relative_paths.contains(path)
}

/// Returns the way from a directory to a path.
fn relative(path: &Path, directory: &Path) -> String {
    let mut ancestors = directory.ancestors().enumerate();
    let found =
        ancestors.find_map(|(levels, common)| Some((levels, path.strip_prefix(common).ok()?)));
    let (levels, rest) = found.unwrap_or((0, path));
    format!("{}{}", "../".repeat(levels), rest.display())
}

fn tmpfs(size: Option<u64>) -> Map {
    let mut device = map([("source", "tmpfs:")]);
    device.extend(size.filter(|size| *size > 0).map(|size| ("size".to_owned(), size.to_string())));
    device
}
