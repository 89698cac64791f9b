//! A stub of the daemon, which records requests and returns prepared responses on a unix socket.

use std::collections::HashMap;
use std::io::{self, BufRead, BufReader, Read, Write};
use std::os::unix::net::{UnixListener, UnixStream};
use std::path::{Path, PathBuf};
use std::sync::mpsc::{Receiver, SyncSender, sync_channel};
use std::sync::{Arc, Mutex};
use std::thread;
use std::time::Duration;

use tempfile::TempDir;
use tokio_tungstenite::tungstenite::WebSocket;
use tokio_tungstenite::tungstenite::protocol::Role;

/// A stub. Its folder is removed when it is dropped, and its threads end with the test.
pub(crate) struct Stub {
    folder: TempDir,
    responses: Arc<Mutex<HashMap<String, Response>>>,
    sent: Receiver<String>,
    sockets: Receiver<(String, Socket)>,
}

/// The server's end of a WebSocket.
pub(crate) type Socket = WebSocket<UnixStream>;

#[derive(Clone)]
struct Response {
    status: String,
    body: Vec<u8>,
}

struct Request {
    /// Method and path.
    line: String,
    etag: String,
    /// Whether stale responses are accepted.
    stale: bool,
    body: String,
}

/// Time for anything that a test waits for, even on a busy machine.
pub(crate) const WAIT_MAX: Duration = Duration::from_secs(30);

/// Maximum number of recorded requests.
const SENT_MAX: usize = 1000;

impl Stub {
    pub(crate) fn start() -> Self {
        let folder = tempfile::tempdir().expect("a folder for the socket");
        let listener = UnixListener::bind(folder.path().join("unix.socket")).expect("a socket");
        let responses = Arc::new(Mutex::new(HashMap::new()));
        let (sender, sent) = sync_channel(SENT_MAX);
        let (opened, sockets) = sync_channel(SENT_MAX);
        let shared = Arc::clone(&responses);
        thread::spawn(move || {
            for stream in listener.incoming().flatten() {
                let responses = Arc::clone(&shared);
                let sender = sender.clone();
                let opened = opened.clone();
                thread::spawn(move || {
                    if let Some(socket) = serve(&stream, &responses, &sender) {
                        let _ = opened.send(socket);
                    }
                });
            }
        });
        Self { folder, responses, sent, sockets }
    }

    pub(crate) fn socket(&self) -> PathBuf {
        self.folder.path().join("unix.socket")
    }

    pub(crate) fn folder(&self) -> &Path {
        self.folder.path()
    }

    /// Sets the response for a method and path. With status `hang` there is no response. Status `stale` stands for a
    /// response that is 12 s old, if the request accepts stale responses, and else for an error.
    pub(crate) fn response(&self, line: &str, status: &str, body: &str) {
        self.binary_response(line, status, body.as_bytes());
    }

    /// Sets a response whose body may not be text.
    pub(crate) fn binary_response(&self, line: &str, status: &str, body: &[u8]) {
        let response = Response { status: status.to_owned(), body: body.to_owned() };
        self.responses.lock().expect("no test panicked").insert(line.to_owned(), response);
    }

    /// Returns the requests since the last call.
    pub(crate) fn sent(&self) -> Vec<String> {
        self.sent.try_iter().collect()
    }

    /// Waits for the next request.
    pub(crate) fn wait(&self) -> String {
        self.sent.recv_timeout(WAIT_MAX).expect("a request comes")
    }

    /// Waits for the WebSockets of an operation, and returns them by their secrets.
    pub(crate) fn sockets<const COUNT: usize>(&self, secrets: [&str; COUNT]) -> [Socket; COUNT] {
        let next = |_| self.sockets.recv_timeout(WAIT_MAX).expect("a WebSocket is opened");
        let mut opened: HashMap<String, Socket> = secrets.iter().map(next).collect();
        secrets.map(|secret| opened.remove(secret).expect(secret))
    }
}

