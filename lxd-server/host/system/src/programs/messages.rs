//! The standard error of programs that run for a long time, and may print any number of warnings.

use tokio::io::{AsyncBufReadExt, AsyncRead, AsyncReadExt, BufReader};

use super::STDERR_BYTES_MAX;

/// The length at which a line is split.
const LINE_BYTES_MAX: u64 = 16 << 10;

/// The first lines of a program's standard error.
#[derive(Default)]
pub(super) struct Messages {
    pub(super) all: Vec<u8>,
    /// The first of those lines that count as failures, however many others precede them.
    pub(super) fatal: Vec<u8>,
}

/// Reads to the end.
pub(super) async fn read(from: impl AsyncRead + Unpin, is_fatal: fn(&str) -> bool) -> Messages {
    let mut from = BufReader::new(from);
    let mut messages = Messages::default();
    let mut line = Vec::new();

    while let Ok(1..) = (&mut from).take(LINE_BYTES_MAX).read_until(b'\n', &mut line).await {
        keep(&mut messages.all, &line);
        if is_fatal(&String::from_utf8_lossy(&line)) {
            keep(&mut messages.fatal, &line);
        }
        line.clear();
    }
    messages
}

fn keep(kept: &mut Vec<u8>, line: &[u8]) {
    if kept.len() <= STDERR_BYTES_MAX {
        kept.extend_from_slice(line);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_fatal_line_is_found_after_many_harmless_ones() {
        let output = "harmless\n".repeat(STDERR_BYTES_MAX) + "fatal\nharmless";
        let messages = read(output.as_bytes(), |line| line.starts_with("fatal")).await;

        assert_eq!(messages.fatal, b"fatal\n");
        assert!(messages.all.len() < 2 * STDERR_BYTES_MAX);
    }
}
