//! Enables the features that any package of the workspace needs in its dependencies.
//!
//! Cargo only combines the features of the selected packages. With this crate among its `dev-dependencies`, the tests of
//! a single package share the build of the workspace, and the packages above it are not compiled.
