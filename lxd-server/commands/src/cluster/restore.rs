//! `lxd cluster restore`: a cluster that starts again from a backup, on one of its members or on a new host.

use super::{confirm, member_address, open_local, partial_restore, print_next_steps};
use crate::args::Restore;
use crate::data_directory;
use crate::print;
use base::id::MemberId;
use futures::future::join_all;
use host::{facts, storage};
use jiff::Timestamp;
use lxd_member::db::backup::{self, Backup};
use lxd_member::db::credentials::{Credentials, MemberTrust};
use lxd_member::db::inventory::Use;
use lxd_member::db::tables::certificates::{self, Certificate, Kind};
use lxd_member::db::tables::members::{self, Member, State};
use lxd_member::db::tables::objects::{self, Object, POOLS};
use lxd_member::db::tables::{config, images, preceding};
use lxd_member::db::{self, Tx};
use lxd_member::error::{Error, ErrorContext, Result};
use lxd_member::peers::{self, Remote, StoppedReplica};
use lxd_member::release;
use lxd_member::tls::{self, KeyPair};
use lxd_member::variables;
use serde::Serialize;
use shared_api::config::pool::INITIAL_SOURCE;
use shared_api::config::server::{CLUSTER_ADDRESS, HTTPS_ADDRESS};
use shared_api::name::PoolName;
use shared_api::yaml;
use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::Path;
use std::process::ExitCode;
use tokio::net::TcpListener;

/// The content of a backup, for operators.
#[derive(Serialize)]
struct BackupSummary {
    created_at: Timestamp,
    version: String,
    /// The addresses of the members by name.
    members: BTreeMap<String, String>,
    #[serde(flatten)]
    objects: BTreeMap<&'static str, i64>,
}

/// The place of this server in the restored cluster.
struct Place {
    own: Member,
    others: Vec<Member>,
    /// Whether this server was not the member before, so that it lacks the member's data.
    is_new: bool,
}

/// Shows or restores a backup, or a part of it.
pub(super) async fn run(arguments: &Restore) -> Result<ExitCode> {
    let backup = Backup::open(&arguments.file)?;
    if arguments.inspect {
        return inspect(backup).map(|()| ExitCode::SUCCESS);
    }
    if backup.manifest.schema > release::schema_version() {
        return Err(Error::invalid(format_args!(
            "The backup was created by a later version, {}. Install that version first",
            backup.manifest.version
        )));
    }
    if arguments.diff || !arguments.object.is_empty() {
        return partial_restore::run(backup, arguments).await;
    }
    replace_database(backup, arguments).await.map(|()| ExitCode::SUCCESS)
}

/// Replaces the database of this host by a backup.
async fn replace_database(mut backup: Backup, arguments: &Restore) -> Result<()> {
    let dir = variables::directory();
    let _reserved = data_directory::reserve(&dir)?;
    data_directory::create(&dir)?;
    let database = dir.join("database");
    let server = tls::Store::open(&dir, &facts::name())?;
    let local = open_local(&database).await?;
    let server = server.server();
    let replica = local.replica().await?;
    let former = replica.as_ref().map(|former| database.join(former));
    let former = former.filter(|former| former.exists());
    reject_standalone(&dir, former.as_deref())?;
    let Place { mut own, others, is_new } = find_place(&mut backup, &server, arguments)?;
    if let Some(former) = &former {
        reject_other_id(former, &backup, &own)?;
    }
    let mut addresses = BTreeSet::from_iter(local.members().await?);
    addresses.extend(others.iter().chain([&own]).map(|member| member.address.clone()));
    reject_running(addresses).await?;
    if let Some(address) = &arguments.address {
        own.address = member_address(address)?;
    }
    check_address(&own.address).await?;

    let mut withheld = Credentials::default();
    if !arguments.identities {
        let replica = replica.filter(|_| former.is_some());
        let later = later_trust(&database, replica, &backup.manifest.cluster).await;
        withheld = backup.transaction(|tx| Credentials::read(tx, own.id, &later))?;
    }
    confirm(&question(&backup, &own, &others, &withheld))?;

    let copy = database.join("backup.db");
    // An interrupted restore may have left its copy and a journal.
    for leftover in [copy.clone(), database.join("backup.db-journal")] {
        let _ = fs::remove_file(leftover);
    }
    fs::copy(&arguments.file, &copy).context("copy the backup")?;
    let mut backup = Backup::open(&copy)?;
    adapt(&mut backup, &own, &withheld)?;
    if is_new || arguments.address.is_some() {
        // The original cluster may still exist, and use the same outside services.
        let id = uuid::Uuid::new_v4().to_string();
        backup.transaction(|tx| config::set_copy_id(tx, &id))?;
    }
    if is_new {
        take_place(&dir, &mut backup, &own, &server).await?;
    }
    let former = former.map(|former| peers::archive(&former)).transpose()?;
    let directory =
        peers::restore_replica(&database, backup, &copy, &own, former.as_deref()).await?;
    let mut config = local.config().await?;
    if arguments.address.is_some() {
        config.remove(HTTPS_ADDRESS);
    }
    config.entry(HTTPS_ADDRESS.to_owned()).or_insert_with(|| own.address.clone());
    config.insert(CLUSTER_ADDRESS.to_owned(), own.address);
    local.restore(directory, config).await?;
    local.close().await;
    print_next_steps(former.as_deref())
}

