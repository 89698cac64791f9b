//! Targets with SFTP, targets that fail, and the secrets of both.

use std::{fs, fs::File};

use anyhow::{Context, Result, ensure};
use tests::{
    daemon::{self, LIMIT},
    failover::Driver,
    flavour::Flavour,
    offsite::{self, PASSWORD, Repository},
    wait::wait_until,
};

use super::scene::{Scene, failure, wait_end};

/// Starts Debian's sshd in the home directory, with a new key `client` that may log in.
const SSHD: &str = r#"
ssh-keygen -q -t ed25519 -N '' -f server; ssh-keygen -q -t ed25519 -N '' -f client; mkdir /run/sshd
/usr/sbin/sshd -f /dev/null -E sshd.log -h "$PWD/server" -o "AuthorizedKeysFile $PWD/client.pub" -o StrictModes=no \
    -o PasswordAuthentication=no -o 'Subsystem sftp internal-sftp' -o 'KexAlgorithms curve25519-sha256'
"#;

#[test]
fn sftp_works_from_every_member_that_reaches_it_and_shows_no_secret() -> Result<()> {
    let mut scene = Scene::form("sftp", 2, Driver::Dir)?;
    let home = scene.site.rack.add(Flavour::Ours)?.folder.join("home");
    scene.run(2, SSHD)?;
    let repository = Repository::create(&home.join("repository"))?;
    let url = format!("sftp:root@10.0.0.3:{}", repository.url());
    let key = home.join("client");
    let host = scene.host(0);
    let events = scene.site.rack.folder.join("events");
    let mut monitor = host.client(host.flavour, &["monitor", "--all-projects"])?;
    host.spawn(monitor.stdout(File::create(&events)?))?;

    let wrong_key = format!("--ssh-key-file {}", home.join("server").display());
    let mut shown =
        failure(offsite::add_target(host, "far", &url, &wrong_key), "Permission denied")?;
    reject_ssh(
        &scene,
        "add rule inet test input ip saddr 10.0.0.2 tcp dport 22 reject with tcp reset",
    )?;
    let added =
        offsite::add_target(host, "far", &url, &format!("--ssh-key-file {}", key.display()));
    let added = added.unwrap_or_else(|error| format!("{error:#}"));
    ensure!(added.contains("node2") && added.contains("Connection refused"), "{added}");
    shown += &failure(scene.run(0, "lxc backup target check far"), "node2")?;
    scene.run(0, "lxc init busybox near --target node1; lxc init busybox cut --target node2")?;
    shown += &failure(scene.run(0, "lxc backup create far cut"), "Connection refused")?;
    reject_ssh(&scene, "flush chain inet test input")?;

    scene.run(0, "lxc backup target check far; lxc backup target set far limits.upload=512KiB")?;
    let backup = scene.spawn(0, "backup create far near")?;
    shown += &wait_until("restic uses ssh", LIMIT, || {
        scene
            .run(0, "ps -eww -o args")
            .ok()
            .filter(|all| all.contains(" backup ") && all.contains("ssh "))
    })?;
    wait_end(backup)?;
    scene
        .run(0, "lxc backup restore far near copy --target node2 --start; lxc backup prune far")?;
    repository.check()?;

    shown += &scene.run(0, "lxc backup target show far; lxc backup target list --format yaml; lxc warning list --format yaml")?;
    shown +=
        &scene.run(0, "lxc operation list --format yaml; lxc query /1.0/metrics --raw || :")?;
    shown += &wait_until("the events arrive", LIMIT, || {
        fs::read_to_string(&events).ok().filter(|all| all.contains("offsite-backup-restored"))
    })?;
    shown += &(daemon::log(scene.host(0)) + &daemon::log(scene.host(1)));
    let key = fs::read_to_string(key)?;
    for secret in [PASSWORD, key.lines().nth(3).context("a key has several lines")?] {
        let line = shown.lines().find(|line| line.contains(secret));
        ensure!(line.is_none(), "a secret is shown: {line:?}");
    }
    scene.finish()
}

#[test]
fn unusable_targets_are_reported_and_not_stored() -> Result<()> {
    let scene = Scene::form("unusable", 1, Driver::Dir)?;
    let host = scene.host(0);
    let url = scene.repository.url();
    let add = format!("echo wrong-horse | lxc backup target add bad {url} --password-file -");
    let error = failure(scene.run(0, &add), "password")?;
    ensure!(
        error.matches("wrong-horse").count() == 1,
        "only the command has the password: {error}"
    );
    for (url, text) in [
        ("sftp:backup@127.0.0.1:/lxd", "Connection refused"),
        ("rest:http://127.0.0.1:9/lxd", "refused"),
        ("rest:http://backup:secret@127.0.0.1:9/lxd", "password"),
        ("relative/path", "absolute"),
        ("/etc/hostname/below", "directory"),
    ] {
        failure(offsite::add_target(host, "bad", url, ""), text).context(url)?;
    }
    ensure!(scene.run(0, "lxc query /1.0/backup-targets")?.matches("/1.0/").count() == 1);

    let change = "echo wrong-horse | lxc backup target credentials offsite --password-file -";
    failure(scene.run(0, change), "password")?;
    // A missing repository, such as one on a disk that is not mounted, is not created again.
    scene.run(0, &format!("lxc init busybox web; mv {url} {url}.away"))?;
    failure(scene.run(0, "lxc backup create offsite web"), "repository")?;
    scene
        .run(0, &format!("test ! -e {url}; mv {url}.away {url}; lxc backup create offsite web"))?;
    scene.run(0, "lxc backup target remove offsite")?;
    ensure!(!scene.repository.snapshots()?.is_empty());
    scene.finish()
}

#[test]
fn full_and_read_only_targets_keep_their_backups_usable() -> Result<()> {
    let scene = Scene::form("full", 1, Driver::Btrfs)?;
    let url = scene.repository.url();
    scene.launch("web", Driver::Btrfs)?;
    scene.run(
        0,
        &format!("cp -a {url} empty; mount -t tmpfs -o size=3M tmpfs {url}; cp -a empty/* {url}"),
    )?;
    scene.run(
        0,
        "lxc backup create offsite web; lxc exec web -- dd if=/dev/urandom of=/large bs=1M count=4",
    )?;
    scene.set_phase("web", "two")?;
    let before = scene.inventory()?;
    failure(scene.run(0, "lxc backup create offsite web"), "space")?;
    scene.wait_inventory(&before)?;

    scene.run(0, &format!("mount -o remount,ro {url}"))?;
    failure(scene.run(0, "lxc backup create offsite web"), "read-only")?;
    failure(scene.run(0, "lxc backup prune offsite"), "read-only")?;
    scene.run(0, "lxc backup target remove offsite")?;
    offsite::add_target(scene.host(0), "offsite", &url, "")?;
    scene.run(0, "lxc backup restore offsite web copy --start")?;
    ensure!(scene.phase("copy")? == "one" && scene.backups(0, "web")?.len() == 1);

    scene.run(0, &format!("mount -o remount,rw,size=20M {url}; lxc backup create offsite web; lxc backup prune offsite"))?;
    // The check runs outside the host.
    scene.run(0, &format!("cp -a {url} filled; umount {url}; cp -a filled/* {url}"))?;
    ensure!(scene.repository.backups()?.len() == 2);
    scene.finish()
}

/// Changes the firewall of the SFTP server.
fn reject_ssh(scene: &Scene, rule: &str) -> Result<()> {
    let chain =
        "add table inet test; add chain inet test input { type filter hook input priority 0; }";
    scene.run(2, &format!("nft '{chain}; {rule}'")).map(drop)
}
