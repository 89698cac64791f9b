//! Tests that cover the types of all modules.

mod typescript;
