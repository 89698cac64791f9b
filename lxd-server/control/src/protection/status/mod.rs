//! The protection of instances, custom volumes and the database, as clients, warnings and metrics show it.

pub(super) mod coverage;
pub(super) mod dry_runs;
pub(super) mod lateness;

use super::failover::suspension::Leases;
use super::plan::verdicts::{Verdict, is_meant_to_fail_over};
use super::plan::{self, IfTied, Step, seconds_since};
use base::clock;
use base::id::InstanceId;
use base::limits::{FAILOVER_WARNING, REPLICA_DELAY_MAX};
use coverage::{Coverage, Facts};
use jiff::Timestamp;
use lateness::Errors;
use lxd_member::access::{Caller, Object};
use lxd_member::context::Context;
use lxd_member::db::tables::members::Member;
use lxd_member::db::tables::replicas::Replica;
use lxd_member::db::tables::warnings::Condition;
use lxd_member::db::tables::{instances, policies, volumes};
use lxd_member::error::Result;
use lxd_resources::model::names::instance_url;
use lxd_resources::model::{cache, projects};
use lxd_resources::networks::floating;
use lxd_workloads::replicas::scope::{self, Scope};
use shared_api::backups::Kind;
use shared_api::health;
use shared_api::protection::{self, Protection};
use shared_api::warnings::Severity;
use std::collections::{BTreeMap, BTreeSet, HashMap, HashSet};

/// Returns the protection of the objects that a caller may see in a project or in all. A name selects a single instance.
pub async fn list(
    ctx: &Context,
    who: &Caller,
    project: Option<&str>,
    name: Option<&str>,
) -> Result<Vec<Protection>> {
    let is_wanted = |of: &str| project.is_none_or(|project| project == of);
    let read = ctx.db.read(|tx| {
        project.map(|name| projects::id(tx, name)).transpose()?;
        let facts = Facts::read(tx, None)?;
        let mut others = Vec::new();
        let mut rows = match project.zip(name) {
            Some((project, name)) => Vec::from_iter(instances::by_name(tx, project, name)?),
            None => instances::list(tx, project)?,
        };
        rows.retain(|row| is_wanted(&row.project) && name.is_none_or(|name| row.name == name));
        who.retain_visible(&mut rows, |row| Object::instance(&row.project, &row.name));
        if name.is_none() {
            let mut volumes = volumes::list(tx)?;
            volumes.retain(|volume| is_wanted(&volume.project));
            who.retain_visible(&mut volumes, lxd_workloads::volumes::object);
            others = facts.volumes(tx, volumes)?;
            others.extend(facts.database().into_iter().filter(|_| who.sees_everything()));
        }
        let scopes = scope::of(tx, rows)?.into_iter();
        Ok((Vec::from_iter(scopes.map(|one| (facts.instance(&one.instance), one))), others))
    });
    let (instances, others) = read.await?;
    let (coverages, scopes): (Vec<_>, Vec<_>) = instances.into_iter().unzip();
    let ids = Vec::from_iter(scopes.iter().map(Scope::id));
    let steps = dry_run(ctx, scopes).await?;
    let forwards = match steps.values().any(|step| is_meant_to_fail_over(&step.scope)) {
        true => Box::pin(floating::fragile_forwards(ctx)).await?,
        false => BTreeMap::new(),
    };

    let view = View::read(ctx).await?;
    let leases = ctx.db.read_local(Leases::read).await?;
    let errors = if who.is_admin() { Errors::Shown } else { Errors::Hidden };
    let show = |one: &Coverage| one.show(view.now, view.is_online(one.location()), errors);
    let instances = coverages.iter().zip(ids).map(|(one, id)| {
        let Step { scope, verdict, .. } = &steps[&id];
        let mut shown = view.add_replicas(show(one), scope, verdict.clone());
        if let Some(owner) = view.members.iter().find(|one| one.id == scope.instance.row.node) {
            leases.describe(&mut shown, owner, view.now);
        }
        if is_meant_to_fail_over(scope) {
            shown.forward_problems.extend(forwards.get(&id).into_iter().flatten().cloned());
        }
        shown
    });
    Ok(instances.chain(others.iter().map(show)).collect())
}

