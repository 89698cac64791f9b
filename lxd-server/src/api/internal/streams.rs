//! `/internal/streams`: data that this member sends to another one.

use axum::body::Body as HttpBody;
use axum::extract::State;
use base::id::TemporaryId;
use tokio_util::io::ReaderStream;

use crate::http::extract::{Body, Path};
use crate::http::respond::Empty;
use lxd_member::context::Context;
use lxd_member::error::Result;
use lxd_member::peers::streams;
use lxd_member::peers::streams::{CHUNK_BYTES, Position};

/// Sends the bytes that the other member does not have yet.
pub(super) async fn connect(
    State(ctx): State<Context>,
    Path(id): Path<TemporaryId>,
    Body(position): Body<Position>,
) -> Result<HttpBody> {
    let data = streams::state(&ctx).streams.connect(id, position.offset).await?;
    Ok(HttpBody::from_stream(ReaderStream::with_capacity(data, CHUNK_BYTES)))
}

pub(super) async fn close(State(ctx): State<Context>, Path(id): Path<TemporaryId>) -> Empty {
    streams::state(&ctx).streams.close(id);
    Empty
}
