# A running guest gets more CPUs and memory and limits for its disks, and takes them along when it moves.
lxc profile create large
small g --profile default --profile large
lxc config unset g limits.memory
lxc profile set large limits.memory=2GiB
lxc storage volume create local data --type block size=16MiB --target node1
lxc storage volume attach local data g
lxc start g
booted g
boot=$(guest g 'cat /proc/sys/kernel/random/boot_id')
qemu=$(pgrep --newest qemu-system)
pending() (set -o pipefail && lxc info g | sed -n 's/^Pending until the next start: //p')

# A disk is throttled while it runs.
took() { guest g 'from=$(date +%s); dd if=/dev/$(ls /sys/bus/scsi/devices/0:0:1:0/block) of=/dev/null bs=1M count=6 iflag=direct; echo $(($(date +%s) - from))'; }
lxc config device set g data limits.read=1MB
[ "$(took)" -ge 4 ]
lxc config device unset g data limits.read

# The balloon returns freed memory to the host.
resident() { awk '/^RssShmem/ { print int($2 / 1024) }' "/proc/$qemu/status"; }
guest g 'modprobe virtio_balloon; dd if=/dev/zero of=/tmp/large bs=1M count=512'
[ "$(resident)" -gt 512 ]
guest g 'rm /tmp/large'
has_shrunk() { [ "$(resident)" -lt 512 ]; }
eventually has_shrunk

guest g 'echo online_movable >/sys/devices/system/memory/auto_online_blocks'
lxc config set g limits.cpu=2
lxc profile set large limits.memory=2304MiB
eventually guest g 'test $(nproc) = 2; awk "/MemTotal/ { exit \$2 < 2100000 }" /proc/meminfo'
prints 'MemTotal_bytes\{name="g".*\} 2415919104' lxc query /1.0/metrics
silent pending

# The emulator of QEMU before 9.0 can miss writes to added memory during a move.
guest g 'cd /sys/devices/system/memory; for block in $(ls -d memory* | sort -V | tail -n 2); do echo 0 >$block/online; done'

lxc config set g limits.cpu=1
lxc config device override g root io.bus=sata
[ "$(pending)" = 'limits.cpu, root' ]
rejected 'The change of "root" waits for a restart' lxc move g --target node2
lxc config device unset g root io.bus

lxc move --quiet g --target node2
eventually prints "$boot" guest g 'cat /proc/sys/kernel/random/boot_id'
guest g 'test $(nproc) = 2'
[ "$(pending)" = limits.cpu ]

# The agent enables memory that the kernel leaves alone.
guest g 'echo offline >/sys/devices/system/memory/auto_online_blocks'
lxc profile set large limits.memory=2816MiB
eventually guest g 'awk "/MemTotal/ { exit \$2 < 2400000 }" /proc/meminfo'

lxc restart --force g
booted g
guest g 'test $(nproc) = 1'
silent pending
