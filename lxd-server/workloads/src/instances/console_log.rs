//! The log of an instance's console, as a stream.

use super::{outages, overtaken, require_name};
use base::clock;
use futures::{Stream, stream};
use host::instance::{self, ConsoleLog, LogExcerpt};
use lxd_member::context::Context;
use lxd_member::db::tables::instances::{self, Instance};
use lxd_member::error::{Error, ErrorContext, Result};
use lxd_resources::model::expand;
use lxd_resources::model::host_parts::OnHost;
use lxd_resources::model::locks::instance_lock;
use std::io;
use std::time::Duration;
use tokio::task::spawn_blocking;

/// The pause after a look without new output. Watches of inotify would count against a limit of the whole host.
const INTERVAL: Duration = Duration::from_millis(100);

/// A client's position in the log of an instance.
struct Reader {
    ctx: Context,
    /// The instance as the client has named it.
    named: Instance,
    excerpt: LogExcerpt,
    log: ConsoleLog,
    phase: Phase,
}

/// The output that a reader is returning.
#[derive(Clone, Copy)]
enum Phase {
    /// The output from before the request, which new output follows.
    Stored,
    New,
    Last,
}

/// Returns the present log of an instance of this member.
pub async fn read_console_log(
    ctx: &Context,
    project: &str,
    name: &str,
    excerpt: LogExcerpt,
) -> Result<impl Stream<Item = Result<Vec<u8>>> + use<>> {
    let reader = Reader::open(ctx, project, name, excerpt, Phase::Last).await?;
    Ok(stream::try_unfold(reader, Reader::next))
}

/// Like [`read_console_log`], and continues with new output until the instance is stopped and no start is pending, or
/// until the end of the excerpt. An empty line precedes the new records. The stream fails if the instance moves or the
/// daemon stops.
pub async fn follow_console_log(
    ctx: &Context,
    project: &str,
    name: &str,
    excerpt: LogExcerpt,
) -> Result<impl Stream<Item = Result<Vec<u8>>> + use<>> {
    let reader = Reader::open(ctx, project, name, excerpt, Phase::Stored).await?;
    Ok(stream::try_unfold(reader, Reader::next))
}

impl Reader {
    async fn open(
        ctx: &Context,
        project: &str,
        name: &str,
        excerpt: LogExcerpt,
        phase: Phase,
    ) -> Result<Self> {
        let named = ctx.db.read_local(|tx| expand::find(tx, project, name)).await?.row;
        let directory = instance::records(&ctx.dir, named.id);
        let log = blocking(move || ConsoleLog::open(&directory, excerpt)).await?;
        Ok(Self { ctx: ctx.clone(), named, excerpt, log, phase })
    }

    async fn next(mut self) -> Result<Option<(Vec<u8>, Self)>> {
        let mut has_looked = false;
        loop {
            let mut output;
            (output, self) = blocking(move || Ok((self.log.read()?, self))).await?;

            match self.phase {
                _ if !output.is_empty() => {}
                Phase::Stored => {
                    self.phase = Phase::New;
                    output.extend(self.excerpt.has_records.then_some(b'\n'));
                }
                Phase::New => {
                    if has_looked {
                        let pause = tokio::time::sleep(INTERVAL);
                        let pause = self.ctx.stop.run_until_cancelled(pause).await;
                        pause.ok_or_else(|| Error::unavailable("The daemon is stopping"))?;
                    }
                    self = self.look().await?;
                    has_looked = true;
                }
                Phase::Last => {
                    output = self.log.finish();
                    return Ok((!output.is_empty()).then_some((output, self)));
                }
            }

            if !output.is_empty() {
                return Ok(Some((output, self)));
            }
        }
    }

    /// Looks for new output.
    async fn look(mut self) -> Result<Self> {
        // The last output is written before the instance counts as stopped.
        if self.excerpt.until.is_some_and(|until| until < clock::now()) || self.is_over().await? {
            self.phase = Phase::Last;
        }

        self = blocking(move || self.log.refresh().map(|()| self)).await?;
        if self.log.has_output() || matches!(self.phase, Phase::Last) {
            self.require_same_place().await?;
        }
        Ok(self)
    }

    /// Returns whether the instance stays stopped. A restart passes through these states in the order of the checks, so
    /// it cannot escape all of them.
    async fn is_over(&self) -> Result<bool> {
        let ctx = &self.ctx;
        let id = self.named.id;
        Ok(!ctx.runtime().is_running(id)
            && !ctx.local.is_running(id).await?
            && !outages::is_retried(ctx, id)
            && !ctx.jobs.is_locked(&instance_lock(id))
            && !ctx.runtime().is_running(id))
    }

    /// Returns an error if the instance has left this member, or the name for which the client was authorised.
    async fn require_same_place(&self) -> Result<()> {
        match self.ctx.db.read_local(|tx| instances::by_id(tx, self.named.id)).await? {
            Some(row) if row.node != self.ctx.node.id() => Err(overtaken()),
            Some(row) => require_name(&row, &self.named),
            None => Ok(()),
        }
    }
}

async fn blocking<T: Send + 'static>(
    read: impl FnOnce() -> io::Result<T> + Send + 'static,
) -> Result<T> {
    spawn_blocking(read).await.context("wait for the log")?.context("read the log of the console")
}
