# quotas.sh: a pool of directories enforces sizes with project quotas, also after a restore. Part of host.sh.

for kind in ext4 xfs; do
    truncate --size 400M /var/$kind.img
    if [ $kind = ext4 ]; then mkfs.ext4 -q -O project,quota /var/$kind.img; else mkfs.xfs -q /var/$kind.img; fi
    mount --mkdir --options loop,prjquota /var/$kind.img /mnt/$kind
    mkdir /mnt/$kind/pool
    lxc storage create quotas dir source=/mnt/$kind/pool
    lxc --quiet launch busybox sized --storage quotas --device root,size=20MiB
    fill() { lxc exec sized -- dd if=/dev/zero of=/var/file bs=1M count=30 conv=fsync; }
    lxc snapshot sized empty
    fails fill
    lxc config device set sized root size=50MiB
    fill
    fails lxc config device set sized root size=10MiB
    lxc restore sized empty
    lxc config device set sized root size=20MiB
    fails fill
    lxc delete --force sized

    # Protected files count towards a later size, and stay protected.
    lxc storage volume create quotas flagged
    volume=/mnt/$kind/pool/custom/default_flagged
    mkdir $volume/folder
    head --bytes 15M /dev/zero | tee $volume/log >$volume/folder/locked
    chattr +a $volume/log
    chattr +i $volume/folder/locked $volume/folder
    fails lxc storage volume set quotas flagged size=20MiB
    lxc storage volume set quotas flagged size=40MiB
    for protected in log folder/locked folder/new; do fails truncate --size 0 $volume/$protected; done
    lxc storage volume delete quotas flagged

    lxc storage delete quotas
    umount /mnt/$kind
    rm /var/$kind.img
done
