//! The URLs of a stack, and the state of their certificates.

use std::collections::{BTreeMap, BTreeSet};

use shared_api::config::route::{Tls, split_name};
use shared_api::ingress::{IngressCertificate, Route};
use shared_api::paths;

use super::Present;
use crate::commands::compose::stack::Stack;

/// Returns the URLs of the present routes by the names of their instances.
pub(in crate::commands::compose) async fn urls(
    stack: &Stack,
) -> anyhow::Result<BTreeMap<String, BTreeSet<String>>> {
    let present = Present::read(stack).await?;
    let mut all = BTreeMap::<_, BTreeSet<_>>::new();
    for route in present.routes.values() {
        for backend in &route.backends {
            all.entry(backend.instance.clone()).or_default().insert(present.url(route));
        }
    }
    Ok(all)
}

/// Prints the URLs. A certificate may still be pending, because orders run in the background.
pub(in crate::commands::compose) async fn summary(stack: &Stack) -> anyhow::Result<()> {
    let present = Present::read(stack).await?;
    for route in present.routes.values() {
        let url = present.url(route);
        let state = certificate(stack, route).await?;
        let remark = match &state {
            Some(IngressCertificate { certificate: None, ordering: true, .. }) => {
                " (its certificate is being ordered)"
            }
            Some(IngressCertificate { certificate: None, .. }) => {
                " (with a self-signed certificate)"
            }
            _ => "",
        };
        stack.ui.note(format_args!("  {url}{remark}"))?;

        if let Some(error) = state.map(|state| state.error).filter(|error| !error.is_empty()) {
            stack.ui.diagnose(format_args!("Warning: {url} gets no new certificate: {error}\n"))?;
        }
    }
    Ok(())
}

/// Returns the state of the certificate of a route, unless it needs none.
async fn certificate(stack: &Stack, route: &Route) -> anyhow::Result<Option<IngressCertificate>> {
    if Tls::of(&route.config) != Tls::Terminate {
        return Ok(None);
    }

    let (host, _) = split_name(&route.name);
    let url = stack.url(&paths::ingress_certificate(&route.ingress, host));
    Ok(Some(stack.read(&url).await?.unwrap_or_default()))
}
