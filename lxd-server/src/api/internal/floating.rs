//! `/internal/floating`: the requests that members exchange for floating addresses.

use axum::extract::State;

use crate::http::extract::Body;
use crate::http::respond::{Empty, Sync};
use lxd_member::context::Context;
use lxd_member::error::Result;
use lxd_member::tasks::FLOATING_ADDRESSES;
use lxd_resources::networks::floating::{self, Finding, Question};

pub(super) async fn examine(
    State(ctx): State<Context>,
    Body(question): Body<Question>,
) -> Sync<Finding> {
    Sync(floating::answer(&ctx, &question).await)
}

pub(super) async fn follow(State(ctx): State<Context>) -> Result<Empty> {
    ctx.tasks.run_once(FLOATING_ADDRESSES).await.map(|()| Empty)
}
