//! A group of members in one process, each with its own listener on the loopback.

use crate::wire::Wire;
use replicated_sqlite::{Db, Error, MemberIdentity, NodeId, Options, Tx};
use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;
use std::time::Duration;
use tokio::io::AsyncReadExt;
use tokio::net::TcpListener;
use tokio::sync::watch;
use tokio::task::JoinHandle;

pub(crate) const SCHEMA: &str = "
CREATE TABLE counters (name TEXT NOT NULL PRIMARY KEY, value INTEGER NOT NULL) STRICT, WITHOUT ROWID;
CREATE TABLE people (id INTEGER PRIMARY KEY, name TEXT NOT NULL UNIQUE) STRICT;
CREATE TABLE pets (
    id INTEGER PRIMARY KEY, person_id INTEGER NOT NULL REFERENCES people (id) ON DELETE CASCADE,
    name TEXT NOT NULL
) STRICT;
";

/// The members that are open, as they change.
pub(crate) type Members = watch::Receiver<BTreeMap<NodeId, Db>>;

/// A member and the task that accepts its streams.
pub(crate) struct Member {
    pub(crate) db: Db,
    listener: JoinHandle<()>,
}

pub(crate) struct Cluster {
    pub(crate) dir: tempfile::TempDir,
    pub(crate) options: Options,
    pub(crate) wire: Wire,
    pub(crate) members: BTreeMap<NodeId, Member>,
    addresses: BTreeMap<NodeId, String>,
    shared: watch::Sender<BTreeMap<NodeId, Db>>,
}

impl Cluster {
    /// Starts a group of `count` voters with the schema above.
    pub(crate) async fn start(count: u64, options: Options) -> Self {
        let mut cluster = Self::empty(options);
        let first = cluster.bootstrap().await;
        first.migrate(&[SCHEMA]).await.unwrap();
        for id in 2..=count {
            cluster.join(id).await;
        }
        if count > 1 {
            first.change_voters((1..=count).collect::<BTreeSet<_>>()).await.unwrap();
        }
        cluster
    }

    /// Creates a group without members.
    pub(crate) fn empty(options: Options) -> Self {
        let log = tracing_subscriber::fmt().with_test_writer();
        // Only the first call in a process succeeds.
        let _ = log.try_init();
        let dir = tempfile::tempdir().unwrap();
        let members = BTreeMap::new();
        let addresses = BTreeMap::new();
        let shared = watch::Sender::default();
        Self { dir, options, wire: Wire::new(), members, addresses, shared }
    }

    /// Opens the first member, which has no schema yet.
    pub(crate) async fn bootstrap(&mut self) -> Db {
        self.open(1).await;
        self.db(1).bootstrap(&self.addresses[&1]).await.unwrap();
        self.db(1)
    }

    /// Adds a member that does not vote.
    pub(crate) async fn join(&mut self, id: NodeId) {
        self.open(id).await;
        let leader = self.db(self.leader().await);
        within(leader.add_learner(id, &self.addresses[&id])).await.unwrap();
    }

    /// Returns the open members, for clients that continue while members are closed and opened.
    pub(crate) fn shared(&self) -> Members {
        self.shared.subscribe()
    }

    pub(crate) fn address(&self, id: NodeId) -> &str {
        &self.addresses[&id]
    }

    pub(crate) fn dir(&self, id: NodeId) -> PathBuf {
        self.dir.path().join(id.to_string())
    }

    pub(crate) fn db(&self, id: NodeId) -> Db {
        self.members[&id].db.clone()
    }

    /// Opens a member, with its former directory and address if it has any.
    pub(crate) async fn open(&mut self, id: NodeId) {
        self.open_as(id, identity(id)).await;
    }

    /// Opens a member with another identity.
    pub(crate) async fn open_as(&mut self, id: NodeId, identity: MemberIdentity) {
        let address = self.addresses.get(&id).cloned().unwrap_or_else(|| "127.0.0.1:0".to_owned());
        // A stream of the last process may still use the port.
        let socket = tokio::net::TcpSocket::new_v4().unwrap();
        socket.set_reuseaddr(true).unwrap();
        socket.bind(address.parse().unwrap()).unwrap();
        let listener = socket.listen(64).unwrap();
        let address = listener.local_addr().unwrap().to_string();
        self.addresses.insert(id, address);
        let db =
            Db::open(&self.dir(id), identity, self.wire.plug(id), &self.options).await.unwrap();
        let listener = tokio::spawn(listen(listener, db.clone()));
        self.shared.send_modify(|shared| drop(shared.insert(id, db.clone())));
        self.members.insert(id, Member { db, listener });
    }

