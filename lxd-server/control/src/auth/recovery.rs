//! Recovery codes, each of which replaces a one-time code once.

use data_encoding::BASE32_NOPAD;
use lxd_member::db::tables::auth_tokens;
use shared_api::auth::RecoveryCodes;

/// The number of codes that an identity gets.
const COUNT: usize = 10;
/// The random bytes in a code. 120 bits cannot be guessed from their hash, so it needs neither a salt nor a delay.
const BYTES: usize = 15;
/// The number of characters between dashes.
const GROUP: usize = 6;

/// Returns new codes.
pub(super) fn generate() -> RecoveryCodes {
    let code = |_| {
        let text = BASE32_NOPAD.encode(&rand::random::<[u8; BYTES]>()).to_lowercase();
        let groups = (0..text.len()).step_by(GROUP).map(|start| &text[start..start + GROUP]);
        Vec::from_iter(groups).join("-")
    };
    RecoveryCodes { codes: (0..COUNT).map(code).collect() }
}

/// Returns the stored form of a code, in which case, dashes and spaces do not count.
pub(super) fn hash(code: &str) -> String {
    auth_tokens::hash(&code.replace(['-', ' '], "").to_lowercase())
}
