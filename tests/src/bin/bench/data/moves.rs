//! The moves whose cost depends on the storage driver.

use anyhow::{Context, Result, ensure};
use tests::{daemon, failover::Driver, host::Host, image};

use super::{
    files::{self, Census},
    recorder::Recorder,
    stage::{Stage, outside},
};
use crate::{meter, rows::Row};

pub(super) const ROWS: &[Row] = &[Row::DataDirMove, Row::DataBtrfsLastRound, Row::DataDirLastRound];

const DISK_MEBIBYTES: u32 = 1024;
/// Keeps replacing the first MiB of the large file, until the container stops.
const WRITER: &str = "while dd if=/dev/urandom of=/disk bs=1M count=1 conv=notrunc; do sleep 0.02; done >/dev/null 2>&1 &";

pub(super) fn measure(stage: &Stage, recorder: &mut Recorder) -> Result<()> {
    if recorder.report.includes(&[Row::DataDirMove]) {
        measure_directory(stage, recorder)?;
    }

    let mebibytes = recorder.report.scaled(DISK_MEBIBYTES);
    for (driver, row) in
        [(Driver::Btrfs, Row::DataBtrfsLastRound), (Driver::Dir, Row::DataDirLastRound)]
    {
        if recorder.report.includes(&[row]) {
            let bytes = last_round(stage, driver, mebibytes)?;
            recorder.report.add_at(recorder.flavour, row, 0, bytes.map(meter::mebibytes));
        }
    }

    Ok(())
}

/// Measures the move of a stopped Debian container in a `dir` pool, and rsync over SSH between the same hosts.
fn measure_directory(stage: &Stage, recorder: &mut Recorder) -> Result<()> {
    let first = &stage.rack.hosts[0];
    image::debian()?.import(first)?;
    first.lxc(&[
        "init",
        "debian",
        "web",
        "--storage",
        Driver::Dir.pool(),
        "--target",
        &first.name,
    ])?;

    let volume = format!("{}/containers/web", Driver::Dir.directory());
    let files = |host: &Host, volume: &str| outside(host, &format!("{volume}/rootfs"));
    let census = Census::of(&files(first, &volume))?;
    let evict = || {
        let owner = stage.owner("web")?;
        stage.settle()?;
        files::evict(&files(owner, &volume)).map(|()| owner)
    };

    let ssh = crate::ssh::start(&stage.rack)?;
    let rsync = || {
        let from = evict()?;
        let to = stage.next(from);
        let copy = to.sh(&format!("mktemp --directory -p {}", Driver::Dir.directory()))?;
        let copy = copy.trim();

        // A second connection for the flush would add a login.
        let receiver = format!(r#"run() {{ rsync "$@" && sync --file-system {copy}; }}; run"#);
        let options = format!("-aHAX --numeric-ids --rsh '{ssh}' --rsync-path '{receiver}'");
        let line = format!("rsync {options} {volume}/ {}:{copy}", to.address);
        let seconds = stage.seconds(from, &line)?;
        census.check(&files(to, copy)).map(|()| seconds)
    };

    recorder.repeat(&[Row::DataDirMove], |recorder| {
        if recorder.has_plain_tools {
            recorder.report.add_plain(Row::DataDirMove, 0, rsync()?);
        }

        let from = evict()?;
        let to = stage.next(from);
        let seconds = stage.seconds(from, &format!("lxc move web --target {}", to.name))?;
        census.check(&files(to, &volume))?;

        recorder.add(Row::DataDirMove, seconds);
        Ok(seconds)
    })
}

/// Moves a running container with a large file, and returns the bytes of the last round. Earlier releases do not log them.
fn last_round(stage: &Stage, driver: Driver, mebibytes: u32) -> Result<Option<u64>> {
    let from = &stage.rack.hosts[0];
    let to = stage.next(from);
    let inside = |line: &str| from.lxc(&["exec", "large", "--", "sh", "-c", line]);
    let checksum = || inside("dd if=/disk bs=1M skip=1 | md5sum");

    from.lxc(&["launch", "busybox", "large", "--storage", driver.pool(), "--target", &from.name])?;
    inside(&format!("dd if=/dev/urandom of=/disk bs=1M count={mebibytes}"))?;
    let before = checksum()?;

    inside(WRITER)?;
    stage.seconds(from, &format!("lxc move large --stateless --target {}", to.name))?;
    ensure!(checksum()? == before, "the move has changed the file");
    from.lxc(&["delete", "--force", "large"])?;

    let log = daemon::log(to);
    let line = log.lines().rfind(|line| line.contains("Received a round of a move"));
    let bytes = line.and_then(|line| line.rsplit_once("bytes="));
    bytes.map(|(_, bytes)| bytes.parse().context("parse the log")).transpose()
}
