//! Request statistics, and the text format of `/1.0/metrics`.

pub mod openmetrics;
pub mod process;
pub mod requests;
