//! Restores of instances, volumes and files.

use anyhow::{Context, Result, ensure};
use tests::{failover::Driver, offsite};

use super::scene::{Scene, failure};

#[test]
fn instances_are_restored_under_any_name_project_member_and_driver() -> Result<()> {
    let scene = Scene::form("instances", 2, Driver::Btrfs)?;
    scene.run(0, "lxc project create other -c features.images=false")?;
    for (driver, other) in [(Driver::Btrfs, Driver::Dir), (Driver::Dir, Driver::Btrfs)] {
        restore_instance(&scene, driver, other).context(driver.name())?;
    }
    failure(scene.run(0, "lxc backup restore offsite unknown"), "unknown")?;
    failure(scene.run(0, "lxc backup create offsite unknown"), "not found")?;
    scene.finish()
}

#[test]
fn custom_volumes_are_restored_with_their_contents_and_holes() -> Result<()> {
    let scene = Scene::form("volumes", 2, Driver::Btrfs)?;
    for (driver, other) in [(Driver::Btrfs, Driver::Dir), (Driver::Dir, Driver::Btrfs)] {
        restore_volumes(&scene, driver, other).context(driver.name())?;
    }
    scene.finish()
}

#[test]
fn a_replaced_instance_stays_whole_until_its_data_has_arrived() -> Result<()> {
    let scene = Scene::form("replace", 1, Driver::Btrfs)?;
    for driver in Driver::ALL {
        replace(&scene, driver).context(driver.name())?;
    }
    scene.finish()
}

#[test]
fn files_and_directories_are_listed_and_restored() -> Result<()> {
    let scene = Scene::form("files", 2, Driver::Dir)?;
    scene.launch("web", Driver::Dir)?;
    let fill = "mkdir -p '/etc/my app/sub'; cd '/etc/my app'; echo key >'a [1]*'; chmod 640 a*; chown 12:34 a*
        echo deep >sub/b; ln -s sub/b link; echo volume >/srv/own";
    scene.host(0).lxc(&["exec", "web", "--", "sh", "-ec", fill])?;
    scene.run(0, "lxc backup create offsite web; lxc delete --force web")?;
    let run = |line: &str| scene.run(1, line);
    let restore = "lxc backup restore offsite web --file";
    ensure!(run(&format!("{restore} /phase -; {restore} /srv/own -"))? == "one\nvolume\n");
    let file = run(&format!("{restore} '/etc/my app/a [1]*' key >&2; cat key; stat -c %a key"))?;
    ensure!(file == "key\n640\n", "{file}");
    let tree =
        run(&format!("{restore} '/etc/my app' app >&2; cd app; cat a* link; readlink link"))?;
    ensure!(tree == "key\ndeep\nsub/b\n", "{tree}");
    ensure!(run(&format!("{restore} /srv srv >&2; cat srv/own"))? == "volume\n");
    failure(run(&format!("{restore} /missing missing")), "/missing")?;
    run("test ! -e missing")?;

    let list = |arguments: &str| -> Result<Vec<String>> {
        let json = run(&format!("lxc backup files offsite web {arguments} --format json"))?;
        let files: Vec<serde_json::Value> = serde_json::from_str(&json)?;
        Ok(files.iter().filter_map(|file| Some(file["path"].as_str()?.to_owned())).collect())
    };
    ensure!(list("/srv")? == ["/srv/own", "/srv/phase"], "{:?}", list("/srv"));
    ensure!(list("'/etc/my app'")?.len() == 3 && list("'/etc/my app' -r")?.len() == 4);
    ensure!(list("")?.contains(&"/phase".to_owned()));
    let owners = run("lxc backup files offsite web '/etc/my app/a [1]*' --format yaml")?;
    ensure!(owners.contains("uid: 12\n") && owners.contains("gid: 34\n"), "{owners}");
    scene.finish()
}

#[test]
fn paths_in_a_backup_lead_through_links_and_into_the_disks_of_the_instance() -> Result<()> {
    let scene = Scene::form("mounts", 1, Driver::Dir)?;
    scene.run(
        0,
        "lxc launch busybox web; lxc storage volume create local data; mkdir /run/shared
        lxc exec web -- sh -ec 'mkdir -p /app/data /app/host; cd /app; echo root >own; ln -s ../app/data /app/link
            echo hidden >data/hidden; echo hidden >host/hidden'
        lxc config device add web data disk pool=local source=data/inner path=/app/data
        lxc config device add web host disk source=/run/shared path=/app/host
        lxc exec web -- sh -c 'echo volume >/app/data/file'; lxc backup create offsite web",
    )?;

    let restore = "lxc backup restore offsite web --file";
    ensure!(scene.run(0, &format!("{restore} /app/link/file -"))? == "volume\n");
    failure(scene.run(0, &format!("{restore} /app/host/hidden -")), "has no file")?;

    let all = "/app/data\n/app/data/file\n/app/host\n/app/link\n/app/own\n";
    let listed = scene.run(0, "lxc backup files offsite web /app -r -f csv | cut -d, -f1")?;
    ensure!(listed == all, "{listed}");
    let tree = scene.run(0, &format!("{restore} /app app >&2; find app/* | sort | sed s,^,/,"))?;
    ensure!(tree == all, "{tree}");
    ensure!(scene.run(0, "cat app/own app/link/file")? == "root\nvolume\n");
    scene.finish()
}

