//! The sockets at which QEMU shows the screen of a machine.

use std::io::{Error, ErrorKind, Result};
use std::os::unix::net::UnixStream;

use containers::Running;

use crate::control;

/// A protocol for the screen, keyboard and mouse.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ScreenProtocol {
    Spice,
    Vnc,
}

impl ScreenProtocol {
    /// Opens a connection to the machine in a sandbox. The function blocks.
    pub fn connect(self, sandbox: &Running) -> Result<UnixStream> {
        control::connect(sandbox, self.socket()).map_err(|error| match error.kind() {
            ErrorKind::NotFound => Error::new(ErrorKind::Unsupported, self.advice()),
            _ => error,
        })
    }

    /// Returns the path of the socket in the sandbox.
    pub(crate) fn socket(self) -> &'static str {
        match self {
            Self::Spice => "/tmp/screen",
            Self::Vnc => "/tmp/vnc",
        }
    }

    /// Returns the error text for a missing socket.
    fn advice(self) -> &'static str {
        match self {
            Self::Spice => {
                "QEMU was started without SPICE; install qemu-system-modules-spice and restart the instance"
            }
            Self::Vnc => "An earlier release has started QEMU without VNC; restart the instance",
        }
    }
}
