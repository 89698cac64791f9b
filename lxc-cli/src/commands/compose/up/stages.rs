//! The order of an update, and the way in which each service gets its new code.

use std::collections::BTreeMap;

use compose::{names, plan};
use shared_api::config::Map;
use shared_api::config::device::{self, get};
use shared_api::images::Image;
use shared_api::instances::InstanceFull;
use shared_api::instances::application::VOLUMES;

use super::changes::{self, Change};
use crate::commands::compose::copies;
use crate::commands::compose::power::Phase;
use crate::commands::compose::stack::service;

/// A planned instance beside the present one.
pub(super) struct Step<'a> {
    pub(super) planned: &'a plan::Instance,
    pub(super) present: Option<&'a InstanceFull>,
    /// `None` in a dry run that would pull it.
    pub(super) image: Option<&'a Image>,
    pub(super) change: Change,
    /// The member of the stack's group, if a former copy has to move there.
    pub(super) destination: Option<&'a str>,
}

/// The way of a service to its planned state.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Way {
    /// The service is new, or keeps running.
    Stay,
    /// It is stopped while the others of its stage are rebuilt, and until its dependencies are ready.
    Stop,
    /// It only stops when its new files exist and its dependencies are ready. The ingress holds its requests.
    Swap,
    /// A stand-in serves during the swap.
    StandIn,
    /// Its copies are swapped one at a time.
    Roll,
}

/// The instances of a service.
pub(super) struct Service<'a> {
    pub(super) steps: &'a [Step<'a>],
    pub(super) way: Way,
    /// Whether it restarts because a dependency is rebuilt.
    pub(super) follows: bool,
    /// The reason why it has no stand-in although it should have one, as the rest of a sentence.
    pub(super) obstacle: Option<String>,
}

/// The services that need no replacement of a later stage.
#[derive(Default)]
pub(super) struct Stage<'a> {
    /// These stop, change and start together.
    pub(super) batch: Vec<Service<'a>>,
    /// These keep serving meanwhile, and are then replaced one after another.
    pub(super) replaced: Vec<Service<'a>>,
}

/// A service that others can depend on.
struct Placed {
    /// The first stage in which its new code runs.
    stage: usize,
    is_rebuilt: bool,
    /// Whether it is new, or is rebuilt in a batch. It may then migrate the data of its dependents.
    is_renewed: bool,
}

/// Returns the stages for steps that follow their dependencies. The last one replaces nothing.
pub(super) fn arrange<'a>(steps: &'a [Step<'a>], instances: &[InstanceFull]) -> Vec<Stage<'a>> {
    let all = Vec::from_iter(steps.iter().map(|step| step.planned));
    let mut placed = BTreeMap::<String, Placed>::new();
    let mut stages = vec![Stage::default()];

    for steps in steps.chunk_by(|one, other| one.planned.service == other.planned.service) {
        let planned = steps[0].planned;
        let needed = planned.dependencies.iter();
        let needed =
            Vec::from_iter(needed.filter_map(|(name, how)| Some((placed.get(name)?, how))));

        let follows = needed.iter().any(|(other, how)| how.restart.0 && other.is_rebuilt);
        let mut new = Service { steps, way: Way::Stay, follows, obstacle: None };
        if new.interrupted().next().is_some() {
            new.choose(&all, instances, needed.iter().any(|(other, _)| other.is_renewed));
        }

        let own = needed.iter().map(|(other, _)| other.stage).max().unwrap_or_default();
        let is_replaced = !matches!(new.way, Way::Stay | Way::Stop);
        let stage = own + usize::from(is_replaced);
        let is_rebuilt = steps.iter().any(|step| step.change == Change::Rebuild);
        let is_renewed = !is_replaced && steps[0].change >= Change::Rebuild;
        placed.insert(names::instance(&planned.service), Placed { stage, is_rebuilt, is_renewed });

        stages.resize_with(stages.len().max(stage + 1), Stage::default);
        match is_replaced {
            true => stages[own].replaced.push(new),
            false => stages[own].batch.push(new),
        }
    }
    stages
}

impl<'a> Service<'a> {
    pub(super) fn label(&self) -> &'a str {
        &self.steps[0].planned.service
    }

    /// Returns the present instances that have to stop.
    pub(super) fn interrupted(&self) -> impl Iterator<Item = &'a InstanceFull> {
        let stopping =
            self.steps.iter().filter(|step| self.follows || step.change == Change::Rebuild);
        stopping.filter_map(|step| step.present).filter(|present| !copies::is_lost(present))
    }

    fn choose(&mut self, all: &[&plan::Instance], instances: &[InstanceFull], migrates: bool) {
        let step = &self.steps[0];
        let planned = step.planned;
        let runs = |instance: &InstanceFull| Phase::of(instance).is_running();

        self.way = Way::Stop;
        if !instances.iter().any(|other| service(other) == planned.service && runs(other)) {
            return;
        }
        if planned.is_copy() {
            self.way = Way::Roll;
            return;
        }

        let is_routed = !planned.routes.is_empty();
        if get(&planned.config, names::ORDER).map_or(is_routed, |order| order == names::START_FIRST)
        {
            self.obstacle = step.obstacle(all);
            if self.obstacle.is_none() {
                self.way = Way::StandIn;
                return;
            }
        }

        if is_routed && !migrates && step.present.is_some_and(runs) && !step.drops_volume() {
            self.way = Way::Swap;
        }
    }
}

