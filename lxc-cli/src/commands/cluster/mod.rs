//! `lxc cluster …`

mod add;
mod backup;
mod disable;
mod doctor;
pub(super) mod domain_certificate;
mod edit;
mod enable;
mod evacuate;
mod failure_domain;
mod get;
mod group;
mod history;
mod info;
mod link;
mod list;
mod list_tokens;
mod maintain;
mod rebalance;
mod remove;
mod rename;
mod replace;
mod restore;
mod revoke_token;
mod role;
mod rotate_keys;
mod selftest;
mod set;
mod set_address;
mod show;
pub(crate) mod tokens;
mod unset;
mod update_certificate;
mod upgrade;

use anyhow::Context as _;
use clap::{Args, Subcommand};
use reqwest::Method;
use shared_api::cluster::{Cluster, ClusterPut, Member, MemberPut, MemberStatePost};
use shared_api::config::Map;
use shared_api::operations::Operation;
use shared_api::paths;

use crate::client::{Client, Tagged};
use crate::context::Context;

/// Manage cluster members
#[derive(Args)]
pub(crate) struct Group {
    #[command(subcommand)]
    verb: Verb,
}

#[derive(Subcommand)]
enum Verb {
    Add(add::Arguments),
    Backup(backup::Arguments),
    Disable(disable::Arguments),
    Doctor(doctor::Arguments),
    DomainCertificate(domain_certificate::Group),
    Edit(edit::Arguments),
    Enable(enable::Arguments),
    Evacuate(evacuate::Arguments),
    FailureDomain(failure_domain::Group),
    Get(get::Arguments),
    Group(group::Group),
    History(history::Arguments),
    Info(info::Arguments),
    Link(link::Group),
    List(list::Arguments),
    /// List all active cluster member join tokens
    ListTokens(list_tokens::Arguments),
    Maintain(maintain::Arguments),
    Rebalance(rebalance::Arguments),
    Remove(remove::Arguments),
    Rename(rename::Arguments),
    Replace(replace::Arguments),
    Restore(restore::Arguments),
    RevokeToken(revoke_token::Arguments),
    Role(role::Group),
    RotateKeys(rotate_keys::Arguments),
    Selftest(selftest::Arguments),
    Set(set::Arguments),
    SetAddress(set_address::Arguments),
    Show(show::Arguments),
    Unset(unset::Arguments),
    UpdateCertificate(update_certificate::Arguments),
    Upgrade(upgrade::Group),
}

pub(crate) async fn run(ctx: &Context, group: Group) -> anyhow::Result<()> {
    match group.verb {
        Verb::Add(arguments) => add::run(ctx, arguments).await,
        Verb::Backup(arguments) => backup::run(ctx, arguments).await,
        Verb::Disable(arguments) => disable::run(ctx, arguments).await,
        Verb::Doctor(arguments) => doctor::run(ctx, arguments).await,
        Verb::DomainCertificate(group) => domain_certificate::run(ctx, group).await,
        Verb::Edit(arguments) => edit::run(ctx, arguments).await,
        Verb::Enable(arguments) => enable::run(ctx, arguments).await,
        Verb::Evacuate(arguments) => evacuate::run(ctx, arguments).await,
        Verb::FailureDomain(group) => failure_domain::run(ctx, group).await,
        Verb::Get(arguments) => get::run(ctx, arguments).await,
        Verb::Group(group) => group::run(ctx, group).await,
        Verb::History(arguments) => history::run(ctx, arguments).await,
        Verb::Info(arguments) => info::run(ctx, arguments).await,
        Verb::Link(group) => link::run(ctx, group).await,
        Verb::List(arguments) => list::run(ctx, arguments).await,
        Verb::ListTokens(arguments) => list_tokens::run(ctx, arguments).await,
        Verb::Maintain(arguments) => maintain::run(ctx, arguments).await,
        Verb::Rebalance(arguments) => rebalance::run(ctx, arguments).await,
        Verb::Remove(arguments) => remove::run(ctx, arguments).await,
        Verb::Rename(arguments) => rename::run(ctx, arguments).await,
        Verb::Replace(arguments) => replace::run(ctx, arguments).await,
        Verb::Restore(arguments) => restore::run(ctx, arguments).await,
        Verb::RevokeToken(arguments) => revoke_token::run(ctx, arguments).await,
        Verb::Role(group) => role::run(ctx, group).await,
        Verb::RotateKeys(arguments) => rotate_keys::run(ctx, arguments).await,
        Verb::Selftest(arguments) => selftest::run(ctx, arguments).await,
        Verb::Set(arguments) => set::run(ctx, arguments).await,
        Verb::SetAddress(arguments) => set_address::run(ctx, arguments).await,
        Verb::Show(arguments) => show::run(ctx, arguments).await,
        Verb::Unset(arguments) => unset::run(ctx, arguments).await,
        Verb::UpdateCertificate(arguments) => update_certificate::run(ctx, arguments).await,
        Verb::Upgrade(group) => upgrade::run(ctx, group).await,
    }
}