fn inspect(mut backup: Backup) -> Result<()> {
    let read = backup.transaction(|tx| Ok((members::list(tx)?, backup::count(tx)?)));
    let (members, objects) = read?;
    let members = members.into_iter().map(|member| (member.name, member.address)).collect();
    let backup::Manifest { created_at, version, .. } = backup.manifest;
    print(&yaml::to_string(&BackupSummary { created_at, version, members, objects }))
}

/// Rejects a standalone server with storage pools, because the restored cluster would not know their instances.
fn reject_standalone(dir: &Path, former: Option<&Path>) -> Result<()> {
    let is_standalone = former.is_some_and(|former| !former.join("cluster.crt").exists());
    let mut pools = fs::read_dir(dir.join("storage-pools")).context("list the storage pools")?;
    if is_standalone && pools.next().is_some() {
        return Err(Error::conflict(
            "This standalone server has storage pools. Delete them first, or use another host",
        ));
    }
    Ok(())
}

/// Rejects a backup in which this member has another id than now. The other members would not recognise it, and continue with
/// the present database.
fn reject_other_id(former: &Path, backup: &Backup, own: &Member) -> Result<()> {
    let Some(certificate) = KeyPair::load(former, "node")? else { return Ok(()) };
    let now = tls::Membership::of_certificate(certificate.der())?;
    if now.cluster == backup.manifest.cluster && now.node != own.id {
        return Err(Error::conflict(format_args!(
            "{} has joined the cluster again since this backup. Use a later backup, or another member",
            own.name
        )));
    }
    Ok(())
}

/// Finds the member that this server was, or whose place it takes.
fn find_place(backup: &mut Backup, server: &KeyPair, arguments: &Restore) -> Result<Place> {
    let (mut others, known) = backup
        .transaction(|tx| Ok((members::list(tx)?, certificates::get(tx, &server.fingerprint)?)))?;
    others.retain(|member| member.state != State::Joining);
    let known = known.filter(|known| known.kind == Kind::Server).map(|known| known.name);
    let is_new = known.is_none();
    let name = match (known, &arguments.member) {
        (Some(known), Some(wanted)) if known != *wanted => {
            return Err(Error::invalid(format_args!(
                "This server is {known} in the backup, so it cannot take the place of {wanted}"
            )));
        }
        (Some(known), _) => known,
        (None, wanted) => wanted.clone().unwrap_or_else(facts::name),
    };
    let Some(own) = others.iter().position(|member| member.name == name) else {
        let names = Vec::from_iter(others.iter().map(|member| member.name.as_str())).join(", ");
        return Err(Error::invalid(format_args!(
            "The backup has no member {name}. Choose the one whose place this server takes with --member: {names}"
        )));
    };
    Ok(Place { own: others.remove(own), others, is_new })
}

