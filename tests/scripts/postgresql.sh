#!/bin/bash
# postgresql.sh STEP: the commands of tests/run postgresql. Runs in the container.
set -eux
cd /
PATH=$PATH:$(echo /usr/lib/postgresql/*/bin)
checksums=(pg_checksums --pgdata /var/lib/postgresql/*/main)

as_postgres() { runuser -u postgres -- "$@"; }
sql() { as_postgres psql --no-align --tuples-only --command "$1"; }
count() { sql 'SELECT count(*) FROM pgbench_history'; }

prepare() {
    systemctl is-system-running --wait || :
    systemctl stop 'postgresql@*'
    as_postgres "${checksums[@]}" --enable
    systemctl restart postgresql
    # Frequent checkpoints change the tables during rounds, and not only the log.
    sql "ALTER SYSTEM SET max_wal_size = '32MB'"
    sql "ALTER SYSTEM SET shared_buffers = '8MB'"
    systemctl restart postgresql
    as_postgres pgbench --initialize --scale 5 --quiet
}

# The unit is transient, so the load does not start again after the failover.
load() { systemd-run --unit load --uid postgres pgbench --client 4 --rate 300 --time 3600; }

count_under_load() { systemctl --quiet is-active load; count; }

# Checks the recovery, the tables, the indexes, the balances and all pages. Prints the number of transactions.
check() {
    grep --quiet 'automatic recovery in progress' /var/log/postgresql/*.log
    as_postgres pg_amcheck --all --install-missing --heapallindexed --parent-check >&2
    # Each transaction adds the same amount to an account, a teller and a branch, and records it.
    [ "$(sql 'SELECT count(DISTINCT total) FROM (
        SELECT sum(abalance) AS total FROM pgbench_accounts UNION ALL SELECT sum(tbalance) FROM pgbench_tellers
        UNION ALL SELECT sum(bbalance) FROM pgbench_branches
        UNION ALL SELECT coalesce(sum(delta), 0) FROM pgbench_history) AS totals')" = 1 ]
    count
    systemctl stop 'postgresql@*'
    as_postgres "${checksums[@]}" --check >&2
}

"$@" </dev/null
