//! Use cases of instances, custom volumes and their replicas, and of the objects that they follow.

pub mod data;
pub mod instances;
pub mod placement_groups;
pub mod profiles;
pub mod projects;
pub mod replicas;
pub mod sites;
pub mod volumes;
