//! Questions about the storage pool.

use super::ask::Answer;
use super::{Dialog, Host, Terminal};
use crate::init::automatic;
use lxd_member::error::Result;
use shared_api::config::Map;
use shared_api::config::pool::capabilities;
use shared_api::init;
use shared_api::name::PoolName;
use shared_api::size::Size;

impl<T: Terminal, H: Host> Dialog<'_, T, H> {
    /// Asks for the storage pool of a standalone server.
    pub(super) async fn pool(&mut self) -> Result<()> {
        let question = "Do you want to configure a new storage pool? (yes/no) [default=yes]: ";
        if !self.ask_yes_no(question, Answer::Yes)? {
            return Ok(());
        }
        // A default that is in use would be offered again and again.
        let mut default = "default".to_owned();
        let mut number = 0;
        while self.host.has_pool(&default).await? {
            number += 1;
            default = format!("default{number}");
        }
        let question = format!("Name of the new storage pool [default={default}]: ");
        loop {
            let name =
                self.ask_value(&question, &default, |text| match text.parse::<PoolName>() {
                    Ok(_) if text.contains(char::is_whitespace) => {
                        Err("Storage name cannot contain white space".to_owned())
                    }
                    Ok(name) => Ok(name.to_string()),
                    Err(error) => Err(error.to_string()),
                })?;
            if !self.host.has_pool(&name).await? {
                return self.new_pool(name).await;
            }
            self.terminal.print(&format!(
                "The requested storage pool \"{name}\" already exists. Please choose another name.\n"
            ))?;
        }
    }

    /// Asks for the storage pool `local`, which every member of a new cluster will have. An existing one is kept.
    pub(super) async fn local_pool(&mut self) -> Result<()> {
        if self.host.has_pool("local").await? {
            return self
                .terminal
                .print("The cluster will use the existing storage pool \"local\".\n");
        }
        let question =
            "Do you want to configure a new local storage pool? (yes/no) [default=yes]: ";
        if !self.ask_yes_no(question, Answer::Yes)? {
            return Ok(());
        }
        self.new_pool("local".to_owned()).await
    }

    async fn new_pool(&mut self, name: String) -> Result<()> {
        let driver = self.driver()?;
        let config = match capabilities(&driver).formats_devices {
            true => self.source(&driver, &name).await?,
            false => Map::new(),
        };
        self.add_device("root", automatic::root(&name));
        let pool = init::Pool { name, driver, config, ..init::Pool::default() };
        self.preseed.storage_pools = vec![pool];
        Ok(())
    }

    /// Asks for the driver, if more than one is supported.
    fn driver(&mut self) -> Result<String> {
        let drivers = self.facts.drivers.clone();
        let default = drivers.first().cloned().unwrap_or_default();
        if drivers.len() < 2 {
            return Ok(default);
        }
        let question = format!(
            "Name of the storage backend to use ({}) [default={default}]: ",
            drivers.join(", ")
        );
        loop {
            let text = self.terminal.ask(&question)?;
            let driver = if text.is_empty() { default.clone() } else { text };
            if drivers.contains(&driver) {
                return Ok(driver);
            }
            self.invalid()?;
        }
    }

    /// Asks for the source or the size of a pool, and returns it as a configuration key.
    async fn source(&mut self, driver: &str, name: &str) -> Result<Map> {
        let key = |key: &str, value: String| Map::from([(key.to_owned(), value)]);
        if let Some(directory) =
            self.facts.btrfs.clone().filter(|_| capabilities(driver).has_subvolumes)
        {
            let question = format!(
                "Would you like to create a new btrfs subvolume under {directory}? (yes/no) [default=yes]: "
            );
            if self.ask_yes_no(&question, Answer::Yes)? {
                return Ok(key("source", format!("{directory}/storage-pools/{name}")));
            }
        }
        let kind = driver.to_uppercase();
        let question = format!("Create a new {kind} pool? (yes/no) [default=yes]: ");
        if !self.ask_yes_no(&question, Answer::Yes)? {
            let question = format!("Name of the existing {kind} pool or dataset: ");
            let source = self.ask_text(&question)?;
            return Ok(key("source", source));
        }
        let question = "Would you like to use an existing empty block device (e.g. a disk or partition)? (yes/no) [default=no]: ";
        if self.ask_yes_no(question, Answer::No)? {
            loop {
                let device = self.terminal.ask("Path to the existing block device: ")?;
                match self.host.device_error(&device).await {
                    None => return Ok(key("source", device)),
                    Some(reason) => self.invalid_because(&reason)?,
                }
            }
        }
        let default = format!("{}GiB", self.facts.file_size);
        let question =
            format!("Size in GiB of the new loop device (1GiB minimum) [default={default}]: ");
        let size = self.ask_value(&question, &default, |text| {
            match text.strip_suffix("GiB").unwrap_or(text).parse::<i64>() {
                Ok(size) if size < 1 => Err("Minimum size is 1GiB".to_owned()),
                Ok(size) => Ok(format!("{size}GiB")),
                // Earlier releases of LXD ask for a size in GB.
                Err(_) if text.parse::<Size>().is_ok_and(|size| size.bytes() >= 1_000_000_000) => {
                    Ok(text.to_owned())
                }
                Err(_) => Err(format!("strconv.ParseInt: parsing {text:?}: invalid syntax")),
            }
        })?;
        Ok(key("size", size))
    }
}
