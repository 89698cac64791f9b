//! The trust list: certificates of clients and members.

use super::tokens::Join;
use super::{auth_tokens, identities};
use crate::db::Tx;
use crate::error::{Error, ErrorContext, Result};
use crate::tls::KeyPair;
use replicated_sqlite::SqliteRow;
use sqlx::Row;

/// The kind of a certificate's owner, which determines its permissions.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Kind {
    /// A client.
    Client = 1,
    /// A member of the cluster.
    Server = 2,
    /// A client that may only read metrics.
    Metrics = 3,
}

/// A trusted certificate.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Certificate {
    /// The SHA-256 of the certificate, in hex.
    pub fingerprint: String,
    /// The kind of its owner.
    pub kind: Kind,
    /// An arbitrary name, or the name of the member.
    pub name: String,
    /// The certificate as PEM.
    pub certificate: String,
    /// Whether the client may only use the projects in `projects`.
    pub restricted: bool,
    /// The names of the projects that a restricted client may use.
    pub projects: Vec<String>,
}

impl Certificate {
    /// Creates the entry of a member, given its server certificate.
    pub fn member(own: &KeyPair, name: &str) -> Self {
        Self {
            fingerprint: own.fingerprint.clone(),
            kind: Kind::Server,
            name: name.to_owned(),
            certificate: own.certificate.clone(),
            restricted: false,
            projects: Vec::new(),
        }
    }

    /// Creates the entry of a joiner that has become a member.
    pub fn joined(join: &Join, name: &str) -> Self {
        Self {
            fingerprint: join.fingerprint.clone(),
            kind: Kind::Server,
            name: name.to_owned(),
            certificate: join.certificate.clone(),
            restricted: false,
            projects: Vec::new(),
        }
    }
}

/// Returns all certificates, sorted by name.
pub fn list(tx: &mut Tx<'_>) -> Result<Vec<Certificate>> {
    let rows = "SELECT fingerprint, type, name, certificate, restricted, id
        FROM certificates ORDER BY name, fingerprint";
    let rows = tx.fetch_all(sqlx::query(rows)).context("read the certificates")?;
    let projects = "SELECT certificate_id, name FROM certificates_projects
        JOIN projects ON projects.id = project_id ORDER BY certificate_id, name";
    let projects = tx.fetch_all(sqlx::query(projects));
    let projects = projects.context("read the certificates' projects")?;
    let names = |id: i64| {
        let first = projects.partition_point(|row| row.get::<i64, _>(0) < id);
        projects[first..].iter().take_while(move |row| row.get::<i64, _>(0) == id)
    };
    let read = |row: &SqliteRow| {
        let mut certificate = certificate(row)?;
        certificate.projects = names(row.get(5)).map(|row| row.get(1)).collect();
        Ok(certificate)
    };
    rows.iter().map(read).collect()
}

/// Returns the certificate with this fingerprint.
pub fn get(tx: &mut Tx<'_>, fingerprint: &str) -> Result<Option<Certificate>> {
    let row = "SELECT fingerprint, type, name, certificate, restricted, id
        FROM certificates WHERE fingerprint = ?";
    let row = tx.fetch_optional(sqlx::query(row).bind(fingerprint));
    let Some(row) = row.context("read the certificate")? else { return Ok(None) };
    let mut certificate = certificate(&row)?;
    if certificate.restricted {
        let projects = "SELECT name FROM certificates_projects
            JOIN projects ON projects.id = project_id WHERE certificate_id = ? ORDER BY name";
        let projects = tx.fetch_all(sqlx::query_scalar(projects).bind(row.get::<i64, _>(5)));
        certificate.projects = projects.context("read the certificate's projects")?;
    }
    Ok(Some(certificate))
}

/// Returns the fingerprint of a member's certificate.
pub fn of_member(tx: &mut Tx<'_>, name: &str) -> Result<Option<String>> {
    let row = "SELECT fingerprint FROM certificates WHERE type = ? AND name = ?";
    tx.fetch_optional(sqlx::query_scalar(row).bind(Kind::Server as i64).bind(name))
        .context("read a member's certificate")
}

/// Gives the certificate of a member its new name.
pub fn rename_member(tx: &mut Tx<'_>, old: &str, new: &str) -> Result<()> {
    let update = sqlx::query("UPDATE certificates SET name = ? WHERE type = ? AND name = ?");
    let update = update.bind(new).bind(Kind::Server as i64).bind(old);
    tx.execute(update).context("rename a member's certificate").map(drop)
}

