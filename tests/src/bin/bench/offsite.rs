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
    image, keep,
    offsite::{self, PASSWORD},
    rack::Rack,
};

use crate::{meter, report::Report, round::milliseconds, rows::Row, tree::Tree};

const ROWS: &[Row] = &[
    Row::OffsiteFirst,
    Row::OffsiteResticFirst,
    Row::OffsiteRatio,
    Row::OffsiteChanged,
    Row::OffsiteResticChanged,
    Row::OffsiteBytes,
    Row::OffsiteResticBytes,
    Row::OffsiteFile,
    Row::OffsiteMemory,
];
const DRIVER: Driver = Driver::Btrfs;
/// Number of samples of each value.
const TIMES: u32 = 3;

/// The container `web` on the only member of a cluster.
struct Subject {
    site: Site,
    tree: Tree,
}

/// The repositories of one sample. `restic init` creates both, because the cost of their keys is part of each backup.
struct Repositories {
    target: String,
    ours: PathBuf,
    plain: PathBuf,
}

pub(crate) fn run(report: &mut Report) -> Result<()> {
    for files in report.sizes(ROWS) {
        let site = Site::form("bench-offsite", 1, DRIVER)?;
        site.host(0).lxc(&["launch", "busybox", "web"])?;
        let tree = Tree::create(site.host(0), DRIVER, files)?;
        let subject = Subject { site, tree };
        subject.measure(report)?;
        subject.site.rack.finish()?;
    }
    Ok(())
}

/// Measures LXD's `lxc export` of the same container, once.
pub(crate) fn export(report: &mut Report) -> Result<()> {
    for files in report.sizes(&[Row::OffsiteFirst]) {
        let rack = Rack::new("bench-export", Flavour::Debian, 1)?;
        let (host, pool) = (&rack.hosts[0], DRIVER.pool());
        let _daemon = Daemon::start_ready(host)?;
        cluster::bootstrap(host)?;
        host.lxc(&["storage", "create", pool, DRIVER.name(), "size=8GiB"])?;
        image::busybox()?.import(host)?;
        host.lxc(&["init", "busybox", "web", "--storage", pool])?;
        Tree::create(host, DRIVER, files)?;
        let time = seconds(host, "lxc export web ~/web.tar.gz")?;
        report.add_at(Flavour::Debian, Row::OffsiteFirst, files, Some(time));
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
        for sample in 0..TIMES {
            let repositories = self.create_repositories(sample)?;
            let (plain, ours) = (self.restic(&repositories)?, self.backup(&repositories)?);
            self.add(report, Row::OffsiteResticFirst, plain);
            self.add(report, Row::OffsiteFirst, ours);
            self.add(report, Row::OffsiteRatio, 100.0 * ours / plain);
            self.measure_changes(&repositories, sample, report)?;
            self.add(report, Row::OffsiteFile, self.restore_file(&repositories)?);
            self.host().lxc(&["backup", "target", "remove", &repositories.target])?;
            keep::remove(&repositories.ours)?;
            keep::remove(&repositories.plain)?;
        }
        self.add(report, Row::OffsiteMemory, meter::peak(daemon)? - before);
        Ok(())
    }

    fn create_repositories(&self, sample: u32) -> Result<Repositories> {
        let (target, folder) = (format!("sample{sample}"), &self.site.rack.folder);
        let (ours, plain) = (folder.join(&target), folder.join("plain"));
        offsite::add_target(self.host(), &target, &ours.display().to_string(), "")?;
        self.host()
            .sh(&format!("RESTIC_PASSWORD={PASSWORD} restic -r {} init", plain.display()))?;
        Ok(Repositories { target, ours, plain })
    }

    fn measure_changes(&self, of: &Repositories, sample: u32, report: &mut Report) -> Result<()> {
        let before = [megabytes(&of.ours)?, megabytes(&of.plain)?];
        self.tree.change(sample)?;
        self.add(report, Row::OffsiteResticChanged, self.restic(of)?);
        self.add(report, Row::OffsiteChanged, self.backup(of)?);
        self.add(report, Row::OffsiteBytes, megabytes(&of.ours)? - before[0]);
        self.add(report, Row::OffsiteResticBytes, megabytes(&of.plain)? - before[1]);
        Ok(())
    }

    fn backup(&self, repositories: &Repositories) -> Result<f64> {
        seconds(self.host(), &format!("lxc backup create {} web", repositories.target))
    }

    /// Measures plain restic. Like the daemon, it reads a new snapshot, whose files are not in the page cache.
    fn restic(&self, repositories: &Repositories) -> Result<f64> {
        let (host, pool) = (self.host(), DRIVER.directory());
        host.sh(&format!("btrfs subvolume snapshot -r {pool}/containers/web {pool}/plain"))?;
        let restic =
            format!("RESTIC_PASSWORD={PASSWORD} restic -r {}", repositories.plain.display());
        let time = seconds(host, &format!("{restic} backup {pool}/plain"))?;
        host.sh(&format!("btrfs subvolume delete {pool}/plain"))?;
        Ok(time)
    }

    fn restore_file(&self, repositories: &Repositories) -> Result<f64> {
        let (target, number) = (&repositories.target, self.tree.files / 2);
        let (name, copy) = (Tree::name(number), self.site.rack.folder.join("restored"));
        let line = format!("lxc backup restore {target} web --file /srv/{name} {}", copy.display());
        let time = seconds(self.host(), &line)?;
        ensure!(fs::read(&copy)? == self.tree.read(number)?, "the restored file differs");
        fs::remove_file(copy)?;
        Ok(time)
    }

    fn host(&self) -> &Host {
        self.site.host(0)
    }

    fn add(&self, report: &mut Report, row: Row, value: f64) {
        report.add_at(Flavour::Ours, row, self.tree.files, Some(value));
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
