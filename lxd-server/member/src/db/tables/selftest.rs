//! The report of the latest self-test that a member has run (`selftest_report`).

use super::json;
use crate::db::Tx;
use crate::error::{ErrorContext, Result};
use serde_json::Value;

/// Returns the report, if there is one.
pub fn report(tx: &mut Tx<'_>) -> Result<Option<Value>> {
    let row = tx.fetch_optional(sqlx::query("SELECT report FROM selftest_report"));
    row.context("read the report of the self-test")?.map(|row| json(&row, 0)).transpose()
}

/// Replaces the report.
pub fn store(tx: &mut Tx<'_>, report: &Value) -> Result<()> {
    let insert = "INSERT INTO selftest_report (id, report) VALUES (1, ?1) ON CONFLICT DO UPDATE SET report = ?1";
    let stored = tx.execute(sqlx::query(insert).bind(report.to_string()));
    stored.context("store the report of the self-test").map(drop)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::db::testing;
    use serde_json::json;

    #[tokio::test]
    async fn only_the_latest_report_is_kept() {
        let db = testing::database().await;
        assert_eq!(db.read(report).await.unwrap(), None);

        for result in ["failed", "passed"] {
            let new = json!({"result": result});
            db.write_idempotent(|tx| store(tx, &new)).await.unwrap();
            assert_eq!(db.read(report).await.unwrap(), Some(new));
        }
    }
}
