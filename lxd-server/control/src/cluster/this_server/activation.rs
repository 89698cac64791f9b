//! The last step of a join, in which the cluster makes this server a member. It is completed even after a crash,
//! because the cluster may have done its part.

use super::replica;
use base::failpoint::reached;
use base::limits;
use lxd_member::context::Context;
use lxd_member::error::{Error, ErrorContext, Kind, Result};
use lxd_member::jobs::{Finish, Outcome, StoredAction};
use lxd_member::peers::{Remote, Replica};
use lxd_resources::everywhere::gate;
use lxd_resources::model::member;
use serde::{Deserialize, Serialize};
use shared_api::paths;
use std::time::{Duration, Instant};

/// Time to wait for the outcome in the replica before another member is asked.
const RETRY: Duration = Duration::from_secs(1);

/// Asks the cluster to make this server a member, then switches to its replica.
#[derive(Serialize, Deserialize)]
pub struct ActivateMember {
    directory: String,
    /// `host:port` of the members to ask.
    addresses: Vec<String>,
    /// Time after which the cluster has cancelled this join, so that it can be rolled back. Unknown after a restart. In
    /// that case, the members are asked until one responds.
    #[serde(skip)]
    deadline: Option<Instant>,
    /// The actions that delete the storage pools and networks of this server that the cluster does not have.
    #[serde(default)]
    deleted: Vec<StoredAction>,
}

impl ActivateMember {
    pub(super) fn new(
        replica: &Replica,
        addresses: Vec<String>,
        deleted: Vec<StoredAction>,
    ) -> Self {
        // A member may still be processing a request that it received just before the join timed out.
        let limit = limits::JOIN_TIMEOUT + limits::WRITE_TIMEOUT + limits::PEER_TIMEOUT;
        let deadline = Some(Instant::now() + limit);
        Self { directory: replica.directory.clone(), addresses, deadline, deleted }
    }

    /// Asks each member once, or all of them repeatedly until the deadline. Only a rejection is conclusive. After any
    /// other error the request may have succeeded, and this server then finds the change in its own replica.
    async fn ask(&self, ctx: &Context, replica: &Replica) -> Result<Outcome> {
        let cluster = replica.cluster.as_ref().context("find the cluster's certificate")?;
        let path = paths::internal_cluster_activate(replica.membership.node.get());
        let attempts = if self.deadline.is_some() { usize::MAX } else { self.addresses.len() };

        let mut last = Error::internal("No address of a member is known");
        for address in self.addresses.iter().cycle().take(attempts) {
            let remote = Remote::new(address, &cluster.fingerprint, &ctx.tls.server())?;
            last = match remote.post::<serde_json::Value>(&path, &()).await {
                Ok(_) => return Ok(Outcome::Complete),
                Err(error) if matches!(error.kind, Kind::Forbidden | Kind::NotFound) => {
                    return Ok(Outcome::Impossible(error));
                }
                Err(error) => error,
            };
            tracing::info!(address, "The member did not confirm the activation: {}", last.chain());

            let received = replica::wait_for_membership(replica);
            if tokio::time::timeout(RETRY, received).await.is_ok() {
                return Ok(Outcome::Complete);
            }

            if ctx.stop.is_cancelled() {
                break;
            }
            if self.deadline.is_some_and(|deadline| Instant::now() > deadline) {
                return Ok(Outcome::Impossible(last));
            }
        }
        Err(last)
    }

    /// Makes this server a member and switches to the replica of the cluster.
    async fn activate(&self, ctx: &Context) -> Result<Outcome> {
        if ctx.node.replica().directory == self.directory {
            // The daemon was killed after it had switched to this replica.
            return Ok(Outcome::Complete);
        }

        let replica = match ctx.node.prepared(&self.directory) {
            Some(replica) => replica,
            None => match replica::open_prepared(ctx, &self.directory).await {
                Err(error) if error.kind == Kind::Lost => return Ok(Outcome::Impossible(error)),
                opened => opened?,
            },
        };

        // After a crash before the switch, the request is repeated, and the cluster confirms it again.
        let outcome = self.ask(ctx, &replica).await?;
        if matches!(outcome, Outcome::Complete) {
            reached("join: activated");
            replica::switch_to(ctx, replica).await?;
        }
        Ok(outcome)
    }
}

impl Finish for ActivateMember {
    const NAME: &'static str = "activate member";

    async fn finish(self, ctx: &Context) -> Result<Outcome> {
        let outcome = self.activate(ctx).await?;
        if matches!(outcome, Outcome::Complete) {
            // A start in progress may have read its object from the former replica.
            gate::drain(ctx).await;
            for object in &self.deleted {
                ctx.jobs.undo(ctx, object).await?;
            }
        }
        Ok(outcome)
    }
}

/// Returns an error if this server is already a member of a cluster.
pub(super) fn require_standalone(ctx: &Context) -> Result<()> {
    if !member::is_clustered(ctx) {
        return Ok(());
    }

    let status = ctx.db.status();
    let problem = status.problem.clone().filter(|_| status.is_removed());
    let text = "This server is already clustered";
    Err(Error::conflict(problem.map_or(text.to_owned(), |reason| format!("{text}: {reason}"))))
}
