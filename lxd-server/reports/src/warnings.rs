//! Warnings: conditions that need the attention of an operator. Each member records its own.

mod boundary;
mod fixed_addresses;
mod ignored_keys;
mod incidents;
mod ingresses;
mod machines;
mod notification_targets;
mod obstacles;
mod placement;
pub(crate) mod selftests;
mod sizes;

pub use obstacles::obstacles;

use base::clock;
use base::id::MemberId;
use host::instance;
use host::path::Directory;
use jiff::ToSpan;
use lxd_control::{cluster, domain_certificate, ingress_certificates};
use lxd_member::access::Caller;
use lxd_member::context::Context;
use lxd_member::db::tables::images;
use lxd_member::db::tables::members::{self, State};
use lxd_member::db::tables::warnings::{self, Condition};
use lxd_member::error::{self, Error, Result};
use lxd_member::history;
use lxd_member::tasks::Task;
use lxd_member::variables;
use lxd_resources::model::cache;
use lxd_resources::model::member;
use lxd_resources::model::problems;
use lxd_resources::model::problems::unavailable;
use lxd_resources::pools;
use shared_api::health::{self, Code};
use shared_api::paths;
use shared_api::projects::DEFAULT;
use shared_api::warnings::{Severity, Status, Warning};
use std::os::unix::fs::MetadataExt;
use std::path::Path;
use std::time::Duration;
use uuid::Uuid;

/// Number of runs between two comparisons of the clocks, which need a request to each member.
const CLOCK_RUNS: usize = 3;
/// Number of runs between two checks of the firewalls, which start programs. Known obstacles are checked in every run.
const OBSTACLE_RUNS: usize = 3;
/// Percentages of a storage pool's space or inodes at which it is reported.
const SPACE_MODERATE: u64 = 80;
const SPACE_HIGH: u64 = 95;

/// Returns all warnings, latest first.
pub async fn list(ctx: &Context) -> Result<Vec<Warning>> {
    let mut all = ctx.db.read(warnings::list).await?;
    if !ctx.node.is_clustered() {
        all.iter_mut().for_each(|warning| "none".clone_into(&mut warning.location));
    }
    Ok(all)
}

/// Returns a warning.
pub async fn get(ctx: &Context, uuid: &str) -> Result<Warning> {
    list(ctx).await?.into_iter().find(|warning| warning.uuid == uuid).ok_or_else(missing)
}

/// Sets the status of a warning to `new` or `acknowledged`. An acknowledgement covers the failovers of its incident.
pub async fn set_status(ctx: &Context, who: &Caller, uuid: &str, status: &str) -> Result<()> {
    let status = match status {
        "new" => Status::New,
        "acknowledged" => Status::Acknowledged,
        "resolved" => {
            let text = "Status may only be set to \"acknowledge\" or \"new\"";
            return Err(Error::forbidden(text));
        }
        _ => return Err(Error::invalid(format_args!("Invalid warning type \"{status}\""))),
    };

    let detail = describe(ctx, uuid).await;
    let exists = ctx.db.write("status", |tx| {
        if status == Status::Acknowledged {
            incidents::acknowledge(tx, uuid)?;
        }
        warnings::set_status(tx, uuid, status)
    });
    if !exists.await? {
        return Err(missing());
    }

    let action = if status == Status::New { "warning-reset" } else { "warning-acknowledged" };
    ctx.events.lifecycle_with(DEFAULT, action, paths::warning(uuid), who, detail);
    Ok(())
}

/// Deletes a warning. It appears again if its condition changes.
pub async fn delete(ctx: &Context, who: &Caller, uuid: &str) -> Result<()> {
    let detail = describe(ctx, uuid).await;
    let existed = ctx.db.write("delete", |tx| warnings::delete(tx, uuid)).await?;
    if !existed {
        return Err(missing());
    }

    ctx.events.lifecycle_with(DEFAULT, "warning-deleted", paths::warning(uuid), who, detail);
    Ok(())
}

/// Returns the type and the object of a warning for the history, or an empty text if it is missing.
async fn describe(ctx: &Context, uuid: &str) -> String {
    let Ok(warning) = get(ctx, uuid).await else { return String::new() };
    history::join([warning.kind.clone(), warning.object()])
}

fn missing() -> Error {
    Error::not_found("Warning not found")
}

/// The task that records the conditions of this member.
#[derive(Default)]
pub struct Recorder {
    runs: usize,
    clocks: Vec<Condition>,
    obstacles: Vec<Condition>,
    recorded: Option<Observed>,
}

#[derive(PartialEq)]
struct Observed {
    /// The node id, which changes when a server joins a cluster.
    node: MemberId,
    leads: bool,
    conditions: Vec<Condition>,
}

