//! The applications of a restore test, which start in their order on a bridge that leads nowhere else.

use super::{directory, exits, health, shared, state};
use base::id::InstanceId;
use host::instance::application::{self, FIXED_ADDRESS, FixedAddress};
use host::instance::{ConsoleLog, Instance, records};
use host::network::enclosure;
use lxd_member::access::Caller;
use lxd_member::context::Context;
use lxd_member::error::{Error, ErrorContext, Result};
use lxd_member::jobs::{Job, Undo};
use lxd_member::operations::Progress;
use lxd_resources::model::errors::host_error;
use lxd_resources::model::expand::{self, Expanded};
use lxd_resources::model::host_parts::OnHost;
use serde::{Deserialize, Serialize};
use shared_api::config::autorestart::Autorestart;
use shared_api::config::dependencies::{self, Condition, Dependency};
use shared_api::config::{Devices, Map, dns_aliases, scheduled, shared_network, stack};
use shared_api::instances::application::{HealthStatus, is_application};
use std::net::Ipv4Addr;
use std::time::Duration;
use tokio::time::{Instant, sleep};

const INTERVAL: Duration = Duration::from_millis(250);
/// The time for which all programs must keep running. Damaged data and wrong settings end most of them at once.
const SETTLING: Duration = Duration::from_secs(3);
/// The last bytes of a log that an error shows.
const LOG_BYTES_MAX: usize = 500;

/// A temporary instance, with the settings of its original.
#[derive(Clone, Debug)]
pub struct Service {
    pub id: InstanceId,
    /// The name of the original.
    pub name: String,
    pub aliases: Vec<String>,
    pub dependencies: Vec<Dependency>,
    /// The name of the original whose network it uses.
    pub provider: Option<String>,
}

/// The place of an application on the bridge.
#[derive(Clone, Debug)]
pub(super) struct Port {
    /// The instance after which the bridge is named.
    first: InstanceId,
    number: u8,
    fixed: FixedAddress,
    /// The instance whose place it uses instead.
    provider: Option<InstanceId>,
}

/// Deletes the bridge of a test, whose first instance has this id.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub struct DeleteEnclosure(pub InstanceId);

/// The progress of a service.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Phase {
    Waiting,
    Starting,
    Ready,
    Unhealthy,
    Completed,
    /// The program has ended, and its exit code is known unless it was stopped.
    Ended(Option<i32>),
}

impl Service {
    /// Describes the temporary instance with this id for an original.
    pub fn new(id: InstanceId, name: &str, config: &Map, devices: &Devices) -> Self {
        Self {
            id,
            name: name.to_owned(),
            aliases: devices.values().flat_map(dns_aliases::of).map(str::to_owned).collect(),
            dependencies: dependencies::of(config),
            provider: shared_network::provider(config).map(str::to_owned),
        }
    }
}

impl Undo for DeleteEnclosure {
    const NAME: &'static str = "delete enclosure of restore test";

    async fn undo(self, ctx: &Context) -> Result<()> {
        shared::state(ctx).trial_ports.lock().retain(|_, port| port.first != self.0);
        enclosure::delete(self.0).await.map_err(host_error)
    }
}

/// Creates the bridge on which the services find each other by their names. The result deletes it.
pub async fn enclose(ctx: &Context, job: &mut Job, all: &[Service]) -> Result<DeleteEnclosure> {
    let numbered = Vec::from_iter((1..u8::MAX).zip(all));
    let first = all.first().filter(|_| numbered.len() == all.len());
    let first = first.ok_or_else(|| Error::invalid("The group is too large for a test"))?.id;

    let deletion = DeleteEnclosure(first);
    job.undo(&deletion).await?;
    enclosure::create(first).await.map_err(host_error)?;

    let address = |number: u8| Ipv4Addr::new(192, 168, 255, number);
    let mut names = Vec::new();
    for (number, Service { name, aliases, .. }) in &numbered {
        names.extend(aliases.iter().chain([name]).map(|name| (address(*number), name.clone())));
    }

    let ports = numbered.into_iter().map(|(number, service)| {
        let fixed = FixedAddress { address: address(number), prefix: 24, names: names.clone() };
        let provider = all.iter().find(|other| Some(&other.name) == service.provider.as_ref());
        (service.id, Port { first, number, fixed, provider: provider.map(|other| other.id) })
    });
    shared::state(ctx).trial_ports.lock().extend(ports);
    Ok(deletion)
}

