//! The power state of the host.

use super::programs::{Failed, Program};

/// Requests a reboot, which stops all services first. Returns before that.
pub async fn reboot() -> Result<(), Failed> {
    Program::new("systemctl").arg("reboot").run().await.map(drop)
}
