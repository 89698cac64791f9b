//! The caller of a request.

use std::net::SocketAddr;

use shared_api::events::Requestor;

/// The sender of a request, as far as it has proven its identity.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Caller {
    /// A process that could open the unix socket, which makes it an administrator.
    Socket { uid: u32 },
    /// The holder of a certificate of the trust list.
    Client(ClientCaller),
    /// A member of the cluster, by its own certificate.
    Member(MemberCaller),
    /// A server that was admitted by a token or the trust password, and only for joining.
    Joiner {
        /// SHA-256 of its certificate in hex.
        fingerprint: String,
        /// The name that it must take, or empty if it may choose.
        name: String,
        address: SocketAddr,
    },
    /// The holder of a certificate of the trust list that may only read metrics.
    Metrics {
        /// SHA-256 of its certificate in hex.
        fingerprint: String,
        address: SocketAddr,
    },
    /// Any other client.
    Untrusted {
        address: SocketAddr,
        /// SHA-256 of the certificate that it presented, in hex.
        fingerprint: Option<String>,
    },
}

/// A trusted client.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ClientCaller {
    /// SHA-256 of its certificate in hex.
    pub fingerprint: String,
    pub address: SocketAddr,
    /// The projects that it may use, or `None` if it is an administrator.
    pub projects: Option<Vec<String>>,
    /// Whether another member forwarded the request.
    pub forwarded: bool,
}

/// A member of the cluster.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct MemberCaller {
    pub name: String,
    /// SHA-256 of its server certificate in hex.
    pub fingerprint: String,
    pub address: SocketAddr,
    /// Whether the request is only about this member's part of an object.
    pub notifies: bool,
    /// The client of the other member's unix socket, if the request was forwarded for one.
    pub sender: Option<Requestor>,
}

impl Caller {
    /// Returns whether the sender is an administrator.
    pub fn is_admin(&self) -> bool {
        match self {
            Self::Socket { .. } | Self::Member(_) => true,
            Self::Client(client) => client.projects.is_none(),
            Self::Joiner { .. } | Self::Metrics { .. } | Self::Untrusted { .. } => false,
        }
    }

    /// Returns whether the sender is local, in the trust list, or admitted to join.
    pub fn is_trusted(&self) -> bool {
        !matches!(self, Self::Untrusted { .. } | Self::Metrics { .. })
    }

    /// Returns whether the request is only about this member's part of an object.
    pub fn is_notification(&self) -> bool {
        matches!(self, Self::Member(MemberCaller { notifies: true, .. }))
    }

    /// Returns whether this is a client whose request has not been forwarded yet.
    pub fn is_direct_client(&self) -> bool {
        matches!(self, Self::Socket { .. } | Self::Client(ClientCaller { forwarded: false, .. }))
    }

    /// Returns whether the sender may see and use a project.
    pub fn may_use(&self, project: &str) -> bool {
        match self {
            Self::Client(ClientCaller { projects: Some(projects), .. }) => {
                projects.iter().any(|allowed| allowed == project)
            }
            _ => self.is_trusted(),
        }
    }

    /// Returns the sender's address, or `None` on the unix socket.
    pub fn address(&self) -> Option<SocketAddr> {
        match self {
            Self::Socket { .. } => None,
            Self::Client(ClientCaller { address, .. })
            | Self::Member(MemberCaller { address, .. })
            | Self::Joiner { address, .. }
            | Self::Metrics { address, .. }
            | Self::Untrusted { address, .. } => Some(*address),
        }
    }

    /// Returns the sender as events and other members name it. For a forwarded request, that is the original client.
    pub fn requestor(&self) -> Requestor {
        let (username, protocol) = match self {
            Self::Socket { .. } => ("root", "unix"),
            Self::Client(client) => (&*client.fingerprint, "tls"),
            Self::Member(MemberCaller { sender: Some(sender), .. }) => return sender.clone(),
            Self::Member(member) => (&*member.name, "cluster"),
            Self::Joiner { fingerprint, .. } | Self::Metrics { fingerprint, .. } => {
                (&**fingerprint, "tls")
            }
            Self::Untrusted { fingerprint, .. } => {
                (fingerprint.as_deref().unwrap_or_default(), "tls")
            }
        };
        let address = self.address().map_or_else(|| "@".to_owned(), |address| address.to_string());
        Requestor { username: username.to_owned(), protocol: protocol.to_owned(), address }
    }
}
