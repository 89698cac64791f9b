//! The downtime of a service in the container. The service logs the time, which is the same on all hosts, 50 times a
//! second. The longest gap in its log includes the shutdown and the boot, and any lines that a move has lost.

use std::fs;

use anyhow::{Context, Result, ensure};
use tests::{daemon::LIMIT, flavour::Flavour, wait::wait_until};

use super::{
    stage::{outside, shell, volume},
    subject::{Content, Subject},
};

/// The script that both images run at the end of their boot.
const SCRIPT: &str = "/etc/rc.local";
const LOG: &str = "/var/log/beats";

pub(super) struct Service<'a>(&'a Subject<'a>);

impl<'a> Service<'a> {
    /// Starts the container with the service, and waits until it has booted.
    pub(super) fn start(subject: &'a Subject) -> Result<Self> {
        let interpreter = match subject.content {
            Content::Hexadecimal(_) => "/bin/sh",
            Content::Debian => "/bin/bash",
        };
        let script = format!(
            "#!{interpreter}\nwhile [ -e {SCRIPT} ]; do echo $EPOCHREALTIME >>{LOG}; sleep 0.02; done &\n"
        );
        let line = format!("lxc file push --mode 755 - web{SCRIPT}; lxc start web");
        let host = subject.owner()?;
        let service = Self(subject);
        host.stdout(&mut shell(host, &line)?, &script)?;
        service.wait_longer_than(0)?;
        Ok(service)
    }

    /// Ends the service. The container continues to run.
    pub(super) fn end(self) -> Result<()> {
        self.0.owner()?.lxc(&["file", "delete", &format!("web{SCRIPT}")]).map(drop)
    }

    /// Returns the downtime of a move to the next member, in seconds.
    pub(super) fn during_move(&self) -> Result<f64> {
        let from = self.0.evict()?;
        let to = self.0.stage.next(from);
        let line = format!("lxc move web --stateless --target {}", to.name);
        let downtime = match self.0.stage.flavour {
            // LXD only moves stopped containers.
            Flavour::Debian => self.during(&format!("lxc stop web; {line}; lxc start web"))?,
            _ => self.during(&line)?,
        };
        self.0.check(to, &volume("web"))?;
        Ok(downtime)
    }

    /// Returns the downtime of a restart, in seconds.
    pub(super) fn during_restart(&self) -> Result<f64> {
        self.0.stage.settle()?;
        self.during("lxc restart web")
    }

    fn during(&self, line: &str) -> Result<f64> {
        let host = self.0.owner()?;
        let before = self.log()?;
        host.stdout(&mut shell(host, line)?, "")?;
        let after = self.wait_longer_than(self.log()?.len())?;
        ensure!(after.starts_with(&before), "the log of the service has lost lines");
        let gaps = after[before.len() - 1..].windows(2).map(|two| two[1] - two[0]);
        Ok(gaps.fold(0.0, f64::max))
    }

    fn wait_longer_than(&self, lines: usize) -> Result<Vec<f64>> {
        wait_until("the service runs", LIMIT, || self.log().ok().filter(|log| log.len() > lines))
    }

    fn log(&self) -> Result<Vec<f64>> {
        let path = outside(self.0.owner()?, &format!("{}/rootfs{LOG}", volume("web")));
        let text = fs::read_to_string(path).context("read the log of the service")?;
        text.lines().map(|line| line.parse().context("parse the log of the service")).collect()
    }
}
