# shellcheck shell=sh disable=SC2016
# Fills the present directory with every kind of file, or describes it. `$2` is a directory outside of it.

# An access control list that allows the user 1234 to read.
ACL=0x0200000001000700ffffffff02000400d204000004000500ffffffff10000500ffffffff20000500ffffffff
AWKWARD=$(printf -- '-a\nb\\t\377 *[,')

# Creates a subvolume, or a directory on other file systems.
subvolume() {
    btrfs subvolume create "./$1" >/dev/null 2>&1 || mkdir "./$1"
}

read_only() {
    [ "$(stat --format=%i "./$1")" != 256 ] || btrfs property set -t subvol "./$1" ro "$2"
}

files() (
    cd "./$1" || exit
    echo "$1" >file; chown 1000:1001 file; chmod 6750 file; ln file hard
    ln -s "$outside" absolute; ln -s ../missing relative; mkfifo -m 622 fifo
    mknod character c 1 3; mknod block b 7 250
    truncate --size 20M holes; echo "$1" >>holes
    echo "$1" | dd of=holes bs=4K seek=300 conv=notrunc status=none
    echo "$1" >capable; setcap cap_net_raw+ep capable
    setfattr --name=user.binary --value=0x00ff0a file; setfattr --name=trusted.a=b --value=c file
    for name in a b; do setfattr --name="user.$(printf %0200d 0)$name" capable; done
    mkdir -m 1777 empty; mkdir listed; echo "$1" >listed/inside
    setfattr --name=system.posix_acl_access --value=$ACL listed
    setfattr --name=system.posix_acl_default --value=$ACL listed
    echo "$1" >"./$AWKWARD"; echo "$1" >'space '; echo "$1" >'a\tb'
    long=$(printf %0250d 0); mkdir -p "$long/$long/$long"; ln -s "$long/$long" "$long/$long/$long/$long"
    touch --date '1960-01-01 00:00:00.123456789' hard
    touch flagged; chattr +Cd flagged 2>/dev/null || chattr +d flagged; echo "$1" >>flagged
    head -c 300K /dev/urandom >large
)

create() {
    mkdir -p srv
    subvolume srv/outer; subvolume "srv/outer/$AWKWARD-"; subvolume locked; mkdir locked/in; subvolume locked/in/inner
    subvolume srv/vacant
    for directory in . srv/outer "srv/outer/$AWKWARD-" locked locked/in/inner; do files "$directory"; done
    chown 7:8 srv/outer; chmod 2710 srv/outer; setfattr --name=user.root --value=outer srv/outer
    read_only locked true
}

# Turns a subvolume into a directory and a directory into a subvolume, and changes a read-only one. Most files stay.
change() {
    cp -a srv/outer srv/plain; rm -r srv/outer; mv srv/plain srv/outer
    subvolume new; cp -aT listed new; rm -r listed; mv new listed
    read_only locked false; echo more >>locked/file; rm locked/fifo; read_only locked true
    rmdir srv/vacant; ln -s "$outside" srv/vacant
}

describe() {
    find . -printf '%p %M %U:%G %T@ %l' \( -type d -o -printf ' %n %s' \) -printf '\0' | sort -z | tr '\0' '\n'
    find . -type f ! -name holes -print0 | sort -z | xargs -0 md5sum
    find . -name holes -print0 | sort -z | xargs -0 tail -c 20
    find . -name holes -printf '%b\n' | awk '$1 > 100 { print "the holes were filled" }'
    find . \( -type b -o -type c \) -print0 | sort -z | xargs -0 stat --format='%n %t:%T'
    find . -print0 | sort -z | xargs -0 getfattr --no-dereference --match=- --dump --encoding=hex
}

subvolumes() {
    find . -type d -inum 256 -print0 | sort -z | xargs -0rI{} sh -c 'echo "$0" $(btrfs property get -t subvol "$0" ro)' {}
}

flags() {
    find . -name flagged -print0 | sort -z | xargs -0 lsattr
}

outside=$2
"$1" >"$2.output"
cat -v "$2.output"
