//! Renaming of members.

use lxd_member::access::Caller;
use lxd_member::context::Context;
use lxd_member::db::tables::{certificates, members};
use lxd_member::error::{Error, Result};
use lxd_member::events::old_name;
use lxd_resources::model::links::{self, Change, Named, Referent};
use lxd_resources::model::member;
use shared_api::name::MemberName;
use shared_api::paths;

/// Renames this member, to which the request for the name `old` was forwarded.
pub async fn rename_member(ctx: &Context, who: &Caller, old: &str, new: &str) -> Result<()> {
    let new: MemberName = new.parse().map_err(Error::invalid)?;
    let new = new.as_str();
    let own = member::own(ctx).await?;
    let renamed = ctx.db.write("rename", |tx| {
        if members::by_name(tx, new)?.is_some() {
            return Err(Error::conflict(format_args!("A member called \"{new}\" already exists")));
        }
        members::rename(tx, own.id, new)?;
        // The certificate identifies the member by its name.
        certificates::rename_member(tx, &own.name, new)?;
        links::apply(tx, Named::in_cluster(Referent::Member, &own.name), Change::RenameTo(new))
    });
    renamed.await?;
    ctx.events.set_location(own.id, new);

    let source = paths::cluster_member(new);
    ctx.events.lifecycle("cluster-member-renamed", source, who, Some(old_name(old)));
    Ok(())
}
