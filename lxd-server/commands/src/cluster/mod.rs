//! `lxd cluster`: repairs, most of them for a member whose daemon does not run.

mod addresses;
mod doctor;
mod partial_restore;
mod recover;
mod remove;
mod restore;

use super::print;
use crate::args::Cluster;
use crate::data_directory;
use base::id::MemberId;
use base::limits;
use futures::future::join_all;
use host::facts;
use lxd_control::cluster;
use lxd_control::cluster::server_config::replace_address;
use lxd_member::db::Local;
use lxd_member::db::sql::RaftNode;
use lxd_member::db::tables::members::Member;
use lxd_member::error::{Error, ErrorContext, Result};
use lxd_member::peers::{self, ConnectError, StoppedReplica};
use lxd_member::tls;
use lxd_member::variables;
use shared_api::address::Address;
use shared_api::config::server::{CLUSTER_ADDRESS, checked};
use std::collections::{BTreeMap, BTreeSet};
use std::fs::File;
use std::io::stdin;
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::sync::Arc;

/// Runs a command.
pub fn cluster(command: &Cluster) -> Result<ExitCode> {
    let runtime = tokio::runtime::Builder::new_multi_thread().enable_all().build();
    runtime.context("start the asynchronous runtime")?.block_on(async {
        match command {
            Cluster::Doctor(arguments) => doctor::run(arguments).await,
            Cluster::Edit => addresses::edit().await.map(|()| ExitCode::SUCCESS),
            Cluster::ListDatabase => addresses::list_database().await.map(|()| ExitCode::SUCCESS),
            Cluster::RecoverFromQuorumLoss(arguments) => {
                recover::run(arguments).await.map(|()| ExitCode::SUCCESS)
            }
            Cluster::RemoveRaftNode(arguments) => {
                remove::run(arguments).await.map(|()| ExitCode::SUCCESS)
            }
            Cluster::Restore(arguments) => restore::run(arguments).await,
            Cluster::Show => addresses::show().await.map(|()| ExitCode::SUCCESS),
        }
    })
}

/// The member of this host. Its daemon cannot start while this value exists.
struct StoppedMember {
    /// The directory of the databases.
    database: PathBuf,
    replica: StoppedReplica,
    own: Member,
    /// The other members, as far as this one knows them.
    others: Vec<Member>,
    /// The certificate of this server.
    server: Arc<tls::KeyPair>,
    _reserved: File,
}

impl StoppedMember {
    /// Opens the databases.
    ///
    /// # Errors
    /// The daemon runs, this server is not a member, or its databases are damaged.
    async fn open() -> Result<Self> {
        let dir = variables::directory();
        let _reserved = data_directory::reserve(&dir)?;
        let database = dir.join("database");
        let local = open_local(&database).await?;
        let directory = local.replica().await?.context("find the database of this server")?;
        local.close().await;
        let replica = StoppedReplica::open(&database, &directory).await?;
        let (own, others) = replica.members().await?;
        let server = tls::Store::open(&dir, &facts::name())?.server();
        Ok(Self { database, replica, own, others, server, _reserved })
    }

    /// Returns all members, sorted by node id.
    fn nodes(&self) -> Vec<RaftNode> {
        let all = self.others.iter().chain([&self.own]).cloned().collect();
        cluster::database_members(all, &self.replica.voters())
    }

    /// Sets the addresses of all members by node id. They take effect when the daemon starts.
    async fn set_addresses(&self, new: &BTreeMap<MemberId, String>) -> Result<()> {
        self.replica.set_addresses(new).await?;
        let local = Local::open(&self.database.join("local.db")).await?;
        let mut config = local.config().await?;
        replace_address(&mut config, &self.own.address, &new[&self.own.id])?;
        local.set_config(&config).await?;
        local.set_members(&new.values().cloned().collect::<Vec<_>>()).await?;
        local.close().await;
        Ok(())
    }

    /// Asks all other members whether this one has older data than they have.
    async fn ask_others(&self) -> Vec<Result<bool>> {
        let answers = self.others.iter().map(async |other| {
            let asked = self.replica.is_older_than(other, &self.server);
            let answer = tokio::time::timeout(limits::LOST_MEMBER_TIMEOUT, asked).await;
            answer.unwrap_or_else(|_| Err(ConnectError::Late.at(&other.address)))
        });
        join_all(answers).await
    }

    /// Returns the number of voters that are available with this member, and the number of all voters.
    fn available_voters(&self, answers: &[Result<bool>]) -> (usize, usize) {
        let responding = self.others.iter().zip(answers).filter(|(_, answer)| answer.is_ok());
        let available: BTreeSet<MemberId> =
            responding.map(|(other, _)| other.id).chain([self.own.id]).collect();
        let voters = self.replica.voters();
        (voters.intersection(&available).count(), voters.len())
    }
}

/// Opens the database of this host.
async fn open_local(database: &Path) -> Result<Local> {
    let path = database.join("local.db");
    if !path.exists() {
        peers::reject_orphaned_replicas(database)?;
    }
    Local::open(&path).await
}

/// Asks the operator whether this server should become the only member with a current database.
fn confirm(question: &str) -> Result<()> {
    match ask(&format!("{question}\nMembers that return receive the database of this one."))? {
        true => Ok(()),
        false => Err(Error::invalid("Recover operation aborted; nothing was changed")),
    }
}

/// Prints a warning, and returns whether the operator wants to proceed.
fn ask(warning: &str) -> Result<bool> {
    print(&format!("{warning}\nDo you want to proceed? (yes/no): "))?;
    let mut answer = String::new();
    stdin().read_line(&mut answer).context("read the answer")?;
    Ok(answer.trim() == "yes")
}

/// Prints how to continue with this server as the only member, and where its former database is.
fn print_next_steps(former: Option<&Path>) -> Result<()> {
    print("Start lxd now. Remove members that do not return: lxc cluster remove --force NAME\n")?;
    let Some(former) = former else { return Ok(()) };
    print(&format!("The former database is in {}\n", former.display()))
}

/// Checks the address of a member, and adds the default port.
fn member_address(text: &str) -> Result<String> {
    checked(CLUSTER_ADDRESS, text).map_err(Error::invalid)?;
    Ok(text.parse::<Address>().map_err(Error::invalid)?.to_string())
}
