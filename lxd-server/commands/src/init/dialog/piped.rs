//! Answers from a pipe or a file.
//!
//! Their order depends on the program that they were written for, because LXD asks other questions. The dialog is
//! therefore rehearsed with each known list of questions, and runs with the one that fits the answers best.

use super::console::end_of_input;
use super::{Facts, Host, Terminal, join, run};
use lxd_member::error::{Error, ErrorContext, Result};
use shared_api::text::unmarked;
use std::collections::VecDeque;
use std::io;
use std::sync::mpsc::{self, Receiver, RecvTimeoutError};
use std::time::Duration;

/// The lines that are read in advance. No dialog has more questions, and the input may be endless.
const LINES_MAX: usize = 100;
/// The time without input after which the writer counts as waiting for the questions.
const PAUSE: Duration = Duration::from_secs(1);

/// The questions in which releases differ.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Questions {
    /// Whether the dialog asks about MAAS and remote storage pools, and offers no bridge to a cluster.
    pub(super) is_lxd: bool,
    /// Whether it asks for a trust password, which LXD 5.21 does not.
    pub(super) has_password: bool,
    /// Whether it offers a Fan network to a cluster, as LXD does with the kernels of Ubuntu.
    pub(super) has_fan: bool,
}

impl Questions {
    /// The questions of this program.
    pub(super) const OWN: Self = Self { is_lxd: false, has_password: true, has_fan: false };
    /// All lists, in the order of preference.
    const ALL: [Self; 5] = [
        Self::OWN,
        Self { is_lxd: true, has_password: true, has_fan: false },
        Self { is_lxd: true, has_password: true, has_fan: true },
        Self { is_lxd: true, has_password: false, has_fan: false },
        Self { is_lxd: true, has_password: false, has_fan: true },
    ];
}

/// Standard input that is not a terminal, and standard output.
pub(super) struct Pipe {
    /// The lines that were read in advance.
    ahead: VecDeque<String>,
    /// Whether the input ends after them.
    is_complete: bool,
    rest: Receiver<io::Result<String>>,
}

impl Pipe {
    /// Reads the answers that are available before the first question.
    pub(super) fn open() -> Self {
        let (sender, rest) = mpsc::sync_channel(0);
        std::thread::spawn(move || io::stdin().lines().all(|line| sender.send(line).is_ok()));
        let mut pipe = Self { ahead: VecDeque::new(), is_complete: false, rest };
        while pipe.ahead.len() < LINES_MAX {
            match pipe.rest.recv_timeout(PAUSE) {
                Ok(Ok(line)) => pipe.ahead.push_back(answer(&line)),
                Ok(Err(_)) => pipe.ahead.push_back(char::REPLACEMENT_CHARACTER.to_string()),
                Err(error) => {
                    pipe.is_complete = error == RecvTimeoutError::Disconnected;
                    break;
                }
            }
        }
        pipe
    }

    /// Returns all answers, or none if more may follow.
    pub(super) fn script(&mut self) -> &[String] {
        if self.is_complete { self.ahead.make_contiguous() } else { &[] }
    }
}

impl Terminal for Pipe {
    fn ask(&mut self, question: &str) -> Result<String> {
        crate::print(question)?;
        if let Some(line) = self.ahead.pop_front() {
            return Ok(line);
        }
        let line = self.rest.recv().map_err(|_| end_of_input())?;
        Ok(answer(&line.context("read the answer")?))
    }

    fn ask_hidden(&mut self, question: &str) -> Result<String> {
        self.ask(question)
    }

    fn print(&mut self, text: &str) -> Result<()> {
        crate::print(text)
    }
}

/// Returns the questions that accept all answers and leave the fewest unused. If none do, returns [`Questions::OWN`].
pub(super) async fn choose(script: &[String], host: &impl Host, facts: &Facts) -> Questions {
    let mut fitting = Vec::new();
    for questions in Questions::ALL {
        let mut rehearsal = Rehearsal(script.iter());
        if run(&mut rehearsal, host, facts.clone(), questions).await.is_ok() {
            let unused = rehearsal.0.as_slice();
            let misfit = (unused.iter().any(|line| !line.is_empty()), !unused.is_empty());
            fitting.push((misfit, questions));
        }
    }
    let best = fitting.into_iter().min_by_key(|(misfit, _)| *misfit);
    best.map_or(Questions::OWN, |(_, questions)| questions)
}

