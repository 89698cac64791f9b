//! `lxd import-lxd`: copies the objects of a stopped LXD 5.0 to the running daemon.
//!
//! The command keeps no state. It compares LXD's objects with the present ones and creates those that are missing, so
//! repeating it continues an interrupted import.
//! Copying takes longer than adopting LXD's pools, but the operator can return to LXD at any time.

mod check;
mod files;
mod ovn;
pub(super) mod select;

use super::objects::{self, Objects};
use super::{Client, print, print_notice};
use crate::args::ImportLxd;
use files::Files;
use host::lxd_directory::LxdDirectory;
use lxd_member::db::inventory::{self, Kind, Object, Schema};
use lxd_member::error::{Error, ErrorContext, Result};
use lxd_member::variables;
use shared_api::cluster::Cluster;
use shared_api::paths;
use std::collections::BTreeMap;
use std::fs;

/// The reasons that prevent an import, by the argument of `--skip` that avoids them.
type Problems = BTreeMap<String, String>;

/// Runs `lxd import-lxd`.
pub fn import_lxd(arguments: &ImportLxd) -> Result<()> {
    let (found, directory) = read(arguments)?;
    super::run(async |client| {
        let mut present = objects::present(&client).await?;
        let Cluster { enabled, server_name, .. } = client.get(paths::CLUSTER).await?;
        let own = if enabled { &server_name } else { "none" };
        let mut wanted = select::of_member(found, arguments.member.as_deref(), own)?;
        let files = match directory {
            Some(directory) => Some(Files::open(directory, &wanted, own).await),
            None => None,
        };
        select::skip(&mut wanted, &arguments.skip)?;
        if files.is_none() {
            print_notice("Instances and storage volumes are left out, because --data is not set");
            wanted.retain(|object| !has_files(object));
        }
        for object in &mut wanted {
            select::adapt(object, &present, own);
            if let Some(files) = &files {
                files.add_keys(object);
            }
        }
        let missing = check::plan(&client, wanted.clone(), &present, files.as_ref()).await?;
        if let Some(notice) = ovn::leftovers(&missing, &wanted) {
            print_notice(&notice);
        }
        for object in &missing {
            let id = object.id();
            if arguments.dry_run {
                print(&format!("Would import {id}\n"))?;
                continue;
            }
            print(&format!("Importing {id}\n"))?;
            let imported = import(&client, object, &mut present, files.as_ref()).await;
            imported.map_err(|error| error.prefix(format_args!("Failed to import {id}")))?;
        }
        if missing.is_empty() {
            return print("Nothing is left to import\n");
        }
        print_notice(
            "The import does not include images, cluster groups, the trust password, and the addresses and \
             certificate of the server",
        );
        Ok(())
    })
}

/// Returns the objects of LXD, and its data directory if that is known.
pub(super) fn read(arguments: &ImportLxd) -> Result<(Vec<Object>, Option<LxdDirectory>)> {
    let ImportLxd { source, data, .. } = arguments;
    let open = |path: &std::path::Path| {
        let opened = LxdDirectory::open(path, &variables::directory());
        opened.context(format_args!("open {}", path.display()))
    };
    if !source.is_dir() {
        let dump = fs::read_to_string(source).context(format_args!("read {}", source.display()))?;
        let directory = data.as_deref().map(open).transpose()?;
        return Ok((inventory::read_dump(&dump, Schema::Lxd)?, directory));
    }
    if data.is_some() {
        return Err(Error::invalid("--data can only be used with a dump"));
    }
    let directory = open(source)?;
    if directory.is_clustered() {
        return Err(Error::invalid(format_args!(
            "The database of a cluster member can be out of date. Save that of the cluster with LXD's \"lxd sql \
             global .dump > lxd.sql\", and run: lxd import-lxd lxd.sql --data {}",
            source.display()
        )));
    }
    let copy = directory.copy_database().context("copy the database of LXD")?;
    Ok((inventory::read_lxd_file(&copy)?, Some(directory)))
}

async fn import(
    client: &Client,
    object: &Object,
    present: &mut Objects,
    files: Option<&Files>,
) -> Result<()> {
    if let Some(files) = files.filter(|_| has_files(object)) {
        return files.upload(client, object).await;
    }
    for request in objects::requests(object, present)? {
        client.send(&request).await?;
    }
    Ok(())
}

fn has_files(object: &Object) -> bool {
    matches!(object.kind, Kind::Instance | Kind::Volume)
}
