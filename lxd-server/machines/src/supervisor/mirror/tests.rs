//! Tests of one target between the sockets of QEMU and of the daemon.

use super::*;
use crate::writes::Header;

const WRITE: u16 = 1;
const FLUSH: u16 = 3;

struct Sockets {
    qemu: UnixStream,
    /// The supervisor's end, which QEMU keeps.
    _kept: OwnedFd,
    daemon: UnixStream,
    release: Release,
}

impl Sockets {
    /// Returns an established mirror of the disk with the position 5.
    async fn new() -> Self {
        let (near, daemon) = std::os::unix::net::UnixStream::pair().unwrap();
        let release = Release::default();
        let mirror = Mirror::new(near.into(), &release).unwrap();
        mirror.establish();

        let (near, far) = std::os::unix::net::UnixStream::pair().unwrap();
        let kept = near.try_clone().unwrap().into();
        let file = Arc::new(File::open("/dev/null").unwrap());
        let disk = Disk { position: 5, file, bytes: 1 << 30 };
        tokio::spawn(serve(open(near).unwrap(), disk, mirror.relay));

        let mut qemu = open(far).unwrap();
        qemu.write_all(b"\0\0\0\x01IHAVEOPT\0\0\0\x07\0\0\0\0").await.unwrap();
        qemu.read_exact(&mut [0; 104]).await.unwrap();
        Self { qemu, _kept: kept, daemon: open(daemon).unwrap(), release }
    }
}

/// Sends a request whose offset is its cookie.
async fn request(qemu: &mut UnixStream, command: u16, cookie: u64, length: u32) {
    qemu.write_all(b"\x25\x60\x95\x13\0\0").await.unwrap();
    qemu.write_u16(command).await.unwrap();
    qemu.write_all(&cookie.to_be_bytes().repeat(2)).await.unwrap();
    qemu.write_u32(length).await.unwrap();
    qemu.write_all(&vec![7; length as usize]).await.unwrap();
}

async fn next_batch(daemon: &mut UnixStream) -> Vec<Header> {
    let mut message = vec![0; daemon.read_u32().await.unwrap() as usize];
    daemon.read_exact(&mut message).await.unwrap();
    Header::parse_all(&message).unwrap()
}

async fn next_cookie(qemu: &mut UnixStream) -> u64 {
    assert_eq!(qemu.read_u64().await.unwrap(), 0x6744_6698 << 32);
    qemu.read_u64().await.unwrap()
}

/// Returns whether QEMU gets neither a reply nor the end of its connection while the other tasks run.
async fn waits(qemu: &mut UnixStream) -> bool {
    for _ in 0..100 {
        tokio::task::yield_now().await;
    }
    qemu.try_read(&mut [0]).is_err()
}

#[tokio::test]
async fn writes_wait_without_a_daemon_until_they_are_released() {
    let Sockets { mut qemu, mut daemon, release, _kept } = Sockets::new().await;

    request(&mut qemu, WRITE, 1, 1 << 20).await;
    let header = Header { disk: 5, offset: 1, length: 1 << 20, has_data: true };
    assert_eq!(next_batch(&mut daemon).await, [header]);
    assert!(waits(&mut qemu).await);
    daemon.write_u8(0).await.unwrap();
    assert_eq!(next_cookie(&mut qemu).await, 1);

    request(&mut qemu, WRITE, 2, 512).await;
    next_batch(&mut daemon).await;
    drop(daemon);
    request(&mut qemu, WRITE, 3, 512).await;
    assert!(waits(&mut qemu).await);

    release.now();
    assert_eq!([next_cookie(&mut qemu).await, next_cookie(&mut qemu).await], [2, 3]);
}

#[tokio::test]
async fn an_unknown_request_ends_the_target_after_the_daemon_has_learnt_of_it() {
    let Sockets { mut qemu, mut daemon, release, _kept } = Sockets::new().await;

    request(&mut qemu, FLUSH, 1, 0).await;
    assert_eq!(daemon.read(&mut [0]).await.unwrap(), 0);
    assert!(waits(&mut qemu).await);

    release.now();
    assert_eq!(qemu.read(&mut [0]).await.unwrap(), 0);
}
