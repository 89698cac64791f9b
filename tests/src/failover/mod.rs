//! Failovers of real containers: clusters whose hosts lose power, containers that write numbered records, and the fault
//! matrix that uses both.

mod answers;
mod cell;
mod matrix;
pub mod protection;
pub mod records;
mod scene;
mod site;
mod verdict;

pub use answers::Answers;
pub use cell::{Cell, Row};
pub use matrix::matrix;
pub use site::{Driver, FLOATING, Site};
