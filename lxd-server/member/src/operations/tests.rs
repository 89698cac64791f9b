//! Tests the lifecycle of operations.

use base::id::MemberId;
use shared_api::events::Kind;
use tokio::sync::oneshot;

use super::*;
use crate::access::{Action, Caller, Entity, Principal, Proof, Rights};
use crate::events::Filter;

fn registry() -> Operations {
    Operations::new(Events::default())
}

fn task(description: &str) -> NewOperation {
    NewOperation {
        description: description.to_owned(),
        may_cancel: true,
        ..NewOperation::default()
    }
}

#[tokio::test]
async fn states_and_progress_are_published() {
    let events = Events::default();
    events.set_location(MemberId::new(1), "n1");
    let mut published = events.subscribe(Filter { kinds: vec![Kind::Operation], project: None });
    let operations = Operations::new(events);
    let started = operations.spawn(task("Joining cluster"), |progress| async move {
        progress.set_metadata(Map::from_iter([("step".to_owned(), "trust".into())]));
        Ok(())
    });
    let started = started.unwrap();
    assert_eq!((started.status_code, &*started.location), (StatusCode::Running, "n1"));
    let ended = operations.wait(started.id, None).await.unwrap();
    assert_eq!(ended.status_code, StatusCode::Success);
    for (status, step) in [
        ("Pending", None),
        ("Running", None),
        ("Running", Some("trust")),
        ("Success", Some("trust")),
    ] {
        let event = published.next().await.unwrap();
        assert_eq!(event.metadata["status"], status);
        assert_eq!(event.metadata["metadata"]["step"].as_str(), step);
    }
}

#[tokio::test]
async fn an_operation_waits_for_its_lock_before_the_request_is_answered() {
    let operations = registry();
    let order = Arc::new(tokio::sync::Mutex::new(Vec::new()));
    let held = order.lock().await;

    let shared = Arc::clone(&order);
    let work = |_| async move {
        shared.lock().await.push("operation");
        Ok(())
    };
    begin_operations(async { operations.spawn(task("a"), work) }).await.unwrap();

    drop(held);
    assert_eq!(*order.lock().await, ["operation"]);
}

#[tokio::test]
async fn errors_and_panics_fail_the_operation() {
    let operations = registry();
    let rejected = operations.spawn(task("a"), |_| async { Err(Error::conflict("taken")) });
    let panicked = operations.spawn(task("b"), |_| async { panic!("a bug") });
    for (operation, text) in [(rejected, "taken"), (panicked, "The operation's task panicked")] {
        let ended = operations.wait(operation.unwrap().id, None).await.unwrap();
        assert_eq!((ended.status_code, &*ended.err), (StatusCode::Failure, text));
    }
    operations.idle().await;
}

#[tokio::test]
async fn cancelled_work_runs_until_it_returns() {
    let operations = registry();
    let (cancelled, was_cancelled) = oneshot::channel();
    let operation = operations.spawn(task("a"), |progress| async move {
        progress.cancelled().await;
        cancelled.send(()).unwrap();
        progress.check_cancelled()
    });
    let id = operation.unwrap().id;
    let waited = operations.wait(id, Some(Duration::ZERO)).await.unwrap();
    assert_eq!(waited.status_code, StatusCode::Running);
    operations.cancel(id).await.unwrap();
    was_cancelled.await.unwrap();
    assert_eq!(operations.get(id).unwrap().status_code, StatusCode::Cancelled);
    let again = operations.cancel(id).await.unwrap_err();
    assert_eq!(again.message, "Only running operations can be cancelled");
    let unknown = operations.get(Uuid::nil()).unwrap_err();
    assert_eq!(
        (unknown.kind, &*unknown.message),
        (crate::error::Kind::NotFound, "Operation not found")
    );
}

#[tokio::test(start_paused = true)]
async fn results_of_completed_operations_are_kept_for_slow_clients() {
    let operations = registry();
    let id = operations.spawn(task("a"), |_| async { Ok(()) }).unwrap().id;
    assert_eq!(operations.wait(id, None).await.unwrap().status_code, StatusCode::Success);
    assert_eq!(operations.list(None).len(), 1);
    tokio::time::advance(limits::OPERATION_LINGER).await;
    while !operations.list(None).is_empty() {
        tokio::task::yield_now().await;
    }
    assert_eq!(operations.get(id).unwrap().status_code, StatusCode::Success);
    tokio::time::advance(limits::OPERATION_RESULT).await;
    while operations.get(id).is_ok() {
        tokio::task::yield_now().await;
    }
}

#[tokio::test]
async fn lists_contain_the_operations_of_one_project() {
    let operations = registry();
    for project in [None, Some("default"), Some("blue")] {
        let task = NewOperation { project: project.map(str::to_owned), ..task("a") };
        operations.spawn(task, |_| async { Ok(()) }).unwrap();
    }
    assert_eq!(operations.list(None).len(), 3);
    assert_eq!(operations.list(Some("default")).len(), 2);
}

#[tokio::test]
async fn the_number_of_operations_is_limited() {
    let operations = registry();
    for _ in 0..limits::OPERATIONS_MAX {
        operations.spawn(task("a"), |_| async { Ok(()) }).unwrap();
    }
    let rejected = operations.spawn(task("a"), |_| async { Ok(()) }).unwrap_err();
    assert_eq!(rejected.message, "Too many operations");
}

#[tokio::test]
async fn a_restricted_client_leaves_operations_for_others() {
    let operations = registry();
    let spawn_all = |name: &str, rights| {
        let principal = Principal::of_certificate(name, name, rights);
        let who = Caller::client(Proof::Token(1), principal, ([127, 0, 0, 1], 1).into());
        let spawn = || operations.spawn(task("a"), |_| async { Ok(()) }).ok();
        let permit = Permit::new(&who, Action::View, Entity::Server);
        PERMIT.sync_scope(permit, || std::iter::from_fn(spawn).count())
    };

    assert_eq!(spawn_all("first", Rights::default()), limits::OPERATIONS_MAX / 2);
    assert_eq!(spawn_all("second", Rights::default()), limits::OPERATIONS_MAX / 4);
    assert_eq!(spawn_all("admin", Rights::of_admin()), limits::OPERATIONS_MAX / 4);
}
