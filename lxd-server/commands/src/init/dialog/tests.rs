//! Tests with transcripts of whole dialogs. Answers are in «».

use super::*;
use lxd_member::error::Error;
use shared_api::cluster::MemberConfigKey;

/// A terminal that checks questions and output against a transcript, from which it also takes the answers.
struct Transcript {
    rest: String,
}

impl Transcript {
    fn expect(&mut self, text: &str) {
        let rest = self.rest.strip_prefix(text);
        let rest =
            rest.unwrap_or_else(|| panic!("{text:?} was printed instead of:\n{}", self.rest));
        self.rest = rest.to_owned();
    }
}

impl Terminal for Transcript {
    fn ask(&mut self, question: &str) -> Result<String> {
        self.expect(question);
        if self.rest.is_empty() {
            return Err(Error::invalid("EOF"));
        }
        let answer = self.rest.strip_prefix('«').and_then(|rest| rest.split_once("»\n"));
        let (answer, rest) = answer.unwrap_or_else(|| panic!("no answer before {}", self.rest));
        let answer = answer.to_owned();
        self.rest = rest.to_owned();
        Ok(answer)
    }

    fn ask_hidden(&mut self, question: &str) -> Result<String> {
        self.ask(question)
    }

    fn print(&mut self, text: &str) -> Result<()> {
        self.expect(text);
        Ok(())
    }
}

/// A host with the address 10.0.0.1, one storage pool, the network card `eth0`, the bridge `br0` and the managed
/// network `lan0`.
pub(super) struct FakeHost {
    pub(super) pool: &'static str,
}

const FINGERPRINT: &str = "216091c71425625cea40bd870960c5f8644821bef4c89b190f70c821e277b368";

impl Host for FakeHost {
    async fn bind_error(&self, address: &Address) -> Option<String> {
        let text = format!("listen tcp {address}: bind: cannot assign requested address");
        (address.host != "10.0.0.1" && address.host != "node1").then_some(text)
    }

    async fn has_pool(&self, name: &str) -> Result<bool> {
        Ok(name == self.pool)
    }

    async fn interface(&self, name: &str) -> Result<Option<Interface>> {
        Ok(match name {
            "eth0" => Some(Interface::Other),
            "br0" => Some(Interface::Bridge),
            "lan0" => Some(Interface::Managed),
            _ => None,
        })
    }

    async fn device_error(&self, path: &str) -> Option<String> {
        match path {
            "/dev/sdb" => None,
            "/dev/sda" => Some("Source device '/dev/sda' is in use".to_owned()),
            _ => Some(format!("{path:?} is not a block device")),
        }
    }

    async fn inspect_cluster(&self, wanted: &ClusterPut) -> Result<ClusterPreview> {
        if wanted.cluster_address == "10.0.0.9" {
            return Err(Error::unavailable("it does not respond"));
        }
        if wanted.cluster_password == "wrong" {
            return Err(Error::forbidden("not authorized"));
        }
        let key = |entity: &str, name: &str, key: &str, label: &str| MemberConfigKey {
            entity: entity.to_owned(),
            name: name.to_owned(),
            key: key.to_owned(),
            value: String::new(),
            description: format!("\"{key}\" property for {label} \"{name}\""),
        };
        let keys = vec![
            key("storage-pool", "local", "size", "storage pool"),
            key("network", "lan0", "bridge.external_interfaces", "network"),
        ];
        Ok(ClusterPreview {
            address: "10.0.0.2:8443".to_owned(),
            certificate: "-----BEGIN CERTIFICATE-----\nAA==\n-----END CERTIFICATE-----\n"
                .to_owned(),
            fingerprint: FINGERPRINT.to_owned(),
            member_config: if wanted.cluster_password.is_empty() { Vec::new() } else { keys },
            deleted: vec!["storage pool \"old\"".to_owned(), "network \"lan0\"".to_owned()],
        })
    }
}

/// Runs a dialog to the end of its transcript.
async fn preseed_of(transcript: &str) -> Result<Preseed, String> {
    preseed_on(transcript, &FakeHost { pool: "old" }, &["dir"], None).await
}

/// Runs a dialog on a host with these storage drivers, and with the daemon's directory on btrfs if it is given.
async fn preseed_on(
    transcript: &str,
    host: &FakeHost,
    drivers: &[&str],
    btrfs: Option<&str>,
) -> Result<Preseed, String> {
    let mut terminal = Transcript { rest: transcript.to_owned() };
    let name = "node1".to_owned();
    let address = Some("10.0.0.1".to_owned());
    let drivers = drivers.iter().copied().map(str::to_owned).collect();
    let btrfs = btrfs.map(str::to_owned);
    let facts = Facts { name, address, drivers, btrfs, file_size: 17 };
    let preseed = run(&mut terminal, host, facts, Questions::OWN).await;
    assert_eq!(terminal.rest, "", "the dialog ended before the transcript");
    preseed.map_err(|error| error.message)
}

