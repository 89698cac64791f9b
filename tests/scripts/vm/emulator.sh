#!/bin/bash
# emulator.sh FOLDER: fills the folder with the QEMU of Debian 13. FOLDER/run/qemu-system-x86_64 runs it on any Debian.
set -eu
mmdebstrap --quiet --mode=root --variant=extract --include=qemu-system-x86 trixie "$1/debian"

mkdir "$1/run"
cat >"$1/run/qemu-system-x86_64" <<'END'
#!/bin/sh
usr=$(dirname "$0")/../debian/usr
libraries=$usr/lib/x86_64-linux-gnu
export QEMU_MODULE_DIR="$libraries/qemu"
exec "$libraries/ld-linux-x86-64.so.2" --library-path "$libraries" \
    "$usr/bin/qemu-system-x86_64" -L "$usr/share/qemu" -L "$usr/share/seabios" "$@"
END
chmod +x "$1/run/qemu-system-x86_64"
