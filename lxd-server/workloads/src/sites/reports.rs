//! The messages about a whole project: the leader's report, and each site's standing.

use super::calls::{self, Call};
use super::unit::{self, name};
use super::{change_site, find_separate, links};
use crate::data::link::{foreign_error, malformed};
use crate::instances::standby::hear_rival;
use base::id::PointId;
use base::{clock, limits};
use futures::future::join_all;
use jiff::{SignedDuration, Timestamp};
use lxd_member::context::Context;
use lxd_member::db::Tx;
use lxd_member::db::tables::cluster_links::{self, StoredLink};
use lxd_member::db::tables::projects::{self, Project};
use lxd_member::db::tables::sites::{self, Name, Overview, Phase, Site};
use lxd_member::db::tables::volumes::{self, Volume};
use lxd_member::db::tables::{replicators, routes};
use lxd_member::error::{Error, Result};
use serde::{Deserialize, Serialize};
use shared_api::config::device::get;
use shared_api::config::sites::{CLUSTER, REPLICA_CLUSTER};
use shared_api::sites::{Drill, LEADER, ReplicatorsPost};
use std::time::Duration;
use tokio::time::timeout;

/// The part that a site plays for a project, as it describes that to the other one.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub(super) struct Standing {
    pub phase: Phase,
    pub generation: u32,
    pub has_handed_over: bool,
}

/// The message of each pass.
#[derive(Debug, Serialize, Deserialize)]
pub(super) struct Report {
    generation: u32,
    overview: Overview,
    unchanged: Vec<Confirmation>,
    /// The time since the leader has looked for their changes.
    age: Duration,
}

/// The statement that some instances and volumes still have the data of a point.
#[derive(Debug, Serialize, Deserialize)]
pub(super) struct Confirmation {
    pub names: Vec<Name>,
    pub point: Option<PointId>,
}

/// The answer to a [`Report`].
#[derive(Debug, Serialize, Deserialize)]
pub(super) struct Receipt {
    standing: Standing,
    /// For each confirmation, whether the standby has its point.
    accepted: Vec<bool>,
    /// The first reason for which a promotion could not add a route.
    obstacle: Option<String>,
    last_drill: Option<Drill>,
}

impl Standing {
    pub(super) fn of(site: &Site) -> Self {
        Self {
            phase: site.phase,
            generation: site.generation,
            has_handed_over: site.has_handed_over,
        }
    }

    /// Returns the generation with which this site competes against a leader of another one.
    pub(super) fn rival_of(self, generation: u32) -> Option<u32> {
        (self.phase.mode() == LEADER || self.generation > generation).then_some(self.generation)
    }

    /// Returns an error unless this site receives rounds from a leader of a generation.
    pub(super) fn require_standby(self, generation: u32) -> Result<()> {
        let text = match self.phase {
            Phase::Standby if self.generation <= generation => return Ok(()),
            Phase::Promoting(_) => "The standby is being promoted",
            _ if self.generation >= generation => "The other site was promoted",
            _ => "The former leader has not been demoted; run \"lxc project demote-replica\" there",
        };
        Err(Error::invalid(text))
    }
}

impl Receipt {
    /// Gives the leader the findings of its standby.
    fn record(&self, site: &mut Site) {
        let foreign =
            |text: &str| if text.is_empty() { String::new() } else { foreign_error(text).message };
        site.error = foreign(self.obstacle.as_deref().unwrap_or_default());
        site.last_drill = self
            .last_drill
            .as_ref()
            .map(|drill| Drill { date: drill.date, error: foreign(&drill.error) });
    }
}

/// Asks the other site for its standing.
pub(super) async fn ask(ctx: &Context, link: &StoredLink, project: &str) -> Result<Standing> {
    calls::ask(ctx, link, Call::Standing(project.to_owned()), &()).await
}

/// Lets a member that starts learn whether the other site was promoted meanwhile. Without an answer, it still leads.
pub async fn ask_before_starts(ctx: &Context) {
    let ask_one = async |project: String, generation| {
        let link = ctx.db.read_local(|tx| link_of(tx, &project)).await?;
        hear_rival(ctx, &project, ask(ctx, &link, &project).await?.rival_of(generation));
        Result::<()>::Ok(())
    };

    let mut all = ctx.db.read_local(sites::list).await.unwrap_or_default();
    all.retain(|_, site| site.phase == Phase::Leader);
    let asked = all.into_iter().map(|(project, site)| Box::pin(ask_one(project, site.generation)));
    let _ = timeout(limits::PEER_TIMEOUT, join_all(Vec::from_iter(asked))).await;
}

