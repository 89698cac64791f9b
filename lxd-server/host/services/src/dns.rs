//! The DNS server for zones. It only transfers whole zones to other DNS servers, which answer the questions of clients.

use std::collections::VecDeque;
use std::future::Future;
use std::io;
use std::net::{IpAddr, SocketAddr};
use std::str::FromStr;

use hickory_proto::op::{Message, MessageType, OpCode, ResponseCode};
use hickory_proto::rr::rdata::{NS, SOA};
use hickory_proto::rr::{Name, RData, Record, RecordType};
use hickory_proto::serialize::binary::BinEncodable;
use hickory_proto::serialize::txt::Parser;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream, UdpSocket};
use tokio::sync::Mutex;
use tokio::task::JoinHandle;
use tokio::time::timeout;

use base::clock;
use base::limits;

/// The standard port of DNS.
pub const PORT: u16 = 53;
/// Lifetime of the SOA record, and of other records by default, in seconds.
const SOA_TTL: u32 = 3600;
const TTL: u32 = 300;
/// Seconds until other servers look for changes, retry that, and discard the zone; and lifetime of negative answers.
const TIMES: (i32, i32, i32, u32) = (120, 60, 86400, 30);
/// Size from which the records of a zone are continued in another message. Messages have at most 64 KiB.
const MESSAGE_BYTES: usize = 16 << 10;

/// The content of a zone.
#[derive(Clone, Debug, Default)]
pub struct Zone {
    /// The domain, without a dot at the end.
    pub name: String,
    /// The domains of its name servers.
    pub nameservers: Vec<String>,
    pub entries: Vec<Entry>,
}

/// An entry of a zone, in the syntax of zone files.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Entry {
    /// The name relative to the zone, or `@` for the zone.
    pub name: String,
    /// Such as `A`.
    pub kind: String,
    pub value: String,
    /// Time to live in seconds, or 0 for the default.
    pub ttl: u32,
}

impl Entry {
    /// Returns an entry with the default lifetime.
    pub fn new(name: &str, kind: &str, value: &str) -> Self {
        Self { name: name.to_owned(), kind: kind.to_owned(), value: value.to_owned(), ttl: 0 }
    }
}

/// Returns the name at which the reverse zones have an address, with a dot at the end.
pub fn reverse_name(address: IpAddr) -> String {
    Name::from(address).to_ascii()
}

/// Checks an entry of a zone. The error is the reason.
pub fn check(zone: &str, entry: &Entry) -> Result<(), String> {
    parse(&origin(zone)?, entry).map(drop)
}

/// The DNS server of this host. It has no socket until an address is set.
#[derive(Debug, Default)]
pub struct Server(Mutex<Option<(SocketAddr, JoinHandle<()>)>>);

impl Server {
    /// Listens on this address, or on none. `find` returns a zone if the client at an address may read it.
    ///
    /// # Errors
    /// The address cannot be bound. The former one is free then.
    pub async fn listen<F>(
        &self,
        address: Option<SocketAddr>,
        find: impl Fn(String, IpAddr) -> F + Clone + Send + Sync + 'static,
    ) -> io::Result<()>
    where
        F: Future<Output = Option<Zone>> + Send + 'static,
    {
        let mut running = self.0.lock().await;
        if running.as_ref().map(|(address, _)| *address) == address {
            return Ok(());
        }
        close(running.take()).await;
        let Some(address) = address else { return Ok(()) };
        let tcp = TcpListener::bind(address).await?;
        let udp = UdpSocket::bind(address).await?;
        let task = tokio::spawn(async move {
            tokio::join!(serve_tcp(tcp, find.clone()), serve_udp(udp, find));
        });
        *running = Some((address, task));
        Ok(())
    }

    /// Closes the sockets.
    pub async fn stop(&self) {
        close(self.0.lock().await.take()).await;
    }
}

async fn close(running: Option<(SocketAddr, JoinHandle<()>)>) {
    if let Some((_, task)) = running {
        task.abort();
        // The task closes its sockets when it ends.
        let _ = task.await;
    }
}

