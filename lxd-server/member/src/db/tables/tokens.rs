//! Join tokens, and the joins in progress that a token or the trust password has authorised.

use crate::db::Tx;
use crate::error::{ErrorContext, Result};
use crate::tls::fingerprint;
use base::id::MemberId;
use jiff::Timestamp;
use replicated_sqlite::SqliteRow;
use serde::{Deserialize, Serialize};
use sqlx::Row;
use std::collections::BTreeMap;
use std::time::Duration;
use uuid::Uuid;

/// The key in [`Token::config`] for the failure domain of the new member.
pub const FAILURE_DOMAIN: &str = "failure_domain";
/// The key in [`Token::config`] that makes the new member a witness.
pub const WITNESS: &str = "witness";
/// The prefix of keys in [`Token::config`] for cluster groups. The id of a group follows.
const GROUP: &str = "group.";
/// Time for which the end of a token is recorded.
const USED_TOKENS_KEPT: Duration = Duration::from_secs(30 * 24 * 60 * 60);

/// A join token. Its secret must only be shown to administrators, because it makes any server a member.
#[derive(Clone, Serialize, Deserialize)]
pub struct Token {
    /// The id of the operation that shows the token.
    pub id: Uuid,
    /// The name of the new member.
    pub name: String,
    /// 64 hex digits. Never serialized; stored only in this table.
    #[serde(skip)]
    pub secret: String,
    /// `host:port` of the members that were online when the token was created.
    pub addresses: Vec<String>,
    /// The time of creation.
    pub created_at: Timestamp,
    /// The time of expiry.
    pub expires_at: Timestamp,
    /// Settings for the new member: `failure_domain`, `witness`, `group.ID`, and member-specific keys as `ENTITY.NAME.KEY`.
    pub config: BTreeMap<String, String>,
}

/// The end of a token.
pub struct End {
    /// The name of the member that used it, or an empty string if it was revoked or replaced.
    pub name: String,
    /// `host:port` of that member.
    pub address: String,
    /// The time at which the server became a member, or the token became void.
    pub at: Timestamp,
}

/// A join in progress. Its certificate may only be used for joining.
#[derive(Clone, Debug)]
pub struct Join {
    /// The fingerprint of the joiner's certificate.
    pub fingerprint: String,
    /// The joiner's certificate as PEM.
    pub certificate: String,
    /// The name from the token, or an empty string if the joiner may choose one.
    pub name: String,
    /// The token that authorised the join, or `None` for the trust password.
    pub token: Option<Uuid>,
    /// The node id of the new member, once the joiner has been accepted.
    pub node: Option<MemberId>,
    /// The time at which the join expires without further keepalives, by the clock of the member that received the last
    /// one. Clocks differ, so it is only compared with its previous value to detect a keepalive.
    pub expires_at: Timestamp,
}

/// Stores a token. There must be no other token with this name.
pub fn insert(tx: &mut Tx<'_>, token: &Token) -> Result<()> {
    let insert = "INSERT INTO tokens (id, name, secret, addresses, created_at, expires_at)
        VALUES (?, ?, ?, ?, ?, ?)";
    let insert = sqlx::query(insert)
        .bind(token.id.to_string())
        .bind(&token.name)
        .bind(&token.secret)
        .bind(token.addresses.join(","))
        .bind(token.created_at.to_string())
        .bind(token.expires_at.to_string());
    tx.execute(insert).context("store the token")?;
    for (key, value) in &token.config {
        let insert = "INSERT INTO tokens_config (token_id, key, value) VALUES (?, ?, ?)";
        let insert = sqlx::query(insert).bind(token.id.to_string()).bind(key).bind(value);
        tx.execute(insert).context("store the token's settings")?;
    }
    Ok(())
}

