//! Builds the console and the manual in `OUT_DIR`, and writes the expressions that embed their compressed files.
//!
//! Without Node or the packages of npm, both are left out with a warning. An error in their sources fails the build.

#![allow(clippy::disallowed_methods, reason = "the build depends on its host")]

use std::io::{self, Write};
use std::path::{Path, PathBuf};
use std::process::Command;
use std::{env, fs};

use flate2::Compression;
use flate2::write::GzEncoder;

const LOCK: &str = "package-lock.json";
const SOURCES: [&str; 6] =
    ["build.mjs", "manual.mjs", "package.json", LOCK, "src", "tsconfig.json"];
const GUIDE: &str = "../../man/guide";
const NODE_MIN: u32 = 18;

const NO_TOOLS: &str = "lxd was built without its web console, because Node 18 or later or npm was missing; \
                        install them (apt install nodejs npm), then build and install lxd again";
const NO_PACKAGES: &str = "lxd was built without its web console, because npm could not install its packages; \
                           check the access to the registry (npm ping), then build and install lxd again";

fn main() -> io::Result<()> {
    let out = PathBuf::from(env::var_os("OUT_DIR").expect("cargo sets the directory"));
    let bundles = build(&out)?;

    fs::write(out.join("console.rs"), bundles.console)?;
    fs::write(out.join("manual.rs"), bundles.manual)
}

/// The Rust expressions of the bundles.
struct Bundles {
    console: String,
    manual: String,
}

fn build(out: &Path) -> io::Result<Bundles> {
    if !has_tools() {
        println!("cargo::rerun-if-env-changed=PATH");
        let path = env::var_os("PATH").unwrap_or_default();
        env::split_paths(&path).filter(|folder| folder.is_dir()).for_each(watch);
        return Ok(leave_out(NO_TOOLS));
    }

    let app = out.join("app");
    create_empty(&app.join("src"))?;
    for source in SOURCES {
        watch(source);
        copy(Path::new(source), &app)?;
    }

    if !install_packages(&app)? {
        // A missing file counts as changed, so the next build tries again.
        watch(out.join("missing"));
        return Ok(leave_out(NO_PACKAGES));
    }

    let console = out.join("console");
    generate(Command::new("node").arg("build.mjs").current_dir(&app), &console)?;
    fs::write(console.join("licenses.txt"), licenses(&app.join("node_modules"))?)?;

    watch(GUIDE);
    let manual = out.join("manual");
    let guide = fs::canonicalize(GUIDE)?;
    generate(Command::new("node").arg("manual.mjs").arg(guide).current_dir(&app), &manual)?;

    Ok(Bundles { console: embed(&console)?, manual: embed(&manual)? })
}

/// Runs a script that writes its files to a folder, which is its last argument.
fn generate(script: &mut Command, folder: &Path) -> io::Result<()> {
    create_empty(folder)?;
    if script.arg(folder).status()?.success() {
        return Ok(());
    }
    Err(io::Error::other(format!("{script:?} has failed")))
}

fn has_tools() -> bool {
    let major_version = |program| {
        let output = Command::new(program).arg("--version").output().ok()?;
        let text = String::from_utf8(output.stdout).ok()?;
        text.trim_start_matches('v').split('.').next()?.parse::<u32>().ok()
    };
    major_version("node") >= Some(NODE_MIN) && major_version("npm").is_some()
}

fn leave_out(reason: &str) -> Bundles {
    let level = if cfg!(feature = "required") { "error" } else { "warning" };
    println!("cargo::{level}={reason}");

    let missing = format!("Bundle::Missing({reason:?})");
    Bundles { console: missing.clone(), manual: missing }
}

/// Installs the locked packages unless an earlier build has. Returns whether they are present.
fn install_packages(app: &Path) -> io::Result<bool> {
    let lock = fs::read(LOCK)?;
    let installed = app.join("node_modules/installed-lock.json");
    if fs::read(&installed).is_ok_and(|earlier| earlier == lock) {
        return Ok(true);
    }

    // The program of esbuild is in an optional package. The default pauses between attempts add up to minutes.
    let output = Command::new("npm")
        .args(["ci", "--omit=dev", "--include=optional", "--ignore-scripts", "--no-audit"])
        .args(["--fetch-retry-mintimeout=500", "--fetch-retry-maxtimeout=2000", "--loglevel=error"])
        .current_dir(app)
        .output()?;
    if !output.status.success() {
        for line in String::from_utf8_lossy(&output.stderr).lines() {
            println!("cargo::warning={line}");
        }
        return Ok(false);
    }

    fs::write(installed, lock)?;
    Ok(true)
}

/// Returns the licences and authors of all installed packages.
fn licenses(modules: &Path) -> io::Result<String> {
    let mut text = String::from(
        "The web console and the manual are built with the following packages. npm has their sources under the same names.\n",
    );

    for path in files_in(modules)? {
        let name = path.file_name().unwrap_or_default().to_string_lossy().to_uppercase();
        if ["AUTHORS", "COPYING", "LICEN", "NOTICE"].iter().any(|start| name.starts_with(start)) {
            let title = path.strip_prefix(modules).unwrap_or(&path).display();
            text += &format!("\n=== {title} ===\n\n{}", String::from_utf8_lossy(&fs::read(&path)?));
        }
    }
    Ok(text)
}

/// Compresses the files of a folder, and returns the expression that includes them.
fn embed(folder: &Path) -> io::Result<String> {
    let mut entries = String::new();
    for path in files_in(folder)? {
        let mut encoder = GzEncoder::new(Vec::new(), Compression::best());
        encoder.write_all(&fs::read(&path)?)?;
        let gzip = path.with_added_extension("gz");
        fs::write(&gzip, encoder.finish()?)?;

        let name = path.file_name().unwrap_or_default().to_string_lossy();
        let gzip = gzip.to_string_lossy();
        entries += &format!("File {{ name: {name:?}, gzip: include_bytes!({gzip:?}) }},\n");
    }
    Ok(format!("Bundle::Files(&[\n{entries}])"))
}

fn watch(path: impl AsRef<Path>) {
    println!("cargo::rerun-if-changed={}", path.as_ref().display());
}

/// Copies a file or folder to the same relative path in `app`. The copies of read-only sources are writable.
fn copy(source: &Path, app: &Path) -> io::Result<()> {
    for file in files_in(source)? {
        let copy = app.join(&file);
        fs::create_dir_all(copy.parent().unwrap_or(app))?;
        fs::write(copy, fs::read(file)?)?;
    }
    Ok(())
}

/// Returns the sorted files at or below a path.
fn files_in(path: &Path) -> io::Result<Vec<PathBuf>> {
    if !path.is_dir() {
        return Ok(Vec::from_iter(path.is_file().then(|| path.to_owned())));
    }

    let mut files = Vec::new();
    for entry in fs::read_dir(path)? {
        files.extend(files_in(&entry?.path())?);
    }
    files.sort();
    Ok(files)
}

fn create_empty(folder: &Path) -> io::Result<()> {
    if folder.exists() {
        fs::remove_dir_all(folder)?;
    }
    fs::create_dir_all(folder)
}
