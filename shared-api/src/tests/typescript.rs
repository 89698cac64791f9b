//! Generates the TypeScript declarations of the responses that the web console reads.
//!
//! ts-rs only makes an omitted field optional if the field itself has `#[serde(default)]`.

#![expect(clippy::disallowed_methods, reason = "a test that reads UPDATE and writes a file")]

use std::collections::BTreeMap;
use std::{env, fs};

use ts_rs::{Config, TS, TypeVisitor};

const FILE: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../lxd-server/console/src/api/types.ts");
const COMMAND: &str = "UPDATE=1 cargo nextest run --workspace --lib typescript";

#[test]
fn types_of_the_console_are_current() {
    let mut declarations = Declarations::default();
    visit_responses(&mut declarations);

    let mut expected = format!("// Generated from shared-api by `{COMMAND}`.\n");
    for line in declarations.by_name.values().flat_map(|text| text.lines()) {
        expected.push_str(line.trim_end());
        expected.push('\n');
    }

    if env::var_os("UPDATE").is_some() {
        fs::write(FILE, &expected).unwrap();
    }
    assert!(fs::read_to_string(FILE).unwrap() == expected, "{FILE} is outdated; run {COMMAND}");
}

fn visit_responses(types: &mut Declarations) {
    types.visit::<crate::auth::PermissionInfo>();
    types.visit::<crate::auth::AuthGroup>();
    types.visit::<crate::auth::IdentityProviderGroup>();
    types.visit::<crate::auth::IdentityInfo>();
    types.visit::<crate::auth::Identity>();
    types.visit::<crate::auth::IdentityBearerToken>();
    types.visit::<crate::auth::Invitation>();
    types.visit::<crate::auth::LoginLink>();
    types.visit::<crate::auth::RecoveryCodes>();
    types.visit::<crate::auth::Session>();
    types.visit::<crate::cluster::Cluster>();
    types.visit::<crate::cluster::ClusterGroup>();
    types.visit::<crate::cluster::Member>();
    types.visit::<crate::cluster::MemberState>();
    types.visit::<crate::cluster::EvacuationStep>();
    types.visit::<crate::cluster::JoinToken>();
    types.visit::<crate::cluster::JoinTokenMetadata>();
    types.visit::<crate::config::metadata::Metadata>();
    types.visit::<crate::events::Event>();
    types.visit::<crate::events::History>();
    types.visit::<crate::events::Lifecycle>();
    types.visit::<crate::health::Finding>();
    types.visit::<crate::images::Image>();
    types.visit::<crate::ingress::Ingress>();
    types.visit::<crate::ingress::IngressCertificate>();
    types.visit::<crate::ingress::IngressState>();
    types.visit::<crate::ingress::Route>();
    types.visit::<crate::instances::Instance>();
    types.visit::<crate::instances::InstanceFull>();
    types.visit::<crate::networks::Network>();
    types.visit::<crate::networks::NetworkLease>();
    types.visit::<crate::networks::NetworkPeer>();
    types.visit::<crate::load_balancers::NetworkLoadBalancer>();
    types.visit::<crate::load_balancers::NetworkLoadBalancerState>();
    types.visit::<crate::zones::NetworkZone>();
    types.visit::<crate::zones::NetworkZoneRecord>();
    types.visit::<crate::backups::Target>();
    types.visit::<crate::backups::Backup>();
    types.visit::<crate::backups::File>();
    types.visit::<crate::operations::Operation>();
    types.visit::<crate::placement::PlacementGroup>();
    types.visit::<crate::profiles::Profile>();
    types.visit::<crate::projects::Project>();
    types.visit::<crate::protection::Policy>();
    types.visit::<crate::protection::Protection>();
    types.visit::<crate::sites::Replication>();
    types.visit::<crate::protection::ProtectionLoss>();
    types.visit::<crate::protection::PlannedFailover>();
    types.visit::<crate::protection::Suspension>();
    types.visit::<crate::server::Server>();
    types.visit::<crate::storage::Pool>();
    types.visit::<crate::storage::PoolResources>();
    types.visit::<crate::usage::Usage>();
    types.visit::<crate::volumes::Volume>();
    types.visit::<crate::volumes::VolumeSnapshot>();
    types.visit::<crate::warnings::Warning>();
}

/// The declarations of the visited types and of the types of their fields.
#[derive(Default)]
struct Declarations {
    by_name: BTreeMap<String, String>,
}

impl TypeVisitor for Declarations {
    fn visit<T: TS + 'static + ?Sized>(&mut self) {
        let is_built_in = T::output_path().is_none();
        if is_built_in {
            return;
        }

        let config = Config::new().with_large_int("number");
        let name = T::ident(&config);
        let text = format!("\n{}export {}", T::docs().unwrap_or_default(), T::decl(&config));
        match self.by_name.insert(name.clone(), text.clone()) {
            Some(known) => assert_eq!(known, text, "one of the types {name} needs `ts(rename)`"),
            None => T::visit_dependencies(self),
        }
    }
}
