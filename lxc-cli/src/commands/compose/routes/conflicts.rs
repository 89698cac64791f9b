//! The check of the planned routes against those of others, which precedes all changes.

use std::collections::BTreeSet;

use anyhow::ensure;
use compose::Plan;
use shared_api::config::project::is_restricted;
use shared_api::config::route::{RouteName, Tls, delegation, split_name};
use shared_api::ingress::Route;
use shared_api::paths;
use shared_api::projects::Project;
use shared_api::server::Server;

use crate::commands::compose::stack::Stack;

/// Rejects the routes whose names belong to others, or that the project may not have.
pub(in crate::commands::compose) async fn check(stack: &Stack, plan: &Plan) -> anyhow::Result<()> {
    let planned = Vec::from_iter(plan.instances.iter().flat_map(|instance| &instance.routes));
    if planned.is_empty() {
        return Ok(());
    }

    let own = stack.client.project();
    let others = foreign_routes(stack).await?;
    let projects = paths::with_query(paths::PROJECTS, &[("recursion", "1")]);
    let projects: Vec<Project> = stack.client.get_tagged(&projects).await?.value;
    // The restrictions of any project apply to clients that are no administrators, and so do not see the server's keys.
    let is_admin = stack.client.get::<Server>(paths::API).await?.config.is_some();
    let confining =
        stack.project.as_ref().filter(|project| !is_admin || is_restricted(&project.config));

    let mut problems = BTreeSet::new();
    for route in planned {
        let name: RouteName = route.name.parse()?;
        if let Some(project) = confining {
            let checked = delegation::check(own, &project.config, &route.ingress, &name);
            problems.extend(checked.err().map(|error| error.to_string()));
        }
        for Project { name: owner, config, .. } in projects.iter().filter(|other| other.name != own)
        {
            let describe =
                |domain| format!("The domain \"{domain}\" is reserved for the project \"{owner}\"");
            problems.extend(delegation::domain_of(config, &name).map(describe));
        }

        let host = name.host();
        for other in others.iter().filter(|other| split_name(&other.name).0 == host) {
            let passes_through =
                [&route.config, &other.config].map(Tls::of).contains(&Tls::Passthrough);
            if other.project != own {
                problems.insert(format!(
                    "The host \"{host}\" belongs to the project \"{}\"",
                    other.project
                ));
            } else if other.ingress == route.ingress
                && (other.name.eq_ignore_ascii_case(&route.name) || passes_through)
            {
                problems.insert(format!(
                    "The route \"{}\" exists, and was not created for this stack",
                    other.name
                ));
            }
        }
    }

    ensure!(
        problems.is_empty(),
        "The routes of the stack \"{}\" cannot be published:\n  {}",
        stack.name,
        Vec::from_iter(problems).join("\n  ")
    );
    Ok(())
}

/// Returns the routes of all projects that the client sees, except those of the stack.
async fn foreign_routes(stack: &Stack) -> anyhow::Result<Vec<Route>> {
    let mut all = Vec::new();
    for ingress in super::ingresses(stack).await? {
        let query = [("all-projects", "true"), ("recursion", "1")];
        let url = paths::with_query(&paths::ingress_routes(&ingress.name), &query);
        all.extend(stack.client.get_tagged::<Vec<Route>>(&url).await?.value);
    }

    all.retain(|route| {
        route.project != stack.client.project() || !stack.owns(&route.name, &route.config)
    });
    Ok(all)
}
