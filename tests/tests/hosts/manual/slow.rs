//! The chapters and sections that need disks, servers, failures or further hosts.

use anyhow::{Result, ensure};
use tests::{
    cluster::{self, Cluster},
    daemon::Daemon,
    disk::Disk,
    failover::protection::{self, LIMIT},
    flavour::Flavour,
    host::Host,
    image, image_server,
    mail_server::Mailbox,
    offsite::{self, Repository},
    rack::Rack,
    wait::wait_until,
};

use super::{Page, rack, run, run_in_cluster, share_mnt};

/// Starts an SFTP server that accepts the public key in the file `$KEY`.
const SSHD: &str = r#"cd; mkdir /run/sshd; ssh-keygen -q -t ed25519 -N '' -f server
/usr/sbin/sshd -f /dev/null -E sshd.log -h "$PWD/server" -o "AuthorizedKeysFile $KEY" -o StrictModes=no \
    -o PasswordAuthentication=no -o 'Subsystem sftp internal-sftp'
"#;

/// Packs the file system `$ROOTFS` as two backups of Proxmox VE.
const VZDUMP: &str = r#"cd; unsquashfs -q -d files "$ROOTFS"; mkdir -p settings/etc/vzdump
printf '%s\n' "arch: $(dpkg --print-architecture)" 'rootfs: local:vm-100-disk-0,size=1G' 'unprivileged: 1' \
    'net0: name=eth0,bridge=vmbr0,ip=dhcp' >settings/etc/vzdump/pct.conf
for id in 100 101; do
    tar -caf vzdump-lxc-$id-2026_01_15-02_00_00.tar.zst -C settings ./etc/vzdump/pct.conf -C ../files .
done
"#;

#[test]
fn security() -> Result<()> {
    run_in_cluster("security", 3)
}

#[test]
fn instances_that_stay_together() -> Result<()> {
    let rack = rack("together", 3)?;
    share_mnt(&rack)?;
    let _cluster = Cluster::form(&rack)?;
    rack.hosts[0].sh("echo secret | lxc backup target add offsite /mnt/offsite")?;

    let page = Page::named("failover")?.after("## Keep instances together")?;
    run(rack, page.before("## Lose no write of a VM")?)
}

#[test]
fn sites() -> Result<()> {
    let mut rack = rack("sites", 2)?;
    rack.hosts.iter_mut().try_for_each(Host::separate_cgroups)?;
    let _daemons = start_daemons(&rack)?;
    rack.hosts.iter().try_for_each(cluster::bootstrap)?;
    tests::sites::add_remotes(&rack.hosts[0], &rack.hosts[0], &rack.hosts[1])?;
    run(rack, Page::named("sites")?)
}

#[test]
fn production() -> Result<()> {
    let mut rack = rack("production", 3)?;
    rack.hosts.iter_mut().try_for_each(Host::separate_cgroups)?;
    let _daemons = start_daemons(&rack)?;
    let mailbox = Mailbox::in_folder(&rack.folder);
    mailbox.serve(rack.switch())?;

    let mut page = Page::named("production")?;
    let _disks = add_disks(&rack, &mut page)?;
    add_backup_server(&mut rack, &mut page)?;
    page.run(&rack.hosts)?;

    let survival = rack.hosts[0].sh("lxc protect status web --survival --format csv")?;
    ensure!(survival.contains("YES,YES,YES"), "{survival}");

    rack.hosts[0].power_off()?;
    mailbox.wait_for("web: Failed over to")?;
    wait_for_state(&rack.hosts[1], "web", "RUNNING")?;
    rack.finish()
}

#[test]
fn forming_a_cluster() -> Result<()> {
    let mut rack = rack("forming-a-cluster", 3)?;
    let _cluster = Cluster::form(&rack)?;
    let _joiner = Daemon::start_ready(rack.add(Flavour::Ours)?)?;
    let _standalone = Daemon::start_ready(rack.add(Flavour::Ours)?)?;

    run(rack, Page::named("forming-a-cluster")?)
}

#[test]
fn operating_and_upgrading() -> Result<()> {
    let rack = rack("operating", 4)?;
    let _cluster = Cluster::form(&rack)?;

    Page::named("operating")?.run(&rack.hosts)?;
    run(rack, Page::named("upgrading")?)
}