/// Returns the full fingerprint that begins with `prefix`.
///
/// # Errors
/// No certificate matches, or more than one.
pub fn complete(tx: &mut Tx<'_>, prefix: &str) -> Result<String> {
    let found = "SELECT fingerprint FROM certificates WHERE substr(fingerprint, 1, ?) = ? LIMIT 2";
    let length = i64::try_from(prefix.len()).unwrap_or(i64::MAX);
    let found = tx.fetch_all(sqlx::query_scalar(found).bind(length).bind(prefix));
    let mut found: Vec<String> = found.context("find the certificate")?;
    match (found.len(), found.pop()) {
        (1, Some(fingerprint)) if !prefix.is_empty() => Ok(fingerprint),
        (2.., _) => Err(Error::invalid("More than one certificate matches")),
        _ => Err(Error::not_found("Certificate not found")),
    }
}

/// Adds a certificate. `id` must be new; see [`crate::db::new_id`].
///
/// # Errors
/// The certificate is already trusted, or a project does not exist.
pub fn insert(tx: &mut Tx<'_>, id: i64, new: &Certificate) -> Result<()> {
    if get(tx, &new.fingerprint)?.is_some() {
        return Err(Error::invalid("Client is already trusted"));
    }
    identities::require_none(tx, &new.fingerprint)?;

    let insert = "INSERT INTO certificates (id, fingerprint, type, name, certificate, restricted)
        VALUES (?, ?, ?, ?, ?, ?)";
    let insert = sqlx::query(insert)
        .bind(id)
        .bind(&new.fingerprint)
        .bind(new.kind as i64)
        .bind(&new.name)
        .bind(&new.certificate)
        .bind(i64::from(new.restricted));
    tx.execute(insert).context("add the certificate")?;
    set_projects(tx, id, &new.projects)
}

/// Replaces the name, restriction and projects of the certificate with this fingerprint.
pub fn update(tx: &mut Tx<'_>, changed: &Certificate) -> Result<()> {
    let update = "UPDATE certificates SET name = ?, restricted = ? WHERE fingerprint = ?
        RETURNING id";
    let id = sqlx::query_scalar(update)
        .bind(&changed.name)
        .bind(i64::from(changed.restricted))
        .bind(&changed.fingerprint);
    let id: Option<i64> = tx.fetch_optional(id).context("change the certificate")?;
    let id = id.ok_or_else(|| Error::not_found("Certificate not found"))?;
    let delete = sqlx::query("DELETE FROM certificates_projects WHERE certificate_id = ?").bind(id);
    tx.execute(delete).context("change the certificate's projects")?;
    set_projects(tx, id, &changed.projects)
}

/// Gives the entry with the fingerprint `old` the certificate of `new`.
///
/// # Errors
/// The new certificate is already trusted.
pub fn renew(tx: &mut Tx<'_>, old: &str, new: &Certificate) -> Result<()> {
    if get(tx, &new.fingerprint)?.is_some() {
        return Err(Error::invalid("Certificate already in trust store"));
    }
    identities::require_unknown(tx, &new.fingerprint)?;
    auth_tokens::delete_of_certificate(tx, old)?;

    let update = "UPDATE certificates SET fingerprint = ?, certificate = ? WHERE fingerprint = ?";
    let update = sqlx::query(update).bind(&new.fingerprint).bind(&new.certificate).bind(old);
    tx.execute(update).context("replace the certificate").map(drop)
}

/// Deletes a certificate with its sessions. Returns whether it existed.
pub fn delete(tx: &mut Tx<'_>, fingerprint: &str) -> Result<bool> {
    auth_tokens::delete_of_certificate(tx, fingerprint)?;

    let delete = sqlx::query("DELETE FROM certificates WHERE fingerprint = ?").bind(fingerprint);
    let done = tx.execute(delete).context("delete the certificate")?;
    Ok(done.rows_affected() > 0)
}

fn set_projects(tx: &mut Tx<'_>, id: i64, projects: &[String]) -> Result<()> {
    for project in projects {
        let insert = "INSERT INTO certificates_projects (certificate_id, project_id)
            SELECT ?, id FROM projects WHERE name = ?";
        let insert = tx.execute(sqlx::query(insert).bind(id).bind(project));
        if insert.context("set the certificate's projects")?.rows_affected() == 0 {
            return Err(Error::not_found(format_args!("Project not found: {project}")));
        }
    }
    Ok(())
}

fn certificate(row: &SqliteRow) -> Result<Certificate> {
    Ok(Certificate {
        fingerprint: row.get(0),
        kind: match row.get(1) {
            1 => Kind::Client,
            2 => Kind::Server,
            3 => Kind::Metrics,
            other => return Err(Error::internal(format_args!("no certificate type {other}"))),
        },
        name: row.get(2),
        certificate: row.get(3),
        restricted: row.get::<i64, _>(4) != 0,
        projects: Vec::new(),
    })
}
