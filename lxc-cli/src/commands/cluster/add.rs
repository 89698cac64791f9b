//! `lxc cluster add`

use anyhow::{Context as _, bail, ensure};
use shared_api::cluster::{MemberConfigKey, MembersPost};
use shared_api::operations::Operation;
use shared_api::server::Server;
use shared_api::{extensions, paths};

use super::tokens;
use crate::client::Client;
use crate::context::Context;

/// Request a join token for adding a cluster member
#[derive(clap::Args)]
pub(crate) struct Arguments {
    /// Name of the new member
    #[arg(value_name = "[remote:]name")]
    member: String,
    /// Name of the new member, if the argument is only a remote
    #[arg(long, value_name = "name")]
    name: Option<String>,
    /// Time until the token expires, such as 90s, 10m, 3h or 2d, instead of `cluster.join_token_expiry`
    #[arg(long, value_name = "time", value_parser = seconds)]
    expiry: Option<u32>,
    /// Failure domain of the new member
    #[arg(long, value_name = "name")]
    failure_domain: Option<String>,
    /// Cluster group for the new member, instead of `default` (repeatable)
    #[arg(long, value_name = "group")]
    group: Vec<String>,
    /// Member-specific configuration, such as `storage-pool.default.source=/dev/sdb` (repeatable)
    #[arg(long, value_name = "entity.name.key=value", value_parser = member_key)]
    member_config: Vec<MemberConfigKey>,
    /// Create the token for `lxd witness`, a member that votes but has no instances
    #[arg(long)]
    witness: bool,
}

pub(crate) async fn run(ctx: &Context, arguments: Arguments) -> anyhow::Result<()> {
    let member = ctx.resource(&arguments.member)?;
    let client = ctx.client(&member)?;
    let server_name = match (member.name, arguments.name) {
        (member, Some(name)) if !member.is_empty() && member != name => {
            bail!("The argument and --name give different names for the new member");
        }
        (member, None) if member.is_empty() => {
            ctx.ui.ask("Please provide cluster member name: ").await?
        }
        (member, None) => member,
        (_, Some(name)) => name,
    };
    let request = MembersPost {
        server_name: server_name.clone(),
        expires_in: arguments.expiry,
        failure_domain: arguments.failure_domain.unwrap_or_default(),
        groups: arguments.group,
        member_config: arguments.member_config,
        witness: arguments.witness,
    };
    check_options(&client, &request).await?;
    let operation: Option<Operation> = client.post(paths::CLUSTER_MEMBERS, &request).await?;
    let token = operation.as_ref().map(tokens::join_token).transpose()?.flatten();
    let token = token.context("The response contains no join token")?;
    ctx.ui.note(format_args!("Member {server_name} join token:"))?;
    Ok(ctx.ui.data(format_args!("{}\n", token.encode()))?)
}

/// Fails if options are set that the server would silently ignore.
async fn check_options(client: &Client, request: &MembersPost) -> anyhow::Result<()> {
    let plain = MembersPost { server_name: request.server_name.clone(), ..MembersPost::default() };
    if *request == plain {
        return Ok(());
    }
    let server: Server = client.get(paths::API).await?;
    ensure!(
        server.supports(extensions::JOIN_TOKEN_OPTIONS),
        "The server does not support options of join tokens"
    );
    Ok(())
}

fn seconds(text: &str) -> Result<u32, &'static str> {
    let bad = "not a time such as 90s, 10m, 3h or 2d";
    let unit = text.chars().next_back().ok_or(bad)?;
    let number: u32 = text.strip_suffix(unit).and_then(|number| number.parse().ok()).ok_or(bad)?;
    let factor = match unit {
        's' | 'S' => 1,
        'm' | 'M' => 60,
        'h' | 'H' => 60 * 60,
        'd' => 24 * 60 * 60,
        _ => return Err(bad),
    };
    number.checked_mul(factor).filter(|seconds| *seconds > 0).ok_or(bad)
}

fn member_key(text: &str) -> Result<MemberConfigKey, &'static str> {
    let bad = "not a key such as storage-pool.default.source=/dev/sdb";
    let (path, value) = text.split_once('=').ok_or(bad)?;
    MemberConfigKey::from_path(path, value).ok_or(bad)
}