#[test]
fn backup_targets() -> Result<()> {
    let mut rack = rack("backup-targets", 1)?;
    let _cluster = Cluster::form(&rack)?;

    let mut page = Page::named("backups")?.after("## Use a backup server")?;
    add_backup_server(&mut rack, &mut page)?;

    // A scheduled job could lock the repository while the page prunes it.
    page.replace(
        "--ssh-key-file",
        &format!("{} check.schedule=@never --ssh-key-file", offsite::UNSCHEDULED),
    )?;
    page.run_until(&rack.hosts, "### An append-only server")?;

    rack.hosts[0].sh("lxc backup create vault --all")?;
    page.run(&rack.hosts)?;
    rack.finish()
}

#[test]
fn disks() -> Result<()> {
    let mut rack = rack("disks", 2)?;
    rack.expect_error("Could not start storage pool");
    let _cluster = Cluster::form(&rack)?;
    let host = &rack.hosts[0];

    let mut page = Page::named("storage")?.after("## Create a pool on disks")?;
    let disks = add_disks(&rack, &mut page)?;
    page.run_until(&rack.hosts, "## Replace a failed disk")?;

    let repository = Repository::create(&rack.folder.join("repository"))?;
    offsite::add_target(host, "offsite", &repository.url(), "")?;
    host.sh("lxc backup create offsite db")?;

    let file = rack.folder.join("DISK2");
    host.sh(&format!(
        "truncate -s 0 {}; losetup --set-capacity {}",
        file.display(),
        disks[1].path
    ))?;
    wait_until("the pool fails", LIMIT, || host.sh("lxc storage list | grep UNAVAILABLE").ok())?;

    page.run(&rack.hosts)?;
    rack.finish()
}

