//! Questions that are repeated until the answer is valid.

use super::{Dialog, Host, Terminal};
use lxd_member::error::{Error, Result};

/// The answer to a yes-or-no question.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Answer {
    Yes,
    No,
}

/// Parses `yes`, `y`, `no` or `n` in any case.
pub(super) fn parse_answer(text: &str) -> Option<Answer> {
    match text.to_ascii_lowercase().as_str() {
        "yes" | "y" => Some(Answer::Yes),
        "no" | "n" => Some(Answer::No),
        _ => None,
    }
}

impl<T: Terminal, H: Host> Dialog<'_, T, H> {
    /// Asks a yes-or-no question.
    pub(super) fn ask_yes_no(&mut self, question: &str, default: Answer) -> Result<bool> {
        loop {
            let text = self.terminal.ask(question)?;
            let answer = if text.is_empty() { Some(default) } else { parse_answer(&text) };
            match answer {
                Some(answer) => return Ok(answer == Answer::Yes),
                None => self.invalid()?,
            }
        }
    }

    /// Asks one of LXD's questions about a feature that this server lacks, if the answers were written for LXD.
    pub(super) fn decline(&mut self, question: &str) -> Result<()> {
        match self.questions.is_lxd && self.ask_yes_no(question, Answer::No)? {
            true => Err(Error::invalid("This server does not support that; answer \"no\"")),
            false => Ok(()),
        }
    }

    /// Asks for a value. `parse` returns it, or the reason why the answer is invalid.
    pub(super) fn ask_value<V>(
        &mut self,
        question: &str,
        default: &str,
        parse: impl Fn(&str) -> Result<V, String>,
    ) -> Result<V> {
        loop {
            let text = self.terminal.ask(question)?;
            let text = if text.is_empty() { default } else { text.as_str() };
            match parse(text) {
                Ok(value) => return Ok(value),
                Err(reason) => self.invalid_because(&reason)?,
            }
        }
    }

    /// Asks for a text without a default.
    pub(super) fn ask_text(&mut self, question: &str) -> Result<String> {
        loop {
            let text = self.terminal.ask(question)?;
            if !text.is_empty() {
                return Ok(text);
            }
            self.invalid()?;
        }
    }

    pub(super) fn invalid(&mut self) -> Result<()> {
        self.terminal.reject("Invalid input, try again.\n\n")
    }

    pub(super) fn invalid_because(&mut self, reason: &str) -> Result<()> {
        self.terminal.reject(&format!("Invalid input: {reason}\n\n"))
    }
}
