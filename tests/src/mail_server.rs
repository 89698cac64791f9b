//! A mail server on the switch, which keeps all mail and forwards none. It runs Debian's aiosmtpd.

use std::{
    fs::{self, File},
    os::unix::process::CommandExt,
    path::{Path, PathBuf},
};

use anyhow::{Context, Result};

use crate::{daemon::LIMIT, namespace::Namespace, program, rack::SWITCH_ADDRESS, wait::wait_until};

/// The files of a mail server.
#[derive(Debug)]
pub struct Mailbox {
    pub folder: PathBuf,
}

impl Mailbox {
    /// Returns the mailbox in the folder of a rack or of the demo.
    #[must_use]
    pub fn in_folder(folder: &Path) -> Self {
        Self { folder: folder.join("mail") }
    }

    /// Starts the server, which ends with the switch. `mail_server.py` describes its ports.
    pub fn serve(&self, switch: &Namespace) -> Result<()> {
        fs::create_dir_all(&self.folder)?;
        let log = File::create(self.folder.join("log")).context("create the mail server's log")?;

        let mut server = program::command("python3");
        server.args(["-c", include_str!("mail_server.py"), SWITCH_ADDRESS]).arg(&self.folder);
        // Ctrl-C in the terminal of the demo must not reach the server.
        server.stdout(log.try_clone()?).stderr(log).process_group(0);
        switch.spawn(&mut server)?;

        wait_until("python3-aiosmtpd listens", LIMIT, || {
            self.folder.join("inbox").exists().then_some(())
        })
    }

    /// Returns the headers and the decoded text of each mail, oldest first.
    #[must_use]
    pub fn read(&self) -> Vec<String> {
        let read = |number: u32| fs::read_to_string(self.folder.join(format!("inbox/{number}")));
        (0..).map_while(|number| read(number).ok()).collect()
    }

    /// Makes the server reject the mails that contain a text.
    pub fn block(&self, text: &str) -> Result<()> {
        fs::write(self.folder.join("blocked"), text).context("block mails")
    }

    /// Makes the server accept all mails again.
    pub fn unblock(&self) -> Result<()> {
        fs::remove_file(self.folder.join("blocked")).context("unblock mails")
    }

    /// Waits for the first mail that contains a text.
    pub fn wait_for(&self, text: &str) -> Result<String> {
        wait_until(&format!("a mail arrives with \"{text}\""), LIMIT, || {
            self.read().into_iter().find(|mail| mail.contains(text))
        })
    }
}
