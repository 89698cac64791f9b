//! The transactions that change the replica mode of a project, and their conditions.

use super::reports::{Standing, link_name, recorded};
use super::{change_site, find_separate, mode_changed, unit};
use base::id::TemporaryId;
use jiff::Timestamp;
use lxd_member::db::Tx;
use lxd_member::db::tables::sites::{self, Overview, Phase, Record, Site};
use lxd_member::db::tables::{projects as project_table, replicators};
use lxd_member::error::{Error, Result};
use lxd_resources::model::projects;
use shared_api::config::sites::{CLUSTER, REPLICA_CLUSTER, validate_replicator};
use shared_api::name::ReplicatorName;
use shared_api::sites::{Replicator, ReplicatorsPost};

/// Makes a project without a replica mode a leader.
pub(super) fn lead_first(tx: &mut Tx<'_>, project: &str) -> Result<()> {
    if sites::get(tx, project)?.is_some() {
        return Ok(());
    }
    let id = find_separate(tx, project)?.id;
    sites::store(tx, id, &Site { phase: Phase::Leader, generation: 1, ..Site::default() })
}

/// Closes a standby to further rounds, and returns the former state. The other site sees this before it is asked, so both
/// cannot be promoted at once.
pub(super) fn begin_promotion(
    tx: &mut Tx<'_>,
    project: &str,
    at: Option<Timestamp>,
) -> Result<Option<Site>> {
    let Some(before) = sites::get(tx, project)? else {
        return lead_first(tx, project).map(|()| None);
    };

    change_site(tx, project, |site| {
        site.phase = match site.phase {
            Phase::Standby => Phase::Promoting(at),
            Phase::Promoting(earlier) => Phase::Promoting(at.or(earlier)),
            leading => leading,
        };
        Ok(Some(before))
    })
}

/// Returns an error unless this standby has all data, and the other site runs nothing.
pub(super) fn require_handover(site: &Site, other: &Result<Standing>) -> Result<()> {
    let other = other.as_ref().map_err(|error| Error::invalid(&error.message))?;
    let has_all = other.has_handed_over && other.generation == site.generation
        || site.has_handed_over && other.generation <= site.generation;

    let text = match other.phase {
        Phase::Promoting(_) => "The other site is being promoted",
        Phase::Leader | Phase::Demoting(_) => {
            "The other site still leads; see \"lxc project switchover\""
        }
        Phase::Standby if matches!(site.phase, Phase::Promoting(Some(_))) => {
            "A forced promotion is unfinished"
        }
        Phase::Standby if has_all => return Ok(()),
        Phase::Standby => "The other site has not sent its last changes",
    };
    Err(Error::invalid(text))
}

/// Returns the name of a copy that lacks the data of its original.
pub(super) fn incomplete_copy(tx: &mut Tx<'_>, project: &str) -> Result<Option<String>> {
    let mut all = recorded(tx, project)?.into_iter();
    Ok(all
        .find(|(_, record)| record.current.is_none() && !record.is_deleted)
        .map(|(copy, _)| copy.name))
}

/// Makes this site the leader after a `generation`, with a replicator back. Returns warnings about the copies.
pub(super) fn lead(
    tx: &mut Tx<'_>,
    project: &str,
    generation: u32,
    at: Option<Timestamp>,
    now: Timestamp,
) -> Result<Vec<String>> {
    let link = link_name(tx, project)?.unwrap_or_default();
    change_site(tx, project, |site| {
        if site.phase != Phase::Promoting(at) {
            return Err(mode_changed());
        }
        let generation = generation.max(site.generation).saturating_add(1);
        *site = Site { phase: Phase::Leader, generation, ..Site::default() };
        Ok(())
    })?;

    let id = projects::id(tx, project)?;
    let Overview { replicator, routes, .. } = sites::overview(tx, id)?;
    sites::set_overview(tx, id, &Overview { routes, ..Overview::default() })?;
    let mut warnings = Vec::new();
    if at.is_some() {
        // An attacker may control the other site.
        replicators::delete(tx, id)?;
        warnings.push("Nothing is sent to the other site until you create a replicator".to_owned());
    } else if let Some(ReplicatorsPost { name, description, mut config }) = replicator {
        config.insert(CLUSTER.to_owned(), link);
        let is_valid =
            name.parse::<ReplicatorName>().is_ok() && validate_replicator(&config).is_ok();
        if is_valid && replicators::of_project(tx, project)?.is_none() {
            replicators::store(
                tx,
                id,
                &Replicator { name, description, config, ..Replicator::default() },
            )?;
        }
    }

    for (volume, record) in recorded(tx, project)? {
        let is_gone = record.is_deleted && at.is_none_or(|at| record.current < Some(at));
        if is_gone {
            warnings.push(format!(
                "\"{}\" was deleted at the other site, and only its copy remains",
                volume.name
            ));
        } else if record.current.is_none() && !record.has_unsent {
            warnings.push(format!("\"{}\" has no complete copy", volume.name));
        }
        let must_start = record.is_running && !is_gone;
        sites::set_record(tx, volume.id, &Record { since: now, must_start, ..Record::default() })?;
    }
    Ok(warnings)
}

/// Blocks all starts in a project that still has its `former` phase.
pub(super) fn begin_demotion(
    tx: &mut Tx<'_>,
    project: &str,
    former: Option<Phase>,
    attempt: TemporaryId,
) -> Result<()> {
    let site = sites::get(tx, project)?;
    if site.as_ref().map(|site| site.phase) != former {
        return Err(mode_changed());
    }

    let id = projects::id(tx, project)?;
    sites::store(tx, id, &Site { phase: Phase::Demoting(attempt), ..site.unwrap_or_default() })
}

/// Makes the stopped project a standby that accepts the link of its replicator.
pub(super) fn stand_by(
    tx: &mut Tx<'_>,
    project: &str,
    attempt: TemporaryId,
    has_handed_over: bool,
    now: Timestamp,
) -> Result<()> {
    let mut found = projects::find(tx, project)?;
    found.config.extend(link_name(tx, project)?.map(|link| (REPLICA_CLUSTER.to_owned(), link)));
    project_table::update(tx, &found)?;
    change_site(tx, project, |site| {
        if site.phase != Phase::Demoting(attempt) {
            return Err(mode_changed());
        }
        *site = Site { generation: site.generation, has_handed_over, ..Site::default() };
        Ok(())
    })?;

    let records = sites::records(tx, project)?;
    let is_sent = |record: &Record| has_handed_over && record.handover == Some(attempt);
    for row in unit::replicated_instances(tx, project)? {
        if has_handed_over && !records.get(&row.id.volume()).is_some_and(is_sent) {
            return Err(Error::conflict(format_args!(
                "Instance \"{}\" was not in the last round",
                row.name
            )));
        }
    }

    for (id, former) in records {
        let current = is_sent(&former).then_some(now);
        let is_running = former.must_start;
        let has_unsent = current.is_none();
        let record = Record {
            since: now,
            current,
            changed: current,
            is_running,
            has_unsent,
            ..Record::default()
        };
        sites::set_record(tx, id, &record)?;
    }
    Ok(())
}
