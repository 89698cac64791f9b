# encryption.sh: tests encrypted tunnels. Three members share the kernel, and each has its own network namespace. Part of
# networks.sh.
. /srv/checks.sh
export LXD_DIR=/var/lib/two
declare -A numbers=([one]=1 [two]=2 [three]=3) addresses

at() { ip netns exec "$@"; }
# start MEMBER [FAILPOINT]: starts a daemon. A transient unit could not be started again while its dnsmasq runs.
start() {
    cat >"/run/systemd/system/$1.service" <<UNIT
[Service]
ExecStart=/usr/bin/lxd
Environment=LXD_DIR=/var/lib/$1 ${2:+'LXD_FAIL_AT=$2'}
KillMode=process
NetworkNamespacePath=/run/netns/$1
SyslogIdentifier=lxd
UNIT
    systemctl daemon-reload
    systemctl start "$1"
}
is_online() { lxc cluster list --format csv | grep "^$1,.*ONLINE"; }
is_ready() { LXD_DIR=/var/lib/$1 lxd waitready --timeout 5; }
join() {
    LXD_DIR=/var/lib/$1 lxd init --preseed <<<"cluster: {enabled: true, server_address: '10.0.0.${numbers[$1]}:8443',
        cluster_token: '$(lxc cluster add "$1" --quiet)'}"
}

# learn MEMBER NETWORK: records the address of a member in a network.
learn() { addresses[$1,$2]=$(at "$1" ip -4 -brief address show "$2" | grep -o '[0-9.]*/' | head -n 1 | tr -d /); }
# reaches MEMBER MEMBER NETWORK [OPTION…]: sends one ping, which contains the text "SECRET" unless an option replaces it.
reaches() {
    learn "$2" "$3"
    at "$1" ip neighbour flush dev "$3"
    at "$1" ping -c 1 -W 3 -p 534543524554 "${@:4}" "${addresses[$2,$3]}"
}
# has_mtu NETWORK MTU: succeeds if a network has an MTU, and carries packets of that size.
has_mtu() { shows "mtu $2 " at one ip link show "$1" && reaches one two "$1" -M 'do' -s $(($2 - 28)); }
all_connected() { reaches one two blue && reaches two three blue && reaches three one blue; }

# Starts to capture the link between the members in a file.
capture() {
    tcpdump -Z root --immediate-mode -U -ni switch -w "$1" not tcp 2>"$1.log" &
    capturing=$!
    await grep listening "$1.log"
}
end_capture() { kill $capturing && wait $capturing; }
# captured FILE FILTER: succeeds if a capture has a packet that matches.
captured() { tcpdump -Z root -nr "$1" -c 3 "$2" | grep .; }

# inject ADDRESS/PORT BYTE: sends a frame in cleartext from "two" to the segment 7. Its source is 02:00:00:00:00:BYTE.
inject() {
    local frame="\x08\0\0\0\0\0\x07\0\xff\xff\xff\xff\xff\xff\x02\0\0\0\0\x$2\x88\xb5cleartext"
    at two bash -c 'printf "$1" >"/dev/udp/$2"' - "$frame" "$1"
}
has_arrived() { shows "^02:00:00:00:00:$1" at one bridge fdb show br blue; }
drops_cleartext() {
    inject 10.0.0.1/4789 "$1" && inject fd00::1/4789 "$1" && inject 10.0.0.1/4790 "$1" && reaches two one blue &&
        fails has_arrived "$1"
}