#[test]
fn a_damaged_subdirectory_fails_the_download_of_a_directory() -> Result<()> {
    let scene = Scene::form("damaged", 1, Driver::Btrfs)?;
    scene.run(0, "lxc launch busybox web; lxc exec web -- mkdir -p /top/a/b/c; lxc backup create offsite web")?;
    let blob = scene.repository.blob("/instance/rootfs/top/a/b")?;
    blob.flip()?;
    // The member that has written the backup has its directories in the cache.
    scene.run(0, "rm -r /run/lxd/restic/cache")?;
    let id = scene.backups(0, "web")?.remove(0)["id"].take();
    for destination in ["top", "-"] {
        let line = format!("lxc backup restore offsite web --id {id} --file /top {destination}");
        failure(scene.run(0, &line), "decrypting blob")?;
    }
    scene.run(0, "test ! -e top")?;
    blob.flip()?;
    scene.finish()
}

#[test]
fn a_restore_replaces_a_missing_target_in_the_instance_its_volume_and_its_profile() -> Result<()> {
    let scene = Scene::form("retarget", 1, Driver::Btrfs)?;
    scene.launch("web", Driver::Btrfs)?;
    scene.run(
        0,
        "lxc protect create gone; lxc profile create saved; lxc profile add web saved
        lxc profile set saved backups.target=offsite protect.policy=gone
        lxc config set web backups.target=offsite; lxc storage volume set fast web-data backups.target=offsite
        lxc backup create offsite web; lxc delete --force web; lxc storage volume delete fast web-data
        lxc profile delete saved; lxc protect delete gone; lxc backup target remove offsite",
    )?;
    offsite::add_target(scene.host(0), "moved", &scene.repository.url(), "")?;
    let notes = scene.run(0, "lxc backup restore moved web 2>&1")?;
    for text in ["\"offsite\" in profile \"saved\"", "has lost protect.policy"] {
        ensure!(notes.contains(text), "{notes}");
    }
    for get in ["config get web", "storage volume get fast web-data", "profile get saved"] {
        ensure!(scene.run(0, &format!("lxc {get} backups.target"))? == "moved\n", "{get}");
    }
    scene.finish()
}

fn restore_instance(scene: &Scene, driver: Driver, other: Driver) -> Result<()> {
    let name = driver.name();
    let pool = other.pool();
    scene.launch(name, driver)?;
    scene.run(0, &format!("lxc config set {name} user.note=kept"))?;
    let before = scene.inventory()?;
    scene.run(1, &format!("lxc backup create offsite {name}"))?;
    scene.set_phase(name, "two")?;
    scene.run(1, &format!("lxc backup create offsite {name}"))?;
    scene.wait_inventory(&before)?;
    let backups = scene.backups(1, name)?;
    ensure!(
        backups.len() == 2 && backups.iter().all(|backup| backup["warning"] == ""),
        "{backups:?}"
    );
    let restore = format!("lxc backup restore offsite {name}");
    failure(scene.run(0, &restore), "already exists")?;

    // The copy runs beside the original, and has a separate volume.
    scene.run(0, &format!("{restore} {name}-copy --target node2 --storage {pool} --start"))?;
    ensure!(scene.phase(&format!("{name}-copy"))? == "two");
    scene.set_phase(&format!("{name}-copy"), "three")?;
    ensure!(scene.phase(name)? == "two");
    let copy =
        scene.run(0, &format!("lxc list {name}-copy --format csv --columns Lb,user.note"))?;
    ensure!(copy == format!("node2,{pool},kept\n"), "{copy}");

    let first = backups[0]["id"].as_str().context("a backup has an id")?;
    scene.run(1, &format!("{restore} --id {} --target-project other --start", &first[..8]))?;
    ensure!(scene.phase(&format!("{name} --project other"))? == "one");

    let time = backups[0]["created_at"].as_str().context("a backup has a time")?;
    let pool = driver.pool();
    scene.run(
        0,
        &format!("lxc delete --force {name}; lxc storage volume delete {pool} {name}-data"),
    )?;
    scene.run(1, &format!("{restore} --at {time} --start"))?;
    ensure!(scene.phase(name)? == "one");
    ensure!(
        scene.run(0, &format!("lxc config device get {name} data source"))?
            == format!("{name}-data\n")
    );
    Ok(())
}

