//! The implementation of `lxd` and `lxc` on a host: ours, that of a release or another build, or the Debian packages
//! lxd and lxd-client.

use std::path::{Path, PathBuf};

use anyhow::{Context, Result, ensure};
use serde::{Deserialize, Serialize};

use crate::releases::Release;

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Flavour {
    /// The programs that cargo has built next to the running one.
    Ours,
    /// LXD 5.0.2 from Debian 12.
    Debian,
    /// The programs of one of our releases.
    Released(Release),
    /// Another build of our programs, in this folder.
    #[serde(skip)]
    Other(&'static Path),
}

impl Flavour {
    /// Returns the flavour to test: ours, or Debian's if `TEST_FLAVOUR=debian` is set, which shows whether LXD
    /// passes the same test.
    #[must_use]
    pub fn under_test() -> Self {
        #[allow(clippy::disallowed_methods, reason = "a switch for authors of tests")]
        let chosen = std::env::var_os("TEST_FLAVOUR");
        if chosen.is_some_and(|name| name == "debian") { Self::Debian } else { Self::Ours }
    }

    /// Returns the folder that contains `lxc` and `lxd`.
    pub fn folder(self) -> Result<PathBuf> {
        match self {
            Self::Ours => built(),
            Self::Debian => Ok(PathBuf::from("/usr/bin")),
            Self::Released(release) => release.programs(),
            Self::Other(folder) => Ok(folder.to_owned()),
        }
    }

    /// Returns the path of a program. If it is missing, the error says how to install it.
    pub fn program(self, name: &str) -> Result<PathBuf> {
        let path = self.folder()?.join(name);
        let how = match self {
            Self::Ours => "run cargo build --workspace --bins in the same profile",
            Self::Debian => "run apt-get install --no-install-recommends lxd lxd-client",
            Self::Released(_) => "use ./tests/run upgrade",
            Self::Other(_) => "name a folder with lxd and lxc",
        };
        ensure!(path.exists(), "{} is missing; {how}", path.display());
        Ok(path)
    }

    /// Returns a short name for tables and files.
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Self::Ours => "ours",
            Self::Debian => "debian",
            Self::Released(_) => "released",
            Self::Other(_) => "other",
        }
    }
}

/// Returns the folder of the running program's build profile; tests are in its subfolder `deps`.
pub fn built() -> Result<PathBuf> {
    let program = std::env::current_exe().context("find the running program")?;
    let folder = program.parent().context("the running program has no folder")?;
    let up = folder.file_name().is_some_and(|name| name == "deps");
    Ok(if up { folder.parent().unwrap_or(folder) } else { folder }.to_owned())
}

/// Returns the root of the repository.
#[must_use]
pub fn workspace() -> &'static Path {
    Path::new(env!("CARGO_MANIFEST_DIR")).parent().expect("this package is in the workspace")
}