impl Task<Context> for Recorder {
    const PERIOD: Option<Duration> = Some(Duration::from_secs(5));
    const RUNS_AT_START: bool = false;

    async fn run(&mut self, ctx: &Context) -> Result<()> {
        let node = ctx.node.id();
        let leads = ctx.db.status().leads();
        if !leads {
            self.clocks.clear();
        } else if self.runs.is_multiple_of(CLOCK_RUNS) {
            self.clocks = wrong_clocks(ctx).await;
        }
        if self.runs.is_multiple_of(OBSTACLE_RUNS) || !self.obstacles.is_empty() {
            self.obstacles = Box::pin(obstacles::conditions(ctx)).await;
        }
        self.runs += 1;
        let conditions =
            [conditions(ctx).await, self.clocks.clone(), self.obstacles.clone()].concat();
        let present = Observed { node, leads, conditions };
        if self.recorded.as_ref() != Some(&present) {
            record(ctx, &present).await?;
            self.recorded = Some(present);
        }
        Ok(())
    }
}

async fn record(ctx: &Context, Observed { node, leads, conditions }: &Observed) -> Result<()> {
    let id = |condition: &Condition| (Uuid::new_v4().to_string(), condition.clone());
    let conditions: Vec<_> = conditions.iter().map(id).collect();
    let now = clock::now();
    let oldest = now - 24.hours();
    let written = ctx.db.write_idempotent(|tx| {
        warnings::delete_resolved(tx, &oldest.to_string())?;
        if *leads {
            // A former leader may be offline itself.
            for code in Code::OF_CLUSTER {
                warnings::resolve_elsewhere(tx, *node, *code)?;
            }
        }
        warnings::replace(tx, *node, &conditions, &now.to_string())
    });
    written.await.inspect_err(|error| {
        if error.kind != error::Kind::Unavailable {
            tracing::error!("Warnings were not recorded: {}", error.chain());
        }
    })
}

async fn conditions(ctx: &Context) -> Vec<Condition> {
    // A self-test can delete its project while the conditions of its instances are collected.
    let selftests = cache::list(ctx, |tx, _| selftests::projects(tx)).await.unwrap_or_default();

    let mut all = objects(ctx);
    all.extend(problems::of(ctx).instances());
    let has_instances = !member::is_witness(ctx).await;
    all.extend(
        instance::no_apparmor()
            .filter(|_| has_instances)
            .map(|reason| Condition::new(Code::ApparmorDisabled, reason)),
    );
    all.extend(
        lxd_resources::networks::ovn::problem(ctx)
            .map(|message| Condition::new(Code::OvnUnavailable, message)),
    );
    all.extend(boundary::condition(ctx).await);
    all.extend(ingresses::conditions(ctx));
    all.extend(full_disk(ctx));
    all.extend(ignored_patches(ctx));
    all.extend(full_pools(ctx).await);
    all.extend(sizes::conditions(ctx).await);
    all.extend(machines::conditions(ctx).await);
    all.extend(lxd_workloads::instances::outages::conditions(ctx).await.unwrap_or_default());
    all.extend(lxd_workloads::instances::autorestart::conditions(ctx).await.unwrap_or_default());
    all.extend(lxd_workloads::instances::health::conditions(ctx).await.unwrap_or_default());
    all.extend(lxd_workloads::instances::runs::conditions(ctx).await.unwrap_or_default());
    all.extend(lxd_control::protection::conditions(ctx).await.unwrap_or_default());
    all.extend(Box::pin(lxd_workloads::instances::unknown_data(ctx)).await);
    if ctx.db.status().leads() {
        all.extend(expiring_certificate(ctx));
        all.extend(domain_certificate::condition(ctx).await);
        all.extend(ingress_certificates::conditions(ctx).await.unwrap_or_default());
        all.extend(offline_members(ctx).await);
        all.extend(notification_targets::conditions(ctx).await);
        all.extend(images_without_files(ctx).await);
        all.extend(lxd_resources::networks::encryption::conditions(ctx).await);
        all.extend(lxd_control::protection::failover::suspension::condition(ctx).await);
        all.extend(lxd_resources::networks::floating::conditions(ctx).await.unwrap_or_default());
        all.extend(fixed_addresses::conditions(ctx).await);
        all.extend(ignored_keys::conditions(ctx).await);
        all.extend(placement::conditions(ctx).await);
        all.extend(lxd_workloads::sites::status::conditions(ctx).await.unwrap_or_default());
    }

    all.retain(|condition| !selftests.contains(&condition.project));
    all
}

/// Returns the storage pools and networks that could not be started.
fn objects(ctx: &Context) -> Vec<Condition> {
    let found = problems::of(ctx).objects();
    let all = found
        .iter()
        .flat_map(|(collection, all)| all.iter().map(move |object| (collection, object)));
    let condition = |(collection, (url, message)): (&&str, &(String, String))| {
        Condition::new(unavailable(collection), message).about(url)
    };
    all.map(condition).collect()
}

