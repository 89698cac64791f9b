//! The programs, paths, kernel and hardware of a host.

pub mod disk;
pub mod facts;
pub mod https;
pub mod kernel;
pub mod lxd_directory;
pub mod movable_directory;
pub mod path;
pub mod power;
pub mod programs;
pub mod resources;
pub mod volume;
