//! `/internal/floating`: the requests that members exchange for floating addresses.

use axum::extract::State;

use crate::app::networks::floating::{self, Finding, Question};
use crate::context::Context;
use crate::error::Result;
use crate::http::extract::Body;
use crate::http::respond::{Empty, Sync};
use crate::tasks::FLOATING_ADDRESSES;

pub(super) async fn examine(
    State(ctx): State<Context>,
    Body(question): Body<Question>,
) -> Sync<Finding> {
    Sync(floating::answer(&ctx, &question).await)
}

pub(super) async fn follow(State(ctx): State<Context>) -> Result<Empty> {
    ctx.tasks.run_once(FLOATING_ADDRESSES).await.map(|()| Empty)
}
