//! `/internal/encryption`: the check that a member can encrypt tunnels, before a network asks for that.

use crate::app::networks::encryption;
use crate::error::Result;
use crate::http::respond::Empty;

pub(super) async fn get() -> Result<Empty> {
    encryption::check_host().await.map(|()| Empty)
}
