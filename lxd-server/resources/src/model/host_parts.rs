//! The parts of the daemon that act on this host.

use host::dns;
use host::instance::Runtime;
use host::network::Networks;
use lxd_member::context::Context;
use std::sync::Arc;

/// The value of [`lxd_member::context::Parts::host_parts`].
pub struct HostParts {
    runtime: Arc<dyn Runtime>,
    networks: Networks,
    dns: dns::Server,
}

/// The access of use cases to the [`HostParts`].
pub trait OnHost {
    /// Returns the containers of this host.
    fn runtime(&self) -> &Arc<dyn Runtime>;

    /// Returns the networks of this host and their processes.
    fn networks(&self) -> &Networks;

    /// Returns the DNS server for zones.
    fn dns(&self) -> &dns::Server;
}

impl HostParts {
    /// Creates the parts of a daemon that has not started any networks or servers yet.
    pub fn new(runtime: Arc<dyn Runtime>) -> Self {
        Self { runtime, networks: Networks::default(), dns: dns::Server::default() }
    }

    fn of(ctx: &Context) -> &Self {
        ctx.host_parts.downcast_ref().expect("the daemon creates its context with these parts")
    }
}

impl OnHost for Context {
    fn runtime(&self) -> &Arc<dyn Runtime> {
        &HostParts::of(self).runtime
    }

    fn networks(&self) -> &Networks {
        &HostParts::of(self).networks
    }

    fn dns(&self) -> &dns::Server {
        &HostParts::of(self).dns
    }
}
