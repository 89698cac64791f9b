//! The protection of instances, custom volumes and the database, as clients, warnings and metrics show it.

mod access_services;
pub(super) mod coverage;
pub(super) mod dry_runs;
pub(super) mod lateness;
mod standby;
mod view;

use super::failover::originals;
use super::plan::verdicts::is_meant_to_fail_over;
use super::plan::{self, IfTied, Step};
use base::clock;
use base::id::InstanceId;
use coverage::{Coverage, Facts};
use dry_runs::DryRun;
use jiff::Timestamp;
use lateness::Errors;
use lxd_member::access::{Caller, Object};
use lxd_member::context::Context;
use lxd_member::db::Tx;
use lxd_member::db::tables::warnings::Condition;
use lxd_member::db::tables::{failovers, instances, members, policies, volumes};
use lxd_member::error::Result;
use lxd_resources::model::names::instance_url;
use lxd_resources::model::{cache, projects};
use lxd_resources::networks::floating;
use lxd_workloads::replicas::scope::{self, Scope};
use lxd_workloads::sites;
use shared_api::backups::Kind;
use shared_api::health::{Assessment, Code, Finding};
use shared_api::protection::Protection;
use std::collections::{BTreeMap, BTreeSet, HashMap, HashSet};
use view::{Draft, View};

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
        Ok((Vec::from_iter(scopes.map(|scope| (facts.scope(&scope), scope))), others))
    });
    let (instances, others) = read.await?;
    let (coverages, scopes): (Vec<_>, Vec<_>) = instances.into_iter().unzip();
    let ids = Vec::from_iter(scopes.iter().map(Scope::id));
    let steps = dry_run(ctx, scopes).await?;

    let mut forwards = BTreeMap::new();
    let mut routed = BTreeSet::new();
    if steps.values().any(|step| is_meant_to_fail_over(&step.scope)) {
        forwards = Box::pin(floating::fragile_addresses(ctx)).await?;
        for (id, problem) in ctx.db.read_local(access_services::without_failover).await? {
            forwards.entry(id).or_default().insert(problem);
        }
        routed = Box::pin(floating::behind_external_routes(ctx)).await?;
    }

    let view = View::present(ctx).await?;
    let errors = if who.is_admin() { Errors::Shown } else { Errors::Hidden };
    let instances = coverages.iter().zip(ids).map(|(coverage, id)| {
        let step = &steps[&id];
        let mut draft = coverage.draft(&view, errors);
        view.add_replicas(&mut draft, &step.scope, DryRun::of(step, &view.members));
        view.add_lease(&mut draft, &step.scope);

        if is_meant_to_fail_over(&step.scope) {
            draft.shown.forward_problems.extend(forwards.get(&id).into_iter().flatten().cloned());
            draft.known.has_external_route = routed.contains(&id);
        }
        draft
    });
    let others = others.iter().map(|coverage| coverage.draft(&view, errors));

    let sites = ctx.db.read_local(|tx| sites::status::list(tx, view.now)).await?;
    let assess = |mut draft: Draft| {
        standby::add(&mut draft, &sites);
        draft.assess()
    };
    Ok(instances.chain(others).map(assess).collect())
}

/// Returns the protection of the instances that are on offline members, or whose failovers are still reported. It
/// follows from the database alone, so it lacks the results of dry runs.
pub fn after_outages(tx: &mut Tx<'_>, now: Timestamp) -> Result<Vec<Protection>> {
    let mut rows = Vec::new();
    for member in members::list(tx)?.iter().filter(|member| !member.online) {
        rows.extend(instances::on_member(tx, member.id)?);
    }
    for failover in failovers::list(tx)?.iter().filter(|failover| failover.summary.is_reported(now))
    {
        if rows.iter().all(|row| row.id != failover.instance) {
            rows.extend(instances::by_id(tx, failover.instance)?);
        }
    }
    if rows.is_empty() {
        return Ok(Vec::new());
    }

    rows.sort_by(|row, other| (&row.project, &row.name).cmp(&(&other.project, &other.name)));
    let facts = Facts::read(tx, None)?;
    let view = View::stored(tx, now)?;
    let assess = |scope: &Scope| {
        let mut draft = facts.scope(scope).draft(&view, Errors::Hidden);
        view.add_replicas(&mut draft, scope, DryRun::default());
        view.add_lease(&mut draft, scope);
        draft.assess()
    };
    Ok(scope::of(tx, rows)?.iter().map(assess).collect())
}

/// Returns the snapshots and backups of this member's instances and volumes, and on the leader those of the database.
pub async fn of_this_member(ctx: &Context) -> Result<Vec<Protection>> {
    let node = ctx.node.id();
    Ok(show_own(ctx, &ctx.db.read_local(|tx| coverage::of_member(tx, node)).await?))
}

/// Returns the warnings about the instances and volumes of this member, and on the leader those about backup targets.
pub async fn conditions(ctx: &Context) -> Result<Vec<Condition>> {
    Ok([of_replicas(ctx).await?, of_backups(ctx).await?, originals::conditions(ctx).await?]
        .concat())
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
    let shown = all.iter().map(|coverage| coverage.show(now, true, Errors::Shown));
    shown.filter(|object| leads || object.kind != Kind::Database).collect()
}

async fn of_backups(ctx: &Context) -> Result<Vec<Condition>> {
    let own = cache::list(ctx, |tx, node| {
        let mut all =
            if policies::are_used(tx, node)? { coverage::of_member(tx, node)? } else { Vec::new() };
        all.retain(Coverage::can_have_problems);
        Ok(all)
    });
    let condition = |object: Protection| {
        let is_database = object.kind == Kind::Database;
        let code = if is_database { Code::BackupTargetFailing } else { Code::BackupFailing };
        Condition::new(code, object.backup_problems.join("; "))
            .about(object.url())
            .in_project(object.project)
    };
    let all = show_own(ctx, &own.await?).into_iter();
    Ok(all.filter(|object| !object.backup_problems.is_empty()).map(condition).collect())
}

async fn of_replicas(ctx: &Context) -> Result<Vec<Condition>> {
    let scopes = scope::own(ctx).await?;
    let mut all = Vec::new();
    if scopes.is_empty() {
        return Ok(all);
    }

    let view = View::present(ctx).await?;
    let mut offline = ctx.db.read_local(members::list).await?;
    offline.retain(|member| !member.online);

    // The warning about an offline member covers its effects.
    let is_recorded = |finding: &&Finding| {
        [Code::FailoverImpossible, Code::InstanceNotProtected].contains(&finding.code)
            && offline.iter().all(|member| finding.caused_by.as_ref() != Some(&member.name))
    };

    for scope in scopes.iter() {
        let mut draft = Draft::default();
        view.add_replicas(&mut draft, scope, dry_runs::lasting(ctx, scope.id()));
        let row = &scope.instance.row;
        let mut add = |code, message: String| {
            let url = instance_url(&row.project, &row.name);
            all.push(Condition::new(code, message).about(url).in_project(&row.project));
        };

        let findings = Assessment::new(&draft.shown, &draft.known).findings;
        let reasons =
            Vec::from_iter(findings.iter().filter(is_recorded).map(|finding| &*finding.problem));
        if !reasons.is_empty() {
            add(Code::InstanceNotProtected, reasons.join("; "));
        }

        if let Some(last) =
            draft.shown.last_failover.filter(|failover| failover.is_reported(view.now))
        {
            let message = format!("Taken over from \"{}\"; {}", last.from, last.consequences());
            add(Code::InstanceFailedOver, message);
        }
    }
    Ok(all)
}
