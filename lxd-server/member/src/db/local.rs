//! Database of this host, `database/local.db`: member-specific server configuration, the replica in use, the addresses
//! of the members and the undo log. Writes are durable when they return.

use crate::error::{Error, ErrorContext, Kind, Result};
use crate::jobs::FormerJoin;
use base::clock;
use base::id::InstanceId;
use replicated_sqlite::{Connection, OpenOptions, Tx};
use std::collections::BTreeMap;
use std::path::Path;
use std::sync::Arc;
use std::{fs, io};
use tokio::sync::Mutex;
use uuid::Uuid;

/// The steps of the schema, in order. `PRAGMA user_version` is the number of steps that were applied to a file.
const SCHEMA: [&str; 4] = [
    include_str!("../../../migrations/local/0001_local.sql"),
    include_str!("../../../migrations/local/0002_members.sql"),
    include_str!("../../../migrations/local/0003_jobs.sql"),
    include_str!("../../../migrations/local/0004_instances.sql"),
];

/// The database of this host. Its statements wait for the disk, so they run on threads for blocking work.
pub struct Local(Arc<Mutex<Option<Connection>>>);

impl Local {
    /// Opens or creates the file.
    pub async fn open(path: &Path) -> Result<Self> {
        let schema = format!("{}PRAGMA user_version = {}", SCHEMA.concat(), SCHEMA.len());
        replicated_sqlite::create(path, &schema).await.context("create the local database")?;
        let options =
            OpenOptions::new(path).pragma("journal_mode", "WAL").pragma("synchronous", "FULL");
        let connection = Connection::open(&options).context("open the local database")?;
        let local = Self(Arc::new(Mutex::new(Some(connection))));
        let path = path.to_owned();
        let update = local.transaction(move |tx| {
            let join = former_join(tx, &path).map_err(|error| io::Error::other(error.chain()))?;
            update_schema(tx)?;
            Ok(join.map_or(Ok(()), |record| write_job(tx, Uuid::new_v4(), record))?)
        });
        update.await?.context("update the schema of the local database")?;
        Ok(local)
    }

    /// Returns this member's own server configuration.
    pub async fn config(&self) -> Result<BTreeMap<String, String>> {
        let read = |tx: &mut Tx<'_>| tx.fetch_all(sqlx::query_as("SELECT key, value FROM config"));
        let rows: Vec<(String, String)> = self.run("read the local configuration", read).await?;
        Ok(rows.into_iter().collect())
    }

    /// Replaces this member's own server configuration.
    pub async fn set_config(&self, config: &BTreeMap<String, String>) -> Result<()> {
        let config = config.clone();
        let replace = move |tx: &mut Tx<'_>| write_config(tx, config);
        self.run("write the local configuration", replace).await
    }

    /// Returns the directory of the replica in use, below `database/`, or `None` before the first start has created
    /// one.
    pub async fn replica(&self) -> Result<Option<String>> {
        let one = sqlx::query_scalar("SELECT directory FROM replica");
        let one = |tx: &mut Tx<'_>| tx.fetch_optional(one);
        self.run("read the name of the replica in use", one).await
    }

