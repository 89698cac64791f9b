//! The history of the cluster. Each member records its own changes, and a request merges them.

use futures::future::join_all;
use lxd_member::access::Caller;
use lxd_member::context::Context;
use lxd_member::db::tables::members::{self, State};
use lxd_member::error::{ErrorContext, Result};
use lxd_member::history;
use lxd_member::peers::lookup::{self, OtherMember};
use lxd_member::tasks::{LastRun, Task};
use shared_api::events::{Change, History};
use shared_api::paths;
use std::io;
use std::path::Path;
use std::time::Duration;

/// Pause between two writes of the file. A crash loses the changes of this time.
const PAUSE: Duration = Duration::from_millis(200);

/// The requested part of the history.
#[derive(Clone, Copy, Debug)]
pub struct Selection<'a> {
    /// A part of the action, the object's URL, the detail or the author's identity.
    pub search: &'a str,
    /// The number of the latest changes.
    pub limit: usize,
}

/// Returns the changes that a caller may see, of all members that respond. It needs no quorum.
pub async fn of_cluster(ctx: &Context, who: &Caller, wanted: Selection<'_>) -> Result<History> {
    lxd_resources::model::member::require_clustered(ctx)?;
    // The limit applies to the visible changes.
    let limit = if who.sees_everything() { wanted.limit } else { usize::MAX };
    let selection = Selection { limit, ..wanted };

    let mut changes = own(ctx, selection).await?;
    let mut missing = ctx.db.read_local(members::list).await?;
    missing.retain(|member| member.id != ctx.node.id() && member.state != State::Joining);
    let others = lookup::answering(ctx).await?;
    let answers = join_all(others.iter().map(|member| ask(ctx, member, selection))).await;
    for (member, answer) in others.iter().zip(answers) {
        let Some(answer) = answer else { continue };
        changes.extend(answer);
        missing.retain(|other| other.id != member.id);
    }
    let missing = missing.into_iter().map(|member| member.name).collect();
    let changes = changes.into_iter().filter_map(|change| who.view_of_entry(change)).collect();
    Ok(History { changes: select(changes, wanted), missing })
}

/// Returns the changes that this member has recorded.
pub async fn own(ctx: &Context, selection: Selection<'_>) -> Result<Vec<Change>> {
    Ok(select(with_file(ctx, history::History::read).await?, selection))
}

/// The task that writes the queued changes.
pub struct Recorder;

impl Task<Context> for Recorder {
    const RUNS_AT_START: bool = false;

    async fn run(&mut self, ctx: &Context) -> Result<()> {
        append(ctx, Vec::new()).await
    }

    async fn wake_up(&mut self, ctx: &Context, _: LastRun) {
        tokio::time::sleep(PAUSE).await;
        ctx.events.history().queued().await;
    }
}

/// Writes these changes and the queued ones. A failure is only logged, because the changes were made.
pub async fn write(ctx: &Context, changes: Vec<Change>) {
    let _ = append(ctx, changes).await;
}

/// Returns all changes of a member that is about to be removed, if it responds.
pub(super) async fn of_leaving(ctx: &Context, name: &str) -> Option<Vec<Change>> {
    let member = lookup::by_name(ctx, name).await.ok()??;
    ask(ctx, &member, Selection { search: "", limit: usize::MAX }).await
}

/// Deletes the history of a server that leaves its cluster.
pub(super) async fn clear(ctx: &Context) {
    if let Err(error) = with_file(ctx, history::History::clear).await {
        tracing::warn!("The history of the former cluster remains: {}", error.chain());
    }
}

async fn append(ctx: &Context, changes: Vec<Change>) -> Result<()> {
    let written = with_file(ctx, |history, path| history.write(path, changes)).await;
    written.inspect_err(|error| tracing::warn!("Changes were not recorded: {}", error.chain()))
}

async fn ask(ctx: &Context, member: &OtherMember, selection: Selection<'_>) -> Option<Vec<Change>> {
    let query = [("search", selection.search), ("limit", &selection.limit.to_string())];
    lookup::ask(ctx, member, &paths::with_query(paths::INTERNAL_CLUSTER_HISTORY, &query)).await
}

fn select(mut changes: Vec<Change>, Selection { search, limit }: Selection<'_>) -> Vec<Change> {
    changes.retain(|Change { action, source, detail, requestor, .. }| {
        [action, source, detail, &requestor.identity].iter().any(|text| text.contains(search))
    });
    changes.sort_by_key(|change| change.timestamp);
    changes.split_off(changes.len().saturating_sub(limit))
}

async fn with_file<T: Send + 'static>(
    ctx: &Context,
    work: impl FnOnce(&history::History, &Path) -> io::Result<T> + Send + 'static,
) -> Result<T> {
    let events = ctx.events.clone();
    let path = ctx.dir.join("history.jsonl");
    let done = tokio::task::spawn_blocking(move || work(events.history(), &path)).await;
    done.context("wait for the history")?.context("access the history")
}
