//! One run of a replicator on this member: a round for each changed unit, and a report that confirms the others.

use super::offer::Contents;
use super::reports::{self, Confirmation};
use super::sender::{self, Base, Sender};
use super::unit::Unit;
use super::{links, mode_changed, shared};
use crate::instances::state;
use base::id::{InstanceId, TemporaryId, VolumeId};
use base::{clock, limits};
use futures::FutureExt;
use futures::future::{join, join_all};
use jiff::Timestamp;
use lxd_member::context::Context;
use lxd_member::db::Tx;
use lxd_member::db::tables::cluster_links::StoredLink;
use lxd_member::db::tables::replicators;
use lxd_member::db::tables::sites::{self, Phase, Record};
use lxd_member::error::{Error, Kind, Result};
use lxd_member::jobs::Locked;
use serde::{Deserialize, Serialize};
use shared_api::config::Map;
use shared_api::config::device::get;
use shared_api::config::sites::{CLUSTER, bandwidth};
use std::sync::Arc;
use std::time::Duration;
use tokio::time::Instant;

/// The reason for a pass.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(super) enum Occasion {
    /// It leaves out the units whose earlier round has not ended.
    Regular,
    Requested,
    /// The instances have stopped for this attempt of a demotion, so no limit applies.
    Last(TemporaryId),
}

struct Pass<'a> {
    sender: Sender<'a>,
    occasion: Occasion,
}

/// A unit that no other pass sends.
struct Claimed {
    unit: Unit,
    contents: Arc<Contents>,
    bases: Vec<Base>,
    /// Whether the standby has all of it, unless it has lost the point.
    is_unchanged: bool,
    _locked: Locked,
}

/// Brings the standby of a project up to date with the data of this member. A failed unit does not affect the others.
pub(super) async fn run(ctx: &Context, project: &str, occasion: Occasion) -> Result<()> {
    // The time precedes the search for changes, so an unchanged copy has all writes up to it.
    let begun = clock::now();
    let units = ctx.db.read(|tx| Unit::all(ctx, tx, project)).await?;
    forget_bases(ctx, |base| {
        let mut volumes = units.iter().flat_map(|unit| &unit.volumes);
        base.volume.project == project && volumes.all(|volume| volume.id != base.volume.id)
    })
    .await?;
    if units.is_empty() && occasion == Occasion::Regular && !ctx.db.status().leads() {
        return Ok(());
    }

    let pass = ctx.db.write_idempotent(|tx| Terms::read(tx, project, occasion, &units, begun));
    let pass = pass.await?.into_pass(ctx, project, occasion);
    let claims = join_all(units.into_iter().map(|unit| pass.claim(unit).boxed())).await;

    let mut result = Ok(());
    let mut claimed = Vec::new();
    for claim in claims {
        result = result.and(claim.map(|found| claimed.extend(found)));
    }
    let (unchanged, changed) = claimed.into_iter().partition(|unit| unit.is_unchanged);
    let (confirmed, sent) =
        join(pass.confirm(unchanged, begun).boxed(), pass.send_all(changed)).await;
    confirmed.and(result).and(sent)
}

/// Deletes the bases that meet a condition, unless a round uses them.
pub(super) async fn forget_bases(ctx: &Context, is_unused: impl Fn(&Base) -> bool) -> Result<()> {
    let mut unused = Vec::from_iter(shared::state(ctx).bases.lock().values().cloned());
    unused.retain(is_unused);

    for base in unused {
        let locks = Unit { volumes: vec![base.volume.clone()], ..Unit::default() }.copy_locks();
        if !locks.iter().any(|lock| ctx.jobs.is_locked(lock)) {
            base.delete(ctx).await?;
        }
    }
    Ok(())
}

/// The settings of a pass.
struct Terms {
    link: StoredLink,
    generation: u32,
    config: Map,
}

impl Terms {
    /// Reads the settings, and gives new volumes their records.
    fn read(
        tx: &mut Tx<'_>,
        project: &str,
        occasion: Occasion,
        units: &[Unit],
        now: Timestamp,
    ) -> Result<Self> {
        let phase =
            if let Occasion::Last(id) = occasion { Phase::Demoting(id) } else { Phase::Leader };
        let site = sites::get(tx, project)?.filter(|site| site.phase == phase);
        let (site, replicator) =
            site.zip(replicators::of_project(tx, project)?).ok_or_else(mode_changed)?;
        let link = links::find(tx, get(&replicator.config, CLUSTER).unwrap_or_default())?;

        let records = sites::records(tx, project)?;
        for volume in units.iter().flat_map(|unit| &unit.volumes) {
            if !records.contains_key(&volume.id) {
                sites::set_record(tx, volume.id, &Record { since: now, ..Record::default() })?;
            }
        }
        Ok(Self { link, generation: site.generation, config: replicator.config })
    }

    fn into_pass<'a>(self, ctx: &'a Context, project: &'a str, occasion: Occasion) -> Pass<'a> {
        let Self { link, generation, config } = self;
        let is_urgent = matches!(occasion, Occasion::Last(_));
        let rate = bandwidth(&config).filter(|_| !is_urgent);
        let patience = if is_urgent { Duration::ZERO } else { limits::LINK_INTERRUPTION_MAX };

        let outflow = shared::outflow(ctx, project);
        Pass {
            sender: Sender { ctx, project, link, generation, outflow, rate, patience },
            occasion,
        }
    }
}