/// Sends a report, records its outcome, and returns for each confirmation whether the standby has accepted it.
pub(super) async fn send(
    ctx: &Context,
    link: &StoredLink,
    project: &str,
    unchanged: Vec<Confirmation>,
    checked: Timestamp,
) -> Result<Vec<bool>> {
    let read = ctx.db.read(|tx| Ok((sites::get(tx, project)?, overview(tx, project)?)));
    let (site, overview) = read.await?;
    let generation = site.unwrap_or_default().generation;
    let age = clock::now().duration_since(checked).unsigned_abs();

    let report = Report { generation, overview, unchanged, age };
    let receipt: Result<Receipt> =
        calls::ask(ctx, link, Call::Report(project.to_owned()), &report).await;
    let rival = receipt.as_ref().ok().map(|receipt| receipt.standing.rival_of(generation));
    rival.into_iter().for_each(|rival| hear_rival(ctx, project, rival));

    let receipt = receipt.and_then(|receipt| {
        receipt.standing.require_standby(generation)?;
        if receipt.accepted.len() == report.unchanged.len() {
            Ok(receipt)
        } else {
            Err(malformed())
        }
    });
    let record = |site: &mut Site| {
        if site.generation == generation && site.phase.mode() == LEADER {
            site.rival = rival.unwrap_or(site.rival);
            site.reported = Some(checked).max(site.reported);
            match &receipt {
                Ok(receipt) => receipt.record(site),
                Err(error) => site.error.clone_from(&error.message),
            }
        }
        Ok(())
    };
    ctx.db.write_idempotent(|tx| change_site(tx, project, record)).await?;
    receipt.map(|receipt| receipt.accepted)
}

/// Returns the standing of this site for the other end of a link.
pub(super) async fn standing(ctx: &Context, link: &StoredLink, project: &str) -> Result<Standing> {
    ctx.db.read(|tx| consent(tx, link, project).map(|(_, site)| Standing::of(&site))).await
}

/// Takes a report. The ages follow from the clock of this site, so the leader can only make copies look older.
pub(super) async fn take(
    ctx: &Context,
    link: &StoredLink,
    project: &str,
    report: Report,
) -> Result<Receipt> {
    let now = clock::now();
    let age = SignedDuration::try_from(report.age).map_err(|_| malformed())?;
    let checked = now.checked_sub(age).map_err(|_| malformed())?;

    let write = ctx.db.write_idempotent(|tx| {
        let (found, mut site) = consent(tx, link, project)?;
        let mut accepted = Vec::new();
        if site.phase.mode() == LEADER {
            site.rival = Some(report.generation);
        } else if Standing::of(&site).require_standby(report.generation).is_ok() {
            follow(&mut site, report.generation);
            site.reported = Some(now);
            accepted = report.apply(tx, project, checked)?;
        }

        sites::store(tx, found.id, &site)?;
        if site.reported == Some(now) {
            sites::set_overview(tx, found.id, &report.overview)?;
        }
        let obstacle =
            super::routes::obstacles(tx, project, &report.overview.routes).into_iter().next();
        Ok(Receipt {
            standing: Standing::of(&site),
            accepted,
            obstacle,
            last_drill: site.last_drill,
        })
    });
    write.await
}

/// Returns the project to which a link may send a round of a generation, and records that generation.
pub(super) fn admit_round(
    tx: &mut Tx<'_>,
    link: &StoredLink,
    project: &str,
    generation: u32,
) -> Result<Project> {
    let (found, mut site) = consent(tx, link, project)?;
    Standing::of(&site).require_standby(generation)?;

    follow(&mut site, generation);
    sites::store(tx, found.id, &site).map(|()| found)
}

