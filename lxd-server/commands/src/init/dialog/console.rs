//! The terminal of the dialog, if standard input is one.

use super::Terminal;
use lxd_member::error::{Error, ErrorContext, Result};
use rustix::termios::{LocalModes, OptionalActions, Termios, tcgetattr, tcsetattr};
use std::io::{self, BufRead, StdinLock};

const CTRL_C: u8 = 3;
const CTRL_D: u8 = 4;
const CTRL_U: u8 = 0x15;
const BACKSPACE: [u8; 2] = [8, 0x7f];

/// Standard input and output.
pub(super) struct Console(StdinLock<'static>);

impl Console {
    /// Locks standard input.
    pub(super) fn open() -> Self {
        Self(io::stdin().lock())
    }

    fn line(&mut self) -> Result<String> {
        let mut line = String::new();
        if self.0.read_line(&mut line).context("read the answer")? == 0 {
            return Err(end_of_input());
        }
        Ok(line.trim().to_owned())
    }

    /// Reads a line from a [`Hidden`] terminal, on which the program has to handle editing keys and Ctrl-C itself.
    ///
    /// Ctrl-C is handled here so that the terminal's settings are restored before the program exits.
    fn read_hidden_line(&mut self) -> Result<String> {
        let mut line = Vec::new();
        loop {
            let key = self.0.fill_buf().context("read the answer")?.first().copied();
            self.0.consume(1);
            match key {
                Some(b'\n' | b'\r') => break,
                Some(CTRL_C) => return Err(Error::invalid("Interrupted")),
                Some(CTRL_D) if line.is_empty() => return Err(end_of_input()),
                None => return Err(end_of_input()),
                Some(CTRL_U) => line.clear(),
                Some(key) if BACKSPACE.contains(&key) => remove_last(&mut line),
                Some(key) => line.push(key),
            }
        }
        String::from_utf8(line).context("read the answer")
    }
}

impl Terminal for Console {
    fn ask(&mut self, question: &str) -> Result<String> {
        crate::print(question)?;
        self.line()
    }

    fn ask_hidden(&mut self, question: &str) -> Result<String> {
        // The input is hidden before the question is printed, because the user may type early.
        let _hidden = Hidden::start()?;
        crate::print(question)?;
        let line = self.read_hidden_line();
        crate::print("\n")?;
        line
    }

    fn print(&mut self, text: &str) -> Result<()> {
        crate::print(text)
    }
}

/// A guard that hides the terminal's input until it is dropped.
struct Hidden(Termios);

impl Hidden {
    /// Hides the input.
    fn start() -> Result<Self> {
        let shown = tcgetattr(rustix::stdio::stdin()).context("hide the answer")?;
        let mut hidden = shown.clone();
        hidden.local_modes.remove(LocalModes::ECHO | LocalModes::ICANON | LocalModes::ISIG);
        let set = tcsetattr(rustix::stdio::stdin(), OptionalActions::Now, &hidden);
        set.context("hide the answer")?;
        Ok(Self(shown))
    }
}

impl Drop for Hidden {
    fn drop(&mut self) {
        // Restoring the settings only fails if the terminal was closed.
        let _ = tcsetattr(rustix::stdio::stdin(), OptionalActions::Now, &self.0);
    }
}

/// Removes the last character, including its UTF-8 continuation bytes.
fn remove_last(line: &mut Vec<u8>) {
    while line.pop().is_some_and(|byte| byte & 0xc0 == 0x80) {}
}

/// Returns LXD's error for the end of standard input.
pub(super) fn end_of_input() -> Error {
    Error::invalid("EOF")
}
