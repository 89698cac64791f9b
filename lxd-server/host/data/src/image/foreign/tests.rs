//! The readers of uploads, up to their stored files. Opening a disk needs root.

use std::fs;
use std::io::{self, Cursor};
use std::os::unix::fs::MetadataExt;

use md5::{Digest, Md5};
use tokio::io::AsyncReadExt;
use tokio_util::io::StreamReader;

use super::*;
use crate::allowance::{Allowance, Bound};
use host_system::programs::Program;

const CONFIG: &[u8] = b"name: web\nscsi0: tank:a\n#qmdump#map:scsi0:drive-scsi0:tank:raw:\n";
/// The size of the disk in [`vma`], which ends within its third cluster.
const DISK_BYTES: usize = (128 << 10) + 512;

/// Creates the files of an OVA. Its manifest has the styles of VMware, VirtualBox and OpenSSL 3.
const OVA_FILES: &str = r#"
    echo '<Envelope/>' >a.ovf; echo attributes >._a.ovf; { head -c 1M /dev/zero; echo data; } >'a (1).vmdk'
    sum() { $1 <"$2" | cut -d ' ' -f 1; }
    printf '%s\r\n' "SHA1(a.ovf)= $(sum sha1sum a.ovf)" "SHA256 (a (1).vmdk) = $(sum sha256sum a*.vmdk)" \
        "SHA2-512(a.ovf)= $(sum sha512sum a.ovf)" >a.mf
"#;

/// Returns the output of a script that has the file `input`.
async fn output(script: &str, input: &[u8]) -> Vec<u8> {
    let directory = tempfile::tempdir().unwrap();
    fs::write(directory.path().join("input"), input).unwrap();

    let shell = Program::new("sh").arg("-ec").arg(format!("cd \"$0\"; exec >output; {script}"));
    shell.arg(directory.path()).run().await.unwrap();
    fs::read(directory.path().join("output")).unwrap()
}

fn staging() -> Staging {
    let bound = Bound { bytes: 8 << 20, name: "8 MiB" };
    Staging::new(tempfile::tempdir().unwrap(), Allowance::new("file").within(bound))
}

async fn unpack(format: ArchiveFormat, file: Vec<u8>) -> Result<UploadedFiles, Error> {
    let archive = Box::pin(Archive::open(format, Box::new(Cursor::new(file)), staging())).await?;
    let contents = Box::pin(archive.store()).await?;
    contents.verify().await.map(|()| contents)
}

#[track_caller]
fn assert_rejected(result: Result<UploadedFiles, Error>, cause: &str) {
    let error = result.err().expect(cause).to_string();
    assert!(error.contains(cause), "{cause}: {error}");
}

fn sealed(mut header: Vec<u8>, offset: usize) -> Vec<u8> {
    let sum = Md5::digest(&header);
    header[offset..offset + 16].copy_from_slice(&sum);
    header
}

/// Returns a backup with one extent for each cluster, which is given by its number and its mask. Stored blocks are ones.
fn vma(clusters: &[(u8, u16)]) -> Vec<u8> {
    let mut header = vec![0; 12289];
    let mut put = |offset: usize, data: &[u8]| header[offset..][..data.len()].copy_from_slice(data);
    put(0, b"VMA\0\0\0\0\x01");
    put(48, &12288_u32.to_be_bytes());
    put(56, &12800_u32.to_be_bytes());
    put(4136, &(DISK_BYTES as u64).to_be_bytes());

    let blobs: [(usize, &[u8]); 3] =
        [(2044, b"qemu-server.conf\0"), (3068, CONFIG), (4128, b"drive-scsi0\0")];
    for (pointer, blob) in blobs {
        let offset = u32::try_from(header.len() - 12288).unwrap();
        header[pointer..pointer + 4].copy_from_slice(&offset.to_be_bytes());
        header.extend(u16::try_from(blob.len()).unwrap().to_le_bytes());
        header.extend(blob);
    }
    header.resize(12800, 0);

    let mut file = sealed(header, 32);
    for (number, mask) in clusters {
        let mut extent =
            [&b"VMAE"[..], &[0; 36], &mask.to_be_bytes(), &[0, 1, 0, 0, 0, *number]].concat();
        extent[7] = u8::try_from(mask.count_ones()).unwrap();
        extent.resize(512, 0);
        file.extend(sealed(extent, 24));
        file.extend(vec![1; mask.count_ones() as usize * 4096]);
    }
    file
}

#[tokio::test]
async fn compressed_disks_become_sparse_files_within_the_allowance() {
    let disk = [vec![0; 3 << 20], b"data".to_vec(), vec![0; 1 << 20]].concat();
    for compressor in ["cat", "gzip", "bzip2", "xz -0", "zstd", "lz4"] {
        let file = output(&format!("{compressor} <input"), &disk).await;
        let stored =
            UploadedFiles::store_disk(Box::new(Cursor::new(file)), staging()).await.unwrap();

        let path = stored.staging.path(SINGLE).unwrap();
        assert!(fs::read(path).unwrap() == disk, "{compressor}");
        assert!(path.metadata().unwrap().blocks() < 256, "{compressor}");
    }

    let bomb = Cursor::new(output("head -c 9M /dev/zero | zstd", b"").await);
    assert_rejected(UploadedFiles::store_disk(Box::new(bomb), staging()).await, "exceeds 8 MiB");
}

