//! The guard, which ends containers with the lease of their host.

use std::fs;
use std::io::ErrorKind;
use std::os::unix::fs::MetadataExt;
use std::process::Command;
use std::time::Duration;

use containers::{
    Address, Container, Device, Ending, Guard, Link, Mark, Nic, Proxy, Running, Side, Spec,
    wait_for_removal,
};
use rustix::time::{ClockId, clock_gettime};

use crate::sandbox::{HELPER, MAPPED, Sandbox, inside, on_host, sh, start, text, wait_until};

/// A lease that outlasts every test.
const LONG: Duration = Duration::from_secs(3600);
/// A lease whose end a test waits for. The containers already run when it begins.
const SHORT: Duration = Duration::from_secs(4);

fn now() -> Duration {
    clock_gettime(ClockId::Boottime).try_into().unwrap()
}

fn guard_of(sandbox: &Sandbox) -> Guard {
    fs::create_dir_all(sandbox.path("run")).unwrap();
    Guard::new(&sandbox.path("run"))
}

/// Starts the guard with a lease of this length, and returns its process id.
fn lease(sandbox: &Sandbox, length: Duration) -> i32 {
    let arguments = guard_of(sandbox).start_arguments(now() + length);
    let output = Command::new(HELPER).args(arguments).output().unwrap();
    assert!(output.status.success(), "{}", text(&output.stderr));
    fs::read_to_string(sandbox.path("run/guard.pid")).unwrap().parse().unwrap()
}

fn is_alive(pid: i32) -> bool {
    fs::read_to_string(format!("/proc/{pid}/status")).is_ok_and(|text| !text.contains("(zombie)"))
}

fn wait_for_end(running: &Running) {
    wait_until("the end of the container", || {
        !is_alive(running.monitor) && !is_alive(running.init)
    });
}

/// Returns the reason why a container does not start.
fn rejection(container: &Container, spec: &Spec) -> String {
    container.prepare(spec, HELPER.as_ref()).unwrap();
    let output = Command::new(HELPER).args(container.start_arguments()).output().unwrap();
    assert_eq!(
        (output.status.code(), container.running(), container.ended()),
        (Some(1), None, None)
    );
    text(&output.stderr).trim().to_owned()
}

/// Returns the description of a container with an interface and a proxy.
fn connected(sandbox: &Sandbox, id: &str) -> Spec {
    let host_name = format!("veth{id}");
    let name = "eth0".to_owned();
    let link = Link::PointToPoint;
    let nic =
        Nic { host_name, name, hwaddr: None, mtu: None, link, routes: Vec::new(), vlan: None };
    let tcp = |port: &str| Address::Tcp(format!("127.0.0.1:{port}").parse().unwrap());
    let proxy = Proxy {
        listens_on: Side::Host,
        routes: vec![(tcp(&format!("808{id}")), tcp("80"))],
        header: false,
        socket: (0, 0, 0o600),
        user: (0, 0),
        interface: None,
    };
    let devices = [("a".to_owned(), Device::Nic(nic)), ("b".to_owned(), Device::Proxy(proxy))];
    Spec { devices: devices.into(), ..sandbox.spec(id, MAPPED) }
}

/// Starts a container whose init changes its user, after which the kernel does not kill it with its monitor.
fn start_with_other_user(sandbox: &Sandbox, id: &str) -> Running {
    let spec = sandbox.spec(id, MAPPED);
    fs::write(spec.root.join("etc/passwd"), "root:x:0:0::/:/bin/sh\nuser:x:7:7::/:/bin/sh\n")
        .unwrap();
    let init = "#!/bin/sh\nexec start-stop-daemon -S -c 7:7 -n none -a sleep -x /bin/sleep 86400\n";
    fs::write(spec.root.join("sbin/init"), init).unwrap();
    let running = start(&sandbox.container(id), &spec);
    let status = || fs::read_to_string(format!("/proc/{}/status", running.init)).unwrap();
    wait_until("the change of the user", || status().contains("Uid:\t1000007"));
    running
}

