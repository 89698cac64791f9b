//! The test harness, which the demo and the benchmark use, too: real daemons and clients on simulated hosts. Each host
//! is a set of namespaces, connected to the others by a switch.

pub mod api;
pub mod cluster;
pub mod daemon;
pub mod demo;
pub mod disk;
pub mod failover;
pub mod faults;
pub mod figures;
pub mod flavour;
pub mod history;
pub mod host;
pub mod image;
pub mod image_server;
pub mod ingress;
pub mod keep;
pub mod load;
pub mod mail_server;
pub mod namespace;
pub mod offsite;
pub mod ovn;
pub mod pebble;
mod power;
pub mod program;
pub mod proxy;
pub mod rack;
pub mod reach;
pub mod registry;
mod relay;
pub mod releases;
pub mod sites;
pub mod tasks;
pub mod terminal;
pub mod timers;
pub mod wait;
