//! The cases for all codes. The gate checks that no code is missing here or in the manual.

use std::{collections::BTreeSet, fs};

use anyhow::{Context, Result, ensure};
use tests::flavour::workspace;

use super::problem::Means;
use super::{
    Scene, database, failovers, ingresses, instances, members, networks, server, services,
};

/// Cases that share a cluster. Only the last one may leave it unfit for others.
pub(super) struct Group {
    pub(super) members: u8,
    pub(super) means: Means,
    pub(super) cases: &'static [Case],
    /// The errors that the cases cause in the logs.
    pub(super) errors: &'static [&'static str],
}

/// The codes that a case solves, and its steps.
pub(super) struct Case(pub(super) &'static [&'static str], pub(super) fn(&mut Scene) -> Result<()>);

pub(super) const SERVER: Group = Group {
    members: 1,
    means: Means::Commands,
    cases: &[
        Case(&["apparmor-disabled"], server::no_apparmor),
        Case(&["key-without-effect"], server::ignored_key),
        Case(&["database-patch-ignored"], server::ignored_patch),
        Case(&["pool-full"], server::full_pool),
        Case(&["size-not-enforced"], server::size_without_quotas),
        Case(&["pool-unavailable"], server::lost_disk),
        Case(&["instance-crashed", "instance-not-running"], instances::crash),
        Case(&["instance-start-failed"], instances::failed_start),
        Case(&["instance-restarted"], instances::automatic_restart),
        Case(&["instance-unhealthy"], instances::failing_check),
        Case(&["scheduled-run-failed"], instances::failed_run),
        Case(&["instance-not-confined"], instances::moved_processes),
        Case(&["identity-duplicated"], instances::same_address),
        Case(&["placement-group-missing"], instances::missing_group),
        Case(&["network-unavailable"], networks::deleted_interface),
        Case(&["network-unavailable"], networks::missing_rules),
        Case(&["address-without-dhcp"], networks::no_dhcp),
        Case(&["traffic-dropped"], networks::dropped_connection),
        Case(&["floating-address-unavailable"], networks::no_link),
        Case(&["ingress-unavailable"], ingresses::missing_proxy),
        Case(&["route-unavailable"], ingresses::deleted_backend),
        Case(&["ingress-certificate-failing"], ingresses::missing_certificate),
        Case(&["domain-certificate-failing"], server::missing_domain_certificate),
        Case(&["certificate-expiring"], server::old_cluster_certificate),
        Case(&["certificate-expiring"], server::old_server_certificate),
    ],
    errors: &["Failed to run: nft"],
};

pub(super) const SERVICES: Group = Group {
    members: 1,
    means: Means::Commands,
    cases: &[
        Case(&["task-failing"], services::failing_task),
        Case(&["backup-missing"], services::no_backups),
        Case(&["backup-failing"], services::failed_backup),
        Case(&["backup-target-failing"], services::failed_backup_of_database),
        Case(&["replication-failing"], services::failed_replication),
        Case(&["notification-failing"], services::failing_receiver),
        Case(&["notification-rejected"], services::rejected_mail),
        Case(&["hypervisor-missing"], instances::no_hypervisor),
        Case(&["instance-paused"], instances::paused_machine),
        Case(&["ovn-unavailable"], networks::stopped_northbound_database),
    ],
    errors: &[tests::ovn::NORTHBOUND],
};

pub(super) const MEMBERS: Group = Group {
    members: 3,
    means: Means::Commands,
    cases: &[
        Case(&["connection-failed"], members::cut_link),
        Case(&["tunnel-broken"], networks::blocked_tunnel),
        Case(&["member-unreachable"], members::blocked_port),
        Case(&["member-evacuated"], members::evacuation),
        Case(&["address-unavailable", "daemon-stopped"], members::taken_port),
        Case(&["clock-skewed"], members::wrong_clock),
        Case(&["network-not-encrypted"], networks::missed_encryption),
        Case(&["placement-violated"], instances::violated_group),
        Case(&["member-outdated"], members::partial_upgrade),
        Case(&["address-unavailable"], members::changed_address),
    ],
    errors: &["Could not start network"],
};

pub(super) const FAILOVERS: Group = Group {
    members: 3,
    means: Means::Commands,
    cases: &[
        Case(&["failover-impossible"], failovers::path_of_host),
        Case(&["instance-not-protected"], failovers::address_of_host),
        Case(&["forward-fragile"], failovers::forward_of_host),
        Case(&["not-checked"], failovers::raw_key),
        Case(&["failover-suspended"], failovers::suspension),
        Case(&["member-offline", "instance-unavailable", "image-unavailable"], failovers::outage),
        Case(&["failover-waiting", "instance-failed-over"], failovers::outage_in_suspension),
        Case(&["failover-pending", "member-offline", "member-removed"], failovers::lost_host),
    ],
    errors: &["this server was removed from its cluster"],
};

