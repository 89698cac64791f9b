//! The guard of a fake host. Like the real one, it does not depend on the daemon.

use std::collections::BTreeMap;
use std::io;
use std::path::PathBuf;
use std::sync::Arc;
use std::thread;
use std::time::Duration;

use base::clock::since_boot;
use base::id::InstanceId;
use host::instance::Guard as _;
use host::instance::{Error, Mark};

use super::{Container, Fake, Hosts, State};

/// The lease and the marks of a host.
#[derive(Default)]
pub(super) struct Guard {
    /// The time at which the guard kills its containers, or `None` if no guard runs.
    pub(super) deadline: Option<Duration>,
    pub(super) marks: BTreeMap<InstanceId, Mark>,
}

impl Guard {
    /// Rejects the start of a container that its mark does not allow.
    pub(super) fn admit(&self, id: InstanceId) -> Result<(), Error> {
        let reason = match (self.marks.get(&id), self.deadline) {
            (Some(Mark::Revoked), _) => "another member may have taken over the instance",
            (Some(Mark::Guarded), None) => "this member has no lease for protected instances",
            _ => return Ok(()),
        };
        Err(Error::Start(reason.to_owned()))
    }
}

impl State {
    pub(super) fn guard(&mut self, host: &Fake) -> &mut Guard {
        self.guards.entry(host.root.clone()).or_default()
    }

    /// Ends the guards whose deadline has passed, with their containers.
    pub(super) fn enforce_leases(&mut self) {
        let now = since_boot();
        let mut expired = Vec::<(PathBuf, InstanceId)>::new();
        for (host, guard) in &mut self.guards {
            if guard.deadline.take_if(|deadline| *deadline <= now).is_some() {
                expired.extend(guard.marks.keys().map(|id| (host.clone(), *id)));
            }
        }
        for (host, id) in expired {
            self.kill(|container| container.host == host && container.instance.id == id);
        }
    }

    /// Ends containers without a record.
    pub(super) fn kill(&mut self, is_killed: impl Fn(&Container) -> bool) {
        let killed =
            self.containers.values().chain(&self.paused).filter(|container| is_killed(container));
        self.violations.extend(killed.flat_map(Container::lost_volumes));
        self.containers.retain(|_, container| !is_killed(container));
        self.paused.retain(|container| !is_killed(container));
    }
}

impl Fake {
    pub(super) fn change_mark(&self, id: InstanceId, mark: Option<Mark>) -> io::Result<()> {
        let mut state = self.hosts.state();
        let is_this =
            |container: &Container| container.host == self.root && container.instance.id == id;
        let is_running = state.containers.values().chain(&state.paused).any(is_this);
        let guard = state.guard(self);
        match mark {
            Some(mark) => guard.marks.insert(id, mark),
            None => guard.marks.remove(&id),
        };
        match mark {
            Some(Mark::Guarded) if is_running && guard.deadline.is_none() => return Err(no_guard()),
            Some(Mark::Revoked) => state.kill(is_this),
            _ => {}
        }
        Ok(())
    }

    pub(super) fn set_deadline(&self, until: Duration) -> io::Result<()> {
        let mut state = self.hosts.state();
        let guard = state.guard(self);
        if guard.deadline.is_none() {
            self.wait_until_deadline();
        }
        guard.deadline = Some(until.saturating_sub(containers::Guard::MARGIN));
        drop(state);
        self.hosts.state().guard(self).deadline.map(drop).ok_or_else(no_guard)
    }

    /// Enforces the lease even if nothing else accesses the state. Each access also does, because this thread can be late.
    fn wait_until_deadline(&self) {
        let hosts = Arc::downgrade(&self.hosts.0);
        let root = self.root.clone();
        let deadline = move || Hosts(hosts.upgrade()?).state().guards.get(&root)?.deadline;
        thread::spawn(move || {
            while let Some(deadline) = deadline() {
                // The lease can be shortened meanwhile.
                thread::sleep(deadline.saturating_sub(since_boot()).min(Duration::from_secs(1)));
            }
        });
    }
}

fn no_guard() -> io::Error {
    io::Error::new(io::ErrorKind::NotConnected, "the guard is not running")
}

#[tokio::test]
async fn marked_containers_need_the_lease() {
    use super::prepared;
    use host::instance::Runtime;

    let hosts = Hosts::default();
    let dir = tempfile::tempdir().unwrap();
    let host = hosts.add(dir.path());
    let start = async || host.start(&prepared(&host).await).await;
    let rejection = async || start().await.unwrap_err().to_string();
    let id = prepared(&host).await.id;
    start().await.unwrap();
    let error = host.set_mark(id, Some(Mark::Guarded)).await.unwrap_err();
    assert_eq!(error.kind(), io::ErrorKind::NotConnected);
    // On a busy machine, this short lease ends before it is confirmed.
    let _ = host.set_lease(since_boot() + containers::Guard::MARGIN.mul_f32(1.1)).await;
    host.end(id).unwrap().await.unwrap();
    assert_eq!(host.ended(id), None);
    assert!(rejection().await.contains("no lease"));

    host.set_lease(since_boot() + Duration::from_secs(3600)).await.unwrap();
    start().await.unwrap();
    host.interrupt(id).await.unwrap();
    assert_eq!((host.is_running(id), host.ended(id)), (false, None));
    start().await.unwrap();
    host.set_mark(id, Some(Mark::Revoked)).await.unwrap();
    assert!(!host.is_running(id));
    assert!(rejection().await.contains("may have taken over"));

    host.set_mark(id, Some(Mark::Guarded)).await.unwrap();
    host.cut_power();
    assert!(rejection().await.contains("no lease"));
    host.set_mark(id, None).await.unwrap();
    start().await.unwrap();
    assert!(host.violations().is_empty());
}
