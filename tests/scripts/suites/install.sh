#!/bin/bash
# install.sh [--debug] [git|package|firewalls]…: installs the programs as users do, on hosts with a minimal Debian. Needs root.
#   git        runs `cargo install --git` for the last commit outside the checkout; forms a cluster and launches containers
#   package    does the same with the Debian package
#   firewalls  checks the warnings and their commands with Debian's ufw, firewalld and Docker
# Without a part, all of them run. --debug makes `cargo install` build without optimisation.
# DEBIAN=13 selects Debian 13 for the hosts. PROGRAMS=DIR packages the programs in DIR instead of a debug build.
. "$(dirname "$0")/../common.sh"
options=() parts=()
for argument; do
    case $argument in
    --debug) options+=(--debug) ;;
    git | package | firewalls) parts+=("$argument") ;;
    *) echo "Usage: $0 [--debug] [git|package|firewalls]..." >&2 && exit 2 ;;
    esac
done
[ ${#parts[@]} -gt 0 ] || parts=(git package firewalls)
. tests/scripts/cached.sh

# The hosts see this directory as /srv.
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
chmod 755 "$work"
bash "$here/scripts/image.sh" "$work"

# The hosts only have the dependencies of the package, which the manual also lists for `cargo install`.
depends=$(sed -n 's/^depends = "$auto, \(.*\)"/\1/p' lxd-server/Cargo.toml | sed 's/ | [^,]*//g; s/,//g')
grep -qF "apt install $depends" man/guide/getting-started.md ||
    { echo "getting-started.md does not install: $depends" >&2 && exit 1; }

# isolated SCRIPT ROOT ARGUMENT…: runs a script in new namespaces, which are the switch of its hosts.
isolated() {
    root=$2 work=$work unshare --net --pid --mount-proc --kill-child bash "$here/scripts/install/$1" "${@:3}"
}

for part in "${parts[@]}"; do
    case $part in
    git)
        # cargo takes the files of a git source for unchanged, and would reuse the crates of an earlier commit.
        for profile in dev release; do
            cargo clean --quiet --locked --workspace --profile $profile --target-dir "$target/install/cargo"
        done
        (cd "$work" && AWS_LC_SYS_NO_JITTER_ENTROPY=1 cargo install "${options[@]}" --git "file://${here%/*}" --root "$work/cargo" \
            --target-dir "$target/install/cargo" lxd-server lxc-cli)
        root=$(cached minimal install/root.sh "$depends")
        isolated cluster.sh "$root" 'install /srv/cargo/bin/* /usr/local/bin'
        ;;
    package)
        [ -n "${PROGRAMS-}" ] || build
        PROGRAMS=${PROGRAMS:-$target/debug} lxd-server/debian/build --fast --output "$work/lxd.deb"
        root=$(cached minimal install/root.sh "$depends")
        isolated cluster.sh "$root" 'dpkg --install /srv/lxd.deb'
        isolated package.sh "$root"
        ;;
    firewalls)
        [ -n "${PROGRAMS-}" ] || build
        install -D --target-directory "$work/programs" "${PROGRAMS:-$target/debug}"/{lxd,lxd-agent,lxc}
        root=$(cached firewalls install/root.sh "$depends" docker.io firewalld ufw)
        for firewall in ufw:nft ufw:legacy firewalld:nft docker:nft docker:legacy; do
            isolated firewall.sh "$root" "${firewall%:*}" "${firewall#*:}"
        done
        ;;
    esac
    echo "The part $part has passed after $SECONDS s" >&2
done
