//! The suite `applications`, whose images contain servers from Debian.

mod builds;
mod docker;
mod networks;
mod protection;
mod pulls;
mod servers;
mod shop;
