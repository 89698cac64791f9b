//! Commands of `lxd`. Except for `lxd cluster` and `lxd witness`, they use the API of the running daemon over its unix socket.

mod activate;
pub mod args;
mod cluster;
pub mod complete;
pub mod data_directory;
mod import;
pub mod init;
mod objects;
mod recover;
mod shutdown;
mod socket_client;
mod sql;
mod waitready;
mod witness;

use lxd_member::error::{Error, ErrorContext, Result};
use lxd_member::variables;
use shared_api::terminal::escape;
use std::io::{self, ErrorKind, IsTerminal, Read, Write};

pub use activate::activate_if_needed;
pub use cluster::cluster;
pub use import::import_lxd;
pub use recover::recover;
pub use shutdown::shutdown;
pub use socket_client::{Client, Request, Versioned};
pub use sql::sql;
pub use waitready::wait_ready;
pub use witness::join_at_first_start;

/// Prints an error and its causes to standard error.
pub fn print_error(error: &Error) {
    print_notice(format_args!("Error: {}", error.chain()));
}

/// Prints a line to standard error.
pub(crate) fn print_notice(line: impl std::fmt::Display) {
    // If standard error is closed, there is no other place for the message.
    let _ = writeln!(io::stderr(), "{}", escape(&line.to_string()));
}

/// Prints data to standard output, on a terminal with escaped control characters. It is no error if the reader has
/// closed the pipe.
pub(crate) fn print(text: &str) -> Result<()> {
    let mut stdout = io::stdout().lock();
    let text = if stdout.is_terminal() { escape(text) } else { text.into() };
    match stdout.write_all(text.as_bytes()).and_then(|()| stdout.flush()) {
        Err(error) if error.kind() != ErrorKind::BrokenPipe => {
            Err(error).context("write to standard output")
        }
        _ => Ok(()),
    }
}

/// Reads standard input to its end.
pub(crate) fn standard_input() -> Result<String> {
    io::read_to_string(io::stdin()).context("read from standard input")
}

/// Reads standard input to its end, in any encoding.
pub(crate) fn standard_input_bytes() -> Result<Vec<u8>> {
    let mut bytes = Vec::new();
    io::stdin().read_to_end(&mut bytes).context("read from standard input")?;
    Ok(bytes)
}

/// Prints the version of this program.
pub fn version() -> Result<()> {
    print(concat!(env!("CARGO_PKG_VERSION"), "\n"))
}

/// Runs a command with a client of the daemon whose data directory is `LXD_DIR`.
pub(crate) fn run<T>(command: impl AsyncFnOnce(Client) -> Result<T>) -> Result<T> {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
    runtime.context("start the asynchronous runtime")?.block_on(async {
        let client = Client::new(variables::directory().join("unix.socket"))?;
        command(client).await
    })
}