    /// Sets the replica in use, and the addresses of its cluster's members.
    pub async fn use_replica(&self, directory: &str, members: &[String]) -> Result<()> {
        let directory = directory.to_owned();
        let members = members.to_owned();
        let replace = move |tx: &mut Tx<'_>| {
            write_replica(tx, directory)?;
            write_members(tx, &members)
        };
        self.run("write the name of the replica in use", replace).await
    }

    /// Switches to the replica of a restored cluster, whose only member this server is. Its unfinished jobs are
    /// forgotten, because they refer to the former cluster.
    pub async fn restore(&self, directory: String, config: BTreeMap<String, String>) -> Result<()> {
        let replace = move |tx: &mut Tx<'_>| {
            tx.execute("DELETE FROM jobs")?;
            write_config(tx, config)?;
            write_replica(tx, directory)?;
            write_members(tx, &[])
        };
        self.run("switch to the restored database", replace).await
    }

    /// Returns the last known addresses of the cluster's members.
    pub async fn members(&self) -> Result<Vec<String>> {
        let all = sqlx::query_scalar("SELECT address FROM members ORDER BY address");
        let all = |tx: &mut Tx<'_>| tx.fetch_all(all);
        self.run("read the addresses of the members", all).await
    }

    /// Replaces the known addresses of the cluster's members.
    pub async fn set_members(&self, addresses: &[String]) -> Result<()> {
        let addresses = addresses.to_owned();
        let replace = move |tx: &mut Tx<'_>| write_members(tx, &addresses);
        self.run("write the addresses of the members", replace).await
    }

    /// Returns the records of the jobs that have not ended.
    pub async fn jobs(&self) -> Result<Vec<(Uuid, String)>> {
        let all = |tx: &mut Tx<'_>| tx.fetch_all(sqlx::query_as("SELECT id, record FROM jobs"));
        let rows: Vec<(String, String)> = self.run("read the jobs", all).await?;
        let job = |(id, record): (String, String)| Ok((id.parse().context("read a job")?, record));
        rows.into_iter().map(job).collect()
    }

    /// Writes the record of a job.
    pub async fn save_job(&self, id: Uuid, record: String) -> Result<()> {
        self.run("record a job", move |tx| write_job(tx, id, record)).await
    }

    /// Deletes the record of a job that has ended.
    pub async fn delete_job(&self, id: Uuid) -> Result<()> {
        let delete = sqlx::query("DELETE FROM jobs WHERE id = ?").bind(id.to_string());
        self.run("record the end of a job", |tx| tx.execute(delete).map(drop)).await
    }

    /// Returns whether an instance of this host should run when the host starts.
    pub async fn is_running(&self, id: InstanceId) -> Result<bool> {
        let one = sqlx::query_scalar("SELECT running FROM instances WHERE id = ?").bind(id);
        let one = |tx: &mut Tx<'_>| tx.fetch_optional(one);
        let running: Option<bool> = self.run("read the state of an instance", one).await?;
        Ok(running.unwrap_or_default())
    }

    /// Records whether an instance of this host should run when the host starts. A start is recorded with its time.
    pub async fn set_running(&self, id: InstanceId, running: bool) -> Result<()> {
        let write =
            "INSERT INTO instances (id, running, last_used) VALUES (?1, ?2, ?3) ON CONFLICT (id)
            DO UPDATE SET running = ?2, last_used = CASE ?2 WHEN 1 THEN ?3 ELSE last_used END";
        let started = if running { clock::now().to_string() } else { String::new() };
        let write = sqlx::query(write).bind(id).bind(running).bind(started);
        self.run("record the state of an instance", |tx| tx.execute(write).map(drop)).await
    }

    /// Records when an instance that has moved to this host was started last.
    pub async fn set_last_used(&self, id: InstanceId, last_used: &str) -> Result<()> {
        let write =
            "INSERT INTO instances (id, running, last_used) VALUES (?1, 0, ?2) ON CONFLICT (id)
            DO UPDATE SET last_used = ?2";
        let write = sqlx::query(write).bind(id).bind(last_used.to_owned());
        self.run("record the use of an instance", |tx| tx.execute(write).map(drop)).await
    }

    /// Returns the times at which the instances of this host were started last, by id.
    pub async fn last_used(&self) -> Result<BTreeMap<InstanceId, String>> {
        let all = sqlx::query_as("SELECT id, last_used FROM instances");
        let all = |tx: &mut Tx<'_>| tx.fetch_all(all);
        let rows: Vec<(InstanceId, String)> = self.run("read the use of instances", all).await?;
        Ok(rows.into_iter().collect())
    }

    /// Deletes the record of an instance.
    pub async fn forget_instance(&self, id: InstanceId) -> Result<()> {
        let delete = sqlx::query("DELETE FROM instances WHERE id = ?").bind(id);
        self.run("delete the state of an instance", |tx| tx.execute(delete).map(drop)).await
    }

    /// Runs a transaction. It completes even if the caller is cancelled. `action` describes it in errors.
    async fn run<T: Send + 'static>(
        &self,
        action: &'static str,
        work: impl FnOnce(&mut Tx<'_>) -> sqlx::Result<T> + Send + 'static,
    ) -> Result<T> {
        self.transaction(|tx| Ok(work(tx)?)).await?.context(action)
    }

    /// Runs a transaction for an operator (`lxd sql local`). It completes even if the caller is cancelled.
    pub(super) async fn transaction<T: Send + 'static>(
        &self,
        work: impl FnOnce(&mut Tx<'_>) -> Result<T, replicated_sqlite::Error> + Send + 'static,
    ) -> Result<Result<T, replicated_sqlite::Error>> {
        // With the box, the task is compiled for each type of result instead of each caller.
        let work: Box<dyn FnOnce(&mut Tx<'_>) -> _ + Send> = Box::new(work);
        let mut connection = self.0.clone().lock_owned().await;
        let run = move || connection.as_mut().map(|connection| connection.transaction(work));
        let done = tokio::task::spawn_blocking(run).await.context("use the local database")?;
        done.ok_or_else(|| Error::new(Kind::Unavailable, "the local database is closed"))
    }

    /// Closes the file.
    pub async fn close(&self) {
        if let Some(connection) = self.0.lock().await.take() {
            // All completed transactions are already durable.
            let _ = connection.close();
        }
    }
}

