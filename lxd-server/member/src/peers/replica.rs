//! The replica of this host, with its directory below `database/`, its keys and its database.
//!
//! A directory is complete before the local database refers to it. Unused directories that a crash leaves behind are
//! removed at the next start.

use super::{MovedMembers, NewAddress, Transport};
use crate::db::replica_options;
use crate::db::tables::{cluster_certificate, members};
use crate::error::{Error, ErrorContext, Kind, Result};
use crate::release;
use crate::tls::{self, Authority, KeyPair, Membership, ReplicaKeys, write_files};
use base::id::MemberId;
use replicated_sqlite::{Db, Options};
use std::collections::BTreeSet;
use std::fs;
use std::os::unix::fs::DirBuilderExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use tokio::sync::watch;

/// An open replica.
pub struct Replica {
    /// The name of its directory below `database/`.
    pub directory: String,
    /// The identity of its cluster and its node id.
    pub membership: Membership,
    /// The cluster certificate, or `None` on a standalone server.
    pub cluster: Option<Arc<KeyPair>>,
    /// The database.
    pub db: Db,
    /// Members whose new addresses are not in the database yet.
    pub moved: MovedMembers,
    pub(super) keys: watch::Sender<Arc<ReplicaKeys>>,
    path: PathBuf,
}

/// The keys and certificates that a joiner receives from the accepting member.
pub struct Accepted {
    /// The authority: certificate and key.
    pub authority: Authority,
    /// This member's key and its certificate, signed by the authority.
    pub member: KeyPair,
    /// The cluster certificate.
    pub cluster: KeyPair,
}

impl Replica {
    /// Returns this replica's view of the members.
    pub fn status(&self) -> crate::db::Status {
        crate::db::status_of(&self.db)
    }

    /// Creates the replica of a standalone server, which is a group of one.
    pub async fn create(database: &Path, options: &Options) -> Result<Self> {
        let membership = Membership {
            cluster: uuid::Uuid::new_v4().to_string(),
            incarnation: 1,
            node: MemberId::new(1),
        };
        let authority = Authority::generate(&membership.cluster)?;
        let (key, public) = tls::member_key()?;
        let member = KeyPair::from_pem(authority.sign(&public, &membership)?, key)?;
        let directory = directory_name();
        create_directory(database, &directory, &authority, &member, None)?;
        let replica = Self::open(database, &directory, options).await?;
        replica.db.bootstrap("").await?;
        replica.db.create_schema(&release::schema()).await?;
        Ok(replica)
    }

    /// Creates a placeholder for the lost replica in the directory `lost`, until its member gets a new one. It is an
    /// empty database that accepts no connections and reports `reason` as its problem.
    pub async fn placeholder(
        database: &Path,
        lost: &str,
        cluster: KeyPair,
        reason: String,
        options: &Options,
    ) -> Result<Self> {
        let membership = Membership {
            cluster: uuid::Uuid::new_v4().to_string(),
            incarnation: 1,
            node: MemberId::NONE,
        };
        let authority = Authority::generate(&membership.cluster)?;
        let (key, public) = tls::member_key()?;
        let member = KeyPair::from_pem(authority.sign(&public, &membership)?, key)?;
        let directory = directory_name();
        create_directory(database, &directory, &authority, &member, Some(&cluster))?;
        let replica = Self::open(database, &directory, options).await?;
        replica.db.set_problem(Some(reason));
        Ok(Self { directory: lost.to_owned(), ..replica })
    }

    /// Returns whether this is a placeholder for a lost replica.
    pub fn is_placeholder(&self) -> bool {
        self.membership.node == MemberId::NONE
    }

    /// Creates the replica directory of an accepted joiner.
    pub fn prepare(database: &Path, directory: &str, accepted: &Accepted) -> Result<()> {
        let Accepted { authority, member, cluster } = accepted;
        create_directory(database, directory, authority, member, Some(cluster))
    }

    /// Opens the replica in a directory.
    pub async fn open(database: &Path, directory: &str, options: &Options) -> Result<Self> {
        let path = database.join(directory);
        if !path.exists() {
            return Err(Error::new(Kind::Lost, "The replica's directory is missing"));
        }
        let keys = ReplicaKeys::load(&path)?;
        let membership = keys.membership()?;
        let keys = watch::Sender::new(Arc::new(keys));
        let moved = MovedMembers::load(&path)?;
        let transport = Transport::new(keys.clone(), membership.clone(), moved.clone());
        let cluster = KeyPair::load(&path, "cluster")?.map(Arc::new);
        let who = replicated_sqlite::MemberIdentity {
            cluster: membership.cluster.clone(),
            incarnation: membership.incarnation,
            node: membership.node.get(),
        };
        let db = Db::open(&path, who, transport, &replica_options(options)).await?;
        Ok(Self { directory: directory.to_owned(), membership, keys, cluster, db, moved, path })
    }

    /// Returns the present keys and certificates.
    pub fn keys(&self) -> Arc<ReplicaKeys> {
        self.keys.borrow().clone()
    }

    /// Takes the next step towards a new authority, see [`ReplicaKeys::advance`].
    pub fn advance_keys(&self, new: &Authority, member_keys: BTreeSet<String>) -> Result<()> {
        let keys = self.keys().advance(&self.path, new, member_keys)?;
        self.keys.send_replace(Arc::new(keys));
        Ok(())
    }

