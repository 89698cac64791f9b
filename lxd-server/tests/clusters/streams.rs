//! Streams of data between members.

use super::*;
use base::id::TemporaryId;
use futures::FutureExt;
use lxd_member::peers::{lookup, streams};
use tokio::io::{AsyncReadExt, AsyncWriteExt};

#[test]
fn a_receiver_connects_before_its_first_read() -> Outcome {
    let [one, two] = cluster()?;
    let sender = one.ctx();
    let receiver = two.ctx();
    let id = TemporaryId::random();
    let (data, mut source) = tokio::io::duplex(1);
    one.block_on(async {
        let member = lookup::existing(sender, receiver.node.id()).await.unwrap();
        streams::offer(sender, member, id, data);
        source.write_all(b"a").await.unwrap();
    });
    let member = two.block_on(lookup::existing(receiver, sender.node.id())).unwrap();
    let mut stream = two.block_on(async { streams::receive(receiver, &member, id) });
    // The sender only takes the first byte once it has a connection.
    let source = std::cell::RefCell::new(source);
    wait_until_eq(|| source.borrow_mut().write_all(b"b").now_or_never().is_some(), true);
    drop(source);
    two.block_on(async move {
        let mut received = String::new();
        stream.read_to_string(&mut received).await.unwrap();
        assert_eq!(received, "ab");
    });
    Ok(())
}
