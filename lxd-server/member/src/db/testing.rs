//! A cluster database with one member, for tests.

use super::Database;
use crate::release::SCHEMA;
use replicated_sqlite::{Db, MemberIdentity, Network, NodeId, Options};
use std::io;
use std::ops::Deref;
use tokio::io::DuplexStream;

/// A database in a temporary directory, which is removed on drop.
pub struct Testing {
    database: Database,
    _directory: tempfile::TempDir,
}

impl Deref for Testing {
    type Target = Database;

    fn deref(&self) -> &Database {
        &self.database
    }
}

/// A network without other members.
#[derive(Clone)]
struct NoNetwork;

impl Network for NoNetwork {
    type Stream = DuplexStream;

    async fn connect(&self, _: NodeId, _: &str) -> io::Result<DuplexStream> {
        Err(io::ErrorKind::ConnectionRefused.into())
    }
}

/// Creates a database with the current schema.
pub async fn database() -> Testing {
    with_schema(SCHEMA).await
}

/// Creates a database with this schema.
pub async fn with_schema(steps: &[&str]) -> Testing {
    let directory = tempfile::tempdir().expect("a temporary directory");
    let identity = MemberIdentity { cluster: "test".to_owned(), incarnation: 1, node: 1 };
    let options = super::replica_options(&Options::default());
    let db = Db::open(directory.path(), identity, NoNetwork, &options).await;
    let db = db.expect("the database opens");
    db.bootstrap("").await.expect("the group is created");
    db.migrate(steps).await.expect("the schema is valid");
    Testing { database: Database::new(db), _directory: directory }
}
