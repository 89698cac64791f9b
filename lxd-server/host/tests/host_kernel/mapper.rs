//! A process that writes to a file through a shared mapping, as databases do. Such writes can keep the ctime.

use std::io::{Read, Write};
use std::path::Path;
use std::process::{Child, Command, Stdio};

/// Writes each line of its input to the start of the file, and confirms it.
const SCRIPT: &str = "
import mmap, sys
file = open(sys.argv[1], 'r+b')
data = mmap.mmap(file.fileno(), 0)
for line in sys.stdin.buffer:
    data[:len(line)] = line
    print(flush=True)
";

pub(crate) struct Mapper(Child);

impl Mapper {
    pub(crate) fn start(file: &Path) -> Self {
        let mut python = Command::new("python3");
        python.args(["-c", SCRIPT]).arg(file);
        Self(python.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().unwrap())
    }

    /// Returns when the number is in the file.
    pub(crate) fn write(&mut self, number: u8) {
        writeln!(self.0.stdin.as_mut().unwrap(), "{number}").unwrap();
        self.0.stdout.as_mut().unwrap().read_exact(&mut [0]).unwrap();
    }

    pub(crate) fn stop(mut self) {
        assert!(self.0.wait().unwrap().success());
    }
}
