//! Servers whose disk was cloned to another machine.

use std::fs;

use super::*;
use lxd_member::db::tables::config::copy_id;
use lxd_member::tasks::Task;
use lxd_resources::networks::ovn::Repair;

#[test]
fn the_only_voter_on_another_machine_does_not_own_shared_ovn_rows() -> Outcome {
    let [one] = cluster()?;
    assert!(!is_copy(&one));

    // The default northbound database is on the cloned disk.
    change_machine(&one);
    assert!(!is_copy(&one));

    share_northbound(&one)?;
    assert!(is_copy(&one));
    Ok(())
}

#[test]
fn one_of_several_voters_can_move_to_another_machine() -> Outcome {
    let [one, _two, _three] = cluster()?;
    wait_until_eq(|| one.ctx().db.status().voters.len(), 3);
    share_northbound(&one)?;
    assert!(!is_copy(&one));

    change_machine(&one);
    assert!(!is_copy(&one));
    Ok(())
}

fn change_machine(member: &Member) {
    fs::write(member.path("../machine"), "former").unwrap();
}

fn share_northbound(member: &Member) -> Outcome {
    let connection = format!("tcp:{}", loopback());
    member.patch("/1.0", config("network.ovn.northbound_connection", &connection)).map(drop)
}

fn is_copy(member: &Member) -> bool {
    let mut repair = Repair;
    member.block_on(Box::pin(repair.run(member.ctx()))).unwrap();

    member.block_on(member.ctx().db.read(copy_id)).unwrap().is_some()
}
