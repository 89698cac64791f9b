//! Off-site backups of a container with many files, beside plain restic and LXD's `lxc export`.

use std::{
    fs,
    path::{Path, PathBuf},
    time::Instant,
};

use anyhow::{Context, Result, ensure};
use tests::{
    cluster,
    daemon::Daemon,
    failover::{Driver, Site},
    flavour::Flavour,
    host::Host,
    image,
    offsite::{self, PASSWORD},
    rack::Rack,
};

use crate::{meter, report::Report, round::milliseconds, rows::Row, tree::Tree};

const ROWS: &[Row] = &[
    Row::OffsiteFirst,
    Row::OffsiteChanged,
    Row::OffsiteBytes,
    Row::OffsiteFile,
    Row::OffsiteMemory,
];
const DRIVER: Driver = Driver::Btrfs;
const TARGET: &str = "bench";
/// Number of samples of a backup with changes and of a restore. The first backup takes half a minute, and has one.
const TIMES: u32 = 3;

/// The container `web` on the only member of a cluster.
struct Subject {
    site: Site,
    tree: Tree,
    /// The number of files that the rows name.
    size: u32,
    /// The repositories. `restic init` creates both, because the cost of their keys is part of each backup.
    ours: PathBuf,
    plain: PathBuf,
}

pub(crate) fn run(flavour: Flavour, report: &mut Report) -> Result<()> {
    if flavour == Flavour::Debian {
        return export(report);
    }
    for size in report.sizes(ROWS) {
        let site = Site::form_with("bench-offsite", flavour, 1, DRIVER)?;
        let host = site.host(0);
        host.lxc(&["launch", "busybox", "web"])?;
        let tree = Tree::create(host, DRIVER, report.scaled(size))?;
        let [ours, plain] = [TARGET, "plain"].map(|name| site.rack.folder.join(name));
        offsite::add_target(host, TARGET, &ours.display().to_string(), "")?;
        host.sh(&format!("RESTIC_PASSWORD={PASSWORD} restic -r {} init", plain.display()))?;
        let subject = Subject { site, tree, size, ours, plain };
        subject.measure(report)?;
        subject.site.rack.finish()?;
    }
    Ok(())
}

/// Measures LXD's `lxc export` of the same container, once.
fn export(report: &mut Report) -> Result<()> {
    for size in report.sizes(&[Row::OffsiteFirst]) {
        let rack = Rack::new("bench-export", Flavour::Debian, 1)?;
        let host = &rack.hosts[0];
        let pool = DRIVER.pool();
        let _daemon = Daemon::start_ready(host)?;
        cluster::bootstrap(host)?;
        host.lxc(&["storage", "create", pool, DRIVER.name(), "size=8GiB"])?;
        image::busybox()?.import(host)?;
        host.lxc(&["init", "busybox", "web", "--storage", pool])?;
        Tree::create(host, DRIVER, report.scaled(size))?;
        let time = seconds(host, "lxc export web ~/web.tar.gz")?;
        report.add_at(Flavour::Debian, Row::OffsiteFirst, size, Some(time));
        // Otherwise the loop device of Debian's pool remains.
        host.sh(&format!(
            "lxc delete web && lxc image delete busybox && lxc storage delete {pool}"
        ))?;
        rack.finish()?;
    }
    Ok(())
}

impl Subject {
    fn measure(&self, report: &mut Report) -> Result<()> {
        let daemon = self.site.daemons[0].as_ref().context("the daemon runs")?.id();
        let before = meter::reset_peak(daemon)?;
        self.measure_backup(Row::OffsiteFirst, report)?;
        for sample in 0..report.scaled(TIMES) {
            let stored = [megabytes(&self.ours)?, megabytes(&self.plain)?];
            self.tree.change(sample)?;
            self.measure_backup(Row::OffsiteChanged, report)?;
            self.add(report, Row::OffsiteBytes, megabytes(&self.ours)? - stored[0]);
            report.add_plain(Row::OffsiteBytes, self.size, megabytes(&self.plain)? - stored[1]);
            self.add(report, Row::OffsiteFile, self.restore_file()?);
        }
        self.add(report, Row::OffsiteMemory, meter::peak(daemon)? - before);
        Ok(())
    }

    fn measure_backup(&self, row: Row, report: &mut Report) -> Result<()> {
        report.add_plain(row, self.size, self.restic()?);
        self.add(report, row, seconds(self.host(), &format!("lxc backup create {TARGET} web"))?);
        Ok(())
    }

    /// Measures plain restic. Like the daemon, it reads a new snapshot, whose files are not in the page cache.
    fn restic(&self) -> Result<f64> {
        let host = self.host();
        let pool = DRIVER.directory();
        host.sh(&format!("btrfs subvolume snapshot -r {pool}/containers/web {pool}/plain"))?;
        let restic = format!("RESTIC_PASSWORD={PASSWORD} restic -r {}", self.plain.display());
        let time = seconds(host, &format!("{restic} backup {pool}/plain"))?;
        host.sh(&format!("btrfs subvolume delete {pool}/plain"))?;
        Ok(time)
    }

    fn restore_file(&self) -> Result<f64> {
        let number = self.tree.files / 2;
        let name = Tree::name(number);
        let copy = self.site.rack.folder.join("restored");
        let line = format!("lxc backup restore {TARGET} web --file /srv/{name} {}", copy.display());
        let time = seconds(self.host(), &line)?;
        ensure!(fs::read(&copy)? == self.tree.read(number)?, "the restored file differs");
        fs::remove_file(copy)?;
        Ok(time)
    }

    fn host(&self) -> &Host {
        self.site.host(0)
    }

    fn add(&self, report: &mut Report, row: Row, value: f64) {
        report.add_at(self.host().flavour, row, self.size, Some(value));
    }
}

/// Measures a shell command, after the writes of earlier ones have reached the disk.
fn seconds(host: &Host, line: &str) -> Result<f64> {
    host.sh("sync")?;
    let begin = Instant::now();
    host.sh(line)?;
    Ok(milliseconds(begin) / 1000.0)
}

fn megabytes(folder: &Path) -> Result<f64> {
    Ok(meter::disk(folder)? * f64::from(1 << 20) / 1e6)
}
