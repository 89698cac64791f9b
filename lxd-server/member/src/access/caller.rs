//! The identity of a caller.

use std::net::SocketAddr;
use std::sync::Arc;

use shared_api::events::Requestor;

use super::{Principal, Proof, Rights};

/// The sender of a request, as far as it has proven its identity.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Caller {
    /// This daemon in work that no request has started, such as scheduled snapshots.
    Daemon,
    /// A process that could open the unix socket, which makes it an administrator.
    Socket { uid: u32 },
    /// An identity, or the holder of a client certificate of the trust list.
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
    pub proof: Proof,
    pub principal: Arc<Principal>,
    pub address: SocketAddr,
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
    /// Whether the request was forwarded for a read-only session of that client.
    pub is_read_only: bool,
}

/// A set of callers that receive the same response to a request for a list.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum Audience {
    Administrators,
    /// Members, which see all networks, and only this member's part of an object if they notify.
    Members {
        notifies: bool,
    },
    /// One client with limited rights, because each sees its own identity.
    Client(Arc<Principal>),
}

impl Caller {
    /// Returns a trusted client that has connected to this member.
    pub fn client(proof: Proof, principal: Principal, address: SocketAddr) -> Self {
        Self::Client(ClientCaller {
            proof,
            principal: Arc::new(principal),
            address,
            forwarded: false,
        })
    }

    /// Returns the other end of a cluster link while it sends to a project. Its data is checked like that of an operator.
    pub fn of_link(link: &str, project: &str) -> Self {
        let name = format!("link:{link}");
        let rights = Rights::of_operator(&[project.to_owned()]);
        let principal = Principal::of_certificate(&name, &name, rights);
        Self::client(Proof::Certificate(name), principal, SocketAddr::from(([0, 0, 0, 0], 0)))
    }

    /// Returns a client of which only the address is known.
    pub fn unknown(address: SocketAddr) -> Self {
        Self::Untrusted { address, fingerprint: None }
    }

    /// Returns whether the sender has proven an identity that this server knows.
    pub fn is_authenticated(&self) -> bool {
        match self {
            Self::Daemon
            | Self::Socket { .. }
            | Self::Client(_)
            | Self::Member(_)
            | Self::Joiner { .. }
            | Self::Metrics { .. } => true,
            Self::Untrusted { .. } => false,
        }
    }

    /// Returns whether the sender is a trusted client on the network.
    pub fn is_listed_client(&self) -> bool {
        matches!(self, Self::Client(_) | Self::Metrics { .. })
    }

    /// Returns whether the request is only about this member's part of an object.
    pub fn is_notification(&self) -> bool {
        matches!(self, Self::Member(MemberCaller { notifies: true, .. }))
    }

    /// Returns whether this is a client whose request has not been forwarded yet.
    pub fn is_direct_client(&self) -> bool {
        matches!(self, Self::Socket { .. } | Self::Client(ClientCaller { forwarded: false, .. }))
    }

    /// Returns whether the sender has a session that was opened without a quorum.
    pub fn is_read_only(&self) -> bool {
        matches!(self, Self::Member(MemberCaller { is_read_only: true, .. }))
            || self.principal().is_some_and(|own| own.is_read_only)
    }

    /// Returns the callers with which the sender may share a response, if there are any.
    pub fn audience(&self) -> Option<Audience> {
        match self {
            Self::Member(MemberCaller { is_read_only: true, .. }) => None,
            Self::Daemon
            | Self::Socket { .. }
            | Self::Member(MemberCaller { sender: Some(_), .. }) => Some(Audience::Administrators),
            Self::Member(MemberCaller { sender: None, notifies, .. }) => {
                Some(Audience::Members { notifies: *notifies })
            }
            Self::Client(_) if self.is_admin() => Some(Audience::Administrators),
            Self::Client(client) => Some(Audience::Client(Arc::clone(&client.principal))),
            Self::Joiner { .. } | Self::Metrics { .. } | Self::Untrusted { .. } => None,
        }
    }

