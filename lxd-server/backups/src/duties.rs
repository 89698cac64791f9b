//! Backups, restore tests, prunes and checks as operations, and the records of their results.

use super::access::Access;
use super::contents::Item;
use super::runs::Turn;
use super::shared;
use super::{announce, check, create, prune, restore, task};
use base::clock;
use base::id::TargetId;
use futures::{FutureExt, TryFutureExt};
use jiff::Timestamp;
use lxd_control::protection::describe_damage;
use lxd_member::access::Caller;
use lxd_member::context::Context;
use lxd_member::db::new_id;
use lxd_member::db::tables::backup_records::{self as table, Duty, Failure, Key, Record};
use lxd_member::db::tables::instances::Instance;
use lxd_member::error::{Error, Result};
use lxd_member::operations::{NewOperation, Progress};
use shared_api::backups::Subject;
use shared_api::operations::Operation;
use shared_api::paths;

/// The work of one run in a repository.
#[derive(Clone, Debug)]
pub(super) enum Work {
    Backup(Item),
    Test(Box<Instance>),
    Prune,
    Check,
}

/// The result of work that has reached its end.
enum Outcome {
    Checked(check::Verdict),
    /// The backups with the records of these keys exist.
    Saved(Vec<Key>),
    Done,
}

/// The reason for a run.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Occasion {
    Request,
    Schedule,
    /// An earlier run for this time of the schedule has not succeeded, or has not recorded that.
    Retry(Timestamp),
}

impl Occasion {
    pub(super) fn is_scheduled(self) -> bool {
        self != Self::Request
    }
}

impl Outcome {
    /// Copies the result into the record of its work.
    fn apply(&self, record: &mut Record) {
        match self {
            Self::Checked(verdict) => verdict.apply(record),
            Self::Saved(_) | Self::Done => {}
        }
    }

    /// Returns the result of the operation. Damage fails it, although the check needs no retry.
    fn conclude(self, access: &Access) -> Result<()> {
        match self {
            Self::Checked(check::Verdict { damage: Some(damage), .. }) => {
                Err(Error::invalid(describe_damage(&access.target.name, &damage)))
            }
            _ => Ok(()),
        }
    }
}

impl Work {
    /// Returns the key of this work's record in a target.
    pub(super) fn key(&self, target: TargetId) -> Key {
        let (duty, volume) = match self {
            Self::Backup(item) => (Duty::Backup, item.volume()),
            Self::Test(row) => (Duty::Test, Some(row.id.volume())),
            Self::Prune => (Duty::Prune, None),
            Self::Check => (Duty::Check, None),
        };
        Key { target, volume, duty }
    }

    fn subject(&self) -> Subject {
        match self {
            Self::Backup(item) => item.subject(),
            Self::Test(row) => Item::Instance(row.clone()).subject(),
            Self::Prune | Self::Check => Item::Database.subject(),
        }
    }

    fn task(&self) -> NewOperation {
        let subject = self.subject();
        let description = match self {
            Self::Backup(_) => format!("Backing up {}", subject.kind.name()),
            Self::Test(_) => "Testing backup".to_owned(),
            Self::Prune => "Pruning backups".to_owned(),
            Self::Check => "Checking backups".to_owned(),
        };
        task(&description, &subject)
    }
}

/// Starts work for a client.
pub(super) fn request(
    ctx: &Context,
    who: &Caller,
    access: Access,
    work: Work,
) -> Result<Operation> {
    let who = who.clone();
    let operations = ctx.operations.clone();
    let ctx = ctx.clone();
    operations.spawn(work.task(), move |progress| async move {
        let _turn = Turn::take(&ctx, &access, work.key(access.target.id), &progress).await?;
        run(&ctx, &who, &access, &work, Occasion::Request, &progress).await
    })
}

/// Ends scheduled work, so that it does not delay the end of the daemon. It is due again after the next start.
pub fn interrupt_schedules(ctx: &Context) {
    shared::state(ctx).interruption.cancel();
}

