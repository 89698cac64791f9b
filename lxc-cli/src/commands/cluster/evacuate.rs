//! `lxc cluster evacuate`

use shared_api::cluster::EvacuationStep;
use shared_api::paths;
use shared_api::size::Size;

use super::set_state;
use crate::context::Context;
use crate::table::{self, OutputArguments, Rows};

/// The assumed speed of transfers, which is that of Gigabit Ethernet.
const BYTES_PER_SECOND: u64 = 100 << 20;

/// Evacuate cluster member
#[derive(clap::Args)]
#[command(
    visible_alias = "evac",
    after_help = "Moves the instances of the member to other members, one after another. Running instances are copied \
    first, and restart on their new member. Virtual machines keep running if they can. Those with cluster.evacuate=stop are only stopped. The member receives no new \
    instances until \"lxc cluster restore\", which also cancels an evacuation in progress. If some instances cannot be \
    moved, the others are, and the command reports the reasons. Repeat it to continue."
)]
pub(crate) struct Arguments {
    /// Name of the cluster member
    #[arg(value_name = "[remote:]member")]
    member: String,
    /// Action for all instances, instead of their key cluster.evacuate
    #[arg(long, value_name = "action", value_parser = ["auto", "live-migrate", "migrate", "stop"])]
    action: Option<String>,
    /// Do not ask for confirmation
    #[arg(long, visible_alias = "yes")]
    force: bool,
    /// Show the action for each instance and its duration at 1 Gbit/s, and change nothing
    #[arg(long)]
    dry_run: bool,
    #[command(flatten)]
    output: OutputArguments,
}

pub(crate) async fn run(ctx: &Context, arguments: Arguments) -> anyhow::Result<()> {
    let mode = arguments.action.as_deref();
    if !arguments.dry_run {
        return set_state(
            ctx,
            &arguments.member,
            "evacuate",
            mode.unwrap_or_default(),
            arguments.force,
        )
        .await;
    }
    let (client, name) = ctx.object(&arguments.member, "cluster member")?;
    let query = Vec::from_iter(mode.map(|mode| ("mode", mode)));
    let path = paths::with_query(&paths::cluster_member_evacuation(name), &query);
    let steps: Vec<EvacuationStep> = client.get(&path).await?;
    Ok(ctx.ui.data(table::render(arguments.output.format, &steps, rows)?)?)
}

fn rows(steps: &[EvacuationStep]) -> Rows {
    let row = |step: &EvacuationStep| {
        let size = step.size.map(|bytes| Size::from_bytes(bytes).unwrap_or(Size::MAX).rounded(1));
        let moved = step.size.filter(|_| step.action == "migrate");
        let duration = moved.map(|bytes| match bytes.div_ceil(BYTES_PER_SECOND) {
            seconds @ ..120 => format!("~{seconds}s"),
            seconds => format!("~{}m", seconds / 60),
        });
        vec![
            step.name.clone(),
            step.project.clone(),
            if step.live { "LIVE-MIGRATE".to_owned() } else { step.action.to_uppercase() },
            step.target.clone(),
            size.unwrap_or_default(),
            duration.unwrap_or_default(),
            step.reason.clone(),
        ]
    };
    let columns = vec!["NAME", "PROJECT", "ACTION", "TARGET", "SIZE", "DURATION", "REASON"];
    Rows { columns, rows: steps.iter().map(row).collect() }
}
