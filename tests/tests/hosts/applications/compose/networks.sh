# The steps of the tests of networks, which follow steps.sh. Each service serves its host name on port 80.

# stack NAME: writes the services and networks from the input into a stack, and enters its directory.
stack() {
    mkdir -p ~/"$1"
    cd ~/"$1" || exit
    { echo 'x-a: &a {image: busybox, init: true, command: httpd -f -p 80 -h /etc}'; cat; } >compose.yaml
}

# reaches SERVICE HOST WANTED: checks which service answers at a name or an address.
reaches() { prints "^$3\$" inside "$1" "timeout 3 wget -qO- $2/hostname"; }
# misses SERVICE ADDRESS: checks that a connection fails, although the client runs.
misses() { prints '^failed$' inside "$1" "timeout 1 wget -qO- $2/hostname || echo failed"; }
address() { inside "$1" "ip -4 -o address show ${2:-eth0}" | grep -oP 'inet \K[0-9.]+'; }
gateway() { inside "$1" 'ip route' | awk '/^default/ { print $3; exit }'; }

write_tiers() {
    stack tiers <<'END'
services:
  web: {<<: *a, cap_add: [NET_ADMIN], networks: [front], ports: ["8080:80"]}
  app: {<<: *a, networks: [front, back]}
  db: {<<: *a, cap_add: [NET_ADMIN], networks: [back]}
networks: {front: , back: {internal: true}}
END
}

check_tiers() {
    reaches web app app
    reaches app db db
    reaches db app app
    misses web "$(address db)"
    misses db "$(address web)"

    # The gateway would route between neighbours.
    inside web "ip route add $(address db) via $(gateway web)"
    inside db "ip route add $(address web) via $(gateway db)"
    misses web "$(address db)"

    inside app 'ping -c 1 -W 3 10.0.0.250'
    rejected '100% packet loss' inside db 'ping -c 1 -W 1 10.0.0.250'
    rejected 'refused' inside db 'timeout 3 wget -qO- 10.0.0.1:8443'
}

# The services first share all networks, as in release 0.5.
separate_networks() {
    write_tiers
    mv compose.yaml ../separate.yaml
    sed -E 's/\[(front|back)\]/[front, back]/' ../separate.yaml >compose.yaml
    lxc compose up
    reaches web db db
    before=$(address db; inside db 'touch /note; pidof httpd')

    cp ../separate.yaml compose.yaml
    prints 'Adjust db' steps up
    test "$(address db; inside db 'test -e /note; pidof httpd')" = "$before"
    check_tiers
    prints '^web$' curl -s 10.0.0.1:8080/hostname
    reaches app 10.0.0.1:8080 web

    # The rules of a service that the command does not name must follow.
    sed -i 's/\[front\]/[front, back]/' compose.yaml
    prints '^Adjust web Adjust db ' steps up web
    reaches web db db
    cp ../separate.yaml compose.yaml
    prints '^Adjust web Adjust db ' steps up web
    prints '^Stack tiers is up' steps up
}

# Prepares the project of a team, and makes the client that of its tenant.
become_tenant() {
    lxc network create teamnet ipv6.address=none
    lxc project create team --storage local --network teamnet
    lxc project set team restricted=true restricted.snapshots=allow restricted.images.servers=10.0.0.250
    token=$(lxc config trust add --name tenant --restricted --projects team --quiet)

    export LXD_CONF=~/tenant
    lxc remote add hub "$REGISTRY" --protocol=oci
    lxc remote add work "$token" --project team
    lxc remote switch work
    lxc() { command lxc --project team "$@"; }
}
as_administrator() { env -u LXD_CONF lxc "$@"; }

separate_networks_of_tenant() {
    become_tenant
    write_tiers
    lxc compose up
    check_tiers
}

write_edge_and_shop() {
    stack edge <<'END'
services:
  proxy: {<<: *a, networks: [proxy], ports: ["8080:80"]}
networks: {proxy: {name: proxy}}
END
    stack shop <<'END'
services:
  web: {<<: *a, container_name: shop_web, networks: {default: , proxy: {aliases: [shop.example.test]}}}
  db: {<<: *a}
networks: {proxy: {external: true}}
END
}

