//! `lxc compose restart`

use shared_api::instances::InstanceFull;

use super::power::{self, Goal, Grace, Start, WaitOptions};
use super::stack::{is_one_off, is_retired, name};
use super::{Choice, copies, lock, start, up};
use crate::context::Context;

/// Restart services, without applying the files
///
/// Stopped services start, and completed jobs run again. The copies of a service restart one at a time.
#[derive(clap::Args)]
pub(super) struct Arguments {
    /// Names of the services, instead of all
    #[arg(value_name = "service")]
    services: Vec<String>,
    /// Do not restart the services that depend on them with restart: true
    #[arg(long)]
    no_deps: bool,
    /// Wait until the services are healthy, running or completed
    #[arg(long)]
    wait: bool,
    #[command(flatten)]
    grace: Grace,
    #[command(flatten)]
    waiting: WaitOptions,
}

pub(super) async fn run(
    ctx: &Context,
    choice: &Choice,
    arguments: Arguments,
) -> anyhow::Result<()> {
    let Arguments { services, no_deps, wait, grace, waiting } = arguments;
    let stack = choice.existing(ctx).await?;
    lock::hold(&stack, async {
        let all = stack.instances().await?;
        let takes_along = |instance: &InstanceFull, other: &InstanceFull| {
            let is_active = !is_retired(other) && !is_one_off(other) && !copies::is_stand_in(other);
            !no_deps && is_active && up::changes::restarts_with(&other.instance, name(instance))
        };
        let named = start::startable(&stack, &all, &services)?;
        let names =
            Vec::from_iter(power::with_related(named, &all, takes_along).into_iter().map(name));

        start::prepare(&stack, &all).await?;
        let goal = if wait { Goal::Settled } else { Goal::Started };
        Start { repeated: names.clone(), grace, ..Start::new(names, goal, &waiting) }
            .run(&stack)
            .await
    })
    .await
}
