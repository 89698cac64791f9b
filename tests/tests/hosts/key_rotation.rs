//! Rotates the members' authority: against an intruder with its key, under load, with kills, and before recoveries.

use std::fs;
use std::io::{self, ErrorKind, Read, Write};
use std::net::TcpStream;
use std::path::PathBuf;
use std::sync::Arc;

use anyhow::{Context, Result, ensure};
use rcgen::{CertificateParams, Issuer, KeyPair};
use tests::{
    cluster::{self, Cluster},
    daemon::{Daemon, LIMIT},
    flavour::Flavour,
    history::Outcome,
    host::Host,
    load::Load,
    rack::Rack,
    wait::wait_until,
};
use tokio_rustls::rustls::{
    self, ClientConfig, ClientConnection, RootCertStore, StreamOwned,
    crypto::aws_lc_rs,
    pki_types::{CertificateDer, PrivatePkcs8KeyDer, pem::PemObject},
};

const ROTATE: [&str; 2] = ["cluster", "rotate-keys"];

#[test]
fn the_former_authority_is_rejected_and_clients_are_not_interrupted() -> Result<()> {
    let rack = Rack::new("rotate-keys", Flavour::Ours, 3)?;
    let mut daemons = Cluster::form(&rack)?.daemons;
    let [one, two, three] = &rack.hosts[..] else { anyhow::bail!("there are three") };
    let leader = cluster::leader(&rack, one)?;
    let load = Load::with_clients(&rack, 8);
    for member in [one, two] {
        let stolen = Stolen::from(three)?;
        let open = rack.hosts.iter().zip(1..).map(|(host, node)| stolen.connect(host, node));
        let open = open.collect::<Result<Vec<_>>>()?;
        cluster::token(one, "node4")?;
        ensure!(member.lxc(&ROTATE)?.contains("Change the trust password"));
        for mut stream in open {
            // The member has sent its offer of compression before the rotation.
            stream.read_exact(&mut [0; 7])?;
            let end = stream.read(&mut [0]).map_err(|error| error.kind());
            ensure!(end == Err(ErrorKind::UnexpectedEof), "the intruder is connected: {end:?}");
        }
        rack.hosts
            .iter()
            .zip(1..)
            .try_for_each(|(host, node)| stolen.check_rejected(host, node))?;
        ensure!(one.lxc(&["cluster", "list-tokens", "-f", "csv"])?.is_empty());
    }
    let events = load.stop()?;
    let failed = events.iter().find(|event| !matches!(event.outcome, Outcome::Answered(_)));
    ensure!(failed.is_none(), "{failed:?}");

    // The end of a connection to the leader would have started an election.
    ensure!(cluster::leader(&rack, one)? == leader);

    // A member fails during a rotation and is removed with the new key.
    kill_at(three, daemons.remove(2), "presented")?;
    wait_until("node3 is disconnected", LIMIT, || one.lxc(&["cluster", "doctor"]).err())?;
    let rejected = format!("{:#}", one.lxc(&ROTATE).err().context("node3 is down")?);
    ensure!(rejected.contains("Start or remove node3 first"), "{rejected}");
    one.lxc(&["cluster", "remove", "--force", "--yes", "node3"])?;
    let stolen = Stolen::from(three)?;
    let backup = "/run/cluster.db";
    one.lxc(&["cluster", "backup", backup])?;
    one.lxc(&ROTATE)?;

    // An earlier backup does not bring back its authority. The other members return and join.
    daemons.drain(..).try_for_each(Daemon::kill)?;
    one.lxd(&["cluster", "restore", backup], "yes\n")?;
    let _daemons = rack.hosts.iter().map(Daemon::start_ready).collect::<Result<Vec<_>>>()?;
    stolen.check_rejected(one, 1)?;
    cluster::wait_write(two, "restored")?;
    wait_until("node3 leaves", LIMIT, || three.lxc(&["cluster", "disable"]).ok())?;
    cluster::join(three, &cluster::token(two, "node3")?)?;
    cluster::wait_online(three, 3)?;
    rack.finish()
}

#[test]
fn a_rotation_continues_after_a_kill_at_each_step_and_after_a_recovery() -> Result<()> {
    let rack = Rack::new("rotate-killed", Flavour::Ours, 3)?;
    let mut daemons = Cluster::form(&rack)?.daemons;
    let [one, two, three] = &rack.hosts[..] else { anyhow::bail!("there are three") };
    let wait_for_end = || {
        wait_until("the rotation ends", LIMIT, || {
            let count = one.lxd(&["sql", "global", "SELECT count(*) FROM key_rotation"], "");
            count.ok().filter(|count| count.contains("| 0 "))
        })
    };
    for step in ["begun", "trusted", "signed", "finished"] {
        let stolen = Stolen::from(one)?;
        kill_at(three, daemons.remove(2), step)?;
        cluster::wait_write(one, step)?;
        daemons.push(Daemon::start_ready(three)?);
        wait_for_end()?;
        rack.hosts
            .iter()
            .zip(1..)
            .try_for_each(|(host, node)| stolen.check_rejected(host, node))?;
    }

    // The other members receive new replicas while both authorities are in use.
    let stolen = Stolen::from(one)?;
    kill_at(three, daemons.remove(2), "presented")?;
    daemons.drain(..).try_for_each(Daemon::kill)?;
    one.lxd(&["cluster", "recover-from-quorum-loss"], "yes\n")?;
    for host in [one, two, three] {
        daemons.push(Daemon::start_ready(host)?);
        cluster::wait_write(host, &host.name)?;
    }
    wait_for_end()?;
    stolen.check_rejected(one, 1)?;
    rack.finish()
}

