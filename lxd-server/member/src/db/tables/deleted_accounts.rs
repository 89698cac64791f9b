//! The accounts of recently deleted OIDC identities (`deleted_accounts`). Times are whole seconds, as in tokens.

use super::identities::Account;
use crate::db::Tx;
use crate::error::{ErrorContext, Result};
use jiff::Timestamp;

/// Time for which a deletion is kept, which is longer than the tokens of providers last.
const KEPT_SECONDS: i64 = 90 * 24 * 3600;

/// Records the deletion of an account's identity.
pub fn insert(tx: &mut Tx<'_>, account: &Account, now: Timestamp) -> Result<()> {
    let insert = "INSERT INTO deleted_accounts (issuer, subject, deleted_at) VALUES (?1, ?2, ?3)
        ON CONFLICT (issuer, subject) DO UPDATE SET deleted_at = ?3";
    let insert = sqlx::query(insert).bind(&account.issuer).bind(&account.subject);
    tx.execute(insert.bind(now.as_second())).context("record the deleted account").map(drop)
}

/// Returns whether the identity of an account was deleted after a time.
pub fn is_deleted_after(tx: &mut Tx<'_>, account: &Account, time: Timestamp) -> Result<bool> {
    let query =
        "SELECT 1 FROM deleted_accounts WHERE issuer = ? AND subject = ? AND deleted_at > ?";
    let query = sqlx::query(query).bind(&account.issuer).bind(&account.subject);
    let found = tx.fetch_optional(query.bind(time.as_second()));
    Ok(found.context("read the deleted accounts")?.is_some())
}

/// Forgets old deletions.
pub fn delete_old(tx: &mut Tx<'_>, now: Timestamp) -> Result<()> {
    let delete = sqlx::query("DELETE FROM deleted_accounts WHERE deleted_at < ?");
    tx.execute(delete.bind(now.as_second() - KEPT_SECONDS))
        .context("forget deleted accounts")
        .map(drop)
}
