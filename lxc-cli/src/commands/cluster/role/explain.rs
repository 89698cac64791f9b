//! `lxc cluster role explain`

use shared_api::cluster::MemberRoles;
use shared_api::paths;

use crate::context::Context;
use crate::table::{self, Format, ListArguments, Rows};

pub(crate) async fn run(ctx: &Context, arguments: ListArguments) -> anyhow::Result<()> {
    let ListArguments { remote, output } = arguments;
    let members: Vec<MemberRoles> =
        ctx.server(remote.as_deref())?.get(paths::CLUSTER_ROLES).await?;
    let separator = if output.format == Format::Csv { " " } else { "\n" };
    let row = |member: &MemberRoles| {
        let MemberRoles { server_name, roles, failure_domain, reasons } = member.clone();
        vec![server_name, roles.join(separator), failure_domain, reasons.join(separator)]
    };
    let columns = vec!["NAME", "ROLES", "FAILURE DOMAIN", "REASON"];
    let rows = Rows { columns, rows: members.iter().map(row).collect() };
    Ok(ctx.ui.data(table::render_object(output.format, &members, rows)?)?)
}
