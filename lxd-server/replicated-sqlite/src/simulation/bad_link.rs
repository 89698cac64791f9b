//! Scenarios in which one member has a bad link to the leader.

use crate::simulation::net::{Cut, Net};
use crate::simulation::tests::scenario;
use crate::simulation::world::{Verdict, World};
use crate::types::NodeId;
use crate::{Db, Error, Options, Reason};
use futures::FutureExt;
use std::time::Duration;

const LEADER: NodeId = 1;
/// The member with the bad link. It has no vote, but a long outage would still make it ask for an election
/// (`bypass_bad_link`). These scenarios are too short for that.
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

fn create_group(world: &mut World, deadline: Duration) -> Verdict {
    // This network duplicates no calls.
    world.net = Net::new(1, world.trace.clone(), world.plan.usual, 0.0);
    world.plan.voters = 3;
    world.plan.spares = 1;
    world.plan.drift = 0.0;
    world.plan.options = Options { deadline, ..Options::default() };
    world.create_group()?;

    let address = world.hosts[&DISTANT].address();
    world.call(LEADER, |db| async move { db.add_learner(DISTANT, &address).await }.boxed())?;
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
