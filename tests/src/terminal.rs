//! Interactive programs on a terminal, with simulated key presses.

use std::{
    fs::File,
    io::{Read, Write},
    process::{Child, Command, ExitStatus},
    sync::mpsc::{Receiver, channel},
    thread,
    time::{Duration, Instant},
};

use anyhow::{Context, Result, ensure};
use nix::{
    pty::openpty,
    sys::termios::{LocalFlags, tcgetattr},
};

use crate::{daemon::LIMIT, host::Host, program, wait::wait_until};

/// The character that Ctrl-C sends.
pub const CTRL_C: &str = "\x03";
/// Questions whose answers are not echoed.
const HIDDEN: [&str; 3] = ["password for new clients: ", "Cluster trust password: ", "Again: "];

/// A program that runs on its own terminal.
#[derive(Debug)]
pub struct Terminal {
    child: Child,
    keyboard: File,
    /// The program's end of the terminal, which has its settings.
    line: File,
    shown: Receiver<String>,
    /// Everything that was displayed so far, including echoed answers.
    pub screen: String,
    /// The length of `screen` when keys were last sent.
    answered: usize,
}

impl Terminal {
    /// Starts a program on a host.
    pub fn start(host: &Host, program: &Command) -> Result<Self> {
        let pair = openpty(None, None).context("open a terminal")?;
        let master = File::from(pair.master);
        let line = File::from(pair.slave);
        // As the controlling terminal it turns Ctrl-C into a signal.
        let mut command = host.command("/usr/bin/setsid")?;
        command.arg("--ctty").arg(program.get_program()).args(program.get_args());
        command.stdin(line.try_clone()?).stdout(line.try_clone()?).stderr(line.try_clone()?);
        let child = host.spawn(&mut command)?;
        let (sender, shown) = channel();
        let mut output = master.try_clone().context("duplicate the terminal")?;
        thread::spawn(move || {
            let mut bytes = [0; 4096];
            while let Ok(count) = output.read(&mut bytes) {
                let text = String::from_utf8_lossy(&bytes[..count]).replace('\r', "");
                if count == 0 || sender.send(text).is_err() {
                    break;
                }
            }
        });
        Ok(Self { child, keyboard: master, line, shown, screen: String::new(), answered: 0 })
    }

    /// Waits for a question that contains `question`, then types the answer and Enter. Before a password it waits until
    /// the terminal hides the input, which Debian's client does only after printing the question.
    pub fn answer(&mut self, question: &str, answer: &str) -> Result<()> {
        self.wait_question(question)?;
        if HIDDEN.iter().any(|words| question.contains(words)) {
            wait_until("the terminal hides the input", LIMIT, || {
                self.is_echoing()
                    .map_or_else(|error| Some(Err(error)), |echoes| (!echoes).then_some(Ok(())))
            })??;
        }
        self.press(&format!("{answer}\n"))
    }

    /// Waits until the last line is an unanswered question with these words.
    pub fn wait_question(&mut self, words: &str) -> Result<()> {
        let answered = self.answered;
        self.wait_for(words, |screen| {
            let line = screen[answered..].lines().last().unwrap_or_default();
            line.contains(words) && line.ends_with(' ')
        })
    }

    /// Waits until this text appears after the last pressed keys.
    pub fn wait_text(&mut self, text: &str) -> Result<()> {
        let answered = self.answered;
        self.wait_for(text, |screen| screen[answered..].contains(text))
    }

    /// Changes the size of the terminal, which notifies the program.
    pub fn resize(&self, columns: u16, rows: u16) -> Result<()> {
        let mut stty = program::command("stty");
        stty.args(["cols", &columns.to_string(), "rows", &rows.to_string()]);
        let line = self.line.try_clone().context("duplicate the terminal")?;
        let status = stty.stdin(line).status().context("start stty")?;
        ensure!(status.success(), "stty failed");
        Ok(())
    }

    fn wait_for(&mut self, what: &str, is_complete: impl Fn(&str) -> bool) -> Result<()> {
        read_until(&self.shown, &mut self.screen, LIMIT, is_complete)
            .with_context(|| format!("{what:?} does not appear at the end of\n{}", self.screen))
    }

    /// Types keys.
    pub fn press(&mut self, keys: &str) -> Result<()> {
        self.answered = self.screen.len();
        self.keyboard.write_all(keys.as_bytes()).context("type")
    }

    /// Returns whether the terminal echoes the input.
    pub fn is_echoing(&self) -> Result<bool> {
        let settings = tcgetattr(&self.line).context("read the terminal's settings")?;
        Ok(settings.local_flags.contains(LocalFlags::ECHO))
    }

    /// Returns whether the program has ended.
    pub fn has_ended(&mut self) -> bool {
        matches!(self.child.try_wait(), Ok(Some(_)))
    }

    /// Waits until the program has ended and `screen` contains all its output.
    pub fn wait_end(&mut self) -> Result<ExitStatus> {
        let child = &mut self.child;
        let ended = wait_until("the program ends", LIMIT, || child.try_wait().transpose());
        let status = ended?.context("wait for the program")?;
        // The terminal preserves the order, so a marker shows that all output of the program was read.
        self.line.write_all(b"\x04").context("write on the terminal")?;
        self.wait_for("the end", |screen| screen.ends_with('\x04'))?;
        self.screen.pop();
        Ok(status)
    }
}

/// Appends output to `screen` until it is complete. Fails after `limit`, even if the program keeps printing.
fn read_until(
    shown: &Receiver<String>,
    screen: &mut String,
    limit: Duration,
    is_complete: impl Fn(&str) -> bool,
) -> Result<()> {
    let start = Instant::now();
    while !is_complete(screen) {
        let remaining = limit.saturating_sub(start.elapsed());
        ensure!(!remaining.is_zero(), "timeout after {limit:?}");

        screen.push_str(&shown.recv_timeout(remaining).context("wait for output")?);
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn further_output_does_not_extend_a_wait() {
        let (sender, shown) = channel();
        for text in ["33 99\n", "33 99\n", "# "] {
            sender.send(text.to_owned()).unwrap();
        }
        let has_prompt = |screen: &str| screen.ends_with("# ");
        let mut screen = String::new();

        let error = read_until(&shown, &mut screen, Duration::ZERO, has_prompt).unwrap_err();
        assert_eq!(error.to_string(), "timeout after 0ns");

        read_until(&shown, &mut screen, LIMIT, has_prompt).unwrap();
        assert_eq!(screen, "33 99\n33 99\n# ");
    }
}
