//! The certificates for OVN's databases. Its programs only read them from files.

use std::fmt;
use std::fs::{self, DirBuilder};
use std::io::{self, Write};
use std::os::unix::fs::DirBuilderExt;
use std::path::Path;

use crate::Error;

/// The folder below the daemon's directory.
const FOLDER: &str = "ovn-tls";

/// The folder with the files that replace empty values.
const DEFAULTS: &str = "/etc/ovn";

/// Certificates and a key in PEM. Each empty value stands for the file in `/etc/ovn` that LXD uses.
#[derive(Clone, Default, PartialEq)]
pub struct Tls {
    pub ca: String,
    pub certificate: String,
    pub key: String,
}

impl Tls {
    /// Brings the files below `root` up to date, and returns the options that name them.
    pub(super) fn arguments(&self, root: &Path) -> Result<Vec<String>, Error> {
        let folder = root.join(FOLDER);
        let mut arguments = Vec::new();
        for (option, name, text) in [
            ("--ca-cert", "ovn-central.crt", &self.ca),
            ("--certificate", "cert_host", &self.certificate),
            ("--private-key", "key_host", &self.key),
        ] {
            store(&folder, name, text).map_err(Error::host("write", &folder.join(name)))?;
            let folder = if text.is_empty() { Path::new(DEFAULTS) } else { &folder };
            arguments.push(format!("{option}={}", folder.join(name).display()));
        }
        Ok(arguments)
    }
}

impl fmt::Debug for Tls {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut fields = f.debug_struct("Tls");
        fields.field("ca", &self.ca).field("certificate", &self.certificate).finish_non_exhaustive()
    }
}

/// Replaces a private file at once, because other calls may be reading it. An empty text deletes it.
fn store(folder: &Path, name: &str, text: &str) -> io::Result<()> {
    let path = folder.join(name);
    if fs::read(&path).unwrap_or_default() == text.as_bytes() {
        return Ok(());
    }
    if text.is_empty() {
        let removed = fs::remove_file(&path);
        return if path.exists() { removed } else { Ok(()) };
    }
    DirBuilder::new().recursive(true).mode(0o700).create(folder)?;
    let mut file = tempfile::NamedTempFile::new_in(folder)?;
    file.write_all(text.as_bytes())?;
    file.persist(path)?;
    Ok(())
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::PermissionsExt;

    use super::*;

    #[test]
    fn key_is_only_in_a_private_file_until_it_is_unset() {
        let root = tempfile::tempdir().unwrap();
        let tls = Tls { key: "secret".to_owned(), ..Tls::default() };
        let arguments = tls.arguments(root.path()).unwrap();
        assert!(!format!("{tls:?} {arguments:?}").contains("secret"));
        assert_eq!(arguments[0], "--ca-cert=/etc/ovn/ovn-central.crt");
        let path = Path::new(arguments[2].strip_prefix("--private-key=").unwrap());
        assert_eq!(fs::read_to_string(path).unwrap(), "secret");
        assert_eq!(fs::metadata(path).unwrap().permissions().mode() & 0o777, 0o600);
        Tls::default().arguments(root.path()).unwrap();
        assert!(!path.exists());
    }
}
