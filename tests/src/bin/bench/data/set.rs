//! The rows of one data set, in an order in which each leaves the container as the next one needs it.

use std::{
    fs,
    path::{Path, PathBuf},
};

use anyhow::{Context, Result, ensure};
use tests::flavour::Flavour;

use super::{
    downtime::Service,
    plain,
    recorder::Recorder,
    stage::{Stage, shell, volume},
    subject::{self, Content, Subject},
};
use crate::{meter, rows::Row};

pub(super) const HEXADECIMAL: Rows = Rows {
    relocate: Row::DataHexMove,
    export: Row::DataHexExport,
    size: Row::DataHexExportSize,
    publish: Row::DataHexPublish,
    launch: Row::DataHexLaunch,
    downtime: Row::DataHexDowntime,
    exec: Row::DataHexExec,
    import: Row::DataHexImport,
};
pub(super) const DEBIAN: Rows = Rows {
    relocate: Row::DataDebianMove,
    export: Row::DataDebianExport,
    size: Row::DataDebianExportSize,
    publish: Row::DataDebianPublish,
    launch: Row::DataDebianLaunch,
    downtime: Row::DataDebianDowntime,
    exec: Row::DataDebianExec,
    import: Row::DataDebianImport,
};

#[derive(Clone, Copy)]
pub(super) struct Rows {
    relocate: Row,
    export: Row,
    size: Row,
    publish: Row,
    launch: Row,
    downtime: Row,
    exec: Row,
    import: Row,
}

/// A data set, and the files that outlive the cluster of one daemon.
pub(super) struct Set {
    pub(super) rows: Rows,
    content: Content,
    folder: PathBuf,
    /// The export of the first daemon, which all daemons and `tar` read.
    common: Option<PathBuf>,
    /// The export of the last daemon other than LXD.
    pub(super) ours: Option<Export>,
}

/// An export, and the checksum of the data in the exported container.
pub(super) struct Export {
    archive: PathBuf,
    content: Content,
    checksum: String,
}

impl Rows {
    pub(super) fn all(self) -> [Row; 8] {
        let Self { relocate, export, size, publish, launch, downtime, exec, import } = self;
        [relocate, export, size, publish, launch, downtime, exec, import]
    }
}

impl Set {
    pub(super) fn new(rows: Rows, content: Content, folder: &Path) -> Self {
        Self { rows, content, folder: folder.to_owned(), common: None, ours: None }
    }

    pub(super) fn measure(&mut self, stage: &Stage, recorder: &mut Recorder) -> Result<()> {
        let subject = &Subject::create(stage, self.content)?;
        let rows = self.rows;
        recorder.daemon(rows.relocate, || subject.relocate(Stage::seconds))?;
        recorder
            .plain(&[rows.relocate], || plain::send(stage, subject.evict()?, &["web".into()]))?;
        self.measure_exports(subject, recorder)?;
        recorder.repeat(&[rows.publish, rows.launch], |recorder| {
            let seconds = subject.publish()?;
            recorder.add(rows.publish, seconds.publish);
            recorder.add(rows.launch, seconds.launch);
            Ok(seconds.publish)
        })?;
        if recorder.report.includes(&[rows.downtime, rows.exec]) {
            let service = Service::start(subject)?;
            recorder.daemon(rows.downtime, || service.during_move())?;
            recorder.plain(&[rows.downtime], || service.during_restart())?;
            service.end()?;
            recorder.daemon(rows.exec, || subject.tar("lxc exec web --"))?;
            recorder.plain(&[rows.exec], || subject.tar(&subject::chroot()))?;
        }
        let common = || self.common.as_deref().context("no daemon has exported the container");
        recorder.daemon(rows.import, || subject.import(Stage::seconds, common()?))?;
        recorder.plain(&[rows.import, rows.launch], || plain::unpack(subject, common()?))
    }

    fn measure_exports(&mut self, subject: &Subject, recorder: &mut Recorder) -> Result<()> {
        let rows = self.rows;
        let content = self.content;
        let flavour = recorder.flavour;
        let archive =
            self.folder.join(format!("{}-{}.tar.gz", flavour.name(), content.directory()));
        recorder.repeat(&[rows.export, rows.size], |recorder| {
            let seconds = subject.export(Stage::seconds, &archive)?;
            recorder.add(rows.export, seconds);
            recorder.add(rows.size, megabytes(&archive)?);
            Ok(seconds)
        })?;
        if archive.exists() {
            subject.check_archive(&archive, "backup/container")?;
            if flavour != Flavour::Debian {
                let checksum = checksum(subject.stage, content)?;
                self.ours = Some(Export { archive: archive.clone(), content, checksum });
            }
        }
        if self.common.is_none() && recorder.report.includes(&[rows.import, rows.launch]) {
            if !archive.exists() {
                subject.export(Stage::seconds, &archive)?;
            }
            self.common = Some(archive);
        }
        let packed = subject.stage.rack.folder.join("web.tar.zst");
        recorder.plain(&[rows.export, rows.publish], || plain::pack(subject, &packed))?;
        if packed.exists() { subject.check_archive(&packed, ".") } else { Ok(()) }
    }
}

impl Export {
    /// Fails unless a server of LXD imports the same data.
    pub(super) fn check_with_lxd(&self) -> Result<()> {
        Stage::run(Flavour::Debian, 1, |stage| {
            stage.rack.hosts[0].sh(&format!("lxc import {}", self.archive.display()))?;
            ensure!(checksum(stage, self.content)? == self.checksum, "the data differs");
            Ok(())
        })
        .context("import our export with LXD")
    }
}

/// Returns a checksum of the names, types, modes, owners and contents of the container's data.
fn checksum(stage: &Stage, content: Content) -> Result<String> {
    let tar = "tar --create --sort=name --numeric-owner --mtime=@0";
    let volume = volume("web");
    let directory = content.directory();
    let host = stage.owner("web")?;
    let line = format!("{tar} --directory {volume}/rootfs {directory} | cksum");
    host.stdout(&mut shell(host, &line)?, "")
}

fn megabytes(file: &Path) -> Result<f64> {
    let bytes = fs::metadata(file).context("measure the export")?.len();
    Ok(meter::mebibytes(bytes) * f64::from(1 << 20) / 1e6)
}