    /// Returns the same replica with another cluster certificate, or without one.
    pub fn with_cluster(&self, cluster: Option<KeyPair>) -> Self {
        Self {
            directory: self.directory.clone(),
            membership: self.membership.clone(),
            keys: self.keys.clone(),
            cluster: cluster.map(Arc::new),
            db: self.db.clone(),
            moved: self.moved.clone(),
            path: self.path.clone(),
        }
    }

    /// Updates the cluster certificate after a crash. If the member has no name in the database, the server is
    /// standalone, and the certificate is deleted. Otherwise the certificate in the database replaces the one on disk.
    pub async fn reconcile_certificate(mut self) -> Result<Self> {
        let node = self.membership.node;
        let unnamed = |own: Option<members::Member>| own.is_some_and(|own| own.name == "none");
        let here = self.db.read_local(|tx| members::get(tx, node)).await;
        if self.cluster.is_some() && here.is_ok_and(unnamed) {
            // After a crash, the local state may be older than the log, so this must be a confirmed read.
            let own = self.db.read(|tx| members::get(tx, node)).await;
            if own.is_ok_and(unnamed) {
                self.delete_cluster_certificate();
                self.cluster = None;
            }
        }
        if self.cluster.is_some() {
            // An outdated replica gets the new certificate later.
            let stored = self.db.read_local(cluster_certificate::get).await;
            if let Ok(Some((certificate, key))) = stored {
                self.cluster = Some(Arc::new(KeyPair::from_pem(certificate, key)?));
            }
        }
        Ok(self)
    }

    /// Records the new address of this member until the database contains it.
    pub fn move_to(&self, new: NewAddress) -> Result<()> {
        self.moved.add(&self.path, self.membership.node, new)
    }

    /// Forgets the new addresses of members, because the database contains them.
    pub fn forget_moved(&self) {
        self.moved.forget(&self.path);
    }

    /// Writes the cluster certificate to the replica's directory.
    pub fn save_cluster(&self) -> Result<()> {
        self.cluster.as_ref().map_or(Ok(()), |cluster| cluster.save(&self.path, "cluster"))
    }

    /// Deletes the cluster certificate from the replica's directory.
    pub fn delete_cluster_certificate(&self) {
        KeyPair::remove(&self.path, "cluster");
    }
}

/// Returns a name for the directory of a new replica.
pub fn directory_name() -> String {
    format!("replica-{}", uuid::Uuid::new_v4().simple())
}

/// Removes the directory of a replica, if it exists.
pub async fn remove_replica(database: &Path, directory: &str) -> Result<()> {
    let directory = directory.to_owned();
    remove(database, move |name| name == directory).await
}

/// Removes the directories of all replicas but this one.
pub async fn remove_other_replicas(database: &Path, keep: &str) -> Result<()> {
    let keep = keep.to_owned();
    remove(database, move |name| name != keep).await
}

/// Removes directories in a blocking task, because a replica may be large.
async fn remove(database: &Path, is_old: impl Fn(&str) -> bool + Send + 'static) -> Result<()> {
    let database = database.to_owned();
    let remove = move || {
        for path in directories(&database)? {
            if path.file_name().is_some_and(|name| is_old(&name.to_string_lossy())) {
                fs::remove_dir_all(path).context("remove an old replica")?;
            }
        }
        Ok(())
    };
    tokio::task::spawn_blocking(remove).await.context("remove old replicas")?
}

/// Returns an error if there are replicas but no local database. The local database is created before the first
/// replica, so it was lost. Starting anyway would delete the replicas as leftovers of an interrupted first start.
pub fn reject_orphaned_replicas(database: &Path) -> Result<()> {
    let Some(replica) = directories(database)?.into_iter().next() else { return Ok(()) };
    let local = database.join("local.db");
    let all = database.display();
    Err(Error::internal(format_args!(
        "{} is missing, so it is unknown whether {} is in use. Restore it from a backup, or start with an \
         empty database after running: \
         mv {all} {all}.lost",
        local.display(),
        replica.display(),
    )))
}

/// Returns the directories of all replicas, used or not.
fn directories(database: &Path) -> Result<Vec<PathBuf>> {
    let list = || -> std::io::Result<Vec<PathBuf>> {
        let entries: std::io::Result<Vec<_>> = fs::read_dir(database)?.collect();
        let replica =
            |entry: &fs::DirEntry| entry.file_name().to_string_lossy().starts_with("replica-");
        Ok(entries?.iter().filter(|entry| replica(entry)).map(fs::DirEntry::path).collect())
    };
    list().context("list the replicas")
}

/// Creates a directory with the keys and certificates that a replica needs.
fn create_directory(
    database: &Path,
    name: &str,
    authority: &Authority,
    member: &KeyPair,
    cluster: Option<&KeyPair>,
) -> Result<()> {
    let path = database.join(name);
    let created = fs::DirBuilder::new().mode(0o700).create(&path);
    created.context("create the replica's directory")?;
    let cluster = cluster.map(|cluster| cluster.files("cluster"));
    let files = authority.files().into_iter().chain(member.files("node"));
    write_files(&path, &files.chain(cluster.into_iter().flatten()).collect::<Vec<_>>())
}
