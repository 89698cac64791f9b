//! Failovers and restore tests of single applications.

use anyhow::{Context, Result};
use tests::failover::{Driver, Site, protection};

use super::super::scene::{import, on_one_host, prints, server, wait_serving};
use crate::commands::unanswered;
use crate::import::{fails, script};
use crate::instances::address;

#[test]
fn an_isolated_application_is_fenced_and_continues_elsewhere_with_its_data() -> Result<()> {
    let site = Site::form("app-failover", 3, Driver::Dir)?;
    let owner = site.host(0);
    let client = site.host(2);
    import(owner, "app", &server())?;
    owner.sh("lxc config set cluster.failover_time=5
        lxc storage volume create local files --target node1; lxc init app web --target node1
        lxc config device add web files disk pool=local source=files/web path=/files
        lxc config device add web run disk source=tmpfs: path=/run
        lxc start web; lxc exec web -- sh -c 'echo row >/data/row; echo file >/files/file'
        lxc config set web replicas.count=1")?;
    protection::wait_guarded(owner, "web")?;
    wait_serving(owner, "web")?;
    let own = address(owner, "web")?;

    site.rack.isolate(0)?;
    protection::wait(client, "web", "a takeover", |found| found.location != "node1")?;
    unanswered(owner.sh("pgrep -x httpd")).context("the former owner runs the program")?;

    wait_serving(client, "web")?;
    prints(client, "web", "cat /data/row /files/file; hostname -i", &format!("row file {own}"))?;
    site.rack.finish()
}

#[test]
fn a_restore_test_needs_no_shell_and_its_command_has_the_variables_of_the_image() -> Result<()> {
    on_one_host("app-trial", |host| {
        let test = "lxc backup create offsite web; lxc backup test offsite web";
        let target = host.folder.join("repository");
        script(
            host,
            &format!(
                "echo secret | lxc backup target add offsite {}
                lxc launch app web -c backups.test.command='test $A = image'; {test}
                lxc config unset web backups.test.command; lxc exec web -- rm /bin/sh
                lxc config set web oci.entrypoint='sleep 600'; {test}",
                target.display()
            ),
        )?;

        fails(host, &format!("lxc config set web oci.entrypoint=false; {test}"), &["exit code 1"])?;
        fails(host, &format!("lxc config set web oci.entrypoint=missing; {test}"), &["missing"])
    })
}
