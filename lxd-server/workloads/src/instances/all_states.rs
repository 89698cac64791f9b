//! Changes the power state of all instances of a project, on all members.
//!
//! The member that receives the request lists the instances and sends each owner its share. An instance that moves in the
//! meantime is therefore reported, and not missed. A failure does not keep the other instances from changing.

use super::resume::{AT_ONCE, by_priority};
use super::state::{self, Action};
use super::{dependencies, require_here};
use crate::data::pause;
use base::id::{InstanceId, MemberId};
use futures::future::join_all;
use futures::{StreamExt, stream};
use lxd_member::access::Caller;
use lxd_member::context::Context;
use lxd_member::db::tables::instances::{self, Instance, State};
use lxd_member::db::tables::members;
use lxd_member::db::{Tx, quorum_wait};
use lxd_member::error::{Error, Kind, Result};
use lxd_member::operations::NewOperation;
use lxd_member::peers::lookup;
use lxd_resources::model::expand::{self, Expanded};
use lxd_resources::model::host_parts::OnHost;
use lxd_resources::model::names::instance_url;
use serde::{Deserialize, Serialize};
use shared_api::events::Requestor;
use shared_api::instances::InstanceStatePut;
use shared_api::operations::Operation;
use shared_api::paths;
use std::collections::BTreeMap;

/// Number of failures that an error names, and of the instances of one member in it.
const NAMED_MAX: usize = 20;

/// One member's share of a request for all instances.
#[derive(Deserialize, Serialize)]
pub struct StateChanges {
    project: String,
    instances: Vec<InstanceId>,
    state: InstanceStatePut,
    author: Requestor,
}

/// Changes the power state of all instances of a project. The operation only succeeds if each has reached that state.
pub async fn change_all(
    ctx: &Context,
    who: &Caller,
    project: &str,
    request: InstanceStatePut,
) -> Result<Operation> {
    let action = Action::parse(&request)?;
    let Latest { value: mut rows, outage } =
        Latest::read(ctx, |tx| instances::in_project(tx, project)).await?;
    rows.retain(|row| row.state == State::Ready);

    let urls = rows.iter().map(|row| instance_url(project, &row.name)).collect();
    let task = NewOperation {
        description: action.description().to_owned(),
        resources: [("instances".to_owned(), urls)].into(),
        project: Some(project.to_owned()),
        may_cancel: false,
    };
    let mut shares = BTreeMap::<MemberId, Vec<Instance>>::new();
    for row in rows {
        shares.entry(row.node).or_default().push(row);
    }

    let ctx = ctx.clone();
    let who = who.clone();
    let project = project.to_owned();
    let operations = ctx.operations.clone();
    let work = async move {
        let each = shares.iter().map(|(owner, rows)| {
            let changes = StateChanges {
                project: project.clone(),
                instances: rows.iter().map(|row| row.id).collect(),
                state: request.clone(),
                author: who.author(),
            };
            Box::pin(changes.delegate(&ctx, &who, *owner, rows))
        });
        let mut failures = join_all(each).await.concat();
        failures.extend(outage.map(|error| format!("Instances may be missing: {}", error.message)));

        if failures.is_empty() {
            return Ok(());
        }
        let list = shortened(failures).join("\n - ");
        Err(Error::invalid(format_args!("Some instances failed to {}:\n - {list}", request.action)))
    };

    // Instances start and stop without a quorum, so waiting for one would only delay them.
    operations.spawn(task, |_| quorum_wait::since(None, work))
}

impl StateChanges {
    /// Applies the changes that the member `sender` has delegated, and returns a line for each failure.
    pub async fn serve(&self, ctx: &Context, sender: Caller) -> Result<Vec<String>> {
        let who = sender.acting_for(self.author.clone());
        quorum_wait::since(None, Box::pin(self.apply(ctx, &who))).await
    }

    /// Lets the owner of these instances apply the changes, and returns a line for each failure.
    async fn delegate(
        self,
        ctx: &Context,
        who: &Caller,
        owner: MemberId,
        rows: &[Instance],
    ) -> Vec<String> {
        let applied = match owner == ctx.node.id() {
            true => self.apply(ctx, who).await,
            false => self.send(ctx, owner).await,
        };
        let error = match applied {
            Ok(failures) => return failures,
            Err(error) => error,
        };

        let member = ctx.db.read_local(|tx| members::get(tx, owner)).await.ok().flatten();
        let member = member.map(|member| member.name).unwrap_or_default();
        let names = shortened(rows.iter().map(|row| row.name.clone()).collect()).join(", ");
        vec![format!("{names} on cluster member \"{member}\": {}", error.message)]
    }

