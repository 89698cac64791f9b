//! The transaction that a closure works with. It runs sqlx's queries in place and, on a member that is not the leader,
//! records the statements and digests of their results, so that the leader can replay them.

use crate::error::Error;
use crate::sqlite::connection::{Connection, Item, run_blocking};
use crate::sqlite::driver::{Sqlite, SqliteQueryResult, SqliteRow};
use crate::sqlite::expected::{Adapted, ExpectedSchema, MissingStep, SCHEMA_SIZE, is_unknown_name};
use crate::sqlite::tables::Tables;
use crate::sqlite::transcript::{digest, is_reserved};
use crate::types::{Step, Transcript, Value};
use sqlx::query::{Query, QueryAs, QueryScalar};
use sqlx::{Either, Execute, FromRow};

/// A transaction, as a closure sees it.
///
/// In a write it may SELECT, INSERT, UPDATE and DELETE on the application's tables and call deterministic
/// functions. SQLite rejects everything else (transactions, savepoints, PRAGMA, ATTACH, DDL). Read the id of a
/// new row with RETURNING, because `last_insert_rowid` differs between members.
pub struct Tx<'c> {
    connection: &'c mut Connection,
    user: User,
    /// SQLite has interrupted a statement, because the closure took too long.
    interrupted: bool,
    expected: Option<&'static ExpectedSchema>,
    effort: Effort,
    /// The tables of the statements, while they are being recorded.
    tables: Option<Tables>,
}

/// The work of a transaction so far, which does not depend on the speed of the machine.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Effort {
    /// The number of statements that it has run.
    pub statements: usize,
    /// The number of rows that they have returned.
    pub rows: usize,
}

/// The code that runs the statements.
enum User {
    /// This crate, or an application with a separate database.
    Owner,
    /// A closure whose statements need no record: it only reads, or it runs on the leader.
    Closure,
    /// A closure whose statements the leader will replay.
    Recorded(Transcript),
}

/// A sqlx query whose rows have a type: `sqlx::query`, `query_as` or `query_scalar`.
pub trait Select<'q>: Execute<'q, Sqlite> {
    /// The type of a row.
    type Output;

    /// Converts a row.
    ///
    /// # Errors
    /// If a column is missing or has another type.
    fn decode(row: SqliteRow) -> sqlx::Result<Self::Output>;
}

impl<'q, A: Send> Select<'q> for Query<'q, Sqlite, A>
where
    Self: Execute<'q, Sqlite>,
{
    type Output = SqliteRow;

    fn decode(row: SqliteRow) -> sqlx::Result<SqliteRow> {
        Ok(row)
    }
}

impl<'q, O, A> Select<'q> for QueryAs<'q, Sqlite, O, A>
where
    Self: Execute<'q, Sqlite>,
    O: for<'r> FromRow<'r, SqliteRow>,
{
    type Output = O;

    fn decode(row: SqliteRow) -> sqlx::Result<O> {
        O::from_row(&row)
    }
}

impl<'q, O, A> Select<'q> for QueryScalar<'q, Sqlite, O, A>
where
    Self: Execute<'q, Sqlite>,
    (O,): for<'r> FromRow<'r, SqliteRow>,
{
    type Output = O;

    fn decode(row: SqliteRow) -> sqlx::Result<O> {
        <(O,)>::from_row(&row).map(|(value,)| value)
    }
}

/// The result of a statement that was given as text.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Table {
    /// Names of the columns; empty for statements that return no rows by nature.
    pub columns: Vec<String>,
    /// The rows, each with a value for every column.
    pub rows: Vec<Vec<Value>>,
    /// Number of rows inserted, updated or deleted.
    pub rows_affected: u64,
}

impl Connection {
    /// Runs a transaction on a database that is not replicated. Rolls it back if the closure fails.
    ///
    /// # Errors
    /// The closure's own, or SQLite's.
    pub fn transaction<T, E: From<Error>>(
        &mut self,
        work: impl FnOnce(&mut Tx<'_>) -> Result<T, E>,
    ) -> Result<T, E> {
        self.begin().map_err(Error::Sql)?;
        let result = work(&mut self.tx()).and_then(|value| {
            run_blocking(|| self.execute("COMMIT")).map_err(Error::Sql)?;
            Ok(value)
        });
        if result.is_err() {
            self.roll_back();
        }
        result
    }

    /// Returns access for this crate's own queries.
    pub(crate) fn tx(&mut self) -> Tx<'_> {
        Tx::new(self, User::Owner)
    }
}

