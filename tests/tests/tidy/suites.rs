//! `tests/run`, its table of suites, and the images that suites share.

use std::fs;
use std::path::Path;
use std::process::Command;

use tests::flavour::workspace;

const TESTS: &str = env!("CARGO_MANIFEST_DIR");

/// Creates a repository with four suites. Its function `run` prints the exit status and the suites that have run.
const REPOSITORY: &str = r#"
    work=$(mktemp -d); trap 'rm -rf "$work"' EXIT; cd "$work"
    mkdir -p target tests/scripts one two; touch one/file two/file; echo target >.gitignore
    cp "$0/run" tests; cp "$0"/scripts/{cached,common,suite}.sh tests/scripts
    printf '%s\n' 'covers one' 'suite good echo good >>target/ran' '' 'covers two' \
        'suite bad echo bad >>target/ran; false; true' 'suite stop kill $RUN' 'suite late true' >tests/suites.txt

    commit() { git add .; git -c user.name=test -c user.email=test@example.com commit -qm test; }
    git init -q; commit

    run() {
        local status=0
        : >target/ran
        (export RUN=$BASHPID; exec tests/run "$@" >target/table) || status=$?
        echo $status $(cat target/ran)
    }
    column() { cut -d '|' -f "2,$1" target/table | tail -n +3 | xargs; }
"#;

#[test]
fn the_table_has_every_script_of_a_suite() {
    let commands = values("suite").join("\n");

    for entry in fs::read_dir(Path::new(TESTS).join("scripts/suites")).unwrap() {
        let name = entry.unwrap().file_name().into_string().unwrap();
        assert!(commands.contains(&format!("suites/{name}")), "add {name} to suites.txt");
    }
}

#[test]
fn the_folders_and_tests_in_the_table_exist() {
    for path in values("covers").join(" ").split_whitespace() {
        assert!(workspace().join(path).exists(), "suites.txt: {path} is missing");
    }

    for test in values("host") {
        let (module, name) = test.rsplit_once("::").unwrap();
        let file = format!("{TESTS}/tests/hosts/{}.rs", module.replace("::", "/"));
        let source = fs::read_to_string(file).unwrap_or_default();
        assert!(source.contains(&format!("fn {name}(")), "suites.txt: {test} is missing");
    }
}

#[test]
fn a_resumed_run_only_repeats_what_has_not_passed_on_the_same_files() {
    let script = "
        run --resume; column 4
        run --resume '*d'
        run --resume good
        run good
        touch new; run --list good; run --resume good
        run unknown";

    let expected = "130 good bad\ngood | passed bad | FAILED stop | unfinished late | not run\n\
                    1 bad\n0\n0 good\n0\n0 good\n2\n";
    assert_prints(&format!("{REPOSITORY}{script}"), expected);
}

#[test]
fn a_suite_is_affected_until_it_passes_on_its_present_folders() {
    let script = "
        touch one/new; run --list --since HEAD good late; column 6
        run good -- part; run --affected good
        touch two/new; commit; run --affected good
        echo changed >one/file; run --affected good
        rm one/file; run --affected good";

    let expected = "0\ngood | yes late | no\n0 good part\n0 good\n0\n0 good\n0 good\n";
    assert_prints(&format!("{REPOSITORY}{script}"), expected);
}

#[test]
fn the_runner_selects_tests_and_reports_their_failures() {
    let script = r#"
        work=$(mktemp -d); trap 'rm -rf "$work"' EXIT; cd "$work"
        mkdir package; export QUEUE=$work
        echo '[ "$1" != --list ] || exec printf "%s: test\n" bad good slow
            [ "$2 $FROM_CARGO ${PWD##*/}" = "good $0 package" ]' | tee package/unit-1 >package/hosts-1
        chmod +x package/*

        for program in ./unit-1 ./hosts-1; do
            (cd package; FROM_CARGO=$program SKIPPED=slow ON_HOSTS=good "$0/scripts/runner.sh" --collect $program)
        done
        "$0/scripts/runner.sh" >&2 || echo failure
        awk '{ print $4, $1 }' results | sort"#;

    assert_prints(script, "failure\nbad FAILED\ngood passed\ngood passed\n");
}

#[test]
fn the_build_of_the_gate_rejects_lints_and_broken_documentation() {
    let script = r#"
        work=$(mktemp -d); trap 'rm -rf "$work"' EXIT; cd "$work"
        mkdir src; printf '[package]\nname = "example"\nedition = "2024"\n' >Cargo.toml
        echo 'disallowed-methods = ["std::process::id"]' >clippy.toml

        for code in '' 'pub fn f() -> u32 { std::process::id() }' '#[test] fn f() { return; }' \
            '/** [missing] */ fn _private() {}'; do
            echo "$code" >src/lib.rs
            RUSTC_WORKSPACE_WRAPPER=$0/scripts/rustc.sh cargo build --all-targets 2>log && echo accepted
            grep -Eo 'disallowed method|unneeded .return|unresolved link' log | uniq
            rm -r target
        done"#;

    assert_prints(script, "accepted\ndisallowed method\nunneeded `return\nunresolved link\n");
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

/// Returns the values of a field in the table of suites.
fn values(field: &str) -> Vec<String> {
    let table = fs::read_to_string(Path::new(TESTS).join("suites.txt")).expect("the table exists");
    let values = table.lines().filter_map(|line| line.strip_prefix(field));
    values.map(|value| value.trim().to_owned()).collect()
}

/// Checks the output of a script, whose `$0` is the folder of the suites.
fn assert_prints(script: &str, expected: &str) {
    #[allow(clippy::disallowed_methods, reason = "the script is the subject of the test")]
    let mut command = Command::new("bash");
    command.args(["-ec", script, TESTS]);
    for name in ["CARGO_TARGET_DIR", "DEBIAN", "PROGRAMS", "SCRIPTS"] {
        command.env_remove(name);
    }
    let output = command.output().expect("bash is installed");

    assert_eq!(String::from_utf8_lossy(&output.stdout), expected, "{output:?}");
}