pub(super) const DATABASE: Group = Group {
    members: 3,
    means: Means::Commands,
    cases: &[
        Case(&["cluster-restarted", "no-quorum"], database::power_failure),
        Case(&["database-disk-full", "database-lagging"], database::full_disk),
        Case(&["database-failed"], database::full_disk_without_daemon),
        Case(&["database-failed"], database::lost_log),
        Case(&["no-quorum"], database::lost_majority),
    ],
    errors: &["disk", "has to rejoin its cluster", "Could not rejoin the cluster"],
};

/// The requests that wait for a lease. The in-process clusters send the others.
pub(super) const REQUESTS: Group = Group {
    means: Means::Requests,
    cases: &[Case(&["failover-pending", "member-offline"], failovers::lost_host)],
    ..FAILOVERS
};

/// The codes whose printed remedies other tests on hosts run.
const OTHER_TESTS: [(&str, &str); 5] = [
    ("directory-inaccessible", "host_settings::a_closed_parent_of_the_data_directory_is_reported"),
    ("firewall-blocking", "firewalls::the_commands_for_nftables_open_dhcp_and_the_tunnel"),
    ("unknown-containers", RECOVERY),
    ("unknown-data", RECOVERY),
    (
        "original-kept",
        "data_safety::attributes::a_former_owner_keeps_the_attributes_that_its_delivery_lacks",
    ),
];
const RECOVERY: &str =
    "lost_data::data_that_is_newer_than_a_restored_database_is_reported_and_adopted";

/// The codes that no test can cause on a host.
const EXCEPTIONS: [&str; 1] = [
    // Only a bug makes a task panic. An in-process cluster gets such a task, and a restart clears the finding.
    "task-panicked",
];

#[test]
fn each_code_has_a_case() -> Result<()> {
    for (_, test) in OTHER_TESTS {
        let (module, name) = test.rsplit_once("::").context("a test has a module")?;
        let source = read(&format!("tests/tests/hosts/{}.rs", module.replace("::", "/")))?;
        ensure!(source.contains(&format!("fn {name}(")), "{test} is missing");
    }

    let cases = [SERVER, SERVICES, MEMBERS, FAILOVERS, DATABASE].map(|group| group.cases);
    let solved = cases.into_iter().flatten().flat_map(|Case(codes, _)| codes.iter().copied());
    let others = OTHER_TESTS.map(|(code, _)| code);
    compare_with_all_codes(solved.chain(others).chain(EXCEPTIONS))
}

#[test]
fn each_code_is_in_the_manual() -> Result<()> {
    let manual = read("man/guide/problems.md")?;
    let (_, tables) = manual.split_once("\n## ").context("find the first table of codes")?;

    let cells = tables.lines().filter_map(|line| line.split('|').nth(1));
    let listed = cells.flat_map(|cell| cell.split('`').skip(1).step_by(2));
    compare_with_all_codes(listed)
}

fn compare_with_all_codes<'a>(listed: impl IntoIterator<Item = &'a str>) -> Result<()> {
    let listed = BTreeSet::from_iter(listed.into_iter().map(str::to_owned));
    let all = all_codes()?;

    let missing = &all - &listed;
    let unknown = &listed - &all;
    ensure!(listed == all, "missing codes: {missing:?}; unknown codes: {unknown:?}");
    Ok(())
}

/// Returns the codes of `Code::ALL` from their declaration, because this package does not link the product.
fn all_codes() -> Result<BTreeSet<String>> {
    let source = read("shared-api/src/health/code.rs")?;
    let (_, rest) = source.split_once("\ncodes! {\n").context("find the declaration")?;
    let rows = rest.lines().take_while(|line| *line != "}");

    let in_json = |name: &str| {
        let words = name.chars().map(|char| match char.is_uppercase() {
            true => format!("-{}", char.to_ascii_lowercase()),
            false => char.to_string(),
        });
        String::from_iter(words).split_off(1)
    };
    Ok(rows.filter_map(|row| Some(in_json(row.trim().split_once(':')?.0))).collect())
}

fn read(path: &str) -> Result<String> {
    fs::read_to_string(workspace().join(path)).with_context(|| format!("read {path}"))
}