fn token() -> String {
    shared_api::token::encode(&serde_json::json!({
        "server_name": "node7",
        "fingerprint": FINGERPRINT,
        "addresses": ["10.0.0.2:8443"],
        "secret": "520191a5319097bd519ec41bcec1547fac4519dd66409dceb6d877aaff5a75d0",
        "expires_at": "2026-11-22T19:01:25.066600836Z",
    }))
}

#[tokio::test]
async fn standalone_server_gets_pool_and_bridge() {
    let preseed = preseed_of(include_str!("transcripts/standalone")).await.unwrap();
    assert_eq!(preseed.networks[0].config["ipv4.nat"], "true");
    assert_eq!(preseed.cluster, None);
}

#[tokio::test]
async fn declined_features_are_left_out() {
    let preseed = preseed_of(include_str!("transcripts/declined")).await.unwrap();
    let profile = init::Profile { name: "default".to_owned(), ..init::Profile::default() };
    assert_eq!(preseed, Preseed { profiles: vec![profile], ..Preseed::default() });
}

#[tokio::test]
async fn btrfs_pool_uses_device_file_or_directory() {
    let start = "Would you like to use LXD clustering? (yes/no) [default=no]: «»\n\
                 Do you want to configure a new storage pool? (yes/no) [default=yes]: «»\n\
                 Name of the new storage pool [default=default]: «»\n\
                 Name of the storage backend to use (btrfs, dir) [default=btrfs]: ";
    let new = "Create a new BTRFS pool? (yes/no) [default=yes]: ";
    let device = "Would you like to use an existing empty block device (e.g. a disk or partition)? (yes/no) [default=no]: ";
    let path = "Path to the existing block device: ";
    let size = "Size in GiB of the new loop device (1GiB minimum) [default=17GiB]: ";
    let under =
        "Would you like to create a new btrfs subvolume under /lxd? (yes/no) [default=yes]: ";
    let invalid = |reason: &str| format!("Invalid input: {reason}\n\n");
    for (btrfs, answers, key) in [
        (None, "«dir»\n".to_owned(), None),
        (None, format!("«»\n{new}«»\n{device}«»\n{size}«»\n"), Some(("size", "17GiB"))),
        (
            None,
            format!(
                "«»\n{new}«»\n{device}«»\n{size}«0»\n{}{size}«x»\n{}{size}«2GiB»\n",
                invalid("Minimum size is 1GiB"),
                invalid("strconv.ParseInt: parsing \"x\": invalid syntax"),
            ),
            Some(("size", "2GiB")),
        ),
        (
            None,
            format!(
                "«btrfs»\n{new}«»\n{device}«yes»\n{path}«/dev/x»\n{}{path}«/dev/sda»\n{}{path}«/dev/sdb»\n",
                invalid("\"/dev/x\" is not a block device"),
                invalid("Source device '/dev/sda' is in use"),
            ),
            Some(("source", "/dev/sdb")),
        ),
        (
            None,
            format!("«»\n{new}«no»\nName of the existing BTRFS pool or dataset: «/srv/x»\n"),
            Some(("source", "/srv/x")),
        ),
        (Some("/lxd"), format!("«»\n{under}«»\n"), Some(("source", "/lxd/storage-pools/default"))),
        (
            Some("/lxd"),
            format!("«»\n{under}«no»\n{new}«»\n{device}«»\n{size}«3»\n"),
            Some(("size", "3GiB")),
        ),
    ] {
        let (rest, _) = include_str!("transcripts/declined").rsplit_once("«yes»\n").unwrap();
        let (_, rest) = rest.split_once("«no»\n").unwrap();
        let transcript = format!("{start}{answers}{rest}«»\n");
        let host = FakeHost { pool: "old" };
        let preseed = preseed_on(&transcript, &host, &["btrfs", "dir"], btrfs).await;
        let config = key.map(|(key, value)| (key.to_owned(), value.to_owned()));
        let pool = &preseed.unwrap().storage_pools[0];
        assert_eq!(pool.config, config.into_iter().collect(), "{answers}");
    }
}

#[tokio::test]
async fn first_member_creates_a_cluster() {
    let preseed = preseed_of(include_str!("transcripts/bootstrap")).await.unwrap();
    let cluster = preseed.cluster.unwrap();
    assert!(cluster.enabled && cluster.server_name == "first");
    assert_eq!(preseed.config["core.https_address"], "node1:8443");
}

