# repairs.sh: tests the repair of settings that simulated hosts lack: VLANs, IPVLAN, cgroup v2 and AppArmor. Part of
# networks.sh.
. /srv/checks.sh

# prints TEXT COMMAND…: succeeds if a command prints exactly this text.
prints() { diff <(echo "$1") <("${@:2}"); }
# repairs STATE DAMAGE…: checks that the function STATE prints the same again after each command.
repairs() {
    local damage intact
    intact=$($1)
    for damage in "${@:2}"; do
        sh -ec "$damage"
        check "repair after: $damage" await prints "$intact" "$1"
    done
}
new_warnings() {
    local all
    all=$(lxc query '/1.0/warnings?recursion=1') || return
    tr -d '\n' <<<"$all" | grep -o '{[^{]*}' | grep '"new"' || :
}
is_reported() { new_warnings | grep -E "$1"; }
# restart_solves TEXT: checks that a warning has this text until the instance is restarted.
restart_solves() {
    check "a warning says: $1" await is_reported "$1"
    lxc restart --force victim
    check "a restart resolves it" await lacks "$1" new_warnings
}
is_quiet() { silent sh -c 'timeout 15 ip monitor link; [ $? = 124 ]'; }

port_vlans() { bridge -compressvlans vlan show && cat /sys/class/net/tagging/bridge/vlan_filtering; }
ports() {
    ip link add name outer type veth peer name outer-end
    lxc network create tagging bridge.external_interfaces=outer ipv4.address=none ipv6.address=none
    lxc config device add victim eth1 nic network=tagging host_name=port vlan=7 vlan.tagged=10-4000

    repairs port_vlans 'bridge vlan delete dev port vid 7' 'bridge vlan delete dev port vid 12' \
        'bridge vlan add dev port vid 8' 'bridge vlan add dev port vid 10 pvid untagged' \
        'bridge vlan delete dev outer vid 7' 'ip link set port nomaster' 'ip link set tagging type bridge vlan_filtering 0'
    check "intact ports are left alone" await is_quiet

    lxc config device remove victim eth1
    lxc network delete tagging
    ip link delete outer
}

parent_settings() {
    ip -brief link show up type vlan | grep -o '^lxdv[0-9a-z]*' | sort
    ip route show table all dev lo | grep 10.7.0.11
    ip neighbour show proxy
}
parents() {
    local of_instance of_network
    ip link add name lower up type veth peer name lower-end
    ip link set lower-end up
    lxc network create office --type macvlan parent=lower vlan=8
    lxc config device add victim eth1 nic nictype=ipvlan parent=lower vlan=7 ipv4.address=10.7.0.11 ipv4.host_table=77
    of_instance=$(parent_settings | grep ^lxdvn)
    of_network=$(parent_settings | grep ^lxdvl)

    repairs parent_settings 'ip route delete 10.7.0.11' 'ip route flush table 77' \
        "ip neighbour delete proxy 10.7.0.11 dev $of_instance" "ip link set $of_instance down" \
        "ip link set $of_network down" "ip link delete $of_network"
    ip link delete "$of_instance"
    restart_solves 'was deleted'

    lxc config device remove victim eth1
    lxc network delete office
    ip link delete lower
}

group() { echo "/sys/fs/cgroup$(cut -d : -f 3 "/proc/$(pid victim)/cgroup")"; }
limits() { grep . {..,.}/memory.max memory.swap.max cpu.max cpuset.cpus io.max; }
cgroups() {
    lxc config set victim limits.memory=100MB limits.cpu=1 limits.cpu.allowance=50ms/100ms
    lxc config device set victim root limits.read=50MB

    cd "$(group)" || return
    repairs limits 'echo max | tee memory.max memory.swap.max cpu.max ../memory.max' \
        'cat ../cpuset.cpus.effective >cpuset.cpus' "echo $(cut -d ' ' -f 1 io.max) rbps=max >io.max"
    cd /
    check "a running instance can lose its limit of CPUs" lxc config unset victim limits.cpu
    check "it then has all CPUs" prints "$(nproc)" lxc exec victim -- nproc

    pid victim >/sys/fs/cgroup/cgroup.procs
    restart_solves 'out of their cgroups'
}

unload_profile() {
    local label
    label=$(confined "$(pid victim)")
    label=${label% (*}
    printf %s "${label%%//&*}" >/sys/kernel/security/apparmor/.remove
}
# Each key only applies after the next restart.
profiles() {
    unload_profile
    lxc config set victim security.nesting=true
    restart_solves 'AppArmor profile'

    apparmor_parser --replace --skip-cache --complain /var/lib/lxd/run/*/nesting.profile
    restart_solves 'AppArmor profile'

    unload_profile
    lxc config set victim raw.lxc=lxc.apparmor.profile=unconfined
    restart_solves 'AppArmor profile'
}

lxc --quiet launch busybox victim --no-profiles --storage "$(lxc profile device get default root pool)"
ports
parents
check "intact instances cause no warning" lacks 'not confined' lxc warning list --all
cgroups
profiles
lxc delete --force victim
