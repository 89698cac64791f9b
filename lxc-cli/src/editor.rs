//! Editing configurations as YAML: in the user's editor, or from a pipe.

use std::fs::{self, File};
use std::io::{self, IsTerminal, Seek, Write};
use std::os::fd::AsFd;

use anyhow::{Context as _, anyhow, bail};
use serde::Serialize;
use serde::de::DeserializeOwned;
use shared_api::yaml;
use tempfile::NamedTempFile;

use crate::client::{Client, Tagged};
use crate::context::Context;

/// Editors to try if the user has not chosen one.
const EDITORS: &[&str] = &["editor", "vi", "emacs", "nano"];

/// Opens the object at this path in the user's editor, until the server accepts the change. If stdin is not a terminal,
/// the new configuration is read from it instead. `shown` returns the YAML to edit.
pub(crate) async fn change<Shown: DeserializeOwned, Put: DeserializeOwned + Serialize>(
    ctx: &Context,
    client: &Client,
    path: &str,
    shown: impl Fn(&Shown) -> String,
) -> anyhow::Result<()> {
    change_and_compare::<Shown, Put>(ctx, client, path, shown).await.map(drop)
}

/// A change that the server has accepted.
pub(crate) struct Edited<Shown, Put> {
    /// The former object, which is not read if the change comes from a pipe.
    pub(crate) before: Option<Shown>,
    pub(crate) after: Put,
}

/// Like [`change`], and returns both versions of the object.
pub(crate) async fn change_and_compare<
    Shown: DeserializeOwned,
    Put: DeserializeOwned + Serialize,
>(
    ctx: &Context,
    client: &Client,
    path: &str,
    shown: impl Fn(&Shown) -> String,
) -> anyhow::Result<Edited<Shown, Put>> {
    let send =
        async |etag: &str, change: Put| client.put(path, etag, &change).await.map(|()| change);

    if !io::stdin().is_terminal() {
        let change = yaml::from_edited::<Put>(&ctx.ui.input_bytes().await?)?;
        let change = change.context("Standard input is empty, so nothing was changed")?;
        return Ok(Edited { before: None, after: send("", change).await? });
    }
    let Tagged { value, etag } = client.get_tagged::<Shown>(path).await?;
    let mut text = shown(&value);
    loop {
        text = edit(ctx, &text).await?;
        let done = match yaml::from_edited::<Put>(text.as_bytes()) {
            Ok(Some(change)) => send(&etag, change).await,
            Ok(None) => bail!("The text is empty, so nothing was changed"),
            Err(error) => Err(error.into()),
        };
        let error = match done {
            Ok(after) => return Ok(Edited { before: Some(value), after }),
            Err(error) => error,
        };
        ctx.ui.diagnose(format_args!("Config parsing error: {error}\n"))?;
        ctx.ui.ask("Press enter to open the editor again or ctrl+c to abort change\n").await?;
    }
}

/// Reads the configuration of a new object from stdin, unless that is a terminal or empty.
pub(crate) async fn read_new<T: Default + DeserializeOwned + Serialize>(
    ctx: &Context,
) -> anyhow::Result<T> {
    if io::stdin().is_terminal() {
        return Ok(T::default());
    }
    let bytes = ctx.ui.input_bytes().await.context("Can't read from stdin")?;
    let object = yaml::from_edited(&bytes).map(Option::unwrap_or_default);
    object.map_err(|error| anyhow!("Invalid configuration on stdin: {error}"))
}

/// Like [`read_new`], but only after `< FILE`. A pipe, or a file that a shell has begun to read, may contain the rest
/// of the caller's script.
pub(crate) async fn read_redirected<T: Default + DeserializeOwned + Serialize>(
    ctx: &Context,
) -> anyhow::Result<T> {
    let mut input = File::from(io::stdin().as_fd().try_clone_to_owned()?);
    if input.metadata()?.is_file() && input.stream_position()? == 0 {
        return read_new(ctx).await;
    }
    Ok(T::default())
}

/// Opens a text in the user's editor and returns the changed text.
pub(crate) async fn edit(ctx: &Context, text: &str) -> anyhow::Result<String> {
    let file = draft(text).context("Failed to write the text to edit")?;
    let chosen = ctx.environment.editor.as_deref();
    let editors = chosen.map_or(EDITORS.to_vec(), |chosen| vec![chosen]);
    for editor in editors {
        // The shell splits the arguments that the choice may contain.
        #[expect(clippy::disallowed_methods, reason = "the one place that starts an editor")]
        let mut command = tokio::process::Command::new("sh");
        command
            .args(["-c", &format!("exec {editor} \"$1\""), "sh"])
            .arg(file.path())
            .kill_on_drop(true);
        match command.status().await.context("Failed to start the editor")?.code() {
            Some(0) => {
                return fs::read_to_string(file.path()).context("Failed to read the edited text");
            }
            // The shell did not find the editor.
            Some(127) if chosen.is_some() => {
                bail!("The editor \"{editor}\" does not exist; set VISUAL or EDITOR to another one")
            }
            Some(127) => {}
            _ => bail!("The editor \"{editor}\" failed"),
        }
    }
    bail!("No text editor found, please set the EDITOR environment variable")
}

/// Returns a temporary file with a text, which only this user can read.
fn draft(text: &str) -> io::Result<NamedTempFile> {
    let mut file = tempfile::Builder::new().prefix("lxc_editor_").suffix(".yaml").tempfile()?;
    file.write_all(text.as_bytes())?;
    Ok(file)
}
