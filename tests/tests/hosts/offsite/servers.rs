//! Targets on rclone's servers of S3 and of restic's REST protocol. `tests/run offsite` installs rclone and runs these
//! tests.

use std::{
    fs,
    fs::File,
    path::{Path, PathBuf},
    process::Child,
};

use anyhow::{Context, Result, ensure};
use tests::{
    daemon::{self, LIMIT},
    failover::Driver,
    flavour::{Flavour, workspace},
    offsite::{self, PASSWORD, Repository},
    wait::wait_until,
};

use super::{
    scene::{Scene, failure},
    schedules::{pass_time, run_due},
};

const USER: &str = "operator";
/// A secret with characters that need escaping in a URL.
const SECRET: &str = "Tr0ub4dor/+@:%3";
/// The address of the server, on the third host.
const ADDRESS: &str = "10.0.0.3:9000";

#[test]
fn backups_are_stored_in_s3() -> Result<()> {
    let arguments = ["s3", "--auth-key", &format!("{USER},{SECRET}")];
    check("s3", &format!("s3:https://{ADDRESS}/bucket/lxd"), &arguments)
}

#[test]
fn backups_are_stored_on_a_rest_server() -> Result<()> {
    let arguments = ["restic", "--user", USER, "--pass", SECRET];
    check("rest", &format!("rest:https://{ADDRESS}/bucket/lxd"), &arguments)
}

#[test]
fn an_append_only_server_keeps_all_backups_and_prunes_them_itself() -> Result<()> {
    let mut scene = Scene::form("append-only", 2, Driver::Btrfs)?;
    let home = add_server_host(&mut scene)?;
    serve(&scene, &home, &["restic", "--append-only"])?;
    let ca = format!("tls.ca=\"$(cat {}/server.crt)\"", home.display());
    offsite::add_target(scene.host(0), "far", &format!("rest:https://{ADDRESS}/lxd"), &ca)?;
    let repository = Repository { directory: home.join("served/lxd") };

    scene.launch("web", Driver::Btrfs)?;
    scene.run(
        0,
        "lxc config set web backups.target=far backups.schedule=@yearly backups.keep=last=1",
    )?;
    for phase in ["two", "three"] {
        scene.set_phase("web", phase)?;
        pass_time(&scene, 0)?;
        run_due(&scene, &[0, 1])?;
    }
    let first = repository.snapshots()?.remove(0).id;
    failure(scene.run(1, &format!("lxc backup delete far {first}")), "append-only")?;
    failure(scene.run(1, "lxc backup prune far"), "append-only")?;

    scene.run(0, "lxc backup target set far prune.schedule=@yearly")?;
    run_due(&scene, &[0, 1, 0, 1])?;
    let query = "SELECT record ->> 'failure' IS NULL AND record ->> 'succeeded' IS NOT NULL AS result \
        FROM backup_records WHERE duty = 'prune'";
    let succeeded = scene.host(0).lxd(&["sql", "global", query], "")?;
    ensure!(succeeded.contains("| 1 "), "{succeeded}");
    ensure!(repository.backups()?.len() == 2);
    repository.check()?;

    // The server's administrator deletes a backup without the knowledge of the cluster.
    repository.restic(&["forget", "--prune", &first])?;
    scene.run(1, "lxc backup create far web; lxc backup target check far")?;
    scene.run(1, "lxc backup restore far web copy --start")?;
    ensure!(scene.phase("copy")? == "three");
    scene.finish()
}

/// Creates a repository on a server with a private certificate, and uses it from two members.
fn check(name: &str, url: &str, server: &[&str]) -> Result<()> {
    let mut scene = Scene::form(name, 2, Driver::Btrfs)?;
    let home = add_server_host(&mut scene)?;
    let mut rclone = serve(&scene, &home, server)?;

    scene.run(0, &format!("echo {USER} >~/user; printf '%s\\r\\n' '{SECRET}' >~/secret"))?;
    let add = |arguments: &str| offsite::add_target(scene.host(0), "far", url, arguments);
    let ca = format!("tls.ca=\"$(cat {}/server.crt)\"", home.display());
    let keys = "--access-key-file ~/user --secret-key-file";
    let mut shown = failure(add(&format!("{keys} ~/secret")), "certificate")?;
    shown += &failure(add(&format!("{ca} {keys} ~/user")), "Error")?;
    shown += &add(&format!("{ca} {keys} ~/secret"))?;

    scene.launch("web", Driver::Btrfs)?;
    scene.run(1, "lxc backup target check far; lxc backup create far web")?;
    scene.set_phase("web", "two")?;
    rclone.kill()?;
    rclone.wait()?;
    let before = scene.inventory()?;
    shown += &failure(scene.run(1, "lxc backup create far web"), "refused")?;
    scene.wait_inventory(&before)?;
    serve(&scene, &home, server)?;

    let repository = Repository { directory: home.join("served/bucket/lxd") };
    let first = repository.snapshots()?.remove(0).id;
    scene.run(
        1,
        &format!("lxc backup create far web; lxc backup delete far {first}; lxc backup prune far"),
    )?;
    scene.run(1, "lxc backup restore far web copy --target node2 --start")?;
    ensure!(scene.phase("copy")? == "two");
    ensure!(scene.run(1, "lxc backup restore far web --file /srv/phase -")? == "two\n");
    ensure!(repository.snapshots()?.len() == 2, "one backup and its notice remain");
    repository.check()?;

    shown += &scene.run(1, "lxc backup target show far; lxc warning list --format yaml")?;
    shown += &(daemon::log(scene.host(0)) + &daemon::log(scene.host(1)));
    // The beginning of the secret is the same in its escaped form.
    let line = shown.lines().find(|line| line.contains(PASSWORD) || line.contains(&SECRET[..9]));
    ensure!(line.is_none(), "a secret is shown: {line:?}");
    scene.finish()
}

/// Adds the third host, and returns its home directory with a certificate and an empty folder `served`.
fn add_server_host(scene: &mut Scene) -> Result<PathBuf> {
    let home = scene.site.rack.add(Flavour::Ours)?.folder.join("home");
    let generated = rcgen::generate_simple_self_signed(["10.0.0.3".to_owned()])?;
    fs::write(home.join("server.crt"), generated.cert.pem())?;
    fs::write(home.join("server.key"), generated.signing_key.serialize_pem())?;
    fs::create_dir(home.join("served"))?;
    Ok(home)
}

/// Starts `rclone serve ARGUMENTS` on the third host, and waits until it listens.
fn serve(scene: &Scene, home: &Path, arguments: &[&str]) -> Result<Child> {
    let host = scene.host(2);
    let mut rclone = host.command(workspace().join("target/offsite/bin/rclone"))?;
    rclone.current_dir(home).stderr(File::create(home.join("rclone.log"))?);
    rclone.arg("serve").args(arguments).args(["served", "--addr", ADDRESS]);
    rclone.args(["--cert", "server.crt", "--key", "server.key"]);
    let server = host.spawn(&mut rclone).context("use ./tests/run offsite")?;
    wait_until("rclone listens", LIMIT, || host.sh(&format!("ss -ltn | grep {ADDRESS}")).ok())?;
    Ok(server)
}
