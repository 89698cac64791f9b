//! Reads single fields of the kernel's notifications, whose format rtnetlink(7) describes.

use super::netlink::Tag;

/// The types of messages, each for a new or changed object and for a deleted one.
const LINKS: [u16; 2] = [16, 17];
const ADDRESSES: [u16; 2] = [20, 21];
const ROUTES: [u16; 2] = [24, 25];
/// The settings of an interface or of all, such as forwarding.
const SETTINGS: [u16; 2] = [80, 81];
/// These also cover forwarding entries, and the third type is a request for a missing neighbour.
const NEIGHBOURS: [u16; 3] = [28, 29, 30];

/// The offsets of fields in a message.
const TYPE_AT: usize = 4;
const FAMILY_AT: usize = 16;
const INTERFACE_AT: usize = 20;
const NEIGHBOUR_STATE_AT: usize = 24;
const SETTING_ATTRIBUTES_AT: usize = 20;
const ADDRESS_ATTRIBUTES_AT: usize = 24;
const ROUTE_ATTRIBUTES_AT: usize = 28;
const LINK_ATTRIBUTES_AT: usize = 32;

const AF_BRIDGE: u8 = 7;
const NUD_PERMANENT: u16 = 0x80;
const NETCONFA_IFINDEX: u16 = 1;
const RTA_OIF: u16 = 4;
const IFA_RT_PRIORITY: u16 = 9;
const IFLA_EVENT: u16 = 44;
const IFLA_EVENT_FEATURES: u32 = 2;

/// A notification, whose end may be missing.
pub(super) struct Notification<'a>(pub(super) &'a [u8]);

impl Notification<'_> {
    /// Returns whether it is about a neighbour or a location that the kernel has learned from traffic.
    pub(super) fn is_learned(&self) -> bool {
        let is_location = self.0.get(FAMILY_AT) == Some(&AF_BRIDGE);
        let state = self.u16_at(NEIGHBOUR_STATE_AT).unwrap_or_default();
        self.is_about(&NEIGHBOURS) && (!is_location || state & NUD_PERMANENT == 0)
    }

    /// Returns whether it reports the offloads of an interface, which a bridge computes again for each new port.
    pub(super) fn is_change_of_offloads(&self) -> bool {
        self.is_about(&LINKS)
            && self.attribute(LINK_ATTRIBUTES_AT, IFLA_EVENT) == Some(IFLA_EVENT_FEATURES)
    }

    /// Returns whether it is about a floating address, which each renewal of the lease replaces.
    pub(super) fn is_about_floating_address(&self) -> bool {
        let metric = || self.attribute(ADDRESS_ATTRIBUTES_AT, IFA_RT_PRIORITY);
        self.is_about(&ADDRESSES) && metric().and_then(Tag::from_metric).is_some()
    }

    /// Returns the index of the interface to which the changed object belongs.
    pub(super) fn interface(&self) -> Option<u32> {
        if self.is_about(&ROUTES) {
            return self.attribute(ROUTE_ATTRIBUTES_AT, RTA_OIF);
        }
        if self.is_about(&SETTINGS) {
            return self.attribute(SETTING_ATTRIBUTES_AT, NETCONFA_IFINDEX);
        }

        let has_field =
            self.is_about(&LINKS) || self.is_about(&ADDRESSES) || self.is_about(&NEIGHBOURS);
        self.u32_at(INTERFACE_AT).filter(|_| has_field)
    }

    fn is_about(&self, types: &[u16]) -> bool {
        self.u16_at(TYPE_AT).is_some_and(|own| types.contains(&own))
    }

    /// Returns the number in one of the attributes from the offset `at`. Each has a length, a type and a padded value.
    fn attribute(&self, mut at: usize, wanted: u16) -> Option<u32> {
        while self.u16_at(at + 2)? != wanted {
            let length = self.u16_at(at).filter(|length| *length > 0)?;
            at += usize::from(length).next_multiple_of(4);
        }
        self.u32_at(at + 4)
    }

    fn u16_at(&self, at: usize) -> Option<u16> {
        self.0.get(at..)?.first_chunk().copied().map(u16::from_ne_bytes)
    }

    fn u32_at(&self, at: usize) -> Option<u32> {
        self.0.get(at..)?.first_chunk().copied().map(u32::from_ne_bytes)
    }
}
