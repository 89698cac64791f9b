//! Runs the body of a test in a separate process with new network, mount and process namespaces.

use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::{Duration, Instant};

/// The environment variable with the temporary directory, which only the process in the new namespaces has.
const INSIDE: &str = "HOST_TEST_INSIDE";

/// Temporary directories of a test.
pub(crate) struct Sandbox {
    root: PathBuf,
}

impl Sandbox {
    /// Returns the daemon's directory, which is empty at first.
    pub(crate) fn root(&self) -> PathBuf {
        let root = self.root.join("lxd");
        fs::create_dir_all(&root).unwrap();
        root
    }

    /// Returns a directory for other files.
    pub(crate) fn scratch(&self) -> &Path {
        &self.root
    }
}

/// Runs `body` in new namespaces. `name` is the full name of the calling test, with which it starts itself again.
pub(crate) fn inside<F: Future<Output = ()>>(name: &str, body: impl FnOnce(Sandbox) -> F) {
    let Some(root) = std::env::var_os(INSIDE) else { return run_in_namespaces(name) };
    run("mount", &["-t", "sysfs", "sysfs", "/sys"]);
    run("mount", &["-t", "tmpfs", "tmpfs", "/run"]);
    run("ip", &["link", "set", "lo", "up"]);
    let runtime = tokio::runtime::Builder::new_multi_thread().enable_all().build().unwrap();
    runtime.block_on(body(Sandbox { root: root.into() }));
}

/// Waits until a condition holds; the test fails if it does not within a minute.
pub(crate) async fn wait_until(expected: &str, mut condition: impl FnMut() -> bool) {
    let start = Instant::now();
    while !condition() {
        assert!(start.elapsed() < Duration::from_secs(60), "timed out waiting for {expected}");
        tokio::time::sleep(Duration::from_millis(10)).await;
    }
}

/// Runs a command line, which is split at spaces, and returns its output.
pub(crate) fn sh(line: &str) -> String {
    let words: Vec<&str> = line.split_whitespace().collect();
    run(words[0], &words[1..])
}

/// Runs a command line, which is split at spaces, and returns whether it succeeded.
pub(crate) fn succeeds(line: &str) -> bool {
    let words: Vec<&str> = line.split_whitespace().collect();
    let output = Command::new(words[0]).args(&words[1..]).output();
    output.unwrap_or_else(|error| panic!("{line} could not be started: {error}")).status.success()
}

/// Runs a program and returns its output. The test fails if the program fails.
pub(crate) fn run(program: &str, args: &[&str]) -> String {
    let output = Command::new(program).args(args).output();
    let output = output.unwrap_or_else(|error| panic!("{program} could not be started: {error}"));
    let [out, err] = [output.stdout, output.stderr].map(|bytes| String::from_utf8(bytes).unwrap());
    assert!(output.status.success(), "{program} {args:?}: {}: {out}{err}", output.status);
    out
}

fn run_in_namespaces(name: &str) {
    // The files of the test can only be deleted here, after its mounts have ended with the namespaces.
    let root = tempfile::tempdir().unwrap();
    // dnsmasq runs as the user nobody and reads files below this directory.
    fs::set_permissions(root.path(), fs::Permissions::from_mode(0o711)).unwrap();
    let output = Command::new("unshare")
        .args(["--net", "--mount", "--propagation", "private"])
        // The kernel ends all processes that the test leaves running.
        .args(["--pid", "--fork", "--kill-child", "--mount-proc", "--"])
        .arg(std::env::current_exe().unwrap())
        .args([name, "--exact", "--nocapture", "--test-threads=1"])
        .env(INSIDE, root.path())
        .output()
        .expect("unshare starts");
    let [out, err] = [output.stdout, output.stderr].map(|bytes| String::from_utf8(bytes).unwrap());
    assert!(output.status.success(), "failed in its namespaces:\n{out}{err}");
    assert!(out.contains("1 passed"), "{name} is not the name of a test:\n{out}");
}