fn update_schema(tx: &mut Tx<'_>) -> sqlx::Result<()> {
    let version: i64 = tx.fetch_one(sqlx::query_scalar("PRAGMA user_version"))?;
    // The first release did not set `user_version`. The steps after the first one accept the tables that it had.
    let applied = usize::try_from(version).unwrap_or_default().max(1);
    for (step, number) in SCHEMA.iter().zip(1..).skip(applied) {
        tx.execute(*step)?;
        tx.execute(sqlx::AssertSqlSafe(format!("PRAGMA user_version = {number}")))?;
    }
    Ok(())
}

/// Returns the record of a job for the join that the first release has left unfinished in the file at `path`.
fn former_join(tx: &mut Tx<'_>, path: &Path) -> Result<Option<String>> {
    let action = "read the undo log";
    let table = sqlx::query("SELECT 1 FROM sqlite_schema WHERE name = 'undo_log'");
    if tx.fetch_optional(table).context(action)?.is_none() {
        return Ok(None);
    }
    let log = sqlx::query_scalar::<_, String>("SELECT undo FROM undo_log ORDER BY number");
    let log = tx.fetch_all(log).context(action)?;
    let undo = log.iter().map(|text| serde_json::from_str(text).context(action));
    let undo = undo.collect::<Result<Vec<_>>>()?;
    let directory = sqlx::query_scalar("SELECT joining FROM replica WHERE joining != ''");
    let directory: Option<String> = tx.fetch_optional(directory).context(action)?;
    if undo.is_empty() && directory.is_none() {
        return Ok(None);
    }
    let config = sqlx::query_as::<_, (String, String)>("SELECT key, value FROM config");
    let config = tx.fetch_all(config).context(action)?.into_iter().collect();
    let asked = directory.as_ref().map(|name| path.with_file_name(name).join("activating"));
    let asked = asked.filter(|file| file.exists()).map(fs::read_to_string);
    let asked = asked.transpose().context(action)?.unwrap_or_default();
    let asked = asked.lines().map(str::to_owned).collect();
    FormerJoin { undo, config, directory, asked }.record().map(Some)
}

fn write_job(tx: &mut Tx<'_>, id: Uuid, record: String) -> sqlx::Result<()> {
    let write = sqlx::query("REPLACE INTO jobs (id, record) VALUES (?, ?)");
    tx.execute(write.bind(id.to_string()).bind(record)).map(drop)
}

fn write_config(tx: &mut Tx<'_>, config: BTreeMap<String, String>) -> sqlx::Result<()> {
    tx.execute("DELETE FROM config")?;
    for (key, value) in config {
        let insert = sqlx::query("INSERT INTO config (key, value) VALUES (?, ?)");
        tx.execute(insert.bind(key).bind(value))?;
    }
    Ok(())
}

fn write_replica(tx: &mut Tx<'_>, directory: String) -> sqlx::Result<()> {
    let write = sqlx::query("REPLACE INTO replica (one, directory) VALUES (1, ?)");
    tx.execute(write.bind(directory)).map(drop)
}

fn write_members(tx: &mut Tx<'_>, addresses: &[String]) -> sqlx::Result<()> {
    tx.execute("DELETE FROM members")?;
    for address in addresses {
        let insert = sqlx::query("INSERT OR IGNORE INTO members (address) VALUES (?)");
        tx.execute(insert.bind(address))?;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn settings_survive_a_restart() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("local.db");
        let local = Local::open(&path).await.unwrap();
        assert_eq!(local.replica().await.unwrap(), None);
        let config = BTreeMap::from([("core.https_address".to_owned(), "[::]:8443".to_owned())]);
        local.set_config(&config).await.unwrap();
        local.use_replica("replica-a", &[]).await.unwrap();
        let members = ["10.0.0.1:8443".to_owned(), "10.0.0.2:8443".to_owned()];
        local.set_members(&["10.0.0.9:8443".to_owned()]).await.unwrap();
        local.set_members(&members).await.unwrap();
        local.close().await;
        let local = Local::open(&path).await.unwrap();
        assert_eq!(local.config().await.unwrap(), config);
        assert_eq!(local.replica().await.unwrap().as_deref(), Some("replica-a"));
        assert_eq!(local.members().await.unwrap(), members);
    }

    #[tokio::test]
    async fn database_of_the_first_version_is_upgraded_once() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("local.db");
        let first =
            format!("{}INSERT INTO replica VALUES (1, 'replica-a', 'replica-b')", SCHEMA[0]);
        replicated_sqlite::create(&path, &first).await.unwrap();
        for _ in 0..2 {
            let local = Local::open(&path).await.unwrap();
            assert_eq!(local.replica().await.unwrap().as_deref(), Some("replica-a"));
            local.set_members(&["10.0.0.1:8443".to_owned()]).await.unwrap();
            local.save_job(Uuid::nil(), "{}".to_owned()).await.unwrap();
            local.close().await;
        }
    }
}
