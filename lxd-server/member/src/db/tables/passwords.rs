//! The passwords and one-time codes of invited identities (`passwords`).

use super::recovery_codes;
use crate::db::Tx;
use crate::error::{ErrorContext, Result};
use jiff::Timestamp;
use replicated_sqlite::SqliteRow;
use shared_api::auth::Login;
use sqlx::{AssertSqlSafe, Row};

const COLUMNS: &str = "identity_id, hash, totp, used_step, wrong_codes, wrong_at";

/// The credentials of an invited identity.
#[derive(Clone, Default, PartialEq, Eq)]
pub struct Password {
    pub identity: i64,
    /// Argon2id in the PHC format, or `None` until an invitation is accepted.
    pub hash: Option<String>,
    /// The secret of the one-time codes, encrypted with the password.
    pub totp: Option<Vec<u8>>,
    pub codes: Codes,
}

/// The one-time codes that an identity has presented.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Codes {
    /// The time step of the last accepted code.
    pub used_step: i64,
    /// The number of wrong codes since then.
    pub wrong: u32,
    /// The time of the last wrong code.
    pub wrong_at: Timestamp,
}

impl Password {
    /// Returns the row of an identity that has not chosen a password yet.
    pub fn unset(identity: i64) -> Self {
        Self { identity, ..Self::default() }
    }

    /// Returns the state as the API shows it.
    pub fn login(&self) -> Login {
        match (&self.hash, &self.totp) {
            (None, _) => Login::Invited,
            (Some(_), None) => Login::Password,
            (Some(_), Some(_)) => Login::Totp,
        }
    }
}

/// Returns the rows of all invited identities.
pub fn list(tx: &mut Tx<'_>) -> Result<Vec<Password>> {
    let rows = tx.fetch_all(sqlx::query(select("ORDER BY identity_id")));
    Ok(rows.context("read the passwords")?.iter().map(password).collect())
}

/// Returns the row of the identity with this id.
pub fn get(tx: &mut Tx<'_>, identity: i64) -> Result<Option<Password>> {
    let row = tx.fetch_optional(sqlx::query(select("WHERE identity_id = ?")).bind(identity));
    Ok(row.context("read the password")?.as_ref().map(password))
}

/// Returns the row of the identity with this name.
pub fn find(tx: &mut Tx<'_>, name: &str) -> Result<Option<Password>> {
    let query = sqlx::query(select("JOIN identities ON id = identity_id WHERE name = ?"));
    Ok(tx.fetch_optional(query.bind(name)).context("read the password")?.as_ref().map(password))
}

/// Stores a new row, or replaces that of its identity. Recovery codes end with the one-time codes.
pub fn store(tx: &mut Tx<'_>, new: &Password) -> Result<()> {
    if new.totp.is_none() {
        recovery_codes::replace(tx, new.identity, &[])?;
    }

    let insert = format!(
        "INSERT INTO passwords ({COLUMNS}) VALUES (?1, ?2, ?3, ?4, ?5, ?6)
        ON CONFLICT (identity_id) DO UPDATE SET hash = ?2, totp = ?3, used_step = ?4, wrong_codes = ?5, wrong_at = ?6"
    );
    let insert = sqlx::query(AssertSqlSafe(insert))
        .bind(new.identity)
        .bind(new.hash.as_deref())
        .bind(new.totp.as_deref())
        .bind(new.codes.used_step)
        .bind(i64::from(new.codes.wrong))
        .bind(new.codes.wrong_at.as_microsecond());
    tx.execute(insert).context("store the password").map(drop)
}

/// Removes all passwords and one-time codes, so that each identity needs a new invitation.
pub fn unset_all(tx: &mut Tx<'_>) -> Result<()> {
    recovery_codes::delete_all(tx)?;
    tx.execute("UPDATE passwords SET hash = NULL, totp = NULL")
        .context("remove the passwords")
        .map(drop)
}

fn select(rest: &'static str) -> AssertSqlSafe<String> {
    AssertSqlSafe(format!("SELECT {COLUMNS} FROM passwords {rest}"))
}

fn password(row: &SqliteRow) -> Password {
    let codes = Codes {
        used_step: row.get(3),
        wrong: row.get::<i64, _>(4).try_into().unwrap_or(u32::MAX),
        wrong_at: Timestamp::from_microsecond(row.get(5)).unwrap_or_default(),
    };
    Password { identity: row.get(0), hash: row.get(1), totp: row.get(2), codes }
}
