//! Runs `lxc cluster selftest` against the daemon of this host.

use std::io;
use std::path::Path;
use std::process::Stdio;

use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;
use serde_json::Value;
use shared_api::cluster::{SelftestOutput, SelftestPost};
use tokio::io::{AsyncBufReadExt, AsyncReadExt, BufReader};

use host_system::programs::{self, Program};

/// Runs the test with the daemon in a data directory, and returns its report. `show` receives its steps. Once `stop` is
/// ready, the test cleans up and reports its results so far.
pub async fn run(
    directory: &Path,
    options: &SelftestPost,
    show: impl Fn(&str),
    stop: impl Future<Output = ()>,
) -> io::Result<Value> {
    let files = [Stdio::null(), Stdio::piped(), Stdio::piped()];
    let mut child = program(directory, options)?.attach(files).map_err(io::Error::other)?;
    let pid = child.id().map(|id| Pid::from_raw(id.cast_signed()));
    let mut stdout = child.stdout.take().expect("stdout is piped");
    let mut lines = BufReader::new(child.stderr.take().expect("stderr is piped")).lines();

    let mut report = Vec::new();
    let mut last_line = String::new();
    let steps = async {
        while let Some(line) = lines.next_line().await? {
            show(&line);
            last_line = line;
        }
        Ok(())
    };
    let output = async { tokio::try_join!(stdout.read_to_end(&mut report), steps) };

    // The child is only reaped afterwards, so the signal cannot reach another process.
    let terminate = async {
        stop.await;
        let _ = kill(pid?, Signal::SIGTERM);
        None::<()>
    };
    let read = {
        tokio::pin!(output);
        tokio::select! {
            read = &mut output => read,
            _ = terminate => output.await,
        }
    };
    read?;

    let status = child.wait().await?;
    match serde_json::from_slice(&report) {
        Ok(SelftestOutput::Report(report)) => Ok(report),
        Ok(SelftestOutput::Failure { error }) => Err(io::Error::other(error)),
        Err(_) => {
            Err(io::Error::other(format!("lxc has ended without a report ({status}): {last_line}")))
        }
    }
}

fn program(directory: &Path, options: &SelftestPost) -> io::Result<Program> {
    // The program in PATH may be the client of LXD.
    let client = programs::own_path()?.with_file_name("lxc");
    if !client.exists() {
        return Err(io::Error::other(format!(
            "The self-test needs the program {}",
            client.display()
        )));
    }

    let SelftestPost { image, vm, network, backup_target, floating_address } = options;
    let address = floating_address.map(|address| address.to_string()).unwrap_or_default();
    let values = [
        ("image", image),
        ("network", network),
        ("backup-target", backup_target),
        ("floating-address", &address),
    ];
    let given = values.iter().filter(|(_, value)| !value.is_empty());

    // The settings of root could name another server as the default.
    Ok(Program::worker(client)
        .args(["cluster", "selftest", "--format=json"])
        .args(given.map(|(name, value)| format!("--{name}={value}")))
        .args(vm.then_some("--vm"))
        .without_variables(&["LXD_SOCKET"])
        .env("LXD_DIR", directory.display().to_string())
        .env("LXD_CONF", directory.join("selftest").display().to_string()))
}
