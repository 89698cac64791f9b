//! SQLite connections. Statements run on the calling thread: a statement takes microseconds, a switch to another
//! thread and back takes tens of them.

use crate::sqlite::driver::{SqliteQueryResult, SqliteRow, columns, error};
use crate::types::Value;
use rusqlite::fallible_iterator::FallibleIterator;
use rusqlite::types::{ToSqlOutput, ValueRef};
use rusqlite::{OpenFlags, Statement};
use sqlx::Either;
use std::ffi::c_int;
use std::ops::ControlFlow;
use std::path::{Path, PathBuf};
use tokio::time::Instant;

/// Number of prepared statements that a connection keeps.
const STATEMENTS: usize = 256;
/// Number of rows after which a statement counts as slow.
const ROWS: usize = 128;
/// Number of SQLite's virtual machine instructions between two checks of the deadline: well below a millisecond.
const OPERATIONS: c_int = 10_000;

/// A row, or the result that follows a statement's last row.
pub(crate) type Item = Either<SqliteQueryResult, SqliteRow>;

/// Options for opening a database: its path, and the pragmas of each connection.
#[derive(Clone, Debug)]
pub struct OpenOptions {
    path: PathBuf,
    flags: OpenFlags,
    pragmas: Vec<(&'static str, &'static str)>,
}

impl OpenOptions {
    /// Opens an existing file, with foreign keys enforced.
    pub fn new(path: impl AsRef<Path>) -> Self {
        Self {
            path: path.as_ref().to_owned(),
            flags: OpenFlags::SQLITE_OPEN_READ_WRITE | OpenFlags::SQLITE_OPEN_NO_MUTEX,
            pragmas: vec![("foreign_keys", "ON")],
        }
    }

    /// Creates the file if it does not exist.
    #[must_use]
    pub fn create(mut self) -> Self {
        self.flags |= OpenFlags::SQLITE_OPEN_CREATE;
        self
    }

    /// Allows reading only.
    #[must_use]
    pub fn read_only(mut self) -> Self {
        self.flags.remove(OpenFlags::SQLITE_OPEN_READ_WRITE);
        self.flags |= OpenFlags::SQLITE_OPEN_READ_ONLY;
        self
    }

    /// Opens a file that nobody writes to, without locks and without files beside it.
    #[must_use]
    pub(crate) fn immutable(self) -> Self {
        let path = self.path.to_string_lossy().replace('%', "%25");
        let path = path.replace('?', "%3f").replace('#', "%23");
        let mut options = self.read_only();
        options.path = format!("file:{path}?immutable=1").into();
        options.flags |= OpenFlags::SQLITE_OPEN_URI;
        options
    }

    /// Sets a pragma, after those set before.
    #[must_use]
    pub fn pragma(mut self, name: &'static str, value: &'static str) -> Self {
        self.pragmas.push((name, value));
        self
    }
}

/// An open connection.
#[derive(Debug)]
pub struct Connection(rusqlite::Connection);

impl Connection {
    /// Opens a database.
    ///
    /// # Errors
    /// SQLite's.
    pub fn open(options: &OpenOptions) -> sqlx::Result<Self> {
        let connection =
            rusqlite::Connection::open_with_flags(&options.path, options.flags).map_err(error)?;
        connection.set_prepared_statement_cache_capacity(STATEMENTS);
        let mut connection = Self(connection);
        for (name, value) in &options.pragmas {
            connection.execute(&format!("PRAGMA {name} = {value}"))?;
        }
        Ok(connection)
    }

    /// Closes the connection. The last one to a database moves its -wal into the file.
    ///
    /// # Errors
    /// SQLite's.
    pub fn close(self) -> sqlx::Result<()> {
        run_blocking(|| self.0.close().map_err(|(_, reason)| error(reason)))
    }

    /// Runs statements without parameters, separated by semicolons.
    pub(crate) fn execute(&mut self, sql: &str) -> sqlx::Result<()> {
        self.run(sql, None).map(drop)
    }

    /// Begins a transaction that writes. Like the statements that end it, this one is kept prepared, so it has the
    /// prefix that closures may not use.
    pub(crate) fn begin(&mut self) -> sqlx::Result<()> {
        self.run("/* writer */ BEGIN IMMEDIATE", Some(&[])).map(drop)
    }

    /// Runs a statement, which is kept prepared. Without arguments (not even an empty list) the text may hold
    /// several statements, which are not kept.
    pub(crate) fn run(
        &mut self,
        sql: &str,
        arguments: Option<&[Value]>,
    ) -> sqlx::Result<Vec<Item>> {
        let mut items = Vec::new();
        if arguments.is_some() {
            let mut statement = self.0.prepare_cached(sql).map_err(error)?;
            self.step(&mut statement, arguments, &mut items)?;
            return Ok(items);
        }
        let mut batch = rusqlite::Batch::new(&self.0, sql);
        while let Some(mut statement) = batch.next().map_err(error)? {
            self.step(&mut statement, None, &mut items)?;
        }
        Ok(items)
    }

    /// Runs a statement that reads or writes a whole database, without blocking other tasks.
    pub(crate) async fn run_slow(
        &mut self,
        sql: &str,
        arguments: &[Value],
    ) -> sqlx::Result<Vec<Item>> {
        pause().await;
        run_blocking(|| self.run(sql, Some(arguments)))
    }

    /// Returns the first problem that SQLite finds in the database, or "ok".
    pub(crate) async fn check(&mut self) -> sqlx::Result<String> {
        let found = self.run_slow("PRAGMA quick_check(1)", &[]).await?;
        match found.into_iter().find_map(|item| item.right()?.values.into_iter().next()) {
            Some(Value::Text(verdict)) => Ok(verdict),
            _ => Err(sqlx::Error::RowNotFound),
        }
    }

