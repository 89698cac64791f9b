#!/bin/bash
# ovn.sh STEP ARGUMENT…: sets up OVN on simulated hosts, with the userspace datapath, which needs no kernel module.
# Each host gets eth1 on the uplink, and eth2 for the tunnels. Odd and even hosts have these in different subnets.
set -eu
DAEMON=(--detach --no-chdir -vconsole:off -vsyslog:off)
CENTRAL=10.0.0.1

# switch FOLDER: makes the switch the router of the tunnels, the gateway of the uplink, and the outside world.
switch() {
    for bridge in uplink tunnels0 tunnels1; do
        ip link add $bridge up type bridge mcast_snooping 0
    done
    # Otherwise, the MAC address of a gateway would change with the ports of its bridge.
    ip link set uplink address 02:00:00:00:01:00
    for subnet in 0 1; do
        ip link set tunnels$subnet address 02:00:00:00:02:0$subnet
        ip address add 10.87.$subnet.250/24 dev tunnels$subnet
    done
    ip address add 198.51.100.1/24 dev uplink
    ip address add 2001:db8::1/64 dev uplink nodad
    ip route add 203.0.113.0/24 dev uplink
    ip address add 192.0.2.1/32 dev lo
    ip address add 2001:db8:ff::1/128 dev lo
    echo 1 | tee /proc/sys/net/ipv4/ip_forward >/proc/sys/net/ipv6/conf/all/forwarding
    dnsmasq --conf-file=/dev/null --pid-file= --log-facility=/dev/null --no-resolv --no-hosts --local=/#/ \
        --bind-interfaces --listen-address=198.51.100.1 --host-record=outside.test,192.0.2.1,2001:db8:ff::1
    mkdir -p "$1"
    echo outside >"$1/index.html"
    busybox httpd -h "$1"
}

# cables NUMBER PID: connects the host with this first process to the switch.
cables() {
    cable "u$1" eth1 uplink "$2"
    cable "t$1" eth2 "tunnels$(($1 % 2))" "$2"
}

cable() {
    # The port of a host that has just ended may still exist.
    ip link delete "$1" 2>/dev/null || :
    ip link add "$1" master "$3" up type veth peer name "$2" netns "$4"
    # The userspace datapath does not complete checksums.
    ethtool --offload "$1" tx off >/dev/null
}

# host NUMBER FOLDER: starts the services of a host, whose databases and logs are in the folder.
host() {
    mkdir -p "$2" /run/openvswitch /run/ovn
    mount --bind "$2" /var/log/ovn
    if [ "$1" = 1 ]; then
        database nb 6641 OVN_Northbound
        database sb 6642 OVN_Southbound
        ovn-northd "${DAEMON[@]}" --pidfile --log-file=/var/log/ovn/ovn-northd.log
    fi
    chassis "$1"
}

# database NAME PORT SCHEMA: starts a database of OVN. As in Debian's service, its tables can add ports with TLS.
database() {
    local file=/var/log/ovn/$1.db
    [ -e "$file" ] || ovsdb-tool create "$file" "/usr/share/ovn/ovn-$1.ovsschema"
    ovsdb-server "$file" "${DAEMON[@]}" --log-file="/var/log/ovn/$1.log" --pidfile="/run/ovn/$1.pid" \
        --unixctl="/run/ovn/$1.ctl" --remote="punix:/run/ovn/ovn$1_db.sock" --remote="ptcp:$2:$CENTRAL" \
        --remote="db:$3,${1^^}_Global,connections" --private-key="db:$3,SSL,private_key" \
        --certificate="db:$3,SSL,certificate" --ca-cert="db:$3,SSL,ca_cert"
}

chassis() {
    local file=/var/log/ovn/switch.db subnet=10.87.$(($1 % 2))
    [ -e $file ] || ovsdb-tool create $file
    ovsdb-server $file "${DAEMON[@]}" --pidfile --log-file=/var/log/ovn/switch.log --remote=punix:/run/openvswitch/db.sock
    # The userspace datapath only ends a tunnel whose address is on one of its bridges.
    ovs-vsctl --no-wait init -- set open_vswitch . other_config:n-{handler,revalidator}-threads=1 \
        external_ids:{system-id,hostname}="$(hostname)" external_ids:ovn-remote=tcp:$CENTRAL:6642 \
        external_ids:ovn-encap-type=geneve external_ids:ovn-encap-ip="$subnet.$1" \
        external_ids:ovn-bridge-datapath-type=netdev \
        -- --may-exist add-br br-int -- set bridge br-int datapath_type=netdev fail_mode=secure \
        -- --may-exist add-br br-phy -- --may-exist add-port br-phy eth2 \
        -- set bridge br-phy datapath_type=netdev other_config:hwaddr="02:00:00:00:03:$(printf %02x "$1")"
    # The kernel still receives all frames on these interfaces, and would answer ARP with the wrong MAC address.
    for interface in eth1 eth2; do
        echo 8 >/proc/sys/net/ipv4/conf/$interface/arp_ignore
        echo 1 | tee /proc/sys/net/ipv4/conf/$interface/rp_filter >/proc/sys/net/ipv6/conf/$interface/disable_ipv6
        ip link set $interface up
    done
    ovs-vswitchd "${DAEMON[@]}" --pidfile --log-file=/var/log/ovn/ovs-vswitchd.log
    ip address add "$subnet.$1/24" dev br-phy
    ip link set br-phy up
    ip route add 10.87.0.0/16 via "$subnet.250"
    ip route replace default via 10.0.0.250
    ovn-controller "${DAEMON[@]}" --pidfile --log-file=/var/log/ovn/ovn-controller.log
}

"$@"
