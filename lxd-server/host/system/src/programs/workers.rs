//! The lifetime of workers: programs that move data, and end with the daemon or with the operation that they work for.

use std::io;
use std::sync::{LazyLock, mpsc};
use std::thread;

use tokio::process::{Child, Command};
use tokio::runtime::Handle;
use tokio_util::sync::CancellationToken;

/// The command that precedes that of a worker. It asks the kernel to kill the worker when its parent thread ends.
pub(super) const PREFIX: [&str; 4] = ["setpriv", "--pdeathsig", "KILL", "--"];

type Request = (Command, Handle, mpsc::SyncSender<io::Result<Child>>);

tokio::task_local! {
    static CANCEL: CancellationToken;
}

/// Runs work whose [workers](super::Program::worker) fail once the token is cancelled.
///
/// The work itself is not interrupted, so it cleans up as after any other error. Cleaning up must not need workers.
pub fn cancellable<F: Future>(
    token: CancellationToken,
    work: F,
) -> impl Future<Output = F::Output> {
    CANCEL.scope(token, work)
}

/// Returns whether the calling work was cancelled.
pub fn is_cancelled() -> bool {
    CANCEL.try_with(CancellationToken::is_cancelled).unwrap_or(false)
}

/// Waits until the calling work is cancelled.
pub async fn cancelled() {
    cancellation().cancelled().await;
}

/// Returns the token with which the calling work is cancelled.
pub fn cancellation() -> CancellationToken {
    CANCEL.try_with(Clone::clone).unwrap_or_default()
}

/// Starts a command from a thread that lasts as long as the daemon. Threads of the runtime can end earlier.
pub(super) fn spawn(command: Command) -> io::Result<Child> {
    static PARENT: LazyLock<mpsc::SyncSender<Request>> = LazyLock::new(|| {
        let (sender, requests) = mpsc::sync_channel::<Request>(0);
        thread::spawn(move || {
            for (mut command, runtime, reply) in requests {
                let _runtime = runtime.enter();
                let child = command.spawn();
                // The command holds the child's ends of its pipes.
                drop(command);
                let _ = reply.send(child);
            }
        });
        sender
    });
    let (reply, child) = mpsc::sync_channel(1);
    // A request that is not delivered drops its sender, which fails the next step.
    let _ = PARENT.send((command, Handle::current(), reply));
    child.recv().map_err(io::Error::other)?
}
