//! The ids in access control lists.
//!
//! GNU tar stores each list twice: as an extended attribute with ids, and as a text with the names that its host has for
//! them. It restores the text, although the names can have other ids on this host. The text cannot be ignored, because
//! other programs only store that.

use super::header;

/// The keywords of the text and of the extended attribute of each kind of list.
const KEYWORDS: [(&[u8], &[u8]); 2] = [
    (b"SCHILY.acl.access", b"SCHILY.xattr.system.posix_acl_access"),
    (b"SCHILY.acl.default", b"SCHILY.xattr.system.posix_acl_default"),
];

/// The beginning of such an attribute (linux/posix_acl_xattr.h).
const VERSION: [u8; 4] = 2_u32.to_le_bytes();

/// Returns pax records whose texts have the ids of their attributes, or `None` if they have no such pair.
pub(super) fn with_ids(records: &[(&[u8], &[u8])]) -> Option<Vec<u8>> {
    let find = |wanted: &[u8]| records.iter().find(|(keyword, _)| *keyword == wanted);
    let texts = Vec::from_iter(KEYWORDS.into_iter().filter_map(|(keyword, attribute)| {
        find(keyword)?;
        Some((keyword, text(find(attribute)?.1)?))
    }));
    if texts.is_empty() {
        return None;
    }

    let kept = records.iter().filter(|(keyword, _)| texts.iter().all(|(new, _)| new != keyword));
    let all = kept.copied().chain(texts.iter().map(|(keyword, text)| (*keyword, text.as_bytes())));
    Some(all.flat_map(|(keyword, value)| header::record(keyword, value)).collect())
}

/// Returns the text for an attribute, unless it is invalid.
fn text(attribute: &[u8]) -> Option<String> {
    let (entries, []) = attribute.strip_prefix(&VERSION)?.as_chunks() else { return None };
    entries.iter().copied().map(line).collect()
}

fn line(entry: [u8; 8]) -> Option<String> {
    let [tag, 0, rights, 0, id @ ..] = entry else { return None };
    let id = u32::from_le_bytes(id);
    let subject = match tag {
        0x01 => "user:".to_owned(),
        0x02 => format!("user:{id}"),
        0x04 => "group:".to_owned(),
        0x08 => format!("group:{id}"),
        0x10 => "mask:".to_owned(),
        0x20 => "other:".to_owned(),
        _ => return None,
    };

    let letter = |bit: u8, letter| if rights & bit == 0 { '-' } else { letter };
    Some(format!("{subject}:{}{}{}\n", letter(4, 'r'), letter(2, 'w'), letter(1, 'x')))
}

#[cfg(test)]
mod tests {
    use std::fs;

    use rustix::fs::{XattrFlags, getxattr, setxattr};

    use super::*;
    use crate::tar::{Archive, Reader, Room, extract};

    const NAMES: [&str; 2] = ["system.posix_acl_access", "system.posix_acl_default"];

    #[tokio::test]
    async fn ids_stay_although_their_names_have_other_ids_here() {
        let folder = tempfile::tempdir().unwrap();
        let [original, tarball, copy] = ["a", "a.tar", "b"].map(|name| folder.path().join(name));
        fs::create_dir(&original).unwrap();
        fs::create_dir(&copy).unwrap();

        let none = u32::MAX;
        let entries = [
            (0x01, 7, none),
            (0x02, 6, 0),
            (0x04, 4, none),
            (0x08, 1, 0),
            (0x10, 7, none),
            (0x20, 0, none),
        ];
        let entries = entries.map(|(tag, rights, id)| [[tag, 0, rights, 0], id.to_le_bytes()]);
        let list = [&VERSION[..], entries.as_flattened().as_flattened()].concat();
        for name in NAMES {
            setxattr(&original, name, &list, XattrFlags::empty()).unwrap();
        }
        let archive = Archive::new().add(&original, "a");
        let file = fs::File::create(&tarball).unwrap();
        archive.write_to(file, &"none".parse().unwrap()).await.unwrap();

        // On the exporting host, the id 0 had the name that Debian gives to 8.
        let mut bytes = fs::read(&tarball).unwrap();
        let places =
            Vec::from_iter((0..bytes.len()).filter(|at| bytes[*at..].starts_with(b":root:")));
        assert_eq!(places.len(), 4);
        for at in places {
            bytes[at..at + 6].copy_from_slice(b":mail:");
        }
        fs::write(&tarball, bytes).unwrap();

        let mut reader = Reader::open(&tarball).await.unwrap();
        reader.extract(extract(&copy), |_| true, &mut [Room::IMAGE]).await.unwrap();
        for name in NAMES {
            let mut found = [0; 100];
            let length = getxattr(copy.join("a"), name, &mut found).unwrap();
            assert_eq!(found[..length], list, "{name}");
        }
    }
}
