//! Recording, applying and reading changesets, by SQLite's session extension. rusqlite offers it only with libclang, so this
//! calls the C interface.
#![allow(unsafe_code)]

use crate::sqlite::connection::{Connection, run_blocking};
use libsqlite3_sys::*;
use std::ffi::{CStr, c_int, c_void};
use std::{io, ptr};

/// Size above which applying a changeset counts as slow, in bytes.
const LARGE: usize = 64 << 10;

/// A recording of the changes that a connection makes in `main`.
///
/// It must be finished. A dropped recording would continue, and hold memory, until the connection closes.
#[must_use]
pub(crate) struct Capture(*mut sqlite3_session);

// SAFETY: a session has no thread affinity; it is only touched while its connection is borrowed.
unsafe impl Send for Capture {}

/// Starts recording the changes of every table that has a primary key.
pub(crate) fn capture(connection: &mut Connection) -> io::Result<Capture> {
    let mut session = ptr::null_mut();
    // SAFETY: the connection is open and borrowed; `session` is only used when creation succeeded.
    unsafe {
        check(sqlite3session_create(raw(connection), c"main".as_ptr(), &mut session))?;
        if let Err(error) = check(sqlite3session_attach(session, ptr::null())) {
            sqlite3session_delete(session);
            return Err(error);
        }
    }
    Ok(Capture(session))
}

impl Capture {
    /// Ends the recording and returns the changeset, which is empty if nothing changed.
    pub(crate) fn finish(self, _connection: &mut Connection) -> io::Result<Vec<u8>> {
        let mut size = 0;
        let mut data = ptr::null_mut();
        // SAFETY: the session is live until the delete below, and its connection is borrowed; SQLite
        // allocates `data`, which is copied before it is freed.
        unsafe {
            let result = check(sqlite3session_changeset(self.0, &mut size, &mut data));
            let changes = match usize::try_from(size) {
                Ok(size) if !data.is_null() => {
                    std::slice::from_raw_parts(data.cast::<u8>(), size).to_vec()
                }
                _ => Vec::new(),
            };
            sqlite3_free(data);
            sqlite3session_delete(self.0);
            result.map(|()| changes)
        }
    }
}

/// The reason why a changeset could not be applied.
#[derive(Debug)]
pub(crate) enum Failure {
    /// The rows differ from those it was recorded on, or it violates a constraint.
    Conflict,
    /// The disk or the memory failed, which says nothing about the data.
    Storage(io::Error),
}

/// Applies a changeset in the caller's transaction. Any conflict fails it, because a replica must not guess.
/// After a failure, the caller must roll back.
pub(crate) fn apply(connection: &mut Connection, changeset: &[u8]) -> Result<(), Failure> {
    if changeset.is_empty() {
        return Ok(());
    }
    let size = c_int::try_from(changeset.len())
        .map_err(|error| Failure::Storage(crate::error::io(error)))?;
    // SAFETY: the buffer outlives the call, has `size` bytes and is only read, although the C signature does
    // not say so; the callback touches nothing.
    let mut apply = || unsafe {
        sqlite3changeset_apply_v2(
            raw(connection),
            size,
            changeset.as_ptr().cast_mut().cast(),
            None,
            Some(abort),
            ptr::null_mut(),
            ptr::null_mut(),
            ptr::null_mut(),
            SQLITE_CHANGESETAPPLY_NOSAVEPOINT,
        )
    };
    let code = if changeset.len() > LARGE { run_blocking(apply) } else { apply() };
    match code & 0xff {
        SQLITE_OK => Ok(()),
        SQLITE_ABORT | SQLITE_CONSTRAINT => Err(Failure::Conflict),
        _ => {
            Err(Failure::Storage(check(code).err().unwrap_or_else(|| io::Error::other("session"))))
        }
    }
}

/// Calls `each` with the table of each changed row, and with the first column of its key if that is an integer.
pub(crate) fn for_each_key(
    changeset: &[u8],
    mut each: impl FnMut(&str, Option<i64>),
) -> io::Result<()> {
    let size = c_int::try_from(changeset.len()).map_err(crate::error::io)?;
    let mut rows = ptr::null_mut();

    // SAFETY: the buffer outlives the iterator, has `size` bytes and is only read. The iterator is at a row after
    // SQLITE_ROW, and is not used after it is finalized.
    unsafe {
        check(sqlite3changeset_start(&mut rows, size, changeset.as_ptr().cast_mut().cast()))?;

        let mut visited = Ok(());
        while visited.is_ok() && sqlite3changeset_next(rows) == SQLITE_ROW {
            visited = visit(rows, &mut each);
        }

        // The end of the iterator reports an error of its last step.
        check(sqlite3changeset_finalize(rows)).and(visited)
    }
}

/// Passes the table and the key of the current row to `each`.
///
/// # Safety
/// The iterator must be at a row.
unsafe fn visit(
    row: *mut sqlite3_changeset_iter,
    each: &mut impl FnMut(&str, Option<i64>),
) -> io::Result<()> {
    let mut table = ptr::null();
    let mut columns = 0;
    let mut operation = 0;
    let mut is_key = ptr::null_mut();
    let mut value = ptr::null_mut();

    // SAFETY: the name, the flags and the value belong to the iterator until its next step. There is a flag for each
    // column. SQLite accepts null for the results that are not needed.
    unsafe {
        check(sqlite3changeset_op(row, &mut table, &mut columns, &mut operation, ptr::null_mut()))?;
        check(sqlite3changeset_pk(row, &mut is_key, ptr::null_mut()))?;
        let first = (0..columns).find(|column| *is_key.add(column.unsigned_abs() as usize) != 0);
        let first = first.ok_or_else(|| io::Error::other("a table has no primary key"))?;

        // A changeset records the change of a key as a deletion and an insertion.
        check(match operation {
            SQLITE_INSERT => sqlite3changeset_new(row, first, &mut value),
            _ => sqlite3changeset_old(row, first, &mut value),
        })?;
        let is_integer = !value.is_null() && sqlite3_value_type(value) == SQLITE_INTEGER;
        let key = is_integer.then(|| sqlite3_value_int64(value));

        each(&CStr::from_ptr(table).to_string_lossy(), key);
    }
    Ok(())
}

fn raw(connection: &mut Connection) -> *mut sqlite3 {
    // SAFETY: the connection is borrowed for as long as the handle is used; nobody here closes it.
    unsafe { connection.inner().handle() }
}

unsafe extern "C" fn abort(_: *mut c_void, _kind: c_int, _: *mut sqlite3_changeset_iter) -> c_int {
    SQLITE_CHANGESET_ABORT
}

fn check(code: c_int) -> io::Result<()> {
    if code == SQLITE_OK {
        return Ok(());
    }
    // SAFETY: returns a static, terminated string for every code.
    let text = unsafe { CStr::from_ptr(sqlite3_errstr(code)) };
    Err(io::Error::other(format!("SQLite: {} ({code})", text.to_string_lossy())))
}