/// Returns all tokens, including expired ones, with the oldest first. Their `config` is empty; see [`config`].
pub fn list(tx: &mut Tx<'_>) -> Result<Vec<Token>> {
    let rows = "SELECT id, name, secret, addresses, created_at, expires_at FROM tokens ORDER BY created_at, id";
    let rows = tx.fetch_all(sqlx::query(rows)).context("read the tokens")?;
    rows.iter().map(token).collect()
}

/// Returns the token for this name. Its `config` is empty; see [`config`].
pub fn by_name(tx: &mut Tx<'_>, name: &str) -> Result<Option<Token>> {
    let row =
        "SELECT id, name, secret, addresses, created_at, expires_at FROM tokens WHERE name = ?";
    let row = tx.fetch_optional(sqlx::query(row).bind(name)).context("read the token")?;
    row.as_ref().map(token).transpose()
}

/// Deletes a token. Returns whether it existed.
pub fn delete(tx: &mut Tx<'_>, id: Uuid) -> Result<bool> {
    let delete = sqlx::query("DELETE FROM tokens WHERE id = ?").bind(id.to_string());
    let done = tx.execute(delete).context("delete the token")?;
    Ok(done.rows_affected() > 0)
}

/// Deletes all tokens, including used ones, and all joins in progress.
pub fn delete_all(tx: &mut Tx<'_>) -> Result<()> {
    for delete in ["DELETE FROM joins", "DELETE FROM tokens", "DELETE FROM tokens_used"] {
        tx.execute(sqlx::query(delete)).context("delete all tokens")?;
    }
    Ok(())
}

/// Returns the settings that a token has for the new member.
pub fn config(tx: &mut Tx<'_>, id: Uuid) -> Result<BTreeMap<String, String>> {
    let rows = "SELECT key, value FROM tokens_config WHERE token_id = ?";
    let rows = tx.fetch_all(sqlx::query_as(rows).bind(id.to_string()));
    Ok(rows.context("read the token's settings")?.into_iter().collect())
}

/// Returns the setting that adds the new member to a group.
pub fn group_setting(id: i64) -> (String, String) {
    (format!("{GROUP}{id}"), String::new())
}

/// Returns the ids of the groups in a token's settings. Some of them may no longer exist.
pub fn groups(config: &BTreeMap<String, String>) -> Vec<i64> {
    config.keys().filter_map(|key| key.strip_prefix(GROUP)?.parse().ok()).collect()
}

/// Deletes a token that was used, revoked or replaced. Returns whether it existed.
///
/// A hash of its secret is kept, so that another server with the same token learns why it is void.
pub fn end_token(tx: &mut Tx<'_>, id: Uuid, end: &End) -> Result<bool> {
    let secret = sqlx::query_scalar("SELECT secret FROM tokens WHERE id = ?").bind(id.to_string());
    let secret: Option<String> = tx.fetch_optional(secret).context("read the token")?;
    if let Some(secret) = secret {
        let insert = "INSERT INTO tokens_used (hash, name, address, used_at) VALUES (?, ?, ?, ?)";
        let insert = sqlx::query(insert)
            .bind(hash(&secret))
            .bind(&end.name)
            .bind(&end.address)
            .bind(end.at.to_string());
        tx.execute(insert).context("record the end of the token")?;
    }
    let delete_old = "DELETE FROM tokens_used WHERE used_at < ?";
    let limit = end.at.saturating_sub(USED_TOKENS_KEPT).unwrap_or(Timestamp::MIN);
    tx.execute(sqlx::query(delete_old).bind(limit.to_string())).context("delete old tokens")?;
    delete(tx, id)
}

/// Returns how the token with this secret ended.
pub fn end_of(tx: &mut Tx<'_>, secret: &str) -> Result<Option<End>> {
    let row = "SELECT name, address, used_at FROM tokens_used WHERE hash = ?";
    let row = tx.fetch_optional(sqlx::query(row).bind(hash(secret)));
    let Some(row) = row.context("find the former token")? else { return Ok(None) };
    Ok(Some(End {
        name: row.get(0),
        address: row.get(1),
        at: row.get::<String, _>(2).parse().context("read a token's date")?,
    }))
}

