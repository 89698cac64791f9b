//! The usage of members and instances during the last week.
//!
//! Each member stores the samples that it takes in files, and sends a copy to one other member. A request merges the
//! files of all responding members. The history therefore needs no part in moves and failovers, and is still available
//! while its member is down.

mod files;
mod sampler;
mod series;

pub use sampler::Sampler;
pub use series::{Average, Period, Sample};

use base::clock;
use base::id::{InstanceId, MemberId};
use base::limits;
use futures::future::join_all;
use lxd_member::context::Context;
use lxd_member::db::Tx;
use lxd_member::db::tables::members;
use lxd_member::error::{Error, ErrorContext, Result};
use lxd_member::peers::lookup::{self, OtherMember};
use lxd_resources::model::expand;
use serde::{Deserialize, Serialize};
use shared_api::paths;
use shared_api::usage::Usage;
use std::fmt;
use std::path::PathBuf;
use tokio::task::spawn_blocking;
use tokio::time::timeout;

/// The folder of the files in the daemon's directory.
const FOLDER: &str = "usage";

/// The subject of samples. Its id follows a rename, and never passes to a namesake.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum Subject {
    Member(MemberId),
    Instance(InstanceId),
}

/// A request for the samples that a member has.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub struct Question {
    subject: Subject,
    period: Period,
}

/// The samples that a member has taken at one time.
pub type Samples = Vec<(Subject, Sample)>;

/// Returns the usage of an instance. Needs neither a quorum nor its owner.
pub async fn of_instance(
    ctx: &Context,
    project: &str,
    name: &str,
    period: Period,
) -> Result<Usage> {
    let find = |tx: &mut Tx<'_>| expand::find(tx, project, name).map(|found| found.row.id);
    let id = match ctx.db.read_local(find).await {
        Ok(id) => id,
        // This member may not know a new instance yet.
        Err(_) => ctx.db.read(find).await?,
    };
    collect(ctx, Question { subject: Subject::Instance(id), period }).await
}

/// Returns the usage of a member's host. Needs neither a quorum nor that member.
pub async fn of_member(ctx: &Context, name: &str, period: Period) -> Result<Usage> {
    let member = ctx.db.read_local(|tx| members::by_name(tx, name)).await?;
    let member = member.ok_or_else(|| Error::not_found("Cluster member not found"))?;
    collect(ctx, Question { subject: Subject::Member(member.id), period }).await
}

/// Returns the averages of the samples in this member's files.
pub async fn answer(ctx: &Context, question: Question) -> Result<Vec<Average>> {
    let folder = folder(ctx);
    let read = spawn_blocking(move || files::read(&folder, question.subject)).await;
    let samples = read.context("wait for the usage")?.context("read the usage")?;
    Ok(series::averages(samples, question.period, clock::now().as_second()))
}

/// Adds samples to this member's files.
pub async fn store(ctx: &Context, samples: Samples) -> Result<()> {
    let folder = folder(ctx);
    let written = spawn_blocking(move || files::write(&folder, &samples)).await;
    written.context("wait for the usage")?.context("store the usage")
}

impl fmt::Display for Subject {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Member(id) => write!(f, "member-{id}"),
            Self::Instance(id) => write!(f, "instance-{id}"),
        }
    }
}

async fn collect(ctx: &Context, question: Question) -> Result<Usage> {
    let others = lookup::answering(ctx).await?;
    let answers = join_all(others.iter().map(|member| ask(member, question))).await;

    let mut all = answer(ctx, question).await?;
    all.extend(answers.into_iter().flatten().flatten());
    Ok(series::merge(all, question.period))
}

/// Returns the averages of another member, unless it does not answer in time.
async fn ask(member: &OtherMember, question: Question) -> Option<Vec<Average>> {
    let answer = member.remote.post(paths::INTERNAL_USAGE, &question);
    timeout(limits::STATE_TIMEOUT, answer).await.ok()?.ok()
}

fn folder(ctx: &Context) -> PathBuf {
    ctx.dir.join(FOLDER)
}