# Prints the interface of the default link on a member.
carrier() { at "$1" wg show all listen-port | awk '$2 == 4790 { print $1 }'; }
used_key() { at "$1" wg show "$(carrier "$1")" public-key; }
peers() { at "$1" wg show "$(carrier "$1")" peers; }
# Succeeds if these members only have each other as peers, with the keys in the database.
agree() {
    local name all
    all=$(for name; do lxc network get blue volatile.tunnel.public_keys --target "$name"; done | sort)
    for name; do [ "$({ used_key "$name"; peers "$name"; } | sort)" = "$all" ] || return; done
}
# replaced MEMBER KEY: succeeds if a member no longer uses a key, and the others no longer accept it.
replaced() { local key && agree one two three && key=$(used_key "$1") && [ "$key" != "$2" ]; }
keeps_secret() {
    local journal file=/var/lib/one/wireguard/lxdwg4790/wireguard.key
    [ "$(stat --format %a $file)" = 600 ] && [ "$(wg pubkey <$file)" = "$(used_key one)" ] &&
        fails grep -rFf $file /var/lib/*/database && journal=$(journalctl --identifier lxd) &&
        fails grep -Ff $file <<<"$journal"
}
is_clean() {
    lacks 'lxdwg|lxdvx' at "$1" ip link && lacks lxd at "$1" nft list tables &&
        lacks '^(networks|wireguard)/' find "/var/lib/$1/" -maxdepth 2 -ignore_readdir_race -printf '%P\n'
}
# has_links MEMBER PORTS: succeeds if a member has interfaces and keys for exactly these ports.
has_links() {
    [ "$(at "$1" wg show all listen-port | cut -f 2 | sort | xargs)" = "$2" ] &&
        [ "$(find "/var/lib/$1" -name wireguard.key | wc -l)" = "$(wc -w <<<"$2")" ]
}
# Makes the firewall of "one" drop these UDP ports, or none.
close() {
    local chain='chain in { type filter hook input priority 0; udp dport { '${1-}' } drop; }'
    at one nft "table inet closed; delete table inet closed; table inet closed { ${1:+$chain;} }"
}

start_members() {
    local name
    ip link add switch up type bridge
    for name in one two three; do
        ip netns add $name
        ip link add $name up master switch type veth peer name wire netns $name
        at $name ip -batch - <<LINKS
address add 10.0.0.${numbers[$name]}/24 dev wire
address add fd00::${numbers[$name]}/64 dev wire nodad
link set wire up
link set lo up
LINKS
        start $name
    done
    for name in one two three; do await is_ready $name; done
    lxc config set core.https_address 10.0.0.2:8443
    lxc storage create default dir
    lxc --quiet image import /srv/busybox.{tar.xz,squashfs} --alias busybox
}

first_network() {
    lxc network create first ipv4.address=10.4.0.1/24 ipv6.address=none
    lxc cluster enable two
    close 4790
    check "a join names the closed port" shows 'Allow port 4790/udp from two to one' join one
    close
    join one
    check "the first network is encrypted" await has_mtu first 1370
    lxc network delete first
    check "the link ends with its last network" is_clean one
}

probes() {
    lxc network create green ipv4.address=10.8.0.1/24 ipv6.address=none
    check "a new network is encrypted after a probe" await has_mtu green 1370
    lxc network delete green
    close 4790
    lxc network create blue ipv4.address=10.5.0.1/24 ipv6.address=none tunnel.cluster.id=7
    check "doctor names the reason for cleartext" shows \
        '^Not encrypted: .* in blue (port 4790/udp: no packets from two reach one' lxc cluster doctor
    close 4789
    check "the probe finds a firewall inside the link" shows 'one: .*iifname .*lxdwg4790' lxc query /1.0/cluster/tunnels
    close
    check "the remedy follows once it is possible" shows 'lxc network set blue tunnel.cluster.encryption=true' \
        lxc query /1.0/cluster/tunnels
}

# The checks for cleartext succeed here, so they mean something when they fail later.
without_encryption() {
    lxc --quiet launch busybox guest --network blue --storage default --target two
    capture /run/clear
    check "cleartext has the MTU 1450" await has_mtu blue 1450
    check "a capture shows cleartext" await grep SECRET /run/clear
    end_capture
    check "the filter finds the segment" captured /run/clear "$segment"
    inject 10.0.0.1/4789 01
    check "a frame in cleartext arrives" await has_arrived 01
    learn one blue
    check "the instance sends large packets" await lxc exec guest -- ping -c 1 -s 1422 "${addresses[one,blue]}"
}

switch_on() {
    # These pings continue through all later steps.
    ip netns exec two ping -q -i 0.5 -p 534543524554 "${addresses[one,blue]}" >/dev/null 2>&1 &
    background=$!
    close '4789, 4790'
    lxc network set blue tunnel.cluster.encryption=true
    capture /run/encrypted
    check "a warning names the port and the interface" await shows 'udp dport 4790 accept.*iifname .*lxdwg4790' \
        lxc warning list --format json
    close
    check "packets have the MTU 1370" await has_mtu blue 1370
    check "a running instance learns the MTU" await lxc exec guest -- ping -c 1 -s 1422 "${addresses[one,blue]}"
    lxc delete --force guest
    check "cleartext is dropped" drops_cleartext 02
    check "the private key stays in its file" keeps_secret
}

# Release 0.5 has the key in the directory of the network, and names the interface after the network.
upgrade() {
    local key name=lxdwg16477688c0
    key=$(used_key one)
    systemctl stop one
    at one ip -batch - <<<"link set lxdwg4790 down"$'\n'"link set lxdwg4790 name $name up"
    mv /var/lib/one/wireguard/lxdwg4790/wireguard.key /var/lib/one/networks/blue
    rm -r /var/lib/one/wireguard /var/lib/one/networks/blue/wireguard.link
    start one
    await is_ready one
    check "a network of release 0.5 is connected" await reaches one two blue
    check "it keeps its interface and its key" [ "$(carrier one) $(used_key one)" = "$name $key" ]
    await is_online one
    join three
    check "a new member is connected" await all_connected
}

# Prints the key, the port and the peers of a member.
settings() {
    local part
    for part in public-key listen-port endpoints allowed-ips; do at "$1" wg show "$(carrier "$1")" $part; done | sort
}
has_settings() { settings "$1" | diff <(echo "$2") -; }
foreign_changes() {
    local change intact name peer
    intact=$(settings one)
    name=$(carrier one)
    peer=$(used_key two)
    for change in "peer $peer remove" "peer $peer allowed-ips ::/0" "peer $peer endpoint 10.0.0.9:1" \
        "peer $(wg genkey | wg pubkey)" 'listen-port 4799' 'private-key /dev/null'; do
        at one sh -c "wg set $name $change"
        check "repair after: $change" await has_settings one "$intact"
    done
    check "the repaired tunnel connects the members" await reaches one two blue
}

several_networks() {
    local name
    lxc network create green ipv4.address=10.8.0.1/24 ipv6.address=none
    lxc network create fan bridge.mode=fan fan.underlay_subnet=10.0.0.0/24
    lxc network edit green <<<'config: {ipv4.address: 10.8.0.1/24, ipv6.address: none}'
    check "a second network is encrypted, also after an edit" await has_mtu green 1370
    check "a Fan is encrypted" await has_mtu fan 1370
    for name in one two three; do check "$name has one link and one key" has_links $name 4790; done

    check "a bound port is reported" shows 'Port 67/udp is already in use' \
        lxc network create red ipv6.address=none tunnel.cluster.encryption=true tunnel.cluster.port=67
    for name in one two three; do lxc network create red "tunnel.cluster.local=fd00::${numbers[$name]}" --target $name; done
    lxc network create red ipv4.address=10.6.0.1/24 ipv6.address=none tunnel.cluster.port=4791
    lxc network create grey ipv4.address=10.7.0.1/24 ipv6.address=none tunnel.cluster.encryption=false
    check "a separate link over IPv6 has the MTU 1350" await has_mtu red 1350
    check "a network in cleartext works beside them" await reaches one two grey -p 00
    check "the probes of the doctor pass through WireGuard" await probes_pass
    for name in fan grey; do lxc network delete $name; done
    check "the link outlives one of its networks" reaches one two green
}

rotate() {
    local name pinging
    local -A former
    for name in one two three; do former[$name]=$(used_key $name); done
    ip netns exec three ping -q -i 0.2 -p 534543524554 "${addresses[one,blue]}" >/run/pings &
    pinging=$!
    # An emulated host can exceed the time for which the command waits.
    lxc cluster rotate-keys || :
    for name in one two three; do check "$name has replaced its key" await replaced $name "${former[$name]}"; done
    kill -INT $pinging
    wait $pinging
    grep transmitted /run/pings
    check "the new keys connect the members" all_connected
    check "the other networks have followed" reaches three one green
}

crash() {
    local former name
    former=$(used_key one)
    systemctl stop one
    check "the tunnel outlives the daemon" all_connected
    start one 'keys: tunnel switched'
    await is_ready one
    await is_online one
    lxc network set blue volatile.tunnel.key_expiry=2020-01-01T00:00:00Z --target one || :
    check "an expired key is replaced, which kills the daemon" await fails systemctl is-active one
    check "the others accept both keys" shows "$former" peers two
    check "the tunnel survives the crash" all_connected
    at one nft flush ruleset
    check "cleartext is dropped without firewall rules" drops_cleartext 03
    systemctl stop two three
    at three ip link delete "$(carrier three)"
    check "a member without WireGuard's interface is disconnected" fails reaches three one blue
    start three
    check "a daemon without a quorum restores the interface" await all_connected
    for name in one two; do start $name; done
    for name in one two; do await is_ready $name; done
    check "the rotation is completed after the crash" await replaced one "$former"
    check "the members are connected after their restart" await all_connected
    check "so are the other networks" await reaches one two green
}

remove() {
    systemctl stop three
    check "the host of a stopped member is connected" reaches three one blue
    lxc cluster remove --force --yes three
    check "the others forget the key of a removed member" await agree one two
    check "a removed member is locked out" fails reaches three one blue
    check "also in the other networks" fails reaches three one green
    check "the others stay connected" reaches one two blue
}

inspect_capture() {
    kill $background
    end_capture
    check "the capture has no payload" prints 0 grep --count SECRET /run/encrypted
    # The injected frames have the type 0x88b5. Unlike the probes of the doctor, they are broadcasts.
    check "the capture has no packet of the segment" fails captured /run/encrypted \
        "$segment and (udp[28:2] != 0x88b5 or udp[16] != 0xff)"
    # WireGuard's data has the type 4. The probes of a join have the same port and size.
    check "the capture has full packets over IPv4" captured /run/encrypted \
        'ip and udp port 4790 and udp[8] == 4 and len == 1514'
    check "the capture has full packets over IPv6" captured /run/encrypted 'ip6 and udp port 4791 and len == 1514'
    check "the capture has no fragments" fails captured /run/encrypted 'ip[6:2] & 0x3fff != 0 or ip6[6] == 44'
}

merge_links() {
    lxc network set red tunnel.cluster.port= tunnel.cluster.id=9
    check "a network moves to the default link" await has_mtu red 1350
    check "its former link is removed" has_links one 4790
    check "its addresses apply to the other networks" await has_mtu green 1350
    lxc network set green tunnel.cluster.port=4792
    check "a network leaves a link that continues" await has_mtu green 1370
    lxc network delete red
    check "the link returns to the cluster addresses" await has_mtu blue 1370
}

switch_off() {
    local name
    lxc network unset blue tunnel.cluster.encryption
    lxc network set green tunnel.cluster.encryption=false
    for name in blue green; do
        check "cleartext returns in $name" await has_mtu $name 1450
        check "its keys are withdrawn" lacks volatile.tunnel lxc network show $name --target one
    done
    check "the private keys are deleted" has_links one ''
    for name in blue green; do lxc network delete $name; done
    for name in one two; do check "the deletion leaves nothing on $name" is_clean $name; done
}

segment='ip and udp port 4789 and udp[12:4] == 0x700'
start_members
# A command that fails counts like a check.
set +e
trap 'echo "FAILED $SECONDS: $BASH_COMMAND"; failures=$((failures + 1))' ERR
first_network
probes
without_encryption
switch_on
upgrade
foreign_changes
several_networks
rotate
crash
remove
inspect_capture
merge_links
switch_off
trap - ERR
[ "${failures:?}" = 0 ] || journalctl --no-pager --identifier lxd --output cat --grep 'WARN|ERROR' --lines 60
systemctl stop one two
ip link delete switch
