//! Reservations in placement groups. They are in the database, because simultaneous launches can reach different members.

use super::candidates::{Candidate, Needs};
use super::reservations::Wanted;
use crate::model::placement::{self, Groups};
use base::clock;
use base::limits::PLACEMENT_RESERVATION_MAX;
use lxd_member::context::Context;
use lxd_member::db::new_id;
use lxd_member::db::tables::placement_groups;
use lxd_member::db::tables::placement_reservations::{self as table, Reserved};
use lxd_member::error::{Error, Result};
use tokio_util::sync::{CancellationToken, DropGuard};

/// The place of a new instance in its group, until this value is dropped.
#[derive(Debug)]
pub(super) struct GroupReservation {
    id: i64,
    group: String,
    _release: DropGuard,
}

impl GroupReservation {
    /// Returns a reservation that has no member yet.
    pub(super) fn new(ctx: &Context, group: &str) -> Self {
        let id = new_id();
        let released = CancellationToken::new();
        let release = released.clone().drop_guard();

        let ctx = ctx.clone();
        tokio::spawn(async move {
            released.cancelled().await;
            // A row that cannot be deleted expires.
            let _ = ctx.db.write_idempotent(|tx| table::delete(tx, id)).await;
        });
        Self { id, group: group.to_owned(), _release: release }
    }

    /// Chooses a member with the ratings of the group, and records it in the same write.
    pub(super) async fn store(
        &self,
        ctx: &Context,
        wanted: &Wanted<'_>,
        choose: impl Fn(&Needs) -> Result<Candidate> + Send + Sync,
    ) -> Result<Candidate> {
        let Wanted { project, name, needs } = *wanted;
        // A number is no valid name, so it can stand for one that the member has yet to choose.
        let instance = if name.is_empty() { self.id.to_string() } else { name.to_owned() };
        let missing = || Error::invalid(placement::describe_missing(project, &self.group));
        let now = clock::now();

        let written = ctx.db.write_idempotent(|tx| {
            let group_id = placement_groups::id(tx, project, &self.group)?.ok_or_else(missing)?;
            let mut groups = Groups::read(tx, Some(project))?;
            let group = groups.named(project, &self.group).ok_or_else(missing)?;

            table::delete_expired(tx, now)?;
            for Reserved { instance, node } in table::list(tx, group_id)? {
                group.instances.entry(instance).or_insert_with(|| vec![node]);
            }

            let mut needs = needs.clone();
            needs.ratings = group.rate(&instance);
            let chosen = choose(&needs)?;

            let reserved = Reserved { instance: instance.clone(), node: chosen.id };
            table::store(tx, self.id, group_id, &reserved, now + PLACEMENT_RESERVATION_MAX)?;
            Ok(chosen)
        });
        written.await
    }
}