/// Returns the snapshots and backups of this member's instances and volumes, and on the leader those of the database.
pub async fn of_this_member(ctx: &Context) -> Result<Vec<Protection>> {
    let node = ctx.node.id();
    Ok(show_own(ctx, &ctx.db.read_local(|tx| coverage::of_member(tx, node)).await?))
}

/// Returns the warnings about the instances and volumes of this member, and on the leader those about backup targets.
pub async fn conditions(ctx: &Context) -> Result<Vec<Condition>> {
    Ok([of_replicas(ctx).await?, of_backups(ctx).await?].concat())
}

/// Plans the failovers of instances, together with those that would compete with them for memory.
async fn dry_run(ctx: &Context, mut scopes: Vec<Scope>) -> Result<HashMap<InstanceId, Step>> {
    let listed: HashSet<_> = scopes.iter().map(Scope::id).collect();
    let protected = scopes.iter().filter(|scope| is_meant_to_fail_over(scope));
    let owners: BTreeSet<_> = protected.map(|scope| scope.instance.row.node).collect();

    let neighbours = ctx.db.read_local(|tx| {
        let mut rows = Vec::new();
        for owner in &owners {
            rows.extend(instances::on_member(tx, *owner)?);
        }
        rows.retain(|row| !listed.contains(&row.id));
        scope::of(tx, rows)
    });
    scopes.extend(neighbours.await?.into_iter().filter(is_meant_to_fail_over));

    let steps = plan::plan(ctx, scopes, IfTied::Stay).await?;
    Ok(steps.into_iter().map(|step| (step.scope.id(), step)).collect())
}

fn show_own(ctx: &Context, all: &[Coverage]) -> Vec<Protection> {
    let now = clock::now();
    let leads = ctx.db.status().leads();
    let shown = all.iter().map(|one| one.show(now, true, Errors::Shown));
    shown.filter(|one| leads || one.kind != Kind::Database).collect()
}

async fn of_backups(ctx: &Context) -> Result<Vec<Condition>> {
    let own = cache::list(ctx, |tx, node| {
        let mut all =
            if policies::are_used(tx, node)? { coverage::of_member(tx, node)? } else { Vec::new() };
        all.retain(Coverage::can_have_problems);
        Ok(all)
    });
    let condition = |one: Protection| Condition {
        kind: if one.kind == Kind::Database { health::BACKUP_TARGET } else { health::BACKUPS },
        severity: Severity::Moderate,
        url: one.url(),
        message: one.backup_problems.join("; "),
        project: one.project,
    };
    let all = show_own(ctx, &own.await?).into_iter();
    Ok(all.filter(|one| !one.backup_problems.is_empty()).map(condition).collect())
}

async fn of_replicas(ctx: &Context) -> Result<Vec<Condition>> {
    let scopes = scope::own(ctx).await?;
    let mut all = Vec::new();
    if scopes.is_empty() {
        return Ok(all);
    }
    let view = View::read(ctx).await?;
    for scope in scopes.iter() {
        let Protection { obstacle, problems, last_failover, .. } =
            view.add_replicas(Protection::default(), scope, dry_runs::lasting(ctx, scope.id()));
        let project = &scope.instance.row.project;
        let url = instance_url(project, &scope.instance.row.name);
        let mut add = |kind, severity, message| {
            all.push(Condition {
                kind,
                severity,
                message,
                project: project.clone(),
                url: url.clone(),
            });
        };
        let reasons =
            Vec::from_iter([obstacle].into_iter().chain(problems).filter(|text| !text.is_empty()));
        if !reasons.is_empty() {
            add(health::NOT_PROTECTED, Severity::Moderate, reasons.join("; "));
        }
        let is_recent = |one: &protection::Failover| {
            one.pending || seconds_since(one.date, view.now) < FAILOVER_WARNING.as_secs()
        };
        if let Some(failover) = last_failover.filter(is_recent) {
            let message =
                format!("Taken over from \"{}\"; {}", failover.from, failover.consequences());
            add(health::FAILED_OVER, Severity::Moderate, message);
        }
    }
    Ok(all)
}