impl Pass<'_> {
    /// Locks a unit and looks for its changes. Returns `None` if a regular pass leaves it out.
    async fn claim(&self, unit: Unit) -> Result<Option<Claimed>> {
        let ctx = self.sender.ctx;
        let locks = unit.copy_locks();
        let is_regular = self.occasion == Occasion::Regular;
        if is_regular && locks.iter().any(|lock| ctx.jobs.is_locked(lock)) {
            return Ok(None);
        }
        let _locked = ctx.jobs.lock(locks).await;

        let examined = async {
            let bases = Base::of(ctx, &unit).await?;
            let contents = Arc::new(self.describe(&unit).await?);
            let is_unchanged = is_unchanged(ctx, &unit, &bases, &contents).await?;
            Ok((bases, contents, is_unchanged))
        };
        let (bases, contents, is_unchanged) = match examined.await {
            Ok(found) => found,
            Err(error) => return self.record(&[&unit], Err(error)).await.map(|()| None),
        };

        let is_paused = is_regular && bases.iter().any(|base| base.retry_at > Instant::now());
        Ok((!is_paused).then_some(Claimed { unit, contents, bases, is_unchanged, _locked }))
    }

    async fn describe(&self, unit: &Unit) -> Result<Contents> {
        let Sender { ctx, project, .. } = self.sender;
        let records = ctx.db.read_local(|tx| sites::records(tx, project)).await?;

        let mut running = Vec::<InstanceId>::new();
        for id in unit.instance_ids() {
            let is_active = state::is_active(ctx, id).await?;
            if is_active && matches!(self.occasion, Occasion::Last(_)) {
                return Err(Error::conflict("An instance has started again"));
            }
            let must_start = records.get(&id.volume()).is_some_and(|record| record.must_start);
            running.extend((is_active || must_start).then_some(id));
        }
        ctx.db.read_local(|tx| Contents::read(tx, project, unit, &running)).await
    }

    /// Sends the report, and then the unchanged units whose points the standby lacks.
    async fn confirm(&self, unchanged: Vec<Claimed>, checked: Timestamp) -> Result<()> {
        let Sender { ctx, project, ref link, .. } = self.sender;
        let confirmation = |claimed: &Claimed| Confirmation {
            names: claimed.unit.names(),
            point: claimed.bases[0].point,
        };
        let all = unchanged.iter().map(confirmation).collect();
        let accepted = Box::pin(reports::send(ctx, link, project, all, checked)).await?;

        let mut current = Vec::new();
        let mut stale = Vec::new();
        for (claimed, is_accepted) in unchanged.into_iter().zip(accepted) {
            if is_accepted { current.push(claimed.unit) } else { stale.push(claimed) }
        }
        let recorded = self.record(&Vec::from_iter(&current), Ok(checked)).await;
        recorded.and(self.send_all(stale).await)
    }

    async fn send_all(&self, all: Vec<Claimed>) -> Result<()> {
        join_all(all.into_iter().map(|claimed| self.send(claimed).boxed()))
            .await
            .into_iter()
            .collect()
    }

    async fn send(&self, claimed: Claimed) -> Result<()> {
        let Claimed { unit, contents, bases, _locked, .. } = claimed;
        let turns = &shared::state(self.sender.ctx).turns;
        let has_bases = bases.iter().all(|base| base.point.is_some());
        let limit = if has_bases { &turns.later } else { &turns.first };
        let _turn = match self.occasion {
            Occasion::Last(_) => None,
            _ => self.sender.outflow.cancel.run_until_cancelled(limit.acquire()).await,
        };

        let sent = self.sender.send(&unit, &contents, bases).await;
        self.record(&[&unit], sent).await
    }

    /// Stores the time up to which the standby has some units, or the error of their round. Returns that error.
    async fn record(&self, units: &[&Unit], result: Result<Timestamp>) -> Result<()> {
        let Sender { ctx, project, .. } = self.sender;
        let ids: Vec<VolumeId> =
            units.iter().flat_map(|unit| &unit.volumes).map(|volume| volume.id).collect();
        let handover = if let Occasion::Last(id) = self.occasion { Some(id) } else { None };

        let change = |record: &mut Record| match &result {
            Ok(taken) => {
                *record = Record {
                    current: Some(*taken),
                    error: String::new(),
                    handover,
                    ..record.clone()
                };
            }
            // The next pass finds the unit as it is by then.
            Err(error) if error.kind == Kind::Conflict => {}
            Err(error) => record.error.clone_from(&error.message),
        };
        let recorded = ctx.db.write_idempotent(|tx| {
            let phase = sites::get(tx, project)?.map(|site| site.phase);
            if phase != Some(handover.map_or(Phase::Leader, Phase::Demoting)) {
                return Err(mode_changed());
            }
            ids.iter().try_for_each(|id| sites::change_record(tx, *id, change))
        });
        let recorded = recorded.await;

        let Some(first) = units.first().and_then(|unit| unit.volumes.first()) else {
            return recorded;
        };
        let failed = |error: Error| error.prefix(format_args!("Failed to send \"{}\"", first.name));
        result.map_err(failed).and(recorded)
    }
}

/// Returns whether the latest point of a unit has all its files and settings.
async fn is_unchanged(
    ctx: &Context,
    unit: &Unit,
    bases: &[Base],
    contents: &Arc<Contents>,
) -> Result<bool> {
    let _turn = shared::state(ctx).turns.checks.acquire().await;
    sender::require_originals(ctx, unit).await?;

    for base in bases {
        let is_same = base.point == bases[0].point && base.contents.as_ref() == Some(contents);
        if !is_same || !base.is_unchanged().await? {
            return Ok(false);
        }
    }
    Ok(true)
}
