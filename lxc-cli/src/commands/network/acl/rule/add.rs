//! `lxc network acl rule add`

use shared_api::networks::{NetworkAcl, NetworkAclRule};

use crate::commands::configured::NamedObject;
use crate::context::Context;

/// Add rules to an ACL
#[derive(clap::Args)]
pub(crate) struct Arguments {
    #[command(flatten)]
    subject: NamedObject<NetworkAcl>,
    /// `ingress` for packets to instances, or `egress` for packets from them
    #[arg(value_name = "direction")]
    direction: String,
    /// Fields of the rule, such as `action=allow` and `destination_port=80`
    #[arg(value_name = "field=value")]
    fields: Vec<String>,
}

pub(crate) async fn run(ctx: &Context, arguments: Arguments) -> anyhow::Result<()> {
    let mut rule = NetworkAclRule { state: "enabled".to_owned(), ..NetworkAclRule::default() };
    super::set(&mut rule, &arguments.fields)?;
    let add = |acl: &mut NetworkAcl| {
        super::rules(acl, &arguments.direction)?.push(rule);
        Ok(())
    };
    arguments.subject.change(ctx, add).await
}