    /// Returns the SHA-256 of the sender's certificate in hex, if it has presented one.
    pub fn fingerprint(&self) -> Option<&str> {
        match self {
            Self::Daemon
            | Self::Socket { .. }
            | Self::Client(ClientCaller { proof: Proof::Token(_), .. }) => None,
            Self::Client(ClientCaller { proof: Proof::Certificate(fingerprint), .. })
            | Self::Member(MemberCaller { fingerprint, .. })
            | Self::Joiner { fingerprint, .. }
            | Self::Metrics { fingerprint, .. } => Some(fingerprint),
            Self::Untrusted { fingerprint, .. } => fingerprint.as_deref(),
        }
    }

    /// Returns the same client with its present name and rights. A read-only client stays so, and other callers are unchanged.
    #[must_use]
    pub fn with_principal(mut self, principal: Principal) -> Self {
        if let Self::Client(client) = &mut self {
            let is_read_only = principal.is_read_only || client.principal.is_read_only;
            client.principal = Arc::new(Principal { is_read_only, ..principal });
        }
        self
    }

    /// Returns a read-only session of this caller. Callers that cannot open sessions are unchanged.
    #[must_use]
    pub fn read_only(mut self) -> Self {
        match &mut self {
            Self::Client(client) => Arc::make_mut(&mut client.principal).is_read_only = true,
            Self::Member(member) => member.is_read_only = true,
            _ => {}
        }
        self
    }

    /// Returns the proof of a trusted client.
    pub fn proof(&self) -> Option<&Proof> {
        if let Self::Client(client) = self { Some(&client.proof) } else { None }
    }

    /// Returns the identity of a trusted client.
    pub fn principal(&self) -> Option<&Principal> {
        if let Self::Client(client) = self { Some(&client.principal) } else { None }
    }

    /// Returns the sender's address, or `None` if it is on this host.
    pub fn address(&self) -> Option<SocketAddr> {
        match self {
            Self::Daemon | Self::Socket { .. } => None,
            Self::Client(ClientCaller { address, .. })
            | Self::Member(MemberCaller { address, .. })
            | Self::Joiner { address, .. }
            | Self::Metrics { address, .. }
            | Self::Untrusted { address, .. } => Some(*address),
        }
    }

    /// Returns a member as the representative of the client for whom it has delegated a part of a request.
    pub fn acting_for(self, author: Requestor) -> Self {
        match self {
            Self::Member(member) => Self::Member(MemberCaller { sender: Some(author), ..member }),
            other => other,
        }
    }

    /// Returns the sender as the history names it. Events have `root` for the daemon and all users of the unix socket.
    pub fn author(&self) -> Requestor {
        match self {
            Self::Daemon => Requestor {
                username: "cluster".to_owned(),
                protocol: "cluster".to_owned(),
                ..self.requestor()
            },
            Self::Socket { uid } if *uid != 0 => {
                Requestor { identity: format!("unix/{uid}"), ..self.requestor() }
            }
            Self::Member(MemberCaller { sender: Some(sender), .. }) => sender.clone(),
            _ => self.requestor(),
        }
    }

    /// Returns the sender as events and other members name it. For a forwarded request, that is the original client.
    pub fn requestor(&self) -> Requestor {
        let (username, protocol) = match self {
            Self::Daemon | Self::Socket { .. } => ("root", "unix"),
            Self::Member(MemberCaller { sender: Some(sender), .. }) => {
                return Requestor { identity: String::new(), ..sender.clone() };
            }
            Self::Member(member) => (&*member.name, "cluster"),
            Self::Client(client) => (&*client.principal.id, client.principal.protocol()),
            Self::Joiner { .. } | Self::Metrics { .. } | Self::Untrusted { .. } => {
                (self.fingerprint().unwrap_or_default(), "tls")
            }
        };
        let address = self.address().map_or_else(|| "@".to_owned(), |address| address.to_string());
        let named = self.principal().filter(|principal| principal.method.is_some());
        let identity =
            named.map(|identity| format!("{protocol}/{}", identity.name)).unwrap_or_default();
        Requestor {
            username: username.to_owned(),
            protocol: protocol.to_owned(),
            address,
            identity,
        }
    }
}
