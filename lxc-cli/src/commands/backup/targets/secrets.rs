//! Reads the secrets of a target from files, prompts and standard input.
//!
//! Like restic, this ignores a byte order mark and white space around a secret, so both read the same password from a
//! file.

use std::io::{self, IsTerminal};
use std::path::{Path, PathBuf};

use anyhow::{Context as _, bail, ensure};
use shared_api::backups::Secrets;
use shared_api::text;
use tokio::io::AsyncReadExt;

use super::location::{Kind, Location};
use crate::error;
use crate::ui::Ui;

/// The size above which a file is not a secret, but a mistake.
const FILE_BYTES_MAX: u64 = 64 * 1024;

#[derive(clap::Args)]
pub(super) struct Files {
    /// File with the password of the repository, or - for standard input
    #[arg(long, value_name = "file")]
    password_file: Option<PathBuf>,
    /// File with the access key of S3, or the user of a REST server
    #[arg(long, value_name = "file")]
    access_key_file: Option<PathBuf>,
    /// File with the secret key of S3, or the password of that user
    #[arg(long, value_name = "file")]
    secret_key_file: Option<PathBuf>,
    /// Private key for SFTP without a passphrase, instead of the keys of root on each member
    #[arg(long, value_name = "file")]
    ssh_key_file: Option<PathBuf>,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Purpose {
    /// All secrets that the location needs are required.
    Add,
    /// An empty secret keeps its stored value.
    Replace,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Form {
    /// A line that is typed twice.
    Password,
    Line,
    /// All remaining lines.
    Document,
}

/// One secret to read.
struct Wanted<'a> {
    noun: &'a str,
    form: Form,
    file: Option<&'a Path>,
    /// Whether it is asked for if it has no file.
    is_needed: bool,
}

struct Reader {
    ui: Ui,
    /// Whether answers may be empty.
    is_optional: bool,
    /// The unused part of standard input, once that was read.
    input: Option<String>,
}

impl Files {
    pub(super) async fn read(
        &self,
        ui: Ui,
        location: &Location,
        purpose: Purpose,
    ) -> anyhow::Result<Secrets> {
        self.check(location)?;
        let files =
            [&self.password_file, &self.access_key_file, &self.secret_key_file, &self.ssh_key_file];
        let is_optional = purpose == Purpose::Replace && files.iter().all(|file| file.is_none());
        let asks = purpose == Purpose::Add || is_optional;
        let mut reader = Reader { ui, is_optional, input: None };
        let mut read = async |noun: &str, form, file: &Option<PathBuf>, is_needed: bool| {
            let file = file.as_deref();
            let is_needed = asks && is_needed;
            reader.read(Wanted { noun, form, file, is_needed }).await
        };
        let noun = "password of the repository";
        let password = read(noun, Form::Password, &self.password_file, true).await?;
        let is_rest = location.kind == Kind::Rest;
        // A stored user is a secret, so the URL of an existing target does not show whether it has one.
        let has_keys = location.kind == Kind::S3 || is_rest && is_optional;
        let noun = if is_rest { "user of the server" } else { "access key" };
        let access_key = read(noun, Form::Line, &self.access_key_file, has_keys).await?;
        let access_key = location.user.clone().unwrap_or(access_key);
        let noun = if is_rest { "password of the server's user" } else { "secret key" };
        let is_needed = has_keys || !access_key.is_empty();
        let secret_key = read(noun, Form::Line, &self.secret_key_file, is_needed).await?;
        let ssh_key = read("SSH key", Form::Document, &self.ssh_key_file, false).await?;
        let unused = reader.input.unwrap_or_default();
        ensure!(unused.trim().is_empty(), "Standard input has more lines than secrets are needed");
        Ok(Secrets { password, access_key, secret_key, ssh_key })
    }

    /// Rejects the secrets that a location does not use.
    fn check(&self, Location { kind, user, .. }: &Location) -> anyhow::Result<()> {
        let has_keys = self.access_key_file.is_some() || self.secret_key_file.is_some();
        if has_keys && matches!(kind, Kind::Directory | Kind::Sftp) {
            bail!("--access-key-file and --secret-key-file only apply to s3: and rest:");
        }
        if self.access_key_file.is_some() && user.is_some() {
            bail!("The URL already names the user, so leave out --access-key-file");
        }
        if self.ssh_key_file.is_some() && *kind != Kind::Sftp {
            bail!("--ssh-key-file only applies to sftp:");
        }
        Ok(())
    }
}

impl Reader {
    async fn read(&mut self, wanted: Wanted<'_>) -> anyhow::Result<String> {
        let Wanted { noun, form, file, is_needed } = wanted;
        let text = match file {
            None if !is_needed => return Ok(String::new()),
            Some(path) if path != Path::new("-") => read_file(path).await?,
            _ if form != Form::Document && io::stdin().is_terminal() => {
                self.ask(noun, form).await?
            }
            _ => self.take_input(form).await?,
        };
        let secret = text.trim();
        ensure!(self.is_optional || !secret.is_empty(), "The {noun} is missing or empty");
        Ok(match form {
            // ssh rejects a key with CRLF or without a final newline.
            Form::Document => secret.lines().flat_map(|line| [line, "\n"]).collect(),
            Form::Password | Form::Line => secret.to_owned(),
        })
    }

    async fn ask(&self, noun: &str, form: Form) -> anyhow::Result<String> {
        let optional = if self.is_optional { " (empty to keep it)" } else { "" };
        let answer = self.ui.ask_secret(&format!("Enter the {noun}{optional}: ")).await?;
        if form == Form::Password && !answer.is_empty() {
            // restic would keep the spaces at its prompt, and remove them from a file.
            ensure!(answer == answer.trim(), "The password must not begin or end with a space");
            let again = self.ui.ask_secret("Enter it again: ").await?;
            ensure!(again == answer, "The passwords differ");
        }
        Ok(answer)
    }

    async fn take_input(&mut self, form: Form) -> anyhow::Result<String> {
        let input = match self.input.take() {
            Some(input) => input,
            None => {
                text::decode(&self.ui.input_bytes().await?).context("Invalid standard input")?
            }
        };
        let line = input.split_once('\n').filter(|_| form != Form::Document);
        let (taken, rest) = line.unwrap_or((&input, ""));
        self.input = Some(rest.to_owned());
        Ok(taken.to_owned())
    }
}

async fn read_file(path: &Path) -> anyhow::Result<String> {
    let failed = error::file("read", path);
    let mut bytes = Vec::new();
    let file = tokio::fs::File::open(path).await.map_err(&failed)?;
    let count = file.take(FILE_BYTES_MAX + 1).read_to_end(&mut bytes).await.map_err(&failed)?;
    ensure!(count as u64 <= FILE_BYTES_MAX, "{} is too large for a secret", path.display());
    text::decode(&bytes).with_context(|| format!("Failed to read {}", path.display()))
}
