# vlans.sh: tests interfaces with VLANs and of type ipvlan. It needs a daemon with the image busybox.
# All cases run, also after a failure, because the emulated host takes long to start.

within() { lxc exec "$1" -- sh -ec "$2" </dev/null; }
pings() { within "$1" "ping -c 1 -w 30 ${*:2}"; }
is_cut_off() { within "$1" "if ping -c 2 -w 4 $2; then exit 1; fi"; }
# plug INSTANCE ADDRESS KEY=VALUE...: adds the interface eth1, with an address unless that is empty.
plug() {
    lxc config device add "$1" eth1 nic "${@:3}"
    [ -z "$2" ] || within "$1" "ip address add $2/24 dev eth1"
}
unplug() { for name in "$@"; do lxc config device remove "$name" eth1; done; }
rejects() { lxc config device add "$2" eth1 nic "${@:3}" 2>&1 | grep -F "$1"; }
created_vlans() { ip -brief link show type vlan | grep -o '^lxdvn[0-9a-f]*'; }
lacks_created_vlans() { lacks ^lxdvn ip -brief link show type vlan; }
forward() { echo "$3" >"/proc/sys/net/$1/conf/$2/forwarding"; }
eventually() {
    local end=$((SECONDS + 120))
    until "$@"; do
        [ $SECONDS -lt $end ] || return 1
        sleep 1
    done
}

macvlans_share_a_vlan_until_the_last_one_leaves() {
    plug left 10.7.0.11 nictype=macvlan parent=trunk vlan=7 gvrp=true
    plug right 10.7.0.12 nictype=macvlan parent=trunk vlan=7
    ip -details link show "$(created_vlans)" | grep 'id 7 .*GVRP'
    lacks inet ip address show "$(created_vlans)"
    pings left 10.7.0.2
    unplug left
    pings right 10.7.0.2
    lxc stop --force right
    lacks_created_vlans
    lxc start right
    within right 'ip address add 10.7.0.12/24 dev eth1'
    pings right 10.7.0.2
    # A killed monitor runs no hook.
    kill -9 "$(awk '/^PPid:/ { print $2 }' "/proc/$(pid right)/status")"
    eventually lacks_created_vlans
    unplug right
    lxc start right
}

an_existing_vlan_is_used_and_kept() {
    ip link add link trunk name mine type vlan id 7
    for type in macvlan physical; do
        plug left 10.7.0.11 nictype=$type parent=trunk vlan=7
        pings left 10.7.0.2
        lacks_created_vlans
        unplug left
        ip link show mine
    done
    ip link delete mine
}

a_physical_interface_takes_only_its_vlan() {
    plug left 10.7.0.11 nictype=physical parent=trunk vlan=7
    ip link show trunk
    pings left 10.7.0.2
    rejects 'VLAN 7 of "trunk" is in use' right nictype=macvlan parent=trunk vlan=7
    lxc restart --force left
    unplug left
    lacks_created_vlans
    plug left '' nictype=macvlan parent=trunk vlan=7
    rejects 'VLAN 7 of "trunk" is in use' right nictype=physical parent=trunk vlan=7
    unplug left
}

the_host_routes_into_a_vlan() {
    forward ipv6 all 1
    for type in routed ipvlan; do
        plug left '' nictype=$type parent=trunk vlan=7 ipv4.address=10.7.0.11 ipv6.address=fd07::11
        ip route add 10.7.0.0/24 dev "$(created_vlans)"
        ip route add fd07::/64 dev "$(created_vlans)"
        ip -netns site neighbour flush all
        pings left 10.7.0.2
        eventually pings left fd07::2
        unplug left
        lacks_created_vlans
    done
}

