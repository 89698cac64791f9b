#!/bin/bash
# vm.sh [PART]: tests containers on an emulated Debian host with systemd, cgroup v2 and AppArmor.
# Needs root. An argument selects one of the parts, which tests/suites.txt describes. Without one, all but `hardware` run.
# Nothing of this exists on the simulated hosts of the other tests.
# DEBIAN=13 selects Debian 13 for the host and its guests. PROGRAMS=DIR tests the lxd and lxc in DIR instead of a build.
# The script `encryption` needs a debug build for its failpoint.
. "$(dirname "$0")/../common.sh"
only=${1-}
parts='guests|host|networks|replicas|applications|ceph|sites|machines|hardware'
[[ $only =~ ^($parts)?$ ]] || { echo "Usage: $0 [$parts]" >&2; exit 2; }
. tests/scripts/cached.sh
selected() { [ "${only:-$1}" = "$1" ]; }
[ -n "${PROGRAMS-}" ] || build
programs=$(readlink -f "${PROGRAMS:-$target/debug}")

# The parts with ZFS share the host of the machines in Debian 13, because that module takes long to build.
needs_zfs() {
    selected host || selected replicas || selected sites || { selected applications && [ "$DEBIAN" = 13 ]; }
}
if [ "$only" = hardware ]; then
    root=$(cached hardware vm/root.sh hardware)
elif selected machines || { needs_zfs && [ "$DEBIAN" = 13 ]; }; then
    root=$(cached qemu vm/root.sh qemu)
elif needs_zfs; then
    root=$(cached zfs vm/root.sh zfs)
else
    root=$(cached root vm/root.sh)
fi

# The host sees this directory as /srv.
work=$(mktemp -d)
trap 'kill $(jobs -p) 2>/dev/null || :; rm -rf "$work"' EXIT
mkdir "$work/srv"
cp "$here"/scripts/docker.{sh,yaml} "$here"/scripts/vm/{backups,common,network,quotas,storage,zvols}.sh "$work/srv"
(cd "$here/tests" && cp --parents hosts/absence.sh "$work/srv")
# Offers the image in a folder to the host under a name.
offer() {
    cp "$2/lxd.tar.xz" "$work/srv/$1.tar.xz"
    cp "$2/rootfs.squashfs" "$work/srv/$1.squashfs"
}
image=$(cached busybox image.sh)
offer busybox "$image"
# The package contains the programs of the debug build, which are much faster to build.
# The host would need minutes to decompress xz.
PROGRAMS=$programs lxd-server/debian/build --fast --compress-type gz --compress-system --output "$work/lxd.deb"
mv "$work/lxd.deb" "$work/srv"

# Runs until the host shuts down or restarts. The arguments are passed to QEMU.
# With random addresses, QEMU would translate a program again each time it is started.
boot() {
    local options="console=ttyS0 root=/dev/vda rw quiet panic=-1 systemd.show_status=false norandmaps mitigations=off"
    # With two processors, Linux would read the time from the emulated HPET, which is slow.
    options+=" tsc=reliable"
    # Ubuntu's defaults, which a kernel ignores if it lacks them. Debian 13 only has the first, and Debian 12 neither.
    for name in unconfined userns; do options+=" sysctl.kernel.apparmor_restrict_unprivileged_$name=1"; done

    # With two processors, QEMU 7.2 can run outdated code after Linux 6.12 has patched itself, which ends in a panic.
    local processors=2
    [ "$DEBIAN" = 12 ] || processors=1

    /usr/lib/qemu/virtiofsd --socket-path="$work/files" -o source="$work/srv" >"$work/files.log" 2>&1 &
    until [ -e "$work/files" ]; do sleep 0.1; done
    qemu-system-x86_64 -M q35 -accel tcg,thread=multi -cpu max -smp $processors -m 3G -nographic -nodefaults -no-reboot \
        -serial stdio -kernel "$root/vmlinuz" -initrd "$root/initrd" \
        -append "$options systemd.setenv=DEBIAN=$DEBIAN" \
        -drive "file=$work/disk,format=raw,if=virtio" \
        -object memory-backend-memfd,id=memory,size=3G,share=on -numa node,memdev=memory \
        -chardev "socket,id=files,path=$work/files" -device vhost-user-fs-pci,chardev=files,tag=srv "$@" </dev/null
    wait $!
    rm "$work/files"
}
# Prepares new namespaces, in which this machine has the address 10.0.0.1 for a host from boot_connected.
connect() {
    mount -t tmpfs tmpfs /run
    ip link set lo up
    ip tuntap add wire mode tap
    ip address add 10.0.0.1/24 dev wire
    ip link set wire up
}
boot_connected() {
    boot -netdev tap,id=wire,ifname=wire,script=no,downscript=no -device virtio-net-pci,netdev=wire,romfile= "$@"
}
export -f boot connect boot_connected
export here programs root work
isolated() { unshare --net --pid --mount-proc --kill-child bash "$here/scripts/vm/$1" "${@:2}"; }
fail() {
    echo "The test has failed after $SECONDS s" >&2
    exit 1
}

