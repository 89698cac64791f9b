//! Dirty bitmaps, in which QEMU records the blocks of a disk that the guest has written since a mark.
//!
//! A bitmap is never cleared, so it stays valid whatever becomes of the transfer that has read it.

use std::collections::BTreeSet;
use std::io::{Error, Result};
use std::ops::Range;

use serde_json::json;

use super::nbd;
use super::qmp::Qmp;
use crate::control::Mark;

/// QEMU's NBD server.
const SOCKET: &str = "/tmp/bitmaps";

/// The name of the disabled copy of a bitmap, which QEMU can export.
const COPY: &str = "copy";

/// The bitmaps of one disk.
#[derive(Default)]
pub(super) struct Bitmaps(BTreeSet<Mark>);

impl Bitmaps {
    /// Adds a bitmap to the node of the disk. An existing one stays, because it has more changes.
    pub(super) async fn add(&mut self, qmp: &mut Qmp, node: &str, mark: Mark) -> Result<()> {
        if !self.0.contains(&mark) {
            qmp.call("block-dirty-bitmap-add", json!({"node": node, "name": name(mark)})).await?;
            self.0.insert(mark);
        }
        Ok(())
    }

    /// Deletes the bitmaps of all other points.
    pub(super) async fn retain(&mut self, qmp: &mut Qmp, node: &str, points: &[i64]) -> Result<()> {
        for mark in Vec::from_iter(self.0.extract_if(.., |mark| !points.contains(&mark.point))) {
            remove(qmp, node, &name(mark)).await?;
        }
        Ok(())
    }

    /// Returns the changes of a disk of this size since the latest mark of a point up to `since`.
    pub(super) async fn read(
        &self,
        qmp: &mut Qmp,
        node: &str,
        bytes: u64,
        since: Mark,
    ) -> Result<Vec<Range<u64>>> {
        let mark = self.0.range(Mark { section: 0, ..since }..=since).next_back();
        let mark = *mark.ok_or_else(|| Error::other("The changes were not recorded"))?;

        let copy = json!({"node": node, "name": COPY, "disabled": true});
        qmp.call("block-dirty-bitmap-add", copy).await?;
        let ranges = read_copy(qmp, node, bytes, mark).await;

        remove(qmp, node, COPY).await.and(ranges)
    }
}

async fn read_copy(qmp: &mut Qmp, node: &str, bytes: u64, mark: Mark) -> Result<Vec<Range<u64>>> {
    let merge = json!({"node": node, "target": COPY, "bitmaps": [name(mark)]});
    qmp.call("block-dirty-bitmap-merge", merge).await?;

    let address = json!({"type": "unix", "data": {"path": SOCKET}});
    qmp.call("nbd-server-start", json!({"addr": address})).await?;

    let export =
        json!({"type": "nbd", "id": COPY, "name": COPY, "node-name": node, "bitmaps": [COPY]});
    let ranges = match qmp.call("block-export-add", export).await {
        Ok(_) => nbd::bitmap::read(SOCKET, COPY, bytes).await,
        Err(error) => Err(error),
    };

    // The command returns when the export has released the bitmap.
    qmp.run("nbd-server-stop").await.and(ranges)
}

async fn remove(qmp: &mut Qmp, node: &str, name: &str) -> Result<()> {
    qmp.call("block-dirty-bitmap-remove", json!({"node": node, "name": name})).await.map(drop)
}

fn name(Mark { point, section }: Mark) -> String {
    format!("{point}.{section}")
}
