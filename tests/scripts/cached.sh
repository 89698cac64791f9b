# cached.sh: keeps the root file systems of tests in target/vm. Needs the variables here and target.
. "${here:?}/scripts/suite.sh"

# cached NAME SCRIPT [ARGUMENT…]: prints the folder that a script has filled. The script only runs again if it or its
# arguments have changed. Each release of Debian has its own folders.
cached() (
    local sources=("$here/scripts/$2")
    [[ $2 != *machine.sh ]] || sources+=("$here/scripts/machine/common.sh")
    local folder
    folder=${target:?}/vm/$1$DEBIAN-$({ cat "${sources[@]}"; echo "${*:3}"; } | sha256sum | cut -c 1-12)

    # Another suite may be filling the same folder. The lock ends with this subshell.
    mkdir -p "$target/vm"
    exec 9>"$target/vm/$1$DEBIAN.lock"
    flock 9 || return

    if [ ! -d "$folder" ]; then
        rm -rf "$target/vm/$1$DEBIAN"-*
        mkdir -p "$folder.new"
        unshare --mount bash "$here/scripts/$2" "$folder.new" "${@:3}" >&2 9>&- || return
        mv "$folder.new" "$folder"
    fi
    echo "$folder"
)

# Prints the folder of an image of Debian with Docker and cloud-init.
docker_image() {
    local packages=docker.io,apparmor,busybox-static,cloud-init
    [ "$DEBIAN" = 12 ] || packages+=,docker-cli
    cached docker debian.sh $packages
}
