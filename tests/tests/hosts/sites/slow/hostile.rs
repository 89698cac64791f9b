//! A leader that an attacker controls, or whose secret was stolen.

use anyhow::{Result, ensure};
use tests::{
    daemon::Daemon,
    sites::{POOL_PATH, in_shop},
};

use crate::commands::refused;
use crate::sites::{filled, read, write};

/// Prints each route that answers the secret `$SECRET` differently from an untrusted client at `$SERVER`.
const ROUTES: &str = r#"
    jq -r '.paths | to_entries[] | .key as $path | .value | keys[] | select(. != "parameters") | "\(.) \($path)"' "$OPENAPI" |
    sed 's/{[a-z_]*}/shop/g' | while read -r method path; do
        ask() { curl -sk -m 5 -o /dev/null -w '%{http_code}' -X "$(echo "$method" | tr a-z A-Z)" "$@" || true; }
        untrusted=$(ask "$SERVER$path?project=shop&secret=wrong" -H 'Authorization: Bearer wrong')
        thief=$(ask "$SERVER$path?project=shop&secret=$SECRET" -H "Authorization: Bearer $SECRET")
        [ "$untrusted" = "$thief" ] || echo "$method $path"
        echo asked
    done | sort | uniq -c
"#;

#[test]
fn a_flood_of_rounds_and_deletions_leaves_the_history_unchanged() -> Result<()> {
    let (mut rack, mut daemons) = filled("sites-flood", ["dir", "dir"])?;
    // The leader claims a time at which all points have expired.
    daemons.remove(0).stop()?;
    let clock = [
        ("LD_PRELOAD", "/usr/$LIB/faketime/libfaketimeMT.so.1"),
        ("FAKETIME", "+400d"),
        ("FAKETIME_DONT_FAKE_MONOTONIC", "1"),
    ];
    rack.hosts[0]
        .environment
        .extend(clock.map(|(name, value)| (name.to_owned(), value.to_owned())));
    daemons.push(Daemon::start_ready(&rack.hosts[0])?);

    let [first, second] = [&rack.hosts[0], &rack.hosts[1]];
    write(first, "a", "encrypted")?;
    in_shop(first, "lxc replicator run dr")?;
    let oldest = second.sh(
        "lxc query '/1.0/instances/web/snapshots?recursion=1&project=shop' | jq -r '.[0].name'",
    )?;
    let oldest = oldest.trim();
    let history = format!(
        "cd {POOL_PATH}; cat containers-snapshots/shop_web/{oldest}/rootfs/state custom-snapshots/shop_files/{oldest}/state"
    );
    assert_eq!(second.sh(&history)?, "one\none\n");

    // The keys and snapshots of the leader have no effect at the standby.
    in_shop(first, &format!("lxc config set web snapshots.expiry=1M; lxc snapshot web {oldest}"))?;
    for round in 0..20 {
        write(first, "a", &format!("encrypted-{round}"))?;
        in_shop(first, "lxc replicator run dr")?;
    }
    in_shop(
        first,
        "lxc delete web --force; lxc storage volume delete data files; lxc replicator run dr",
    )?;
    assert_eq!(second.sh(&history)?, "one\none\n");
    let status = second.sh("lxc project replica-status shop")?;
    assert_eq!(status.matches("original deleted").count(), 2, "{status}");

    // The time in the name of the point is rounded down, like that of `--at`.
    let date = second.sh(&format!(
        "echo {oldest} | sed -E 's/point-(....)(..)(..)-(..)(..)(..)/\\1-\\2-\\3 \\4:\\5:\\6/'"
    ))?;
    second
        .sh(&format!("TZ=UTC lxc project promote-replica shop --force --at '{}'", date.trim()))?;
    assert_eq!(read(second, "b")?, "one\none\n");
    assert_eq!(in_shop(second, "lxc replicator list -f csv")?, "");
    rack.finish()
}

#[test]
fn the_secret_of_a_link_opens_no_route_and_ends_with_the_link() -> Result<()> {
    let (rack, _daemons) = filled("sites-secret", ["dir", "dir"])?;
    let [first, second] = [&rack.hosts[0], &rack.hosts[1]];
    let secret =
        first.sh("lxd sql global 'SELECT secret FROM cluster_links' | grep -oE '[0-9a-f]{64}'")?;

    let document = tests::flavour::workspace().join("openapi.json");
    let names = format!(
        "SECRET={}; SERVER=https://{}; OPENAPI={}",
        secret.trim(),
        second.endpoint(),
        document.display()
    );
    let answers = first.sh(&format!("{names}; {ROUTES}"))?;
    let [count, "asked"] = Vec::from_iter(answers.split_whitespace())[..] else {
        anyhow::bail!("some routes accept the secret: {answers}");
    };
    ensure!(count.parse::<u32>()? > 200, "{answers}");

    second.sh("lxc cluster link delete a")?;
    refused(in_shop(first, "lxc replicator run dr"), "403")?;
    rack.finish()
}

#[test]
fn a_standby_only_accepts_what_its_project_allows() -> Result<()> {
    let (rack, _daemons) = filled("sites-limits", ["dir", "dir"])?;
    let [first, second] = [&rack.hosts[0], &rack.hosts[1]];

    in_shop(first, "lxc config set web security.nesting=true")?;
    refused(in_shop(first, "lxc replicator run dr"), "restricted.containers.nesting")?;
    refused(second.sh("lxc project replica-status shop"), "restricted.containers.nesting")?;
    in_shop(first, "lxc config unset web security.nesting; lxc replicator run dr")?;
    second.sh("lxc project replica-status shop")?;

    in_shop(first, "lxc init demo:busybox root -c security.privileged=true")?;
    refused(in_shop(first, "lxc replicator run dr"), "restricted.containers.privilege")?;
    refused(first.sh("lxc project switchover a:shop b:"), "restricted.containers.privilege")?;
    refused(first.sh("lxc project replica-status shop"), "restricted.containers.privilege")?;

    second.sh("lxc project set shop restricted.containers.privilege=allow limits.instances=2")?;
    in_shop(first, "lxc replicator run dr; lxc init demo:busybox third")?;
    refused(in_shop(first, "lxc replicator run dr"), "maximum number of instances")?;

    first.sh("lxc project create other; lxc replicator create dr cluster=b --project other")?;
    second.sh("lxc project create other")?;
    refused(first.sh("lxc replicator run dr --project other"), "replica.cluster")?;
    rack.finish()
}
