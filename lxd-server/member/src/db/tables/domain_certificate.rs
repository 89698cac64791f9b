//! The certificate for `acme.domain`, the account at its authority, and the state of its order.

use super::json;
use crate::db::Tx;
use crate::error::{ErrorContext, Result};
use crate::tls::Chain;
use jiff::Timestamp;
use serde::{Deserialize, Serialize};
use sqlx::Row;

/// A domain certificate with its origin.
pub struct Stored {
    pub chain: Chain,
    /// The directory of the authority that has issued it, or `None` after an upload.
    pub ca_url: Option<String>,
}

/// The state of an order that has not succeeded yet.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Order {
    /// Whether an operator has asked for it.
    pub is_requested: bool,
    /// The number of attempts that have begun.
    pub attempts: u32,
    /// The id of the attempt in progress. Only that attempt may store a result.
    pub running: Option<i64>,
    /// The answer to its HTTP-01 challenge.
    pub answer: Option<String>,
    /// The earliest time of the next attempt.
    pub retry_at: Timestamp,
    /// The cause of the latest failure.
    pub error: Option<String>,
}

/// Returns the certificate.
pub fn get(tx: &mut Tx<'_>) -> Result<Option<Stored>> {
    let query = sqlx::query("SELECT certificate, key, ca_url FROM domain_certificate");
    let Some(row) = tx.fetch_optional(query).context("read the domain certificate")? else {
        return Ok(None);
    };

    Ok(Some(Stored { chain: Chain::from_pem(row.get(0), row.get(1))?, ca_url: row.get(2) }))
}

/// Replaces the certificate.
pub fn set(tx: &mut Tx<'_>, stored: &Stored) -> Result<()> {
    let key_pair = &stored.chain.key_pair;
    let replace =
        "REPLACE INTO domain_certificate (one, certificate, key, ca_url) VALUES (1, ?, ?, ?)";
    let replace = sqlx::query(replace)
        .bind(key_pair.certificate.as_str())
        .bind(key_pair.secret_key())
        .bind(stored.ca_url.as_deref());

    tx.execute(replace).map(drop).context("store the domain certificate")
}

/// Deletes the certificate.
pub fn delete(tx: &mut Tx<'_>) -> Result<()> {
    tx.execute("DELETE FROM domain_certificate").map(drop).context("delete the domain certificate")
}

/// Returns the key of the account. The first call stores `new` as that key.
pub fn account_key(tx: &mut Tx<'_>, new: &[u8]) -> Result<Vec<u8>> {
    let insert = sqlx::query("INSERT OR IGNORE INTO acme_account (one, key) VALUES (1, ?)");
    tx.execute(insert.bind(new)).context("store the ACME account")?;

    tx.fetch_one(sqlx::query_scalar("SELECT key FROM acme_account"))
        .context("read the ACME account")
}

/// Deletes the key of the account.
pub fn delete_account(tx: &mut Tx<'_>) -> Result<()> {
    tx.execute("DELETE FROM acme_account").map(drop).context("delete the ACME account")
}

/// Returns the state of the order, which is the default if none is pending.
pub fn order(tx: &mut Tx<'_>) -> Result<Order> {
    let row = tx.fetch_optional(sqlx::query("SELECT state FROM acme_order"));
    row.context("read the ACME order")?.map_or(Ok(Order::default()), |row| json(&row, 0))
}

/// Replaces the state of the order.
pub fn set_order(tx: &mut Tx<'_>, order: &Order) -> Result<()> {
    let state = serde_json::to_string(order).context("write the ACME order")?;
    let replace = sqlx::query("REPLACE INTO acme_order (one, state) VALUES (1, ?)").bind(state);
    tx.execute(replace).map(drop).context("store the ACME order")
}
