//! Transfers with members of the preceding release, whose streams are translated from and to frames.
//!
//! These streams have no headers. In `Format::Files`, a volume is a frame with its position in the transfer, and then one
//! section in frames, or else an empty frame and a tarball. In other formats, it is the bare section.

use super::frames::{Frame, reader, split, with_length};
use super::{DataRequest, Purpose};
use crate::data::reading::LocalVolume;
use base::id::{MoveId, PointId, VolumeId};
use futures::stream::{self, BoxStream};
use futures::{StreamExt, future};
use host::storage::volumes::copies_consistently;
use host::storage::volumes::points::{DESCRIBED, Format, SectionHeader};
use lxd_member::context::{Context, FeatureState};
use lxd_member::db::tables::preceding;
use lxd_member::db::upgrade_unfinished;
use lxd_member::error::Result;
use lxd_member::peers::bandwidth::Data;
use lxd_member::peers::lookup::OtherMember;
use parking_lot::Mutex;
use serde::{Deserialize, Serialize};
use std::collections::HashMap;
use tokio::io::AsyncRead;
use tokio_util::bytes::Bytes;

/// The formats of changes, for which its members ask before a transfer.
pub const CHANGE_FORMATS: [Format; 1] = [Format::Files];

/// The fields of a request that distinguish the releases.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub(super) struct Release {
    /// Whether both sides have the present release.
    #[serde(default)]
    has_frames: bool,
    /// Always true. Its members otherwise reject the move of a volume with stored backups.
    fetches_backups: bool,
}

/// The number of points that were sent of the volumes in each move.
#[derive(Default)]
struct Positions(Mutex<HashMap<(MoveId, VolumeId), usize>>);

impl FeatureState for Positions {}

/// The translation of frames to a stream.
struct Encoder {
    requested: Format,
    /// The position of the present volume, from 1.
    position: usize,
    /// The format of the section that was announced last.
    format: Format,
    has_begun: bool,
}

/// The translation of a stream to frames.
struct Decoder {
    requested: Format,
    has_base: bool,
    next: Expected,
}

/// The next part of a stream.
#[derive(Clone, Copy)]
enum Expected {
    Position,
    /// The first frame after this position.
    Beginning(i64),
    Changes,
    Tarball,
}

impl Release {
    /// Returns the fields for the owner of a volume. `None` stands for this member.
    pub(super) async fn of(ctx: &Context, owner: Option<&OtherMember>) -> Result<Self> {
        let has_frames = match owner {
            Some(owner) => !ctx.db.read_local(|tx| preceding::runs_on(tx, owner.id)).await?,
            None => true,
        };
        Ok(Self { has_frames, fetches_backups: true })
    }

    pub(super) const fn is_present(self) -> bool {
        self.has_frames
    }

    /// Returns the format that both sides support instead of the `best` one.
    pub(super) fn limit(self, best: Format) -> Format {
        if self.has_frames || best == Format::Clones { best } else { Format::Files }
    }
}

/// Returns the stream for one of its members.
///
/// # Errors
/// The member expects several tarballs with changes, or would get several sections of a running instance.
pub(super) async fn encode(
    ctx: &Context,
    id: VolumeId,
    request: &DataRequest,
    frames: BoxStream<'static, Frame>,
) -> Result<Data> {
    let DataRequest { parts, format, .. } = request;
    let (source, pool) = LocalVolume::find(ctx, id, parts).await?;

    let mut position = 1;
    match request.purpose {
        Purpose::Precopy { .. } if *format == Format::Tar => return Err(upgrade_unfinished()),
        Purpose::Precopy { id: move_id, .. } => {
            let mut positions = ctx.state::<Positions>().0.lock();
            let sent = positions.entry((move_id, id)).or_default();
            position += *sent;
            *sent += parts.len();
        }
        _ if source.may_change(ctx, parts) && !copies_consistently(&pool) => {
            return Err(upgrade_unfinished());
        }
        _ => {}
    }

    let encoder = Encoder { requested: *format, position, format: *format, has_begun: false };
    Ok(reader(frames.scan(encoder, |encoder, frame| future::ready(encoder.translate(frame)))))
}

/// Returns the frames of a stream from one of its members.
pub(super) fn decode<'a>(
    request: &DataRequest,
    data: impl AsyncRead + Send + 'a,
) -> BoxStream<'a, Frame> {
    let DataRequest { format: requested, has_base, .. } = *request;
    let decoder = Decoder { requested, has_base, next: Expected::Position };

    let frames = split(data).scan(decoder, |decoder, part| future::ready(decoder.translate(part)));
    frames.flat_map(stream::iter).boxed()
}