#[test]
fn only_guarded_containers_end_with_the_lease() {
    inside("guard::only_guarded_containers_end_with_the_lease", |sandbox| async move {
        let guard = guard_of(&sandbox);
        let spec = connected(&sandbox, "1");
        let container = sandbox.container("1");
        let running = start(&container, &spec);
        let [(frozen, frozen_run), (_, unmarked)] = ["2", "3"].map(|id| sandbox.start(id, MAPPED));
        frozen.freeze().unwrap();
        for id in ["1", "2"] {
            let error = guard.set_mark(id, Some(Mark::Guarded)).unwrap_err();
            assert_eq!(error.kind(), ErrorKind::NotConnected);
        }
        let pid = lease(&sandbox, SHORT);
        wait_until("the end of the guard", || !is_alive(pid));
        for (container, running) in [(&container, &running), (&frozen, &frozen_run)] {
            wait_for_end(running);
            assert_eq!(container.ended(), None);
            assert!(container.directory().join("ended").exists(), "the monitor has cleaned up");
        }
        assert_eq!(sh(&unmarked, "hostname"), "c3");

        let reason = "this member has no lease for protected instances: the guard is not running";
        assert_eq!(rejection(&container, &spec), reason);
        lease(&sandbox, LONG);
        let running = start(&container, &spec);
        container.halt().unwrap();
        wait_for_end(&running);
        assert_eq!(container.ended().unwrap().target, Ending::Stop);
    });
}

#[test]
fn the_lease_is_extended_and_never_shortened() {
    inside("guard::the_lease_is_extended_and_never_shortened", |sandbox| async move {
        let guard = guard_of(&sandbox);
        let (_, running) = sandbox.start("1", MAPPED);
        let pid = lease(&sandbox, SHORT);
        let first_end = now() + SHORT;
        guard.extend(now() + LONG).unwrap();
        guard.set_mark("1", Some(Mark::Guarded)).unwrap();
        guard.set_mark("1", Some(Mark::Guarded)).unwrap();
        guard.extend(now()).unwrap();
        assert_eq!(lease(&sandbox, Duration::ZERO), pid);
        wait_until("the end of the first lease", || now() > first_end + Guard::MARGIN);
        assert!(is_alive(pid));
        assert_eq!(sh(&running, "hostname"), "c1");
    });
}

#[test]
fn a_lease_can_be_shortened() {
    inside("guard::a_lease_can_be_shortened", |sandbox| async move {
        let guard = guard_of(&sandbox);
        let (_, running) = sandbox.start("1", MAPPED);
        lease(&sandbox, LONG);
        guard.set_mark("1", Some(Mark::Guarded)).unwrap();

        guard.set_lease(now() + 2 * Guard::MARGIN).unwrap();
        wait_for_end(&running);
    });
}

#[test]
fn the_kernel_enforces_the_lease_of_a_stopped_guard() {
    inside("guard::the_kernel_enforces_the_lease_of_a_stopped_guard", |sandbox| async move {
        let guard = guard_of(&sandbox);
        let (container, running) = sandbox.start("1", MAPPED);
        let error = guard.set_mark("1", Some(Mark::Guarded)).unwrap_err();
        assert_eq!(error.kind(), ErrorKind::NotConnected);
        let pid = lease(&sandbox, SHORT);
        // The namespace of this test has only one sweeper.
        on_host(&format!("kill -STOP {pid} $(pgrep -x lxd-sweeper)"));
        // With a copy of the lock, the sweeper would prevent the next guard.
        on_host("open=$(ls -l /proc/$(pgrep -x lxd-sweeper)/fd) && ! echo $open | grep guard.pid");
        let error = guard.extend(now() + LONG).unwrap_err();
        // The socket closes if the lease ends first.
        assert!(matches!(error.kind(), ErrorKind::TimedOut | ErrorKind::NotConnected), "{error}");
        wait_for_end(&running);
        assert_eq!(container.ended(), None);
        assert!(!container.directory().join("ended").exists(), "the monitor was killed");
        assert_ne!(lease(&sandbox, LONG), pid);
    });
}