/// The members at one time.
struct View {
    /// A member only counts as online if it responds.
    members: Vec<Member>,
    now: Timestamp,
}

impl View {
    async fn read(ctx: &Context) -> Result<Self> {
        Ok(Self { members: plan::present_members(ctx).await?, now: clock::now() })
    }

    /// Returns whether a member responds. The database has no member, and counts as online.
    fn is_online(&self, name: &str) -> bool {
        self.members.iter().all(|member| member.online || member.name != name)
    }

    fn add_replicas(&self, shown: Protection, scope: &Scope, verdict: Verdict) -> Protection {
        let mut replicas =
            Vec::from_iter(scope.replicas.iter().filter_map(|one| self.replica(scope, one)));
        replicas.sort_by(|one, other| one.member.cmp(&other.member));
        Protection {
            unprotected: shown.unprotected
                && !scope.is_protected()
                && !scope.instance.row.ephemeral,
            count: scope.settings.count,
            interval: scope.settings.interval.as_secs(),
            failover: scope.settings.failover,
            synchronous: scope.is_synchronous(),
            guarded: scope.report.is_some_and(|report| report.is_guarded),
            obstacle: scope.obstacle.clone().filter(|_| scope.is_protected()).unwrap_or_default(),
            readiness: verdict.readiness,
            unchecked: verdict.unchecked,
            outage: verdict.outage.unwrap_or_default(),
            problems: [verdict.problems, self.problems(scope, &replicas)].concat(),
            replicas,
            last_failover: scope.failovers.last().map(|one| one.summary.clone()),
            ..shown
        }
    }

    fn replica(&self, scope: &Scope, replica: &Replica) -> Option<protection::Replica> {
        let member = self.members.iter().find(|member| member.id == replica.node)?;
        let taken = scope.taken(replica, self.now);
        Some(protection::Replica {
            member: member.name.clone(),
            online: member.online,
            current: scope.has_all_writes(replica),
            taken_at: taken,
            age: taken.map(|taken| seconds_since(taken, self.now)),
            error: replica.error.clone(),
        })
    }

    /// Returns the problems of an instance. Their texts contain no times, so that each is only recorded once.
    fn problems(&self, scope: &Scope, replicas: &[protection::Replica]) -> Vec<String> {
        let count = scope.settings.count;
        let interval = scope.settings.interval;
        let age_max = (2 * interval + REPLICA_DELAY_MAX).as_secs();
        let problem = |one: &protection::Replica| match one {
            protection::Replica { member, online: false, .. } => {
                Some(format!("Member \"{member}\" holds a replica, but does not respond"))
            }
            protection::Replica { member, error, .. } if !error.is_empty() => {
                Some(format!("The last round for \"{member}\" has failed: {error}"))
            }
            protection::Replica { member, current: false, age: Some(_), .. }
                if scope.is_synchronous() =>
            {
                Some(format!("The replica on \"{member}\" is stale, and is catching up"))
            }
            protection::Replica { member, age, .. } => {
                (*age > Some(age_max)).then(|| format!("The replica on \"{member}\" is late"))
            }
        };
        let mut problems = Vec::from_iter(replicas.iter().filter_map(problem));
        let assigned = replicas.len();
        // Further replicas are only left from before a replacement.
        if assigned - problems.len() >= count {
            problems.clear();
        }
        let occupied = self.members.iter().filter(|member| scope.occupied.contains(&member.id));
        for Member { name, .. } in
            occupied.filter(|one| replicas.iter().any(|held| held.member == one.name))
        {
            problems.push(format!(
                "Member \"{name}\" has another storage volume with the name of one of the instance"
            ));
        }
        if scope.settings.is_synchronous && count > 0 {
            let obstacle = scope.mirror_obstacle();
            problems.extend(
                obstacle.map(|reason| format!("The replicas are not synchronous: {reason}")),
            );
        }
        let others = self.members.iter().filter(|member| !member.witness).count().saturating_sub(1);
        let is_waiting = scope.report.is_none() && others >= count;
        if assigned < count && !is_waiting {
            problems.push(format!("Only {assigned} of {count} replicas have a suitable member"));
        }
        problems
    }
}
