//! `lxc network acl rule remove`

use anyhow::ensure;
use shared_api::networks::{NetworkAcl, NetworkAclRule};

use crate::commands::configured::NamedObject;
use crate::context::Context;

/// Remove rules from an ACL
#[derive(clap::Args)]
pub(crate) struct Arguments {
    #[command(flatten)]
    subject: NamedObject<NetworkAcl>,
    /// `ingress` for packets to instances, or `egress` for packets from them
    #[arg(value_name = "direction")]
    direction: String,
    /// Only remove rules with these values
    #[arg(value_name = "field=value")]
    fields: Vec<String>,
    /// Remove all rules that match
    #[arg(long)]
    force: bool,
}

pub(crate) async fn run(ctx: &Context, arguments: Arguments) -> anyhow::Result<()> {
    let Arguments { subject, direction, fields, force } = arguments;
    super::set(&mut NetworkAclRule::default(), &fields)?;
    let is_removed = |rule: &NetworkAclRule| {
        let mut same = rule.clone();
        super::set(&mut same, &fields).is_ok() && same == *rule
    };
    let remove = |acl: &mut NetworkAcl| {
        let rules = super::rules(acl, &direction)?;
        let count = rules.iter().filter(|rule| is_removed(rule)).count();
        ensure!(count > 0, "No matching rule(s) found");
        ensure!(count == 1 || force, "Multiple rules match. Use --force to remove them all");
        rules.retain(|rule| !is_removed(rule));
        Ok(())
    };
    subject.change(ctx, remove).await
}