fn restore_volumes(scene: &Scene, driver: Driver, other: Driver) -> Result<()> {
    let name = driver.name();
    let from = driver.pool();
    let to = other.pool();
    let files = format!("{name}-files");
    let disk = format!("{name}-disk");
    let path = |of: Driver, volume: &str| format!("{}/custom/default_{volume}", of.directory());
    let digest = scene.run(
        0,
        &format!(
            "lxc storage volume create {from} {files} user.note=kept --target node1 >&2
            lxc storage volume create {from} {disk} --type block size=64MiB --target node1 >&2
            echo one >{0}/file; echo one | dd of={1}/root.img bs=1M seek=20 conv=notrunc
            lxc backup create offsite --volume {from}/{files} >&2
            lxc backup create offsite --volume {from}/{disk} >&2
            echo two >{0}/file; cksum <{1}/root.img",
            path(driver, &files),
            path(driver, &disk)
        ),
    )?;
    let restore = format!("lxc backup restore offsite --volume {from}");
    for volume in [&files, &disk] {
        scene.run(0, &format!("{restore}/{volume} {volume}-copy --storage {to} --target node2"))?;
    }
    ensure!(scene.run(1, &format!("cat {}-copy/file", path(other, &files)))? == "one\n");
    ensure!(
        scene.run(1, &format!("lxc storage volume get {to} {files}-copy user.note"))? == "kept\n"
    );
    let shown = scene.run(1, &format!("lxc storage volume show {to} {disk}-copy"))?;
    ensure!(shown.contains("content_type: block") && shown.contains("size: 64MiB"), "{shown}");
    let image = format!("{}-copy/root.img", path(other, &disk));
    ensure!(scene.run(1, &format!("cksum <{image}"))? == digest);
    let kibibytes: u32 = scene.run(1, &format!("du -k {image} | cut -f 1"))?.trim().parse()?;
    ensure!(kibibytes < 16 << 10, "the restored block volume occupies {kibibytes} KiB");

    ensure!(scene.run(1, &format!("{restore}/{files} --file /file -"))? == "one\n");
    failure(scene.run(1, &format!("{restore}/{files} --target node1")), "already exists")?;
    scene.run(1, &format!("{restore}/{files} --replace"))?;
    ensure!(scene.run(0, &format!("cat {}/file", path(driver, &files)))? == "one\n");
    Ok(())
}

fn replace(scene: &Scene, driver: Driver) -> Result<()> {
    let name = driver.name();
    scene.launch(name, driver)?;
    scene.run(
        0,
        &format!(
            "lxc exec {name} -- dd if=/dev/urandom of=/large bs=1M count=2; lxc config set {name} user.phase=one
            lxc backup create offsite {name}
            lxc config set {name} user.phase=two; lxc exec {name} touch /later /srv/later; lxc snapshot {name} kept"
        ),
    )?;
    scene.set_phase(name, "two")?;
    let state = format!("lxc list {name} --format csv --columns pS,user.phase");
    let before = scene.inventory()?;
    let running = scene.run(0, &state)?;

    // The first failure gives the backup a flaw, after which only its id selects it.
    let id = scene.backups(0, name)?.remove(0)["id"].take();
    let restore = format!("lxc backup restore offsite {name} --id {id}");
    let blob = scene.repository.blob("/instance/rootfs/large")?;
    blob.flip()?;
    failure(scene.run(0, &format!("{restore} --replace")), "/instance/rootfs/large")?;
    failure(scene.run(0, &format!("{restore} new")), "/instance/rootfs/large")?;
    scene.run(0, "echo former >linked; ln -f linked twin")?;
    for destination in ["large", "linked", "- >/dev/null"] {
        let downloaded = scene.run(0, &format!("{restore} --file /large {destination}"));
        // The server has begun its response when it finds the damage, and can only abort it.
        failure(downloaded, "The connection was lost")?;
    }
    ensure!(scene.run(0, "test ! -e large; cat linked")? == "former\n");
    scene.wait_inventory(&before)?;
    ensure!(scene.phase(name)? == "two" && scene.run(0, &state)? == running);

    blob.flip()?;
    scene.run(0, &format!("{restore} --replace"))?;
    ensure!(scene.phase(name)? == "one" && scene.run(0, &state)?.ends_with(",1,one\n"));
    scene.run(0, &format!("lxc exec {name} -- test ! -e /later -a ! -e /srv/later"))?;
    scene.wait_inventory(&before)
}

#[test]
fn the_newer_data_of_a_volume_is_found_in_a_project_that_shares_it() -> Result<()> {
    let scene = Scene::form("sharing", 1, Driver::Dir)?;
    scene.run(
        0,
        "lxc project create p -c features.images=false -c features.profiles=false -c features.storage.volumes=false
        lxc storage volume create local data; lxc backup create offsite --volume local/data
        lxc init busybox web --project p; lxc storage volume attach local data web /srv --project p
        lxc backup create offsite web --project p",
    )?;

    for project in ["default", "p"] {
        let restore =
            format!("lxc backup restore offsite --volume local/data copy --project {project}");
        failure(scene.run(0, &restore), "The newest data of volume \"local/data\" is in backup")?;
    }
    scene.finish()
}