#[test]
fn containers_end_with_a_killed_guard_and_start_again() {
    inside("guard::containers_end_with_a_killed_guard_and_start_again", |sandbox| async move {
        let guard = guard_of(&sandbox);
        let pid = lease(&sandbox, LONG);
        let specs = ["1", "2"].map(|id| (sandbox.container(id), connected(&sandbox, id)));
        guard.set_mark("1", Some(Mark::Guarded)).unwrap();
        let [marked_first, frozen] =
            specs.each_ref().map(|(container, spec)| start(container, spec));
        let other_user = start_with_other_user(&sandbox, "3");
        let (_, released) = sandbox.start("4", MAPPED);
        for id in ["2", "3", "4"] {
            guard.set_mark(id, Some(Mark::Guarded)).unwrap();
        }
        guard.set_mark("4", None).unwrap();
        sandbox.container("2").freeze().unwrap();

        on_host(&format!("kill -9 {pid}"));
        [marked_first, frozen, other_user].iter().for_each(wait_for_end);
        assert_eq!(sh(&released, "hostname"), "c4");
        lease(&sandbox, LONG);
        wait_for_removal(&["veth1".to_owned(), "veth2".to_owned()]);
        for (container, spec) in &specs {
            assert_eq!(container.ended(), None);
            assert_eq!(sh(&start(container, spec), "ls /sys/class/net"), "eth0\nlo");
        }
    });
}

#[test]
fn containers_that_outlive_their_monitor_are_ended() {
    inside("guard::containers_that_outlive_their_monitor_are_ended", |sandbox| async move {
        let frozen = sandbox.container("1");
        let spec = connected(&sandbox, "1");
        let runs = [start(&frozen, &spec), start_with_other_user(&sandbox, "2")];
        frozen.freeze().unwrap();
        for running in &runs {
            on_host(&format!("kill -9 {}", running.monitor));
            wait_until("the end of the monitor", || !is_alive(running.monitor));
        }
        assert!(is_alive(runs[1].init));
        guard_of(&sandbox).set_mark("2", Some(Mark::Revoked)).unwrap();
        assert!(!is_alive(runs[1].init));

        frozen.end_orphan().unwrap();
        wait_for_removal(&["veth1".to_owned()]);
        assert_eq!(sh(&start(&frozen, &spec), "hostname"), "c1");
    });
}

#[test]
fn revoked_containers_are_killed_and_do_not_start() {
    inside("guard::revoked_containers_are_killed_and_do_not_start", |sandbox| async move {
        let guard = guard_of(&sandbox);
        let container = sandbox.container("1");
        let spec = connected(&sandbox, "1");
        let running = start(&container, &spec);
        guard.set_mark("1", Some(Mark::Revoked)).unwrap();
        wait_for_end(&running);
        assert_eq!(container.ended(), None);
        fs::remove_dir_all(container.directory()).unwrap();
        assert_eq!(guard.marks(), [("1".to_owned(), Mark::Revoked)].into());
        let reason = "another member may have taken over the instance";
        assert_eq!(rejection(&container, &spec), reason);

        // The mark appears in the middle of a start.
        let [mark, saved] = ["run/1.lease", "saved"].map(|name| sandbox.path(name));
        fs::rename(&mark, &saved).unwrap();
        let raw = format!("lxc.hook.pre-start = /bin/mv {} {}", saved.display(), mark.display());
        assert_eq!(rejection(&container, &Spec { raw, ..spec.clone() }), reason);
        assert_eq!(on_host("ls /sys/class/net"), "lo");
        guard.set_mark("1", None).unwrap();
        start(&container, &spec);
    });
}

#[test]
fn interrupted_containers_shut_down_as_after_a_power_failure() {
    let name = "guard::interrupted_containers_shut_down_as_after_a_power_failure";
    inside(name, |sandbox| async move {
        let container = sandbox.container("1");
        let spec = sandbox.spec("1", MAPPED);
        let running = start(&container, &spec);
        container.freeze().unwrap();
        container.interrupt().unwrap();
        wait_for_end(&running);
        assert_eq!(container.ended(), None);

        let running = start(&container, &spec);
        container.halt().unwrap();
        wait_for_end(&running);
        container.interrupt().unwrap();
        assert_eq!(container.ended().unwrap().target, Ending::Stop);
    });
}

#[test]
fn the_socket_is_private_and_works_in_a_long_path() {
    inside("guard::the_socket_is_private_and_works_in_a_long_path", |sandbox| async move {
        let directory = sandbox.path(&"x".repeat(200));
        fs::create_dir(&directory).unwrap();
        let arguments = Guard::new(&directory).start_arguments(now() + LONG);
        let helpers = [(); 3].map(|()| Command::new(HELPER).args(&arguments).spawn().unwrap());
        assert_eq!(helpers.map(|mut helper| helper.wait().unwrap().success()), [true; 3]);
        assert_eq!(on_host("pgrep -cx -r R,S,D lxd-guard"), "1");
        assert_eq!(fs::metadata(directory.join("guard.socket")).unwrap().mode() & 0o077, 0);
    });
}
