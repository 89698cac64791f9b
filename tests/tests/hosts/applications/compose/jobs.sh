# The steps of the tests of scheduled services.

# Writes a stack whose service `report` has this schedule, and ends with the code in the file `code` of a volume.
write_scheduled() {
    cat >compose.yaml <<END
services:
  db:
    image: busybox
    command: sleep inf
    init: true
    volumes: [data:/data]
  report:
    image: busybox
    command: sh -c 'echo run >>/data/runs; exit \$\$(cat /data/code)'
    volumes: [data:/data]
    depends_on: [db]
    x-lxd: {schedule: "$1"}
volumes: {data: }
END
}

last_run() { lxc compose ps report -f csv -c sr; }
has_warning() { lxc warning list --project shop -f csv | grep -q 'Scheduled run failed'; }
lacks_warning() { lacks 'Scheduled run failed' lxc warning list --project shop -f csv; }

scheduled_service() {
    write_scheduled @yearly
    prints 'Create report Start db Stack shop is up' steps up
    prints '^db,RUNNING report,SCHEDULED$' states
    prints '^Stack shop is up in project shop$' steps up

    inside db 'test ! -e /data/runs; echo 3 >/data/code'
    lxc start report --project shop
    eventually prints '^SCHEDULED,.* exit code 3 after' last_run
    eventually has_warning
    rejected '^$' grep crashed <(lxc warning list --project shop -f csv)

    inside db 'echo 0 >/data/code'
    lxc compose run --rm report
    lxc start report --project shop
    eventually prints 'exit code 0 after' last_run
    eventually lacks_warning
    prints 'Schedule: @yearly Last runs: .* 0 .* 3 ' eval 'lxc info report --project shop | xargs'

    prints '^Pause the schedule of report Stop db' steps down
    prints '^db,STOPPED report,STOPPED$' states
    write_scheduled '0 0 2 1 *'
    prints '^Adjust report Resume the schedule of report Start db Stack' steps up
    prints '^Restart db$' steps restart
    prints '^3$' inside db 'wc -l </data/runs'
}

scheduled_minute() {
    write_scheduled '* * * * *'
    lxc compose up
    inside db 'echo 7 >/data/code'
    WAIT=200 eventually prints 'exit code 7 after' last_run
}