async fn serve_udp<F>(socket: UdpSocket, find: impl Fn(String, IpAddr) -> F)
where
    F: Future<Output = Option<Zone>>,
{
    let mut buffer = [0; 512];
    loop {
        // An error concerns an earlier response.
        let Ok((length, client)) = socket.recv_from(&mut buffer).await else { continue };
        for response in
            answer(&buffer[..length], Transport::Udp, client.ip().to_canonical(), &find).await
        {
            let _ = socket.send_to(&response, client).await;
        }
    }
}

async fn serve_tcp<F>(
    listener: TcpListener,
    find: impl Fn(String, IpAddr) -> F + Clone + Send + Sync + 'static,
) where
    F: Future<Output = Option<Zone>> + Send + 'static,
{
    let mut open: VecDeque<JoinHandle<()>> = VecDeque::new();
    loop {
        let Ok((stream, client)) = listener.accept().await else {
            // All file descriptors may be in use.
            tokio::time::sleep(limits::DNS_RETRY).await;
            continue;
        };
        open.retain(|task| !task.is_finished());
        // Idle clients cannot keep others out.
        if open.len() >= limits::DNS_CONNECTIONS_MAX
            && let Some(oldest) = open.pop_front()
        {
            oldest.abort();
        }
        let find = find.clone();
        open.push_back(tokio::spawn(async move {
            // A client that disconnects or is silent needs no answer.
            let conversation = converse(stream, client.ip().to_canonical(), find);
            let _ = timeout(limits::DNS_TIMEOUT, conversation).await;
        }));
    }
}

