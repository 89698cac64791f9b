# The functions of the scripts in this folder. They run on node1, and IMAGE is the folder of the small guest.
. "$0/../checks.sh"

# guest NAME LINE: runs a line of shell in an instance.
guest() { lxc exec "$1" -- sh -ec "$2"; }
booted() { eventually guest "$1" true; }
status() { lxc list "^$1\$" --columns s --format csv; }

# small NAME ARGUMENT…: creates a machine on node1 that boots as fast as possible.
small() { lxc init --quiet demo:vm --vm --target node1 -c boot.mode=bios -c limits.memory=256MiB "$@"; }

# everywhere NOUN NAME TYPE KEY [KEY…]: creates a pool or a network. The first key is specific to members.
everywhere() {
    for member in node1 node2 node3; do lxc "$1" create "$2" "$3" ${4:+"$4"} --target $member; done
    lxc "$1" create "$2" "$3" "${@:5}"
}
