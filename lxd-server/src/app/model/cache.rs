//! Results of queries that background tasks repeat, although the database rarely changes.

use crate::context::Context;
use crate::db::Tx;
use crate::error::Result;
use std::sync::Arc;
use tokio::sync::Mutex;

/// The list of one type, and the state of the replica that it was read from.
struct Cache<T> {
    node: u64,
    applied: u64,
    items: Arc<Vec<T>>,
}

impl<T> Default for Cache<T> {
    fn default() -> Self {
        Self { node: 0, applied: 0, items: Arc::default() }
    }
}

/// Returns a list from this member's replica of the database, and only reads it again after a change. `read` receives the
/// node id. Each type of item can only have one such list.
pub(in crate::app) async fn list<T: Send + Sync + 'static>(
    ctx: &Context,
    read: fn(&mut Tx<'_>, u64) -> Result<Vec<T>>,
) -> Result<Arc<Vec<T>>> {
    let mut cache = ctx.state::<Mutex<Cache<T>>>().lock().await;
    let replicated_sqlite::Status { node, applied, .. } = ctx.db.replica().status();
    if (cache.node, cache.applied) != (node, applied) {
        let items = Arc::new(ctx.db.read_local(|tx| read(tx, node)).await?);
        *cache = Cache { node, applied, items };
    }
    Ok(Arc::clone(&cache.items))
}
