//! Ids of operations. They start with the node id of the member that runs the operation, so that every member
//! knows where to forward requests for it.

use base::id::MemberId;
use uuid::{Builder, Uuid};

/// Returns a new id for an operation of the member with this node id.
pub(super) fn new(node: MemberId) -> Uuid {
    let mut bytes = Uuid::new_v4().into_bytes();
    // Node ids count all members that ever joined. Beyond 2^32 of them, operations are found only at their member.
    let node = u32::try_from(node.get()).unwrap_or_default();
    bytes[..4].copy_from_slice(&node.to_be_bytes());
    Builder::from_custom_bytes(bytes).into_uuid()
}

/// Returns the node id of the member that runs the operation. Tokens are shown as operations too, but belong to no
/// member.
pub fn node(id: Uuid) -> Option<MemberId> {
    (id.get_version_num() == 8).then(|| MemberId::new(id.as_fields().0.into()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ids_contain_the_node_id() {
        let one = new(MemberId::new(7));
        let other = new(MemberId::new(7));
        assert_ne!(one, other);
        assert_eq!((node(one), node(other)), (Some(MemberId::new(7)), Some(MemberId::new(7))));
        assert!(one.to_string().starts_with("00000007-"));
        assert_eq!(node(new(MemberId::new(u64::MAX))), Some(MemberId::NONE));
        assert_eq!(node(Uuid::new_v4()), None);
    }
}
