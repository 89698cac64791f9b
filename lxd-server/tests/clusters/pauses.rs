//! Jobs and clients that pause and resume one instance at the same time.

use base::id::InstanceId;
use lxd_member::error::{Error, Result};
use lxd_resources::model::host_parts::OnHost;
use lxd_resources::model::locks::instance_lock;
use lxd_workloads::data::pause;
use tokio::sync::oneshot;
use tokio::task::JoinHandle;

use super::*;

#[test]
fn a_pause_lasts_until_its_last_job_ends() -> Outcome {
    let one = member()?;
    for result in [Ok(()), Err(Error::invalid("the disk is full"))] {
        let first = Copying::begin(&one);
        let second = Copying::begin(&one);
        first.end(result);
        assert!(is_frozen(&one));

        one.snapshot(&format!("{LOCAL}/data"), "")?;
        assert!(is_frozen(&one));

        second.end(Ok(()));
        assert!(!is_frozen(&one));
    }
    Ok(())
}

#[test]
fn the_rollback_of_an_aborted_job_leaves_the_pause_to_the_others() -> Outcome {
    let one = member()?;
    let first = Copying::begin(&one);
    let second = Copying::begin(&one);
    first.job.abort();
    assert!(one.block_on(first.job).unwrap_err().is_cancelled());

    let mut rollback = Box::pin(one.ctx().jobs.recover(one.ctx()));
    let _ = one.block_on(async { futures::poll!(&mut rollback) });
    assert!(is_frozen(&one));

    second.end(Ok(()));
    assert!(!is_frozen(&one));
    Ok(())
}

#[test]
fn a_job_leaves_the_pause_of_a_client() -> Outcome {
    let one = member()?;
    one.act("web", "freeze")?;
    Copying::begin(&one).end(Ok(()));
    Copying::begin(&one).end(Err(Error::invalid("the disk is full")));
    assert!(is_frozen(&one));
    Ok(())
}

#[test]
fn clients_change_the_state_after_the_pause_of_a_job() -> Outcome {
    let one = member()?;
    let lock = instance_lock(id(&one));
    // The first `unfreeze` meets the pause of a job, and the second one also that of a client.
    let steps = [
        ("unfreeze", "Running"),
        ("freeze", "Frozen"),
        ("unfreeze", "Running"),
        ("stop", "Stopped"),
    ];

    for (action, status) in steps {
        let copying = Copying::begin(&one);
        let operation = one.begin("PUT", "/1.0/instances/web/state", json!({"action": action}))?;
        wait_until_eq(|| one.ctx().jobs.is_locked(&lock), true);

        // Further jobs neither wait for the client nor let it continue.
        Copying::begin(&one).end(Ok(()));
        assert!(is_frozen(&one), "{action}");

        copying.end(Ok(()));
        one.wait(operation)?;
        assert_eq!(one.get("/1.0/instances/web")?["status"], status, "{action}");
    }
    Ok(())
}

/// A job in the middle of a step for which it has paused `web`.
struct Copying<'a> {
    member: &'a Member,
    result: oneshot::Sender<Result<()>>,
    job: JoinHandle<Result<()>>,
}

impl<'a> Copying<'a> {
    fn begin(member: &'a Member) -> Self {
        let (result, ended) = oneshot::channel();
        let (report, paused) = oneshot::channel();
        let step = async move {
            report.send(()).unwrap();
            ended.await.unwrap()
        };

        let ctx = member.ctx().clone();
        let ids = [id(member)];
        member.block_on(async {
            let job = tokio::spawn(async move {
                ctx.jobs
                    .run(&ctx, "Copying", [], async |job| {
                        pause::during(&ctx, job, &ids, &[], step).await
                    })
                    .await
            });
            paused.await.unwrap();
            Self { member, result, job }
        })
    }

    fn end(self, result: Result<()>) {
        let is_ok = result.is_ok();
        self.result.send(result).unwrap();
        assert_eq!(self.member.block_on(self.job).unwrap().is_ok(), is_ok);
    }
}

/// Returns a member on which `web` runs with the volume `data`.
fn member() -> Outcome<Member> {
    let [one] = cluster()?;
    one.post(LOCAL, json!({"name": "data"}))?;
    one.launch("web", disk("data"))?;
    Ok(one)
}

fn id(member: &Member) -> InstanceId {
    member.containers.instance("web").unwrap().id
}

fn is_frozen(member: &Member) -> bool {
    member.ctx().runtime().is_frozen(id(member))
}

#[test]
fn a_paused_instance_is_paused_after_a_move() -> Outcome {
    let [one, two] = cluster()?;
    one.on("node1").launch("web", json!({}))?;
    one.act("web", "freeze")?;

    one.relocate("web", json!({"pool": "other"}))?;
    assert_eq!(one.places(), "web Frozen node1");

    two.containers.set_fault(Some(Fault::Start));
    rejected(one.on("node2").relocate("web", json!({})), "does not start");
    assert_eq!(one.places(), "web Frozen node1");

    two.containers.set_fault(None);
    one.on("node2").relocate("web", json!({}))?;
    assert_eq!(one.places(), "web Frozen node2");
    Ok(())
}