ipvlan_in_mode_l3s_is_reachable_and_leaves_nothing() {
    local keys=(nictype=ipvlan parent=trunk 'ipv4.address=192.0.2.11,192.0.2.12' ipv6.address=2001:db8::11 ipv4.host_table=77)
    forward ipv4 trunk 0
    forward ipv6 all 1
    rejects 'IPVLAN in L3S mode requires sysctl net.ipv4.conf.trunk.forwarding=1' left "${keys[@]}"
    silent ip route show dev lo
    forward ipv4 trunk 1
    plug left '' "${keys[@]}"
    ip route show table 77 | grep 192.0.2.12
    # A second instance with the address fails, and the first one stays reachable.
    rejects 'Address already in use' right nictype=ipvlan parent=trunk ipv4.address=192.0.2.11
    pings left 192.0.2.2
    lxc restart --force left
    ip -netns site neighbour flush all
    pings left -I 192.0.2.12 192.0.2.2
    eventually pings left 2001:db8::2
    unplug left
    lacks '192.0.2|2001:db8' ip route show table all dev lo
    silent ip neighbour show proxy
}

ipvlan_in_mode_l2_uses_its_gateway() {
    plug left '' nictype=ipvlan mode=l2 parent=trunk vlan=7 mtu=1400 \
        ipv4.address=10.7.0.11 ipv4.gateway=10.7.0.2 ipv6.address=fd07::11/64 ipv6.gateway=fd07::2
    [ "$(within left 'cat /sys/class/net/eth1/mtu')" = 1400 ]
    ip -netns site neighbour flush all
    pings left 192.0.2.2
    eventually pings left 2001:db8::2
    unplug left
    lacks_created_vlans
}

a_bridge_of_the_host_needs_filtering() {
    ip link add name own up type bridge
    rejects 'VLAN filtering is not enabled in parent bridge "own"' left nictype=bridged parent=own vlan=7
    ip link set own type bridge vlan_filtering 1
    plug left 10.7.0.11 nictype=bridged parent=own vlan=7
    plug right 10.7.0.12 nictype=bridged parent=own vlan=7 vlan.tagged=2-4094
    pings left 10.7.0.12
    unplug left right
    ip link delete own
}

external_interfaces_carry_the_vlans_of_instances() {
    ip address flush dev trunk
    lxc network create site bridge.external_interfaces=trunk ipv4.address=none ipv6.address=none
    plug left 10.7.0.11 network=site vlan=7
    plug right 192.0.2.12 network=site
    ip -netns site neighbour flush all
    pings left 10.7.0.2
    pings right 192.0.2.2
    unplug left right
    lxc network delete site
}

# Starts a member in its own network namespace, with the interfaces of that namespace in /sys.
start_member() {
    ip netns add "$1"
    ip link add "$1" up master underlay type veth peer name wire netns "$1"
    ip -netns "$1" -batch - <<<"address add $2/24 dev wire"$'\nlink set wire up\nlink set lo up'
    systemd-run --quiet --collect --unit "$1" --setenv "LXD_DIR=/var/lib/$1" --property SyslogIdentifier=lxd \
        --property "NetworkNamespacePath=/run/netns/$1" unshare --mount --propagation slave sh -ec "
            mkdir -p /run/sys; mount -t sysfs sysfs /run/sys
            mount --bind /run/sys/class/net /sys/class/net
            mount --bind /run/sys/devices/virtual/net /sys/devices/virtual/net
            exec $(command -v lxd)"
    LXD_DIR=/var/lib/$1 eventually lxd waitready
}

form_vlan_cluster() {
    ip link add name underlay up type bridge
    start_member east 10.1.0.1
    start_member west 10.1.0.2
    lxc config set core.https_address 10.1.0.1:8443
    lxc cluster enable east
    local token
    token=$(lxc cluster add west --quiet)
    LXD_DIR=/var/lib/west lxd init --preseed <<<"cluster: {enabled: true, server_address: '10.1.0.2:8443', cluster_token: '$token'}"
    lxc storage create local dir --all-members
    lxc network create blue ipv4.address=10.5.0.1/24 ipv6.address=none tunnel.cluster.encryption=false
    lxc --quiet image import /srv/busybox.{tar.xz,squashfs} --alias busybox
    lxc --quiet launch busybox left --storage local --target east </dev/null
    lxc --quiet launch busybox right --storage local --target west </dev/null
}

