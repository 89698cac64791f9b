//! Results of queries that background tasks repeat, although the database rarely changes.

use crate::context::Context;
use crate::db::{Revision, Tx};
use crate::error::Result;
use std::marker::PhantomData;
use std::sync::Arc;
use tokio::sync::Mutex;

/// The list that the function `F` has read, and the state of the replica at that time.
struct Cache<F, T> {
    revision: Option<Revision>,
    items: Arc<Vec<T>>,
    reader: PhantomData<F>,
}

impl<F, T> Default for Cache<F, T> {
    fn default() -> Self {
        Self { revision: None, items: Arc::default(), reader: PhantomData }
    }
}

/// Returns a list from this member's replica of the database, and only reads it again after a change. `read` receives the
/// node id. Its type identifies the list, so it must not capture anything.
pub(in crate::app) async fn list<F, T>(ctx: &Context, read: F) -> Result<Arc<Vec<T>>>
where
    F: Fn(&mut Tx<'_>, u64) -> Result<Vec<T>> + Send + Sync + 'static,
    T: Send + Sync + 'static,
{
    const { assert!(size_of::<F>() == 0) };
    let mut cache = ctx.state::<Mutex<Cache<F, T>>>().lock().await;
    let revision = Some(ctx.db.revision());
    if cache.revision != revision {
        let node = ctx.db.replica().node();
        cache.items = Arc::new(ctx.db.read_local(|tx| read(tx, node)).await?);
        cache.revision = revision;
    }
    Ok(Arc::clone(&cache.items))
}
