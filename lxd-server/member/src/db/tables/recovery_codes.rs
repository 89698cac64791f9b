//! The unused recovery codes of identities with one-time codes (`recovery_codes`). Only their hashes are stored.

use crate::db::Tx;
use crate::error::{ErrorContext, Result};

/// Returns the number of an identity's codes.
pub fn count(tx: &mut Tx<'_>, identity: i64) -> Result<i64> {
    let count = sqlx::query_scalar("SELECT count(*) FROM recovery_codes WHERE identity_id = ?");
    tx.fetch_one(count.bind(identity)).context("count the recovery codes")
}

/// Replaces all codes of an identity.
pub fn replace(tx: &mut Tx<'_>, identity: i64, hashes: &[String]) -> Result<()> {
    let delete = sqlx::query("DELETE FROM recovery_codes WHERE identity_id = ?");
    tx.execute(delete.bind(identity)).context("delete the recovery codes")?;

    for hash in hashes {
        let insert = sqlx::query("INSERT INTO recovery_codes (identity_id, hash) VALUES (?, ?)");
        tx.execute(insert.bind(identity).bind(hash)).context("store a recovery code")?;
    }
    Ok(())
}

/// Deletes a code, and returns whether the identity had it.
pub fn take(tx: &mut Tx<'_>, identity: i64, hash: &str) -> Result<bool> {
    let before = count(tx, identity)?;
    let delete = sqlx::query("DELETE FROM recovery_codes WHERE identity_id = ? AND hash = ?");
    tx.execute(delete.bind(identity).bind(hash)).context("use a recovery code")?;
    Ok(count(tx, identity)? < before)
}

/// Deletes the codes of all identities.
pub(super) fn delete_all(tx: &mut Tx<'_>) -> Result<()> {
    tx.execute("DELETE FROM recovery_codes").context("delete the recovery codes").map(drop)
}
