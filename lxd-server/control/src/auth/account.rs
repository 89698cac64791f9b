//! The changes that an identity makes to its password, one-time codes and recovery codes. Each ends its other sessions.

use super::bearer::{announce, located};
use super::directory::{self, acts_as};
use super::passwords::{self, Unlocked};
use super::recovery;
use super::sessions::Visitor;
use super::totp::Secret;
use crate::cluster::trust::hasher;
use base::clock;
use lxd_member::access::{Caller, not_authorized};
use lxd_member::context::Context;
use lxd_member::db::tables::identities::Identity;
use lxd_member::db::tables::passwords::{self as table, Codes, Password};
use lxd_member::db::tables::{auth_tokens, recovery_codes};
use lxd_member::error::{Error, Result};
use shared_api::auth::{PasswordPut, RecoveryCodes, RecoveryCodesPost, TotpPut};

/// The identity of a caller that has presented its password.
struct Account<'a> {
    who: &'a Caller,
    identity: Identity,
    unlocked: Unlocked,
}

/// Replaces the caller's password.
pub async fn change_password(
    ctx: &Context,
    who: &Caller,
    visitor: &Visitor,
    request: &PasswordPut,
) -> Result<()> {
    let account = Account::open(ctx, who, visitor, &request.password).await?;
    let hash = passwords::hash_new(ctx, &request.new_password).await?;
    let totp = match &account.unlocked.totp {
        Some(secret) => Some(secret.seal(hasher(ctx), &request.new_password).await?),
        None => None,
    };

    let edit = |present| Password { hash: Some(hash.clone()), totp: totp.clone(), ..present };
    account.save(ctx, "identity-password-set", edit, None).await
}

/// Switches the caller's one-time codes on, or off if the request has no secret. Returns the new recovery codes.
pub async fn change_totp(
    ctx: &Context,
    who: &Caller,
    visitor: &Visitor,
    request: &TotpPut,
) -> Result<RecoveryCodes> {
    let account = Account::open(ctx, who, visitor, &request.password).await?;

    match (&account.unlocked.totp, request.secret.as_str()) {
        (None, "") => Err(Error::conflict("One-time codes are already switched off")),
        (None, _) => account.enable_totp(ctx, request).await,
        (Some(_), "") => {
            visitor.attempt(ctx, "code", account.unlocked.use_code(ctx, &request.code)).await?;
            let edit = |present| Password { totp: None, ..present };
            account.save(ctx, "identity-totp-disabled", edit, None).await?;
            Ok(RecoveryCodes::default())
        }
        (Some(_), _) => Err(Error::conflict("One-time codes are already switched on")),
    }
}

/// Replaces the caller's recovery codes.
pub async fn renew_recovery_codes(
    ctx: &Context,
    who: &Caller,
    visitor: &Visitor,
    request: &RecoveryCodesPost,
) -> Result<RecoveryCodes> {
    let account = Account::open(ctx, who, visitor, &request.password).await?;
    if account.unlocked.totp.is_none() {
        return Err(Error::conflict("Recovery codes need one-time codes; switch them on first"));
    }
    visitor.attempt(ctx, "code", account.unlocked.use_code(ctx, &request.code)).await?;

    let new = recovery::generate();
    account.save(ctx, "identity-recovery-codes-renewed", |present| present, Some(&new)).await?;
    Ok(new)
}

impl<'a> Account<'a> {
    async fn open(
        ctx: &Context,
        who: &'a Caller,
        visitor: &Visitor,
        password: &str,
    ) -> Result<Self> {
        let missing = || Error::invalid("You do not log in with a password");
        let own = ctx.db.read(|tx| directory::own(tx, who)).await?;
        let identity = own.and_then(|own| own.identity).ok_or_else(missing)?;
        if !acts_as(who, &identity) {
            return Err(not_authorized());
        }

        let stored = ctx.db.read(|tx| table::get(tx, identity.id)).await?.ok_or_else(missing)?;
        let unlock = async {
            let unlocked = Unlocked::new(ctx, Some(stored), password).await?;
            unlocked.ok_or_else(|| Error::forbidden("Wrong password"))
        };
        Ok(Self { who, identity, unlocked: visitor.attempt(ctx, "password", unlock).await? })
    }

    async fn enable_totp(&self, ctx: &Context, request: &TotpPut) -> Result<RecoveryCodes> {
        let secret = Secret::parse(&request.secret)?;
        let used_step = secret.step_of(&request.code, clock::now()).ok_or_else(|| {
            Error::invalid("Wrong code; check the secret in the app, and the clock of its device")
        })?;
        let sealed = secret.seal(hasher(ctx), &request.password).await?;
        let new = recovery::generate();

        let codes = Codes { used_step, ..Codes::default() };
        let edit = |present| Password { totp: Some(sealed.clone()), codes, ..present };
        self.save(ctx, "identity-totp-enabled", edit, Some(&new)).await?;
        Ok(new)
    }

    async fn save(
        &self,
        ctx: &Context,
        action: &str,
        edit: impl Fn(Password) -> Password + Sync,
        new_codes: Option<&RecoveryCodes>,
    ) -> Result<()> {
        let write = ctx.db.write("save", |tx| {
            let present = self.unlocked.reread(tx)?;
            table::store(tx, &edit(present))?;
            if let Some(RecoveryCodes { codes }) = new_codes {
                let hashes = Vec::from_iter(codes.iter().map(|code| recovery::hash(code)));
                recovery_codes::replace(tx, self.identity.id, &hashes)?;
            }
            auth_tokens::delete_other_sessions(tx, self.identity.id, self.who.proof())
        });
        write.await?;

        announce(ctx, self.who, action, located(&self.identity));
        Ok(())
    }
}
