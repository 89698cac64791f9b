# common.sh: the settings and builds that the demo and the suites share. It changes to the root of the repository.
set -eu
[ -z "${PROGRAMS-}" ] || PROGRAMS=$(readlink -f "$PROGRAMS")
here=$(readlink -f "$(dirname "${BASH_SOURCE[0]}")/..")
cd "$here/.."
target=$(readlink -m "${CARGO_TARGET_DIR:-target}")
command -v cargo >/dev/null || PATH=$HOME/.cargo/bin:$PATH

# Incremental compilation slows down a first build. Once a plain cargo command has used it, the scripts share that build.
compgen -G "$target/debug/incremental/*" >/dev/null || export CARGO_INCREMENTAL=${CARGO_INCREMENTAL:-0}

# build [OPTION…]: builds the programs. With the whole workspace, dependencies have the same features as in the tests.
build() {
    cargo build --locked --workspace --bin lxd --bin lxd-agent --bin lxc "$@"
}

# program dev|release NAME [ARGUMENT…]: builds and runs a program of the package `tests`.
program() {
    build --profile "$1" --bin "$2"
    "$target/${1/dev/debug}/$2" "${@:3}"
}

# nextest [OPTION…]: runs tests with cargo-nextest, which is installed if it is missing.
nextest() {
    cargo nextest --version >/dev/null 2>&1 || cargo install --locked cargo-nextest
    cargo nextest run --locked --workspace "$@"
}

# hosts [OPTION…]: runs the tests that suites.txt lists for the present suite, with the real timers.
hosts() {
    LXD_TIMER_SCALE=1 nextest --test hosts --filterset "test(/$SUITE_TESTS/)" "$@"
}

# Provides target/offsite/bin/rclone. Debian's has no S3 server, so unless a newer one is in PATH, micromamba installs it.
install_rclone() {
    if [ -e target/offsite/bin/rclone ]; then
        return
    elif rclone serve s3 --help 2>/dev/null | grep -q -- --auth-key; then
        mkdir -p target/offsite/bin
        ln -sf "$(command -v rclone)" target/offsite/bin/rclone
    elif command -v micromamba >/dev/null; then
        micromamba create --yes --quiet --prefix "$PWD/target/offsite" --channel conda-forge rclone
    else
        echo "The suite needs rclone 1.65 or later, or micromamba, in PATH." >&2
        exit 1
    fi
}

# Installs the OpenID Connect provider of tests/oidc into target/sso.
install_provider() {
    if ! node --eval 'process.exit(parseInt(process.versions.node) < 20 ? 1 : 0)'; then
        echo "The suite needs Node 20 or later, and npm, in PATH." >&2
        exit 1
    fi

    mkdir -p target/sso
    cp -r tests/oidc/. target/sso
    (cd target/sso && npm ci --ignore-scripts --no-audit --no-fund)
    # The tests start programs without this PATH.
    ln -sf "$(node --print process.execPath)" target/sso/node
}

# Prints the first requirement of simulated hosts that this machine lacks.
missing_for_hosts() {
    if [ "$(id -u)" != 0 ]; then
        echo root
    elif ! unshare --net --uts --pid --fork --mount-proc true 2>/dev/null; then
        echo namespaces
    elif ! findmnt --types cgroup,cgroup2 --options rw >/dev/null; then
        echo writable cgroups
    elif [ ! -w /dev/loop-control ]; then
        echo loop devices
    fi
}

# pattern FIELD: prints a regular expression that matches each value of a field in suites.txt.
pattern() {
    sed -n "s/^$1  *//p" tests/suites.txt | paste --serial --delimiters '|'
}
