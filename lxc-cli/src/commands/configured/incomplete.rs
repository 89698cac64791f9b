//! `retry` and `revert` for storage pools and networks whose creation has failed on a member.

use anyhow::ensure;
use clap::{Args, Subcommand};
use serde::Serialize;

use super::{Configured, locate};
use crate::context::Context;

/// An object with a part on each member.
pub(crate) trait Distributed: Configured {
    /// The path of the collection.
    const COLLECTION: &'static str;

    fn status(&self) -> &str;

    /// Returns the request that repeats the creation with the stored configuration.
    fn repetition(self) -> impl Serialize;
}

#[derive(Subcommand)]
pub(crate) enum Verb<Of: Distributed> {
    #[command(about = format!("Repeat the failed creation of a {}", Of::KIND))]
    Retry(Arguments<Of>),
    #[command(about = format!("Roll back the incomplete creation of a {}", Of::KIND))]
    Revert(Arguments<Of>),
}

#[derive(Args)]
pub(crate) struct Arguments<Of: Distributed> {
    #[arg(value_name = Of::ARGUMENT, help = Of::HELP)]
    name: String,
    #[arg(skip)]
    of: std::marker::PhantomData<Of>,
}

pub(crate) async fn run<Of: Distributed>(ctx: &Context, verb: Verb<Of>) -> anyhow::Result<()> {
    let (Verb::Retry(arguments) | Verb::Revert(arguments)) = &verb;
    let (client, name, path) = locate::<Of>(ctx, &arguments.name, Of::Target::default())?;
    let object: Of = client.get(&path).await?;
    object.check_changeable()?;
    let subject = format!("The {} {name}", Of::KIND);
    let status = object.status();
    if let Verb::Revert(_) = verb {
        ensure!(
            ["Errored", "Pending"].contains(&status),
            "{subject} has the status {status}; only an incomplete creation can be reverted"
        );
        client.delete(&path).await?;
        return Ok(ctx.ui.note(format_args!("{subject} was deleted"))?);
    }
    ensure!(
        ["Created", "Errored"].contains(&status),
        "{subject} has the status {status}; only a failed creation can be retried"
    );
    let collection = client.in_project(Of::COLLECTION, &[]);
    // The members also repeat the creation, and may be faster.
    if status == "Errored"
        && let Err(error) = client.create(&collection, &object.repetition()).await
        && client.get::<Of>(&path).await?.status() != "Created"
    {
        return Err(error);
    }
    Ok(ctx.ui.note(format_args!("{subject} is created"))?)
}
