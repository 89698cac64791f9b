//! Tests of the metrics after a known amount of work.

use crate::cluster::{Cluster, add, get, within};
use replicated_sqlite::{Db, Distribution, Options};

fn count(times: &Distribution) -> u64 {
    times.counts.iter().sum()
}

#[tokio::test(flavor = "multi_thread")]
async fn metrics_count_work_on_the_member_that_does_it() {
    let mut cluster = Cluster::start(3, Options::default()).await;
    let leader = cluster.leader().await;
    let other = (1..=3).find(|id| *id != leader).unwrap();
    let first = cluster.db(leader);
    let second = cluster.db(other);
    let before = first.metrics();
    let others = second.metrics();
    for writes in 1..=5 {
        within(second.write(|tx| add(tx, "a", 1))).await.unwrap();
        // The followers are a majority, so the leader's log can lag behind and write two entries at once.
        let is_logged = async {
            while count(&first.metrics().log_writes) < count(&before.log_writes) + writes {
                tokio::task::yield_now().await;
            }
        };
        within(is_logged).await;
        within(second.read(|tx| get(tx, "a"))).await.unwrap();
    }
    let after = first.metrics();
    let others_after = second.metrics();
    assert_eq!(after.transactions, before.transactions);
    assert_eq!(others_after.transactions, others.transactions + 5);
    assert_eq!(others_after.reads, others.reads + 5);
    assert!(others_after.read_indexes > others.read_indexes);
    assert!(after.replays >= before.replays + 5, "{before:?} {after:?}");
    assert!(count(&after.commits) >= count(&before.commits) + 5, "{before:?} {after:?}");
    assert!(after.commits.total > before.commits.total);
    assert!(after.log_index >= before.log_index + 5 && after.log_bytes > before.log_bytes);
    assert_eq!(count(&others_after.commits), count(&others.commits), "{other} does not lead");
    cluster.close(leader).await;
    let next = cluster.leader().await;
    let seen = cluster.db(next);
    let changed = |db: &Db| db.metrics().leaders > others.leaders.max(1);
    within(seen.watch().wait_for(|_| changed(&seen))).await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn metrics_count_snapshots() {
    let options = Options { snapshot_every: 20, entries_kept: 5, ..Options::default() };
    let cluster = Cluster::start(1, options).await;
    let db = cluster.db(1);
    let made = async {
        while count(&db.metrics().snapshots) == 0 {
            db.write(|tx| add(tx, "a", 1)).await.unwrap();
        }
    };
    within(made).await;
    assert!(db.metrics().snapshot_bytes > 4096, "{:?}", db.metrics());
}

#[tokio::test(flavor = "multi_thread")]
async fn a_new_member_receives_a_snapshot_if_the_log_takes_longer() {
    let mut cluster = Cluster::start(1, Options::default()).await;
    let db = cluster.db(1);
    cluster.open(2).await;
    within(db.add_learner(2, cluster.address(2))).await.unwrap();
    assert_eq!(count(&db.metrics().snapshots), 0, "the log was short");
    let write = async {
        while db.metrics().log_bytes < 128 << 10 {
            db.write(|tx| add(tx, "a", 1)).await.unwrap();
        }
    };
    within(write).await;
    cluster.open(3).await;
    within(db.add_learner(3, cluster.address(3))).await.unwrap();
    cluster.check_equal().await;
    assert_eq!(count(&db.metrics().snapshots), 1);
    let newcomer = cluster.db(3).metrics().log_bytes;
    assert!(newcomer < 16 << 10, "{newcomer} bytes of the log were sent");
}
