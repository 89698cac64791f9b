//! Packs the relocations of `lxc` and `lxd`, which makes the programs smaller and their start faster, and links
//! `lxd-agent` statically.
//!
//! The options are not in `.cargo/config.toml`, because `cargo install` does not read that file.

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
    if env::var("CARGO_PKG_NAME").is_ok_and(|name| name == "lxd-server") {
        link_agent();
    }
}

/// Makes `lxd-agent` independent of the guest's C library. Cargo cannot set `crt-static` for one program, so linker
/// scripts that name the static archives take the place of the shared libraries.
fn link_agent() {
    let directory = env::var("OUT_DIR").expect("cargo sets the directory");
    let script = "GROUP(-l:libc.a -l:libm.a -l:libgcc_eh.a -l:libgcc.a)";
    for library in ["c", "dl", "gcc_s", "m", "pthread", "rt", "util"] {
        std::fs::write(format!("{directory}/lib{library}.so"), script)
            .expect("the directory is writable");
    }

    for argument in [&format!("-L{directory}"), "-static", "-no-pie", "-Wl,--strip-all"] {
        println!("cargo::rustc-link-arg-bin=lxd-agent={argument}");
    }
}

/// Returns the version of the host's glibc, or `None` for another C library.
fn glibc() -> Option<(u32, u32)> {
    let output = Command::new("getconf").arg("GNU_LIBC_VERSION").output().ok()?;
    let text = String::from_utf8(output.stdout).ok()?;
    let mut numbers = text.trim().strip_prefix("glibc ")?.split('.');
    Some((numbers.next()?.parse().ok()?, numbers.next()?.parse().ok()?))
}
