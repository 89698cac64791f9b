# A failed start, a full pool, a killed QEMU, and a stop during the boot.
everywhere storage tiny btrfs size=512MiB
small f --storage tiny -c raw.qemu=-unknown
rejected 'unknown: invalid option' lxc start f
prints STOPPED status f
lxc config unset f raw.qemu

lxc start f
booted f
filler=$LXD_DIR/storage-pools/tiny/filler
rejected 'No space' cp /dev/urandom "$filler"
guest f 'head -c 40000000 /dev/zero | tr "\0" x | dd of=/dev/sda bs=1M seek=1000 conv=fsync' &
eventually prints 'Instance paused by a disk error' lxc warning list
prints FROZEN status f
rm "$filler"
wait $!
eventually prints RUNNING status f
disk=$LXD_DIR/storage-pools/tiny/containers/f/root.img
[ "$(dd if="$disk" bs=1M skip=1000 count=40 | tr -cd x | wc -c)" = 40000000 ]

kill -KILL "$(pgrep --newest qemu-system)"
eventually prints STOPPED status f
prints 'QEMU has ended' lxc console f --show-log

lxc start f
lxc stop f
lxc delete f
