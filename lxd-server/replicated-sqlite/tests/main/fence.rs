//! Attempts of a transaction that get no response, and the result that its caller receives after that.

use crate::cluster::{Cluster, add, get, number, run, within};
use replicated_sqlite::{Error, NodeId, Options, Tx};
use tokio::sync::watch;

const ANN: &str = "INSERT INTO people VALUES (1, 'ann')";

/// The first attempt gets no response, so a copy of it may arrive at any time. The next attempt fails. Its error may be
/// returned only once no copy can take effect any more.
#[tokio::test(flavor = "multi_thread")]
async fn an_error_after_an_unanswered_attempt_is_final() {
    let cluster = Cluster::start(3, Options::default()).await;
    let leader = cluster.leader().await;
    let writer = (1..=3).find(|id| *id != leader).unwrap();
    let third = (1..=3).find(|id| *id != leader && *id != writer).unwrap();
    let (runs, mut counted) = watch::channel(0_i64);
    cluster.wire.cut(leader, writer);
    let db = cluster.db(writer);
    let write = tokio::spawn(async move {
        let write = db.write(|tx| {
            runs.send_modify(|runs| *runs += 1);
            run(tx, ANN)
        });
        (write.await, *runs.borrow())
    });
    within(counted.wait_for(|runs| *runs > 0)).await.unwrap();
    within(cluster.db(third).write(|tx| run(tx, ANN))).await.unwrap();
    // Once it runs again, the first attempt has been given up.
    within(counted.wait_for(|runs| *runs > 1)).await.unwrap();
    cluster.wire.restore_links();
    let (result, runs) = within(write).await.unwrap();
    assert!(matches!(&result, Err(Error::Sql(error)) if unique(error)), "{result:?}");
    // An empty transaction has taken its place, so a late copy is rejected.
    let attempt = cluster.db(leader).read(|tx| last_attempt(tx, writer)).await.unwrap();
    assert_eq!(attempt, runs);
    let people = "SELECT count(*) FROM people";
    let count = cluster.db(writer).read(|tx| number(tx, people)).await.unwrap();
    assert_eq!(count, 1);
    cluster.check_equal().await;
}

/// Here the attempt without a response was committed, so its result counts, whatever the state is now.
#[tokio::test(flavor = "multi_thread")]
async fn a_committed_attempt_without_an_answer_is_the_result() {
    let cluster = Cluster::start(3, Options::default()).await;
    let leader = cluster.leader().await;
    let writer = (1..=3).find(|id| *id != leader).unwrap();
    let third = (1..=3).find(|id| *id != leader && *id != writer).unwrap();
    cluster.wire.cut_one_way(leader, writer);
    let db = cluster.db(writer);
    let write = tokio::spawn(async move {
        // Only the first attempt succeeds.
        db.write(|tx| {
            if get(tx, "a")?.is_some() {
                return Err(Error::Refused("it is there".to_owned()));
            }
            add(tx, "a", 1)
        })
        .await
    });
    let other = cluster.db(third);
    let mut applied = other.status().applied;
    while within(other.read_local(|tx| get(tx, "a"))).await.unwrap().is_none() {
        applied = within(other.applied_after(applied)).await;
    }
    within(other.write(|tx| add(tx, "a", 1))).await.unwrap();
    cluster.wire.restore_links();
    assert_eq!(within(write).await.unwrap().unwrap(), 1);
    let now = cluster.db(writer).read(|tx| get(tx, "a")).await.unwrap();
    assert_eq!(now, Some(2));
    cluster.check_equal().await;
}

/// Returns the committed attempt of a member's last transaction.
fn last_attempt(tx: &mut Tx<'_>, node: NodeId) -> Result<i64, Error> {
    let last = "SELECT attempt FROM _tx WHERE node = ? ORDER BY boot DESC, sequence DESC LIMIT 1";
    Ok(tx.fetch_one(sqlx::query_scalar(last).bind(node.cast_signed()))?)
}

fn unique(error: &sqlx::Error) -> bool {
    error.as_database_error().is_some_and(sqlx::error::DatabaseError::is_unique_violation)
}
