//! `lxc storage volume edit`

use shared_api::volumes::{Volume, VolumePut, VolumeSnapshot, VolumeSnapshotPut};
use shared_api::yaml;

use super::SubjectOrSnapshot;
use crate::context::Context;
use crate::editor;

const COMMENT: &str = "### This is a YAML representation of a storage volume.
### Any line starting with a '# will be ignored.
###
### A storage volume consists of a set of configuration items.
###
### name: vol1
### type: custom
### used_by: []
### config:
###   size: \"61203283968\"

";

/// Edit storage volume configurations as YAML
#[derive(clap::Args)]
#[command(
    after_help = "If standard input is not a terminal, the new configuration is read from it."
)]
pub(crate) struct Arguments {
    #[command(flatten)]
    subject: SubjectOrSnapshot,
}

pub(crate) async fn run(ctx: &Context, arguments: Arguments) -> anyhow::Result<()> {
    let found = arguments.subject.locate(ctx)?;
    let client = &found.client;
    let path = found.path();
    if found.snapshot.is_none() {
        let shown = |volume: &Volume| format!("{COMMENT}{}", yaml::to_string(volume));
        return editor::change::<Volume, VolumePut>(ctx, client, &path, shown).await;
    }
    editor::change::<VolumeSnapshot, VolumeSnapshotPut>(ctx, client, &path, yaml::to_string).await
}
