//! The database without the daemon: several replicas in one process, connected by in-memory pipes.

use std::{
    collections::{BTreeSet, HashMap},
    io,
    sync::Arc,
    time::{Duration, Instant},
};

use anyhow::Result;
use parking_lot::Mutex;
use replicated_sqlite::{Db, Error, MemberIdentity, Network, NodeId, Options, Tx, sqlx};
use tests::{api::block_on, flavour::Flavour, keep};
use tokio::{io::DuplexStream, task::JoinSet};

use crate::{report::Report, rows::Row};

const ROWS: &[Row] = &[Row::CoreForm, Row::Core1, Row::Core16, Row::CoreFailover];
const SCHEMA: &str = "
CREATE TABLE counters (name TEXT PRIMARY KEY NOT NULL, value INTEGER NOT NULL) STRICT, WITHOUT ROWID";
const COUNT: &str = "
INSERT INTO counters VALUES (?, 1) ON CONFLICT DO UPDATE SET value = value + 1";
const WINDOW_MS: u32 = 2000;
/// The default number of voters; other members only hold a replica.
const VOTERS: u64 = 3;

/// Forms a group of each size, measures writes, and stops its leader.
pub(crate) fn run(flavour: Flavour, report: &mut Report) -> Result<()> {
    // The replicas are part of this program, so they cannot be those of another build.
    if flavour != Flavour::Ours {
        return Ok(());
    }
    for size in report.sizes(ROWS) {
        let folder = keep::create()?;
        let group = Group { folder: folder.clone(), members: Arc::default() };
        if let Err(error) = block_on(group.measure(size, report)) {
            report.fail(Flavour::Ours, ROWS, size, &error);
        }
        keep::remove(&folder)?;
    }
    Ok(())
}

type Members = Arc<Mutex<HashMap<NodeId, Db>>>;

struct Group {
    folder: std::path::PathBuf,
    members: Members,
}

impl Group {
    async fn measure(&self, size: u32, report: &mut Report) -> Result<()> {
        let window = Duration::from_millis(report.scaled(WINDOW_MS).into());
        let mut add = |row, value| report.add_at(Flavour::Ours, row, size, Some(value));
        let begin = Instant::now();
        let all = self.form(size.into()).await?;
        add(Row::CoreForm, milliseconds(begin));
        add(Row::Core1, rate(&all[0], 1, window).await?);
        add(Row::Core16, rate(&all[0], 16, window).await?);
        self.members.lock().remove(&1);
        let begin = Instant::now();
        let write = async {
            all[1].write(|tx| count(tx, "after")).await?;
            Ok::<_, Error>(milliseconds(begin))
        };
        let (failover, ()) = tokio::join!(write, all[0].close());
        add(Row::CoreFailover, failover?);
        for db in &all[1..] {
            db.close().await;
        }
        Ok(())
    }

    /// Forms a group that the first replica leads.
    async fn form(&self, size: u64) -> Result<Vec<Db>> {
        let mut all = Vec::new();
        for node in 1..=size {
            let identity = MemberIdentity { cluster: "bench".to_owned(), incarnation: 1, node };
            let pipes = Pipes { from: node, members: self.members.clone() };
            let folder = self.folder.join(node.to_string());
            let db = Db::open(&folder, identity, pipes, &Options::default()).await?;
            self.members.lock().insert(node, db.clone());
            all.push(db);
        }
        let first = &all[0];
        first.bootstrap("1").await?;
        first.migrate(&[SCHEMA]).await?;
        for node in 2..=size {
            first.add_learner(node, &node.to_string()).await?;
        }
        first.change_voters((1..=VOTERS).collect::<BTreeSet<_>>()).await?;
        Ok(all)
    }
}

/// Returns the writes per second; each client updates its own counter.
async fn rate(db: &Db, clients: usize, window: Duration) -> Result<f64> {
    let mut tasks = JoinSet::new();
    let begin = Instant::now();
    let mut total = 0;
    for client in 0..clients {
        let db = db.clone();
        tasks.spawn(async move {
            let name = format!("client {client}");
            let mut done = 0_u32;
            while begin.elapsed() < window {
                db.write(|tx| count(tx, &name)).await?;
                done += 1;
            }
            Ok::<_, Error>(done)
        });
    }
    while let Some(done) = tasks.join_next().await {
        total += done??;
    }
    Ok(f64::from(total) / begin.elapsed().as_secs_f64())
}

fn count(tx: &mut Tx<'_>, name: &str) -> Result<(), Error> {
    tx.execute(sqlx::query(COUNT).bind(name))?;
    Ok(())
}

fn milliseconds(begin: Instant) -> f64 {
    begin.elapsed().as_secs_f64() * 1000.0
}

/// Connections through in-memory pipes.
#[derive(Clone)]
struct Pipes {
    from: NodeId,
    members: Members,
}

impl Network for Pipes {
    type Stream = DuplexStream;

    async fn connect(&self, target: NodeId, _address: &str) -> io::Result<DuplexStream> {
        let members = self.members.lock();
        let member = members.get(&target).ok_or(io::ErrorKind::ConnectionRefused)?.clone();
        let (near, far) = tokio::io::duplex(64 << 10);
        let from = self.from;
        tokio::spawn(async move { member.serve(from, far).await });
        Ok(near)
    }
}
