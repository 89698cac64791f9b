//! The instances that must get no requests, as their owners have recorded (`withdrawals`).

use crate::db::Tx;
use crate::error::{ErrorContext, Result};
use base::id::{InstanceId, MemberId};
use std::collections::BTreeMap;

/// The reason why an instance gets no requests.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Reason {
    Stopping,
    Stopped,
    /// It runs, but is not ready yet.
    Starting,
    Unhealthy,
}

impl Reason {
    /// Returns the stored word, which also completes the sentence "The instance is …".
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Stopping => "stopping",
            Self::Stopped => "stopped",
            Self::Starting => "starting",
            Self::Unhealthy => "unhealthy",
        }
    }

    /// Reads a stored word. The further reasons of a later release count as stopped.
    fn parse(word: &str) -> Self {
        let others = [Self::Stopping, Self::Starting, Self::Unhealthy];
        others.into_iter().find(|reason| reason.as_str() == word).unwrap_or(Self::Stopped)
    }
}

/// Returns the withdrawn instances. The record of a former owner does not count.
pub fn all(tx: &mut Tx<'_>) -> Result<BTreeMap<InstanceId, Reason>> {
    select(tx, None)
}

/// Returns the withdrawn instances of one member.
pub fn on_member(tx: &mut Tx<'_>, node: MemberId) -> Result<BTreeMap<InstanceId, Reason>> {
    select(tx, Some(node))
}

/// Returns the instances of a member that are backends of routes.
pub fn backends_on(tx: &mut Tx<'_>, node: MemberId) -> Result<Vec<InstanceId>> {
    // The fixed order of the joins saves all work if there is no route.
    let query = "SELECT DISTINCT instances.id
        FROM ingress_routes CROSS JOIN json_each(backends) AS backend CROSS JOIN instances
        WHERE instances.project_id = ingress_routes.project_id
            AND instances.name = json_extract(backend.value, '$.instance') AND instances.node_id = ?";
    tx.fetch_all(sqlx::query_scalar(query).bind(node)).context("read the backends of routes")
}

/// Withdraws an instance, or admits it for `None`. Nothing changes unless the member `node` owns it.
pub fn set(tx: &mut Tx<'_>, id: InstanceId, node: MemberId, reason: Option<Reason>) -> Result<()> {
    let statement = match reason {
        Some(reason) => sqlx::query(
            "INSERT INTO withdrawals (instance_id, node_id, reason)
            SELECT id, node_id, ? FROM instances WHERE id = ? AND node_id = ?
            ON CONFLICT DO UPDATE SET node_id = excluded.node_id, reason = excluded.reason",
        )
        .bind(reason.as_str()),
        None => sqlx::query(
            "DELETE FROM withdrawals WHERE instance_id = (SELECT id FROM instances WHERE id = ? AND node_id = ?)",
        ),
    };
    tx.execute(statement.bind(id).bind(node)).context("record a withdrawal").map(drop)
}

/// Keeps an instance withdrawn that is about to move to the member `node`, until that has started it.
pub(super) fn pass_on(tx: &mut Tx<'_>, id: InstanceId, node: MemberId) -> Result<()> {
    let update = "UPDATE withdrawals SET node_id = ?1
        WHERE instance_id = ?2 AND node_id = (SELECT node_id FROM instances WHERE id = ?2)";
    tx.execute(sqlx::query(update).bind(node).bind(id)).context("pass on a withdrawal").map(drop)
}

fn select(tx: &mut Tx<'_>, node: Option<MemberId>) -> Result<BTreeMap<InstanceId, Reason>> {
    let query = "SELECT instance_id, reason FROM withdrawals AS own
        WHERE node_id = coalesce(?, node_id) AND node_id = (SELECT node_id FROM instances WHERE id = own.instance_id)";
    let rows: Vec<(InstanceId, String)> =
        tx.fetch_all(sqlx::query_as(query).bind(node)).context("read the withdrawn instances")?;
    Ok(rows.into_iter().map(|(id, reason)| (id, Reason::parse(&reason))).collect())
}
