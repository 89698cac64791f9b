//! Log output: to standard error or a file, and to clients that listen for logging events.

use lxd_commands::args::Global;
use lxd_member::error::{ErrorContext, Result};
use lxd_member::events::Events;
use lxd_member::history;
use shared_api::terminal::escape;
use std::fs::OpenOptions;
use std::io::{self, Write};
use std::os::unix::fs::OpenOptionsExt;
use std::sync::Mutex;
use tracing::level_filters::LevelFilter;
use tracing_subscriber::Layer;
use tracing_subscriber::filter::Targets;
use tracing_subscriber::layer::SubscriberExt;
use tracing_subscriber::util::SubscriberInitExt;

/// Starts logging. Must be called once, before anything is logged.
pub fn start(global: &Global, events: &Events) -> Result<()> {
    let format = tracing_subscriber::fmt::layer().with_ansi(false).with_target(false);
    let output = match &global.logfile {
        None => format.with_writer(|| Escaped(io::stderr())).boxed(),
        Some(path) => {
            let file = OpenOptions::new().create(true).append(true).mode(0o640).open(path);
            let file = file.context(format_args!("open {}", path.display()))?;
            format.with_writer(Mutex::new(Escaped(file))).boxed()
        }
    };
    let listeners = events.clone().with_filter(daemon(LevelFilter::DEBUG));
    let started =
        tracing_subscriber::registry().with(output.with_filter(shown(global))).with(listeners);
    started.try_init().context("start logging")
}

/// A writer of whole messages that escapes control characters, because messages quote text of clients.
struct Escaped<W>(W);

impl<W: Write> Write for Escaped<W> {
    fn write(&mut self, message: &[u8]) -> io::Result<usize> {
        self.0.write_all(escape(&String::from_utf8_lossy(message)).as_bytes())?;
        Ok(message.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        self.0.flush()
    }
}

/// Returns the events of the daemon's crates up to a level.
fn daemon(level: LevelFilter) -> Targets {
    Targets::new().with_target("lxd_", level).with_target("host", level)
}

/// Returns which events are written to the log.
fn shown(global: &Global) -> Targets {
    let level = match (global.debug, global.verbose) {
        (true, _) => LevelFilter::DEBUG,
        (false, true) => LevelFilter::INFO,
        (false, false) => LevelFilter::WARN,
    };
    // Libraries also log errors that they recover from, which only helps when debugging.
    let libraries = if global.debug { LevelFilter::DEBUG } else { LevelFilter::OFF };
    daemon(level)
        .with_default(libraries)
        // Without the events of the cluster, an outage cannot be understood afterwards.
        .with_target("lxd_control::cluster", level.max(LevelFilter::INFO))
        .with_target("lxd_control::cluster::server_config", level)
        .with_target(history::LOG_TARGET, LevelFilter::INFO)
        .with_target("replicated_sqlite", level)
}

#[cfg(test)]
mod tests {
    use super::*;
    use tracing::Level;

    #[test]
    fn control_characters_are_not_logged() {
        let mut log = Escaped(Vec::new());
        log.write_all(b"name=\x1b[2J\n").unwrap();
        assert_eq!(log.0, b"name=\\u001b[2J\n");
    }

    #[test]
    fn events_of_the_cluster_are_logged_by_default() {
        let global = Global { group: None, logfile: None, debug: false, verbose: false };
        let shown = shown(&global);
        assert!(shown.would_enable("lxd_control::cluster::changes", &Level::INFO));
        assert!(shown.would_enable(history::LOG_TARGET, &Level::INFO));
        assert!(!shown.would_enable("lxd_server::daemon", &Level::INFO));
        assert!(shown.would_enable("host::network", &Level::WARN));
    }
}