#[test]
fn lost_host() -> Result<()> {
    let mut rack = rack("lost-host", 3)?;
    rack.hosts.iter_mut().try_for_each(Host::separate_cgroups)?;
    let _cluster = Cluster::form(&rack)?;

    // The failure domains put the replicas on node2, and the interval keeps the file out of them.
    let owner = &rack.hosts[0];
    owner.sh("lxc cluster set node2 failure_domain=other
        for name in web db; do lxc launch images:debian/12 $name --target node1; done
        lxc config set db replicas.failover=manual
        lxc profile set default replicas.count=1 replicas.interval=1d")?;
    protection::wait_guarded(owner, "web")?;
    protection::wait(owner, "db", "a replica", |found| found.replicated_at().is_some())?;
    owner.sh("echo newer | lxc file push -p - web/srv/orders.csv")?;

    let mut page = Page::named("recovery")?.before("## All hosts are lost")?;
    rack.hosts[0].power_off()?;
    protection::wait(&rack.hosts[1], "web", "a failover", |found| found.location == "node2")?;
    page.run_until(&rack.hosts, "### Get the lost data back")?;
    wait_for_state(&rack.hosts[1], "db", "RUNNING")?;

    rack.reboot(0)?;
    let _daemon = Daemon::start_ready(&rack.hosts[0])?;
    protection::wait_delivered(&rack.hosts[1], "web")?;
    let snapshot = rack.hosts[1].sh("lxc info web | grep -o -m 1 'lost-[0-9-]*'")?;
    page.replace("lost-20261228-022840", snapshot.trim())?;
    page.run_until(&rack.hosts, "## The cluster has no quorum")?;

    protection::wait_guarded(&rack.hosts[1], "web")?;
    rack.hosts[0].power_off()?;
    rack.hosts[2].power_off()?;
    wait_for_state(&rack.hosts[1], "web", "STOPPED")?;
    page.run(&rack.hosts)?;
    wait_for_state(&rack.hosts[1], "web", "RUNNING")?;
    rack.finish()
}

#[test]
fn copies_between_clusters() -> Result<()> {
    let rack = rack("copies-between-clusters", 2)?;
    let _daemons = start_daemons(&rack)?;
    rack.hosts.iter().try_for_each(cluster::bootstrap)?;

    run(rack, Page::named("placement")?.after("## Copy to another cluster")?)
}

#[test]
fn moving_in() -> Result<()> {
    let mut rack = Rack::new("manual-moving-in", Flavour::Ours, 1)?;
    let _cluster = Cluster::form(&rack)?;
    let _lxd = add_lxd(&mut rack)?;

    run(rack, Page::named("moving-in")?.before("## Replace LXD on its hosts")?)
}

#[test]
fn replacing_lxd() -> Result<()> {
    let mut rack = Rack::new("manual-replacing-lxd", Flavour::Ours, 1)?;
    let _daemons = start_daemons(&rack)?;

    let mut lxd = add_lxd(&mut rack)?;
    rack.hosts[1].sh("lxd shutdown")?;
    lxd.wait_end()?;

    let page = Page::named("moving-in")?.after("## Replace LXD on its hosts")?;
    let mut page = page.before("## Move from Proxmox VE")?;
    page.replace("/var/lib/lxd.old", &rack.hosts[1].data().display().to_string())?;
    page.run(&rack.hosts)?;
    rack.finish()
}

#[test]
fn moving_from_proxmox() -> Result<()> {
    let rack = rack("moving-from-proxmox", 1)?;
    let _cluster = Cluster::form(&rack)?;

    let rootfs = image::busybox()?.rootfs();
    rack.hosts[0].sh(&format!("ROOTFS={}; {VZDUMP}", rootfs.display()))?;
    rack.hosts[0].sh("ip link add br0 type bridge")?;

    run(rack, Page::named("moving-in")?.after("## Move from Proxmox VE")?)
}

#[test]
fn virtual_machines() -> Result<()> {
    let mut rack = rack("virtual-machines", 2)?;
    rack.hosts.iter_mut().for_each(Host::emulate_machines);
    rack.hosts.iter_mut().try_for_each(Host::separate_cgroups)?;
    let _cluster = Cluster::form(&rack)?;

    let debian = image::Image::in_folder("debian", "12", image::machine()?.folder);
    image_server::offer(&rack.folder.join("images"), &debian)?;

    // An emulated guest boots much faster with BIOS.
    let folder = debian.folder.display();
    let functions = tests::flavour::workspace().join("tests/tests/hosts/machines/ova.sh");
    let functions = functions.display();
    rack.hosts[0].sh(&format!(
        "lxc profile set default boot.mode=bios
        cd; truncate --size 1M disk; qemu-img create -q -f qcow2 data.qcow2 1M
        bash -ec '. {functions}; pack_ova appliance lsilogic 00:50:56:00:00:01 disk disk'
        qemu-img convert -O vmdk {folder}/disk.qcow2 ~/server.vmdk
        cp {folder}/install.iso ~/debian.iso"
    ))?;

    // Emulated guests are slow, and each part has a separate timeout.
    let mut page = Page::named("virtual-machines")?;
    page.run_until(&rack.hosts, "## Move a running VM")?;
    page.run_until(&rack.hosts, "## Import a VM")?;
    page.run(&rack.hosts)?;
    run(rack, Page::named("failover")?.after("## Lose no write of a VM")?)
}

fn start_daemons(rack: &Rack) -> Result<Vec<Daemon>> {
    rack.hosts.iter().map(Daemon::start_ready).collect()
}

/// Adds a host with Debian's LXD, which has the instances and volumes that the pages name.
fn add_lxd(rack: &mut Rack) -> Result<Daemon> {
    let host = rack.add(Flavour::Debian)?;
    let daemon = Daemon::start_ready(host)?;

    image::busybox()?.import(host)?;
    host.sh("lxc storage create default dir
        lxc profile device add default root disk path=/ pool=default
        for name in web db app; do lxc init busybox $name; done
        for name in data files; do lxc storage volume create default $name; done")?;
    Ok(daemon)
}

/// Creates the three disks that a page names.
fn add_disks(rack: &Rack, page: &mut Page) -> Result<Vec<Disk>> {
    let mut disks = Vec::new();
    for name in ["DISK1", "DISK2", "DISK3"] {
        let disk = Disk::create(&rack.folder, name)?;
        page.replace(&format!("/dev/disk/by-id/{name}"), &disk.path)?;
        disks.push(disk);
    }
    Ok(disks)
}

/// Adds a host as the SFTP server that a page names.
fn add_backup_server(rack: &mut Rack, page: &mut Page) -> Result<()> {
    let key = rack.hosts[0].folder.join("home/backup.key.pub");
    let server = rack.add(Flavour::Ours)?;
    server.sh(&format!("KEY={}; {SSHD}", key.display()))?;

    page.replace("lxd@backup.example.com", &format!("root@{}", server.address))?;
    page.replace("/srv/lxd", &server.folder.join("repository").display().to_string())
}

fn wait_for_state(host: &Host, instance: &str, state: &str) -> Result<()> {
    let check = format!("lxc list {instance} --columns s --format csv | grep -x {state}");
    wait_until(&format!("{instance} is {state}"), LIMIT, || host.sh(&check).ok()).map(drop)
}
