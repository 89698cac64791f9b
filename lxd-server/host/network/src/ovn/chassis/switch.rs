//! The contents of the database of Open vSwitch.

use std::collections::{BTreeMap, BTreeSet};

use serde::Deserialize;
use serde::de::{DeserializeOwned, IgnoredAny};
use serde_json::Value;

use super::vsctl::{PROGRAM, Transaction};
use super::{Chassis, Error};

/// The key of `external_ids` that has the directory of the daemon that has created a row.
pub(super) const OWNER: &str = "lxd_owner";
/// The table with the settings of the host, and the name of its only row.
pub(super) const HOST: (&str, &str) = ("Open_vSwitch", ".");

#[derive(Debug, Default)]
pub(super) struct Switch {
    pub(super) settings: Ids,
    pub(super) bridges: BTreeMap<String, Bridge>,
    pub(super) interfaces: BTreeMap<String, Ids>,
    /// The reasons why Open vSwitch could not open interfaces, by their names.
    errors: BTreeMap<String, String>,
}

#[derive(Debug, Default)]
pub(super) struct Bridge {
    pub(super) datapath_type: String,
    pub(super) ports: BTreeSet<String>,
    pub(super) ids: Ids,
}

/// The column `external_ids` of a row.
#[derive(Debug, Default, Deserialize)]
#[serde(from = "(IgnoredAny, Vec<(String, String)>)")]
pub(super) struct Ids(BTreeMap<String, String>);

/// A reference to a row, as `["uuid", ID]`.
type Reference = (String, String);

/// A column with references. A set with one element is printed as that element.
#[derive(Deserialize)]
#[serde(untagged)]
enum References {
    One(Reference),
    Set((IgnoredAny, Vec<Reference>)),
}

/// Returns the settings of the host.
pub(super) async fn settings() -> Result<Ids, Error> {
    let mut query = Transaction::default();
    query.add(&["--columns=external_ids", "list", HOST.0]);
    first_ids(query.read().await?.lines().next())
}

impl Switch {
    pub(super) async fn read() -> Result<Self, Error> {
        let mut query = Transaction::default();
        query.add(&["--columns=external_ids", "list", HOST.0]);
        query.add(&["--columns=_uuid,name", "list", "Port"]);
        query.add(&["--columns=name,datapath_type,ports,external_ids", "list", "Bridge"]);
        query.add(&["--columns=name,external_ids,error", "list", "Interface"]);
        Self::parse(&query.read().await?)
    }

    pub(super) fn parse(output: &str) -> Result<Self, Error> {
        let mut tables = output.lines();
        let settings = first_ids(tables.next())?;
        let names = BTreeMap::<Reference, String>::from_iter(rows(tables.next())?);
        let bridges = rows(tables.next())?.into_iter().map(|(name, datapath_type, ports, ids)| {
            let ports = match ports {
                References::One(port) => vec![port],
                References::Set((_, ports)) => ports,
            };
            let ports = ports.iter().filter_map(|port| names.get(port).cloned()).collect();
            (name, Bridge { datapath_type, ports, ids })
        });
        let bridges = bridges.collect();
        let mut switch = Self { settings, bridges, ..Self::default() };
        for (name, ids, error) in rows::<(String, Ids, Value)>(tables.next())? {
            // A missing error is printed as an empty set.
            switch.errors.extend(error.as_str().map(|error| (name.clone(), error.to_owned())));
            switch.interfaces.insert(name, ids);
        }
        Ok(switch)
    }

    /// Fails if Open vSwitch has tried in vain to open an interface.
    pub(super) fn check_interface(&self, name: &str) -> Result<(), Error> {
        let Some(reason) = self.errors.get(name) else { return Ok(()) };
        Err(Error::InterfaceRejected { interface: name.to_owned(), reason: reason.clone() })
    }

    pub(super) fn integration_bridge(&self, chassis: &Chassis) -> Result<&Bridge, Error> {
        let name = &chassis.integration_bridge;
        self.bridges.get(name).ok_or_else(|| Error::NoIntegrationBridge(name.clone()))
    }
}

impl Bridge {
    /// Returns whether the datapath is the one in userspace, which does not complete offloaded checksums.
    pub(super) fn is_userspace(&self) -> bool {
        self.datapath_type == "netdev"
    }
}

impl Ids {
    /// Returns the value of a key, which is empty if the key is missing.
    pub(super) fn get(&self, key: &str) -> &str {
        self.0.get(key).map_or("", String::as_str)
    }

    pub(super) fn required(&self, key: &'static str) -> Result<&str, Error> {
        Some(self.get(key)).filter(|value| !value.is_empty()).ok_or(Error::Unset(key))
    }

    pub(super) fn belongs_to(&self, chassis: &Chassis) -> bool {
        self.get(OWNER) == chassis.owner()
    }
}

impl From<(IgnoredAny, Vec<(String, String)>)> for Ids {
    fn from(tagged: (IgnoredAny, Vec<(String, String)>)) -> Self {
        let (_tag, pairs) = tagged;
        Self(BTreeMap::from_iter(pairs))
    }
}

fn first_ids(table: Option<&str>) -> Result<Ids, Error> {
    Ok(rows(table)?.into_iter().next().map(|(ids,)| ids).unwrap_or_default())
}

fn rows<T: DeserializeOwned>(table: Option<&str>) -> Result<Vec<T>, Error> {
    #[derive(Deserialize)]
    struct Table<T> {
        data: Vec<T>,
    }
    let table = serde_json::from_str::<Table<T>>(table.unwrap_or_default());
    table.map(|table| table.data).map_err(|_| Error::Output(PROGRAM))
}
