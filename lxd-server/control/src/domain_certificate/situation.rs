//! Decides from the keys, the stored certificate and earlier attempts when to order and when to warn.

use base::backoff::Backoff;
use jiff::{SignedDuration, Timestamp};
use lxd_member::db::Tx;
use lxd_member::db::tables::config;
use lxd_member::db::tables::domain_certificate::{self, Order, Stored};
use lxd_member::db::tables::warnings::Condition;
use lxd_member::error::{Error, Result};
use lxd_member::tls::Chain;
use shared_api::config::{Map, acme, server};
use shared_api::domain_certificate::{DomainCertificate, DomainCertificateDetails};
use shared_api::health::{self, Code};
use shared_api::paths;
use shared_api::warnings::Severity;

/// The pause after a failure, which keeps Let's Encrypt's limit of five failures in an hour.
const BACKOFF: Backoff = Backoff::from_secs(120, 3600);

/// All that the database knows about the domain certificate.
pub(super) struct Situation {
    /// The domain in lower case, or empty.
    pub domain: String,
    pub keys: Map,
    pub stored: Option<Stored>,
    pub order: Order,
}

impl Situation {
    pub(super) fn read(tx: &mut Tx<'_>) -> Result<Self> {
        let keys = config::all(tx)?;
        Ok(Self {
            domain: server::get(&keys, acme::DOMAIN).to_ascii_lowercase(),
            keys,
            stored: domain_certificate::get(tx)?,
            order: domain_certificate::order(tx)?,
        })
    }

    /// Returns the effective value of a key of the server.
    pub(super) fn key(&self, name: &str) -> &str {
        server::get(&self.keys, name)
    }

    pub(super) fn require_domain(&self) -> Result<&str> {
        if self.domain.is_empty() {
            return Err(Error::invalid("Set acme.domain to the name of the certificate first"));
        }
        Ok(&self.domain)
    }

    pub(super) fn may_order(&self) -> bool {
        !self.domain.is_empty() && self.key(acme::AGREE_TOS) == "true"
    }

    pub(super) fn uses_dns(&self) -> bool {
        self.key(acme::CHALLENGE) == acme::DNS_01
    }

    /// Returns the stored certificate, unless it belongs to a former domain.
    pub(super) fn presented(&self) -> Option<&Stored> {
        self.stored.as_ref().filter(|stored| stored.chain.covers(&self.domain))
    }

    /// Returns the time of the next attempt, which may have passed, or `None` if no order is planned.
    pub(super) fn next_order(&self) -> Option<Timestamp> {
        if !self.may_order() {
            return None;
        }

        let earliest = self.order.retry_at;
        match &self.stored {
            _ if self.order.is_requested => Some(earliest),
            Some(Stored { ca_url: None, .. }) => None,
            Some(Stored { ca_url: Some(ca_url), chain })
                if ca_url == self.key(acme::CA_URL) && chain.covers(&self.domain) =>
            {
                Some(renewal(chain).max(earliest))
            }
            _ => Some(earliest),
        }
    }

    pub(super) fn is_due(&self, now: Timestamp) -> bool {
        self.next_order().is_some_and(|time| time <= now)
    }

    pub(super) fn status(&self, now: Timestamp) -> DomainCertificate {
        let details = |Stored { chain, ca_url }: &Stored| DomainCertificateDetails {
            fingerprint: chain.key_pair.fingerprint.clone(),
            issuer: chain.issuer.clone(),
            expires_at: chain.expires_at,
            uploaded: ca_url.is_none(),
        };
        let ordering = self.order.running.is_some() || self.is_due(now);

        DomainCertificate {
            domain: self.domain.clone(),
            certificate: self.presented().map(details),
            ordering,
            next_order_at: self.next_order().filter(|_| !ordering),
            error: self.order.error.clone().unwrap_or_default(),
        }
    }

    pub(super) fn condition(&self, now: Timestamp) -> Option<Condition> {
        let domain = self.require_domain().ok()?;
        let chain = self.presented().map(|stored| &stored.chain);
        let ageing = chain.filter(|chain| renewal(chain) <= now);
        let expiry = ageing.and_then(|chain| health::expiry(chain.expires_at, now));
        let severity = if expiry.is_some() { Severity::High } else { Severity::Moderate };

        let remedy = "upload or renew it with \"lxc cluster domain-certificate\"";
        let message = match &self.order.error {
            Some(error) => format!("Failed to order a certificate for {domain}: {error}"),
            None if self.next_order().is_some() => return None,
            None if chain.is_none() => format!("The certificate for {domain} is missing; {remedy}"),
            None => format!("The certificate for {domain} {}; {remedy}", expiry?),
        };

        let condition = Condition::new(Code::DomainCertificateFailing, message);
        Some(Condition { severity, ..condition }.about(paths::DOMAIN_CERTIFICATE))
    }
}

/// Returns the time at which two thirds of a certificate's lifetime have passed.
pub(super) fn renewal(chain: &Chain) -> Timestamp {
    let lifetime = chain.expires_at.duration_since(chain.starts_at);
    chain.expires_at - SignedDuration::from_secs(lifetime.as_secs() / 3)
}

/// Returns the earliest time of the attempt after this number of them, in whole seconds.
pub(super) fn retry_time(attempts: u32, now: Timestamp) -> Timestamp {
    now - SignedDuration::new(0, now.subsec_nanosecond()) + BACKOFF.delay(attempts)
}