/// Starts scheduled work, unless another member has changed the record since it was `seen`.
pub(super) async fn start(
    ctx: &Context,
    access: Access,
    turn: Turn,
    work: Work,
    occasion: Occasion,
    seen: &Record,
) -> Result<()> {
    let interruption = shared::state(ctx).interruption.clone();
    let key = work.key(access.target.id);

    // The turn precedes the claim, so a member that reads the claim and asks for the run finds it alive. A claim that a
    // crash leaves behind turns the next run into a retry.
    let id = new_id();
    let claimed = &Record { run: Some(access.run), ..seen.clone() };
    let claim = ctx.db.write_idempotent(|tx| {
        if table::get(tx, key)? == *seen {
            table::store(tx, id, key, claimed)?;
        }
        Ok(table::get(tx, key)? == *claimed)
    });
    if interruption.is_cancelled() || !claim.await? {
        return Ok(());
    }

    let operations = ctx.operations.clone();
    let ctx = ctx.clone();
    let started = operations.spawn(work.task(), move |progress| async move {
        let _turn = turn;
        let done = run(&ctx, &Caller::Daemon, &access, &work, occasion, &progress).await;
        done.inspect_err(|error| {
            let duty = key.duty.name();
            let subject = work.subject();
            let target = access.target.name.as_str();
            tracing::warn!(target, duty, %subject, "Scheduled work has failed: {}", error.chain());

            if !shared::state(&ctx).interruption.is_cancelled() {
                // The event has no error, because restricted clients must not see the address of the target.
                let source = paths::of_target(paths::BACKUP_TARGET, target);
                let event = format!("offsite-{duty}-failed");
                announce(&ctx, &Caller::Daemon, &event, source, &subject);
            }
        })
    });

    let id = started?.id;
    tokio::spawn(async move {
        if interruption.run_until_cancelled(operations.wait(id, None)).await.is_none() {
            // The operation may have ended in the meantime.
            let _ = operations.cancel(id).await;
        }
    });
    Ok(())
}

/// Does the work, and stores its success or failure in its record. The caller has taken a [`Turn`].
async fn run(
    ctx: &Context,
    who: &Caller,
    access: &Access,
    work: &Work,
    occasion: Occasion,
    progress: &Progress,
) -> Result<()> {
    let began = clock::now();
    let done = match work {
        Work::Backup(item) => create::back_up(ctx, who, access, item, occasion, progress)
            .map_ok(Outcome::Saved)
            .boxed(),
        Work::Test(row) => {
            let tested = restore::run_test(ctx, who, access, row, progress);
            let exact = tested.and_then(|()| async move { restore::require_exact(access) });
            exact.map_ok(|()| Outcome::Done).boxed()
        }
        Work::Prune => {
            prune::run(ctx, who, access, occasion, progress).map_ok(|()| Outcome::Done).boxed()
        }
        Work::Check => check::run(ctx, access, occasion, progress).map_ok(Outcome::Checked).boxed(),
    };
    let done = done.await;

    // The client of a failed request sees the error. Only a test says something about the backups.
    let is_result = matches!(work, Work::Test(_)) && progress.check_cancelled().is_ok();
    let is_interrupted = shared::state(ctx).interruption.is_cancelled();
    let is_unrecorded = done.is_err() && (is_interrupted || !occasion.is_scheduled() && !is_result);
    if is_unrecorded {
        return done?.conclude(access);
    }

    let keys = match &done {
        Ok(Outcome::Saved(keys)) => keys.clone(),
        _ => vec![work.key(access.target.id)],
    };
    let ids = Vec::from_iter(keys.iter().map(|_| new_id()));
    let date = clock::now();
    let recorded = ctx.db.write_idempotent(|tx| {
        for (&key, &id) in keys.iter().zip(&ids) {
            let mut record = table::get(tx, key)?;
            record.run.take_if(|run| *run == access.run);
            match (&done, record.failure.take()) {
                (Ok(outcome), _) => {
                    outcome.apply(&mut record);
                    record.succeeded = Some(began);
                    record.served = occasion.is_scheduled().then_some(began).or(record.served);
                }
                (Err(error), earlier) => {
                    // A repetition of this write finds its own date, and does not count the failure twice.
                    let count = earlier.map_or(1, |old| old.count + u32::from(old.date != date));
                    record.failure = Some(Failure { date, error: error.message.clone(), count });
                }
            }
            table::store(tx, id, key, &record)?;
        }
        Ok(())
    });
    let recorded = recorded.await;

    done?.conclude(access).and(recorded)
}
