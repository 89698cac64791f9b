//! Logins with a password and a one-time code. They need a quorum, because a member without one could miss a reset.

use super::recovery;
use super::sessions::{self, Visitor};
use super::totp::Secret;
use crate::cluster::trust::hasher;
use base::{clock, limits};
use jiff::Timestamp;
use lxd_member::context::Context;
use lxd_member::db::Tx;
use lxd_member::db::tables::passwords::{self as table, Codes, Password};
use lxd_member::db::tables::recovery_codes;
use lxd_member::error::{Error, Kind, Result};
use shared_api::auth::{Session, SessionsPost};

/// The credentials of an identity whose password a request has presented.
pub(super) struct Unlocked {
    stored: Password,
    /// The secret of its one-time codes, if it uses them.
    pub(super) totp: Option<Secret>,
}

impl Unlocked {
    /// Checks a password, and returns `None` if it is wrong. The check takes equally long without stored credentials.
    pub(super) async fn new(
        ctx: &Context,
        stored: Option<Password>,
        password: &str,
    ) -> Result<Option<Self>> {
        let hash = stored.as_ref().and_then(|stored| stored.hash.as_deref());
        let is_correct = hasher(ctx).matches(hash, password).await?;
        let Some(stored) = stored.filter(|_| is_correct) else { return Ok(None) };

        let totp = match &stored.totp {
            Some(sealed) => Some(Secret::unseal(hasher(ctx), password, sealed).await?),
            None => None,
        };
        Ok(Some(Self { stored, totp }))
    }

    /// Reads the row again.
    ///
    /// # Errors
    /// Conflict if the password or the secret has changed since the check.
    pub(super) fn reread(&self, tx: &mut Tx<'_>) -> Result<Password> {
        let Password { identity, hash, totp, .. } = &self.stored;
        let present = table::get(tx, *identity)?;
        present
            .filter(|present| present.hash == *hash && present.totp == *totp)
            .ok_or_else(|| Error::conflict("The password has just been changed or reset"))
    }

    /// Checks and uses up a one-time code or a recovery code, if the identity needs one.
    ///
    /// The database counts wrong codes, so that their limit holds for all addresses and members together.
    pub(super) async fn use_code(&self, ctx: &Context, code: &str) -> Result<()> {
        let Some(secret) = &self.totp else { return Ok(()) };
        if code.is_empty() {
            return Err(Error::invalid("Enter the code of your authenticator app"));
        }

        let now = clock::now();
        let step = secret.step_of(code, now);
        let hash = recovery::hash(code);
        let write = ctx.db.write_idempotent(|tx| {
            let present = self.reread(tx)?;
            check_delay(present.codes, now)?;

            let codes = match step {
                Some(step) if step <= present.codes.used_step => {
                    return Err(Error::forbidden(
                        "The code was already used; wait for the next one",
                    ));
                }
                Some(used_step) => Codes { used_step, ..Codes::default() },
                None if recovery_codes::take(tx, present.identity, &hash)? => {
                    Codes { used_step: present.codes.used_step, ..Codes::default() }
                }
                None => Codes { wrong: present.codes.wrong + 1, wrong_at: now, ..present.codes },
            };
            table::store(tx, &Password { codes, ..present })?;
            Ok(codes.wrong == 0)
        });

        let is_correct = write.await?;
        is_correct.then_some(()).ok_or_else(|| Error::forbidden("Wrong code"))
    }
}

/// Opens a session with a name, a password and, if the identity uses them, a one-time code.
pub(super) async fn log_in(
    ctx: &Context,
    visitor: &Visitor,
    request: &SessionsPost,
) -> Result<Session> {
    let stored = ctx.db.read(|tx| table::find(tx, &request.name)).await?;
    let unlocked = Unlocked::new(ctx, stored, &request.password).await?;
    let unlocked = unlocked.ok_or_else(|| Error::forbidden("Wrong name or password"))?;
    unlocked.use_code(ctx, &request.code).await?;

    let now = clock::now();
    let session = sessions::draft(now);
    let write = ctx.db.write_idempotent(|tx| {
        let identity = unlocked.reread(tx)?.identity;
        visitor.store(tx, &session, identity, now)
    });
    write.await.map(|()| session)
}

/// Checks the length of a new password, and returns its hash.
pub(super) async fn hash_new(ctx: &Context, password: &str) -> Result<String> {
    let allowed = limits::PASSWORD_CHARACTERS;
    if !allowed.contains(&password.chars().count()) {
        return Err(Error::invalid(format_args!(
            "The password must have between {} and {} characters",
            allowed.start(),
            allowed.end()
        )));
    }
    hasher(ctx).hash(password).await
}

/// Returns an error while an identity has to wait after too many wrong codes.
fn check_delay(codes: Codes, now: Timestamp) -> Result<()> {
    let surplus = codes.wrong.saturating_sub(limits::WRONG_CODES_FREE);
    let end = codes.wrong_at + limits::WRONG_CODE_BACKOFF.delay(surplus);
    if surplus == 0 || end <= now {
        return Ok(());
    }

    let minutes = end.duration_since(now).as_mins() + 1;
    Err(Error::new(Kind::Busy, format_args!("Too many wrong codes; try again in {minutes} min")))
}
