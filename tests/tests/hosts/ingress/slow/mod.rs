//! The tests that need pebble, or take more than ten seconds.

mod certificates;
mod labels;
mod manual;
mod moves;
mod serving;
