//! Machines that keep running while they move. The fake fails a test if a guest continues on two members.

use std::sync::mpsc::{self, RecvTimeoutError};
use std::thread;
use std::time::Duration;

use super::evacuation::{change, plan};
use super::mirrors::{
    DATA, ROOT, current, launch, read, store, synchronous, wait_until_current, write,
};
use super::replicas::{WEB, status};
use super::*;

/// The number of records on each disk.
const SLOTS: u64 = 50;
const WRITE_INTERVAL: Duration = Duration::from_millis(1);

fn move_live(client: &Client, target: &str) -> Outcome {
    client.on(target).relocate("web", json!({"live": true}))
}

/// Runs `work` while the guest writes numbers wherever it runs, and checks the acknowledged ones on `owner`.
fn while_writing(members: &[&Member], owner: &Member, work: impl FnOnce() -> Outcome) -> Outcome {
    let (working, done) = mpsc::channel::<()>();
    let volume = |number: u64| if number.is_multiple_of(2) { ROOT } else { DATA };
    let guest = move || {
        let mut number = 1;
        while done.recv_timeout(WRITE_INTERVAL) == Err(RecvTimeoutError::Timeout) {
            let write = |member: &&Member| write(member, volume(number), number % SLOTS, number);
            number += u64::from(members.iter().any(write));
        }
        number
    };

    let (outcome, next) = thread::scope(|scope| {
        let guest = scope.spawn(guest);
        let outcome = work();
        drop(working);
        (outcome, guest.join().unwrap())
    });

    assert!(next > 1, "the guest has written nothing");
    for number in next.saturating_sub(SLOTS).max(1)..next {
        assert_eq!(read(owner, volume(number), number % SLOTS), number);
    }
    outcome
}

#[test]
fn a_writing_guest_moves_with_its_disks_and_leaves_no_replica() -> Outcome {
    let [one, two, three] = cluster()?;
    launch(&one, json!({}))?;
    one.snapshot(WEB, "first")?;
    one.containers.take_calls();

    while_writing(&[&one, &two], &two, || move_live(&three, "node2"))?;
    assert_eq!(one.places(), "web Running node2");
    assert_eq!([one.containers.take_calls(), two.containers.take_calls()], [[""; 0]; 2]);
    assert_eq!(two.snapshots(WEB)?, ["first"]);
    assert_eq!(one.stored(), "");
    assert!(one.containers.instance("web").is_none() && !one.containers.has_reservations());
    wait_until_eq(|| status(&one, "web")["replicas"].take(), json!([]));
    assert_eq!(status(&one, "web")["guarded"], false);

    while_writing(&[&one, &two], &one, || move_live(&three, "node1"))
}

#[test]
fn the_guest_continues_on_its_member_after_a_failure() -> Outcome {
    let [one, two] = cluster()?;
    launch(&one, json!({}))?;
    one.containers.take_calls();

    for (member, fault, error) in [
        (&two, Fault::Start, "the host has a fault"),
        (&two, Fault::Memory, "Failed to move the running machine"),
        (&one, Fault::Memory, "Failed to move the running machine"),
    ] {
        member.containers.set_fault(Some(fault));
        rejected(while_writing(&[&one, &two], &one, || move_live(&one, "node2")), error);
        member.containers.set_fault(None);

        store(&one, ROOT, SLOTS, 1);
        assert_eq!(one.places(), "web Running node1");
        wait_until_eq(|| two.stored(), "");
        assert!(!two.containers.has_reservations(), "{fault:?}");
    }

    assert_eq!(one.containers.take_calls(), [""; 0]);
    while_writing(&[&one, &two], &two, || move_live(&one, "node2"))
}

