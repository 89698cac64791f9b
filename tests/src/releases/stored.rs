//! The data directories of a cluster of three that a release has written. Their keys are not used anywhere else.

use std::fs;

use anyhow::{Context, Result};

use super::{Release, objects::Objects, protected, three_hosts};
use crate::{cluster::Cluster, flavour::Flavour, host::Host, program, rack::Rack};

const ARCHIVE: &str = "cluster.tar.xz";
/// The file in the archive with the responses of the release.
const OBJECTS: &str = "objects.json";

/// Creates a cluster with the programs of the release, and stores its files.
pub fn record(release: Release) -> Result<()> {
    let mut rack = three_hosts(&format!("record-{release}"), Flavour::Released(release))?;
    let daemons = Cluster::form(&rack)?.daemons;
    let objects = Objects::create(&rack)?;
    daemons.into_iter().try_for_each(|daemon| daemon.stop().map(drop))?;
    fs::write(rack.folder.join(OBJECTS), serde_json::to_vec(&objects)?)?;

    // The services of OVN would change their files while they are read.
    rack.hosts.iter_mut().for_each(Host::end);
    tar(&rack, release, &["--create", "--xz", "--exclude=lxd.log", "--exclude=ovn/*.log", "."])?;
    rack.finish()
}

/// Returns three hosts with the stored files and the present programs, and the objects that they must have.
pub fn unpack(release: Release) -> Result<(Rack, Objects)> {
    let rack = three_hosts(&format!("stored-{release}"), Flavour::Ours)?;
    tar(&rack, release, &["--extract"])
        .context("use ./tests/run upgrade -- --record for a new release")?;
    let objects: Objects = serde_json::from_slice(&fs::read(rack.folder.join(OBJECTS))?)?;
    if objects.have_protection() {
        protected::start_services(&rack)?;
    }

    Ok((rack, objects))
}

fn tar(rack: &Rack, release: Release, arguments: &[&str]) -> Result<()> {
    let mut tar = program::command("tar");
    tar.args(["--numeric-owner", "--xattrs", "--file"]).arg(release.recorded(ARCHIVE));
    program::stdout(tar.arg("--directory").arg(&rack.folder).args(arguments), "").map(drop)
}
