//! `tests/release`, which has to run every suite, and the images that suites share.

use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::path::Path;
use std::process::Command;

const TESTS: &str = env!("CARGO_MANIFEST_DIR");
/// The scripts that check nothing, or nothing beyond the others.
const TOOLS: [&str; 5] = ["compare", "demo", "packages", "quick", "release"];

#[test]
fn a_release_runs_every_suite() {
    let parts = fs::read_to_string(Path::new(TESTS).join("scripts/suites.txt")).unwrap();

    for entry in fs::read_dir(TESTS).unwrap().map(Result::unwrap) {
        let found = entry.metadata().unwrap();
        let name = entry.file_name().into_string().unwrap();
        if found.is_file() && found.permissions().mode() & 0o100 != 0 && !TOOLS.contains(&&*name) {
            assert!(parts.contains(&format!(" tests/{name}")), "add {name} to suites.txt");
        }
    }
}

#[test]
fn a_release_only_repeats_what_has_not_passed_on_the_same_files() {
    let script = r#"
        work=$(mktemp -d); trap 'rm -rf "$work"' EXIT; cd "$work"
        mkdir -p tests/scripts; cp "$0/release" tests; echo target >.gitignore
        printf '%s\n' 'good echo good >>target/ran' 'bad echo bad >>target/ran; false' 'stop kill $PPID' 'late true' \
            >tests/scripts/suites.txt
        git init -q; git add .; git -c user.name=test -c user.email=test@example.com commit -qm test

        mkdir target
        release() { : >target/ran; tests/release "$@" >target/table; echo $? $(cat target/ran); }
        release; cut -d '|' -f 2,4 target/table | tail -n +3 | xargs
        release '*d'
        release good
        release --again good
        touch new; release --list good; release good
        release unknown"#;

    let expected = "130 good bad\ngood | passed bad | FAILED stop | unfinished late | not run\n\
                    1 bad\n0\n0 good\n1\n0 good\n2\n";
    assert_prints(script, expected);
}

#[test]
fn concurrent_suites_build_a_shared_image_once() {
    let script = r#"
        here=$(mktemp -d); trap 'rm -rf "$here"' EXIT; cd "$here"
        target=$here/target
        mkdir scripts; cp "$0"/scripts/{cached,suite}.sh scripts; . scripts/cached.sh
        echo 'echo built >>log; touch "$1/first"
            until [ "$(wc -l <callers)" = 4 ]; do sleep 0.1; done
            touch "$1/last"' >scripts/image.sh

        # A mount namespace would need root.
        unshare() { "${@:2}"; }
        use_image() { echo >>callers; ls "$(cached image image.sh)" | xargs; }
        for _ in 1 2 3 4; do use_image & done
        wait; cat log"#;

    assert_prints(script, "first last\nfirst last\nfirst last\nfirst last\nbuilt\n");
}

/// Checks the output of a script, whose `$0` is the folder of the suites.
fn assert_prints(script: &str, expected: &str) {
    #[allow(clippy::disallowed_methods, reason = "the script is the subject of the test")]
    let mut command = Command::new("bash");
    command.args(["-c", script, TESTS]).env_remove("CARGO_TARGET_DIR");
    let output = command.output().expect("bash is installed");

    assert_eq!(String::from_utf8_lossy(&output.stdout), expected, "{output:?}");
}
