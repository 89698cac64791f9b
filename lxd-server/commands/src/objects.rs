//! Reads the objects of the daemon, and creates and changes them through the API, for imports and restores.

pub(super) use lxd_member::db::inventory::{Objects, by_id};
pub(super) use lxd_resources::model::objects::{
    fix_addresses, is_logical, is_placeholder, is_portable, is_volatile, members, network_id,
    scoped_id, selected_acls, settings, urls,
};

use super::{Client, Request, sql};
use lxd_member::db::inventory::{self, Object, Schema};
use lxd_member::error::{ErrorContext, Result};
use lxd_resources::model::objects;
use reqwest::Method;
use serde_json::Value;
use shared_api::backups::PlannedRequest;
use shared_api::paths;

/// Returns the objects of the daemon, with all changes that were made before the call.
pub(super) async fn present(client: &Client) -> Result<Objects> {
    // This request brings the replica up to date.
    client.get::<Value>(paths::PROJECTS).await?;
    last_known(client).await
}

/// Returns the objects in the daemon's replica, which needs no quorum.
pub(super) async fn last_known(client: &Client) -> Result<Objects> {
    inventory::read_dump(&sql::dump(client, "global", "0").await?, Schema::Own).map(by_id)
}

/// Returns the requests that create an object, or give these settings to the present one.
pub(super) fn requests(object: &Object, present: &mut Objects) -> Result<Vec<Request>> {
    let convert = |PlannedRequest { method, url, body }| {
        Ok(Request::new(method.parse::<Method>().context("parse a method")?, url, body))
    };
    objects::requests(object, present)?.into_iter().map(convert).collect()
}