/// Allows a certificate to join, or replaces the details of its join.
pub fn admit(tx: &mut Tx<'_>, join: &Join) -> Result<()> {
    super::identities::require_none(tx, &join.fingerprint)?;

    let insert = "INSERT INTO joins (fingerprint, certificate, name, token_id, node_id, expires_at)
        VALUES (?, ?, ?, ?, 0, ?)
        ON CONFLICT (fingerprint) DO UPDATE
        SET name = excluded.name, token_id = excluded.token_id, expires_at = excluded.expires_at";
    let insert = sqlx::query(insert)
        .bind(&join.fingerprint)
        .bind(&join.certificate)
        .bind(&join.name)
        .bind(join.token.map(|id| id.to_string()).unwrap_or_default())
        .bind(join.expires_at.to_string());
    tx.execute(insert).context("store the join")?;
    Ok(())
}

/// Returns all joins, including expired ones.
pub fn joins(tx: &mut Tx<'_>) -> Result<Vec<Join>> {
    let rows = "SELECT fingerprint, certificate, name, token_id, node_id, expires_at FROM joins";
    let rows = tx.fetch_all(sqlx::query(rows)).context("read the joins")?;
    rows.iter().map(join).collect()
}

/// Returns the join of a certificate.
pub fn join_of(tx: &mut Tx<'_>, fingerprint: &str) -> Result<Option<Join>> {
    let row = "SELECT fingerprint, certificate, name, token_id, node_id, expires_at FROM joins WHERE fingerprint = ?";
    tx.fetch_optional(sqlx::query(row).bind(fingerprint))
        .context("read the join")?
        .as_ref()
        .map(join)
        .transpose()
}

/// Records the node id of the member that a joiner becomes.
pub fn set_node(tx: &mut Tx<'_>, fingerprint: &str, node: MemberId) -> Result<()> {
    let update = sqlx::query("UPDATE joins SET node_id = ? WHERE fingerprint = ?");
    tx.execute(update.bind(node).bind(fingerprint)).context("record the joiner's node id")?;
    Ok(())
}

/// Extends a join.
pub fn renew(tx: &mut Tx<'_>, fingerprint: &str, until: Timestamp) -> Result<()> {
    let update = sqlx::query("UPDATE joins SET expires_at = ? WHERE fingerprint = ?");
    tx.execute(update.bind(until.to_string()).bind(fingerprint)).context("extend the join")?;
    Ok(())
}

/// Deletes a join that was completed or cancelled.
pub fn end(tx: &mut Tx<'_>, fingerprint: &str) -> Result<()> {
    let delete = sqlx::query("DELETE FROM joins WHERE fingerprint = ?").bind(fingerprint);
    tx.execute(delete).context("delete the join")?;
    Ok(())
}

/// Hashes a token's secret. SHA-256 is sufficient, because the secret is random and too long to guess.
fn hash(secret: &str) -> String {
    fingerprint(secret.as_bytes())
}

fn token(row: &SqliteRow) -> Result<Token> {
    let addresses: String = row.get(3);
    Ok(Token {
        id: row.get::<String, _>(0).parse().context("read a token's id")?,
        name: row.get(1),
        secret: row.get(2),
        addresses: addresses.split(',').map(str::to_owned).collect(),
        created_at: row.get::<String, _>(4).parse().context("read a token's date")?,
        expires_at: row.get::<String, _>(5).parse().context("read a token's date")?,
        config: BTreeMap::new(),
    })
}

fn join(row: &SqliteRow) -> Result<Join> {
    let node: MemberId = row.get(4);
    Ok(Join {
        fingerprint: row.get(0),
        certificate: row.get(1),
        name: row.get(2),
        token: row.get::<String, _>(3).parse().ok(),
        node: (node != MemberId::NONE).then_some(node),
        expires_at: row.get::<String, _>(5).parse().context("read a join's date")?,
    })
}
