//! Ids of objects. Each is stored, sent and displayed as a plain number.

use std::fmt;
use std::num::ParseIntError;
use std::str::FromStr;

use serde::{Deserialize, Serialize};
use sqlx_core::database::Database;
use sqlx_core::decode::Decode;
use sqlx_core::encode::{Encode, IsNull};
use sqlx_core::error::BoxDynError;
use sqlx_core::types::Type;

/// Returns a random number for a new id. It is below 2^53, so that JavaScript clients can represent it exactly.
pub fn random() -> i64 {
    rand::random_range(1..1 << 53)
}

macro_rules! ids {
    ($($(#[$attribute:meta])* $name:ident;)+) => {$(
        $(#[$attribute])*
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
        #[serde(transparent)]
        pub struct $name(i64);

        impl $name {
            /// Returns the id with this number.
            pub const fn new(number: i64) -> Self {
                Self(number)
            }

            /// Returns an unused id.
            pub fn random() -> Self {
                Self(random())
            }

            /// Returns the number.
            pub const fn get(self) -> i64 {
                self.0
            }
        }

        impl fmt::Display for $name {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                self.0.fmt(f)
            }
        }

        impl FromStr for $name {
            type Err = ParseIntError;

            fn from_str(text: &str) -> Result<Self, ParseIntError> {
                text.parse().map(Self)
            }
        }

        impl<D: Database> Type<D> for $name where i64: Type<D> {
            fn type_info() -> D::TypeInfo {
                <i64 as Type<D>>::type_info()
            }
        }

        impl<'q, D: Database> Encode<'q, D> for $name where i64: Encode<'q, D> {
            fn encode_by_ref(&self, buffer: &mut D::ArgumentBuffer) -> Result<IsNull, BoxDynError> {
                <i64 as Encode<'q, D>>::encode_by_ref(&self.0, buffer)
            }
        }

        impl<'r, D: Database> Decode<'r, D> for $name where i64: Decode<'r, D> {
            fn decode(value: D::ValueRef<'r>) -> Result<Self, BoxDynError> {
                <i64 as Decode<'r, D>>::decode(value).map(Self)
            }
        }
    )+};
}

ids! {
    /// The id of an instance, which stays the same when the instance is renamed or moved.
    InstanceId;
    /// The id of a custom volume or of the root volume of an instance.
    VolumeId;
    /// The id of a snapshot of either kind of volume.
    SnapshotId;
    /// The id of a move. No move has the default.
    #[derive(Default)]
    MoveId;
    /// The id of a state of a volume that replicas hold: that of one round, or a snapshot.
    PointId;
    /// The id of a failover.
    FailoverId;
    /// The id of a backup target.
    TargetId;
    /// The id of a notification target.
    NotificationTargetId;
    /// The id of one use of a backup repository.
    RunId;
    /// The id of a project.
    ProjectId;
    /// The name of temporary data in a pool, and of the stream that carries such data to another member.
    TemporaryId;
}

/// The id of a member, which is also the node id of its replica of the database. No member has the default.
///
/// It is serialized without a sign, unlike the other ids. Columns have the same bits with a sign.
#[derive(Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(transparent)]
pub struct MemberId(u64);

impl MemberId {
    /// The id that no member has. It marks the keys of an object that apply to all members.
    pub const NONE: Self = Self(0);

    /// Returns the id with this number.
    pub const fn new(number: u64) -> Self {
        Self(number)
    }

    /// Returns the number.
    pub const fn get(self) -> u64 {
        self.0
    }
}

/// Shows only the number, because messages and logs contain sets of ids.
impl fmt::Debug for MemberId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Debug::fmt(&self.0, f)
    }
}

impl fmt::Display for MemberId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

impl FromStr for MemberId {
    type Err = ParseIntError;

    fn from_str(text: &str) -> Result<Self, ParseIntError> {
        text.parse().map(Self)
    }
}

impl<D: Database> Type<D> for MemberId
where
    i64: Type<D>,
{
    fn type_info() -> D::TypeInfo {
        <i64 as Type<D>>::type_info()
    }
}

impl<'q, D: Database> Encode<'q, D> for MemberId
where
    i64: Encode<'q, D>,
{
    fn encode_by_ref(&self, buffer: &mut D::ArgumentBuffer) -> Result<IsNull, BoxDynError> {
        <i64 as Encode<'q, D>>::encode_by_ref(&self.0.cast_signed(), buffer)
    }
}

impl<'r, D: Database> Decode<'r, D> for MemberId
where
    i64: Decode<'r, D>,
{
    fn decode(value: D::ValueRef<'r>) -> Result<Self, BoxDynError> {
        <i64 as Decode<'r, D>>::decode(value).map(i64::cast_unsigned).map(Self)
    }
}

impl InstanceId {
    /// Returns the id of the root volume, which has the number of its instance.
    pub const fn volume(self) -> VolumeId {
        VolumeId(self.0)
    }
}

impl VolumeId {
    /// Returns the id of the instance whose root volume this is. For a custom volume, no instance has that id.
    pub const fn instance(self) -> InstanceId {
        InstanceId(self.0)
    }

    /// Returns the id under which this volume is kept while it is created, replaced or deleted.
    pub const fn temporary(self) -> TemporaryId {
        TemporaryId(self.0)
    }
}

/// One file of a tail, which has the writes of a machine since a point. A round or a full file begins a new one.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Segment {
    /// The connection that has delivered the writes. No other one continues its segments.
    pub session: TemporaryId,
    pub number: u32,
}

impl Segment {
    /// Returns the segment with which a session begins.
    pub const fn first(session: TemporaryId) -> Self {
        Self { session, number: 0 }
    }

    /// Returns the following segment of the session.
    #[must_use]
    pub const fn next(self) -> Self {
        Self { number: self.number + 1, ..self }
    }
}

impl SnapshotId {
    /// Returns the id under which this snapshot is kept while it is created, restored or deleted.
    pub const fn temporary(self) -> TemporaryId {
        TemporaryId(self.0)
    }

    /// Returns the id under which replicas hold this snapshot.
    pub const fn point(self) -> PointId {
        PointId(self.0)
    }
}

impl MoveId {
    /// Returns the id of the move whose new place is reserved by this volume.
    pub const fn to(reserved: VolumeId) -> Self {
        Self(reserved.0)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::collections::BTreeMap;

    const NUMBERS: [u64; 4] = [0, 1, 300, u64::MAX];

    #[test]
    fn a_member_id_is_serialized_like_its_number() {
        let numbers = BTreeMap::from(NUMBERS.map(|number| (number, number)));
        let ids = BTreeMap::from(NUMBERS.map(MemberId::new).map(|id| (id, id)));

        let json = serde_json::to_string(&numbers).unwrap();
        assert_eq!(serde_json::to_string(&ids).unwrap(), json);
        assert_eq!(serde_json::from_str::<BTreeMap<MemberId, MemberId>>(&json).unwrap(), ids);

        let bytes = postcard::to_stdvec(&numbers).unwrap();
        assert_eq!(postcard::to_stdvec(&ids).unwrap(), bytes);
        assert_eq!(postcard::from_bytes::<BTreeMap<MemberId, MemberId>>(&bytes).unwrap(), ids);
    }

    #[test]
    fn a_member_id_is_shown_and_parsed_like_its_number() {
        for number in NUMBERS {
            let id = MemberId::new(number);
            assert_eq!(format!("{id} {id:04} {id:?}"), format!("{number} {number:04} {number:?}"));
            assert_eq!(number.to_string().parse(), Ok(id));
        }
    }
}
