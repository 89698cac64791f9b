//! Packs the relocations of `lxc` and `lxd`, which makes the programs smaller and their start faster, links
//! `lxd-agent` statically, and finds the commit of the sources.
//!
//! The options are not in `.cargo/config.toml`, because `cargo install` does not read that file.

#![allow(clippy::disallowed_methods, reason = "the build depends on its host")]

use std::env;
use std::path::Path;
use std::process::Command;

/// The first version of glibc that loads such programs.
const GLIBC_MIN: (u32, u32) = (2, 36);

fn main() {
    println!("cargo::rerun-if-changed=../lxc-cli/build.rs");
    if env::var("HOST") == env::var("TARGET") && glibc() >= Some(GLIBC_MIN) {
        // Linkers that do not know the option ignore it.
        println!("cargo::rustc-link-arg-bins=-Wl,-z,pack-relative-relocs");
    }
    let is_release = env::var("PROFILE").is_ok_and(|profile| profile == "release");
    if !is_release {
        // The tests start these programs thousands of times, and relocating a debug build takes most of each start.
        println!("cargo::rustc-link-arg-bins=-no-pie");
    }
    if env::var("CARGO_PKG_NAME").is_ok_and(|name| name == "lxd-server") {
        link_agent();
    }

    // Each run of this script compiles the package's library again, so builds for development do not follow commits.
    if is_release || is_cargo_checkout() {
        export_commit();
    }
}

/// Sets `LXD_COMMIT` for the compiler, unless the caller has set it.
fn export_commit() {
    println!("cargo::rerun-if-env-changed=LXD_COMMIT");
    if env::var_os("LXD_COMMIT").is_some() {
        return;
    }

    if let Some(log) = rev_parse(&["--git-path", "logs/HEAD"]) {
        println!("cargo::rerun-if-changed={log}");
    }
    match rev_parse(&["--short=8", "HEAD"]).or_else(commit_of_cargo_checkout) {
        Some(commit) => println!("cargo::rustc-env=LXD_COMMIT={commit}"),
        None => println!("cargo::warning=The commit is unknown; set LXD_COMMIT to name it"),
    }
}

/// Returns the output of `git rev-parse`. A repository that only surrounds the sources is ignored.
fn rev_parse(arguments: &[&str]) -> Option<String> {
    let mut git = Command::new("git");
    let output = git.args(["--git-dir=../.git", "rev-parse"]).args(arguments).output().ok()?;
    output.status.success().then(|| String::from_utf8_lossy(&output.stdout).trim().to_owned())
}

/// Returns whether `cargo install --git` has fetched the sources.
fn is_cargo_checkout() -> bool {
    Path::new("../.cargo-ok").exists()
}

/// Returns the commit after which cargo has named its checkout. Cargo also works on hosts without git.
fn commit_of_cargo_checkout() -> Option<String> {
    let root = Path::new("..").canonicalize().ok().filter(|_| is_cargo_checkout())?;
    Some(root.file_name()?.to_str()?.to_owned())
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
