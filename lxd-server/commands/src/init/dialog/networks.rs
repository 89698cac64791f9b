//! Questions about the network of instances.

use super::ask::Answer;
use super::{Dialog, Host, Interface, Terminal};
use crate::init::automatic;
use ipnet::{IpNet, Ipv4Net};
use lxd_member::error::Result;
use shared_api::config::{Map, fan};
use shared_api::init::Network;
use shared_api::name::NetworkName;

/// The name of the Fan network in LXD.
const FAN: &str = "lxdfan0";

impl<T: Terminal, H: Host> Dialog<'_, T, H> {
    /// Asks for a new bridge, to which instances will be connected.
    pub(super) async fn bridge(&mut self) -> Result<()> {
        let mut default = "lxdbr0".to_owned();
        let mut number = 0;
        while self.host.interface(&default).await?.is_some() {
            number += 1;
            default = format!("lxdbr{number}");
        }
        let question = format!("What should the new bridge be called? [default={default}]: ");
        let name = loop {
            let name =
                self.ask_value(&question, &default, |text| match text.parse::<NetworkName>() {
                    Ok(name) => Ok(name.to_string()),
                    Err(error) => Err(error.to_string()),
                })?;
            if self.host.interface(&name).await?.is_none() {
                break name;
            }
            self.terminal.print(&format!(
                "The requested network bridge \"{name}\" already exists. Please choose another name.\n"
            ))?;
        };
        self.add_device("eth0", automatic::nic(&name));
        let mut bridge = automatic::bridge(name);
        for family in ["IPv4", "IPv6"] {
            let question = format!(
                "What {family} address should be used? (CIDR subnet notation, “auto” or “none”) [default=auto]: "
            );
            let address = self.ask_value(&question, "auto", |text| parse_subnet(text, family))?;
            let family_key = family.to_ascii_lowercase();
            if address.contains('/') {
                let question = format!(
                    "Would you like LXD to NAT {family} traffic on your bridge? [default=yes]: "
                );
                let nat = self.ask_yes_no(&question, Answer::Yes)?;
                bridge.config.insert(format!("{family_key}.nat"), nat.to_string());
            }
            bridge.config.insert(format!("{family_key}.address"), address);
        }
        self.preseed.networks = vec![bridge];
        Ok(())
    }

    /// Asks for the network of a new cluster. LXD's questions only offer a Fan.
    pub(super) async fn cluster_network(&mut self) -> Result<()> {
        if !self.questions.is_lxd {
            let question =
                "Would you like to create a new local network bridge? (yes/no) [default=yes]: ";
            if self.ask_yes_no(question, Answer::Yes)? {
                self.bridge().await?;
            }
            return Ok(());
        }
        let question =
            "Would you like to create a new Fan overlay network? (yes/no) [default=yes]: ";
        if !self.questions.has_fan || !self.ask_yes_no(question, Answer::Yes)? {
            return Ok(());
        }
        let question = "What subnet should be used as the Fan underlay? [default=auto]: ";
        let underlay = self.ask_value(question, "auto", parse_underlay)?;
        let keys = [("bridge.mode", "fan".to_owned()), (fan::UNDERLAY, underlay)];
        let config = Map::from(keys.map(|(key, value)| (key.to_owned(), value)));
        self.add_device("eth0", automatic::nic(FAN));
        self.preseed.networks = vec![Network { config, ..automatic::bridge(FAN.to_owned()) }];
        Ok(())
    }

    /// Asks for an existing interface, to which instances will be connected. Returns whether the user chose one.
    pub(super) async fn existing_interface(&mut self) -> Result<bool> {
        let question = "Would you like to configure LXD to use an existing bridge or host interface? (yes/no) [default=no]: ";
        if !self.ask_yes_no(question, Answer::No)? {
            return Ok(false);
        }
        loop {
            let name = self.ask_text("Name of the existing bridge or host interface: ")?;
            let Some(found) = self.host.interface(&name).await? else {
                let text = "The requested interface doesn't exist. Please choose another one.\n";
                self.terminal.print(text)?;
                continue;
            };
            let by_parent = |kind| {
                let keys = [("type", "nic"), ("name", "eth0"), ("nictype", kind)];
                let mut device = automatic::device(keys);
                device.insert("parent".to_owned(), name.clone());
                device
            };
            let device = match found {
                Interface::Managed => automatic::nic(&name),
                Interface::Bridge => by_parent("bridged"),
                Interface::Other => by_parent("macvlan"),
            };
            self.add_device("eth0", device);
            return Ok(true);
        }
    }
}

/// Checks the underlay of a Fan, which is a subnet or `auto`.
fn parse_underlay(text: &str) -> Result<String, String> {
    if text == "auto" {
        return Ok(text.to_owned());
    }
    let subnet: Ipv4Net = text.parse().map_err(|_| format!("invalid CIDR address: {text}"))?;
    match subnet.prefix_len() {
        16 | 24 => Ok(subnet.trunc().to_string()),
        _ => Err("The underlay subnet must be a /16 or a /24".to_owned()),
    }
}

/// Checks an address with its prefix length, `auto` or `none`. `family` is "IPv4" or "IPv6".
fn parse_subnet(text: &str, family: &str) -> Result<String, String> {
    if ["auto", "none"].contains(&text) {
        return Ok(text.to_owned());
    }
    let address: IpNet = text.parse().map_err(|_| format!("invalid CIDR address: {text}"))?;
    if address.addr().is_ipv4() != (family == "IPv4") {
        return Err(format!("Not an {family} address {text:?}"));
    }
    Ok(text.to_owned())
}
