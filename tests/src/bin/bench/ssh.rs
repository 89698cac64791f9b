//! SSH between the hosts of a rack, for rsync.

use anyhow::{Context, Result};
use tests::rack::Rack;

/// Creates the keys for SSH, and the configuration `ssh` of its client, in the current directory.
const SSH_KEYS: &str = r#"
ssh-keygen -q -t ed25519 -N '' -f server
ssh-keygen -q -t ed25519 -N '' -f client
echo "* $(cat server.pub)" >known
printf '%s\n' "IdentityFile $PWD/client" "UserKnownHostsFile $PWD/known" 'BatchMode yes' >ssh
"#;
/// Starts Debian's sshd with these keys. Its shells read no startup files of this machine's user.
const SSHD: &str = r#"
mkdir /run/sshd
/usr/sbin/sshd -f /dev/null -h "$PWD/server" -o "AuthorizedKeysFile $PWD/client.pub" -o StrictModes=no \
    -o PasswordAuthentication=no -o "SetEnv HOME=$HOME"
"#;

/// Lets the hosts log in to each other, and returns the command of the client.
pub(crate) fn start(rack: &Rack) -> Result<String> {
    let folder = rack.folder.display();
    rack.hosts[0].sh(&format!("cd {folder}{SSH_KEYS}"))?;

    for host in &rack.hosts {
        host.sh(&format!("cd {folder}{SSHD}")).context("start sshd from openssh-server")?;
    }

    Ok(format!("ssh -F {folder}/ssh"))
}
