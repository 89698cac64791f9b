//! Results of queries that background tasks repeat, although the database rarely changes.

use super::instance_view::{Derive, InstanceView, Selection};
use super::shared;
use base::id::MemberId;
use futures::FutureExt;
use lxd_member::context::Context;
use lxd_member::db::{Revision, Tx};
use lxd_member::error::Result;
use std::marker::PhantomData;
use std::sync::Arc;
use tokio::sync::Mutex;

/// The list that the function `F` has read, and the state of its tables at that time.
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

/// Returns a list from this member's replica of the database, and only reads it again after a change of its tables.
/// `read` receives the node id. Its type identifies the list, so it must not capture anything.
pub async fn list<F, T>(ctx: &Context, read: F) -> Result<Arc<Vec<T>>>
where
    F: Fn(&mut Tx<'_>, MemberId) -> Result<Vec<T>> + Send + Sync + 'static,
    T: Send + Sync + 'static,
{
    const { assert!(size_of::<F>() == 0) };
    let mut cache = shared::state(ctx).caches.get::<Mutex<Cache<F, T>>>().lock().await;

    if !cache.revision.as_ref().is_some_and(|revision| ctx.db.is_current(revision)) {
        let items = ctx.db.read_local(|tx| read(tx, ctx.db.member_id()));
        let (items, revision) = ctx.db.track(items.boxed()).await;
        cache.items = Arc::new(items?);
        cache.revision = Some(revision);
    }
    Ok(Arc::clone(&cache.items))
}

/// Like [`list`], for the values of an [`InstanceView`]. Their type identifies the view, so it must be private to the caller.
pub async fn of_instances<T>(
    ctx: &Context,
    selection: Selection,
    derive: Derive<T>,
) -> Result<Vec<T>>
where
    T: Clone + PartialEq + Send + Sync + 'static,
{
    let mut view = shared::state(ctx).caches.get::<Mutex<Option<InstanceView<T>>>>().lock().await;
    let view = view.get_or_insert_with(|| InstanceView::new(selection, derive));

    view.update(&ctx.db).await?;
    Ok(view.values().values().cloned().collect())
}
