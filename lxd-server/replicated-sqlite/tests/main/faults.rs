//! Tests of closed members and cut links, and of the errors that callers receive.

use crate::cluster::{Cluster, Members, add, get, within};
use rand::rngs::StdRng;
use rand::{Rng, SeedableRng};
use replicated_sqlite::{Error, Options};
use std::time::{Duration, Instant};

#[tokio::test(flavor = "multi_thread")]
async fn requests_fail_without_a_majority() {
    let mut cluster = Cluster::start(3, Options::default()).await;
    let leader = cluster.leader().await;
    let other = (1..=3).find(|id| *id != leader).unwrap();
    let third = (1..=3).find(|id| *id != leader && *id != other).unwrap();
    let before = Instant::now();
    for db in [leader, other].map(|id| cluster.db(id)) {
        within(async {
            while db.status().current < Some(before) {
                db.read(|tx| get(tx, "a")).await.unwrap();
            }
        })
        .await;
    }
    cluster.close(third).await;
    cluster.wire.cut(leader, other);
    for id in [leader, other] {
        let db = cluster.db(id);
        let result = within(db.write(|tx| add(tx, "a", 1))).await;
        assert!(matches!(result, Err(Error::Unavailable { .. })), "{result:?}");
    }
    let begun = Instant::now();
    for id in [leader, other] {
        let db = cluster.db(id);
        let write = db.write(|tx| add(tx, "b", 1)).await;
        assert!(
            matches!(write, Err(Error::Unavailable { may_take_effect: false, .. })),
            "{write:?}"
        );
        let read = db.read(|tx| get(tx, "b")).await;
        assert!(matches!(read, Err(Error::Unavailable { .. })), "{read:?}");
        let status = db.status();
        assert!(!status.quorum && status.peers.values().all(|peer| !peer.connected), "{status:?}");
        // The member knows that its data is from the time when the majority was lost.
        let current = status.current.expect("the member had a leader");
        assert!((before..begun).contains(&current), "{before:?} {current:?} {begun:?}");
        // Local reads need no majority.
        assert_eq!(db.read_local(|tx| get(tx, "b")).await.unwrap(), None);
    }
    cluster.wire.restore_links();
    for id in [leader, other] {
        let db = cluster.db(id);
        within(db.watch().wait_for(|status| status.quorum)).await.unwrap();
        within(db.write(|tx| add(tx, "b", 1))).await.unwrap();
        assert!(db.status().current.is_some_and(|current| current > begun));
    }
    cluster.check_equal().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn earlier_work_waits_for_the_majority_and_writes_once() {
    let cluster = Cluster::start(3, Options::default()).await;
    let leader = cluster.leader().await;
    let new_work = || cluster.db(leader).for_work_since(Some(Instant::now().into()));
    let db = new_work();
    db.read(|tx| get(tx, "a")).await.unwrap();
    for other in (1..=3).filter(|id| *id != leader) {
        cluster.wire.cut(leader, other);
    }

    let repair = async {
        db.watch().wait_for(|status| !status.quorum).await.unwrap();
        let late = new_work().write(|tx| add(tx, "a", 10)).await;
        assert!(matches!(late, Err(Error::Unavailable { may_take_effect: false, .. })), "{late:?}");
        cluster.wire.restore_links();
    };
    let write = db.write(|tx| add(tx, "a", 1));
    let read = db.read(|tx| get(tx, "b"));
    let (written, read, ()) = within(futures::future::join3(write, read, repair)).await;

    written.unwrap();
    assert_eq!(read.unwrap(), None);
    assert_eq!(db.read(|tx| get(tx, "a")).await.unwrap(), Some(1));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_disconnected_leader_is_replaced_and_its_writes_take_effect_once() {
    let cluster = Cluster::start(3, Options::default()).await;
    let leader = cluster.leader().await;
    let others: Vec<u64> = (1..=3).filter(|id| *id != leader).collect();
    for other in &others {
        cluster.wire.cut(leader, *other);
    }
    let survivor = cluster.db(others[0]);
    within(survivor.write(|tx| add(tx, "a", 1))).await.unwrap();
    cluster.wire.restore_links();
    let db = cluster.db(leader);
    within(db.watch().wait_for(|status| status.quorum && status.leader != Some(leader)))
        .await
        .unwrap();
    within(db.write(|tx| add(tx, "a", 1))).await.unwrap();
    assert_eq!(db.read(|tx| get(tx, "a")).await.unwrap(), Some(2));
    cluster.check_equal().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_member_that_cannot_reach_the_leader_can_still_write() {
    let cluster = Cluster::start(3, Options::default()).await;
    let leader = cluster.leader().await;
    let behind = (1..=3).find(|id| *id != leader).unwrap();
    cluster.wire.cut(leader, behind);
    let db = cluster.db(behind);
    assert_eq!(within(db.write(|tx| add(tx, "a", 1))).await.unwrap(), 1);
    assert_eq!(db.read(|tx| get(tx, "a")).await.unwrap(), Some(1));
    let third = 6 - leader - behind;
    assert_eq!(db.status().leader, Some(third));
    // The former leader reaches the new one, too.
    within(cluster.db(leader).write(|tx| add(tx, "a", 1))).await.unwrap();
    cluster.wire.restore_links();
    cluster.check_equal().await;
}

/// A client's number of acknowledged writes, and of those that may have taken effect.
#[derive(Default)]
struct Tally {
    done: i64,
    unknown: i64,
}

/// Time during which faults are injected.
const SPAN: Duration = Duration::from_secs(6);

#[tokio::test(flavor = "multi_thread")]
async fn counters_add_up_despite_closed_members_and_cut_links() {
    let options =
        Options { snapshot_every: 200, entries_kept: 50, check_every: 300, ..Options::default() };
    let mut cluster = Cluster::start(3, options).await;
    let begun = Instant::now();
    let clients: Vec<_> =
        (0..8).map(|client| tokio::spawn(count(client, begun, cluster.shared()))).collect();
    let mut rng = StdRng::seed_from_u64(8);
    while begun.elapsed() < SPAN {
        inject_faults(&mut cluster, &mut rng).await;
    }
    let mut all = Tally::default();
    for client in clients {
        let tally = within(client).await.unwrap();
        all.done += tally.done;
        all.unknown += tally.unknown;
    }
    for member in cluster.members.values() {
        let mut watch = member.db.watch();
        within(watch.wait_for(|status| status.quorum && status.leader.is_some())).await.unwrap();
    }
    let total = within(cluster.db(1).read(|tx| get(tx, "total"))).await.unwrap();
    let least = all.done;
    let most = all.done + all.unknown;
    assert!((least..=most).contains(&total.unwrap_or(0)), "{total:?} of {least} to {most}");
    within(cluster.check_equal()).await;
}

/// Increments shared counters and an own one at random members.
async fn count(client: u64, begun: Instant, members: Members) -> Tally {
    let mut tally = Tally::default();
    let own = format!("own{client}");
    let mut rng = StdRng::seed_from_u64(client);
    while begun.elapsed() < SPAN {
        let id: u64 = rng.random_range(1..=3);
        let Some(db) = members.borrow().get(&id).cloned() else {
            tokio::task::yield_now().await;
            continue;
        };
        let name = if rng.random_bool(0.3) { &own } else { "shared" };
        let write = db.write(|tx| {
            add(tx, "total", 1)?;
            add(tx, name, 1)
        });
        match within(write).await {
            Ok(_) => tally.done += 1,
            // The member was closed, or did not answer in time.
            Err(Error::Stopped | Error::Io(_) | Error::Sql(_) | Error::Unavailable { .. }) => {
                tally.unknown += 1;
            }
            Err(error) => panic!("{error}"),
        }
    }
    tally
}

/// Restarts a member, or cuts a link for some time.
async fn inject_faults(cluster: &mut Cluster, rng: &mut StdRng) {
    let id = rng.random_range(1..=3);
    let other = rng.random_range(1..=3);
    if id == other {
        cluster.close(id).await;
        cluster.open(id).await;
    } else {
        cluster.wire.cut(id, other);
        tokio::time::sleep(Duration::from_millis(rng.random_range(0..1500))).await;
    }
    cluster.wire.restore_links();
    // A pause, so that some writes succeed.
    tokio::time::sleep(Duration::from_millis(rng.random_range(0..500))).await;
}
