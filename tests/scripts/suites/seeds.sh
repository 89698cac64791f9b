#!/bin/bash
# seeds.sh [START]: repeats the randomised tests with new seeds, or with those of an earlier run. SEEDS sets the number of
# simulations of the database and of leases, and MODEL_SEQUENCES that of the sequences on protected instances. The models
# of instances and volumes need root, and are left out without it.
. "$(dirname "$0")/../common.sh"

start=${1:-$SRANDOM}
export START=$start SEEDS=${SEEDS:-1000} PROPTEST_RNG_SEED=$start MODEL_SEED=$start MODEL_SEQUENCES=${MODEL_SEQUENCES:-20}
trap 'echo "To repeat this run: SEEDS=$SEEDS MODEL_SEQUENCES=$MODEL_SEQUENCES ./tests/run seeds -- $start" >&2' EXIT
# Property tests have no common name, so all unit tests run.
tests='kind(lib) | binary(clusters)'
if [ -z "$(missing_for_hosts)" ]; then
    tests/packages btrfs-progs restic
    tests+=' | test(random_steps) | (test(data_safety::protected) - test(/machines|overlapping/))'
fi
nextest --profile unlimited --filterset "$tests"
