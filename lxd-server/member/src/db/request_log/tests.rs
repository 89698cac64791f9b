//! Tests of consecutive and concurrent runs of one request.

use super::*;
use crate::db::tables::config;
use crate::db::tables::requests::{Request, Runner};
use crate::db::testing::{self, Testing};
use base::id::MemberId;
use shared_api::config::Map;
use uuid::Uuid;

/// Returns a database with one request.
async fn stored() -> Testing {
    let db = testing::database().await;
    let request = &Request { id: "id".into(), caller: "unix root".into(), digest: "d".into() };
    let runner = &Runner { node: MemberId::new(1), run: Uuid::new_v4() };
    db.write_idempotent(|tx| requests::insert(tx, request, runner)).await.unwrap();
    db
}

/// Returns another run of that request.
async fn scope(db: &Testing) -> Arc<RequestScope> {
    let stored = db.read(|tx| requests::get(tx, "id")).await.unwrap().unwrap();
    RequestScope::new("id", stored.begun_at, stored.end.as_deref()).unwrap()
}

/// Counts how often this write took effect and returns the count.
fn count(tx: &mut Tx<'_>) -> Result<String> {
    let key = "user.count".to_owned();
    let count = config::get(tx, &key)?.map_or(0, |text| text.len()) + 1;
    config::set(tx, &Map::from([(key, "x".repeat(count))]))?;
    Ok(count.to_string())
}

async fn counted(db: &Testing) -> usize {
    let text = db.read(|tx| config::get(tx, "user.count")).await.unwrap();
    text.map_or(0, |text| text.len())
}

#[tokio::test(flavor = "multi_thread")]
async fn each_write_of_a_request_takes_effect_once() {
    let db = &stored().await;
    for _ in 0..3 {
        let run = scope(db).await.run(async {
            let first = db.write("count", count).await.unwrap();
            let second = db.write("count", count).await.unwrap();
            (first, second)
        });
        assert_eq!(run.await, ("1".to_owned(), "2".to_owned()));
    }
    assert_eq!(counted(db).await, 2);
    // Writes outside a request and idempotent writes are not recorded.
    db.write("count", count).await.unwrap();
    let again = async { db.write_idempotent(count).await.unwrap() };
    assert_eq!(scope(db).await.run(again).await, "4");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_repeat_in_another_release_finds_writes_by_name() {
    let db = &stored().await;
    let before = scope(db).await.run(async {
        let first = db.write("first", count).await.unwrap();
        let second = db.write("second", count).await.unwrap();
        (first, second)
    });
    assert_eq!(before.await, ("1".to_owned(), "2".to_owned()));
    // The other release has an additional write, and the second one comes first.
    let after = scope(db).await.run(async {
        let added = db.write("added", count).await.unwrap();
        let second = db.write("second", count).await.unwrap();
        let first = db.write("first", count).await.unwrap();
        (added, first, second)
    });
    assert_eq!(after.await, ("3".to_owned(), "1".to_owned(), "2".to_owned()));
    assert_eq!(counted(db).await, 3);
}

#[tokio::test(flavor = "multi_thread")]
async fn two_runs_at_once_share_each_write() {
    let db = &stored().await;
    let run = async || {
        let run = scope(db).await;
        run.run(async { db.write("count", count).await.unwrap() }).await
    };
    let (one, other) = tokio::join!(run(), run());
    assert_eq!((one.as_str(), other.as_str()), ("1", "1"));
    assert_eq!(counted(db).await, 1);
}

#[tokio::test(flavor = "multi_thread")]
async fn rejected_writes_run_again() {
    let db = &stored().await;
    let rejected = scope(db).await.run(async {
        let reject = db.write("count", |tx| {
            count(tx)?;
            Err::<String, _>(Error::conflict("no"))
        });
        reject.await
    });
    assert_eq!(rejected.await.unwrap_err().message, "no");
    let run = async { db.write("count", count).await.unwrap() };
    assert_eq!(scope(db).await.run(run).await, "1");
}

#[tokio::test(flavor = "multi_thread")]
async fn all_runs_return_the_outcome_of_the_final_write() {
    let db = &stored().await;
    let late = scope(db).await;
    let end = async |result: Result<()>| {
        let end = db.finish_request(result, |tx| count(tx).map(drop));
        end.await.map_err(|error| (error.kind, error.message))
    };
    let rejected = Err((Kind::NotFound, "gone".to_owned()));
    let first = scope(db).await;
    assert!(first.ended().is_none());
    let run = first.run(end(Err(Error::not_found("gone")))).await;
    assert_eq!(run, rejected);
    // Runs that started earlier or later have the same outcome.
    assert_eq!(late.run(end(Ok(()))).await, rejected);
    let after = scope(db).await.run(async { db.finished_result() }).await.unwrap();
    assert_eq!(after.unwrap_err().message, "gone");
    assert_eq!(counted(db).await, 1);
    assert!(db.finished_result().is_none());
}

#[tokio::test(flavor = "multi_thread")]
async fn the_first_response_is_returned() {
    let db = &stored().await;
    let late = scope(db).await;
    let first = scope(db).await;
    let end = db.finish_request(Ok(()), |tx| count(tx).map(drop));
    first.clone().run(end).await.unwrap();
    let record = async |scope: &RequestScope, text: &str| {
        db.write_idempotent(|tx| scope.record_response(tx, text)).await.unwrap()
    };
    // This run did not see the final write, so its response is not recorded.
    assert_eq!(record(&late, "404").await, None);
    assert_eq!(record(&first, "200").await.as_deref(), Some("200"));
    assert_eq!(record(&late, "404").await.as_deref(), Some("200"));
}
