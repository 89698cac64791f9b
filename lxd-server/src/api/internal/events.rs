//! `/internal/events`: the events of this member for another one that has listeners.

use std::convert::Infallible;

use axum::body::Body;
use axum::extract::State;
use futures::{StreamExt, stream};

use lxd_member::context::Context;
use lxd_member::listen::json;

/// Streams the future events of this member, one JSON document per line.
pub(super) async fn get(State(ctx): State<Context>) -> Body {
    let events = stream::unfold(ctx.events.subscribe_member(), async |mut events| {
        let event = events.next().await?;
        Some((Ok::<_, Infallible>(json::line(&*event)), events))
    });
    Body::from_stream(events.take_until(ctx.stop.clone().cancelled_owned()))
}
