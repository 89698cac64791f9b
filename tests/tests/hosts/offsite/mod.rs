//! Off-site backups with real containers and Debian's restic.

mod kills;
mod restores;
mod restricted;
mod scene;
mod schedules;
mod servers;
mod targets;
mod trials;
