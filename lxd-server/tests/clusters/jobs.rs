//! Tests of jobs with the context of a real daemon. Steps create files in its directory, and undo actions delete them.

use lxd_member::context::Context;
use lxd_member::error::{Error, Result};
use lxd_member::events::Events;
use lxd_member::jobs::{Action, Finish, Jobs, Object, Outcome, Undo, finish, undo};
use lxd_member::operations::NewOperation;
use lxd_server::daemon;
use serde::{Deserialize, Serialize};
use shared_api::operations::StatusCode;
use std::fs;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;
use tokio::sync::{Barrier, oneshot};
use tokio::task::JoinHandle;

const ACTIONS: &[Action] = &[undo::<DeleteFile>(), finish::<WriteFile>()];

/// Deletes the file `NAME`. Fails while the file `NAME.locked` exists.
#[derive(Serialize, Deserialize)]
struct DeleteFile(String);

impl Undo for DeleteFile {
    const NAME: &'static str = "delete file";

    async fn undo(self, ctx: &Context) -> Result<()> {
        if exists(ctx, &format!("{}.locked", self.0)) {
            return Err(Error::internal("the file is locked"));
        }
        let _ = fs::remove_file(ctx.dir.join(self.0));
        Ok(())
    }
}

/// Writes the file `NAME`. Fails while the file `NAME.locked` exists, and is impossible if `NAME.rejected` exists.
#[derive(Serialize, Deserialize)]
struct WriteFile(String);

impl Finish for WriteFile {
    const NAME: &'static str = "write file";

    async fn finish(self, ctx: &Context) -> Result<Outcome> {
        if exists(ctx, &format!("{}.locked", self.0)) {
            return Err(Error::internal("the file is locked"));
        }
        if exists(ctx, &format!("{}.rejected", self.0)) {
            return Ok(Outcome::Impossible(Error::forbidden("the file is not allowed")));
        }
        write(ctx, &self.0);
        Ok(Outcome::Complete)
    }
}

struct Fixture {
    ctx: Context,
    jobs: Jobs,
    _dir: tempfile::TempDir,
}

impl Fixture {
    async fn new() -> Self {
        let dir = tempfile::tempdir().unwrap();
        let runtime = crate::fake::Hosts::default().add(dir.path());
        let ctx = daemon::start(dir.path(), None, Events::default(), runtime).await.unwrap();
        let jobs = Jobs::open(ACTIONS, &ctx.local).await.unwrap();
        Self { ctx, jobs, _dir: dir }
    }

    /// Returns the jobs as the next start of the daemon finds them. Running jobs count as killed.
    async fn jobs_after_restart(&self) -> Jobs {
        Jobs::open(ACTIONS, &self.ctx.local).await.unwrap()
    }

    /// Runs a job that creates files and then fails with `error`, if it is given.
    async fn create(&self, object: &str, files: &[&str], error: Option<Error>) -> Result<()> {
        self.jobs
            .run(&self.ctx, "Creating files", [file(object)], async |job| {
                for name in files {
                    job.undo(&DeleteFile((*name).to_owned())).await?;
                    write(&self.ctx, name);
                }
                error.map_or(Ok(()), Err)
            })
            .await
    }

    /// Starts a job that creates a file and then waits forever. Returns when the file exists.
    async fn start_blocked_job(&self, name: &'static str, finishes: bool) {
        let ctx = self.ctx.clone();
        let jobs = self.jobs.clone();
        let (reached, started) = oneshot::channel();
        tokio::spawn(async move {
            let job = jobs.run(&ctx, "Creating files", [file(name)], async |job| {
                job.undo(&DeleteFile(name.to_owned())).await?;
                write(&ctx, name);
                if finishes {
                    write(&ctx, "end.locked");
                    let error = job.must_finish(WriteFile("end".to_owned())).await.unwrap_err();
                    assert!(error.message.ends_with("the file is locked"), "{error}");
                }
                reached.send(()).unwrap();
                std::future::pending::<Result<()>>().await
            });
            job.await
        });
        started.await.unwrap();
    }

    async fn stop(self) {
        daemon::stop(&self.ctx, daemon::StopReason::Restart).await;
    }
}

fn file(name: &str) -> Object {
    Object::named("file", name)
}

fn write(ctx: &Context, name: &str) {
    fs::write(ctx.dir.join(name), "").unwrap();
}

fn remove(ctx: &Context, name: &str) {
    fs::remove_file(ctx.dir.join(name)).unwrap();
}

fn exists(ctx: &Context, name: &str) -> bool {
    ctx.dir.join(name).exists()
}