/// A terminal that prints nothing, and ends the dialog at the first invalid answer.
struct Rehearsal<'a>(std::slice::Iter<'a, String>);

impl Terminal for Rehearsal<'_> {
    fn ask(&mut self, question: &str) -> Result<String> {
        // A rehearsal must not contact the cluster. All releases ask the same questions for a join.
        let answer = self.0.next().filter(|_| question != join::FIRST_QUESTION);
        answer.cloned().ok_or_else(end_of_input)
    }

    fn ask_hidden(&mut self, question: &str) -> Result<String> {
        self.ask(question)
    }

    fn print(&mut self, _: &str) -> Result<()> {
        Ok(())
    }

    fn reject(&mut self, text: &str) -> Result<()> {
        Err(Error::invalid(text))
    }
}

/// Returns a line without surrounding spaces and a byte order mark.
fn answer(line: &str) -> String {
    unmarked(line).trim().to_owned()
}

#[cfg(test)]
mod tests {
    use super::super::tests::FakeHost;
    use super::*;

    /// Runs the dialog with answers that are separated by commas, and describes its networks and keys.
    async fn outcome(answers: &str) -> String {
        let script: Vec<String> = answers.split(',').map(str::to_owned).collect();
        let name = "node1".to_owned();
        let address = Some("10.0.0.1".to_owned());
        let drivers = vec!["btrfs".to_owned(), "dir".to_owned()];
        let facts = Facts { name, address, drivers, btrfs: None, file_size: 17 };
        let host = FakeHost { pool: "old" };
        let questions = choose(&script, &host, &facts).await;
        let preseed = run(&mut Rehearsal(script.iter()), &host, facts, questions).await.unwrap();
        let networks = preseed.networks.into_iter().flat_map(|mut network| {
            let fan = ["bridge.mode", "fan.underlay_subnet"].map(|key| network.config.remove(key));
            [network.name].into_iter().chain(fan.into_iter().flatten())
        });
        Vec::from_iter(networks.chain(preseed.config.into_keys())).join(" ")
    }

    #[tokio::test]
    async fn answers_for_this_program_keep_their_meaning() {
        for (answers, expected) in [
            ("no,yes,default,dir,yes,lan,auto,none,no,no,no", "lan images.auto_update_interval"),
            (",,,dir,,,,,,,", "lxdbr0"),
            (",,,dir,,,,,,,,,,,,,,", "lxdbr0"),
            (",,,dir,no,,,,", ""),
            ("no,no,no,no,no,no,no,no,no,no", "images.auto_update_interval"),
            ("yes,,no,,no,yes,dir,no,yes,lan,auto,none,yes,no", "lan core.https_address"),
        ] {
            assert_eq!(outcome(answers).await, expected, "{answers}");
        }
    }

    #[tokio::test]
    async fn answers_for_lxd_keep_their_meaning() {
        for (answers, expected) in [
            ("no,yes,default,dir,no,yes,lan,auto,none,no,yes,no", "lan"),
            ("no,yes,default,dir,no,yes,lan,auto,none,no,yes,no,", "lan"),
            (",,,dir,no,,,,,,,", "lxdbr0"),
            (",,,btrfs,,,100GB,,,,,none,,no,", "lxdbr0 images.auto_update_interval"),
            (",no,no,no,no,yes,all,8443,a,a,yes,no", "core.https_address core.trust_password"),
            (",no,no,no,no,yes,all,8443,yes,no", "core.https_address"),
            ("yes,10.0.0.1,no,node1,no,yes,dir,no,no,no,yes,yes", "core.https_address"),
            (
                "yes,10.0.0.1,no,node1,yes,dir,no,no,no,yes,auto,yes,no",
                "lxdfan0 fan auto core.https_address",
            ),
            (
                "yes,10.0.0.1,no,node1,yes,dir,no,no,no,yes,10.0.0.1/16,yes,no",
                "lxdfan0 fan 10.0.0.0/16 core.https_address",
            ),
        ] {
            assert_eq!(outcome(answers).await, expected, "{answers}");
        }
    }
}
