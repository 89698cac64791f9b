//! The routes of all ingresses with their parsed keys. A change only reads the routes that it concerns.

use futures::FutureExt;
use lxd_member::db::tables::routes::{self, StoredRoute};
use lxd_member::db::{Database, Revision};
use lxd_member::error::Result;
use replicated_sqlite::Changed;
use shared_api::config::route::Settings;
use std::sync::Arc;

/// A stored route with its parsed keys.
pub(super) struct Source {
    pub stored: StoredRoute,
    pub settings: Result<Settings, String>,
}

/// The routes in this member's copy of the database.
#[derive(Default)]
pub(super) struct Sources {
    /// The tables at the beginning of the last update.
    revision: Option<Revision>,
    all: Vec<Arc<Source>>,
}

impl Sources {
    /// Returns the present routes, sorted by their names. A failed or cancelled call changes nothing.
    pub(super) async fn update(&mut self, db: &Database) -> Result<&[Arc<Source>]> {
        let read = async {
            let changed =
                self.revision.as_ref().map_or(Changed::Everything, |seen| db.changed_since(seen));
            db.read_local(|tx| routes::changed(tx, &changed)).await
        };
        let (changes, revision) = db.track(read.boxed()).await;
        let routes::Changes { ids, present } = changes?;

        self.all.retain(|source| ids.as_ref().is_some_and(|ids| !ids.contains(&source.stored.id)));
        self.all.extend(present.into_iter().map(parse));
        self.all.sort_by(|left, right| left.stored.name.cmp(&right.stored.name));
        self.revision = Some(revision);
        Ok(&self.all)
    }
}

fn parse(stored: StoredRoute) -> Arc<Source> {
    let settings = Settings::of(&stored.route.config).map_err(|error| error.to_string());
    Arc::new(Source { stored, settings })
}