    /// Calls `each` with one row after the other until it breaks off, for results that would not fit into
    /// memory at once.
    pub(crate) fn each(
        &mut self,
        sql: &str,
        arguments: &[Value],
        mut each: impl FnMut(Vec<Value>) -> sqlx::Result<ControlFlow<()>>,
    ) -> sqlx::Result<()> {
        let mut statement = self.0.prepare_cached(sql).map_err(error)?;
        bind(&mut statement, arguments)?;
        let mut rows = statement.raw_query();
        while let Some(row) = rows.next().map_err(error)? {
            if each(values(row)?)?.is_break() {
                break;
            }
        }
        Ok(())
    }

    fn step(
        &self,
        statement: &mut Statement<'_>,
        arguments: Option<&[Value]>,
        items: &mut Vec<Item>,
    ) -> sqlx::Result<()> {
        bind(statement, arguments.unwrap_or_default())?;
        // The columns are known after the first step only: SQLite prepares a kept statement again if the schema has
        // changed.
        let mut names = None;
        let mut rows = statement.raw_query();
        let mut fetch = |until: usize| {
            while items.len() < until {
                let Some(row) = rows.next().map_err(error)? else { return Ok(true) };
                let names = names.get_or_insert_with(|| columns(&row.as_ref().column_names()));
                let columns = names.clone();
                let values = values(row)?;
                items.push(Either::Right(SqliteRow { columns, values }));
            }
            Ok::<_, sqlx::Error>(false)
        };
        if !fetch(ROWS)? {
            run_blocking(|| fetch(usize::MAX))?;
        }
        drop(rows);
        let columns = names.unwrap_or_else(|| columns(&statement.column_names()));
        items.push(Either::Left(SqliteQueryResult { changes: self.0.changes(), columns }));
        Ok(())
    }

    /// Commits, which may wait for the disk.
    pub(crate) async fn commit(&mut self) -> sqlx::Result<()> {
        pause().await;
        run_blocking(|| self.run("/* writer */ COMMIT", Some(&[])).map(drop))
    }

    /// Rolls back the open transaction, if there is one: on a full disk, for example, SQLite has done so itself.
    pub(crate) fn roll_back(&mut self) {
        if !self.0.is_autocommit() {
            // If it fails and a transaction is still open, the next BEGIN reports it.
            let _ = self.run("/* writer */ ROLLBACK", Some(&[]));
        }
    }

    /// Interrupts statements that are still running at `deadline`, until that is unset.
    pub(crate) fn interrupt_at(&self, deadline: Option<Instant>) -> sqlx::Result<()> {
        let is_over = deadline.map(|deadline| move || Instant::now() >= deadline);
        self.0.progress_handler(OPERATIONS, is_over).map_err(error)
    }

    /// Returns the connection of rusqlite, for interfaces that sqlx does not know.
    pub(crate) fn inner(&self) -> &rusqlite::Connection {
        &self.0
    }
}

fn bind(statement: &mut Statement<'_>, arguments: &[Value]) -> sqlx::Result<()> {
    for (place, value) in (1..=statement.parameter_count()).zip(arguments) {
        statement.raw_bind_parameter(place, value).map_err(error)?;
    }
    Ok(())
}

fn values(row: &rusqlite::Row<'_>) -> sqlx::Result<Vec<Value>> {
    let value = |column| match row.get_ref(column)? {
        ValueRef::Null => Ok(Value::Null),
        ValueRef::Integer(value) => Ok(Value::Integer(value)),
        ValueRef::Real(value) => Ok(Value::Real(value)),
        ValueRef::Text(text) => Ok(Value::Text(String::from_utf8_lossy(text).into_owned())),
        ValueRef::Blob(bytes) => Ok(Value::Blob(bytes.to_owned())),
    };
    (0..row.as_ref().column_count()).map(value).collect::<rusqlite::Result<_>>().map_err(error)
}

impl rusqlite::ToSql for Value {
    fn to_sql(&self) -> rusqlite::Result<ToSqlOutput<'_>> {
        Ok(ToSqlOutput::Borrowed(match self {
            Self::Null => ValueRef::Null,
            Self::Integer(value) => ValueRef::Integer(*value),
            Self::Real(value) => ValueRef::Real(*value),
            Self::Text(text) => ValueRef::Text(text.as_bytes()),
            Self::Blob(bytes) => ValueRef::Blob(bytes),
        }))
    }
}

/// Runs work that waits for the disk in a blocking task.
pub(crate) async fn blocking<T: Send + 'static>(
    work: impl FnOnce() -> std::io::Result<T> + Send + 'static,
) -> std::io::Result<T> {
    #[cfg(test)]
    if crate::simulation::active() {
        crate::simulation::pause().await;
        return work();
    }
    tokio::task::spawn_blocking(work).await.map_err(crate::error::io)?
}

/// Lets other tasks run. Statements never yield, so a task with many of them would block others. The simulation delays
/// disk accesses here.
pub(crate) async fn pause() {
    #[cfg(test)]
    if crate::simulation::active() {
        return crate::simulation::pause().await;
    }
    tokio::task::consume_budget().await;
}

/// Runs slow work without blocking other tasks, if the runtime has several threads.
pub(crate) fn run_blocking<T>(work: impl FnOnce() -> T) -> T {
    match tokio::runtime::Handle::try_current().map(|runtime| runtime.runtime_flavor()) {
        Ok(tokio::runtime::RuntimeFlavor::MultiThread) => tokio::task::block_in_place(work),
        _ => work(),
    }
}
