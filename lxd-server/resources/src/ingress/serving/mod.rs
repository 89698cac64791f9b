//! The proxies of ingresses. The *serving member* of an ingress has its address, and derives the proxy's configuration
//! from its own copy of the database. Requests only wait for that, so a member that has missed one catches up later.

mod admission;
mod endpoints;
mod plan;
mod requests;
mod shared;
mod sources;
mod status;
mod task;

pub use admission::{Admission, Proposal, admit};
pub use requests::{Request, answer, drain, release, state, wait};
pub use status::{Problem, obstacles, problems, statistics};
pub use task::{Proxies, stop};
