//! Tests of working groups: elections, writes at all members, and changes of the group.

use crate::cluster::{Cluster, add, get, number, within};
use replicated_sqlite::{Db, Error, MemberIdentity, Options, Value};
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

/// A schema step after which a snapshot takes much longer than a write.
const LARGE: &str = "CREATE TABLE large (id INTEGER PRIMARY KEY, bytes BLOB NOT NULL) STRICT;
    WITH RECURSIVE n (i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < 8000)
    INSERT INTO large SELECT i, zeroblob(4000) FROM n;";

#[tokio::test(flavor = "multi_thread")]
async fn a_member_returns_and_takes_over_the_leadership() {
    let mut cluster = Cluster::start(3, Options::default()).await;
    let first = cluster.leader().await;
    cluster.close(first).await;
    let second = cluster.leader().await;
    let db = cluster.db(second);
    within(db.write(|tx| add(tx, "a", 1))).await.unwrap();
    cluster.open(first).await;
    within(db.watch().wait_for(|status| status.peers[&first].connected)).await.unwrap();
    within(db.transfer_leader(first)).await.unwrap();
    assert_eq!(cluster.leader().await, first);
    within(db.write(|tx| add(tx, "a", 1))).await.unwrap();
    cluster.check_equal().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn three_members_write_everywhere_and_agree() {
    let cluster = Cluster::start(3, Options::default()).await;
    let mut tasks = Vec::new();
    for member in cluster.members.values() {
        for _ in 0..4 {
            let db = member.db.clone();
            tasks.push(tokio::spawn(async move {
                for _ in 0..10 {
                    db.write(|tx| add(tx, "a", 1)).await?;
                }
                Ok::<_, Error>(())
            }));
        }
    }
    for task in tasks {
        within(task).await.unwrap().unwrap();
    }
    for member in cluster.members.values() {
        assert_eq!(member.db.read(|tx| get(tx, "a")).await.unwrap(), Some(120));
    }
    cluster.check_equal().await;
}

/// Returns options with which elections by timeout take too long for a test.
fn slow_elections() -> Options {
    let election_min = Duration::from_secs(40);
    let election_max = Duration::from_secs(80);
    Options { election_min, election_max, ..Options::default() }
}

// This also covers the runtime with a single thread.
#[tokio::test]
async fn a_single_member_leads_immediately_after_a_restart() {
    let mut cluster = Cluster::start(1, slow_elections()).await;
    within(cluster.db(1).write(|tx| add(tx, "a", 1))).await.unwrap();
    cluster.close(1).await;
    cluster.open(1).await;
    assert_eq!(within(cluster.db(1).write(|tx| add(tx, "a", 1))).await.unwrap(), 2);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_leader_whose_streams_are_reset_is_replaced_immediately() {
    let mut cluster = Cluster::start(3, slow_elections()).await;
    for turn in 1..=2 {
        let leader = cluster.leader().await;
        cluster.close(leader).await;
        let db = cluster.db(cluster.leader().await);
        assert_eq!(within(db.write(|tx| add(tx, "a", 1))).await.unwrap(), turn);
        cluster.open(leader).await;
        // The new leader has connected to its predecessor.
        within(db.watch().wait_for(|status| status.peers[&leader].connected)).await.unwrap();
        within(cluster.check_equal()).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_member_can_write_while_the_leader_is_busy() {
    let cluster = Cluster::start(3, Options::default()).await;
    let leader = cluster.leader().await;
    let other = cluster.db((1..=3).find(|id| *id != leader).unwrap());
    let stop = AtomicBool::new(false);
    let busy = async || {
        let db = cluster.db(leader);
        while !stop.load(Ordering::Relaxed) {
            within(db.write(|tx| add(tx, "a", 1))).await.unwrap();
        }
    };
    let turns = async {
        for _ in 0..20 {
            within(other.write(|tx| add(tx, "a", 1))).await.unwrap();
        }
        stop.store(true, Ordering::Relaxed);
    };
    futures::future::join(futures::future::join_all((0..4).map(|_| busy())), turns).await;
    cluster.check_equal().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_member_far_behind_receives_a_snapshot_and_keeps_it() {
    let options = Options { snapshot_every: 50, entries_kept: 10, ..Options::default() };
    let mut cluster = Cluster::start(3, options).await;
    for turn in 0..150 {
        let name = format!("c{turn}");
        cluster.db(1).write(|tx| add(tx, &name, 1)).await.unwrap();
    }
    cluster.join(4).await;
    assert!(cluster.dir(4).join("snapshot.db").exists(), "it received the log");
    let leader = cluster.db(cluster.leader().await);
    within(leader.change_voters([1, 2, 4].into())).await.unwrap();
    assert_eq!(leader.status().learners, [3].into());
    let newcomer = cluster.db(4);
    assert_eq!(newcomer.write(|tx| add(tx, "c1", 1)).await.unwrap(), 2);
    cluster.check_equal().await;
    // The new generation of the state survives a restart, and the old one is removed.
    cluster.close(4).await;
    cluster.open(4).await;
    let newcomer = cluster.db(4);
    within(newcomer.watch().wait_for(|status| status.leader.is_some())).await.unwrap();
    assert_eq!(newcomer.write(|tx| add(tx, "c1", 1)).await.unwrap(), 3);
    cluster.check_equal().await;
    let states = std::fs::read_dir(cluster.dir(4)).unwrap().filter(|file| {
        let name = file.as_ref().unwrap().file_name().into_string().unwrap();
        name.starts_with("state-") && name.ends_with(".db")
    });
    assert_eq!(states.count(), 1);
}

#[tokio::test(flavor = "multi_thread")]
async fn the_group_continues_after_a_member_is_removed() {
    let cluster = Cluster::start(3, Options::default()).await;
    let leader = cluster.leader().await;
    let db = cluster.db(leader);
    let removed = (1..=3).find(|id| *id != leader).unwrap();
    let rejected = db.remove(leader).await;
    assert!(matches!(rejected, Err(Error::Refused(_))), "{rejected:?}");
    let elsewhere = cluster.db(removed).remove(leader).await;
    assert!(matches!(elsewhere, Err(Error::NotLeader { leader: Some(id) }) if id == leader));
    within(db.remove(removed)).await.unwrap();
    assert!(!db.status().addresses.contains_key(&removed));
    assert_eq!(db.status().voters.len(), 2);
    within(db.write(|tx| add(tx, "a", 1))).await.unwrap();
    // The others reject streams of a removed member.
    let mut watch = cluster.db(removed).watch();
    within(watch.wait_for(|status| status.peers.values().all(|peer| !peer.connected)))
        .await
        .unwrap();
    within(watch.wait_for(replicated_sqlite::Status::is_removed)).await.unwrap();
    assert!(db.has_removed(removed) && !db.has_removed(leader));
    assert!(!db.status().is_removed(), "the other member was not removed");
    // The removed member cannot rejoin with the same id, not even together with others.
    let again = within(db.add_learner(removed, cluster.address(removed))).await;
    assert!(matches!(again, Err(Error::Refused(_))), "{again:?}");
    let both = [(removed, "nowhere".to_owned()), (4, "nowhere".to_owned())];
    let again = within(db.add_learners(&both.into())).await;
    assert!(matches!(again, Err(Error::Refused(_))), "{again:?}");
    assert_eq!(db.status().addresses.len(), 2);
}

#[tokio::test(flavor = "multi_thread")]
async fn one_member_continues_alone_after_a_recovery() {
    let mut cluster = Cluster::start(3, Options::default()).await;
    cluster.db(2).write(|tx| add(tx, "a", 1)).await.unwrap();
    let end = cluster.db(1).log_end();
    for id in 1..=3 {
        cluster.close(id).await;
    }
    Db::make_only_member(&cluster.dir(1), 1, cluster.address(1)).await.unwrap();
    let identity = MemberIdentity { incarnation: 2, ..crate::cluster::identity(1) };
    cluster.open_as(1, identity).await;
    assert!(cluster.db(1).log_end() > end);
    // The others are a majority of the former group, but learn that they were given up.
    for id in [2, 3] {
        cluster.open(id).await;
        let mut status = cluster.db(id).watch();
        within(status.wait_for(|status| status.is_removed() && !status.quorum)).await.unwrap();
        let rejected = cluster.db(id).write(|tx| add(tx, "a", 1)).await;
        assert!(matches!(rejected, Err(Error::Unavailable { .. })), "{rejected:?}");
    }
    assert_eq!(within(cluster.db(1).write(|tx| add(tx, "a", 1))).await.unwrap(), 2);
    assert!(cluster.db(1).has_removed(2) && cluster.db(1).has_removed(3));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_group_is_restored_from_a_copy() {
    let mut cluster = Cluster::start(3, Options::default()).await;
    let copy = cluster.dir.path().join("copy.db");
    for _ in 0..5 {
        cluster.db(1).write(|tx| add(tx, "a", 1)).await.unwrap();
    }
    cluster.db(1).copy_to(&copy).await.unwrap();
    cluster.db(1).write(|tx| add(tx, "a", 1)).await.unwrap();
    for id in 1..=3 {
        cluster.close(id).await;
    }
    std::fs::remove_dir_all(cluster.dir(1)).unwrap();
    std::fs::create_dir(cluster.dir(1)).unwrap();
    Db::restore(&cluster.dir(1), &copy, 1, cluster.address(1)).await.unwrap();
    for incarnation in [2, 3] {
        let identity = MemberIdentity { incarnation, ..crate::cluster::identity(1) };
        cluster.open_as(1, identity).await;
        // The new member uses the ids of former transactions again.
        let count = 4 + i64::try_from(incarnation).unwrap();
        assert_eq!(within(cluster.db(1).write(|tx| add(tx, "a", 1))).await.unwrap(), count);
        cluster.close(1).await;
    }
    cluster.open_as(1, MemberIdentity { incarnation: 3, ..crate::cluster::identity(1) }).await;
    // The others have newer data and a majority of the former group, but learn that they were given up.
    cluster.open(2).await;
    let mut status = cluster.db(2).watch();
    within(status.wait_for(replicated_sqlite::Status::is_removed)).await.unwrap();
    cluster.open_as(4, MemberIdentity { incarnation: 3, ..crate::cluster::identity(4) }).await;
    within(cluster.db(1).add_learner(4, cluster.address(4))).await.unwrap();
    cluster.close(2).await;
    cluster.check_equal().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn streams_for_another_member_are_rejected() {
    let deadline = Duration::from_secs(3);
    let mut cluster = Cluster::start(1, Options { deadline, ..Options::default() }).await;
    let right = crate::cluster::identity(2);
    for wrong in [
        MemberIdentity { cluster: "another".to_owned(), ..right.clone() },
        MemberIdentity { incarnation: 0, ..right.clone() },
        MemberIdentity { node: 3, ..right.clone() },
    ] {
        cluster.open_as(2, wrong.clone()).await;
        let joined = cluster.db(1).add_learner(2, cluster.address(2)).await;
        assert!(matches!(joined, Err(Error::Unavailable { .. })), "{wrong:?}: {joined:?}");
        assert!(!cluster.db(2).is_initialized(), "{wrong:?}");
        cluster.close(2).await;
    }
    cluster.open(2).await;
    let mut watch = cluster.db(1).watch();
    within(watch.wait_for(|status| status.peers[&2].connected)).await.unwrap();
    within(cluster.db(1).add_learner(2, cluster.address(2))).await.unwrap();
    assert!(cluster.db(2).is_initialized());
}

#[tokio::test(flavor = "multi_thread")]
async fn rows_of_answered_transactions_are_pruned() {
    let cluster = Cluster::start(3, Options::default()).await;
    for id in [1, 2] {
        for _ in 0..200 {
            cluster.db(id).write(|tx| add(tx, "a", 1)).await.unwrap();
        }
    }
    let sql = "SELECT count(*) FROM _tx";
    let rows = cluster.db(1).read(|tx| number(tx, sql)).await.unwrap();
    assert!(rows < 200, "{rows} rows");
}

#[tokio::test(flavor = "multi_thread")]
async fn the_log_is_bounded_by_bytes() {
    let options = Options { log_bytes_max: 128 << 10, ..Options::default() };
    let cluster = Cluster::start(1, options).await;
    let db = cluster.db(1);
    let filler = "x".repeat(16 << 10);
    // While a snapshot is made, the log could be filled several times.
    db.migrate(&[crate::cluster::SCHEMA, LARGE]).await.unwrap();
    let write = async |writer: u32| {
        for turn in 0..50 {
            let name = format!("{writer} {turn} {filler}");
            db.write(|tx| add(tx, &name, 1)).await.unwrap();
            assert!(db.metrics().log_bytes < 1 << 20, "{} bytes", db.metrics().log_bytes);
        }
    };
    within(futures::future::join_all((0..8).map(write))).await;
    for (file, most) in [("raft.db", 2 << 20), ("raft.db-wal", 6 << 20)] {
        let size = std::fs::metadata(cluster.dir(1).join(file)).unwrap().len();
        assert!(size < most, "{file}: {size} bytes");
    }
}

/// A log that is too large blocks all writes until the next snapshot.
#[tokio::test(flavor = "multi_thread")]
async fn a_snapshot_that_is_requested_during_an_older_one_is_not_lost() {
    let cluster = Cluster::start(1, Options::default()).await;
    let db = cluster.db(1);
    db.migrate(&[crate::cluster::SCHEMA, LARGE]).await.unwrap();
    // The request is sent in the first poll.
    assert!(futures::FutureExt::now_or_never(db.snapshot()).is_none());
    db.write(|tx| add(tx, "later", 1)).await.unwrap();
    db.write(|tx| add(tx, "later", 1)).await.unwrap();
    db.snapshot().await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn statements_as_text_return_tables() {
    let cluster = Cluster::start(1, Options::default()).await;
    let db = cluster.db(1);
    let sql =
        "INSERT INTO people VALUES (1, 'a'), (2, 'b'); SELECT id, name FROM people ORDER BY id;
        SELECT * FROM pets; -- the end";
    let tables = db.execute(sql).await.unwrap();
    assert_eq!(tables.len(), 3);
    assert_eq!((tables[0].rows_affected, tables[0].columns.len()), (2, 0));
    assert_eq!(tables[1].columns, ["id", "name"]);
    assert_eq!(tables[1].rows[1], [Value::Integer(2), Value::Text("b".to_owned())]);
    assert_eq!((tables[2].columns.len(), tables[2].rows.len()), (3, 0));
    assert!(matches!(db.execute("DROP TABLE people").await, Err(Error::Sql(_))));
    assert!(matches!(db.execute("SELECT 1; nonsense").await, Err(Error::Sql(_))));
}

#[tokio::test(flavor = "multi_thread")]
async fn health_problems_reach_all_members_and_end_with_the_member() {
    let mut cluster = Cluster::start(3, Options::default()).await;
    let reported = async |cluster: &Cluster, by: u64, text: Option<&str>| {
        for id in cluster.members.keys().filter(|id| **id != by) {
            let mut watch = cluster.db(*id).watch();
            let is_shown = |status: &replicated_sqlite::Status| {
                status.peers.get(&by).is_some_and(|peer| peer.problem.as_deref() == text)
            };
            within(watch.wait_for(is_shown)).await.unwrap();
        }
    };
    cluster.db(2).set_problem(Some("no space left".to_owned()));
    assert_eq!(cluster.db(2).status().problem.as_deref(), Some("no space left"));
    reported(&cluster, 2, Some("no space left")).await;
    // A member that starts later learns of it, too.
    cluster.close(3).await;
    cluster.open(3).await;
    reported(&cluster, 2, Some("no space left")).await;
    cluster.db(2).set_problem(None);
    reported(&cluster, 2, None).await;
    cluster.db(2).set_problem(Some("hot".to_owned()));
    reported(&cluster, 2, Some("hot")).await;
    cluster.close(2).await;
    reported(&cluster, 2, None).await;
}
