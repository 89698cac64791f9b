# One disk passes through snapshots, copies, moves, an export, an image and an off-site backup.
everywhere storage fast btrfs size=3GiB
small a --storage fast
lxc start a
booted a
guest a 'echo first >/file; sync'
lxc snapshot a first
guest a 'echo second >/file'
lxc move --quiet a --target node2 --stateless
eventually prints second guest a 'cat /file'

lxc cluster evacuate --force node2
lxc cluster restore --force node2
prints 'RUNNING,node2' lxc list a --columns sL --format csv
lxc stop --force a

lxc export --quiet a a.tar.gz
lxc import --quiet a.tar.gz b --storage local
lxc restore b first
lxc copy --quiet b c --target node1
lxc rename c renamed
[ "$(du -m "$LXD_DIR/storage-pools/local/containers/renamed/root.img" | cut -f 1)" -lt 128 ]
lxc publish --quiet renamed --alias published --compression none
lxc launch --quiet published p -c boot.mode=bios -c limits.memory=256MiB
eventually prints first guest p 'cat /file'
lxc delete --force a b renamed p

echo secret | lxc backup target add offsite "$PWD/backups" --password-file -
small o -d root,size=256MiB -c backups.test.command='grep saved /file' -c backups.test.timeout=400
lxc start o
eventually guest o 'echo saved >/file; sync'
lxc backup create offsite o
lxc backup test offsite o
lxc delete --force o
lxc backup restore offsite o --start
eventually prints saved guest o 'cat /file'
lxc delete --force o
