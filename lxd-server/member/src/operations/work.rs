//! The running part of an operation, with its progress and result.

use std::panic::AssertUnwindSafe;

use futures::FutureExt;
use serde_json::Value;
use shared_api::backups::WARNINGS;
use shared_api::operations::{Class, StatusCode};
use shared_api::paths;
use shared_api::projects::DEFAULT;
use tokio_util::sync::CancellationToken;

use super::sockets::Expected;
use super::{Entry, Metadata, NewOperation};
use crate::access::{Caller, Object};
use crate::error::{Error, Result};
use crate::events::Events;
use crate::history;
use base::clock;

/// A handle with which the work reports its progress and notices its cancellation.
#[derive(Clone)]
pub struct Progress {
    events: Events,
    entry: Entry,
}

impl Progress {
    pub(super) fn new(events: Events, entry: Entry) -> Self {
        Self { events, entry }
    }

    /// Returns a handle for background work that has no operation, and that a token cancels.
    pub fn detached(cancel: CancellationToken) -> Self {
        let events = Events::default();
        let entry =
            Entry::new(&events, NewOperation::default(), Class::Task, None, Expected::default());
        Self::new(events, Entry { cancel, permit: None, ..entry })
    }

    /// Publishes the progress of the work. Its warnings stay.
    pub fn set_metadata(&self, mut metadata: Metadata) {
        self.entry.state.send_modify(|operation| {
            let former = operation.metadata.take();
            metadata.extend(former.and_then(|mut former| former.remove_entry(WARNINGS)));
            operation.metadata = Some(metadata);
            operation.updated_at = clock::now();
        });
        self.publish();
    }

    /// Like [`Self::set_metadata`], and keeps the other keys.
    pub fn update_metadata(&self, metadata: Metadata) {
        let mut all = self.entry.state.borrow().metadata.clone().unwrap_or_default();
        all.extend(metadata);
        self.set_metadata(all);
    }

    /// Adds a result to the metadata. Clients see it when the operation ends.
    pub fn add_metadata(&self, key: &str, value: Value) {
        self.entry.state.send_modify(|operation| {
            operation.metadata.get_or_insert_default().insert(key.to_owned(), value);
        });
    }

    /// Appends a text to the warnings in the metadata.
    pub(super) fn add_warning(&self, text: String) {
        self.entry.state.send_modify(|operation| {
            let metadata = operation.metadata.get_or_insert_default();
            if let Value::Array(all) = metadata.entry(WARNINGS).or_insert(Value::Array(Vec::new()))
            {
                all.push(text.into());
            }
        });
    }

    /// Requests the cancellation of the work.
    pub(super) fn cancel(&self) {
        let is_running = self.entry.state.send_if_modified(|operation| {
            let is_running = !operation.status_code.is_final();
            if is_running {
                StatusCode::Cancelling.text().clone_into(&mut operation.status);
                operation.status_code = StatusCode::Cancelling;
            }
            is_running
        });
        if is_running {
            self.publish();
        }
        self.entry.cancel.cancel();
    }

    /// Waits until a client cancels the operation.
    pub async fn cancelled(&self) {
        self.entry.cancel.cancelled().await;
    }

    /// Returns an error if a client has cancelled the operation.
    pub fn check_cancelled(&self) -> Result<()> {
        if self.entry.cancel.is_cancelled() { Err(cancelled()) } else { Ok(()) }
    }

    /// Returns an error if the sockets of the operation were closed because its client has lost a permission.
    pub fn check_revoked(&self) -> Result<()> {
        match self.entry.revocation.get() {
            Some(cause) => Err(Error::forbidden(cause).prefix("The access was revoked")),
            None => Ok(()),
        }
    }

    /// Waits for something that changes nothing, such as a lock, unless a client cancels the operation.
    pub async fn unless_cancelled<T>(&self, wait: impl Future<Output = T>) -> Result<T> {
        self.entry.cancel.run_until_cancelled(wait).await.ok_or_else(cancelled)
    }

    pub(super) fn set_status(&self, status: StatusCode) {
        self.end(status, String::new());
    }

    fn end(&self, status: StatusCode, error: String) {
        self.entry.state.send_modify(|operation| {
            status.text().clone_into(&mut operation.status);
            operation.status_code = status;
            operation.err = error;
        });
        self.publish();
    }

    /// Records the failure of the work in the history.
    fn record_failure(&self, error: &Error) {
        let permit = self.entry.permit.as_deref();
        if permit.is_some_and(|permit| !history::has_failures_of(&permit.who, permit.action)) {
            return;
        }

        let operation = self.entry.state.borrow().clone();
        let instances = operation.resources.unwrap_or_default().remove("instances").flatten();
        let source = match (instances.as_deref(), permit, &self.entry.project) {
            (Some([instance]), ..) => instance.clone(),
            (_, Some(permit), _) => url(&permit.object),
            (_, None, Some(project)) => paths::project(project),
            (_, None, None) => paths::API.to_owned(),
        };
        let who = permit.map_or(&Caller::Daemon, |permit| &permit.who);
        let entry = history::Entry::new("operation-failed", source, who);
        self.events.record(entry.detail(operation.description).error(&error.message));
    }

    fn publish(&self) {
        let operation = self.entry.state.borrow().clone();
        self.events.operation(&operation, self.entry.project.as_deref());
    }
}

/// Runs the work and records its result. Cancelled work ends early if it checks for its cancellation.
pub(super) async fn run<F>(work: F, progress: &Progress)
where
    F: Future<Output = Result<()>> + Send + 'static,
{
    let result = AssertUnwindSafe(work).catch_unwind().await;
    match result.unwrap_or_else(|_| Err(Error::internal("The operation's task panicked"))) {
        Ok(()) => progress.set_status(StatusCode::Success),
        Err(_) if progress.check_cancelled().is_err() => progress.set_status(StatusCode::Cancelled),
        Err(error) => {
            if std::error::Error::source(&error).is_some() {
                tracing::error!("Operation failed: {}", error.chain());
            }
            progress.record_failure(&error);
            progress.end(StatusCode::Failure, error.message);
        }
    }
}

/// Returns the URL of an object or its collection in the form of lifecycle events, which omit the default project.
fn url(object: &Object) -> String {
    let project = if object.project == DEFAULT { "" } else { &object.project };
    match object.name.as_str() {
        "" if project.is_empty() => object.kind.collection().to_owned(),
        "" => paths::with_query(object.kind.collection(), &[("project", project)]),
        _ => Object { project: project.to_owned(), ..object.clone() }.url(),
    }
}

fn cancelled() -> Error {
    Error::conflict("The operation was cancelled")
}
