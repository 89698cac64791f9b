//! The sender of a request that changes a network, an ACL, a forward, a load balancer or a peer.

use axum::extract::FromRequestParts;
use axum::http::request::Parts;

use crate::http::extract::Query;
use lxd_member::access::Caller;
use lxd_member::context::Context;
use lxd_member::error::{Error, Result};
use lxd_resources::networks::scoped::{self, Scope};

/// A caller, with the networks that the project of its request uses.
pub(super) struct Changer {
    caller: Caller,
    scope: Scope,
}

impl FromRequestParts<Context> for Changer {
    type Rejection = Error;

    async fn from_request_parts(parts: &mut Parts, ctx: &Context) -> Result<Self> {
        let caller = Caller::from_request_parts(parts, ctx).await?;
        let scope = scoped::scope(ctx, Query::of(&parts.uri).project()).await?;
        Ok(Self { caller, scope })
    }
}

impl Changer {
    /// Returns the caller.
    pub(super) const fn caller(&self) -> &Caller {
        &self.caller
    }

    /// Returns the key of the network or ACL with this name.
    pub(super) fn key(&self, name: &str) -> String {
        self.scope.key(name)
    }
}
