//! The authority pebble and its DNS server, on a simulated host.

use std::fs::{self, File};

use anyhow::Result;
use serde_json::json;
use tests::{daemon::LIMIT, host::Host, rack::Rack, wait::wait_until};

use super::{DOMAIN, run};

/// An authority whose programs end with their host.
pub(super) struct Pebble<'a>(&'a Host);

impl<'a> Pebble<'a> {
    /// Creates the certificate of the authority's API, as the only one that the hosts trust.
    pub(super) fn prepare(rack: &Rack, host: &'a Host) -> Result<Self> {
        let api = rcgen::generate_simple_self_signed([host.address.to_string()])?;
        fs::write(host.folder.join("home/api.key"), api.signing_key.serialize_pem())?;

        for host in &rack.hosts {
            fs::write(host.folder.join("home/api.crt"), api.cert.pem())?;
            run(host, "mount --bind api.crt /etc/ssl/certs/ca-certificates.crt")?;
        }
        Ok(Self(host))
    }

    /// Issues certificates that last `seconds`, and resolves all names to `member`. Their root is saved as `root.crt`.
    pub(super) fn start(&self, member: &Host, seconds: u32) -> Result<()> {
        let address = self.0.address;
        let settings = json!({"pebble": {
            "listenAddress": format!("{address}:14000"),
            "managementListenAddress": format!("{address}:15000"),
            "certificate": "api.crt",
            "privateKey": "api.key",
            "httpPort": 80,
            "certificateValidityPeriod": seconds,
        }});
        fs::write(self.0.folder.join("home/pebble.json"), settings.to_string())?;

        let dns =
            format!("-http01= -https01= -tlsalpn01= -defaultIPv6= -defaultIPv4={}", member.address);
        self.spawn("pebble-challtestsrv", &dns)?;
        self.spawn("pebble", "-config pebble.json -dnsserver 127.0.0.1:8053")?;

        let ready = format!(
            "curl -s 127.0.0.1:8055; curl -sf https://{address}:14000/dir; \
             curl -sf -o root.crt https://{address}:15000/roots/0"
        );
        wait_until("pebble listens", LIMIT, || run(self.0, &ready).ok()).map(drop)
    }

    /// Lets a server order from this authority, with further keys.
    pub(super) fn configure(&self, server: &Host, keys: &str) -> Result<()> {
        let authority =
            format!("acme.ca_url=https://{}:14000/dir acme.agree_tos=true", self.0.address);
        let names = format!("acme.domain={DOMAIN} acme.email=ops@example.test");
        run(server, &format!("lxc config set {authority} {names} {keys}")).map(drop)
    }

    fn spawn(&self, program: &str, arguments: &str) -> Result<()> {
        let log = File::create(self.0.folder.join(format!("{program}.log")))?;
        let mut command = self.0.command(program)?;
        command.args(arguments.split(' ')).current_dir(self.0.folder.join("home"));
        command.stdout(log.try_clone()?).stderr(log);

        // By default, pebble pauses, rejects requests and reuses proofs at random.
        command.env("PEBBLE_VA_NOSLEEP", "1");
        command.env("PEBBLE_WFE_NONCEREJECT", "0");
        command.env("PEBBLE_AUTHZREUSE", "100");
        self.0.spawn(&mut command).map(drop)
    }
}
