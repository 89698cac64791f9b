//! Recording and applying changesets, by SQLite's session extension. rusqlite offers it only with libclang, so this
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
