//! The trace of a simulation. Replays compare its digest, people read its text.

use parking_lot::Mutex;
use std::sync::Arc;

/// The trace of a simulation. Clones share it.
#[derive(Clone)]
pub(super) struct Trace(Arc<Mutex<State>>, u64);

struct State {
    now: u64,
    hasher: blake3::Hasher,
    printed: bool,
    violations: Vec<String>,
}

impl Trace {
    /// Creates a trace. Level 1 prints it to stderr, level 2 also prints the log messages of the members.
    pub(super) fn new(level: u64) -> Self {
        let hasher = blake3::Hasher::new();
        let printed = level > 0;
        Self(Arc::new(Mutex::new(State { now: 0, hasher, printed, violations: Vec::new() })), level)
    }

    /// Sets the time, in ms since the start.
    pub(super) fn tick(&self, now: u64) {
        self.0.lock().now = now;
    }

    pub(super) fn log(&self, line: &str) {
        let mut state = self.0.lock();
        let now = state.now;
        state.hasher.update(&now.to_le_bytes());
        state.hasher.update(line.as_bytes());
        if state.printed {
            eprintln!("{now:>7} {line}");
        }
    }

    /// Records a violated invariant, which ends the simulation.
    pub(super) fn violation(&self, rule: &str) {
        self.log(&format!("VIOLATION: {rule}"));
        let mut state = self.0.lock();
        let line = format!("at {} ms: {rule}", state.now);
        state.violations.push(line);
    }

    pub(super) fn verdict(&self) -> Result<(), String> {
        let state = self.0.lock();
        if state.violations.is_empty() { Ok(()) } else { Err(state.violations.join("\n")) }
    }

    pub(super) fn digest(&self) -> String {
        self.0.lock().hasher.finalize().to_hex()[..16].to_owned()
    }
}

/// Log messages of the members. An error counts as a violation, because no fault may make a replica diverge.
impl tracing::Subscriber for Trace {
    fn enabled(&self, metadata: &tracing::Metadata<'_>) -> bool {
        let ours = metadata.target().starts_with("replicated_sqlite");
        ours && *metadata.level() <= tracing::Level::WARN || self.1 > 1
    }

    fn new_span(&self, _: &tracing::span::Attributes<'_>) -> tracing::span::Id {
        tracing::span::Id::from_u64(1)
    }

    fn record(&self, _: &tracing::span::Id, _: &tracing::span::Record<'_>) {}

    fn record_follows_from(&self, _: &tracing::span::Id, _: &tracing::span::Id) {}

    fn event(&self, event: &tracing::Event<'_>) {
        let mut text = String::new();
        event.record(&mut |field: &tracing::field::Field, value: &dyn std::fmt::Debug| {
            text += &format!("{}={value:?} ", field.name());
        });
        let ours = event.metadata().target().starts_with("replicated_sqlite");
        match *event.metadata().level() {
            tracing::Level::ERROR if ours => self.violation(&text),
            tracing::Level::WARN if ours => self.log(&text),
            level => eprintln!("        {level} {}: {text}", event.metadata().target()),
        }
    }

    fn enter(&self, _: &tracing::span::Id) {}

    fn exit(&self, _: &tracing::span::Id) {}
}
