#!/bin/bash
# rustc.sh RUSTC ARGUMENT…: compiles a crate of the workspace with the lints of clippy, and checks its documentation. As
# RUSTC_WORKSPACE_WRAPPER, it spares `cargo clippy` and `cargo doc` their own passes over the workspace and its dependencies.
set -eu

# The tests spend most of their time in these libraries. Unlike the settings in Cargo.toml, this does not also optimise the
# tests and programs of their packages, nor slow down the builds of the demo and of an edit.
hot='host_data|lxd_member|lxd_resources|lxd_server|shared_api'
optimisation=()
if [[ "$*" =~ --crate-name\ ($hot)\ .*--crate-type\ lib\  ]]; then
    optimisation=(-Copt-level=1 -Ccodegen-units=1 -Cdebug-assertions)
fi
clippy-driver "$@" "${optimisation[@]}" -Dwarnings

# Tests have no documentation, and cargo's questions about the compiler have no crate.
[[ " $* " != *" --test "* && " $* " = *" --emit="* ]] || exit 0

# The remaining options of rustc concern its output.
shift
options=()
while [ $# -gt 0 ]; do
    case $1 in
    --emit=*) ;;
    --out-dir | -C | -l) shift ;;
    *) options+=("$1") ;;
    esac
    shift
done

pages=$(mktemp --directory)
trap 'rm -r "$pages"' EXIT
rustdoc "${options[@]}" --document-private-items --out-dir "$pages" -Dwarnings
