//! Log of requests with an `Idempotency-Key`: their completed steps and responses.

use crate::db::Tx;
use crate::error::{Error, ErrorContext, Result};
use base::id::MemberId;
use sqlx::Row;
use uuid::Uuid;

/// Minimum time for which a request is kept, in minutes.
const MINUTES: i64 = 10;
/// Expired requests deleted by one transaction.
const DELETED_MAX: i64 = 1000;

/// A request with an `Idempotency-Key`.
#[derive(Clone, Debug)]
pub struct Request {
    /// The SHA-256 of caller and key, in hex.
    pub id: String,
    /// The caller to whom the key belongs.
    pub caller: String,
    /// The SHA-256 of key, method, path, query and body, in hex.
    pub digest: String,
}

/// The daemon process that is processing a request.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Runner {
    /// The node id of the member.
    pub node: MemberId,
    /// A random id of the process.
    pub run: Uuid,
}

/// A stored request and its progress.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Stored {
    /// See [`Request::digest`].
    pub digest: String,
    /// The member that first received the request.
    pub begun_at: MemberId,
    /// The process that is processing the request, or was the last one to do so.
    pub runner: Runner,
    /// The outcome; see [`END`].
    pub end: Option<String>,
    /// The response; see [`RESPONSE`].
    pub response: Option<String>,
}

/// The step that records the outcome of a request with several writes.
pub const END: &str = "end";
/// The step that records the response.
pub const RESPONSE: &str = "answer";

/// Returns the request with this id.
pub fn get(tx: &mut Tx<'_>, id: &str) -> Result<Option<Stored>> {
    let query = "SELECT digest, node_id, runner_id, runner,
            (SELECT value FROM requests_steps WHERE request_id = id AND step = 'end'),
            (SELECT value FROM requests_steps WHERE request_id = id AND step = 'answer')
        FROM requests WHERE id = ?";
    let row = tx.fetch_optional(sqlx::query(query).bind(id)).context("read a request")?;
    let Some(row) = row else { return Ok(None) };
    let run = row.get::<String, _>(3).parse().context("read the runner of a request")?;
    Ok(Some(Stored {
        digest: row.get(0),
        begun_at: row.get(1),
        runner: Runner { node: row.get(2), run },
        end: row.get(4),
        response: row.get(5),
    }))
}

/// Returns the number of stored requests of a caller.
pub fn count(tx: &mut Tx<'_>, caller: &str) -> Result<i64> {
    let count = sqlx::query_scalar("SELECT count(*) FROM requests WHERE caller = ?").bind(caller);
    tx.fetch_one(count).context("count requests")
}

/// Stores a new request, which `runner` is processing.
pub fn insert(tx: &mut Tx<'_>, request: &Request, runner: &Runner) -> Result<()> {
    let insert = "INSERT INTO requests (id, caller, digest, minute, node_id, runner_id, runner)
        VALUES (?1, ?2, ?3, (SELECT value FROM counters WHERE name = 'minute'), ?4, ?4, ?5)";
    let insert = sqlx::query(insert)
        .bind(&request.id)
        .bind(&request.caller)
        .bind(&request.digest)
        .bind(runner.node)
        .bind(runner.run.to_string());
    tx.execute(insert).context("store a request")?;
    Ok(())
}

/// Records that another process is now processing a request.
pub fn take_over(tx: &mut Tx<'_>, id: &str, runner: &Runner) -> Result<()> {
    let update = sqlx::query("UPDATE requests SET runner_id = ?, runner = ? WHERE id = ?")
        .bind(runner.node)
        .bind(runner.run.to_string())
        .bind(id);
    tx.execute(update).context("take over a request")?;
    Ok(())
}

/// Returns the recorded value of a step, or `None` if the step is not complete.
pub fn step(tx: &mut Tx<'_>, id: &str, step: &str) -> Result<Option<String>> {
    let value = "SELECT value FROM requests_steps WHERE request_id = ? AND step = ?";
    tx.fetch_optional(sqlx::query_scalar(value).bind(id).bind(step))
        .context("read a request's step")
}

