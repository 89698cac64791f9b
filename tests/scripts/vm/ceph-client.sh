# ceph-client.sh: connects the emulated host to the cluster "lab" of ceph-cluster.sh.
wire=$(basename /sys/class/net/e*)
ip address replace 10.0.0.2/24 dev "$wire"
ip link set "$wire" up
cp /srv/lab.* /etc/ceph
