//! `/internal/shutdown`: stops the daemon.

use axum::extract::State;

use crate::http::extract::Query;
use crate::http::respond::Empty;
use lxd_member::context::Context;

/// Stops the daemon after the response: immediately with `?force=true`, otherwise once no operation is running.
pub(super) async fn put(State(ctx): State<Context>, query: Query) -> Empty {
    let force = query.is_set("force");
    tokio::spawn(async move {
        if !force {
            lxd_backups::interrupt_schedules(&ctx);
            ctx.operations.idle().await;
        }
        ctx.stop.cancel();
    });
    Empty
}
