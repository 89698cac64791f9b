//! A pool of connections for reading, which are opened on demand.

use crate::sqlite::connection::{Connection, OpenOptions};
use parking_lot::{Mutex, MutexGuard};
use std::ops::{Deref, DerefMut};
use std::sync::Arc;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

/// Largest number of connections.
const MAX: u32 = 4;

/// A pool of connections to a file. Clones share it.
#[derive(Clone)]
pub(crate) struct Readers(Arc<Pool>);

struct Pool {
    options: OpenOptions,
    permits: Arc<Semaphore>,
    /// `None` after the pool was closed.
    idle: Mutex<Option<Vec<Connection>>>,
}

impl Readers {
    pub(crate) fn new(options: OpenOptions) -> Self {
        let idle = Mutex::new(Some(Vec::new()));
        Self(Arc::new(Pool { options, permits: Arc::new(Semaphore::new(MAX as usize)), idle }))
    }

    /// Returns a connection as soon as one is free, or `PoolClosed` after [`Readers::close`].
    pub(crate) async fn take(&self) -> sqlx::Result<Reader> {
        let closed = |_| sqlx::Error::PoolClosed;
        let permit = self.0.permits.clone().acquire_owned().await.map_err(closed)?;
        let idle = self.0.idle().as_mut().ok_or(sqlx::Error::PoolClosed)?.pop();
        let connection = match idle {
            Some(connection) => connection,
            None => Connection::open(&self.0.options)?,
        };
        Ok(Reader { connection: Some(connection), pool: self.0.clone(), _permit: permit })
    }

    /// Returns a connection in a transaction, which sees the same state for as long as it is held.
    pub(crate) async fn snapshot(&self) -> sqlx::Result<Reader> {
        let mut reader = self.take().await?;
        reader.run("/* writer */ BEGIN", Some(&[]))?;
        Ok(reader)
    }

    /// Closes all connections, after waiting for those that are in use.
    pub(crate) async fn close(&self) {
        let idle = self.0.idle().take();
        // This cannot fail, because the semaphore is never closed.
        let _all = self.0.permits.acquire_many(MAX).await;
        for connection in idle.into_iter().flatten() {
            // The connection has only read, so there is nothing to lose.
            let _ = connection.close();
        }
    }
}

impl Pool {
    fn idle(&self) -> MutexGuard<'_, Option<Vec<Connection>>> {
        self.idle.lock()
    }
}

/// A connection for reading. It returns to the pool when it is dropped.
pub(crate) struct Reader {
    connection: Option<Connection>,
    pool: Arc<Pool>,
    _permit: OwnedSemaphorePermit,
}

impl Drop for Reader {
    fn drop(&mut self) {
        let Some(mut connection) = self.connection.take() else { return };
        // An open transaction would keep the -wal from being reset.
        connection.roll_back();
        // If the pool is closed, dropping the connection closes it, too.
        if let Some(idle) = &mut *self.pool.idle() {
            idle.push(connection);
        }
    }
}

impl Deref for Reader {
    type Target = Connection;

    fn deref(&self) -> &Connection {
        self.connection.as_ref().expect("held until dropped")
    }
}

impl DerefMut for Reader {
    fn deref_mut(&mut self) -> &mut Connection {
        self.connection.as_mut().expect("held until dropped")
    }
}