#[tokio::test]
async fn names_that_are_in_use_are_not_offered() {
    let question =
        "Do you want to configure a new local storage pool? (yes/no) [default=yes]: «»\n";
    let kept = "The cluster will use the existing storage pool \"local\".\n";
    let transcript = include_str!("transcripts/bootstrap").replace(question, kept);
    let (transcript, _) = transcript.rsplit_once("«yes»\n").unwrap();
    let host = FakeHost { pool: "local" };
    let preseed = preseed_on(&format!("{transcript}«no»\n"), &host, &["dir"], None).await.unwrap();
    assert!(preseed.storage_pools.is_empty());
    assert_eq!(preseed.profiles[0].devices.keys().collect::<Vec<_>>(), ["eth0"]);
    let transcript = include_str!("transcripts/declined").replace(
        "[default=yes]: «no»\nWould you like to create",
        "[default=yes]: «»\nName of the new storage pool [default=default1]: «»\nWould you like to create",
    );
    let (transcript, _) = transcript.rsplit_once("«yes»\n").unwrap();
    let host = FakeHost { pool: "default" };
    let preseed = preseed_on(&format!("{transcript}«no»\n"), &host, &["dir"], None).await.unwrap();
    assert_eq!(preseed.storage_pools[0].name, "default1");
}

#[tokio::test]
async fn first_member_can_use_an_existing_interface() {
    for (interface, nictype) in
        [("eth0", Some("macvlan")), ("br0", Some("bridged")), ("lan0", None)]
    {
        let transcript = include_str!("transcripts/interface").replace("INTERFACE", interface);
        let preseed = preseed_of(&transcript).await.unwrap();
        let eth0 = &preseed.profiles[0].devices["eth0"];
        assert_eq!(eth0.get("nictype").map(String::as_str), nictype);
        let key = if nictype.is_some() { "parent" } else { "network" };
        assert_eq!(eth0[key], interface);
        assert!(preseed.networks.is_empty());
    }
}

#[tokio::test]
async fn joining_with_a_token_keeps_the_token_out_of_the_printed_preseed() {
    let transcript = include_str!("transcripts/token").replace("TOKEN", &token());
    let cluster = preseed_of(&transcript).await.unwrap().cluster.unwrap();
    assert_eq!(cluster.cluster_password, token());
    assert_eq!(cluster.server_address, "10.0.0.1:8443");
    assert_eq!(cluster.member_config[0].value, "5GiB");
}

#[tokio::test]
async fn joining_with_a_password_reports_a_wrong_one() {
    let transcript = include_str!("transcripts/password");
    let cluster = preseed_of(transcript).await.unwrap().cluster.unwrap();
    assert_eq!(cluster.cluster_password, "sekret");
    let wrong = transcript.replace("«sekret»", "«wrong»");
    let (wrong, _) = wrong.split_once("Joining deletes").unwrap();
    assert_eq!(preseed_of(wrong).await, Err("not authorized".to_owned()));
}

#[tokio::test]
async fn declining_data_loss_or_fingerprint_aborts() {
    let start = "Would you like to use LXD clustering? (yes/no) [default=no]: «y»\n\
                 What IP address or DNS name should be used to reach this server? [default=10.0.0.1]: «»\n\
                 Are you joining an existing cluster? (yes/no) [default=no]: «Y»\n";
    let lost = "Joining deletes these parts of this server: storage pool \"old\", network \"lan0\"\n\
                All existing data is lost when joining a cluster, continue? (yes/no) [default=no] ";
    let have = "Do you have a join token? (yes/no/[token]) [default=no]: ";
    for answer in ["", "no", "N"] {
        let transcript = format!("{start}{have}«{}»\n{lost}«{answer}»\n", token());
        assert_eq!(preseed_of(&transcript).await, Err("User aborted configuration".to_owned()));
        let correct = "Is this the correct fingerprint? (yes/no/[fingerprint]) [default=no]: ";
        let transcript = include_str!("transcripts/password");
        let before = &transcript[..transcript.find(correct).unwrap()];
        let transcript = format!("{before}{correct}«{answer}»\n");
        assert_eq!(preseed_of(&transcript).await, Err("User aborted configuration".to_owned()));
    }
    assert_eq!(preseed_of(&format!("{start}{have}")).await, Err("EOF".to_owned()));
}

#[tokio::test]
async fn printed_preseeds_can_be_parsed() {
    for transcript in [
        include_str!("transcripts/standalone").to_owned(),
        include_str!("transcripts/bootstrap").to_owned(),
        include_str!("transcripts/token").replace("TOKEN", &token()),
        include_str!("transcripts/password").to_owned(),
    ] {
        let (_, printed) = transcript.rsplit_once("[default=no]: «yes»\n").unwrap();
        let mut preseed = preseed_of(&transcript).await.unwrap();
        if let Some(cluster) = &mut preseed.cluster {
            cluster.cluster_password.clear();
        }
        assert_eq!(crate::init::preseed::parse(printed).unwrap(), preseed);
    }
}