/// Answers the requests of a connection. Each message follows its length.
async fn converse<F>(
    mut stream: TcpStream,
    client: IpAddr,
    find: impl Fn(String, IpAddr) -> F,
) -> io::Result<()>
where
    F: Future<Output = Option<Zone>>,
{
    loop {
        let mut request = vec![0; stream.read_u16().await?.into()];
        stream.read_exact(&mut request).await?;
        for response in answer(&request, Transport::Tcp, client, &find).await {
            let length = u16::try_from(response.len()).map_err(io::Error::other)?;
            stream.write_all(&[&length.to_be_bytes()[..], &response].concat()).await?;
        }
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Transport {
    Tcp,
    Udp,
}

/// Returns the messages that answer a request. Messages that are not requests have no answer.
async fn answer<F>(
    request: &[u8],
    transport: Transport,
    client: IpAddr,
    find: &impl Fn(String, IpAddr) -> F,
) -> Vec<Vec<u8>>
where
    F: Future<Output = Option<Zone>>,
{
    let Ok(request) = Message::from_vec(request) else { return Vec::new() };
    // Two servers would otherwise answer each other forever.
    if request.metadata.message_type != MessageType::Query {
        return Vec::new();
    }
    let [query] = &request.queries[..] else { return Vec::new() };
    let is_whole = match (query.query_type, transport) {
        (RecordType::AXFR | RecordType::IXFR, Transport::Tcp) => true,
        // After the current version, the client requests the changes with TCP.
        (RecordType::SOA, _) | (RecordType::IXFR, Transport::Udp) => false,
        _ => return error(&request, ResponseCode::NotImp),
    };
    if request.metadata.op_code != OpCode::Query {
        return error(&request, ResponseCode::NotImp);
    }
    let name = query.name.to_ascii();
    let Some(zone) = find(name.trim_end_matches('.').to_owned(), client).await else {
        return error(&request, ResponseCode::NXDomain);
    };
    match records(&zone, is_whole) {
        Ok(records) => messages(&request, records),
        Err(reason) => {
            tracing::warn!(zone = zone.name, reason, "Failed to serve a DNS zone");
            error(&request, ResponseCode::ServFail)
        }
    }
}

fn error(request: &Message, code: ResponseCode) -> Vec<Vec<u8>> {
    let mut response = response(request);
    response.metadata.response_code = code;
    response.metadata.authoritative = false;
    response.to_vec().into_iter().collect()
}

/// Returns the records of a zone between two SOA records, or only the SOA record.
fn records(zone: &Zone, is_whole: bool) -> Result<Vec<Record>, String> {
    let origin = origin(&zone.name)?;
    let text = |error: hickory_proto::ProtoError| error.to_string();
    let names = zone.nameservers.iter().map(|name| self::origin(name));
    let nameservers = names.collect::<Result<Vec<_>, _>>()?;
    let primary = nameservers.first().unwrap_or(&origin).clone();
    let contact = origin.prepend_label("hostmaster").map_err(text)?;
    let serial = u32::try_from(clock::now().as_second()).unwrap_or(u32::MAX);
    let (refresh, retry, expire, minimum) = TIMES;
    let soa = SOA::new(primary, contact, serial, refresh, retry, expire, minimum);
    let soa = Record::from_rdata(origin.clone(), SOA_TTL, RData::SOA(soa));
    if !is_whole {
        return Ok(vec![soa]);
    }
    let mut records = vec![soa.clone()];
    let ns = |name| Record::from_rdata(origin.clone(), TTL, RData::NS(NS(name)));
    records.extend(nameservers.into_iter().map(ns));
    for entry in &zone.entries {
        match parse(&origin, entry) {
            Ok(record) => records.push(record),
            Err(reason) => tracing::warn!(zone = zone.name, reason, "Omitted a DNS record"),
        }
    }
    records.push(soa);
    Ok(records)
}

/// Distributes records over as many messages as necessary.
fn messages(request: &Message, records: Vec<Record>) -> Vec<Vec<u8>> {
    let mut messages = vec![response(request)];
    let mut size = 0;
    for record in records {
        size += record.to_bytes().map_or(0, |bytes| bytes.len());
        if size > MESSAGE_BYTES {
            messages.push(response(request));
            size = 0;
        }
        messages.last_mut().expect("there is one").answers.push(record);
    }
    messages.iter().filter_map(|message| message.to_vec().ok()).collect()
}

fn response(request: &Message) -> Message {
    let mut response = Message::response(request.metadata.id, request.metadata.op_code);
    response.metadata.authoritative = true;
    response.metadata.recursion_desired = request.metadata.recursion_desired;
    response.queries.clone_from(&request.queries);
    response
}

fn origin(name: &str) -> Result<Name, String> {
    Name::parse(name, Some(&Name::root())).map_err(|error| error.to_string())
}

/// Parses an entry. Relative names in its value belong to the zone.
fn parse(origin: &Name, entry: &Entry) -> Result<Record, String> {
    let Entry { name, kind, value, ttl } = entry;
    let is_plain = kind.chars().all(|char| char.is_ascii_alphanumeric());
    if !is_plain || value.chars().any(char::is_control) || kind.eq_ignore_ascii_case("SOA") {
        return Err(format!("invalid entry of type {kind:?}"));
    }
    if RecordType::from_str(&kind.to_ascii_uppercase()).is_err() {
        return Err(format!("unknown type {kind:?}"));
    }
    let name = match name.as_str() {
        "@" => origin.clone(),
        name => Name::parse(name, Some(origin)).map_err(|error| error.to_string())?,
    };
    if !origin.zone_of(&name) {
        return Err(format!("{name} is outside of the zone"));
    }
    let ttl = if *ttl == 0 { TTL } else { *ttl };
    // A name or directive of a zone file can only begin a line.
    let parser = Parser::new(format!("@ {ttl} IN {kind} {value}\n"), None, Some(origin.clone()));
    let parsed = parser.parse().map_err(|_| format!("invalid value {value:?} for type {kind}"));
    let (_, mut found) = parsed?;
    let (_, set) = found.pop_first().ok_or("the entry is empty")?;
    let mut record = set.records_without_rrsigs().next().ok_or("the entry is empty")?.clone();
    record.name = name;
    Ok(record)
}

#[cfg(test)]
mod tests {
    use super::*;
    use hickory_proto::op::Query;

    /// Returns the messages for a client that may read the zone `example.net`, with the sections as text.
    async fn ask(name: &str, kind: RecordType, transport: Transport, zone: Zone) -> Vec<Message> {
        let mut request = Message::query();
        request.add_query(Query::query(Name::from_ascii(name).unwrap(), kind));
        let find = |name: String, client: IpAddr| {
            let found = name == zone.name && client.is_loopback();
            std::future::ready(found.then(|| zone.clone()))
        };
        let client = "127.0.0.1".parse().unwrap();
        let responses = answer(&request.to_vec().unwrap(), transport, client, &find).await;
        responses.iter().map(|response| Message::from_vec(response).unwrap()).collect()
    }

    fn zone(entries: Vec<Entry>) -> Zone {
        let nameservers = vec!["ns1.example.org".to_owned()];
        Zone { name: "example.net".to_owned(), nameservers, entries }
    }

    #[tokio::test]
    async fn zones_are_transferred_between_two_soa_records() {
        let entries = vec![
            Entry::new("web", "A", "10.9.8.2"),
            Entry::new("@", "mx", "10 mail"),
            Entry::new("_sip._tcp", "SRV", "0 5 5060 sip.example.org."),
            Entry::new("web", "TXT", "\"a b\" c"),
        ];
        let transferred =
            ask("example.net.", RecordType::AXFR, Transport::Tcp, zone(entries)).await;
        let answers: Vec<_> = transferred[0].answers.iter().map(ToString::to_string).collect();
        let soa = "example.net. 3600 IN SOA ns1.example.org. hostmaster.example.net. ";
        assert!(answers[0].starts_with(soa) && answers[0] == answers[6], "{answers:?}");
        assert_eq!(
            answers[1..6],
            [
                "example.net. 300 IN NS ns1.example.org.",
                "web.example.net. 300 IN A 10.9.8.2",
                "example.net. 300 IN MX 10 mail.example.net.",
                "_sip._tcp.example.net. 300 IN SRV 0 5 5060 sip.example.org.",
                "web.example.net. 300 IN TXT a bc",
            ]
        );
    }

    #[tokio::test]
    async fn large_zones_need_several_messages() {
        let entries = (0..5000).map(|number| Entry::new(&format!("web{number}"), "A", "10.9.8.2"));
        let messages =
            ask("example.net.", RecordType::IXFR, Transport::Tcp, zone(entries.collect())).await;
        assert!(messages.len() > 5);
        assert_eq!(messages.iter().map(|message| message.answers.len()).sum::<usize>(), 5003);
    }

    #[tokio::test]
    async fn other_questions_are_not_answered() {
        for (name, kind, transport, code, count) in [
            ("example.net.", RecordType::SOA, Transport::Udp, ResponseCode::NoError, 1),
            ("example.net.", RecordType::IXFR, Transport::Udp, ResponseCode::NoError, 1),
            ("example.net.", RecordType::AXFR, Transport::Udp, ResponseCode::NotImp, 0),
            ("example.net.", RecordType::A, Transport::Tcp, ResponseCode::NotImp, 0),
            ("example.org.", RecordType::AXFR, Transport::Tcp, ResponseCode::NXDomain, 0),
        ] {
            let messages = ask(name, kind, transport, zone(Vec::new())).await;
            assert_eq!(messages[0].metadata.response_code, code, "{name} {kind}");
            assert_eq!(messages[0].answers.len(), count, "{name} {kind}");
        }
    }

    #[tokio::test]
    async fn responses_are_not_answered() {
        let response = Message::response(1, OpCode::Query).to_vec().unwrap();
        let find = |_, _| std::future::ready(Some(zone(Vec::new())));
        let client = "127.0.0.1".parse().unwrap();
        assert!(answer(&response, Transport::Udp, client, &find).await.is_empty());
    }

    #[test]
    fn invalid_entries_are_rejected() {
        for (name, kind, value) in [
            ("a", "A", "foo"),
            ("a", "A", ""),
            ("a", "BAR", "foo"),
            ("a", "SOA", "a. b. 1 2 3 4 5"),
            ("a", "A", "10.9.8.2\n$INCLUDE /etc/passwd"),
            ("a", "A 10.9.8.2\n$INCLUDE", "/etc/passwd"),
            ("a..b", "A", "10.9.8.2"),
            ("a.example.org.", "A", "10.9.8.2"),
        ] {
            assert!(
                check("example.net", &Entry::new(name, kind, value)).is_err(),
                "{name} {value}"
            );
        }
    }
}