impl Step<'_> {
    pub(super) fn label(&self) -> &str {
        copies::label(&self.planned.name, &self.planned.config)
    }

    pub(super) fn is_lost(&self) -> bool {
        self.present.is_some_and(copies::is_lost)
    }

    /// Returns the planned instance with the keys and devices that were added by hand.
    pub(super) fn with_own_settings(&self) -> plan::Instance {
        let present = self.present.map(|present| present.instance.clone().into());
        let mut merged = changes::apply(self.planned, present.unwrap_or_default());
        merged.config.retain(|key, _| !key.starts_with("volatile.") && !key.starts_with("image."));
        plan::Instance { config: merged.config, devices: merged.devices, ..self.planned.clone() }
    }

    /// Returns why a second instance cannot run beside this one.
    pub(super) fn obstacle(&self, all: &[&plan::Instance]) -> Option<String> {
        let mut whole = self.with_own_settings();
        if let Some(InstanceFull { instance, .. }) = self.present {
            let inherited = instance.expanded_devices.iter();
            for (name, device) in
                inherited.filter(|(name, _)| !instance.devices.contains_key(*name))
            {
                whole.devices.entry(name.clone()).or_insert_with(|| device.clone());
            }
        }

        // A rebuild also keeps the data in the volumes of the former image.
        let key = format!("image.{VOLUMES}");
        let former = self.present.and_then(|present| list(&present.instance.config, &key));
        let new = self.image.map_or(Some(Vec::new()), |image| list(&image.properties, VOLUMES));
        let is_known = new.is_some();

        let declared = Vec::from_iter(new.into_iter().chain(former).flatten());
        let unknown = "has an image from an earlier release, whose volumes are unknown until it is deleted and pulled again";
        whole.obstacle(all, &declared).or((!is_known).then(|| unknown.to_owned()))
    }

    /// Returns whether the instance loses a volume that it may have written to, which is examined after its stop.
    fn drops_volume(&self) -> bool {
        let wanted = self.with_own_settings().devices;
        let is_kept = |volume: &str| {
            names::is_files_of(&self.planned.name, volume)
                || device::volumes(&wanted).any(|(.., other)| other == volume)
        };
        let mut present =
            self.present.iter().flat_map(|full| device::volumes(&full.instance.devices));
        present.any(|(.., volume)| !is_kept(volume))
    }
}

fn list(config: &Map, key: &str) -> Option<Vec<String>> {
    serde_json::from_str(get(config, key)?).ok()
}

#[cfg(test)]
mod tests {
    use compose::{Options, Plan};
    use serde::de::DeserializeOwned;
    use serde_json::Value;
    use shared_api::instances::{Instance, InstancePut};
    use shared_api::operations::StatusCode;

    use super::*;
    use crate::commands::compose::site;

    const ROUTE: &str = "x-lxd: {hosts: ['shop.example.com:80']}";

    /// Returns the object in a recorded response.
    fn recorded<T: DeserializeOwned>(name: &str) -> T {
        let path =
            format!("{}/../shared-api/tests/recorded/{name}.json", env!("CARGO_MANIFEST_DIR"));
        let mut response: Value = serde_json::from_slice(&std::fs::read(path).unwrap()).unwrap();
        serde_json::from_value(response["metadata"].take()).unwrap()
    }

    fn running(planned: &plan::Instance) -> InstanceFull {
        let mut full: InstanceFull = recorded("instance-full");
        let InstancePut { config, devices, .. } = changes::apply(planned, InstancePut::default());
        let name = planned.name.clone();
        let expanded_devices = devices.clone();
        full.instance = Instance { name, config, devices, expanded_devices, ..full.instance };
        full.state.as_mut().unwrap().status_code = StatusCode::Running;
        full
    }

