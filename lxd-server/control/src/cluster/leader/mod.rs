//! Background work of the leader: offline members, roles and schema upgrades.

pub(super) mod control_loop;
pub mod handover;
mod joiners;
pub mod roles;
pub mod shutdown;
pub mod upgrade;