/// Returns an error if a member still runs, because it would continue with the present database.
async fn reject_running(addresses: BTreeSet<String>) -> Result<()> {
    let responding = addresses.into_iter().map(async |address| {
        let response = Remote::certificate_at(&address).await;
        response.is_ok().then_some(address)
    });
    let responding: Vec<String> = join_all(responding).await.into_iter().flatten().collect();
    if responding.is_empty() {
        return Ok(());
    }
    Err(Error::conflict(format_args!(
        "Stop lxd on all members first. It still runs at {}",
        responding.join(", ")
    )))
}

async fn check_address(address: &str) -> Result<()> {
    let bound = TcpListener::bind(address).await.map(drop);
    bound.map_err(|error| {
        let text =
            "This host cannot use the address of the member. Choose another one with --address";
        Error::invalid(text).caused_by(format!("{address}: {error}"))
    })
}

/// Returns the trust of this host's former replica in the members. A missing or damaged one knows no member.
async fn later_trust(database: &Path, replica: Option<String>, cluster: &str) -> MemberTrust {
    let Some(directory) = replica else { return MemberTrust::default() };
    let Ok(replica) = StoppedReplica::open(database, &directory).await else {
        return MemberTrust::default();
    };
    replica.into_trust(cluster).await.unwrap_or_default()
}

fn question(backup: &Backup, own: &Member, others: &[Member], withheld: &Credentials) -> String {
    let date = backup.manifest.created_at.strftime("%Y-%m-%d %H:%M:%S UTC");
    let mut question = format!(
        "The cluster is restored as it was on {date}, with {} as its only active member. Later changes are lost.\n",
        own.name
    );
    question.extend(Use::Restore.omissions().map(|omission| omission + "\n"));

    let names = withheld.names();
    if !names.is_empty() {
        question += "Not restored without --identities, because they may have been revoked:\n";
        question.extend(names.iter().map(|name| ["  ", name, "\n"].concat()));
    }
    question.push('\n');

    for Member { name, address, .. } in others {
        question += &format!("  {name} ({address}): does not respond\n");
    }
    question
}

/// Changes the backup for its new cluster, so that members keep all data that they have.
fn adapt(backup: &mut Backup, own: &Member, withheld: &Credentials) -> Result<()> {
    backup.transaction(|tx| {
        members::set_address(tx, own.id, &own.address)?;
        // The other members can only rejoin with this release.
        preceding::assume_reached(tx)?;
        backup::discard_outdated(tx)?;
        withheld.delete(tx)?;
        backup::forget_mirrors(tx)?;
        backup::keep_data(tx)
    })
}

/// Gives the place of a member to this server, which creates the storage pools that are not on this host.
async fn take_place(dir: &Path, backup: &mut Backup, own: &Member, server: &KeyPair) -> Result<()> {
    let mut missing = Vec::new();
    for pool in backup.transaction(|tx| POOLS.list(tx))? {
        let name: PoolName = pool.name.parse().map_err(Error::internal)?;
        let driver = pool.kind.clone();
        let config = pool.config_on(own.id);
        let here = storage::Pool { name, driver, config, root: dir.to_owned() };
        if storage::start(&here).await.is_err() {
            missing.push(pool);
        }
    }
    backup.transaction(|tx| {
        if let Some(former) = certificates::of_member(tx, &own.name)? {
            certificates::delete(tx, &former)?;
        }
        certificates::insert(tx, db::new_id(), &Certificate::member(server, &own.name))?;
        for (fingerprint, _) in images::all_members(tx)? {
            images::forget_member(tx, &fingerprint, own.id)?;
        }
        missing.iter().try_for_each(|pool| create_again(tx, pool, own.id))
    })
}

/// Marks a storage pool as not yet created on this member. Its daemon creates it with the original source.
fn create_again(tx: &mut Tx<'_>, pool: &Object, node: MemberId) -> Result<()> {
    let Some(part) = pool.part(node) else { return Ok(()) };
    let mut config = part.config.clone();
    if let Some(source) = config.remove(INITIAL_SOURCE) {
        config.insert("source".to_owned(), source);
    }
    POOLS.set_config(tx, pool.id, node, &config)?;
    POOLS.set_part(tx, pool.id, node, objects::State::Pending)
}
