//! The paths of cluster links and replicators.

use super::fill;

pub const CLUSTER_LINKS: &str = "/1.0/cluster/links";
pub const CLUSTER_LINK: &str = "/1.0/cluster/links/{name}";
pub const CLUSTER_LINK_STATE: &str = "/1.0/cluster/links/{name}/state";
pub const PROJECT_DRILL: &str = "/1.0/projects/{name}/drill";
pub const REPLICATORS: &str = "/1.0/replicators";
pub const REPLICATOR: &str = "/1.0/replicators/{name}";
pub const REPLICATOR_STATE: &str = "/1.0/replicators/{name}/state";
pub const INTERNAL_DRILL: &str = "/internal/drill";
pub const INTERNAL_LINK: &str = "/internal/link";
pub const INTERNAL_SITE_STEP: &str = "/internal/site-step";

pub fn cluster_link(name: impl AsRef<str>) -> String {
    fill(CLUSTER_LINK, name.as_ref())
}

pub fn cluster_link_state(name: impl AsRef<str>) -> String {
    fill(CLUSTER_LINK_STATE, name.as_ref())
}

pub fn project_drill(name: impl AsRef<str>) -> String {
    fill(PROJECT_DRILL, name.as_ref())
}

pub fn replicator(name: impl AsRef<str>) -> String {
    fill(REPLICATOR, name.as_ref())
}

pub fn replicator_state(name: impl AsRef<str>) -> String {
    fill(REPLICATOR_STATE, name.as_ref())
}
