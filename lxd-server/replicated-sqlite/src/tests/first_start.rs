//! Tests of a member that has no group yet.

use crate::{Db, Error, MemberIdentity, Network, NodeId, Options, Reason};
use std::io;
use tokio::io::DuplexStream;

#[derive(Clone)]
struct NoNetwork;

impl Network for NoNetwork {
    type Stream = DuplexStream;

    async fn connect(&self, _: NodeId, _: &str) -> io::Result<DuplexStream> {
        Err(io::ErrorKind::ConnectionRefused.into())
    }
}

// A busy host can delay any change of the quorum until after the first request.
#[tokio::test]
async fn the_first_request_depends_on_no_change_of_the_quorum() {
    let dir = tempfile::tempdir().unwrap();
    let identity = MemberIdentity { cluster: "test".to_owned(), incarnation: 1, node: 1 };
    let db = Db::open(dir.path(), identity, NoNetwork, &Options::default()).await.unwrap();
    let quorum = db.0.member.quorum.watch();

    tokio::task::yield_now().await;
    let early = db.read(|_| Ok::<_, Error>(())).await;
    assert!(matches!(early, Err(Error::Unavailable { reason: Reason::NoGroup, .. })));
    assert!(!db.status().quorum);

    db.bootstrap("").await.unwrap();
    db.create_schema(&["CREATE TABLE t (id INTEGER PRIMARY KEY) STRICT"]).await.unwrap();
    assert!(db.status().quorum);
    assert!(!quorum.has_changed().unwrap());
    db.close().await;
}
