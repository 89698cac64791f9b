#!/bin/bash
# Installs the package on a host that has what matters of Ubuntu 24.04: lxd-installer and a high vm.max_map_count.
. "$(dirname "$0")/hosts.sh"
create_host 1
on 1 'cd /tmp
    mkdir -p installer/DEBIAN installer/usr/sbin
    printf "%s\n" "Package: lxd-installer" "Version: 4" "Architecture: all" "Maintainer: none" "Description: none" \
        >installer/DEBIAN/control
    for name in lxd lxc; do install /bin/false installer/usr/sbin/$name; done
    dpkg-deb --build installer
    dpkg --install installer.deb
    apt-get install --yes /srv/lxd.deb'
on 1 'for name in lxd lxc; do test "$(command -v $name)" = /usr/bin/$name; done'
on 1 'test "$(sed -n "s/^vm.max_map_count = //p" /usr/lib/sysctl.d/50-lxd.conf)" -ge 1048576'
on 1 'grep "^After=.*lxcfs.service" /lib/systemd/system/lxd.service'
for page in man1/lxc.1 man1/lxc-copy.1lxd man1/lxd-init.1 man7/lxd-operating.7; do
    on 1 "dpkg --listfiles lxd-server | grep -x /usr/share/man/$page.gz"
done
