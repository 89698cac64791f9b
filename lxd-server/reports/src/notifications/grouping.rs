//! Collects the changes for each target, and queues them as one message when the cluster has settled.

use super::news::{self, News};
use super::sending;
use super::situation::{Open, Situation};
use base::clock;
use base::id::NotificationTargetId;
use base::limits::{NOTIFICATION_ALERTS_MAX, NOTIFICATION_HOLD_MAX};
use base::timers::scaled;
use lxd_member::context::Context;
use lxd_member::db::Status;
use lxd_member::db::tables::notification_targets::Target;
use lxd_member::db::tables::notifications::{self, Alerts, key};
use lxd_member::error::Result;
use lxd_resources::model::cache;
use shared_api::config::notification::Filter;
use shared_api::health::Code;
use shared_api::notifications::{Kind, Message};
use shared_api::paths;
use std::collections::HashMap;
use std::time::{Duration, Instant};

/// The time after the last failover in which members start the instances and record their warnings.
const SETTLING: Duration = Duration::from_secs(10);

/// The window of each target.
#[derive(Default)]
pub(super) struct Windows(HashMap<NotificationTargetId, Window>);

/// The time in which the changes for one message are collected.
#[derive(Default)]
struct Window {
    opened: Option<Instant>,
    /// The last time at which a member was being lost.
    unsettled: Option<Instant>,
    /// The losses of members that were due, but have waited for the cluster to settle.
    withheld: Alerts,
}

/// The state of the cluster in one run.
struct Observation<'a> {
    at: Instant,
    open: Vec<&'a Open>,
    is_changing: bool,
}

impl Windows {
    /// Queues the messages that are due for these targets, and forgets all other targets.
    pub(super) async fn run(
        &mut self,
        ctx: &Context,
        status: &Status,
        targets: &[Target],
    ) -> Result<()> {
        let targets =
            Vec::from_iter(targets.iter().filter(|target| target.kind != Kind::Heartbeat));
        self.0.retain(|id, _| targets.iter().any(|target| target.id == *id));
        if targets.is_empty() {
            return Ok(());
        }

        let read = cache::list(ctx, |tx, _| Ok(vec![Situation::read(tx, clock::now())?]));
        let situation = &read.await?[0];
        let alerts = situation.alerts(status, clock::now());
        let is_changing = situation.is_changing(status, clock::now());

        for target in targets {
            // The failure of a target could only reach that target after its end.
            let own = paths::of_target(paths::NOTIFICATION_TARGET, &target.name);
            let open = alerts.iter().filter(|alert| alert.alert.entity_url != own).collect();
            let seen = Observation { at: Instant::now(), open, is_changing };

            let known = ctx.db.read_local(|tx| notifications::announced(tx, target.id)).await?;
            let window = self.0.entry(target.id).or_default();
            if let Some(news) = window.due(&seen, &Filter::of(&target.config), &known) {
                enqueue(ctx, target, &known, news).await?;
                *window = Window::default();
            }
        }
        Ok(())
    }
}

impl Window {
    /// Returns the news if the time for their message has come.
    fn due(&mut self, seen: &Observation<'_>, filter: &Filter, known: &Alerts) -> Option<News> {
        let news = news::compare(&seen.open, filter, known, &self.withheld);
        if news.changes.is_empty() && !seen.is_changing {
            *self = Self::default();
            return (news.announced != *known).then_some(news);
        }

        let age = seen.at - *self.opened.get_or_insert(seen.at);
        if seen.is_changing {
            self.unsettled = Some(seen.at);
        }
        if age < filter.delay {
            return None;
        }

        let is_settled =
            self.unsettled.is_none_or(|last| seen.at - last > scaled(SETTLING).min(filter.delay));
        if is_settled || age > NOTIFICATION_HOLD_MAX {
            return Some(news);
        }

        // Other problems come and go while instances change their members.
        let losses = news.changes.into_iter().filter(|alert| alert.is(Code::MemberOffline));
        self.withheld.extend(losses.map(|alert| (key(&alert), alert)));
        None
    }
}

/// Records the news and queues their message, unless an earlier attempt or another leader has done so.
async fn enqueue(ctx: &Context, target: &Target, known: &Alerts, news: News) -> Result<()> {
    let News { mut changes, announced } = news;
    let omitted = changes.len().saturating_sub(NOTIFICATION_ALERTS_MAX);
    changes.truncate(NOTIFICATION_ALERTS_MAX);
    let message = Message { omitted, ..sending::message(ctx, changes) };

    let written = ctx.db.write_idempotent(|tx| {
        if notifications::announced(tx, target.id)? != *known {
            return Ok(());
        }

        if !message.alerts.is_empty() {
            notifications::enqueue(tx, target.id, &message)?;
        }
        notifications::announce(tx, target.id, &announced)
    });
    written.await
}

#[cfg(test)]
mod tests {
    use super::*;
    use shared_api::config::Map;
    use shared_api::health::Finding;
    use std::ops::Range;

    /// Describes the first message for an alert that is open, and a cluster that changes, during these seconds.
    fn first_message(open: Range<u64>, changing: Range<u64>) -> String {
        first_message_about(Code::MemberOffline, open, changing)
    }

    fn first_message_about(code: Code, open: Range<u64>, changing: Range<u64>) -> String {
        let alert = Open { alert: Finding::new(code, "").into(), is_muted: false };
        let start = Instant::now();
        let mut window = Window::default();

        let message = (0..999).find_map(|second| {
            let seen = Observation {
                at: start + Duration::from_secs(second),
                open: Vec::from_iter(open.contains(&second).then_some(&alert)),
                is_changing: changing.contains(&second),
            };
            let news = window.due(&seen, &Filter::of(&Map::new()), &Alerts::new())?;
            Some(format!("{:?} at {second}", news.changes.first()?.change))
        });
        message.unwrap_or_default()
    }

    #[test]
    fn only_warnings_that_outlast_the_delay_are_reported() {
        assert_eq!(first_message(5..999, 0..0), "Opened at 35");
        assert_eq!(first_message(5..20, 0..0), "");
    }

    #[test]
    fn a_message_waits_for_the_failovers_but_not_for_ever() {
        assert_eq!(first_message(5..999, 0..20), "Opened at 30");
        assert_eq!(first_message(20..999, 0..300), "Opened at 310");
        assert_eq!(first_message(20..999, 0..999), "Opened at 421");
    }

    #[test]
    fn a_member_that_returns_before_a_late_failover_is_still_reported() {
        assert_eq!(first_message(20..200, 0..200), "Resolved at 210");
    }

    #[test]
    fn the_end_of_a_warning_that_was_never_announced_is_omitted() {
        assert_eq!(first_message_about(Code::BackupFailing, 20..200, 0..200), "");
    }
}
