//! Tokens with which clients add themselves to the trust list.

use crate::db::Tx;
use crate::error::{Error, ErrorContext, Result};
use jiff::Timestamp;
use replicated_sqlite::SqliteRow;
use serde::{Deserialize, Serialize};
use sqlx::Row;
use uuid::Uuid;

/// A token for one client. Its secret must only be shown to administrators, because it gives access to the server.
#[derive(Clone, Serialize, Deserialize)]
pub struct Token {
    /// The id of the operation that shows the token.
    pub id: Uuid,
    /// The name for the certificate of the client.
    pub name: String,
    /// 64 hex digits. Never serialized; stored only in this table.
    #[serde(skip)]
    pub secret: String,
    /// `host:port` of the members that were online when the token was created.
    pub addresses: Vec<String>,
    /// Whether the client may only use the projects in `projects`.
    pub restricted: bool,
    /// The names of the projects that a restricted client may use.
    pub projects: Vec<String>,
    /// The time of creation.
    pub created_at: Timestamp,
    /// The time of expiry, or `None` if the token does not expire.
    pub expires_at: Option<Timestamp>,
}

/// Stores a token and deletes tokens that had expired when it was created.
///
/// # Errors
/// A project does not exist.
pub fn insert(tx: &mut Tx<'_>, token: &Token) -> Result<()> {
    let delete = sqlx::query("DELETE FROM client_tokens WHERE expires_at <> '' AND expires_at < ?");
    tx.execute(delete.bind(token.created_at.to_string())).context("delete expired tokens")?;
    let insert = "INSERT INTO client_tokens
        (id, name, secret, addresses, restricted, created_at, expires_at)
        VALUES (?, ?, ?, ?, ?, ?, ?)";
    let insert = sqlx::query(insert)
        .bind(token.id.to_string())
        .bind(&token.name)
        .bind(&token.secret)
        .bind(token.addresses.join(","))
        .bind(i64::from(token.restricted))
        .bind(token.created_at.to_string())
        .bind(token.expires_at.map(|date| date.to_string()).unwrap_or_default());
    tx.execute(insert).context("store the token")?;
    for project in &token.projects {
        let insert = "INSERT INTO client_tokens_projects (token_id, project_id)
            SELECT ?, id FROM projects WHERE name = ?";
        let insert = sqlx::query(insert).bind(token.id.to_string()).bind(project);
        let done = tx.execute(insert).context("set the token's projects")?;
        if done.rows_affected() == 0 {
            return Err(Error::not_found(format_args!("Project not found: {project}")));
        }
    }
    Ok(())
}

/// Returns all tokens, including expired ones, with the oldest first.
pub fn list(tx: &mut Tx<'_>) -> Result<Vec<Token>> {
    let rows = "SELECT id, name, secret, addresses, restricted, created_at, expires_at
        FROM client_tokens ORDER BY created_at, id";
    let rows = tx.fetch_all(sqlx::query(rows)).context("read the tokens")?;
    let mut tokens = rows.iter().map(token).collect::<Result<Vec<_>>>()?;
    for token in &mut tokens {
        let projects = "SELECT name FROM client_tokens_projects
            JOIN projects ON projects.id = project_id WHERE token_id = ? ORDER BY name";
        let projects = tx.fetch_all(sqlx::query_scalar(projects).bind(token.id.to_string()));
        token.projects = projects.context("read the token's projects")?;
    }
    Ok(tokens)
}

/// Deletes a token. Returns whether it existed.
pub fn delete(tx: &mut Tx<'_>, id: Uuid) -> Result<bool> {
    let delete = sqlx::query("DELETE FROM client_tokens WHERE id = ?").bind(id.to_string());
    let done = tx.execute(delete).context("delete the token")?;
    Ok(done.rows_affected() > 0)
}

/// Deletes all tokens and pending identities, because the server's certificate has changed and tokens contain its fingerprint.
pub fn delete_all(tx: &mut Tx<'_>) -> Result<()> {
    tx.execute(sqlx::query("DELETE FROM client_tokens")).context("delete all tokens")?;
    super::auth_tokens::delete_pending(tx)
}

fn token(row: &SqliteRow) -> Result<Token> {
    let date = |column: usize| {
        let text: String = row.get(column);
        let date = Some(text).filter(|text| !text.is_empty()).map(|text| text.parse());
        date.transpose().context("read a token's date")
    };
    let addresses: String = row.get(3);
    Ok(Token {
        id: row.get::<String, _>(0).parse().context("read a token's id")?,
        name: row.get(1),
        secret: row.get(2),
        addresses: addresses.split(',').map(str::to_owned).collect(),
        restricted: row.get::<i64, _>(4) != 0,
        projects: Vec::new(),
        created_at: date(5)?.ok_or_else(|| Error::internal("A token has no date"))?,
        expires_at: date(6)?,
    })
}
