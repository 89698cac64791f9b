//! The proxies through which this member reaches image servers and webhooks. Requests to other members never use them.

use crate::model::errors::host_error;
use host::image::download;
use lxd_member::context::Context;
use lxd_member::db::tables::config;
use lxd_member::error::Result;
use lxd_member::variables;
use shared_api::config::Map;
use shared_api::download::Proxies;

/// Returns the configured proxies. The daemon's environment supplies the missing settings.
pub async fn proxies(ctx: &Context) -> Result<Proxies> {
    let keys = ctx.db.read_local(config::all).await?;
    Ok(configured(&keys).or(variables::proxies()))
}

/// Checks the proxies among new keys of the server.
pub fn check_proxies(keys: &Map) -> Result<()> {
    download::check_proxies(&configured(keys)).map_err(host_error)
}

fn configured(keys: &Map) -> Proxies {
    let get = |key: &str| {
        keys.get(key).map(|value| value.trim().to_owned()).filter(|value| !value.is_empty())
    };
    Proxies {
        http: get("core.proxy_http"),
        https: get("core.proxy_https"),
        ignored: get("core.proxy_ignore_hosts"),
    }
}