#[test]
fn a_failed_move_leaves_no_base_that_its_tail_has_changed() -> Outcome {
    let [one, two, _three] = cluster()?;
    let mut request = synchronous();
    request["config"]["replicas.count"] = "2".into();
    launch(&one, request)?;
    wait_until_eq(|| current(&one), ["node2", "node3"]);

    // The receiver applies this write to its point. The owner then restores the contents that the point had.
    two.containers.set_fault(Some(Fault::Memory));
    let moved = while_writing(&[&one], &one, || move_live(&one, "node2"));
    rejected(moved, "Failed to move the running machine");
    two.containers.set_fault(None);
    for slot in 0..SLOTS {
        store(&one, ROOT, slot, 0);
    }

    move_live(&one, "node2")?;
    assert!((0..SLOTS).all(|slot| read(&two, ROOT, slot) == 0));
    Ok(())
}

#[test]
fn a_synchronous_machine_can_fail_over_as_soon_as_it_has_moved() -> Outcome {
    let [one, mut two, three] = cluster()?;
    launch(&one, synchronous())?;
    wait_until_current(&one, "node2");

    while_writing(&[&one, &two], &two, || move_live(&one, "node2"))?;
    store(&two, ROOT, SLOTS, 7);
    let holder = current(&one).pop().unwrap();
    two.power_off();

    wait_until_eq(|| one.places(), format!("web Running {holder}"));
    assert_eq!(read(if holder == "node1" { &one } else { &three }, ROOT, SLOTS), 7);
    assert_eq!(status(&one, "web")["last_failover"]["loss"], 0);
    Ok(())
}

#[test]
fn evacuations_follow_the_key_and_name_obstacles_beforehand() -> Outcome {
    let [one, two] = cluster()?;
    launch(&one, json!({}))?;
    let is_live = || one.get("/1.0/cluster/members/node1/evacuation").unwrap()[0]["live"].take();
    assert_eq!(is_live(), true);

    one.containers.take_calls();
    change(&two, "node1", "evacuate", "")?;
    change(&two, "node1", "restore", "")?;
    assert_eq!([one.containers.take_calls(), two.containers.take_calls()], [[""; 0]; 2]);

    two.containers.set_fault(Some(Fault::Processor));
    let reason =
        "The virtual machine cannot move without a restart: Member \"node2\": The CPU lacks avx2";
    rejected(move_live(&one, "node2"), reason);
    assert_eq!(plan(&two, "node1", "")?, [format!("web migrate node2 {reason}")]);
    assert_eq!(plan(&two, "node1", "migrate")?, ["web migrate node2"]);
    assert_eq!(is_live(), Value::Null);

    one.patch(WEB, config("cluster.evacuate", "live-migrate"))?;
    assert_eq!(plan(&two, "node1", "")?, [format!("web none {reason}")]);
    rejected(change(&two, "node1", "evacuate", ""), reason);
    change(&two, "node1", "evacuate", "auto")?;
    assert_eq!(two.containers.take_calls(), ["start web"]);
    Ok(())
}

#[test]
fn changes_and_pauses_prevent_a_live_move() -> Outcome {
    let [one, _two] = cluster()?;
    launch(&one, json!({}))?;

    let request = json!({"live": true, "pool": "other"});
    rejected(one.on("node2").relocate("web", request), "must stay the same");
    one.act("web", "freeze")?;
    rejected(move_live(&one, "node2"), "It is paused");
    assert_eq!(status(&one, "web")["replicas"], json!([]));
    Ok(())
}

#[test]
fn a_machine_only_restarts_without_live_if_it_has_to() -> Outcome {
    let [one, two] = cluster()?;
    launch(&one, json!({}))?;

    for (member, target, request, restarts) in [
        (&one, "node2", json!({}), false),
        (&two, "node1", json!({"live": false}), true),
        (&one, "node2", json!({"pool": "other"}), true),
    ] {
        member.containers.take_calls();
        one.on(target).relocate("web", request.clone())?;
        assert_eq!(!member.containers.take_calls().is_empty(), restarts, "{request}");
        assert_eq!(one.places(), format!("web Running {target}"));
    }
    Ok(())
}
