# Starts the machine v, which reaches a container of another member by name.
lxc launch --quiet demo:busybox web --target node2
small v -c user.note=hello -c environment.COLOUR=blue -d root,size=1GiB
lxc start v
# The template for the host name must survive a boot that does not reach the agent.
lxc restart --force v
booted v
eventually guest v 'ping -c 1 -W 2 web'
guest web 'ping -c 1 -s 1400 v'
eventually prints 'RUNNING,VIRTUAL-MACHINE,10\..*eth0' lxc list v --columns st4 --format csv
prints '^v$' guest v hostname
prints '^2097152$' guest v 'cat /sys/block/sda/size'
prints '/0000:05:00.0/' guest v 'readlink -f /sys/class/net/eth0'

# QEMU has no privileges, a filter for system calls, and none of the host's data.
qemu=/proc/$(pgrep qemu-system)
[ "$(stat --format %u "$qemu")" -gt 65535 ]
prints '^CapPrm:\s0+$' cat "$qemu/status"
prints '^Seccomp:\s2$' cat "$qemu/status"
for path in /etc /home /var "$LXD_DIR"; do [ ! -e "$qemu/root$path" ]; done

# A packet of the sandbox would have the MAC address of the guest, and divert its traffic during a live move.
prints '^Ip6OutRequests\s+0$' cat "$qemu/net/snmp6"