impl<'c> Tx<'c> {
    /// Gives a closure access to a connection.
    pub(crate) fn closure(connection: &'c mut Connection) -> Self {
        Self::new(connection, User::Closure)
    }

    /// Gives a closure access to a connection that has been normalised, and records what it does.
    pub(crate) fn recorded(connection: &'c mut Connection) -> Self {
        Self::new(connection, User::Recorded(Transcript::default()))
    }

    /// Returns what was recorded, or `None` if the closure was interrupted.
    pub(crate) fn finish(self, failed: bool) -> Option<Transcript> {
        let transcript = match self.user {
            User::Recorded(transcript) => transcript,
            User::Owner | User::Closure => Transcript::default(),
        };
        (!self.interrupted).then_some(Transcript { failed, ..transcript })
    }

    fn new(connection: &'c mut Connection, user: User) -> Self {
        Self {
            connection,
            user,
            interrupted: false,
            expected: None,
            effort: Effort::default(),
            tables: None,
        }
    }
}

impl Tx<'_> {
    /// Sets the schema that the next statements are written for. Closures of a member start with that of its options.
    pub fn expect_schema(&mut self, schema: Option<&'static ExpectedSchema>) {
        self.expected = schema;
    }

    /// Returns the work of this transaction so far.
    #[must_use]
    pub fn effort(&self) -> Effort {
        self.effort
    }

    /// Runs `work`, and also returns the tables of its statements, including those of statements that have failed.
    pub fn record_tables<T>(&mut self, work: impl FnOnce(&mut Self) -> T) -> (T, Tables) {
        let outer = self.tables.replace(Tables::default());
        let result = work(self);
        let tables = std::mem::replace(&mut self.tables, outer).unwrap_or_default();

        if let Some(outer) = &mut self.tables {
            outer.include(&tables);
        }
        (result, tables)
    }

    /// Runs a statement, or several as plain text.
    ///
    /// # Errors
    /// SQLite's error, e.g. a violated constraint or a statement that closures may not run.
    pub fn execute<'q>(
        &mut self,
        query: impl Execute<'q, Sqlite>,
    ) -> sqlx::Result<SqliteQueryResult> {
        let mut total = SqliteQueryResult::default();
        total.extend(self.run(query)?.into_iter().filter_map(Either::left));
        Ok(total)
    }

    /// Runs a query and returns all its rows.
    ///
    /// # Errors
    /// SQLite's error, or that of decoding a row.
    pub fn fetch_all<'q, Q: Select<'q>>(&mut self, query: Q) -> sqlx::Result<Vec<Q::Output>> {
        self.run(query)?.into_iter().filter_map(Either::right).map(Q::decode).collect()
    }

    /// Runs a query and returns its first row, if it has one.
    ///
    /// # Errors
    /// SQLite's error, or that of decoding the row.
    pub fn fetch_optional<'q, Q: Select<'q>>(
        &mut self,
        query: Q,
    ) -> sqlx::Result<Option<Q::Output>> {
        self.run(query)?.into_iter().find_map(Either::right).map(Q::decode).transpose()
    }

    /// Runs a query and returns its first row.
    ///
    /// # Errors
    /// `RowNotFound` if there is no row; SQLite's error, or that of decoding the row.
    pub fn fetch_one<'q, Q: Select<'q>>(&mut self, query: Q) -> sqlx::Result<Q::Output> {
        self.fetch_optional(query)?.ok_or(sqlx::Error::RowNotFound)
    }

    /// Runs statements, separated by semicolons, and returns the result of each. They see the schema as it is.
    ///
    /// # Errors
    /// SQLite's error, if a statement is wrong or not allowed.
    pub fn execute_all(&mut self, sql: &str) -> sqlx::Result<Vec<Table>> {
        let mut tables = Vec::new();
        let mut rows = Vec::new();
        let outcome = self.run_unrecorded(sql, None);
        for item in self.record(sql, None, outcome)? {
            match item {
                Either::Right(row) => rows.push(row.values),
                Either::Left(result) => {
                    let columns = result.columns.iter().map(|column| column.name.clone());
                    let columns: Vec<String> = columns.collect();
                    // SQLite leaves the count of an earlier statement in place for those that only read.
                    let rows_affected = if columns.is_empty() { result.changes } else { 0 };
                    tables.push(Table { columns, rows: std::mem::take(&mut rows), rows_affected });
                }
            }
        }
        Ok(tables)
    }

    /// Reads to the end, so that a digest covers what the statement returned, not what its caller used.
    fn run<'q>(&mut self, mut query: impl Execute<'q, Sqlite>) -> sqlx::Result<Vec<Item>> {
        let arguments = query.take_arguments().map_err(sqlx::Error::Encode)?;
        let arguments = arguments.map(|arguments| arguments.0);
        let sql = query.sql();
        let sql = sql.as_str();
        let outcome = self.run_unrecorded(sql, arguments.as_deref());
        // Of several statements, the first ones may have taken effect.
        let is_single = arguments.is_some() || !sql.contains(';');
        if is_single
            && outcome.as_ref().is_err_and(is_unknown_name)
            && let Some(adapted) = self.adapt(sql)?
        {
            return self.run_adapted(adapted, arguments);
        }
        self.record(sql, arguments, outcome)
    }

    /// Returns the replacement for a statement that needs a missing schema step.
    fn adapt(&mut self, sql: &str) -> sqlx::Result<Option<Adapted>> {
        let Some(expected) = self.expected else { return Ok(None) };
        let adapted = expected.adapt(self.connection, sql)?;
        // The replacement is only correct for this schema. With another one, the leader sees a conflict here.
        let size: Option<i64> = self.fetch_one(sqlx::query_scalar(SCHEMA_SIZE))?;
        // A replica without tables has not received the data yet.
        Ok(adapted.filter(|_| size.is_some()))
    }

    fn run_adapted(
        &mut self,
        adapted: Adapted,
        arguments: Option<Vec<Value>>,
    ) -> sqlx::Result<Vec<Item>> {
        match adapted {
            Adapted::NoRows => Ok(Vec::new()),
            Adapted::Impossible => Err(MissingStep.into()),
            Adapted::Statement(sql) => match self.run_unrecorded(&sql, arguments.as_deref()) {
                Err(error) if is_unknown_name(&error) => Err(MissingStep.into()),
                outcome => self.record(&sql, arguments, outcome),
            },
        }
    }

    fn run_unrecorded(
        &mut self,
        sql: &str,
        arguments: Option<&[Value]>,
    ) -> sqlx::Result<Vec<Item>> {
        if !matches!(self.user, User::Owner) && is_reserved(sql) {
            return Err(sqlx::Error::Protocol("this statement is reserved".to_owned()));
        }
        if let Some(tables) = &mut self.tables {
            tables.add_statement(sql);
        }

        let outcome = self.connection.run(sql, arguments);
        self.interrupted |= outcome.as_ref().is_err_and(is_interruption);
        self.effort.statements += 1;
        self.effort.rows += outcome.iter().flatten().filter(|item| item.is_right()).count();
        outcome
    }

    /// Adds a statement to the transcript, if there is one, and returns its outcome.
    fn record(
        &mut self,
        sql: &str,
        arguments: Option<Vec<Value>>,
        outcome: sqlx::Result<Vec<Item>>,
    ) -> sqlx::Result<Vec<Item>> {
        if let User::Recorded(transcript) = &mut self.user {
            let seen = digest(&outcome)?;
            transcript.steps.push(Step { sql: sql.to_owned(), params: arguments, seen });
        }
        outcome
    }
}

impl std::fmt::Debug for Tx<'_> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Tx").finish_non_exhaustive()
    }
}

fn is_interruption(error: &sqlx::Error) -> bool {
    let code = error.as_database_error().and_then(sqlx::error::DatabaseError::code);
    code.is_some_and(|code| code == libsqlite3_sys::SQLITE_INTERRUPT.to_string())
}
