#!/bin/bash
# dependencies.sh [--complete]: checks the rules of deny.toml. If a check is impossible on this machine, the script prints
# one line with the reason, and only fails with --complete. All other output goes to stderr.
. "$(dirname "$(readlink -f "$0")")/common.sh"
exec 3>&1 >&2
mode=${1-}

end_incomplete() {
    echo "$1" >&3
    [ "$mode" != --complete ]
    exit
}

# Compiling cargo-deny would take many minutes, so only a prebuilt one is installed. tidy checks the most important bans.
PATH=$PATH:$target/cargo-deny/bin
if ! command -v cargo-deny >/dev/null; then
    if ! command -v micromamba >/dev/null; then
        end_incomplete "nothing was checked, because neither cargo-deny nor micromamba is in PATH"
    elif ! micromamba create --yes --quiet --prefix "$target/cargo-deny" --override-channels --channel conda-forge cargo-deny; then
        end_incomplete "nothing was checked, because micromamba could not install cargo-deny"
    fi
fi

cargo-deny --locked check --hide-inclusion-graph bans licenses sources

# cargo-deny has the same exit status for a finding and for a failed download, so git tests the connection first.
options=(--locked)
omitted=
if ! GIT_TERMINAL_PROMPT=0 timeout 10 git ls-remote https://github.com/RustSec/advisory-db HEAD >/dev/null; then
    if ! compgen -G "${CARGO_HOME:-$HOME/.cargo}/advisory-dbs/advisory-db-*/.git" >/dev/null; then
        end_incomplete "advisories and yanked crates were not checked, because the database of advisories is unreachable"
    fi
    options+=(--offline)
    omitted="advisories were only checked against a cached copy, because their database is unreachable"
fi

# cargo-deny finds yanked crates in cargo's copy of the index, which builds with a lock file do not refresh.
if ! CARGO_NET_RETRY=1 timeout 60 cargo update --dry-run --quiet; then
    omitted+="${omitted:+; }yanked crates were only checked against a cached index, because cargo could not refresh it"
fi

cargo-deny "${options[@]}" check --deny index-failure advisories
[ -z "$omitted" ] || end_incomplete "$omitted"
