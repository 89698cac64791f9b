//! `/internal/encryption`: the check that a member can encrypt tunnels, before a network asks for that.

use crate::http::respond::Empty;
use lxd_member::error::Result;
use lxd_resources::networks::encryption;

pub(super) async fn get() -> Result<Empty> {
    encryption::check_host().await.map(|()| Empty)
}
