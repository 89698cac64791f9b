//! Jobs that lose the quorum between two steps. Their members node3 and node4 stay up, and the other two voters restart.

use std::sync::mpsc::{SyncSender, sync_channel};
use std::thread;

use base::failpoint;
use parking_lot::Mutex;
use tokio::runtime::{self, Handle};

use super::client::LIMIT;
use super::*;

/// The failpoints at which daemons of this process wait for their test.
static STOPS: Mutex<Vec<Stop>> = Mutex::new(Vec::new());

struct Stop {
    name: &'static str,
    daemons: [runtime::Id; 2],
    /// The first message reports the arrival, and the daemon continues when the second one is received.
    rendezvous: SyncSender<()>,
}

#[test]
fn the_sender_of_a_volume_waits_for_the_quorum() -> Outcome {
    move_volume("volume: inserted")
}

#[test]
fn the_receiver_of_a_volume_waits_for_the_quorum() -> Outcome {
    move_volume("volume: filled")
}

#[test]
fn the_end_of_a_move_waits_for_the_quorum() -> Outcome {
    move_volume("volume: moved")
}

#[test]
fn a_move_reaches_a_receiver_without_a_quorum() -> Outcome {
    move_instance("move: begun")
}

#[test]
fn the_last_round_of_a_move_waits_for_the_quorum() -> Outcome {
    move_instance("move: stopped")
}

#[test]
fn a_snapshot_waits_for_the_quorum() -> Outcome {
    let mut members = cluster()?;
    members[2].on("node3").launch("web", json!({}))?;

    let url = "/1.0/instances/web";
    interrupt(&mut members, "snapshot: copied", |three| three.snapshot(url, "first"))?;
    assert_eq!(members[2].snapshots(url)?, ["first"]);
    Ok(())
}

fn move_volume(failpoint: &'static str) -> Outcome {
    let directory = "local/custom/default_data";
    let mut members = cluster()?;
    members[2].post(LOCAL, json!({"name": "data"}))?;
    members[2].write(directory, "kept");

    let request = json!({"source": {"location": "node3"}});
    interrupt(&mut members, failpoint, |three| {
        three.on("node4").post(&format!("{LOCAL}/data"), request).map(drop)
    })?;
    assert_eq!([members[2].stored(), members[3].read(directory)], ["", "kept"]);
    Ok(())
}

fn move_instance(failpoint: &'static str) -> Outcome {
    let mut members = cluster()?;
    members[2].on("node3").launch("web", json!({}))?;

    interrupt(&mut members, failpoint, |three| three.on("node4").relocate("web", json!({})))?;
    assert!(members[3].containers.instance("web").is_some());
    assert_eq!(members[2].stored(), "");
    Ok(())
}

/// Sends a request to node3, whose job continues from a failpoint without a quorum.
fn interrupt(
    members: &mut [Member; 4],
    name: &'static str,
    request: impl FnOnce(&Member) -> Outcome + Send,
) -> Outcome {
    let [one, two, three, four] = members;
    let working = [&*three, &*four];
    let voters = [&*one, &*two, &*three].map(|member| member.ctx().node.id());
    for member in working {
        wait_until_eq(|| Vec::from_iter(member.ctx().db.status().voters), voters);
    }

    let (rendezvous, daemon) = sync_channel(0);
    let daemons = working.map(|member| member.block_on(async { Handle::current().id() }));
    STOPS.lock().push(Stop { name, daemons, rendezvous });
    failpoint::set_handler(wait_for_test);

    thread::scope(move |scope| {
        let job = scope.spawn(move || request(working[0]));
        daemon.recv_timeout(LIMIT).expect("the job reaches the failpoint");
        one.power_off();
        two.power_off();
        wait_until_eq(|| working.map(|member| member.ctx().db.status().quorum), [false; 2]);

        daemon.recv().unwrap();
        rejected(working[0].post("/1.0/profiles", json!({"name": "new"})), "no majority");
        one.start();
        job.join().unwrap()
    })
}

fn wait_for_test(name: &str) {
    let Ok(daemon) = Handle::try_current() else { return };
    let is_due = |stop: &mut Stop| stop.name == name && stop.daemons.contains(&daemon.id());
    let Some(Stop { rendezvous, .. }) = STOPS.lock().extract_if(.., is_due).next() else { return };

    // An error means that the test has failed.
    let _ = tokio::task::block_in_place(|| rendezvous.send(()).and_then(|()| rendezvous.send(())));
}
