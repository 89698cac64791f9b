//! The programs that emulate devices for QEMU. They inherit listening sockets, so nothing has to wait for their start.

use std::io::{Error, ErrorKind, Result};
use std::os::fd::AsRawFd;
use std::os::unix::net::UnixListener;
use std::path::Path;
use std::process::Stdio;

use tokio::process::Child;

use crate::process;
use crate::spec::{self, QEMU_USER};

pub(super) const TPM_SOCKET: &str = "/run/tpm";

/// The server for shared directories, and its predecessor, which was a part of QEMU until version 7.2.
const VIRTIOFSD: &str = "/usr/libexec/virtiofsd";
const OLD_VIRTIOFSD: &str = "/usr/lib/qemu/virtiofsd";

pub(super) fn start_tpm() -> Result<Child> {
    let socket = listen(TPM_SOCKET)?;
    let mut command = process::command(spec::SWTPM);
    command.args(["socket", "--tpm2", "--tpmstate", &format!("dir={}", spec::TPM)]);
    command.args(["--ctrl", &format!("type=unixio,fd={}", socket.as_raw_fd())]);
    process::spawn_with(command.uid(QEMU_USER).gid(QEMU_USER).stdin(Stdio::null()), socket)
}

/// Serves a directory as the sandbox's root, because the server acts for all users of the guest.
pub(super) fn start_share(directory: &Path, socket: &str) -> Result<Child> {
    // The server would only end, and QEMU would report an error of their protocol.
    if directory
        .join(".")
        .metadata()
        .is_err_and(|error| error.kind() == ErrorKind::PermissionDenied)
    {
        return Err(Error::other(
            "Other users of the host cannot enter the directory; allow that with chmod, or set \"shift=true\" for a trusted guest",
        ));
    }

    let directory = directory.display().to_string();
    let mut command;
    if Path::new(VIRTIOFSD).exists() {
        command = process::command(VIRTIOFSD);
        command.args([
            "--shared-dir",
            &directory,
            "--sandbox=chroot",
            "--xattr",
            "--log-level=error",
        ]);
    } else if Path::new(OLD_VIRTIOFSD).exists() {
        command = process::command(OLD_VIRTIOFSD);
        command.args(["-o", &format!("source={directory},sandbox=chroot,xattr,log_level=err")]);
    } else {
        return Err(Error::other("The program virtiofsd is not installed"));
    }

    let socket = listen(socket)?;
    command.arg(format!("--fd={}", socket.as_raw_fd()));
    process::spawn_with(command.stdin(Stdio::null()), socket)
}

fn listen(path: &str) -> Result<UnixListener> {
    let socket = UnixListener::bind(path)?;
    std::os::unix::fs::chown(path, Some(QEMU_USER), None)?;
    Ok(socket)
}
