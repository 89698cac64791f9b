//! Errors on the terminal: text, hint and exit code.

use std::io;
use std::path::Path;
use std::process::ExitCode;

use clap::error::{ContextKind, ContextValue, ErrorKind};

use crate::client::Unreachable;
use crate::ui::Ui;

/// Commands that are not suggested for mistyped ones, because they delete something.
const DESTRUCTIVE: [&str; 12] = [
    "delete",
    "detach",
    "detach-profile",
    "disable",
    "prune",
    "rebuild",
    "remove",
    "restore",
    "revoke",
    "revoke-token",
    "rm",
    "unset",
];

/// The user pressed Ctrl-C.
#[derive(Debug, thiserror::Error)]
#[error("interrupted")]
pub(crate) struct Interrupted;

/// The result of a command that succeeded with this exit code.
#[derive(Debug, thiserror::Error)]
#[error("exit code {0}")]
pub(crate) struct Exit(pub(crate) u8);

/// An error with a hint on how to solve it.
#[derive(Debug, thiserror::Error)]
#[error("{text}")]
pub(crate) struct ErrorWithHint {
    pub(crate) text: String,
    pub(crate) hint: String,
}

/// Returns a function that describes the error of an action on a file.
pub(crate) fn file(action: &str, path: &Path) -> impl Fn(io::Error) -> anyhow::Error {
    move |error| {
        anyhow::anyhow!("Failed to {action} {}: {}", path.display(), without_number(&error))
    }
}

/// Returns the text of an error without the number of the system's error.
pub(crate) fn without_number(error: &dyn std::error::Error) -> String {
    error.to_string().split(" (os error").next().unwrap_or_default().to_owned()
}

/// Prints the requested help, or the reason why the command line is invalid.
pub(crate) fn usage(mut error: clap::Error, ui: &Ui) -> ExitCode {
    if let Some(ContextValue::Strings(mut names)) = error.remove(ContextKind::SuggestedSubcommand) {
        names.retain(|name| !DESTRUCTIVE.contains(&name.as_str()));
        if names.is_empty() {
            // An empty list of tips would be printed as an empty line.
            error.remove(ContextKind::Suggested);
        } else {
            error.insert(ContextKind::SuggestedSubcommand, ContextValue::Strings(names));
        }
    }
    let printed = match error.kind() {
        // Scripts expect the bare version, as LXD prints it.
        ErrorKind::DisplayVersion => ui.data(concat!(env!("CARGO_PKG_VERSION"), "\n")),
        ErrorKind::DisplayHelp | ErrorKind::DisplayHelpOnMissingArgumentOrSubcommand => {
            ui.data(error.render())
        }
        _ => {
            // Nothing can be reported if stderr is closed.
            let _ = ui.diagnose(error.render());
            return ExitCode::FAILURE;
        }
    };
    exit_code(printed.map_err(Into::into), ui)
}

/// Prints an error with its causes and its hint.
pub(crate) fn exit_code(result: anyhow::Result<()>, ui: &Ui) -> ExitCode {
    let Err(error) = result else { return ExitCode::SUCCESS };
    if error.is::<Interrupted>() {
        return ExitCode::from(130);
    }
    if let Some(Exit(code)) = error.downcast_ref() {
        return ExitCode::from(*code);
    }
    if is_broken_pipe(&error) {
        return ExitCode::SUCCESS;
    }
    // Nothing can be reported if stderr is closed.
    let _ = ui.diagnose(format_args!("Error: {}\n", with_causes(&error, ui)));
    let hint = error.downcast_ref().map(|ErrorWithHint { hint, .. }| hint.as_str());
    if let Some(hint) = hint.or_else(|| error.downcast_ref().and_then(Unreachable::hint)) {
        let _ = ui.diagnose(format_args!("Hint: {hint}\n"));
    }
    ExitCode::FAILURE
}

/// Returns the text of an error with those causes that explain it. Causes of failed requests are details of HTTP, which
/// are only printed with `--debug`.
pub(crate) fn with_causes(error: &anyhow::Error, ui: &Ui) -> String {
    let mut text = error.to_string();
    let mut is_explained = false;
    for cause in error.chain().skip(1) {
        is_explained |= cause.is::<reqwest::Error>();
        let reason = without_number(cause);
        if is_explained {
            ui.debug(format_args!("Caused by: {reason}"));
        } else if !text.ends_with(&reason) {
            text = format!("{text}: {reason}");
        }
    }
    text
}

/// Returns whether the reader of the output has closed it, as `head` does.
fn is_broken_pipe(error: &anyhow::Error) -> bool {
    let cause = error.downcast_ref::<io::Error>();
    cause.is_some_and(|cause| cause.kind() == io::ErrorKind::BrokenPipe)
}
