//! `lxc compose` with small images. The steps are the functions of `steps.sh`.

mod commands;
mod life;
mod logs;

use std::io::{BufRead, BufReader};
use std::process::{Command, Stdio};

use anyhow::{Context, Result, ensure};
use serde_json::json;
use tests::{
    cluster::{self, Cluster},
    daemon::Daemon,
    failover::protection,
    flavour::{self, Flavour},
    rack::Rack,
    registry::{Application, Layer, Registry},
};

/// A cluster whose first member has a registry as its remote `hub`.
pub(super) struct Scene {
    rack: Rack,
    registry: Registry,
    _cluster: Cluster,
}

impl Scene {
    pub(super) fn new(name: &str, members: u8) -> Result<Self> {
        Self::on(Rack::new(name, Flavour::Ours, members)?)
    }

    pub(super) fn on(rack: Rack) -> Result<Self> {
        let registry = Registry::start(&rack)?;
        registry.add_remote(&rack.hosts[0], "hub")?;

        let scene = Self { _cluster: Cluster::form(&rack)?, rack, registry };
        scene.push_version("1").map(|()| scene)
    }

    /// Moves the tag of the image `app`, which has a volume.
    pub(super) fn push_version(&self, version: &str) -> Result<()> {
        let image = Application::busybox(json!({"Volumes": {"/state": {}}}))?;
        let files = Layer::new()
            .file("version", format!("{version}\n"))
            .directory("state")
            .symlink("etc/localtime", "/version");
        self.registry.push("app", &image.with(&files)).map(drop)
    }

    pub(super) fn run(&self, steps: &str) -> Result<()> {
        self.rack.hosts[0].stdout(&mut self.script(steps)?, "").map(drop)
    }

    /// Returns the answer to a request from the second host, or nothing.
    fn request_from_lan(&self, url: &str) -> Result<String> {
        self.rack.hosts[1].sh(&format!("curl -s --max-time 10 {url} || :"))
    }

    /// Runs `lxc compose up`, and restarts the first host with a power failure when the step with this number begins.
    /// Returns the last line of the command, which has succeeded if it has fewer steps.
    pub(super) fn cut_power_in_step(&mut self, number: usize) -> Result<String> {
        // After each restart, the command would otherwise wait for the lease of the former one.
        let unlock = "lxc placement-group unset shop user.compose.lock --project shop || :";
        let mut script = self.script(&format!("{unlock}; lxc compose up"))?;
        let host = &mut self.rack.hosts[0];
        let mut up = host.spawn(script.stdout(Stdio::piped()))?;
        let mut output = BufReader::new(up.stdout.take().context("open the output")?).lines();
        let lines = output.by_ref().take(number).collect::<Result<Vec<_>, _>>()?;
        let last = lines.last().cloned().unwrap_or_default();

        if lines.len() < number || last.contains("is up") {
            ensure!(up.wait()?.success(), "up has failed after {lines:?}");
        }

        host.power_off()?;
        self.rack.reboot(0)?;
        self.rack.hosts[0].separate_cgroups()?;
        Daemon::start_ready(&self.rack.hosts[0]).map(|_| last)
    }

    /// Cuts the power of the last of three members, once the instance of this query can fail over.
    pub(super) fn lose_last_member(&mut self, query: &str) -> Result<()> {
        cluster::wait_voters(&self.rack.hosts[0], 3)?;
        protection::wait_guarded(&self.rack.hosts[0], query)?;
        self.rack.hosts[2].power_off()
    }

    fn script(&self, steps: &str) -> Result<Command> {
        let mut bash = self.rack.hosts[0].command("/bin/bash")?;
        bash.args(["-c", &format!(r#". "$0/steps.sh"; {steps}"#)])
            .env("REGISTRY", self.registry.url());
        bash.arg(flavour::workspace().join("tests/tests/hosts/applications/compose"));
        Ok(bash)
    }

    pub(super) fn finish(self) -> Result<()> {
        self.rack.finish()
    }
}

#[test]
fn services_start_in_order_and_a_second_up_changes_nothing() -> Result<()> {
    let scene = Scene::new("compose-up", 1)?;
    scene.run("first_up")?;
    scene.finish()
}

#[test]
fn a_scheduled_service_reports_its_runs_and_pauses_with_its_stack() -> Result<()> {
    let scene = Scene::new("compose-schedule", 1)?;
    scene.run(r#". "$0/jobs.sh"; scheduled_service"#)?;
    scene.finish()
}

#[test]
fn objects_of_others_are_neither_adopted_nor_deleted() -> Result<()> {
    let scene = Scene::new("compose-others", 1)?;
    scene.run("spare_other_objects")?;
    scene.finish()
}

#[test]
fn a_file_is_mounted_where_the_image_has_a_link() -> Result<()> {
    let scene = Scene::new("compose-link", 1)?;
    scene.run("mount_at_link")?;
    scene.finish()
}

#[test]
fn edits_and_sizes_reach_existing_volumes() -> Result<()> {
    let scene = Scene::new("compose-edits", 1)?;
    scene.run(r#". "$0/files.sh"; edit_files"#)?;
    scene.finish()
}

#[test]
fn a_former_version_of_a_file_stays_if_a_service_may_have_changed_it() -> Result<()> {
    let scene = Scene::new("compose-versions", 1)?;
    scene.run(r#". "$0/files.sh"; replace_file"#)?;
    scene.finish()
}

#[test]
fn published_ports_keep_the_address_of_the_client_and_never_reach_the_loopback() -> Result<()> {
    let scene = Scene::new("compose-ports", 2)?;
    for steps in ["publish_ports", "convert_ports"] {
        scene.run(steps)?;
        assert_eq!(scene.request_from_lan("10.0.0.1:8080/cgi-bin/client")?, "10.0.0.2\n");
        assert_eq!(scene.request_from_lan("10.0.0.1:8081/cgi-bin/client")?, "");
        assert_eq!(scene.request_from_lan("10.0.0.1:8082/cgi-bin/client")?, "");
    }
    scene.finish()
}
