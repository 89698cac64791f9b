//! Tests of killed processes, and of lost or outdated files.

use crate::cluster::{Cluster, add, get, number, run, within};
use crate::wire::Wire;
use parking_lot::Mutex;
use replicated_sqlite::{Connection, Db, Error, OpenOptions, Options, Tx};
use std::io::{BufRead, BufReader, Write};
use std::path::PathBuf;
use std::process::{Command, Stdio};
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

/// The directory of the child process of [`every_acknowledged_write_survives_kill_9`], which runs the same test.
const DIR: &str = "REPLICATED_SQLITE_CRASH_DIR";
/// Number of kills, and of acknowledged writes before each.
const KILLS: usize = 4;
const WRITES: usize = 40;

#[tokio::test(flavor = "multi_thread")]
#[allow(clippy::disallowed_methods)] // a process to kill, and a word to it
async fn every_acknowledged_write_survives_kill_9() {
    if let Some(dir) = std::env::var_os(DIR) {
        return write_until_killed(dir.into()).await;
    }
    let dir = tempfile::tempdir().unwrap();
    let mut acknowledged = Vec::new();
    for _ in 0..KILLS {
        let mut child = Command::new(std::env::current_exe().unwrap())
            .args(["--exact", "--nocapture", "crash::every_acknowledged_write_survives_kill_9"])
            .env(DIR, dir.path())
            .stdout(Stdio::piped())
            .spawn()
            .unwrap();
        let lines = BufReader::new(child.stdout.take().unwrap()).lines();
        let names = lines
            .map(Result::unwrap)
            .filter_map(|line| Some(line.strip_prefix("done ")?.to_owned()));
        acknowledged.extend(names.take(WRITES));
        child.kill().unwrap();
        child.wait().unwrap();
    }
    assert_eq!(acknowledged.len(), KILLS * WRITES);
    let db = open(dir.path().into()).await;
    for name in &acknowledged {
        assert_eq!(db.read(|tx| get(tx, name)).await.unwrap(), Some(1), "{name} is lost");
    }
    db.close().await;
}

async fn open(dir: PathBuf) -> Db {
    let options = Options { snapshot_every: 30, entries_kept: 5, ..Options::default() };
    Db::open(&dir, crate::cluster::identity(1), Wire::new().plug(1), &options).await.unwrap()
}

/// Writes until it is killed, with several writes at a time, and prints the acknowledged ones.
async fn write_until_killed(dir: PathBuf) {
    let db = open(dir).await;
    if !db.is_initialized() {
        db.bootstrap("nowhere").await.unwrap();
    }
    db.migrate(&[crate::cluster::SCHEMA]).await.unwrap();
    let next = AtomicU64::new(0);
    let first = db.read(|tx| number(tx, "SELECT count(*) FROM counters")).await.unwrap();
    let client = async || loop {
        let name = format!("{first}.{}", next.fetch_add(1, Ordering::Relaxed));
        db.write(|tx| add(tx, &name, 1)).await.unwrap();
        let mut output = std::io::stdout();
        // On a separate line, because the test harness prints, too.
        if writeln!(output, "\ndone {name}").is_err() {
            return;
        }
    };
    futures::future::join_all((0..4).map(|_| client())).await;
}

async fn reopen(cluster: &Cluster) -> Result<Db, Error> {
    let dir = cluster.dir(1);
    let identity = crate::cluster::identity(1);
    Db::open(&dir, identity, cluster.wire.plug(1), &cluster.options).await
}

