//! The work of the agent before other services of the guest start.

use std::fs::{self, File, Permissions};
use std::io::{Result, Write};
use std::os::unix::fs::PermissionsExt;
use std::path::Path;

use tokio::net::UnixListener;

use crate::process;
use crate::spec::{self, Setup, TemplateFile};

/// A file that keeps a restarted agent from applying the templates again.
const APPLIED: &str = "/run/lxd-agent.applied";
const GUEST_API: &str = "/dev/lxd/sock";
/// The directory in which cloud-init looks for its data before the agent starts.
const SEED: &str = "/var/lib/cloud/seed/nocloud-net";

/// Applies the setup in the working directory, and returns the socket of the guest API if there is to be one.
pub(super) async fn apply() -> Result<Option<UnixListener>> {
    let setup: Setup = serde_json::from_slice(&fs::read(spec::SETUP)?)?;

    if !Path::new(APPLIED).exists() {
        let had_seed = Path::new(SEED).exists();
        for file in &setup.files {
            // A guest with a full disk needs its agent all the more.
            install(file)
                .unwrap_or_else(|error| process::report(format_args!("{}: {error}", file.path)));
        }
        fs::write(APPLIED, "")?;

        // cloud-init would use the guest API now and the seed at the next boot, and so configure the guest twice.
        if !had_seed && Path::new(SEED).exists() && reboot().await {
            std::future::pending::<()>().await;
        }
    }

    setup.has_guest_api.then(listen).transpose()
}

/// Asks init to restart the guest, and returns whether it will.
async fn reboot() -> bool {
    process::command("/sbin/reboot").status().await.is_ok_and(|status| status.success())
}

fn install(file: &TemplateFile) -> Result<()> {
    let path = Path::new("/").join(&file.path);
    if file.create_only && path.exists() {
        return Ok(());
    }

    fs::create_dir_all(path.parent().unwrap_or(&path))?;
    let mut new = File::create(&path)?;
    new.write_all(file.text.as_bytes())?;
    new.sync_all()?;

    // Init has already read the former name.
    if path == Path::new("/etc/hostname") {
        rustix::system::sethostname(file.text.trim().as_bytes())?;
    }
    Ok(())
}

fn listen() -> Result<UnixListener> {
    fs::create_dir_all("/dev/lxd")?;
    // The socket only exists after a restart of the agent.
    let _ = fs::remove_file(GUEST_API);

    let listener = UnixListener::bind(GUEST_API)?;
    fs::set_permissions(GUEST_API, Permissions::from_mode(0o600))?;
    Ok(listener)
}