/// Fails if the server is not part of a cluster.
pub(super) async fn check_clustered(client: &Client) -> anyhow::Result<()> {
    let cluster: Cluster = client.get(paths::CLUSTER).await?;
    if !cluster.enabled {
        anyhow::bail!("LXD server isn't part of a cluster");
    }
    Ok(())
}

/// The name by which the commands for keys also accept the failure domain of a member.
const FAILURE_DOMAIN: &str = "failure_domain";

/// Sets these keys of a member and keeps the others. An empty value unsets its key.
async fn change(ctx: &Context, member: &str, mut changes: Map) -> anyhow::Result<()> {
    let change = |_: &str, put: &mut MemberPut| {
        if let Some(failure_domain) = changes.remove(FAILURE_DOMAIN) {
            put.failure_domain =
                if failure_domain.is_empty() { "default".to_owned() } else { failure_domain };
        }
        put.config.extend(changes);
        Ok(())
    };
    change_member(ctx, member, change).await.map(drop)
}

/// Sets these fields of a member.
async fn set_properties(ctx: &Context, member: &str, changes: Map) -> anyhow::Result<()> {
    let (client, name) = ctx.object(member, "cluster member")?;
    crate::property::set::<MemberPut>(&client, &paths::cluster_member(name), changes).await
}

/// Changes a member, provided that it does not change at the same time, and returns its name. `change` is called with
/// the name and the current configuration.
async fn change_member(
    ctx: &Context,
    member: &str,
    change: impl FnOnce(&str, &mut MemberPut) -> anyhow::Result<()>,
) -> anyhow::Result<String> {
    let (client, name) = ctx.object(member, "cluster member")?;
    let path = paths::cluster_member(&name);
    let Tagged { value, etag } = client.get_tagged::<Member>(&path).await?;
    let mut put = editable(&value);
    change(&name, &mut put)?;
    put.config.retain(|_, value| !value.is_empty());
    client.put(&path, &etag, &put).await?;
    Ok(name)
}

/// Returns the fields of a member that can be changed.
fn editable(member: &Member) -> MemberPut {
    let Member { roles, failure_domain, description, config, groups, .. } = member.clone();
    MemberPut { roles, failure_domain, description, config, groups }
}

/// Evacuates or restores a member, after a confirmation unless `force` is set.
async fn set_state(
    ctx: &Context,
    member: &str,
    action: &str,
    mode: &str,
    force: bool,
) -> anyhow::Result<()> {
    let (client, name) = ctx.object(member, "cluster member")?;
    if !force {
        let question = format!(
            "Are you sure you want to {action} cluster member \"{name}\"? (yes/no) [default=no]: "
        );
        if !ctx.ui.confirm(&question).await? {
            return Ok(());
        }
    }
    take_action_in_mode(&client, &name, action, mode).await
}

/// Evacuates, reboots or restores a member, and waits until this has finished.
async fn take_action(client: &Client, member: &str, action: &str) -> anyhow::Result<()> {
    take_action_in_mode(client, member, action, "").await
}

/// Like [`take_action`]. `mode` replaces the key `cluster.evacuate` of the instances, unless it is empty.
async fn take_action_in_mode(
    client: &Client,
    member: &str,
    action: &str,
    mode: &str,
) -> anyhow::Result<()> {
    let request =
        MemberStatePost { action: action.to_owned(), mode: mode.to_owned(), force: false };
    client.run(Method::POST, &paths::cluster_member_state(member), &request).await.map(drop)
}

/// Enables or disables clustering, and waits until this has finished.
async fn put_cluster(client: &Client, request: &ClusterPut) -> anyhow::Result<()> {
    let body = serde_json::to_string(request).context("Failed to write the request")?;
    let response = client.raw(Method::PUT, paths::CLUSTER, Some(body)).await?;
    let operation: Option<Operation> = response.metadata()?;
    let operation = operation.context("The response contains no operation")?;
    client.wait(&operation).await.map(drop)
}
