//! The types of images, and those that requests ask for.

use lxd_member::error::{Error, Result};
use shared_api::instances::InstanceKind;

/// Parses the type in a request. Without one, the image decides.
pub fn requested_kind(text: &str) -> Result<Option<InstanceKind>> {
    (!text.is_empty()).then(|| text.parse().map_err(Error::invalid)).transpose()
}

/// Rejects an image that has another type than the requested one, with LXD's text.
pub fn require_kind(image: InstanceKind, requested: Option<InstanceKind>) -> Result<()> {
    match requested {
        Some(requested) if requested != image => Err(Error::invalid(format_args!(
            "Requested image's type \"{image}\" doesn't match instance type \"{requested}\""
        ))),
        _ => Ok(()),
    }
}
