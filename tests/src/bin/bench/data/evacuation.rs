//! The evacuation of a member with running busybox containers.

use anyhow::{Result, ensure};
use tests::api::Api;

use super::{
    files::Census,
    plain,
    recorder::Recorder,
    stage::{Stage, outside, volume},
};
use crate::rows::Row;

const CONTAINERS: u32 = 20;

pub(super) fn measure(stage: &Stage, recorder: &mut Recorder) -> Result<()> {
    // The last member is not the leader.
    let host = stage.rack.hosts.last().expect("a cluster has members");
    let numbers = 0..recorder.report.scaled(CONTAINERS);
    let names: Vec<_> = numbers.map(|number| format!("web{number}")).collect();
    for name in &names {
        host.lxc(&["launch", "busybox", name, "--target", &host.name])?;
    }
    let programs = |host, name| outside(host, &format!("{}/rootfs/bin", volume(name)));
    let census = Census::of(&programs(host, &names[0]))?;
    recorder.plain(&[Row::DataEvacuation], || plain::send(stage, host, &names))?;
    let seconds = stage.seconds(host, &format!("lxc cluster evacuate --force {}", host.name))?;
    for name in &names {
        let owner = stage.owner(name)?;
        let state = Api::of(owner).get(&format!("/1.0/instances/{name}/state"))?;
        let has_moved = owner.name != host.name && state["status"] == "Running";
        ensure!(has_moved, "{name} does not run on another member");
        census.check(&programs(owner, name))?;
    }
    recorder.add(Row::DataEvacuation, seconds);
    Ok(())
}
