//! The certificate of the cluster, if it has been replaced since the cluster was created.

use crate::db::Tx;
use crate::error::{ErrorContext, Result};

/// Returns certificate and key as PEM, or `None` if the original certificate is still in use.
pub fn get(tx: &mut Tx<'_>) -> Result<Option<(String, String)>> {
    tx.fetch_optional(sqlx::query_as("SELECT certificate, key FROM cluster_certificate"))
        .context("read the cluster's certificate")
}

/// Replaces the certificate.
pub fn set(tx: &mut Tx<'_>, certificate: &str, key: &str) -> Result<()> {
    let replace = "REPLACE INTO cluster_certificate (one, certificate, key) VALUES (1, ?, ?)";
    tx.execute(sqlx::query(replace).bind(certificate).bind(key))
        .context("replace the cluster's certificate")?;
    Ok(())
}

/// Deletes the certificate, when the cluster is dissolved.
pub fn delete(tx: &mut Tx<'_>) -> Result<()> {
    tx.execute(sqlx::query("DELETE FROM cluster_certificate"))
        .context("delete the cluster's certificate")?;
    Ok(())
}
