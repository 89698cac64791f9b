//! Scenarios in which one member has a bad link to the leader.

use crate::simulation::net::{Cut, Net};
use crate::simulation::tests::scenario;
use crate::simulation::world::{Verdict, World};
use crate::types::NodeId;
use crate::{Db, Error, Options, Reason};
use futures::FutureExt;
use std::time::Duration;

const LEADER: NodeId = 1;
/// The member with the bad link. It has no vote, but a long outage still makes it ask another voter to lead.
const DISTANT: NodeId = 4;

#[test]
fn a_distant_member_changes_a_row_that_the_leader_keeps_changing() {
    let this =
        "simulation::bad_link::a_distant_member_changes_a_row_that_the_leader_keeps_changing";
    scenario(this, |world| {
        create_group(world, Duration::from_secs(5))?;
        world.net.set(LEADER, DISTANT, |route| route.delay = 100);
        world.net.set(DISTANT, LEADER, |route| route.delay = 100);
        keep_incrementing(world, LEADER, 0);
        // These writes have no conflicts, and must not use up the turn of the one that has.
        keep_incrementing(world, DISTANT, 1);
        keep_incrementing(world, DISTANT, 2);
        world.idle_for(300)?;

        world.call(DISTANT, |db| increment(db, 0).boxed())?;
        assert!(world.hosts[&DISTANT].db().unwrap().metrics().conflicts > 2);
        Ok(())
    });
}

#[test]
fn a_stalled_stream_carries_a_transaction_once() {
    scenario("simulation::bad_link::a_stalled_stream_carries_a_transaction_once", |world| {
        create_group(world, Duration::from_secs(30))?;
        let leader = world.hosts[&LEADER].db().unwrap();
        let before = leader.metrics().replays;

        world.net.set(DISTANT, LEADER, |route| route.cut = Some(Cut::Hold));
        let db = world.hosts[&DISTANT].db().unwrap();
        world.hosts[&DISTANT].spawn(increment(db.clone(), 0).map(drop));
        world.idle_for(3_000)?;
        world.net.restore_links();
        world.idle_for(2_000)?;

        assert_eq!(db.metrics().transactions, 1);
        assert_eq!(leader.metrics().replays - before, 1);
        Ok(())
    });
}

#[test]
fn a_late_write_does_not_report_a_missing_leader() {
    scenario("simulation::bad_link::a_late_write_does_not_report_a_missing_leader", |world| {
        create_group(world, Duration::from_secs(2))?;
        world.net.set(DISTANT, LEADER, |route| route.cut = Some(Cut::Hold));

        let error = world.call(DISTANT, |db| increment(db, 0).boxed()).unwrap_err();
        let late = Error::Unavailable { reason: Reason::Late, may_take_effect: true };
        assert_eq!(error, late.to_string());
        Ok(())
    });
}

#[test]
fn a_bypass_continues_after_a_lost_election() {
    scenario("simulation::bad_link::a_bypass_continues_after_a_lost_election", |world| {
        create_group(world, Duration::from_secs(15))?;
        // The voter that is asked first lacks entries, and the other one's votes are late.
        world.net.set(LEADER, 2, |route| route.delay = 200);
        world.net.set(3, 2, |route| route.delay = 100);
        keep_incrementing(world, LEADER, 1);

        cut(world, DISTANT, LEADER);
        world.call(DISTANT, |db| increment(db, 0).boxed())
    });
}

#[test]
fn a_leader_that_was_never_heard_is_bypassed() {
    scenario("simulation::bad_link::a_leader_that_was_never_heard_is_bypassed", |world| {
        create_group(world, Duration::from_secs(5))?;
        cut(world, DISTANT, 2);
        world.call(LEADER, |db| async move { db.transfer_leader(2).await }.boxed())?;

        world.call(DISTANT, |db| increment(db, 0).boxed())
    });
}

#[test]
fn bypasses_end_at_the_voter_that_all_reach() {
    scenario("simulation::bad_link::bypasses_end_at_the_voter_that_all_reach", |world| {
        create_group(world, Duration::from_secs(5))?;
        let other = world.add_host();
        add_learner(world, other)?;

        cut(world, DISTANT, LEADER);
        cut(world, other, 2);
        world.idle_for(15_000)?;
        assert_keeps_leading(world, 3)
    });
}

#[test]
fn a_returning_member_waits_for_its_link_to_the_leader() {
    let this = "simulation::bad_link::a_returning_member_waits_for_its_link_to_the_leader";
    scenario(this, |world| {
        create_group(world, Duration::from_secs(5))?;

        // The outages end at different times between two checks of the member.
        for outage in [6_000, 7_000, 8_000] {
            for voter in 1..=3 {
                cut(world, DISTANT, voter);
            }
            world.idle_for(outage)?;

            world.net.restore_links();
            cut(world, DISTANT, LEADER);
            world.idle_for(1_500)?;

            world.net.restore_links();
            assert_keeps_leading(world, LEADER)?;
        }
        Ok(())
    });
}

/// Asserts that a voter leads, and that no election takes place in the time of two bypasses.
fn assert_keeps_leading(world: &mut World, voter: NodeId) -> Verdict {
    let db = world.hosts[&voter].db().unwrap();
    let term = db.status().term;
    world.idle_for(6_000)?;

    assert_eq!(db.status().leader, Some(voter));
    assert_eq!(db.status().term, term);
    Ok(())
}

/// Holds back all data between two members.
fn cut(world: &World, one: NodeId, other: NodeId) {
    world.net.set(one, other, |route| route.cut = Some(Cut::Hold));
    world.net.set(other, one, |route| route.cut = Some(Cut::Hold));
}

fn create_group(world: &mut World, deadline: Duration) -> Verdict {
    // This network duplicates no calls.
    world.net = Net::new(1, world.trace.clone(), world.plan.usual, 0.0);
    world.plan.voters = 3;
    world.plan.spares = 1;
    world.plan.drift = 0.0;
    world.plan.options = Options { deadline, ..Options::default() };
    world.create_group()?;
    add_learner(world, DISTANT)
}

fn add_learner(world: &mut World, member: NodeId) -> Verdict {
    let address = world.hosts[&member].address();
    world.call(LEADER, |db| async move { db.add_learner(member, &address).await }.boxed())?;
    world.idle_for(2_000)
}

fn keep_incrementing(world: &World, member: NodeId, key: i64) {
    let db = world.hosts[&member].db().unwrap();
    world.hosts[&member].spawn(async move { while increment(db.clone(), key).await.is_ok() {} });
}

/// Increments a register. The statement returns the new value, so it conflicts with other changes of it.
async fn increment(db: Db, key: i64) -> Result<(), Error> {
    let sql = "INSERT INTO registers (key, version, value) VALUES (?, 0, 0)
               ON CONFLICT (key) DO UPDATE SET value = value + 1 RETURNING value";
    db.write(|tx| Ok(tx.fetch_all(sqlx::query(sql).bind(key)).map(drop)?)).await
}