/// Returns a project about which a link may call, and its state. An empty project that names the link is a new standby.
pub(super) fn consent(
    tx: &mut Tx<'_>,
    link: &StoredLink,
    project: &str,
) -> Result<(Project, Site)> {
    let is_valid = |other: &StoredLink| other.id == link.id && other.name == link.name;
    if !cluster_links::list(tx)?.iter().any(is_valid) {
        return Err(Error::forbidden("The cluster link was deleted or renamed"));
    }

    let site = sites::get(tx, project)?;
    let is_standby = site.as_ref().is_none_or(|site| site.phase.mode() != LEADER);
    let found = projects::by_name(tx, project)?;
    let receives = found.is_some_and(|own| get(&own.config, REPLICA_CLUSTER) == Some(&link.name));
    let sends = link_of(tx, project).is_ok_and(|own| own.id == link.id);
    if !receives && (is_standby || !sends) {
        // The text does not reveal whether the project exists.
        return Err(Error::forbidden(format_args!(
            "It has no project \"{project}\" with {REPLICA_CLUSTER}={}",
            link.name
        )));
    }

    let found = find_separate(tx, project)?;
    let has_data = !unit::replicated_instances(tx, project)?.is_empty()
        || !unit::replicated_volumes(tx, project)?.is_empty();
    match site {
        None if has_data => Err(Error::invalid(format_args!(
            "Its project \"{project}\" is not empty; run \"lxc project demote-replica --force\" there"
        ))),
        site => Ok((found, site.unwrap_or_default())),
    }
}

/// Returns the link to the other site of a project.
pub(super) fn link_of(tx: &mut Tx<'_>, project: &str) -> Result<StoredLink> {
    let name = link_name(tx, project)?;
    links::find(tx, &name.ok_or_else(|| Error::invalid("The project names no cluster link"))?)
}

/// Returns the name of that link: a leader sends on that of its replicator, and a standby receives on that of its key.
pub(super) fn link_name(tx: &mut Tx<'_>, project: &str) -> Result<Option<String>> {
    let outward =
        replicators::of_project(tx, project)?.and_then(|mut own| own.config.remove(CLUSTER));
    let inward =
        projects::by_name(tx, project)?.and_then(|mut own| own.config.remove(REPLICA_CLUSTER));

    let leads = sites::get(tx, project)?.is_some_and(|site| site.phase.mode() == LEADER);
    Ok(if leads { outward.or(inward) } else { inward.or(outward) })
}

/// Returns the root and custom volumes of a project that have a record, with the record.
pub(super) fn recorded(tx: &mut Tx<'_>, project: &str) -> Result<Vec<(Volume, sites::Record)>> {
    let mut all = Vec::new();
    for (id, record) in sites::records(tx, project)? {
        all.extend(volumes::by_id(tx, id)?.map(|volume| (volume, record)));
    }
    Ok(all)
}

impl Report {
    /// Marks the copies without an original, and renews the age of the confirmed ones.
    fn apply(&self, tx: &mut Tx<'_>, project: &str, checked: Timestamp) -> Result<Vec<bool>> {
        let before = recorded(tx, project)?;
        let mut all = before.clone();
        for (volume, record) in &mut all {
            record.is_deleted = !self.overview.names.contains(&name(volume));
        }

        let mut accepted = Vec::new();
        for Confirmation { names, point } in &self.unchanged {
            let is_meant = |(volume, record): &&mut (Volume, sites::Record)| {
                point.is_some() && record.point == *point && names.contains(&name(volume))
            };
            let copies = Vec::from_iter(all.iter_mut().filter(is_meant));

            let is_complete = copies.len() == names.len();
            for (_, record) in copies.into_iter().filter(|_| is_complete) {
                record.current = record.current.max(Some(checked));
                record.error.clear();
            }
            accepted.push(is_complete);
        }

        for ((volume, new), (_, old)) in all.iter().zip(&before) {
            if new != old {
                sites::set_record(tx, volume.id, new)?;
            }
        }
        Ok(accepted)
    }
}

/// Makes a standby follow the leader of a generation.
fn follow(site: &mut Site, generation: u32) {
    site.generation = generation;
    site.has_handed_over = false;
}

fn overview(tx: &mut Tx<'_>, project: &str) -> Result<Overview> {
    let replicator = replicators::of_project(tx, project)?;
    let replicator = replicator.map(|own| ReplicatorsPost {
        name: own.name,
        description: own.description,
        config: own.config,
    });

    let rows = unit::replicated_instances(tx, project)?;
    let instances = rows.into_iter().map(|row| Name::Instance(row.name));
    let names =
        recorded(tx, project)?.iter().map(|(volume, _)| name(volume)).chain(instances).collect();
    let routes = routes::of_project(tx, project)?.into_iter().map(|stored| stored.route).collect();
    Ok(Overview { replicator, routes, names })
}