impl Encoder {
    /// Returns the bytes for a frame, or `None` if the stream has to end early.
    fn translate(&mut self, frame: Frame) -> Option<Bytes> {
        let end = with_length(&[]);
        let mut parts = Vec::new();

        match frame {
            Frame::Section(header) if !self.has_begun => self.format = header.format,
            Frame::Track(_) | Frame::Section(_) | Frame::Failed(_) => return None,
            Frame::Data(data) => {
                if !self.has_begun && self.requested == Format::Files {
                    parts.push(with_length(&[self.position.to_string().as_bytes()]));
                    parts.extend((self.format == Format::Tar).then_some(end));
                }
                self.has_begun = true;
                parts.push(if self.format == Format::Files { with_length(&[&data]) } else { data });
            }
            Frame::Complete => {
                parts.extend((self.format == Format::Files).then_some(end));
                self.position += 1;
                self.has_begun = false;
            }
        }
        Some(parts.concat().into())
    }
}

impl Decoder {
    /// Returns the frames for a part of the stream, or `None` if it is invalid.
    fn translate(&mut self, part: Bytes) -> Option<Vec<Frame>> {
        let section = |point, base, format| {
            Frame::Section(SectionHeader::first(PointId::new(point), base, format))
        };
        let framed = || Frame::Data(with_length(&[&part]));

        let (frames, next) = match self.next {
            Expected::Position if self.requested == Format::Clones => {
                (vec![section(1, None, Format::Clones), framed(), Frame::Complete], self.next)
            }
            Expected::Position => {
                (Vec::new(), Expected::Beginning(serde_json::from_slice(&part).ok()?))
            }
            Expected::Beginning(position) if part.is_empty() => {
                (vec![section(position, None, Format::Tar)], Expected::Tarball)
            }
            Expected::Beginning(position) => {
                let base = match position {
                    1 => self.has_base.then_some(DESCRIBED),
                    _ => Some(PointId::new(position - 1)),
                };
                (vec![section(position, base, Format::Files), Frame::Data(part)], Expected::Changes)
            }
            Expected::Changes if part.is_empty() => (vec![Frame::Complete], Expected::Position),
            Expected::Changes => (vec![Frame::Data(part)], self.next),
            Expected::Tarball if part.is_empty() => {
                (vec![framed(), Frame::Complete], Expected::Position)
            }
            Expected::Tarball => (vec![framed()], self.next),
        };

        self.next = next;
        Some(frames)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A snapshot with changes, and then a volume with too many files, as release 0.5 writes them.
    const STREAM: &[&[u8]] = &[b"1", b"changes", b"more", b"", b"2", b"", b"tarball", b""];

    fn section(point: i64, base: Option<PointId>, format: Format) -> Frame {
        Frame::Section(SectionHeader::first(PointId::new(point), base, format))
    }

    fn frames() -> Vec<Frame> {
        let data = |bytes| Frame::Data(Bytes::from_static(bytes));
        vec![
            section(1, Some(DESCRIBED), Format::Files),
            data(b"changes"),
            data(b"more"),
            Frame::Complete,
            section(2, None, Format::Tar),
            Frame::Data(with_length(&[b"tarball"])),
            Frame::Data(with_length(&[])),
            Frame::Complete,
        ]
    }

    fn encoder() -> Encoder {
        Encoder { requested: Format::Files, position: 1, format: Format::Files, has_begun: false }
    }

    #[test]
    fn its_streams_become_frames() {
        let mut decoder =
            Decoder { requested: Format::Files, has_base: true, next: Expected::Position };
        let translate = |part: &&'static [u8]| decoder.translate(Bytes::from_static(part)).unwrap();

        assert_eq!(Vec::from_iter(STREAM.iter().flat_map(translate)), frames());
    }

    #[test]
    fn frames_become_its_streams() {
        let mut frames = frames();
        // The comparison of a tree that is too large sends nothing.
        frames.insert(4, section(2, Some(PointId::new(1)), Format::Files));

        let mut encoder = encoder();
        let encoded = frames.into_iter().flat_map(|frame| encoder.translate(frame).unwrap());
        let expected = STREAM.iter().flat_map(|part| with_length(&[part]));
        assert_eq!(Vec::from_iter(encoded), Vec::from_iter(expected));
    }

    #[test]
    fn a_point_with_a_second_section_never_arrives_as_complete() {
        let mut encoder = encoder();
        for frame in frames().into_iter().take(2) {
            encoder.translate(frame).unwrap();
        }
        assert_eq!(encoder.translate(section(1, None, Format::Files)), None);
    }
}
