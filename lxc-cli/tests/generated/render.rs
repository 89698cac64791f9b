//! Renders a program's man pages and completions, and compares them with those in the repository.

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};

/// The folders of generated files.
const FOLDERS: [&str; 2] = ["man/man1", "completions"];

/// Man pages that the pages of the programs refer to.
const SEE_ALSO: &str = "lxd-getting-started(7), lxd-clustering(7), lxd-operating(7)";

/// The program whose completion scripts are generated from those of `lxc`.
const COMPLETED: &str = "lxd";

/// Fails when a file of this program is missing, stale or left over.
pub(crate) fn check(command: clap::Command, name: &str) {
    let fresh = tempfile::tempdir().expect("a folder");
    render(fresh.path(), command, name);
    let fresh = read(fresh.path(), name);
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("..");
    if is_update() {
        update(&root, name, &fresh);
    }
    let kept = read(&root, name);
    let names = |files: &BTreeMap<PathBuf, String>| files.keys().cloned().collect::<Vec<_>>();
    assert_eq!(names(&kept), names(&fresh), "run the test with UPDATE=1");
    for (path, text) in &fresh {
        assert!(kept.get(path) == Some(text), "{} is stale: run with UPDATE=1", path.display());
    }
}

#[expect(clippy::disallowed_methods, reason = "a switch of this test alone")]
pub(crate) fn is_update() -> bool {
    std::env::var_os("UPDATE").is_some()
}

fn update(root: &Path, name: &str, fresh: &BTreeMap<PathBuf, String>) {
    for path in read(root, name).keys() {
        fs::remove_file(root.join(path)).expect("a file of ours");
    }
    for (path, text) in fresh {
        let path = root.join(path);
        fs::create_dir_all(path.parent().expect("a folder")).expect("a folder of ours");
        fs::write(path, text).expect("a file of ours");
    }
}

fn render(root: &Path, command: clap::Command, name: &str) {
    let [man, completions] = FOLDERS.map(|folder| root.join(folder));
    fs::create_dir_all(&man).expect("a folder");
    fs::create_dir_all(&completions).expect("a folder");
    clap_mangen::generate_to(command, &man).expect("man pages are written");
    let path = man.join(format!("{name}.1"));
    let page = fs::read_to_string(&path).expect("the program has a man page");
    let see_also = format!(".SH \"SEE ALSO\"\n{}\n", SEE_ALSO.replace('-', "\\-"));
    fs::write(&path, page + &see_also).expect("man pages are written");
    if name != COMPLETED {
        return;
    }
    let scripts = Path::new(env!("CARGO_MANIFEST_DIR")).join("../completions");
    for file in ["lxc.bash", "_lxc", "lxc.fish"] {
        let script = fs::read_to_string(scripts.join(file)).expect("a script");
        fs::write(completions.join(file.replace("lxc", name)), script.replace("lxc", name))
            .expect("completions are written");
    }
}

/// The program's files, by their path from the root.
fn read(root: &Path, name: &str) -> BTreeMap<PathBuf, String> {
    let mut files = BTreeMap::new();
    for folder in FOLDERS {
        for entry in fs::read_dir(root.join(folder)).into_iter().flatten().flatten() {
            let file = entry.file_name().to_string_lossy().into_owned();
            let program = file.trim_start_matches('_').split(['.', '-']).next().unwrap_or_default();
            if program == name && (folder == "man/man1" || name == COMPLETED) {
                let text = fs::read_to_string(entry.path()).expect("a text");
                files.insert(Path::new(folder).join(file), text);
            }
        }
    }
    files
}