/// Starts the services, except for removed, completed and scheduled ones, and waits until all are healthy or keep running.
pub async fn run_services(
    ctx: &Context,
    who: &Caller,
    all: &[Service],
    limit: Duration,
    progress: &Progress,
) -> Result<()> {
    let mut active = Vec::new();
    for service in all {
        let found = ctx.db.read_local(|tx| expand::by_id(tx, service.id)).await?;
        let is_done = application::has_completed(&directory(ctx, &found.row));
        let is_done = is_done || scheduled::of(&found.config).is_some();
        if !is_done && !found.config.contains_key(stack::RETIRED) {
            active.push(Run { service, found, phase: Phase::Waiting });
        }
    }

    let begin = Instant::now();
    let mut settled = begin;
    let mut inits = Vec::new();
    let mut blamed = 0;
    loop {
        for index in 0..active.len() {
            let may_start = active[index].may_start(&active);
            active[index].advance(ctx, who, may_start).await?;
        }

        // A service that others wait for is the cause.
        let open = active.iter().enumerate().filter(|(_, trial)| !trial.is_final());
        let open =
            open.min_by_key(|(_, trial)| trial.phase == Phase::Waiting).map(|(index, _)| index);
        let is_tested = |id| all.iter().any(|service| service.id == id);
        let now = Vec::from_iter(
            ctx.runtime().running(&is_tested).iter().map(|container| container.init),
        );
        if open.is_some() || now != inits {
            settled = Instant::now();
            inits = now;
        }
        blamed = open.unwrap_or(blamed);

        if settled.elapsed() >= SETTLING || active.is_empty() {
            return Ok(());
        }
        if begin.elapsed() >= limit + SETTLING {
            let reason = format!("is not ready after {} seconds", limit.as_secs());
            return Err(active[blamed].error(ctx, &reason));
        }
        progress.unless_cancelled(sleep(INTERVAL)).await?;
    }
}

/// Returns the instance whose network an application of a test uses.
pub(super) fn provider(ctx: &Context, id: InstanceId) -> Option<InstanceId> {
    shared::state(ctx).trial_ports.lock().get(&id)?.provider
}

/// Gives an application its NIC, if it is part of a test.
pub(super) fn connect(ctx: &Context, instance: &mut Instance) -> Result<()> {
    let port = shared::state(ctx).trial_ports.lock().get(&instance.id).cloned();
    let Some(Port { first, number, fixed, provider: None }) =
        port.filter(|_| is_application(&instance.config))
    else {
        return Ok(());
    };

    let nic = [
        ("type", "nic".to_owned()),
        ("nictype", "bridged".to_owned()),
        ("parent", enclosure::bridge(first)),
        ("host_name", enclosure::port(first, number)),
    ];
    let nic = nic.map(|(key, value)| (key.to_owned(), value));
    instance.devices.insert(stack::NIC.to_owned(), nic.into());

    let fixed = serde_json::to_string(&fixed).context("encode an address")?;
    instance.config.insert(FIXED_ADDRESS.to_owned(), fixed);
    Ok(())
}

/// A service that the test starts.
struct Run<'a> {
    service: &'a Service,
    found: Expanded,
    phase: Phase,
}

impl Run<'_> {
    fn is_final(&self) -> bool {
        matches!(self.phase, Phase::Ready | Phase::Completed)
    }

    fn may_start(&self, all: &[Self]) -> bool {
        self.service.dependencies.iter().all(|Dependency { name, condition }| {
            let other = all.iter().find(|other| other.service.name == *name);
            other.is_none_or(|other| match condition {
                Condition::Started => other.phase != Phase::Waiting,
                Condition::Healthy => other.is_final(),
                Condition::Completed => other.phase == Phase::Completed,
            })
        })
    }

    /// Starts the service or observes it. Fails if it will not become ready.
    async fn advance(&mut self, ctx: &Context, who: &Caller, may_start: bool) -> Result<()> {
        let id = self.service.id;
        if self.phase == Phase::Waiting {
            if !may_start {
                return Ok(());
            }
            let started = Box::pin(state::start_new(ctx, who, id)).await;
            started
                .map_err(|error| self.error(ctx, &format!("cannot start: {}", error.chain())))?;
        }

        let restart = Autorestart::of(&self.found.config);
        self.phase = match health::of(ctx, id).map(|health| health.status) {
            Some(HealthStatus::Starting) => Phase::Starting,
            Some(HealthStatus::Unhealthy) => Phase::Unhealthy,
            _ if ctx.runtime().is_running(id) => Phase::Ready,
            _ => match exits::of(ctx, &self.found.row).await {
                Some(0) if restart != Autorestart::Always => Phase::Completed,
                code => Phase::Ended(code),
            },
        };

        match self.phase {
            Phase::Unhealthy => Err(self.error(ctx, "is unhealthy")),
            Phase::Ended(Some(code)) if restart == Autorestart::Never => {
                Err(self.error(ctx, &format!("has ended with exit code {code}")))
            }
            _ => Ok(()),
        }
    }

    /// Adds the end of the log, which is deleted with the instance. Its control characters are escaped.
    fn error(&self, ctx: &Context, reason: &str) -> Error {
        let log = ConsoleLog::end(&records(&ctx.dir, self.service.id), LOG_BYTES_MAX);
        let log = log.unwrap_or_default();
        let end = String::from_utf8_lossy(&log);
        let output = match end.trim() {
            "" => String::new(),
            text => format!("; its last output was {text:?}"),
        };
        Error::invalid(format_args!(
            "The restored instance \"{}\" {reason}{output}",
            self.service.name
        ))
    }
}
