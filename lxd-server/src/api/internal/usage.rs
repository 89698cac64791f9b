//! `/internal/usage`: the samples of usage that members exchange.

use axum::extract::State;

use crate::http::extract::Body;
use crate::http::respond::{Empty, Sync};
use lxd_member::context::Context;
use lxd_member::error::Result;
use lxd_reports::usage::{self, Average, Question, Samples};

pub(super) async fn answer(
    State(ctx): State<Context>,
    Body(question): Body<Question>,
) -> Result<Sync<Vec<Average>>> {
    usage::answer(&ctx, question).await.map(Sync)
}

pub(super) async fn store(
    State(ctx): State<Context>,
    Body(samples): Body<Samples>,
) -> Result<Empty> {
    usage::store(&ctx, samples).await.map(|()| Empty)
}
