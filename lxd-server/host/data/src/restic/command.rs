//! The command line, environment and scratch files with which restic reaches a repository.

use std::fs::{DirBuilder, File, Permissions};
use std::io::Write;
use std::os::unix::fs::{DirBuilderExt, OpenOptionsExt, PermissionsExt};
use std::path::{Path, PathBuf};

use percent_encoding::{NON_ALPHANUMERIC, utf8_percent_encode};
use shared_api::backups::Secrets;
use shared_api::text::unmarked;
use tempfile::TempDir;

use super::location::{Location, Server};
use super::{Error, Repository};
use host_system::programs::Program;

/// The folder with a temporary directory for each process.
pub(super) const SCRATCH: &str = "scratch";
/// The folder with a cache for each repository.
pub(super) const CACHE: &str = "cache";
/// The working directory, which is empty on the host. Snapshots record it as their path.
const TOP: &str = "backup";

/// The beginnings of variables with which an operator's environment would change restic.
const FOREIGN_VARIABLES: &[&str] = &["RESTIC_", "AWS_", "DEBUG_"];

/// A script that runs its arguments with their errors in [`SSH_LOG`]. restic can exit before it has passed them on.
const LOGGED: &str = r#"exec "$@" 2>>"$0.log""#;
/// The scratch file with the errors of ssh.
pub(super) const SSH_LOG: &str = "ssh.log";

/// The start of the command that connects to an SFTP server, and ends with restic.
///
/// Its paths are relative to [`TOP`], because restic and ssh cannot both parse every absolute path.
const SSH: &str = "setpriv --pdeathsig KILL -- ssh -o BatchMode=yes -o ConnectTimeout=15 \
    -o ServerAliveInterval=15 -o ServerAliveCountMax=4 -o ControlPath=none -o LogLevel=ERROR \
    -o StrictHostKeyChecking=accept-new -o 'UserKnownHostsFile=../known_hosts ~/.ssh/known_hosts'";

impl Repository {
    /// Creates a private directory, which is deleted when it is dropped or by [`clean`](super::clean).
    pub(crate) fn scratch(&self) -> Result<TempDir, Error> {
        let folder = self.directory.join(SCRATCH);
        create_directory(&folder)?;
        create_directory(&self.top())?;

        let private = Permissions::from_mode(0o700);
        let created = tempfile::Builder::new().permissions(private).tempdir_in(&folder);
        created.map_err(Error::host("create a directory in", &folder))
    }

    /// Returns the working directory of restic, where it sees the top of a snapshot.
    pub(super) fn top(&self) -> PathBuf {
        self.directory.join(TOP)
    }

    /// Adds the global options and the environment to restic. Keys are written to `scratch`.
    pub(super) fn connect(&self, restic: Program, scratch: &Path) -> Result<Program, Error> {
        let Secrets { password, access_key, secret_key, .. } = &self.secrets;
        if password.is_empty() {
            return Err(Error::InvalidSecrets("The repository needs a password"));
        }
        if [password, access_key, secret_key].iter().any(|secret| secret.contains('\0')) {
            return Err(Error::InvalidSecrets("Passwords and keys must not contain null bytes"));
        }

        let limit = |name: &str, bytes: Option<u64>| {
            let kibibytes = (bytes? >> 10).clamp(1, i32::MAX as u64);
            Some(format!("--limit-{name}={kibibytes}"))
        };

        let mut restic = restic
            .without_variables(FOREIGN_VARIABLES)
            .env("TZ", "UTC".to_owned())
            .env("RESTIC_PASSWORD", password.clone())
            .env("RESTIC_REPOSITORY", self.url.clone())
            .args(["--cleanup-cache", "--cache-dir"])
            .arg(self.directory.join(CACHE))
            .args(limit("upload", self.upload))
            .args(limit("download", self.download));
        if !self.ca.is_empty() {
            restic = restic.arg(format!("--cacert={}", write_private(scratch, "ca", &self.ca)?));
        }

        self.authenticate(restic, scratch)
    }

    /// Adds the credentials that the kind of the repository needs.
    fn authenticate(&self, restic: Program, scratch: &Path) -> Result<Program, Error> {
        let Secrets { access_key, secret_key, .. } = &self.secrets;
        Ok(match Location::parse(&self.url)? {
            // Without keys, restic would ask the metadata service of a cloud for them.
            Location::S3 if access_key.is_empty() || secret_key.is_empty() => {
                return Err(Error::InvalidSecrets("S3 needs an access key and a secret key"));
            }
            Location::S3 => restic
                .env("AWS_ACCESS_KEY_ID", access_key.clone())
                .env("AWS_SECRET_ACCESS_KEY", secret_key.clone())
                .env("AWS_DEFAULT_REGION", self.region.clone()),
            Location::Rest { scheme, rest } if !access_key.is_empty() => {
                let user = utf8_percent_encode(access_key, NON_ALPHANUMERIC);
                let password = utf8_percent_encode(secret_key, NON_ALPHANUMERIC);
                restic.env("RESTIC_REPOSITORY", format!("rest:{scheme}://{user}:{password}@{rest}"))
            }
            Location::Sftp { user, server } => {
                restic.arg(format!("--option=sftp.command={}", self.ssh(user, &server, scratch)?))
            }
            Location::Directory | Location::Rest { .. } => restic,
        })
    }

    /// Returns the command with which restic connects to an SFTP server.
    fn ssh(&self, user: Option<&str>, server: &Server, scratch: &Path) -> Result<String, Error> {
        let mut words = vec![format!("sh {} {SSH}", write_private(scratch, "ssh", LOGGED)?)];
        let key = &self.secrets.ssh_key;
        if !key.is_empty() {
            words.push(format!("-o IdentitiesOnly=yes -i {}", write_private(scratch, "key", key)?));
        }

        words.extend(user.map(|user| format!("-l {user}")));
        words.extend(server.port.map(|port| format!("-p {port}")));
        words.push(format!("-s -- {} sftp", server.host));
        Ok(words.join(" "))
    }
}

pub(super) fn create_directory(path: &Path) -> Result<(), Error> {
    DirBuilder::new().recursive(true).mode(0o700).create(path).map_err(Error::host("create", path))
}

/// Writes a private file with the line ends that ssh requires, and returns its path relative to [`TOP`].
fn write_private(scratch: &Path, name: &str, text: &str) -> Result<String, Error> {
    let text = unmarked(text).trim().replace("\r\n", "\n");
    let path = scratch.join(name);
    let file = File::options().write(true).create_new(true).mode(0o600).open(&path);
    file.and_then(|mut file| writeln!(file, "{text}")).map_err(Error::host("write", &path))?;

    Ok(format!("../{SCRATCH}/{}/{name}", scratch.file_name().unwrap_or_default().display()))
}