check_shared() {
    cd ~/shop || exit
    eventually reaches web proxy proxy
    reaches web db db
    inside web 'ping -c 1 -W 3 10.0.0.250'
    prints '^1$' inside web 'grep -c nameserver /etc/resolv.conf'
    private=("$(address web)" "$(address db)")

    cd ~/edge || exit
    for name in web shop_web shop.example.test web.shop.lxd; do
        eventually reaches proxy $name web
    done
    rejected 'bad address' inside proxy 'wget -qO- db'
    misses proxy "${private[0]}"
    misses proxy "${private[1]}"
    shared=$(address proxy eth1)

    cd ~/shop || exit
    misses db "$shared"
}

# Prints the host name of a service, as the proxy of the administrator reaches it.
from_proxy() { as_administrator exec proxy --project edge -- timeout 3 wget -qO- "$1/hostname"; }

share_network() {
    write_edge_and_shop
    (cd ~/edge && lxc compose up --target node1)
    lxc compose up --target node2
    check_shared
    prints '^proxy$' curl -s 10.0.0.1:8080/hostname
    reaches web 10.0.0.1:8080 proxy
    prints '^Stack shop is up in project shop$' steps up

    lxc compose down
    lxc move web --target node1 --project shop
    lxc compose up
    check_shared
}

join_as_tenant() (
    become_tenant
    stack wiki <<'END'
services:
  wiki: {<<: *a, networks: {proxy: {aliases: [bank.example.test]}}}
networks: {proxy: {external: true}}
END
    rejected 'ask an administrator' lxc compose up
    as_administrator project set team restricted.networks.access=teamnet,proxy
    lxc compose up
    eventually reaches wiki proxy proxy

    eventually prints '^wiki$' from_proxy wiki
    rejected 'bad address' from_proxy bank.example.test
    lxc compose down --volumes
    as_administrator project set team restricted.networks.access=teamnet
)

restore_shared() {
    echo secret | lxc backup target add offsite ~/repository
    lxc backup create offsite --all

    cd ~/edge || exit
    prints 'network proxy stays' sh -c 'lxc compose down --volumes 2>&1'
    cd ~/shop || exit
    reaches web db db
    lxc compose down --volumes
    lxc network delete proxy

    lxc backup restore offsite --all
    eventually lxc exec proxy --project edge -- true
    eventually inside web true
    eventually inside db true
    check_shared
}

protect_shared() {
    lxc protect create standard replicas.count=1 replicas.interval=10s
    write_edge_and_shop
    (cd ~/edge && lxc compose up --target node1)
    lxc compose up --target node3 --policy standard
}

check_failover() {
    cd ~/shop || exit
    WAIT=120 eventually prints '^RUNNING,node[12] RUNNING,node[12]$' sh -c 'lxc list --project shop -f csv -c sL | xargs'
    check_shared
}

fix_addresses_and_names() {
    stack home <<'END'
services:
  hole:
    <<: *a
    mac_address: 02:42:ac:11:00:02
    ports: ["53:80", "53:53/udp"]
    networks: {default: {ipv4_address: 172.20.0.200, aliases: [db.internal.test]}}
  app: {<<: *a, dns: 127.0.0.1, extra_hosts: ["host.docker.internal:host-gateway", "nas:172.20.0.200"]}
  web: {<<: *a}
  job: {<<: *a, network_mode: none}
networks: {default: {ipam: {config: [{subnet: 172.20.0.0/24}]}}}
END
    lxc compose up
    prints '^172.20.0.200$' address hole
    prints '^02:42:ac:11:00:02$' inside hole 'cat /sys/class/net/eth0/address'
    lacks eth inside job 'ip -o link'
    for name in nas hole db.internal.test; do
        reaches app $name hole
    done
    prints '^172.20.0.1\s+host.docker.internal$' inside app 'cat /etc/hosts'

    # The bridge keeps its DNS server beside the published port.
    prints '^hole$' curl -s 10.0.0.1:53/hostname
    prints '^hole$' curl -s 127.0.0.1:53/hostname
    reaches web 10.0.0.1:53 hole
    reaches web db.internal.test hole

    # The host has no other DNS server, so only the names below the alias are refused.
    inside web 'nslookup -type=aaaa db.internal.test. 2>&1 || :' >../answer
    rejected '' grep -E 'REFUSED|NXDOMAIN|timed out' ../answer
    prints 'REFUSED' inside web 'nslookup -type=a www.db.internal.test. 2>&1 || :'

    lxc network create host ipv4.address=10.99.0.1/24 ipv4.nat=true ipv6.address=none
    sed -i 's/network_mode: none/network_mode: host/' compose.yaml
    lxc compose up
    prints '^10.99.0.1$' gateway job
    prints '^job$' curl -s "$(address job)/hostname"
    reaches job web web
    reaches web job job
}
