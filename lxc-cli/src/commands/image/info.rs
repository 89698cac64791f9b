//! `lxc image info`

use std::fmt::{Display, Write};

use jiff::Timestamp;
use shared_api::images::Image;

use super::{catalog, size, word};
use crate::clock::minute;
use crate::context::Context;

/// Show useful information about images
#[derive(clap::Args)]
pub(crate) struct Arguments {
    /// Alias or fingerprint of the image
    #[arg(value_name = "[remote:]image")]
    image: String,
    #[command(flatten)]
    kind: super::ImageType,
}

pub(crate) async fn run(ctx: &Context, arguments: Arguments) -> anyhow::Result<()> {
    let image = catalog::find(ctx, &arguments.image, arguments.kind.requested()).await?;
    let mut text = String::new();
    describe(&mut text, &image)?;
    Ok(ctx.ui.text(text)?)
}

fn describe(text: &mut String, image: &Image) -> std::fmt::Result {
    writeln!(text, "Fingerprint: {}", image.fingerprint)?;
    writeln!(text, "Size: {}", size(image))?;
    writeln!(text, "Architecture: {}", image.architecture)?;
    writeln!(text, "Type: {}", image.kind)?;
    writeln!(text, "Public: {}", word(image.public))?;
    writeln!(text, "Timestamps:")?;
    for (name, time) in [("Created", image.created_at), ("Uploaded", image.uploaded_at)] {
        let time = minute(time);
        if !time.is_empty() {
            writeln!(text, "    {name}: {time}")?;
        }
    }
    writeln!(text, "    Expires: {}", or_never(image.expires_at))?;
    writeln!(text, "    Last used: {}", or_never(image.last_used_at))?;
    writeln!(text, "Properties:")?;
    for (key, value) in &image.properties {
        writeln!(text, "    {key}: {value}")?;
    }
    writeln!(text, "Aliases:")?;
    list(text, image.aliases.iter().map(|alias| &alias.name))?;
    writeln!(text, "Cached: {}", word(image.cached))?;
    let auto_update = if image.auto_update { "enabled" } else { "disabled" };
    writeln!(text, "Auto update: {auto_update}")?;
    if let Some(source) = &image.update_source {
        writeln!(text, "Source:\n    Server: {}", source.server)?;
        writeln!(text, "    Protocol: {}\n    Alias: {}", source.protocol, source.alias)?;
    }
    match image.profiles[..] {
        [] => writeln!(text, "Profiles: []"),
        _ => {
            writeln!(text, "Profiles:")?;
            list(text, &image.profiles)
        }
    }
}

fn or_never(time: Timestamp) -> String {
    Some(minute(time)).filter(|time| !time.is_empty()).unwrap_or_else(|| "never".to_owned())
}

fn list(text: &mut String, items: impl IntoIterator<Item = impl Display>) -> std::fmt::Result {
    items.into_iter().try_for_each(|item| writeln!(text, "    - {item}"))
}
