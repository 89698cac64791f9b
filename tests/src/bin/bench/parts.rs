//! The parts of the benchmark, each of which creates its own hosts and measures the selected rows among its own.

use std::{
    panic::{self, AssertUnwindSafe},
    time::Instant,
};

use anyhow::{Result, anyhow};
use tests::flavour::Flavour;

use crate::report::Report;

/// The parts of each round.
pub(crate) const ROUND: &[Part] = &[
    both("three members", crate::round::run),
    both("join by password", crate::round::by_password),
    both("instances", crate::instances::run),
    both("pools and networks", crate::objects::run),
    both("OVN", crate::ovn::run),
    without_lxd("traffic", crate::mesh::run),
];

/// The parts that follow the rounds.
pub(crate) const ONCE: &[Part] = &[
    both("sizes of the programs", crate::round::sizes),
    without_lxd("8,100 writes", crate::growth::written),
    without_lxd("short-lived containers", crate::churn::run),
    both("many profiles", crate::growth::profiles),
    both("many daemons", crate::daemons::run),
    both("many pools and networks", crate::objects::lists),
    without_lxd("unreachable member", crate::spread::run),
    without_lxd("start with many networks", crate::start::networks),
    without_lxd("scale", crate::scale::run),
    without_lxd("restricted projects", crate::boundary::run),
    without_lxd("many replicas", crate::replicas::run),
    without_lxd("protected containers", crate::failover::run),
    without_lxd("floating address", crate::floating::run),
    without_lxd("rounds of replicas", crate::replication::run),
    without_lxd("second site", crate::sites::run),
    without_lxd("changes of an ingress", crate::ingress::events::planned),
    without_lxd("updates without data", crate::ingress::updates::without_data),
    without_lxd("updates and moves with data", crate::ingress::updates::with_data),
    without_lxd("power loss of an ingress", crate::ingress::events::power_loss),
    without_lxd("speed of an ingress", crate::ingress::speed::run),
    both("off-site backups", crate::offsite::run),
    without_lxd("OCI images", crate::applications::run),
    without_lxd("Compose", crate::daily::compose::run),
    without_lxd("recent logs of a stack", crate::daily::logs::recent),
    without_lxd("logs", crate::daily::logs::run),
    without_lxd("files", crate::daily::files::run),
    without_lxd("lists of backups", crate::daily::backups::run),
    without_lxd("status and doctor", crate::daily::status::run),
    without_lxd("many identities", crate::daily::permissions::run),
    without_lxd("boot of a machine", crate::machines::boot::run),
    without_lxd("import of a disk", crate::machines::disks::import),
    without_lxd("copies of machines", crate::machines::disks::copy),
    without_lxd("moves and mirrors of a machine", crate::machines::running::run),
    without_lxd("memory of a moved machine", crate::machines::memory::run),
    without_lxd("snapshots and backups of machines", crate::machines::backups::run),
    without_lxd("round of a machine", crate::machines::rounds::reads),
    without_lxd("rounds of large disks", crate::machines::rounds::memory),
];

type Measure = fn(Flavour, &mut Report) -> Result<()>;

pub(crate) struct Part {
    name: &'static str,
    measure: Measure,
    measures_lxd: bool,
}

impl Part {
    pub(crate) fn run(&self, flavour: Flavour, report: &mut Report) {
        if self.measures_lxd || flavour != Flavour::Debian {
            run(self.name, flavour, report, self.measure);
        }
    }
}

/// Runs a measurement, and prints its duration or records its failure.
#[allow(clippy::print_stderr, reason = "shows the progress of a benchmark that takes minutes")]
pub(crate) fn run(
    name: &str,
    flavour: Flavour,
    report: &mut Report,
    measure: impl FnOnce(Flavour, &mut Report) -> Result<()>,
) {
    let begin = Instant::now();
    let result = panic::catch_unwind(AssertUnwindSafe(|| measure(flavour, report)));
    let name = format!("{name}, {}", flavour.name());
    let seconds = begin.elapsed().as_secs();
    if let Err(error) = result.unwrap_or_else(|_| Err(anyhow!("the benchmark panicked"))) {
        eprintln!("{name}: failed after {seconds} s: {error:#}");
        report.record.failures.push(format!("{name}: {error:#}"));
    } else if seconds > 0 {
        eprintln!("{name}: {seconds} s");
    }
}

const fn both(name: &'static str, measure: Measure) -> Part {
    Part { name, measure, measures_lxd: true }
}

/// Returns a part for a feature that LXD lacks, or that would take it too long.
const fn without_lxd(name: &'static str, measure: Measure) -> Part {
    Part { name, measure, measures_lxd: false }
}