    async fn send(&self, ctx: &Context, owner: MemberId) -> Result<Vec<String>> {
        let member = lookup::if_answering(ctx, owner).await?;
        let member = member.ok_or_else(|| Error::unavailable("The member does not respond"))?;

        tokio::select! {
            answer = member.remote.compute(paths::INTERNAL_INSTANCES, self) => answer,
            () = lookup::gone(ctx, owner) => Err(member.remote.lost()),
        }
    }

    async fn apply(&self, ctx: &Context, who: &Caller) -> Result<Vec<String>> {
        let action = Action::parse(&self.state)?;
        let read = Latest::read(ctx, |tx| {
            let rows = self.instances.iter().filter_map(|id| instances::by_id(tx, *id).transpose());
            let rows = rows.collect::<Result<Vec<_>>>()?;
            expand::expand_all(tx, rows)
        });
        let all = read.await?.value;

        let mut failures = Vec::new();
        for batch in batches(action, all) {
            // A clean stop may have no time limit, and must not delay the others.
            let at_once = if matches!(action, Action::Stop(_)) { batch.len() } else { AT_ONCE };
            let each = stream::iter(batch).map(|instance| async move {
                let error = Box::pin(self.change(ctx, who, &instance, action)).await.err()?;
                Some(format!("{}: {}", instance.row.name, error.message))
            });
            let results: Vec<_> = each.buffer_unordered(at_once).collect().await;
            failures.extend(results.into_iter().flatten());
        }
        failures.sort();
        Ok(failures)
    }

    /// Changes one instance, unless the action does not concern it.
    async fn change(
        &self,
        ctx: &Context,
        who: &Caller,
        instance: &Expanded,
        action: Action,
    ) -> Result<()> {
        let id = instance.row.id;
        require_here(ctx, id, &self.project).await?;
        let action = match action {
            Action::Start if pause::is_indefinite(ctx, id) => Action::Unfreeze,
            Action::Restart(_) if !ctx.runtime().is_running(id) => return Ok(()),
            action => action,
        };

        // Only the attempt waits for other work on the instance, which may start or stop it.
        match state::run(ctx, who, instance, &action).await {
            Err(error) if error.kind == Kind::Invalid && is_reached(ctx, id, action) => Ok(()),
            changed => changed,
        }
    }
}

/// The result of a read that falls back to this member's copy of the database.
struct Latest<T> {
    value: T,
    /// The reason why the value may be outdated.
    outage: Option<Error>,
}

impl<T: Send + 'static> Latest<T> {
    async fn read(
        ctx: &Context,
        work: impl Fn(&mut Tx<'_>) -> Result<T> + Send + Sync,
    ) -> Result<Self> {
        match ctx.db.read(&work).await {
            Err(error) if error.kind == Kind::Unavailable => {
                Ok(Self { value: ctx.db.read_local(&work).await?, outage: Some(error) })
            }
            read => Ok(Self { value: read?, outage: None }),
        }
    }
}

/// Splits instances into batches that change one after another, in the order of a shutdown or a boot.
fn batches(action: Action, all: Vec<Expanded>) -> Vec<Vec<Expanded>> {
    match action {
        Action::Stop(_) | Action::Freeze => dependencies::stop_order(all),
        Action::Start | Action::Restart(_) | Action::Unfreeze => by_priority(all)
            .flat_map(|group| dependencies::stop_order(group).into_iter().rev())
            .collect(),
    }
}

/// Returns whether an action has nothing left to do for an instance.
fn is_reached(ctx: &Context, id: InstanceId, action: Action) -> bool {
    let is_running = ctx.runtime().is_running(id);
    match action {
        Action::Start => is_running,
        Action::Stop(_) => !is_running,
        Action::Restart(_) => false,
        Action::Freeze => !is_running || ctx.runtime().is_frozen(id),
        Action::Unfreeze => !is_running || !ctx.runtime().is_frozen(id),
    }
}

/// Keeps the first texts, and counts the others.
fn shortened(mut texts: Vec<String>) -> Vec<String> {
    if texts.len() > NAMED_MAX {
        let others = texts.split_off(NAMED_MAX).len();
        texts.push(format!("and {others} more"));
    }
    texts
}
