//! Tests that need the inside of the crate: damaged files, the first start, and openraft's own suite.

mod damage;
mod first_start;
mod stores;
