//! The extended attributes that belong to a file, as opposed to its host or its file system.

/// The label of SELinux, which belongs to the host.
pub(crate) const LABEL: &[u8] = b"security.selinux";
/// The beginnings of the names of extended attributes that are data. File systems use others for their own settings.
const DATA_ATTRIBUTES: [&str; 4] = ["user.", "trusted.", "security.", "system.posix_acl_"];

/// Returns whether a copy of a file is incomplete without the extended attribute of this name.
pub(crate) fn is_data(name: &[u8]) -> bool {
    name != LABEL && DATA_ATTRIBUTES.iter().any(|start| name.starts_with(start.as_bytes()))
}
