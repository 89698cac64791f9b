//! An HTTP proxy in the network of the switch. It requires a password, and only connects to the image server and to
//! the first host. The hosts cannot resolve their names [`NAME`] and [`FIRST_HOST`].

use std::{
    io::{self, BufRead, BufReader, Read, Write},
    net::{Shutdown, TcpListener, TcpStream},
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering},
        mpsc,
    },
    thread,
};

use anyhow::{Context, Result};
use parking_lot::Mutex;

use crate::{image_server::NAME, namespace::Namespace, rack::SWITCH_ADDRESS};

/// The password of the user `me`, as it is written in URLs.
pub const PASSWORD: &str = "s%40cret";
/// `me:s@cret` in Base64.
const CREDENTIALS: &str = "bWU6c0BjcmV0";
/// The address of the API of the first host, as only the proxy knows it.
pub const FIRST_HOST: &str = "lxd.test:8443";
const PORT: u16 = 3128;

/// A proxy that runs until the process ends.
#[derive(Debug)]
pub struct Proxy {
    /// The target of each request.
    targets: Mutex<Vec<String>>,
    /// Bytes from the server after which a connection is closed.
    limit: AtomicU64,
}

impl Proxy {
    /// Starts the proxy in this process.
    pub fn start(switch: &Namespace) -> Result<Arc<Self>> {
        let proxy = Arc::new(Self { targets: Mutex::default(), limit: u64::MAX.into() });
        let switch = Namespace::existing(switch.init());
        let own = proxy.clone();
        let (ready, listens) = mpsc::channel();
        thread::spawn(move || {
            switch.enter_network(move || {
                let listener = TcpListener::bind((SWITCH_ADDRESS, PORT))?;
                ready.send(())?;
                for client in listener.incoming().flatten() {
                    let own = own.clone();
                    // Clients may disconnect at any time.
                    thread::spawn(move || own.serve(client).ok());
                }
                Ok(())
            })
        });
        listens.recv().context("listen for clients of the proxy")?;
        Ok(proxy)
    }

    /// Returns its URL with the password.
    #[must_use]
    pub fn url() -> String {
        format!("http://me:{PASSWORD}@{SWITCH_ADDRESS}:{PORT}")
    }

    /// Returns the `HOST:PORT` of each request since the last call.
    pub fn take_targets(&self) -> Vec<String> {
        std::mem::take(&mut *self.targets.lock())
    }

    /// Closes each new connection after this number of bytes from the server.
    pub fn interrupt_after(&self, bytes: u64) {
        self.limit.store(bytes, Ordering::Relaxed);
    }

    fn serve(&self, mut client: TcpStream) -> io::Result<()> {
        let mut from_client = BufReader::new(client.try_clone()?);
        let lines = from_client.by_ref().lines().map_while(Result::ok);
        let head = Vec::from_iter(lines.take_while(|line| !line.is_empty()));
        let target = head.first().and_then(|line| line.split(' ').nth(1)).unwrap_or_default();
        self.targets.lock().push(target.to_owned());
        if !head.iter().any(|line| line.ends_with(CREDENTIALS)) {
            return client.write_all(b"HTTP/1.1 407 Proxy Authentication Required\r\n\r\n");
        }
        let server = match target.split_once(':') {
            Some((NAME | SWITCH_ADDRESS, "443")) => TcpStream::connect((SWITCH_ADDRESS, 443))?,
            _ if target == FIRST_HOST => TcpStream::connect("10.0.0.1:8443")?,
            _ => return client.write_all(b"HTTP/1.1 403 Forbidden\r\n\r\n"),
        };
        client.write_all(b"HTTP/1.1 200 Connection established\r\n\r\n")?;
        let mut to_server = server.try_clone()?;
        thread::spawn(move || {
            let _ = io::copy(&mut from_client, &mut to_server);
            to_server.shutdown(Shutdown::Both)
        });
        io::copy(&mut server.take(self.limit.load(Ordering::Relaxed)), &mut client)?;
        client.shutdown(Shutdown::Both)
    }
}