async fn wait_until(condition: impl Fn() -> bool) {
    let reached = async {
        while !condition() {
            tokio::time::sleep(Duration::from_millis(10)).await;
        }
    };
    tokio::time::timeout(Duration::from_secs(30), reached).await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn jobs_on_different_objects_run_concurrently() {
    let fixture = Fixture::new().await;
    let all = Arc::new(Barrier::new(50));
    let jobs = (0..50).map(|number| {
        let ctx = fixture.ctx.clone();
        let jobs = fixture.jobs.clone();
        let all = all.clone();
        tokio::spawn(async move {
            let name = number.to_string();
            let job = jobs.run(&ctx, "Creating files", [file(&name)], async |job| {
                job.undo(&DeleteFile(name.clone())).await?;
                write(&ctx, &name);
                // No job continues before all have started.
                all.wait().await;
                Ok(())
            });
            job.await
        })
    });
    for job in Vec::from_iter(jobs) {
        job.await.unwrap().unwrap();
    }
    assert!((0..50).all(|number| exists(&fixture.ctx, &number.to_string())));
    assert_eq!(fixture.ctx.local.jobs().await.unwrap(), []);
    fixture.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn jobs_on_the_same_object_run_sequentially() {
    let fixture = Fixture::new().await;
    let running = Arc::new(AtomicUsize::new(0));
    let jobs = (0..50).map(|number| {
        let ctx = fixture.ctx.clone();
        let jobs = fixture.jobs.clone();
        let running = running.clone();
        // Pairs of objects that overlap, in both orders.
        let one = file("shared");
        let other = file(&(number % 3).to_string());
        let objects = if number % 2 == 0 { [one, other] } else { [other, one] };
        tokio::spawn(async move {
            let job = jobs.run(&ctx, "Counting", objects, async |_| {
                assert_eq!(running.fetch_add(1, Ordering::SeqCst), 0);
                tokio::task::yield_now().await;
                running.fetch_sub(1, Ordering::SeqCst);
                Ok(())
            });
            job.await
        })
    });
    for job in Vec::from_iter(jobs) {
        job.await.unwrap().unwrap();
    }
    fixture.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_failed_job_is_undone_and_reports_its_own_error() {
    let fixture = Fixture::new().await;
    let failed = fixture.create("a", &["a", "b"], Some(Error::conflict("taken"))).await;
    assert_eq!(failed.unwrap_err().message, "taken");
    assert!(!exists(&fixture.ctx, "a") && !exists(&fixture.ctx, "b"));
    fixture.create("a", &["a"], None).await.unwrap();
    assert!(exists(&fixture.ctx, "a"));
    assert_eq!(fixture.ctx.local.jobs().await.unwrap(), []);
    fixture.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_killed_job_is_rolled_back_at_the_next_start() {
    let fixture = Fixture::new().await;
    fixture.start_blocked_job("a", false).await;
    assert!(exists(&fixture.ctx, "a"));
    fixture.jobs_after_restart().await.recover(&fixture.ctx).await;
    assert!(!exists(&fixture.ctx, "a"));
    assert_eq!(fixture.ctx.local.jobs().await.unwrap(), []);
    fixture.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_job_killed_past_its_point_of_no_return_is_completed_at_the_next_start() {
    let fixture = Fixture::new().await;
    fixture.start_blocked_job("a", true).await;
    remove(&fixture.ctx, "end.locked");
    fixture.jobs_after_restart().await.recover(&fixture.ctx).await;
    assert!(exists(&fixture.ctx, "a") && exists(&fixture.ctx, "end"));
    assert_eq!(fixture.ctx.local.jobs().await.unwrap(), []);

    // If it cannot be completed, it is rolled back.
    fixture.start_blocked_job("b", true).await;
    remove(&fixture.ctx, "end.locked");
    write(&fixture.ctx, "end.rejected");
    fixture.jobs_after_restart().await.recover(&fixture.ctx).await;
    assert!(!exists(&fixture.ctx, "b"));
    assert_eq!(fixture.ctx.local.jobs().await.unwrap(), []);
    fixture.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_failed_undo_is_kept_and_reported_by_the_next_job() {
    let fixture = Fixture::new().await;
    write(&fixture.ctx, "a.locked");
    let failed = fixture.create("a", &["a", "b"], Some(Error::conflict("taken"))).await;
    let text = "taken; the rollback failed, too, and will be retried: Failed to delete file: the file is locked";
    assert_eq!(failed.unwrap_err().message, text);
    // Only the latest step is undone.
    assert!(exists(&fixture.ctx, "a") && !exists(&fixture.ctx, "b"));
    let next = fixture.create("a", &["c"], None).await.unwrap_err();
    let text = "An earlier job (Creating files) is still unfinished: Failed to delete file: the file is locked";
    assert_eq!(next.message, text);
    fixture.create("other", &["d"], None).await.unwrap();
    assert!(fixture.jobs_after_restart().await.is_unfinished(&file("a")));

    remove(&fixture.ctx, "a.locked");
    fixture.create("a", &["c"], None).await.unwrap();
    assert!(!exists(&fixture.ctx, "a") && exists(&fixture.ctx, "c"));
    assert_eq!(fixture.ctx.local.jobs().await.unwrap(), []);
    fixture.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_failed_undo_is_retried_without_another_job() {
    let fixture = Fixture::new().await;
    write(&fixture.ctx, "a.locked");
    let error = fixture.create("a", &["a"], Some(Error::conflict("taken"))).await.unwrap_err();
    assert!(error.message.starts_with("taken; the rollback failed"), "{error}");
    remove(&fixture.ctx, "a.locked");
    wait_until(|| !exists(&fixture.ctx, "a")).await;
    fixture.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_job_whose_task_panics_is_rolled_back() {
    let fixture = Fixture::new().await;
    let ctx = fixture.ctx.clone();
    let jobs = fixture.jobs.clone();
    let panicked: JoinHandle<Result<()>> = tokio::spawn(async move {
        let job = jobs.run(&ctx, "Creating files", [file("a")], async |job| {
            job.undo(&DeleteFile("a".to_owned())).await?;
            write(&ctx, "a");
            panic!("a bug")
        });
        job.await
    });
    assert!(panicked.await.unwrap_err().is_panic());
    fixture.create("a", &["b"], None).await.unwrap();
    assert!(!exists(&fixture.ctx, "a"));
    fixture.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn cancelling_takes_effect_between_steps_and_rolls_back() {
    let fixture = Fixture::new().await;
    let ctx = fixture.ctx.clone();
    let jobs = fixture.jobs.clone();
    let (started_sender, started) = oneshot::channel();
    let task = NewOperation { may_cancel: true, ..NewOperation::default() };
    let operation = fixture.ctx.operations.spawn(task, |progress| async move {
        let job = jobs.run(&ctx, "Creating files", [file("a")], async |job| {
            job.follow(&progress)?;
            job.undo(&DeleteFile("a".to_owned())).await?;
            started_sender.send(()).unwrap();
            progress.cancelled().await;
            // The current step is completed anyway.
            write(&ctx, "a");
            write(&ctx, "kept");
            job.undo(&DeleteFile("b".to_owned())).await?;
            write(&ctx, "b");
            Ok(())
        });
        job.await
    });
    let id = operation.unwrap().id;
    started.await.unwrap();
    fixture.ctx.operations.cancel(id).await.unwrap();
    assert_eq!(fixture.ctx.operations.get(id).unwrap().status_code, StatusCode::Cancelled);
    assert!(
        exists(&fixture.ctx, "kept") && !exists(&fixture.ctx, "a") && !exists(&fixture.ctx, "b")
    );
    fixture.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn records_of_another_version_are_kept() {
    let fixture = Fixture::new().await;
    let record = r#"{"description": "Flying", "objects": ["file \"a\""],
        "undo": [{"action": "land", "arguments": 1}], "finish": null}"#;
    for (id, record) in [(1, record), (2, "{}")] {
        fixture.ctx.local.save_job(uuid::Uuid::from_u128(id), record.to_owned()).await.unwrap();
    }
    let jobs = fixture.jobs_after_restart().await;
    jobs.recover(&fixture.ctx).await;
    let next = jobs.run(&fixture.ctx, "Next", [file("a")], async |_| Ok(())).await.unwrap_err();
    let text = "An earlier job (Flying) is still unfinished: Failed to land: this version of lxd does not support the action";
    assert_eq!(next.message, text);
    assert_eq!(fixture.ctx.local.jobs().await.unwrap().len(), 2);
    fixture.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_job_is_not_rolled_back_while_its_record_asks_for_its_completion() {
    let fixture = Fixture::new().await;
    let Fixture { ctx, jobs, .. } = &fixture;
    let sql = async |text| lxd_member::db::sql::execute_local(&ctx.local, &[], text).await.unwrap();
    write(ctx, "end.rejected");

    let failed = jobs.run(ctx, "Creating files", [file("a")], async |job| {
        job.undo(&DeleteFile("a".to_owned())).await?;
        write(ctx, "a");
        // From now on, only records with an action that completes the job can be written.
        sql("UPDATE jobs SET record = 'write file'").await;
        sql("ALTER TABLE jobs ADD COLUMN fault INTEGER CHECK (record LIKE '%write file%')").await;
        job.must_finish(WriteFile("end".to_owned())).await
    });
    let error = failed.await.unwrap_err();
    assert!(error.chain().contains("CHECK constraint failed"), "{error:?}");
    for _ in 0..2 {
        let error = fixture.create("a", &[], None).await.unwrap_err();
        assert!(error.message.contains("is still unfinished"), "{error}");
        assert!(exists(ctx, "a"));
    }

    sql("ALTER TABLE jobs DROP COLUMN fault").await;
    wait_until(|| !exists(ctx, "a")).await;
    fixture.stop().await;
}