vlans_cross_the_tunnel_and_stay_apart() {
    plug left 10.7.0.11 network=blue vlan=7
    # On a member whose instances have no VLANs, a tag gives no access to those of other members.
    plug right 10.7.0.12 network=blue
    eventually sh -c "ip -netns west -details link show blue | grep 'vlan_filtering 1'"
    is_cut_off right 10.7.0.11
    within right 'ip address flush dev eth1; ip link add link eth1 name tagged type vlan id 7
        ip address add 10.7.0.12/24 dev tagged; ip link set tagged up; ip address add 10.5.0.12/24 dev eth1'
    is_cut_off right 10.7.0.11
    pings right 10.5.0.1
    unplug right

    plug right 10.7.0.12 network=blue vlan=7
    [ "$(within right 'cat /sys/class/net/eth1/mtu')" = 1446 ]
    pings right -s 1418 10.7.0.11
    eventually probes_pass
    # The DHCP server of a VLAN can be on another member.
    within left 'printf "start 10.7.0.50\nend 10.7.0.50\ninterface eth1\nlease_file /tmp/leases\n" >/tmp/dhcp; udhcpd /tmp/dhcp'
    within right 'udhcpc -n -q -t 10 -i eth1 -s /bin/true 2>&1' | grep 'lease of 10.7.0.50'
    unplug right

    plug right 10.5.0.12 network=blue vlan=none vlan.tagged=6-7
    within right 'ip link add link eth1 name tagged type vlan id 7; ip address add 10.7.0.12/24 dev tagged; ip link set tagged up'
    pings right 10.7.0.11
    is_cut_off right 10.5.0.1
    # The daemon restores the VLANs together with a deleted bridge.
    ip -netns west link delete blue
    eventually pings right 10.7.0.11
    is_cut_off right 10.5.0.1
}

a_tag_does_not_pass_the_address_filter() {
    unplug right
    plug right '' network=blue ipv4.address=10.5.0.12 security.ipv4_filtering=true
    within right 'ip link add link eth1 name tagged type vlan id 1; ip address add 10.5.0.99/24 dev tagged; ip link set tagged up'
    is_cut_off right 10.5.0.1
    lacks lladdr ip -netns west neighbour show 10.5.0.99
}

# Runs each case in a subshell, which ends at its first error.
run_cases() {
    local name
    for name in "$@"; do
        $name &
        if wait $!; then continue; fi
        failed_cases+=("$name")
        unplug left || :
        unplug right || :
    done
}

failed_cases=()
ip netns add site
ip link add name trunk up type veth peer name eth0 netns site
ip address add 192.0.2.1/24 dev trunk
ip address add 2001:db8::1/64 dev trunk nodad
ip -netns site -batch - <<LINKS
link set eth0 up
address add 192.0.2.2/24 dev eth0
address add 2001:db8::2/64 dev eth0 nodad
link add link eth0 name tagged up type vlan id 7
address add 10.7.0.2/24 dev tagged
address add fd07::2/64 dev tagged nodad
LINKS
pool=$(lxc profile device get default root pool)
for name in left right; do lxc --quiet launch busybox $name --no-profiles --storage "$pool" </dev/null; done
run_cases macvlans_share_a_vlan_until_the_last_one_leaves an_existing_vlan_is_used_and_kept \
    a_physical_interface_takes_only_its_vlan the_host_routes_into_a_vlan \
    ipvlan_in_mode_l3s_is_reachable_and_leaves_nothing ipvlan_in_mode_l2_uses_its_gateway \
    a_bridge_of_the_host_needs_filtering external_interfaces_carry_the_vlans_of_instances
lxc delete --force left right
ip netns delete site

LXD_DIR=/var/lib/east run_cases form_vlan_cluster vlans_cross_the_tunnel_and_stay_apart a_tag_does_not_pass_the_address_filter
LXD_DIR=/var/lib/east lxc delete --force left right || :
systemctl stop east west || :
for name in east west; do ip netns delete $name; done
ip link delete underlay
echo "Failed cases: ${failed_cases[*]:-none}"
[ ${#failed_cases[@]} = 0 ]
