//! Runs single checks, and records their outcomes.

use std::cell::RefCell;
use std::time::{Duration, Instant};

use anyhow::anyhow;
use futures::FutureExt;
use futures::future::LocalBoxFuture;
use regex_lite::Regex;
use tokio::time::timeout;

use super::report::{Outcome, PlacedCheck, Status};
use crate::ui::Ui;
use crate::{clock, error};

/// The time after which a check fails.
const CHECK_LIMIT: Duration = Duration::from_mins(15);

pub(super) struct Journal<'a> {
    outcomes: RefCell<Vec<Outcome>>,
    on_start: &'a dyn Fn(&PlacedCheck),
}

/// The error with which a check reports that it cannot run.
#[derive(Debug, thiserror::Error)]
#[error("{0}")]
pub(super) struct Skipped(pub(super) String);

impl<'a> Journal<'a> {
    pub(super) fn new(on_start: &'a dyn Fn(&PlacedCheck)) -> Self {
        Self { outcomes: RefCell::default(), on_start }
    }

    /// Runs a check, and returns its value if it has passed.
    pub(super) fn check<'w, T: 'w>(
        &'w self,
        subject: PlacedCheck,
        work: impl Future<Output = anyhow::Result<T>> + 'w,
    ) -> LocalBoxFuture<'w, Option<T>> {
        self.measure(subject, work.boxed_local()).boxed_local()
    }

    /// Reports that a check begins.
    pub(super) fn announce(&self, subject: &PlacedCheck) {
        (self.on_start)(subject);
    }

    /// Records an outcome that is known without running the check.
    pub(super) fn note(&self, subject: PlacedCheck, status: Status, detail: &str) {
        self.record(subject, status, detail, Duration::ZERO);
    }

    pub(super) fn into_outcomes(self) -> Vec<Outcome> {
        self.outcomes.into_inner()
    }

    async fn measure<T>(
        &self,
        subject: PlacedCheck,
        work: LocalBoxFuture<'_, anyhow::Result<T>>,
    ) -> Option<T> {
        self.announce(&subject);

        let start = Instant::now();
        let result = timeout(CHECK_LIMIT, work).await.unwrap_or_else(|_| {
            Err(anyhow!("The check has not ended after {}", clock::duration(CHECK_LIMIT.as_secs())))
        });

        let status = match &result {
            Ok(_) => Status::Passed,
            Err(error) if error.is::<Skipped>() => Status::Skipped,
            Err(_) => Status::Failed,
        };
        let detail = result.as_ref().err().map(|error| error::with_causes(error, &Ui::default()));
        self.record(subject, status, &detail.unwrap_or_default(), start.elapsed());
        result.ok()
    }

    fn record(&self, subject: PlacedCheck, status: Status, detail: &str, time: Duration) {
        self.outcomes.borrow_mut().push(Outcome {
            subject,
            status,
            seconds: (time.as_secs_f64() * 1000.0).round() / 1000.0,
            detail: without_secrets(detail),
            remedies: Vec::new(),
        });
    }
}

/// Removes the credentials and queries of URLs, which errors of image servers and proxies can contain.
fn without_secrets(text: &str) -> String {
    let url =
        Regex::new(r#"://(?:[^/\s]*@)?([^?\s]*)(?:\?[^\s")]*)?"#).expect("the pattern is valid");

    url.replace_all(text, "://$1").into_owned()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn urls_lose_their_credentials_and_queries() {
        for (text, expected) in [
            ("via http://me:p@ss@proxy:3128 failed", "via http://proxy:3128 failed"),
            ("Get \"https://a/b?secret=1&c=2\": 502", "Get \"https://a/b\": 502"),
            ("Is root@node1 up? See https://a/b@c", "Is root@node1 up? See https://a/b@c"),
        ] {
            assert_eq!(without_secrets(text), expected);
        }
    }
}