# Gives the host a new disk, and the script that it runs after each start.
install_host() {
    cp --sparse=always "$root/disk" "$work/disk"
    cp "$here/scripts/vm/$1" "$work/srv/host.sh"
    rm -f "$work/srv/passed"
}

# Offers programs of this machine to the host in /srv/bin, and their libraries in /srv/lib.
lend() {
    mkdir -p "$work"/srv/{bin,lib}
    for program in $(type -P "$@"); do
        cp "$program" "$work/srv/bin"
        ldd "$program" | awk '$2 == "=>" { print $3 }' | xargs cp --update --target-directory "$work/srv/lib"
    done
}

if selected guests; then
    image=$(docker_image)
    offer docker "$image"
    install_host guests.sh
    boot
    [ -e "$work/srv/passed" ] || fail
fi
if selected host; then
    image=$(cached debian debian.sh)
    offer debian "$image"
    lend restic
    install_host host.sh
    boot
    [ ! -e "$work/srv/restarted" ] || boot
    [ -e "$work/srv/passed" ] || fail
    isolated cluster.sh || fail
fi
if selected networks; then
    lend ping tcpdump wg ovsdb-{client,server,tool} ovs-{appctl,vsctl,vswitchd} ovn-{appctl,controller,nbctl,northd,sbctl}
    cp /usr/share/openvswitch/vswitch.ovsschema /usr/share/ovn/ovn-{nb,sb}.ovsschema "$here/scripts/vm/checks.sh" "$work/srv"
    for script in ${SCRIPTS:-vlans repairs ovn encryption}; do
        cp "$here/scripts/vm/$script.sh" "$work/srv"
        echo "$script" >>"$work/srv/scripts"
    done
    install_host networks.sh
    boot
    [ -e "$work/srv/passed" ] || fail
fi
if selected replicas; then
    install_host replicas.sh
    boot
    [ -e "$work/srv/passed" ] || fail
fi
if selected applications; then
    lend curl docker-registry skopeo umoci
    (cd "$here/tests" && cp --parents hosts/checks.sh hosts/applications/compose/steps.sh "$work/srv")
    install_host applications.sh
    boot
    [ -e "$work/srv/passed" ] || fail
fi
# boot_hypervisor SCRIPT [ARGUMENT…]: runs a script on a host that has the image of a virtual machine.
boot_hypervisor() {
    image=$(cached machine machine.sh)
    cp "$image"/{lxd.tar.xz,disk.qcow2} "$work/srv"
    install_host "$1"

    # QEMU 7.2 freezes when the KVM of its host boots a guest.
    emulator=$(cached emulator vm/emulator.sh)
    PATH=$emulator/run:$PATH boot "${@:2}"
    [ -e "$work/srv/passed" ] || fail
}
if selected machines; then
    boot_hypervisor machines.sh
fi
if [ "$only" = hardware ]; then
    truncate --size 8M "$work"/{nvme,stick}
    boot_hypervisor hardware.sh -device intel-iommu,intremap=on,caching-mode=on \
        -device pcie-root-port,id=one,chassis=1 -device pcie-root-port,id=two,chassis=2 \
        -drive "file=$work/nvme,format=raw,if=none,id=nvme" -device nvme,bus=one,drive=nvme,serial=passed \
        -device bochs-display,bus=two,addr=0.0,multifunction=on,romfile= -device ich9-intel-hda,bus=two,addr=0.1 \
        -drive "file=$work/stick,format=raw,if=none,id=stick" -device qemu-xhci -device usb-storage,drive=stick
fi
# Runs a script on a host that is a client of Ceph.
boot_with_ceph() {
    local disk=$here/scripts/vm/ceph-disk.sh
    [ "$root/ceph-disk" -nt "$disk" ] || unshare --mount bash "$disk" "$root"
    isolated ceph-cluster.sh "$1" || fail
}
if selected ceph; then
    lend restic
    boot_with_ceph ceph.sh
fi
if selected sites; then
    boot_with_ceph sites.sh
fi
echo "The test has passed after $SECONDS s" >&2