/// Records the completion of a step.
///
/// # Errors
/// Conflict if the request took so long that its record has expired.
pub fn record(tx: &mut Tx<'_>, id: &str, step: &str, value: &str) -> Result<()> {
    let insert = "INSERT INTO requests_steps (request_id, step, value)
        SELECT id, ?2, ?3 FROM requests WHERE id = ?1";
    let insert = tx.execute(sqlx::query(insert).bind(id).bind(step).bind(value));
    if insert.context("record a request's step")?.rows_affected() == 0 {
        return Err(Error::conflict("The request took longer than its Idempotency-Key is valid"));
    }
    Ok(())
}

/// Returns whether any request is stored.
pub fn any(tx: &mut Tx<'_>) -> Result<bool> {
    let any = sqlx::query_scalar("SELECT EXISTS (SELECT 1 FROM requests)");
    tx.fetch_one(any).context("find requests")
}

/// Advances the clock of the log by one minute.
pub fn count_minute(tx: &mut Tx<'_>) -> Result<()> {
    let update = "UPDATE counters SET value = value + 1 WHERE name = 'minute'";
    tx.execute(sqlx::query(update)).context("count a minute")?;
    Ok(())
}

/// Deletes up to `DELETED_MAX` expired requests. Returns whether there may be more.
pub fn delete_expired(tx: &mut Tx<'_>) -> Result<bool> {
    let delete = "DELETE FROM requests WHERE id IN (
        SELECT id FROM requests
        WHERE minute < (SELECT value FROM counters WHERE name = 'minute') - ? LIMIT ?)";
    let delete = tx.execute(sqlx::query(delete).bind(MINUTES).bind(DELETED_MAX));
    let deleted = delete.context("delete expired requests")?.rows_affected();
    Ok(deleted == DELETED_MAX.unsigned_abs())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::db::testing;

    fn request(number: i64) -> Request {
        Request { id: number.to_string(), caller: "unix root".to_owned(), digest: "d".to_owned() }
    }

    #[tokio::test(flavor = "multi_thread")]
    async fn requests_and_their_steps_expire_after_ten_minutes() {
        let db = testing::database().await;
        let runner = &Runner { node: MemberId::new(1), run: Uuid::new_v4() };
        let first = &request(1);
        let late = &request(2);
        let minute = async || {
            let passed = db.write_idempotent(|tx| {
                count_minute(tx)?;
                delete_expired(tx)
            });
            passed.await.unwrap()
        };
        db.write_idempotent(|tx| insert(tx, first, runner)).await.unwrap();
        db.write_idempotent(|tx| record(tx, "1", RESPONSE, "yes")).await.unwrap();
        assert!(!minute().await);
        db.write_idempotent(|tx| insert(tx, late, runner)).await.unwrap();
        for _ in 0..9 {
            minute().await;
        }
        let get = async |id: &'static str| db.read(|tx| get(tx, id)).await.unwrap();
        let stored = get("1").await.unwrap();
        assert_eq!((stored.begun_at.get(), stored.response.as_deref()), (1, Some("yes")));
        assert_eq!((&stored.runner, &stored.end), (runner, &None));
        minute().await;
        assert_eq!(get("1").await, None);
        assert!(get("2").await.is_some());
        assert_eq!(db.read(|tx| step(tx, "1", RESPONSE)).await.unwrap(), None);
        let lost = db.write_idempotent(|tx| record(tx, "1", END, "")).await.unwrap_err();
        assert!(lost.message.contains("longer than"), "{}", lost.message);
        assert!(db.read(any).await.unwrap());
        assert_eq!(db.read(|tx| count(tx, "unix root")).await.unwrap(), 1);
    }

    #[tokio::test(flavor = "multi_thread")]
    async fn many_expired_requests_are_deleted_in_batches() {
        let db = testing::database().await;
        let runner = &Runner { node: MemberId::new(1), run: Uuid::new_v4() };
        let fill = db.write_idempotent(|tx| {
            for number in 0..=DELETED_MAX {
                insert(tx, &request(number), runner)?;
            }
            for _ in 0..=MINUTES {
                count_minute(tx)?;
            }
            Ok(())
        });
        fill.await.unwrap();
        for more in [true, false] {
            assert_eq!(db.write_idempotent(delete_expired).await.unwrap(), more);
        }
        assert!(!db.read(any).await.unwrap());
    }
}
