#!/bin/bash
# arm64.sh: compiles the programs for arm64, starts them under QEMU, and runs the unit tests that emulation allows.
. "$(dirname "$0")/../common.sh"

triple=aarch64-unknown-linux-gnu
[ -d "$(rustc --print target-libdir --target $triple)" ] || rustup target add $triple

export CARGO_TARGET_DIR=$target/arm64
export CARGO_TARGET_AARCH64_UNKNOWN_LINUX_GNU_LINKER=aarch64-linux-gnu-gcc
export CARGO_TARGET_AARCH64_UNKNOWN_LINUX_GNU_RUNNER=qemu-aarch64
export QEMU_LD_PREFIX=/usr/aarch64-linux-gnu
# The emulation of pointer authentication, which later processors have, is slow.
export QEMU_CPU=cortex-a72

# The clusters and simulations are too slow under emulation. QEMU 7.2 also lacks openat2, which volumes need, and TCGETS2
# for the settings of terminals. It does not report a missing program to posix_spawn.
tests='kind(lib) - test(/^simulation::/) - test(/^storage::volumes::points::tests::/)
    - test(every_endpoint_admits_only_the_roles) - test(a_blocked_write_fails_after_a_brief_hangup)
    - test(failure_reports_program_status)'

# Cargo only builds the programs if an integration test is among the targets.
nextest --target $triple --exclude tests --profile unlimited --lib --test generated --filterset "$tests" "$@"
for program in lxd lxc; do
    qemu-aarch64 "$CARGO_TARGET_DIR/$triple/debug/$program" --version
done