/// Restarts the daemon of a host and begins a rotation, during which the daemon is killed after this step.
fn kill_at(host: &Host, daemon: Daemon, step: &str) -> Result<()> {
    daemon.stop()?;
    let mut failing = Daemon::start_failing(host, &format!("keys: {step}"))?;
    wait_until("all members are connected", LIMIT, || host.lxc(&["cluster", "doctor"]).ok())?;
    ensure!(host.lxc(&ROTATE).is_err(), "{step}: the failpoint was not reached");
    failing.wait_end().map(drop)
}

/// The authority that an intruder has copied from a member.
struct Stolen {
    issuer: Issuer<'static, KeyPair>,
    cluster: String,
}

impl Stolen {
    fn from(host: &Host) -> Result<Self> {
        let directory = replica(host)?;
        let key = KeyPair::from_pem(&fs::read_to_string(directory.join("authority.key"))?)?;
        let certificate = CertificateDer::from_pem_file(directory.join("authority.crt"))?;
        let text = String::from_utf8_lossy(&certificate);
        let (_, name) = text.split_once("members of ").context("the name of the authority")?;
        let cluster = name.chars().take(36).collect();
        Ok(Self { issuer: Issuer::from_ca_cert_der(&certificate, key)?, cluster })
    }

    /// Opens a stream to the replica with the id `node`, under the invented id 99.
    fn connect(&self, host: &Host, node: u8) -> Result<StreamOwned<ClientConnection, TcpStream>> {
        let cluster = &self.cluster;
        let key = KeyPair::generate()?;
        let forged = CertificateParams::new([format!("node-99.incarnation-1.{cluster}")])?;
        let forged = forged.signed_by(&key, &self.issuer)?.der().clone();
        // The intruder accepts the member, so that only the member can reject the connection.
        let mut roots = RootCertStore::empty();
        roots.add(CertificateDer::from_pem_file(replica(host)?.join("authority.crt"))?)?;
        let mut config = ClientConfig::builder_with_provider(aws_lc_rs::default_provider().into())
            .with_safe_default_protocol_versions()?
            .with_root_certificates(roots)
            .with_client_auth_cert(
                vec![forged],
                PrivatePkcs8KeyDer::from(key.serialize_der()).into(),
            )?;
        config.alpn_protocols = vec![b"lxd-replica/1".to_vec()];
        let name = format!("node-{node}.{cluster}").try_into()?;
        let socket = host.namespace().enter_network(|| Ok(TcpStream::connect(host.endpoint())?))?;
        socket.set_read_timeout(Some(LIMIT))?;
        let mut stream = StreamOwned::new(ClientConnection::new(Arc::new(config), name)?, socket);
        // The greeting has a length, a version, the cluster, the incarnation, both ids and a purpose.
        stream
            .write_all(&[&[42, 0, 0, 0, 1, 36], cluster.as_bytes(), &[1, 99, node, 0]].concat())?;
        let mut welcome = [0; 6];
        stream.read_exact(&mut welcome)?;
        ensure!(welcome == [2, 0, 0, 0, 1, 0], "the replica responds with {welcome:?}");
        Ok(stream)
    }

    /// Checks that a member rejects the signature of the authority in the handshake.
    fn check_rejected(&self, host: &Host, node: u8) -> Result<()> {
        let error = self.connect(host, node).err().context("the intruder was accepted")?;
        let cause = error.downcast_ref().and_then(io::Error::get_ref);
        let alert = rustls::Error::AlertReceived(rustls::AlertDescription::DecryptError);
        ensure!(cause.and_then(|cause| cause.downcast_ref()) == Some(&alert), "{error:#}");
        Ok(())
    }
}

/// Returns the directory of the replica that a host uses.
fn replica(host: &Host) -> Result<PathBuf> {
    wait_until("the host has one replica", LIMIT, || {
        let all = fs::read_dir(host.data().join("database")).ok()?.flatten();
        let mut all =
            all.filter(|entry| entry.file_name().to_string_lossy().starts_with("replica-"));
        all.next().filter(|_| all.next().is_none()).map(|entry| entry.path())
    })
}