/// Returns a condition if the disk with the database is almost full.
fn full_disk(ctx: &Context) -> Option<Condition> {
    let used = health::percent(cluster::database_disk(ctx).ok()?);
    (used >= health::DISK_MAX).then(|| {
        let message = format!("More than {} % of its space is used", health::DISK_MAX);
        Condition::new(Code::DatabaseDiskFull, message)
    })
}

/// Returns a condition if the data directory has files with statements that LXD would run at its start.
fn ignored_patches(ctx: &Context) -> Option<Condition> {
    let mut files = vec!["patch.global.sql", "patch.local.sql"];
    files.retain(|file| ctx.dir.join("database").entry(file).exists());

    (!files.is_empty()).then(|| {
        let message = format!(
            "This server ignores database/{}; run the statements with \"lxd sql\", and delete each file",
            files.join(" and database/")
        );
        Condition::new(Code::DatabasePatchIgnored, message)
    })
}

/// Returns a condition if the certificate that clients see has expired or will expire soon.
fn expiring_certificate(ctx: &Context) -> Option<Condition> {
    let expiry = health::expiry(ctx.tls.public().expires_at()?, clock::now())?;
    let owner = if ctx.node.is_clustered() { "cluster" } else { "server" };
    Some(Condition::new(
        Code::CertificateExpiring,
        format!("The certificate of the {owner} {expiry}"),
    ))
}

/// Returns the members whose clocks differ from that of most members.
async fn wrong_clocks(ctx: &Context) -> Vec<Condition> {
    let daemons = cluster::daemons(ctx).await.unwrap_or_default();
    let clocks = daemons.into_iter().map(|(name, daemon)| (daemon.time.as_second(), name));
    let condition = |(_, name): (i64, String)| {
        let message =
            format!("The clock of {name} differs by more than {} seconds", health::SKEW_MAX);
        Condition::new(Code::ClockSkewed, message).about(paths::cluster_member(name))
    };
    health::skewed(clocks.collect()).into_iter().map(condition).collect()
}

/// Returns the storage pools that are almost full.
async fn full_pools(ctx: &Context) -> Vec<Condition> {
    let mut full = Vec::new();
    for pool in pools::all_on_host(ctx).await.unwrap_or_default() {
        let Ok([space, inodes]) = pools::fullness(ctx, &pool).await else { continue };
        if is_on_shared_disk(&pool.path()) {
            continue;
        }

        let (used, noun) = if inodes > space { (inodes, "inodes") } else { (space, "space") };
        // The message only changes with the severity, so that each change is recorded once.
        let (severity, limit) = match used {
            SPACE_HIGH.. => (Severity::High, SPACE_HIGH),
            SPACE_MODERATE.. => (Severity::Moderate, SPACE_MODERATE),
            _ => continue,
        };
        let message = format!("More than {limit} % of its {noun} is used");
        let condition = Condition::new(Code::PoolFull, message);
        full.push(Condition { severity, ..condition }.about(paths::storage_pool(&pool.name)));
    }
    full
}

/// Returns whether a path is on the disk that simulated hosts share with everything else on their machine.
fn is_on_shared_disk(path: &Path) -> bool {
    let device = |path: &Path| path.metadata().ok().map(|found| found.dev());
    let shared = variables::shared_disk().and_then(|folder| device(&folder));
    shared.is_some_and(|shared| device(path) == Some(shared))
}

/// Returns the images whose files are on no member that is online.
async fn images_without_files(ctx: &Context) -> Vec<Condition> {
    let images = ctx.db.read_local(images::without_files).await.unwrap_or_default();
    let condition = |image: images::Unavailable| {
        let condition = Condition::new(Code::ImageUnavailable, "No online member has its files");
        condition.about(lxd_resources::images::url(&image.fingerprint, &image.project))
    };
    images.into_iter().map(condition).collect()
}

/// Returns a condition for each offline member.
async fn offline_members(ctx: &Context) -> Vec<Condition> {
    let members = ctx.db.read_local(members::list).await.unwrap_or_default();
    let offline =
        members.into_iter().filter(|member| !member.online && member.state == State::Member);
    let condition = |member: members::Member| {
        let message = match member.heartbeat {
            Some(last) => format!("No heartbeat since {last}"),
            None => "No heartbeat".to_owned(),
        };
        // The warning has the severity that LXD gives it.
        let condition = Condition::new(Code::MemberOffline, message);
        Condition { severity: Severity::Moderate, ..condition }
            .about(paths::cluster_member(&member.name))
    };
    offline.map(condition).collect()
}