    /// Returns the stages for a running stack in which the `changed` services are rebuilt.
    fn stages(services: &str, changed: &[&str], volumes: Option<&str>) -> String {
        let directory = tempfile::tempdir().unwrap();
        let text = format!("services: {{{services}}}\nvolumes: {{data: }}");
        std::fs::write(directory.path().join("compose.yaml"), text).unwrap();
        let working_directory = directory.path().to_owned();
        let options =
            Options { working_directory, name: Some("shop".into()), ..Options::default() };
        let plan = Plan::new(&compose::load(&options).unwrap(), &site::unknown()).unwrap();

        let instances = Vec::from_iter(plan.instances.iter().map(running));
        let mut image: Image = recorded("image");
        image.properties = Map::from_iter(volumes.map(|list| (VOLUMES.into(), list.into())));

        let steps =
            Vec::from_iter(plan.instances.iter().zip(&instances).map(|(planned, present)| {
                let is_changed = changed.contains(&planned.service.as_str());
                let change = if is_changed { Change::Rebuild } else { Change::None };
                Step {
                    planned,
                    present: Some(present),
                    image: Some(&image),
                    change,
                    destination: None,
                }
            }));

        let describe = |Stage { batch, replaced }: &Stage<'_>| {
            let all = batch.iter().chain(replaced);
            Vec::from_iter(all.map(|service| format!("{}:{:?}", service.label(), service.way)))
                .join(" ")
        };
        Vec::from_iter(arrange(&steps, &instances).iter().map(describe)).join(" | ")
    }

    #[test]
    fn only_a_service_without_data_runs_twice_and_only_with_a_route_or_on_request() {
        let order = |order: &str| format!("deploy: {{update_config: {{order: {order}}}}}");
        for (keys, volumes, expected) in [
            (ROUTE.to_owned(), Some("[]"), "web:StandIn | "),
            (format!("{ROUTE}, tmpfs: [/cache]"), Some(r#"["/cache/"]"#), "web:StandIn | "),
            (order("start-first"), Some("[]"), "web:StandIn | "),
            (ROUTE.to_owned(), Some(r#"["/data"]"#), "web:Swap | "),
            (ROUTE.to_owned(), None, "web:Swap | "),
            (format!("{ROUTE}, volumes: [data:/data]"), Some("[]"), "web:Swap | "),
            (format!("{ROUTE}, volumes: ['data:/data:ro']"), Some("[]"), "web:Swap | "),
            (format!("{ROUTE}, ports: ['80:80']"), Some("[]"), "web:Swap | "),
            (format!("{ROUTE}, mac_address: '02:00:00:00:00:01'"), Some("[]"), "web:Swap | "),
            (format!("{ROUTE}, {}", order("stop-first")), Some("[]"), "web:Swap | "),
            (format!("volumes: [data:/data], {}", order("start-first")), Some("[]"), "web:Stop"),
            ("user: worker".to_owned(), Some("[]"), "web:Stop"),
            ("scale: 3".to_owned(), Some("[]"), "web:Roll | "),
        ] {
            let services = format!("web: {{image: web, {keys}}}");
            assert_eq!(stages(&services, &["web"], volumes), expected, "{keys}");
        }
    }

    #[test]
    fn a_migration_precedes_the_new_code_and_a_dependent_job_follows_it() {
        let services = |keys: &str| {
            format!(
                "migrate: {{image: web}}, web: {{image: web, depends_on: [migrate], {ROUTE}{keys}}}, \
                 warm: {{image: web, depends_on: [web]}}"
            )
        };
        let all = ["migrate", "web", "warm"];
        let with_data = services(", volumes: [data:/data]");

        assert_eq!(stages(&services(""), &all, Some("[]")), "migrate:Stop web:StandIn | warm:Stop");
        assert_eq!(stages(&with_data, &all, Some("[]")), "migrate:Stop web:Stop warm:Stop");
        assert_eq!(stages(&with_data, &["web"], Some("[]")), "migrate:Stay web:Swap | warm:Stay");
        assert_eq!(stages(&with_data, &[], Some("[]")), "migrate:Stay web:Stay warm:Stay");
    }

    #[test]
    fn copies_that_restart_with_a_dependency_roll() {
        let services = "db: {image: db}, \
            web: {image: web, scale: 2, depends_on: {db: {condition: service_started, restart: true}}}";
        assert_eq!(stages(services, &["db"], Some("[]")), "db:Stop web:Roll | ");
    }
}
