//! Programs that the benchmark controls through their standard streams.

use std::{
    io::{BufRead, BufReader, Write},
    process::{Child, ChildStdin, ChildStdout, Command, Stdio},
};

use anyhow::{Context, Result, ensure};
use serde_json::{Value, json};
use tests::host::Host;

/// The container on the first host from which the guests are observed.
pub(super) const PEER: &str = "peer";

/// Offers a shell of the guest to [`Shell::accept`], through one TCP connection.
pub(super) const OFFER_SHELL: &str = "mkfifo /tmp/answers
    until ping -c 1 -W 1 peer >/dev/null 2>&1; do sleep 1; done
    sh </tmp/answers 2>&1 | nc peer 7000 >/tmp/answers";

/// The seconds after which a program in the peer ends, so that no read waits forever.
const PEER_SECONDS: &str = "900";

/// A program that ends when this value is dropped.
pub(super) struct Dialogue {
    child: Child,
    input: ChildStdin,
    output: BufReader<ChildStdout>,
}

/// A shell in a guest.
pub(super) struct Shell(Dialogue);

/// A running QEMU.
pub(super) struct Monitor(Dialogue);

impl Dialogue {
    pub(super) fn start(host: &Host, command: &mut Command) -> Result<Self> {
        let mut child = host.spawn(command.stdin(Stdio::piped()).stdout(Stdio::piped()))?;
        let input = child.stdin.take().context("open the input")?;
        let output = BufReader::new(child.stdout.take().context("open the output")?);
        Ok(Self { child, input, output })
    }

    pub(super) fn in_peer(host: &Host, line: &str) -> Result<Self> {
        let mut command =
            host.client(host.flavour, &["exec", PEER, "--", "timeout", PEER_SECONDS])?;
        Self::start(host, command.args(line.split(' ')))
    }

    pub(super) fn read(&mut self) -> Result<String> {
        let mut line = String::new();
        ensure!(self.output.read_line(&mut line)? > 0, "the program has ended");
        Ok(line)
    }

    fn write(&mut self, line: &str) -> Result<()> {
        self.input.write_all(format!("{line}\n").as_bytes()).context("write to the program")
    }
}

impl Drop for Dialogue {
    fn drop(&mut self) {
        // The program may have ended already.
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

impl Shell {
    /// Returns the shell of the guest in which `start` runs [`OFFER_SHELL`].
    pub(super) fn accept<T>(host: &Host, start: impl FnOnce() -> Result<T>) -> Result<(Self, T)> {
        let mut shell = Self(Dialogue::in_peer(host, "nc -l -p 7000")?);
        let listens = "until netstat -ltn | grep -q :7000; do sleep 0.1; done";
        host.lxc(&["exec", PEER, "--", "sh", "-c", listens])?;

        let started = start()?;
        shell.run("true")?;
        Ok((shell, started))
    }

    /// Returns the output of commands that succeed.
    pub(super) fn run(&mut self, commands: &str) -> Result<String> {
        self.0.write(&format!("(set -e; {commands}) </dev/null; echo status $?"))?;

        let mut output = String::new();
        loop {
            let line = self.0.read()?;
            let Some(status) = line.trim_end().strip_prefix("status ") else {
                output += &line;
                continue;
            };

            ensure!(status == "0", "{commands} has failed: {output}");
            return Ok(output);
        }
    }
}

impl Monitor {
    pub(super) fn start(host: &Host, mut qemu: Command) -> Result<Self> {
        let mut monitor = Self(Dialogue::start(host, qemu.args(["-qmp", "stdio"]))?);
        monitor.call("qmp_capabilities", json!({}))?;
        Ok(monitor)
    }

    /// Returns the answer to a command of QMP.
    pub(super) fn call(&mut self, name: &str, arguments: Value) -> Result<Value> {
        self.0.write(&json!({"execute": name, "arguments": arguments}).to_string())?;

        loop {
            let mut message: Value = serde_json::from_str(&self.0.read()?)?;
            ensure!(message.get("error").is_none(), "{name} has failed: {message}");
            if let Some(answer) = message.get_mut("return") {
                return Ok(answer.take());
            }
        }
    }
}
