//! Packs the relocations of `lxc` and `lxd`, which makes the programs smaller and their start faster.
//!
//! The option is not in `.cargo/config.toml`, because `cargo install` does not read that file.

#![allow(clippy::disallowed_methods, reason = "the build depends on its host")]

use std::env;
use std::process::Command;

/// The first version of glibc that loads such programs.
const GLIBC_MIN: (u32, u32) = (2, 36);

fn main() {
    println!("cargo::rerun-if-changed=../lxc-cli/build.rs");
    if env::var("HOST") == env::var("TARGET") && glibc() >= Some(GLIBC_MIN) {
        // Linkers that do not know the option ignore it.
        println!("cargo::rustc-link-arg-bins=-Wl,-z,pack-relative-relocs");
    }
}

/// Returns the version of the host's glibc, or `None` for another C library.
fn glibc() -> Option<(u32, u32)> {
    let output = Command::new("getconf").arg("GNU_LIBC_VERSION").output().ok()?;
    let text = String::from_utf8(output.stdout).ok()?;
    let mut numbers = text.trim().strip_prefix("glibc ")?.split('.');
    Some((numbers.next()?.parse().ok()?, numbers.next()?.parse().ok()?))
}