#[tokio::test]
async fn cut_disks_are_rejected_even_between_compressed_frames() {
    let frame = output("head -c 9000 /dev/urandom | zstd", b"").await;
    let cut = Cursor::new(frame[..5000].to_vec());
    assert_rejected(UploadedFiles::store_disk(Box::new(cut), staging()).await, "zstd");

    let lost = futures::stream::iter([Err::<&[u8], _>(io::Error::other("the client was killed"))]);
    let data = AsyncReadExt::chain(Cursor::new(frame), StreamReader::new(lost));
    assert_rejected(UploadedFiles::store_disk(Box::new(data), staging()).await, "did not arrive");
}

#[tokio::test]
async fn the_clusters_of_a_vma_arrive_in_any_order() {
    let plain = vma(&[(2, 1), (0, 0x8002), (1, 0)]);
    let mut disk = vec![0; DISK_BYTES];
    for range in [4096..8192, 61440..65536, 131_072..DISK_BYTES] {
        disk[range].fill(1);
    }

    for file in [output("zstd <input", &plain).await, plain] {
        let data = Box::new(Cursor::new(file));
        let mut archive =
            Box::pin(Archive::open(ArchiveFormat::Vma, data, staging())).await.unwrap();
        let machine = archive.translate(Destination::default()).await.unwrap();
        assert_eq!((&*machine.instance.name, machine.disks[0].bytes), ("web", DISK_BYTES as u64));

        let contents = Box::pin(archive.store()).await.unwrap();
        assert!(fs::read(contents.staging.path("drive-scsi0").unwrap()).unwrap() == disk);
    }
}

#[tokio::test]
async fn a_damaged_vma_is_rejected_with_the_cause() {
    let whole = vma(&[(0, 1), (1, 0), (2, 1)]);
    let changed = |offset: usize| {
        let mut file = whole.clone();
        file[offset] ^= 1;
        file
    };

    for (file, cause) in [
        (changed(0), "not a VMA"),
        (changed(7), "another version"),
        (changed(56), "invalid size"),
        (changed(12320), "its header does not match"),
        (changed(12841), "an extent does not match"),
        (whole[..100].to_vec(), "incomplete"),
        (whole[..whole.len() - 1].to_vec(), "incomplete"),
        (vma(&[(0, 1), (1, 0)]), "ends before all data of \"drive-scsi0\""),
        (vma(&[(0, 1), (1, 0), (1, 0)]), "cluster 1"),
        (vma(&[(3, 1)]), "cluster 3"),
    ] {
        assert_rejected(unpack(ArchiveFormat::Vma, file).await, cause);
    }
}

#[tokio::test]
async fn the_files_of_an_ova_are_verified_in_any_order() {
    for pack in ["tar -c a.ovf a.mf a*.vmdk", "tar -cz ./a*.vmdk ./._a.ovf ./a.ovf ./a.mf"] {
        let file = Cursor::new(output(&format!("{OVA_FILES}{pack}"), b"").await);
        let archive = Box::pin(Archive::open(ArchiveFormat::Ova, Box::new(file), staging())).await;
        let archive = archive.unwrap();
        assert_eq!(archive.description, "<Envelope/>\n");

        let contents = Box::pin(archive.store()).await.unwrap();
        contents.verify().await.unwrap();
        let disk = contents.staging.path("a (1).vmdk").unwrap().metadata().unwrap();
        assert!(disk.len() == (1 << 20) + 5 && disk.blocks() < 256, "{disk:?}");
    }
}

#[tokio::test]
async fn a_damaged_ova_is_rejected_with_the_cause() {
    for (pack, cause) in [
        ("cat a.ovf", "must be a tarball"),
        ("tar -c a.mf", "no descriptor"),
        ("tar -c a.ovf a.mf", "lacks the file \"a (1).vmdk\""),
        ("tar -c a.ovf a*.vmdk | head -c 500000", "incomplete"),
        ("echo >>a.ovf; tar -c a*", "\"a.ovf\" does not match"),
        ("echo 'MD5(a.ovf)= 00' >a.mf; tar -c a*", "unknown line"),
        ("truncate -s 5M a.ovf; tar -c a.ovf", "limit for its description"),
        ("truncate -s 9M b; tar -c a.ovf b", "exceeds 8 MiB"),
        ("truncate -s 1M b; tar -cS a.ovf b", "sparse entry"),
    ] {
        let file = output(&format!("{OVA_FILES}{pack}"), b"").await;
        assert_rejected(unpack(ArchiveFormat::Ova, file).await, cause);
    }
}
