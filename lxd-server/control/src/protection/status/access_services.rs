//! The backends whose routes would stay closed after a failover, because their access service has none.

use crate::protection::plan::verdicts::is_meant_to_fail_over;
use base::id::InstanceId;
use lxd_member::db::Tx;
use lxd_member::db::tables::instances;
use lxd_member::db::tables::routes::{self, StoredRoute};
use lxd_member::error::Result;
use lxd_workloads::replicas::scope;
use shared_api::config::route::{ACCESS_SERVICE, AccessService};

/// Returns these backends, each with a description of its problem.
pub(super) fn without_failover(tx: &mut Tx<'_>) -> Result<Vec<(InstanceId, String)>> {
    let mut all = Vec::new();

    for StoredRoute { route, .. } in routes::with_service(tx)? {
        let Ok(service) = route.config[ACCESS_SERVICE].parse::<AccessService>() else { continue };
        let project = service.project.as_ref().unwrap_or(&route.project);
        let row = instances::by_name(tx, project, &service.instance)?;
        if scope::of(tx, Vec::from_iter(row))?.iter().all(is_meant_to_fail_over) {
            continue;
        }

        let problem = format!(
            "Route \"{}\" closes when its access service \"{}\" fails; give that instance a replica",
            route.name, service.instance
        );
        for backend in &route.backends {
            let row = instances::by_name(tx, &route.project, &backend.instance)?;
            all.extend(row.map(|row| (row.id, problem.clone())));
        }
    }
    Ok(all)
}
