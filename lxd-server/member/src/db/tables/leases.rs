//! The suspension of failovers (`failover_suspension`). The rows of `leases` belong to `replicated_sqlite::leases`.

use crate::db::Tx;
use crate::error::{ErrorContext, Result};
use jiff::Timestamp;

/// Returns the end of the latest suspension, which may have passed.
pub fn suspension(tx: &mut Tx<'_>) -> Result<Option<Timestamp>> {
    let query = sqlx::query_scalar("SELECT until FROM failover_suspension");
    let until: Option<String> = tx.fetch_optional(query).context("read the suspension")?;
    Ok(until.and_then(|until| until.parse().ok()))
}

/// Replaces the suspension.
pub fn suspend(tx: &mut Tx<'_>, until: Timestamp) -> Result<()> {
    let insert = "INSERT INTO failover_suspension (id, until) VALUES (1, ?1) ON CONFLICT DO UPDATE SET until = ?1";
    tx.execute(sqlx::query(insert).bind(until.to_string()))
        .context("store the suspension")
        .map(drop)
}

/// Ends the suspension, if there is one.
pub fn resume(tx: &mut Tx<'_>) -> Result<()> {
    tx.execute("DELETE FROM failover_suspension").context("end the suspension").map(drop)
}
