//! The commands of `lxc project` that change or test the replica mode.

use std::io::{self, IsTerminal};

use anyhow::{Context as _, ensure};
use clap::{Args, Subcommand};
use jiff::Timestamp;
use reqwest::Method;
use shared_api::operations::Operation;
use shared_api::server::Server;
use shared_api::sites::{HOSTS, LEADER, ProjectStatePut, Replication, STANDBY};
use shared_api::{extensions, paths};

use super::replica_status;
use crate::client::Client;
use crate::commands::backup::time;
use crate::commands::compose::network;
use crate::context::Context;
use crate::table::Format;

#[derive(Subcommand)]
pub(super) enum Verb {
    /// End the replication of a project at this site
    ///
    /// The project keeps its instances and volumes, and none of them starts or stops.
    ClearReplica(Named),
    /// Make a project the standby
    ///
    /// A leader stops its instances and sends their last changes. If the other site was promoted meanwhile, the data that
    /// it lacks is kept in snapshots named lost-DATE.
    DemoteReplica {
        #[command(flatten)]
        named: Named,
        /// Send no last changes, so that the other site need not be reachable
        #[arg(short, long)]
        force: bool,
    },
    /// Test a standby
    ///
    /// Starts copies of its instances that cannot reach the outside, checks them like a test of backups, and deletes them.
    Drill(Named),
    /// Make a project the leader, and start the instances that ran at the other site
    PromoteReplica {
        #[command(flatten)]
        named: Named,
        /// Do not wait for the other site, and lose its unsent changes; asks first in a terminal
        #[arg(short, long)]
        force: bool,
        /// Return the data to the newest point up to this time
        #[arg(long, value_name = "time", requires = "force")]
        at: Option<String>,
    },
    /// Move a project to its standby site without loss
    ///
    /// Afterwards, the former leader is the standby. Repeat the command to continue it after an interruption.
    Switchover {
        #[command(flatten)]
        named: Named,
        /// Remote of the standby site
        #[arg(value_name = "remote:")]
        standby: String,
    },
}

#[derive(Args)]
pub(super) struct Named {
    /// Name of the project
    #[arg(value_name = "[remote:]project")]
    name: String,
}

/// A project at one site.
struct Site {
    client: Client,
    project: String,
}

pub(super) async fn run(ctx: &Context, verb: Verb) -> anyhow::Result<()> {
    match verb {
        Verb::ClearReplica(named) => {
            let site = Site::open(ctx, &named).await?;
            site.set_mode("", false, None).await?;
            Ok(ctx.ui.note(format_args!("Project {} is no longer replicated", site.project))?)
        }
        Verb::DemoteReplica { named, force } => {
            Site::open(ctx, &named).await?.demote(ctx, force).await
        }
        Verb::Drill(named) => {
            let Site { client, project } = Site::open(ctx, &named).await?;
            client.run(Method::POST, &paths::project_drill(&project), &()).await?;
            Ok(ctx.ui.note(format_args!("The drill of project {project} has passed"))?)
        }
        Verb::PromoteReplica { named, force, at } => {
            let at = at.as_deref().map(time::parse).transpose()?;
            let site = Site::open(ctx, &named).await?;
            if force {
                site.confirm_loss(ctx).await?;
            }
            site.promote(ctx, force, at).await
        }
        Verb::Switchover { named, standby } => {
            let leader = Site::open(ctx, &named).await?;
            let standby =
                Site { client: ctx.server(Some(&standby))?, project: leader.project.clone() };
            switch_over(ctx, &leader, &standby).await
        }
    }
}

/// Takes the steps of a switchover that are still missing.
async fn switch_over(ctx: &Context, from: &Site, to: &Site) -> anyhow::Result<()> {
    let old = from.state().await?;
    let new = to.state().await.context("Failed to read the standby")?;
    ensure!(from.identity().await? != to.identity().await?, "Both arguments name the same site");

    if old.mode == LEADER {
        ensure!(new.mode != LEADER, "Both sites lead; demote the one whose changes you give up");
        from.demote(ctx, false).await?;
    }
    to.promote(ctx, false, None).await
}

impl Site {
    async fn open(ctx: &Context, named: &Named) -> anyhow::Result<Self> {
        let (client, project) = ctx.object(&named.name, "project")?;
        client.require(extensions::REPLICATORS, "replicated projects").await?;
        Ok(Self { client, project })
    }

    async fn identity(&self) -> anyhow::Result<String> {
        let server: Server = self.client.get(paths::API).await?;
        Ok(server.environment.certificate_fingerprint)
    }

    async fn state(&self) -> anyhow::Result<Replication> {
        replica_status::require(&self.client, &self.project).await
    }

    /// Shows the ages of a standby's copies, which a forced promotion loses.
    async fn confirm_loss(&self, ctx: &Context) -> anyhow::Result<()> {
        let Self { client, project } = self;
        if replica_status::read(client, project).await?.is_none_or(|state| state.mode == LEADER) {
            return Ok(());
        }

        replica_status::print(ctx, client, project, Format::Table).await?;
        if io::stdin().is_terminal() {
            let question =
                "Changes that are newer than these copies are missing here. Promote? (yes/no): ";
            ensure!(ctx.ui.confirm(question).await?, "The project was not promoted");
        }
        Ok(())
    }

    async fn demote(&self, ctx: &Context, force: bool) -> anyhow::Result<()> {
        self.set_mode(STANDBY, force, None).await?;
        Ok(ctx.ui.note(format_args!("Project {} demoted to standby", self.project))?)
    }

    async fn promote(
        &self,
        ctx: &Context,
        force: bool,
        at: Option<Timestamp>,
    ) -> anyhow::Result<()> {
        let ended = self.set_mode(LEADER, force, at).await?;
        ctx.ui.note(format_args!("Project {} promoted to leader", self.project))?;

        let hosts = ended.metadata.and_then(|mut fields| fields.remove(HOSTS));
        let hosts: Vec<String> = hosts.map(serde_json::from_value).transpose()?.unwrap_or_default();
        if !hosts.is_empty() {
            ctx.ui
                .note(format_args!("Point these DNS names to this site: {}", hosts.join(", ")))?;
        }
        for (stack, address) in network::unpublished(&self.client, &self.project).await? {
            ctx.ui.remark(format_args!(
                "This site lacks the address {address} of stack {stack}; publish it with \"lxc compose up --address\""
            ))?;
        }
        Ok(())
    }

    async fn set_mode(
        &self,
        mode: &str,
        force: bool,
        at: Option<Timestamp>,
    ) -> anyhow::Result<Operation> {
        let query = Vec::from_iter(force.then_some(("force", "true")));
        let path = paths::with_query(&paths::project_state(&self.project), &query);
        self.client
            .run(Method::PUT, &path, &ProjectStatePut { replica_mode: mode.to_owned(), at })
            .await
    }
}
