//! Warnings about notification targets whose latest delivery has failed.

use lxd_member::context::Context;
use lxd_member::db::tables::notification_targets::{self, Target};
use lxd_member::db::tables::warnings::Condition;
use lxd_resources::model::cache;
use shared_api::health::Code;
use shared_api::paths;

pub(super) async fn conditions(ctx: &Context) -> Vec<Condition> {
    let targets = cache::list(ctx, |tx, _| notification_targets::list(tx)).await;
    targets.unwrap_or_default().iter().filter_map(condition).collect()
}

fn condition(target: &Target) -> Option<Condition> {
    let url = paths::of_target(paths::NOTIFICATION_TARGET, &target.name);
    Some(Condition::new(Code::NotificationFailing, target.error()?).about(url))
}
