# The steps of the tests of `network_mode: service:NAME`, which follow networks.sh.

write_tunnel() {
    stack tunnel <<'END'
services:
  vpn: {<<: *a, container_name: gate, cap_add: [NET_ADMIN], ports: ["8080:81"], environment: [VERSION=1]}
  client:
    <<: *a
    command: httpd -f -p 81 -h /data
    healthcheck: {test: 'wget -qO- 127.0.0.1/hostname', interval: 1s, start_period: 60s}
    pre_stop: [{command: sh -c 'ls /sys/class/net >/data/nics', user: "0"}]
    user: "1000"
    network_mode: container:gate
    volumes: [./data:/data]
  web: {<<: *a}
END
    mkdir -p data
    echo client >data/hostname
}

namespace() { inside "$1" 'readlink /proc/self/ns/net'; }
is_joined() { inside client 'wget -qO- 127.0.0.1:81/hostname' && test "$(namespace client)" = "$(namespace vpn)"; }

check_tunnel() {
    eventually is_joined
    reaches client 127.0.0.1 vpn
    reaches client web web
    reaches web gate:81 client
    prints '^vpn eth0 lo$' inside client 'echo $(hostname; ls /sys/class/net | grep -E "^(eth|lo)")'
}

share_namespace() {
    write_tunnel
    lxc compose up
    check_tunnel
    prints '^client$' curl -s 10.0.0.1:8080/hostname
    misses web client:81
    prints '^Stack tunnel is up' steps up
    prints '^client$' lxc compose run --rm client wget -qO- 127.0.0.1:81/hostname

    # The routes and the name servers of the provider apply, and the client cannot change them.
    inside vpn 'echo nameserver 127.0.0.53 >/etc/resolv.conf; ip route add unreachable 10.0.0.250'
    prints '^nameserver 127.0.0.53$' inside client 'cat /etc/resolv.conf'
    rejected 'No route' inside client 'timeout 3 wget -qO- 10.0.0.250:5000'
    rejected 'not permitted' lxc compose exec -u root client ip route del unreachable 10.0.0.250
    rejected 'has no NICs' lxc config device add client second nic nictype=p2p --project tunnel
}

follow_provider() {
    lxc config device add vpn lan nic nictype=macvlan parent=eth0 name=eth1 --project tunnel
    lxc stop vpn --project tunnel
    lxc config device remove vpn lan --project tunnel
    prints '^client,STOPPED$' lxc list client -f csv -c ns --project tunnel
    rejected 'because it is not running' lxc start client --project tunnel
    lxc start vpn --project tunnel
    check_tunnel
    prints '^lo$' inside client 'echo $(grep -E "^(eth|lo)" /data/nics)'

    lxc compose restart vpn
    check_tunnel
    sed -i s/VERSION=1/VERSION=2/ compose.yaml
    lxc compose up vpn
    check_tunnel

    # The killed monitor leaves the NIC in the namespace.
    init=$(lxc query '/1.0/instances/vpn/state?project=tunnel' | grep -oP '"pid": \K\d+')
    kill -KILL "$(awk '/^PPid/ { print $2 }' "/proc/$init/status")"
    eventually prints '^client,STOPPED$' lxc list client -f csv -c ns --project tunnel
    lxc compose up
    check_tunnel

    # A service that was stopped on request stays so.
    lxc compose stop client
    lxc restart vpn --project tunnel
    prints '^client,STOPPED$' lxc list client -f csv -c ns --project tunnel
    lxc compose start
}

restore_tunnel() {
    echo secret | lxc backup target add offsite ~/repository
    lxc backup create offsite client --project tunnel
    lxc backup test offsite client --project tunnel

    lxc compose down --volumes
    lxc backup restore offsite --all
    check_tunnel
}

# The containers of a restricted project have separate ids.
share_namespace_as_tenant() {
    lxc network create teamnet ipv6.address=none
    lxc project create team --storage local --network teamnet
    lxc project set team restricted=true restricted.snapshots=allow restricted.images.servers=10.0.0.250
    write_tunnel
    inside() { lxc compose --project team exec "$1" -- sh -ec "$2"; }

    lxc compose --project team up
    check_tunnel
    test "$(inside client 'cat /proc/self/uid_map')" = "$(inside vpn 'cat /proc/self/uid_map')"
    local shared separate
    shared=$(inside client 'cat /proc/self/uid_map')
    separate=$(inside web 'cat /proc/self/uid_map')
    test "$shared" != "$separate"
}

move_tunnel() {
    lxc protect create standard replicas.count=1 replicas.interval=10s
    write_tunnel
    lxc compose up --target node1 --policy standard
    lxc move vpn --stateless --target node3 --project tunnel
    check_tunnel
}

check_tunnel_after_failover() {
    cd ~/tunnel || exit
    WAIT=120 eventually prints '^(RUNNING,node[12] ?){3}$' sh -c 'lxc list --project tunnel -f csv -c sL | xargs'
    check_tunnel
}
