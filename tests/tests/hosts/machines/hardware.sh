# A guest sees the same hardware after restarts, changes of other devices, a move, a restore and an import.
small h -c limits.cpu=2
for name in a b c; do lxc storage volume create local $name --type block size=8MiB --target node1; done
lxc config device add h a disk pool=local source=a
lxc config device add h c disk pool=local source=c
lxc config device add h eth1 nic network=lxdbr0
lxc config device add h eth2 nic network=lxdbr0 io.bus=vmxnet3
lxc start h
booted h
guest h 'test -d /sys/class/net/eth0/queues/rx-1'

# These changes would move the disk c and the card eth2, if addresses followed the order of the names.
lxc config device remove h a
lxc config device remove h eth1
lxc config device add h b disk pool=local source=b io.bus=virtio-blk
lxc config device add h aa nic network=lxdbr0 io.bus=e1000e

hardware() {
    guest h 'modprobe -a vmxnet3 e1000e virtio_blk
        cd /sys/class/net; for nic in eth*; do echo "$(cat $nic/address) $(readlink -f $nic/device | cut -d / -f 5,6)"; done | sort
        cd /sys/bus/pci/devices; for one in 0000:00:0* 0000:0[1-9]*; do echo "$one" $(cat $one/vendor $one/device); done
        cd /sys/bus/scsi/devices; for one in 0:*; do echo "$one $(cat $one/model $one/vpd_pg80 2>/dev/null | tr -cd [:print:])"; done
        cat /sys/block/vda/serial /sys/class/dmi/id/product_*
        grep -E "^(model|flags)" /proc/cpuinfo | sort -u'
}
eventually prints 0x8086.0x10d3 hardware
eventually guest h 'test $(ls -d /sys/class/net/eth* | wc -l) = 3'
hardware >expected
is_same() { hardware | diff expected -; }

lxc restart h
booted h
eventually is_same
lxc snapshot h
lxc move --quiet h --target node2
eventually is_same

generation=$(lxc config get h volatile.uuid.generation)
lxc config device remove h aa
lxc restore h snap0 --disk-volumes all-exclusive
booted h
eventually is_same
restored=$(lxc config get h volatile.uuid.generation)
[ "$restored" != "$generation" ]

lxc stop --force h
lxc config device remove h b
lxc config device remove h c
lxc export --quiet h h.tar --compression none --instance-only
lxc delete h
lxc import --quiet h.tar --target node2
lxc config device add h c disk pool=local source=c
lxc config device add h b disk pool=local source=b io.bus=virtio-blk
lxc start h
booted h
eventually is_same

lxc stop --force h
rejected 'lacks the CPU features avx512f' lxc config set h volatile.hardware.cpu=avx512f
