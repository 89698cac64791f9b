//! Notifies the other members that the database has changed, so that they update their hosts.
//!
//! A member that misses a notification reads the change from the database when it is online again.

use crate::context::Context;
use crate::db::tables::members::without_witnesses;
use crate::error::{Error, Kind, Result};
use crate::peers::Method;
use crate::peers::lookup::{self, OtherMember};
use futures::future::join_all;

/// The change to make to an object on each host.
#[derive(Clone, Copy, Debug)]
pub enum Notice {
    /// Create or update it to match the database.
    Apply,
    /// Like [`Self::Apply`], but [`each`] also fails for a member that it cannot reach.
    Confirm,
    /// Remove it from the host.
    Remove,
    /// Check that it can be removed from the host, and change nothing.
    Check,
}

/// Notifies all other online members except witnesses, and waits until they have made the change. The error has the
/// reasons of all members that failed.
///
/// `path` is the internal URL of the object. An unreachable member is only an error for [`Notice::Remove`]. Changes that
/// it missed are made when it is online again. Members that are already known to be disconnected are skipped, because
/// waiting for their timeout could take long.
pub async fn members(ctx: &Context, notice: Notice, path: &str) -> Result<()> {
    let lookup::Online { answering, silent } = lookup::online(ctx, without_witnesses).await?;
    if matches!(notice, Notice::Remove) {
        require_none(&silent)?;
    }
    each(ctx, &answering, notice, path).await
}

/// Notifies these members at once, see [`members`].
pub async fn each(
    ctx: &Context,
    members: &[OtherMember],
    notice: Notice,
    path: &str,
) -> Result<()> {
    let result =
        join_all(members.iter().map(|member| notify_member(ctx, member, notice, path))).await;
    let failure = result.into_iter().filter_map(Result::err).reduce(|mut all, next| {
        all.message += &format!("; {}", next.message);
        all
    });
    failure.map_or(Ok(()), Err)
}

/// Returns an error if a member that counts as online is not connected. Witnesses are not required.
pub async fn require_connected_members(ctx: &Context) -> Result<()> {
    require_none(&lookup::online(ctx, without_witnesses).await?.silent)
}

fn require_none(silent: &[String]) -> Result<()> {
    let error = |address: &String| Err(failed(address, "The member does not respond"));
    silent.first().map_or(Ok(()), error)
}

/// Returns the error for a required member that could not be notified.
fn failed(address: &str, reason: impl std::fmt::Display) -> Error {
    Error::unavailable(format_args!("failed to notify peer {address}: {reason}"))
}

async fn notify_member(
    ctx: &Context,
    member: &OtherMember,
    notice: Notice,
    path: &str,
) -> Result<()> {
    let OtherMember { id, remote, .. } = member;
    let method = match notice {
        Notice::Apply | Notice::Confirm => Method::PUT,
        Notice::Remove => Method::DELETE,
        Notice::Check => Method::GET,
    };
    let result = tokio::select! {
        result = remote.notify(method, path, None) => result,
        // If its host has lost power, the replicas notice it long before the request times out.
        () = lookup::lost(ctx, *id) => Err(remote.lost()),
    };
    match (result, notice) {
        (Ok(_), _) => Ok(()),
        // A member that was suspended may not have reconnected to the majority yet.
        (Err(error), Notice::Apply)
            if matches!(error.kind, Kind::Unreachable | Kind::Unavailable) =>
        {
            tracing::warn!(member = remote.address, "{}", error.message);
            Ok(())
        }
        // Only a conflict is a finding.
        (Err(error), Notice::Check) if error.kind != Kind::Conflict => Ok(()),
        (Err(error), _) => {
            Err(error.prefix(format_args!("failed to notify peer {}", remote.address)))
        }
    }
}