#[tokio::test(flavor = "multi_thread")]
async fn a_missing_or_old_log_is_detected() {
    let mut cluster = Cluster::start(1, Options::default()).await;
    cluster.close(1).await;
    let log = cluster.dir(1).join("raft.db");
    let old = cluster.dir(1).join("old");
    std::fs::copy(&log, &old).unwrap();
    cluster.open(1).await;
    within(cluster.db(1).write(|tx| add(tx, "a", 1))).await.unwrap();
    within(cluster.db(1).write(|tx| add(tx, "a", 1))).await.unwrap();
    cluster.close(1).await;
    std::fs::rename(&log, cluster.dir(1).join("kept")).unwrap();
    assert!(
        matches!(reopen(&cluster).await, Err(Error::Lost(reason)) if reason.contains("missing"))
    );
    std::fs::rename(&old, &log).unwrap();
    assert!(matches!(reopen(&cluster).await, Err(Error::Lost(reason)) if reason.contains("old")));
    std::fs::rename(cluster.dir(1).join("kept"), &log).unwrap();
    let db = reopen(&cluster).await.unwrap();
    assert_eq!(within(db.write(|tx| add(tx, "a", 1))).await.unwrap(), 3);
    db.close().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_state_older_than_its_snapshot_is_rebuilt() {
    let mut cluster = Cluster::start(1, Options::default()).await;
    cluster.close(1).await;
    let state = cluster.dir(1).join("state-0.db-wal");
    let old = cluster.dir(1).join("old");
    std::fs::copy(&state, &old).unwrap();
    cluster.open(1).await;
    let db = cluster.db(1);
    within(db.write(|tx| add(tx, "a", 1))).await.unwrap();
    within(db.snapshot()).await.unwrap();
    within(db.write(|tx| add(tx, "a", 1))).await.unwrap();
    cluster.close(1).await;
    // As a power cut may leave it.
    std::fs::rename(&old, &state).unwrap();
    cluster.open(1).await;
    assert_eq!(within(cluster.db(1).read(|tx| get(tx, "a"))).await.unwrap(), Some(2));
}

#[tokio::test(flavor = "multi_thread")]
async fn the_only_voter_opens_with_all_writes_after_a_power_cut() {
    let mut cluster = Cluster::start(1, Options::default()).await;
    within(cluster.db(1).write(|tx| add(tx, "a", 1))).await.unwrap();
    cut_power(&mut cluster).await;

    let db = reopen(&cluster).await.unwrap();
    assert_eq!(db.read_local(|tx| get(tx, "a")).await.unwrap(), Some(1));
    db.close().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_stopped_member_does_not_wait_for_its_log() {
    let mut cluster = Cluster::start(3, Options::default()).await;
    cut_power(&mut cluster).await;

    let db = reopen(&cluster).await.unwrap();
    assert!(db.last_applied() < db.metrics().log_index);
    db.close().await;
    within(db.wait_for_log(Duration::from_hours(1))).await;
}

/// Closes all members, and empties the files that they do not sync after a write.
async fn cut_power(cluster: &mut Cluster) {
    for id in Vec::from_iter(cluster.members.keys().copied()) {
        cluster.close(id).await;

        for name in ["state-0.db-wal", "raft.mark"] {
            std::fs::write(cluster.dir(id).join(name), "").unwrap();
        }
    }
}

/// Starts a group and damages a follower by a statement. (A closed member would notice the damage when it is opened.)
async fn damaged(damage: &'static str, options: Options) -> (Cluster, u64) {
    let cluster = Cluster::start(3, options).await;
    let leader = cluster.leader().await;
    let other = (1..=3).find(|id| *id != leader).unwrap();
    within(cluster.db(leader).write(|tx| add(tx, "a", 1))).await.unwrap();
    within(cluster.db(other).read(|tx| get(tx, "a"))).await.unwrap();
    let file = OpenOptions::new(cluster.dir(other).join("state-0.db"));
    let mut connection = Connection::open(&file).unwrap();
    connection.transaction(|tx| run(tx, damage)).unwrap();
    connection.close().unwrap();
    // On a busy machine it may have become the leader, whose data counts.
    if cluster.leader().await == other {
        within(cluster.db(other).transfer_leader(leader)).await.unwrap();
    }
    (cluster, other)
}

#[tokio::test(flavor = "multi_thread")]
async fn a_diverged_replica_is_rebuilt() {
    for (damage, check_every) in [
        // Detected by the next change of that row.
        ("UPDATE counters SET value = 7", 1000),
        // Detected only by a comparison of all tables.
        ("INSERT INTO people VALUES (9, 'ghost')", 10),
    ] {
        let (cluster, other) = damaged(damage, Options { check_every, ..Options::default() }).await;
        let leader = cluster.db(cluster.leader().await);
        for _ in 0..20 {
            within(leader.write(|tx| add(tx, "a", 1))).await.unwrap();
        }
        within(cluster.db(other).read(|tx| get(tx, "a"))).await.unwrap();
        assert!(!cluster.dir(other).join("state-0.db").exists(), "{damage}: still there");
        within(cluster.check_equal()).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_replica_that_cannot_be_rebuilt_stops_and_reports_why() {
    let (cluster, other) = damaged("UPDATE counters SET value = 7", Options::default()).await;
    let db = cluster.db(other);
    // Now the snapshot is damaged, too.
    within(db.snapshot()).await.unwrap();
    let leader = cluster.db(cluster.leader().await);
    within(leader.write(|tx| add(tx, "a", 1))).await.unwrap();
    let mut watch = db.watch();
    let stopped = within(watch.wait_for(|status| status.stopped.is_some())).await.unwrap().clone();
    assert!(stopped.stopped.unwrap().contains("differs"));
    let write = db.write(|tx| add(tx, "a", 1)).await;
    assert!(matches!(write, Err(Error::Stopped)), "{write:?}");
    // The others no longer count on it.
    within(leader.watch().wait_for(|status| !status.peers[&other].connected)).await.unwrap();
    // The stopped member can still report its problem.
    db.set_problem(Some("the tables differ".to_owned()));
    let is_reported = |status: &replicated_sqlite::Status| status.peers[&other].problem.is_some();
    within(leader.watch().wait_for(is_reported)).await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn a_statement_with_different_results_on_two_members_is_reported() {
    let damage = "INSERT INTO people VALUES (9, 'ghost')";
    let (cluster, other) = damaged(damage, Options::default()).await;
    let db = cluster.db(other);
    within(db.read(|tx| get(tx, "a"))).await.unwrap();
    let write = within(db.write(|tx| number(tx, "SELECT count(*) FROM people"))).await;
    match write {
        Err(Error::Refused(reason)) => assert!(reason.contains("SELECT count(*)"), "{reason}"),
        other => panic!("{other:?}"),
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_write_whose_member_stops_may_still_take_effect() {
    let cluster = Cluster::start(1, Options::default()).await;
    let db = cluster.db(1);
    let (begun, running) = tokio::sync::oneshot::channel();
    let writer = db.clone();
    let begun = Mutex::new(Some(begun));
    let write = tokio::spawn(async move {
        let stop_during_write = |tx: &mut Tx<'_>| {
            let value = add(tx, "a", 1)?;
            begun.lock().take().map(|begun| begun.send(()));
            while writer.status().stopped.is_none() {
                std::thread::yield_now();
            }
            Ok::<_, Error>(value)
        };
        writer.write(stop_during_write).await
    });
    within(running).await.unwrap();
    within(db.close()).await;
    let written = within(write).await.unwrap();
    assert!(
        matches!(written, Err(Error::Unavailable { may_take_effect: true, .. })),
        "{written:?}"
    );
    // A later write has no effect.
    let late = db.write(|tx| add(tx, "a", 1)).await;
    assert!(matches!(late, Err(Error::Stopped)), "{late:?}");
}