/// Responds to requests until the connection ends, or becomes a WebSocket, which is returned with its secret.
fn serve(
    stream: &UnixStream,
    responses: &Mutex<HashMap<String, Response>>,
    sent: &SyncSender<String>,
) -> Option<(String, Socket)> {
    let mut reader = BufReader::new(stream);
    while let Ok(Some(request)) = read(&mut reader) {
        let response = responses.lock().expect("no test panicked").get(&request.line).cloned();
        if let Some((_, secret)) = request.line.split_once("/websocket?secret=")
            && response.is_none()
        {
            let upgrade = "HTTP/1.1 101 Switching Protocols\r\nConnection: Upgrade\r\n\
                           Upgrade: websocket\r\n\r\n";
            (&*stream).write_all(upgrade.as_bytes()).ok()?;
            let stream = stream.try_clone().ok()?;
            let socket = WebSocket::from_raw_socket(stream, Role::Server, None);
            return Some((secret.to_owned(), socket));
        }
        let Request { line, etag, stale, body } = request;
        let _ = sent.send([line, etag, body].join(" ").trim_end().to_owned());
        let response = response.unwrap_or_else(|| refusal(404, "not found"));
        let response = match response.status.as_str() {
            "stale" if stale => Response { status: STALE.to_owned(), ..response },
            "stale" => refusal(503, "The cluster has no majority"),
            _ => response,
        };
        if response.status == "hang" {
            continue;
        }
        let Response { status, body } = response;
        let length = body.len();
        let head = format!(
            "HTTP/1.1 {status}\r\nContent-Type: application/json\r\nEtag: \"tag\"\r\n\
             Content-Length: {length}\r\n\r\n"
        );
        (&*stream).write_all(&[head.into_bytes(), body].concat()).ok()?;
    }
    None
}

/// The status line and headers of a stale response.
const STALE: &str =
    "200 OK\r\nAge: 12\r\nWarning: 110 lxd \"The cluster has no majority, so there.\"";

fn refusal(status: u16, text: &str) -> Response {
    Response {
        status: status.to_string(),
        body: failure(&status.to_string(), &format!("{text:?}")).into_bytes(),
    }
}

/// Returns the body of a successful response with this metadata, which is JSON.
pub(crate) fn success(metadata: &str) -> String {
    format!(
        r#"{{"type":"sync","status":"Success","status_code":200,"operation":"","error_code":0,"error":"","metadata":{metadata}}}"#
    )
}

/// Returns the body of an error with this text, which is JSON.
pub(crate) fn failure(status: &str, text: &str) -> String {
    format!(
        r#"{{"type":"error","status":"","status_code":0,"operation":"","error_code":{status},"error":{text},"metadata":null}}"#
    )
}

fn read(reader: &mut BufReader<&UnixStream>) -> io::Result<Option<Request>> {
    let mut line = String::new();
    let mut etag = String::new();
    let mut stale = false;
    let mut length = 0;
    let mut header = String::new();
    while reader.read_line(&mut header)? > 0 {
        let text = header.trim_end();
        if text.is_empty() {
            let mut body = vec![0; length];
            reader.read_exact(&mut body)?;
            let body = String::from_utf8(body).map_err(io::Error::other)?;
            return Ok(Some(Request { line, etag, stale, body }));
        }
        match text.split_once(": ") {
            Some((name, value)) if name.eq_ignore_ascii_case("content-length") => {
                length = value.parse().map_err(io::Error::other)?;
            }
            Some((name, value)) if name.eq_ignore_ascii_case("if-match") => {
                etag = format!("if-match={value}");
            }
            Some((name, "max-stale")) if name.eq_ignore_ascii_case("cache-control") => stale = true,
            Some(_) => {}
            None => line = text.trim_end_matches(" HTTP/1.1").to_owned(),
        }
        header.clear();
    }
    Ok(None)
}
