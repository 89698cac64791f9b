//! The state of a replication. Each site derives it from its own database and clock, so the standby notices a silence.

use super::reports::{link_name, recorded};
use super::routes;
use super::unit::{self, name};
use base::clock;
use jiff::Timestamp;
use lxd_member::context::Context;
use lxd_member::db::Tx;
use lxd_member::db::tables::sites::{self, Name, Overview, Phase, Record, Site};
use lxd_member::db::tables::warnings::Condition;
use lxd_member::db::tables::{cluster_links, replicators, volumes};
use lxd_member::error::Result;
use lxd_resources::model::projects;
use shared_api::config::sites::Timing;
use shared_api::health::Code;
use shared_api::paths;
use shared_api::protection::Moment;
use shared_api::sites::{LEADER, Replication, StandbyCopy};
use std::collections::BTreeMap;
use std::time::Duration;

/// The facts by which ages are judged.
struct Clock {
    now: Timestamp,
    /// The age from which a copy is late.
    age_max: Option<Duration>,
}

/// Returns the states of all projects with a replica mode.
pub fn list(tx: &mut Tx<'_>, now: Timestamp) -> Result<BTreeMap<String, Replication>> {
    let all = sites::list(tx)?.into_iter();
    all.map(|(project, site)| Ok((project.clone(), describe(tx, &project, &site, now)?))).collect()
}

/// Returns the state of a project, if it has a replica mode.
pub async fn get(ctx: &Context, project: &str) -> Result<Option<Replication>> {
    let now = clock::now();
    let read = ctx.db.read(|tx| {
        sites::get(tx, project)?.map(|site| describe(tx, project, &site, now)).transpose()
    });
    read.await
}

/// Returns a condition for each project whose replication has a problem.
pub async fn conditions(ctx: &Context) -> Result<Vec<Condition>> {
    let now = clock::now();
    let condition = |(project, status): (String, Replication)| {
        let first = status.all_problems().into_iter().next()?;
        let condition = Condition::new(Code::ReplicationFailing, first);
        Some(condition.about(paths::project(&project)).in_project(project))
    };
    Ok(ctx.db.read_local(|tx| list(tx, now)).await?.into_iter().filter_map(condition).collect())
}

fn describe(tx: &mut Tx<'_>, project: &str, site: &Site, now: Timestamp) -> Result<Replication> {
    let leads = site.phase.mode() == LEADER;
    let id = projects::id(tx, project)?;
    let overview = sites::overview(tx, id)?;
    let own = replicators::of_project(tx, project)?.map(|replicator| replicator.config);
    let config = overview.replicator.as_ref().map(|reported| reported.config.clone()).or(own);
    let clock = Clock { now, age_max: config.as_ref().and_then(|keys| Timing::of(keys).age_max()) };

    let mut all = if leads && config.is_none() { Vec::new() } else { copies(tx, project, leads)? };
    all.sort_by_key(|(volume, _)| name(volume));
    let link = link_name(tx, project)?.unwrap_or_default();

    let mut problems = problems(site, &clock);
    if !link.is_empty() && cluster_links::by_name(tx, &link)?.is_none() {
        problems.push(format!("The cluster link \"{link}\" does not exist"));
    }
    let names = Vec::from_iter(all.iter().map(|(volume, _)| name(volume)));
    Ok(Replication {
        mode: site.phase.mode().to_owned(),
        generation: site.generation,
        link,
        copies: all.iter().map(|(volume, record)| clock.judge(&name(volume), record)).collect(),
        problems,
        obstacles: obstacles(tx, project, &overview, &names, leads),
        last_drill: site.last_drill.clone(),
    })
}

/// Returns the records of a project. At the leader, an instance that no pass has seen yet gets an empty one.
fn copies(tx: &mut Tx<'_>, project: &str, leads: bool) -> Result<Vec<(volumes::Volume, Record)>> {
    let mut all = recorded(tx, project)?;
    let rows = unit::replicated_instances(tx, project)?;
    all.retain(|(volume, _)| {
        volume.kind == volumes::Kind::Custom || rows.iter().any(|row| row.id.volume() == volume.id)
    });

    for row in rows.iter().filter(|_| leads) {
        if all.iter().all(|(volume, _)| volume.id != row.id.volume()) {
            let record =
                Record { since: row.created.parse().unwrap_or_default(), ..Record::default() };
            all.extend(volumes::by_id(tx, row.id.volume())?.map(|volume| (volume, record)));
        }
    }
    Ok(all)
}

fn problems(site: &Site, clock: &Clock) -> Vec<String> {
    let problem = match site.phase {
        Phase::Demoting(_) => "The demotion is unfinished; repeat it, or promote this site again",
        Phase::Promoting(_) => "The promotion is unfinished; repeat it, or demote this site again",
        Phase::Leader if site.is_superseded() => {
            "The other site was promoted, so no instance starts automatically here; demote this site"
        }
        Phase::Leader => &site.error,
        Phase::Standby if site.reported.is_some_and(|date| clock.is_late(date)) => {
            "The leader has stopped reporting"
        }
        Phase::Standby => "",
    };

    let failed = site.last_drill.iter().filter(|drill| !drill.error.is_empty());
    let failed = failed.map(|drill| format!("The last drill has failed: {}", drill.error));
    (!problem.is_empty()).then(|| problem.to_owned()).into_iter().chain(failed).collect()
}

/// Returns the objects of the leader that a standby lacks, and the routes that a promotion has yet to add.
fn obstacles(
    tx: &mut Tx<'_>,
    project: &str,
    overview: &Overview,
    present: &[Name],
    leads: bool,
) -> Vec<String> {
    let mut all = Vec::new();
    for name in overview.names.iter().filter(|name| !present.contains(name)) {
        all.push(format!("{} has no copy yet", unjudged(name).label()));
    }
    all.extend(routes::obstacles(tx, project, &overview.routes));
    for route in overview.routes.iter().filter(|_| leads) {
        all.push(format!("Route \"{}\" is missing; repeat the promotion", route.name));
    }
    all
}

fn unjudged(name: &Name) -> StandbyCopy {
    let (Name::Instance(text) | Name::Volume(text)) = name;
    StandbyCopy {
        name: text.clone(),
        is_volume: matches!(name, Name::Volume(_)),
        ..StandbyCopy::default()
    }
}

impl Clock {
    fn age(&self, date: Timestamp) -> Duration {
        self.now.duration_since(date).try_into().unwrap_or_default()
    }

    fn is_late(&self, date: Timestamp) -> bool {
        self.age_max.is_some_and(|age_max| self.age(date) > age_max)
    }

    fn judge(&self, name: &Name, record: &Record) -> StandbyCopy {
        let limit = self.age_max.unwrap_or_default().as_secs();
        let problem = match record.current {
            _ if record.is_deleted => String::new(),
            _ if !record.error.is_empty() => record.error.clone(),
            Some(date) if self.is_late(date) => format!("Its copy is older than {limit} seconds"),
            None if self.is_late(record.since) => "It has no complete copy".to_owned(),
            _ => String::new(),
        };

        StandbyCopy {
            current: record.current.map(|date| Moment { date, age: self.age(date).as_secs() }),
            starts: record.is_running && !record.is_deleted,
            deleted: record.is_deleted,
            problem,
            ..unjudged(name)
        }
    }
}
