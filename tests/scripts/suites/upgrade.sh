#!/bin/bash
# upgrade.sh [--only TEXT] [--record]: upgrades clusters of each release in CONTRIBUTING.md to the present code. Needs root.
# The programs of a release are built once, and kept in target/releases/COMMIT.
. "$(dirname "$0")/../common.sh"
set -o pipefail

commits=$(sed -n 's/^| `\([0-9a-f]\{7,8\}\)` |.*/\1/p' CONTRIBUTING.md)
for commit in $commits; do
    programs=$target/releases/$commit
    [ -d "$programs" ] && continue
    echo "Building release $commit" >&2
    mkdir -p "$programs.build/programs"
    git archive "$commit" | tar --extract --directory "$programs.build"
    names=(lxd lxc)
    [ ! -d "$programs.build/lxd-server/machines" ] || names+=(lxd-agent)

    # The releases share the builds of their dependencies.
    (cd "$programs.build" && cargo clean --quiet --locked --target-dir ../cargo --workspace &&
        CARGO_INCREMENTAL=0 cargo build --locked --target-dir ../cargo --workspace "${names[@]/#/--bin=}")
    cp "${names[@]/#/$target/releases/cargo/debug/}" "$programs.build/programs"
    mv "$programs.build/programs" "$programs"
    rm -rf "$programs.build"
done
rm -rf "$target/releases/cargo"
program dev upgrade "$@"
