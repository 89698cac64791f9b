# The steps of the tests of builds, after steps.sh.
PRIVATE=10.0.0.250:5001
export LXC_BUILDER_IMAGE=$PRIVATE/buildah

log_in() { echo correct-horse | lxc remote add private http://$PRIVATE --protocol=oci --username alice; }
instances() { lxc list --project shop -f csv -c n | xargs; }
built_images() { lxc image list --project shop -f csv -c d | grep -c built || :; }
building() { grep -q '^ *waiting$' ~/output; }

write_small() {
    mkdir -p app
    printf 'FROM busybox\nCOPY page /www/index.html\nCMD ["httpd", "-f", "-h", "/www"]\n' >app/Dockerfile
    echo one >app/page
    echo 'services: {web: {build: app, init: true, restart: always}}' >compose.yaml
}

# The first stage comes from the private registry, and the second one from the remote hub.
write_build() {
    mkdir -p app/data shared
    echo one >app/page
    echo more >shared/file
    echo private >app/.env
    truncate -s 5G app/data/huge
    printf '.env\ndata\n' >app/.dockerignore
    cat >.env <<'END'
TOKEN="it's hunter2"
KEY=swordfish
END
    cat >app/Dockerfile <<END
FROM $PRIVATE/busybox AS first
ARG TOKEN
RUN --mount=type=secret,id=key cat /run/secrets/key | wc -c >/facts; echo "\$TOKEN" | wc -c >>/facts

FROM busybox AS second
ARG TOKEN UID=1
RUN mkdir /old; touch /old/file /owned; chown \$UID /owned
RUN rm -r /old; mkdir /old
COPY --from=first /facts /
COPY --from=shared file /
COPY . /www
HEALTHCHECK --interval=1s CMD wget -qO- 127.0.0.1/page
CMD ["httpd", "-f", "-h", "/www"]

FROM second
RUN false
END
    cat >compose.yaml <<'END'
services:
  web:
    init: true
    build:
      context: app
      target: second
      args: [TOKEN, UID=70]
      labels: {a: one, b: two}
      secrets: [key]
      additional_contexts: {shared: shared}
  worker: {image: shop-web, init: true, pull_policy: never}
secrets: {key: {environment: KEY}}
END
}

first_build() {
    log_in
    write_build
    prints 'Would build web .* Would start web' steps up --dry-run
    rejected 'The image shop-web of web is missing' lxc compose up --no-build

    lxc compose up
    prints '^web,HEALTHY worker,HEALTHY$' states
    prints '^web worker$' instances
    prints '^9 13 more 70 .dockerignore Dockerfile page$' inside web \
        'echo $(cat /facts /file; stat -c %u /owned; ls -A /old; ls -A /www)'

    lxc image export compose/shop/shop-web ~/built --project shop
    { tar -xOf ~/built.tar oci.json metadata.yaml; lxc list --project shop -f json; } >~/stored
    prints '"b":"two"' cat ~/stored
    prints '^0$' sh -c 'grep -cE "hunter2|swordfish|correct-horse" ~/stored || :'
}

rebuild() {
    before=$(pid web)
    echo other >app/.env
    touch app/page
    prints '^Create the builder Build web Stack shop is up in project shop$' steps up --build
    prints "^$before\$" pid web

    echo two >app/page
    prints '^Stack shop is up in project shop$' steps up
    lxc compose build --build-arg UID=71
    prints "^$before\$" pid web
    prints 'Rebuild web Rebuild worker' steps up
    prints '^two 71$' inside worker 'echo $(cat /www/page; stat -c %u /owned)'
    prints '^2$' built_images

    silent lxc compose outdated -f csv
    silent lxc compose pull
    prints '^No image is unused$' lxc image prune --all --force --project shop
    lxc compose rollback --force
    prints '^one$' inside web 'cat /www/page'
    prints '^two$' lxc compose run web cat /www/page

    lxc compose up
    lxc compose build --no-cache --pull --build-arg UID=71
    prints 'Rebuild web' steps up
}

fail_builds() {
    before=$(pid web)
    echo three >app/page
    cat >compose.override.yaml <<'END'
services:
  late:
    build: {context: shared, dockerfile_inline: "FROM busybox\nRUN echo broken; exit 3"}
    depends_on: [web]
END
    rejected 'Failed to build late' lxc compose up --build
    rejected '^ +broken$' lxc compose build --quiet
    rm compose.override.yaml

    rejected 'app is larger than .*--copy-limit' lxc compose build --copy-limit 1KiB
    rejected 'no program buildah' env LXC_BUILDER_IMAGE=busybox lxc compose build
    prints '^Stack shop is up in project shop$' steps up
    prints "^$before\$" pid web
    prints '^web worker$' instances
    prints '^3$' built_images
}

interrupt_builds() {
    cat >compose.override.yaml <<'END'
services:
  web: {build: {target: !reset null, dockerfile_inline: "FROM busybox\nARG TOKEN\nRUN echo waiting; sleep 600"}}
END
    lxc compose up --build >~/output 2>&1 &
    eventually building
    { cat /proc/[0-9]*/cmdline 2>/dev/null || :; lxc query '/1.0/operations?recursion=1&project=shop'; } >~/visible
    prints 'build-arg=TOKEN' grep -ao build-arg=TOKEN ~/visible
    prints '^0$' sh -c 'grep -acE "[s] hunter2|sword[f]ish" ~/visible || :'

    kill -INT $!
    wait $! || status=$?
    [ "$status" = 130 ]
    prints '^web worker$' instances

    : >~/output
    lxc compose build >~/output 2>&1 &
    eventually building
    kill -KILL $!
    wait $! || :
    prints '^builder-.* web worker$' instances

    rm compose.override.yaml
    lxc compose up
    prints '^web worker$' instances
    prints "^$before\$" pid web
}

pull_or_build() {
    cat >compose.override.yaml <<'END'
x-build: &build {context: shared, dockerfile_inline: "FROM shop-web\nRUN echo built >/version"}
services:
  pulled: {image: app, build: *build, init: true, command: sleep 600, healthcheck: {disable: true}}
  unknown: {image: unknown, build: *build, init: true}
END
    lxc compose up
    prints '^1$' inside pulled 'cat /version'
    prints '^built more$' inside unknown 'echo $(cat /version /file)'

    sed -i 's/image: app,/& pull_policy: build,/' compose.override.yaml
    lxc compose up
    prints '^built$' inside pulled 'cat /version'

    lxc compose down --volumes
    rejected 'not found' lxc project show shop
}

build_as_tenant() {
    write_small
    lxc network create shopnet ipv6.address=none
    lxc project create team --storage local --network shopnet
    lxc project set team restricted=true restricted.snapshots=allow restricted.images.servers=10.0.0.250
    token=$(lxc config trust add --name tenant --restricted --projects team --quiet)

    export LXD_CONF=~/tenant
    lxc remote add hub "$REGISTRY" --protocol=oci
    log_in
    lxc remote add work "$token" --project team
    lxc remote switch work

    lxc compose --project team up
    prints '^Create the builder Build web Stack shop is up' steps --project team up --build
    echo two >app/page
    lxc compose --project team up --build
    prints '^two$' lxc compose --project team exec web wget -qO- 127.0.0.1

    lxc compose --project team down --volumes
    silent lxc list -f csv
    silent lxc storage volume list local -f csv
    prints "^$LXC_BUILDER_IMAGE" lxc image list -f csv -c d
    prints '^1$' sh -c 'lxc image list -f csv | wc -l'
}

build_on_last_member() {
    log_in
    write_small
    lxc protect create standard replicas.count=1 replicas.interval=10s
    lxc compose up --target node3 --policy standard
    prints '^shop-build-cache,node3$' lxc storage volume list local --project shop -f csv -c nL
}

build_after_failover() {
    WAIT=120 eventually prints '^one$' inside web 'wget -qO- 127.0.0.1'

    echo two >app/page
    prints 'Warning: The build has no cache' sh -c 'lxc compose up --build 2>&1'
    prints '^two$' inside web 'wget -qO- 127.0.0.1'
}
