//! The client certificate, which authenticates the user to servers: `client.crt` and `client.key`.

use std::fmt;
use std::fs;
use std::io;
use std::path::Path;
use std::time::Duration;

use anyhow::Context as _;
use rcgen::{
    CertificateParams, DnType, ExtendedKeyUsagePurpose, KeyPair, KeyUsagePurpose,
    PKCS_ECDSA_P256_SHA256, date_time_ymd,
};

use crate::clock;

/// The lifetime of new certificates: ten years, as in LXD.
const LIFETIME: Duration = Duration::from_secs(3652 * 24 * 60 * 60);

/// A certificate and its private key, PEM. The debug format does not contain the key.
#[derive(Clone)]
pub(crate) struct Identity {
    pub(crate) certificate: String,
    pub(crate) key: String,
}

impl fmt::Debug for Identity {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.debug_struct("Identity").finish_non_exhaustive()
    }
}

impl Identity {
    /// Reads both files. Returns `None` if one is missing.
    pub(super) fn load(directory: &Path) -> anyhow::Result<Option<Self>> {
        let read = |name: &str| {
            let path = directory.join(name);
            match fs::read_to_string(&path) {
                Ok(text) => Ok(Some(text)),
                Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
                Err(error) => Err(error).context(format!("Failed to read {}", path.display())),
            }
        };
        let certificate = read("client.crt")?;
        let key = read("client.key")?;
        Ok(certificate.zip(key).map(|(certificate, key)| Self { certificate, key }))
    }

    /// Creates and stores a certificate that is valid for ten years. Its common name is `user`, such as `root@host`.
    pub(super) fn create(directory: &Path, user: &str) -> anyhow::Result<Self> {
        let new = Self::generate(user).context("Failed to create a client certificate")?;
        super::write(&directory.join("client.key"), &new.key, 0o600)?;
        super::write(&directory.join("client.crt"), &new.certificate, 0o644)?;
        Ok(new)
    }

    fn generate(user: &str) -> Result<Self, rcgen::Error> {
        let mut params = CertificateParams::new([])?;
        params.distinguished_name = rcgen::DistinguishedName::new();
        params.distinguished_name.push(DnType::OrganizationName, "linuxcontainers.org");
        params.distinguished_name.push(DnType::CommonName, user);
        params.key_usages =
            vec![KeyUsagePurpose::DigitalSignature, KeyUsagePurpose::KeyEncipherment];
        params.extended_key_usages = vec![ExtendedKeyUsagePurpose::ClientAuth];
        let now = u64::try_from(clock::now().as_second()).unwrap_or_default();
        params.not_before = date_time_ymd(1970, 1, 1) + Duration::from_secs(now);
        params.not_after = params.not_before + LIFETIME;
        let key = KeyPair::generate_for(&PKCS_ECDSA_P256_SHA256)?;
        let certificate = params.self_signed(&key)?;
        Ok(Self { certificate: certificate.pem(), key: key.serialize_pem() })
    }
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::PermissionsExt;

    use super::*;

    #[test]
    fn only_the_user_can_read_the_key() {
        let folder = tempfile::tempdir().unwrap();
        assert!(Identity::load(folder.path()).unwrap().is_none());
        let created = Identity::create(folder.path(), "root@host").unwrap();
        let loaded = Identity::load(folder.path()).unwrap().unwrap();
        assert_eq!(
            (loaded.certificate, loaded.key),
            (created.certificate.clone(), created.key.clone())
        );
        let mode = fs::metadata(folder.path().join("client.key")).unwrap().permissions().mode();
        assert_eq!(mode & 0o777, 0o600);
        assert!(!format!("{created:?}").contains("PRIVATE"));
    }
}
