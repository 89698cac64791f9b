//! The instances that the routes of ingresses name.
//!
//! A route never keeps the name of an instance that is gone, because a later instance with that name would become public,
//! or would decide about the access.

use super::{Change, Named, Update};
use lxd_member::db::Tx;
use lxd_member::db::tables::routes;
use lxd_member::error::Result;
use shared_api::config::route::{ACCESS_SERVICE, AccessService};

impl Update<'_> {
    pub(super) fn follow_in_routes(&self, tx: &mut Tx<'_>) -> Result<()> {
        match self.link.field {
            ACCESS_SERVICE => self.follow_in_services(tx),
            _ => self.follow_in_backends(tx),
        }
    }

    fn follow_in_backends(&self, tx: &mut Tx<'_>) -> Result<()> {
        for mut stored in routes::to_instance(tx, self.object.project, self.object.name)? {
            stored.route.backends.retain_mut(|backend| {
                let changed = self.changed_item(&backend.instance);
                changed.map(|name| backend.instance = name).is_some()
            });
            routes::store(tx, &stored)?;
        }
        Ok(())
    }

    fn follow_in_services(&self, tx: &mut Tx<'_>) -> Result<()> {
        let Named { project, name, .. } = self.object;
        for mut stored in routes::with_service(tx)? {
            let route = &mut stored.route;
            let Ok(mut service) = route.config[ACCESS_SERVICE].parse::<AccessService>() else {
                continue;
            };
            if service.project.as_ref().unwrap_or(&route.project) != project
                || service.instance != name
            {
                continue;
            }

            // Without the key, the route would admit everybody.
            service.instance = match self.change {
                Change::RenameTo(new) => new.to_owned(),
                Change::Delete => AccessService::DELETED.to_owned(),
            };
            route.config.insert(ACCESS_SERVICE.to_owned(), service.to_string());
            routes::store(tx, &stored)?;
        }
        Ok(())
    }
}