    /// Closes a member. Others see the same as after a kill: reset streams and a refused port.
    pub(crate) async fn close(&mut self, id: NodeId) {
        let member = self.members.remove(&id).unwrap();
        self.shared.send_modify(|shared| drop(shared.remove(&id)));
        member.listener.abort();
        let _ = member.listener.await;
        member.db.close().await;
    }

    /// Waits until a member leads, and returns it.
    pub(crate) async fn leader(&self) -> NodeId {
        let watches = self.members.values().map(|member| {
            let mut watch = member.db.watch();
            Box::pin(async move { watch.wait_for(|status| status.leads()).await.unwrap().node })
        });
        within(futures::future::select_all(watches)).await.0
    }

    /// Waits until all members are current, and compares all their tables.
    pub(crate) async fn check_equal(&self) {
        let mut all = Vec::new();
        for member in self.members.values() {
            all.push((member.db.status().node, member.db.read(dump).await.unwrap()));
        }
        for pair in all.windows(2) {
            assert_eq!(pair[0].1, pair[1].1, "members {} and {} differ", pair[0].0, pair[1].0);
        }
    }
}

pub(crate) fn identity(node: NodeId) -> MemberIdentity {
    MemberIdentity { cluster: "test".to_owned(), incarnation: 1, node }
}

async fn listen(listener: TcpListener, db: Db) {
    let mut streams = tokio::task::JoinSet::new();
    loop {
        let Ok((mut stream, _)) = listener.accept().await else { return };
        let db = db.clone();
        streams.spawn(async move {
            stream.set_nodelay(true).unwrap();
            if let Ok(from) = stream.read_u64().await {
                db.serve(from, stream).await;
            }
        });
    }
}

/// Limits the time of a future, so that a test fails instead of hanging.
pub(crate) async fn within<F: Future>(future: F) -> F::Output {
    tokio::time::timeout(Duration::from_secs(120), future)
        .await
        .expect("the operation takes too long")
}

/// Adds to a counter, and returns its new value.
pub(crate) fn add(tx: &mut Tx<'_>, name: &str, by: i64) -> Result<i64, Error> {
    let query = sqlx::query_scalar("SELECT value FROM counters WHERE name = ?").bind(name);
    let old: Option<i64> = tx.fetch_optional(query)?;
    let new = old.unwrap_or(0) + by;
    tx.execute(sqlx::query("REPLACE INTO counters VALUES (?, ?)").bind(name).bind(new))?;
    Ok(new)
}

/// Runs a statement, and returns the number of rows that it changed.
pub(crate) fn run(tx: &mut Tx<'_>, sql: &'static str) -> Result<u64, Error> {
    Ok(tx.execute(sqlx::query(sql))?.rows_affected())
}

/// Returns the number that a statement selects.
pub(crate) fn number(tx: &mut Tx<'_>, sql: &'static str) -> Result<i64, Error> {
    Ok(tx.fetch_one(sqlx::query_scalar(sql))?)
}

pub(crate) fn get(tx: &mut Tx<'_>, name: &str) -> Result<Option<i64>, Error> {
    let query = sqlx::query_scalar("SELECT value FROM counters WHERE name = ?").bind(name);
    Ok(tx.fetch_optional(query)?)
}

fn dump(tx: &mut Tx<'_>) -> Result<Vec<String>, Error> {
    let mut all = Vec::new();
    for sql in [
        "SELECT name || '=' || value FROM counters ORDER BY 1",
        "SELECT id || '=' || name FROM people ORDER BY 1",
        "SELECT id || '=' || person_id || name FROM pets ORDER BY 1",
        "SELECT node || '.' || boot || '.' || sequence || '=' || attempt FROM _tx ORDER BY 1",
        "SELECT node || '.' || boot || '.' || oldest FROM _floor ORDER BY 1",
    ] {
        let rows: Vec<String> = tx.fetch_all(sqlx::query_scalar(sql))?;
        all.extend(rows);
    }
    Ok(all)
}
