//! Requests to a certificate authority with ACME (RFC 8555), for orders with the challenge HTTP-01.

use crate::error::{Error, ErrorContext, Result};
use crate::tls::Chain;
use base::clock;
use futures::future::BoxFuture;
use host_system::https::{parse_proxies, parse_roots, root_cause};
use http_body_util::Limited;
use hyper::header::RETRY_AFTER;
use instant_acme::{
    AuthorizationHandle, AuthorizationStatus, BodyWrapper, BytesResponse, ChallengeType,
    ExternalAccountKey, HttpClient, Identifier, Key, NewAccount, NewOrder, OrderStatus,
    RetryPolicy,
};
use jiff::fmt::rfc2822::DateTimeParser;
use jiff::{SignedDuration, Timestamp};
use parking_lot::Mutex;
use reqwest::{Body, Client, ClientBuilder};
use rustls::pki_types::PrivatePkcs8KeyDer;
use shared_api::config::acme::Binding;
use shared_api::download::Proxies;
use std::sync::Arc;
use std::time::Duration;
use tokio_util::bytes::Bytes;

const REQUEST_TIMEOUT: Duration = Duration::from_secs(30);
const RESPONSE_BYTES_MAX: usize = 1 << 20;
/// The pauses and the time limit while the authority validates or signs.
const POLLING: RetryPolicy = RetryPolicy::new().backoff(1.5).timeout(Duration::from_secs(180));
/// The longest pause that an authority can ask for. The limits of Let's Encrypt end within a week.
const HOLD_MAX: SignedDuration = SignedDuration::from_hours(7 * 24);

/// The ends of the types of problems with which CAs report an unknown key.
const NO_ACCOUNT: [&str; 2] = [":accountDoesNotExist", ":externalAccountRequired"];

/// A customer of an authority, whose terms the operator has accepted.
pub struct Customer<'a> {
    pub ca_url: &'a str,
    /// The private CAs of that URL as PEM, or empty.
    pub ca_cert: &'a str,
    pub binding: Option<Binding>,
    /// The contact, or empty.
    pub email: &'a str,
    /// A key from [`new_account_key`].
    pub key: Vec<u8>,
    pub proxies: Proxies,
    pub hold: Hold,
}

/// The time before which an authority has asked for no further request. Clones share it.
#[derive(Clone, Default)]
pub struct Hold(Arc<Mutex<Timestamp>>);

/// An account at an authority.
pub struct Account {
    inner: instant_acme::Account,
    /// The key that must replace that of the customer, because the library only binds keys that it has created.
    pub new_key: Option<Vec<u8>>,
}

/// An order for one name.
pub struct Order(instant_acme::Order);

/// Creates the private key of an account.
pub fn new_account_key() -> Result<Vec<u8>> {
    let (_, key) = Key::generate_pkcs8().context("create the key of an ACME account")?;
    Ok(key.secret_pkcs8_der().to_vec())
}

/// Returns whether an answer belongs to the challenge with this token.
pub fn is_answer(answer: &str, token: &str) -> bool {
    answer.split_once('.').is_some_and(|(own, _)| own == token)
}

impl Hold {
    /// Returns the time, which is in the past if the authority has named none.
    pub fn until(&self) -> Timestamp {
        *self.0.lock()
    }

    /// Takes the time from an error in which Let's Encrypt reports a rate limit. Other clients hide the header.
    pub fn note_message(&self, message: &str) {
        let time = || {
            let (time, _) = message.split_once("retry after ")?.1.split_once(" UTC")?;
            format!("{time}Z").parse().ok()
        };
        self.set(time());
    }

    /// Takes the time from the header `Retry-After`, which has seconds or a date.
    fn note_header(&self, value: &str) {
        self.set(match value.parse::<u32>() {
            Ok(seconds) => {
                Timestamp::from_second(clock::now().as_second() + i64::from(seconds)).ok()
            }
            Err(_) => DateTimeParser::new().parse_timestamp(value).ok(),
        });
    }

    fn set(&self, time: Option<Timestamp>) {
        *self.0.lock() = time.unwrap_or_default().min(clock::now() + HOLD_MAX);
    }
}

impl Customer<'_> {
    /// Returns the account that the authority finds by the key, or creates one.
    pub async fn account(&self) -> Result<Account> {
        let der = PrivatePkcs8KeyDer::from(self.key.clone());
        let key =
            Key::from_pkcs8_der(der.clone_key()).context("read the key of the ACME account")?;
        let http = Http::new(self)?;
        let builder = || instant_acme::Account::builder_with_http(Box::new(http.clone()));
        let url = self.ca_url.to_owned();
        let failed = |error| failure(error).prefix(self.ca_url);

        let mailto = format!("mailto:{}", self.email);
        let contact = Vec::from_iter((!self.email.is_empty()).then_some(mailto.as_str()));

        // Some bindings are only valid once, so an existing account takes precedence.
        let found = match self.binding {
            Some(_) => builder().from_key((key, der.into()), url.clone()).await,
            None => builder().create_from_key((key, der.into()), url.clone()).await,
        };
        if let Some(Binding { kid, hmac }) = &self.binding
            && found.as_ref().is_err_and(is_unknown_account)
        {
            let new = NewAccount {
                contact: &contact,
                terms_of_service_agreed: true,
                only_return_existing: false,
            };
            let binding = ExternalAccountKey::new(kid.clone(), hmac);
            let (inner, credentials) =
                builder().create(&new, url, Some(&binding)).await.map_err(failed)?;
            let new_key = Some(credentials.private_key().secret_pkcs8_der().to_vec());
            return Ok(Account { inner, new_key });
        }

        let (inner, _) = found.map_err(failed)?;
        if !contact.is_empty() {
            inner.update_contacts(&contact).await.map_err(failure)?;
        }
        Ok(Account { inner, new_key: None })
    }
}

impl Account {
    /// Places an order.
    pub async fn order(&self, domain: &str) -> Result<Order> {
        let names = [Identifier::Dns(domain.to_owned())];
        self.inner.new_order(&NewOrder::new(&names)).await.map(Order).map_err(failure)
    }
}

impl Order {
    /// Returns the text that the authority will fetch, or `None` if an earlier proof is still valid.
    pub async fn answer(&mut self) -> Result<Option<String>> {
        let mut all = self.0.authorizations();
        let mut authorization = first(&mut all).await?;
        if authorization.status == AuthorizationStatus::Valid {
            return Ok(None);
        }

        let challenge = authorization.challenge(ChallengeType::Http01).ok_or_else(not_offered)?;
        Ok(Some(challenge.key_authorization().as_str().to_owned()))
    }

    /// Asks the authority to fetch the answer, and waits for its verdict.
    pub async fn validate(&mut self) -> Result<()> {
        let mut all = self.0.authorizations();
        let mut authorization = first(&mut all).await?;
        let mut challenge =
            authorization.challenge(ChallengeType::Http01).ok_or_else(not_offered)?;
        challenge.set_ready().await.map_err(failure)?;

        if self.0.poll_ready(&POLLING).await.map_err(failure)? == OrderStatus::Ready {
            return Ok(());
        }

        // Some authorities only report the cause in the challenge.
        let mut all = self.0.authorizations();
        let mut authorization = first(&mut all).await?;
        let state = authorization.refresh().await.map_err(failure)?;
        Err(match state.challenges.iter().find_map(|challenge| challenge.error.clone()) {
            Some(problem) => failure(problem.into()),
            None => Error::internal("The CA has rejected the order without a reason"),
        })
    }

    /// Returns a certificate for a new key.
    pub async fn finish(mut self) -> Result<Chain> {
        let key = self.0.finalize().await.map_err(failure)?;
        let certificates = self.0.poll_certificate(&POLLING).await.map_err(failure)?;
        Chain::from_pem(&certificates, &key)
    }
}

/// A client that trusts the CAs of the host and of the customer.
#[derive(Clone)]
struct Http {
    client: Client,
    hold: Hold,
}

impl Http {
    fn new(customer: &Customer<'_>) -> Result<Self> {
        let builder = Client::builder().https_only(true).timeout(REQUEST_TIMEOUT).no_proxy();
        let builder =
            builder.tls_certs_merge(parse_roots(customer.ca_cert).map_err(Error::invalid)?);
        let proxies = parse_proxies(&customer.proxies).map_err(Error::invalid)?;

        let builder = proxies.into_iter().fold(builder, ClientBuilder::proxy);
        let client = builder.build().context("set up requests to the CA")?;
        Ok(Self { client, hold: customer.hold.clone() })
    }
}

impl HttpClient for Http {
    fn request(
        &self,
        request: hyper::Request<BodyWrapper<Bytes>>,
    ) -> BoxFuture<'static, Result<BytesResponse, instant_acme::Error>> {
        let Self { client, hold } = self.clone();
        let failed = |error: reqwest::Error| instant_acme::Error::Other(root_cause(&error).into());

        Box::pin(async move {
            let request = reqwest::Request::try_from(request.map(Body::wrap)).map_err(failed)?;
            let response =
                hyper::Response::<Body>::from(client.execute(request).await.map_err(failed)?);

            // Successful responses have the header, too, as advice for polling.
            let pause = response.headers().get(RETRY_AFTER).and_then(|value| value.to_str().ok());
            if let Some(pause) = pause.filter(|_| !response.status().is_success()) {
                hold.note_header(pause);
            }
            Ok(response.map(|body| Limited::new(body, RESPONSE_BYTES_MAX)).into())
        })
    }
}

async fn first<'a>(
    all: &'a mut instant_acme::Authorizations<'_>,
) -> Result<AuthorizationHandle<'a>> {
    all.next().await.ok_or_else(not_offered)?.map_err(failure)
}

fn is_unknown_account(error: &instant_acme::Error) -> bool {
    let instant_acme::Error::Api(problem) = error else { return false };
    problem.r#type.as_ref().is_some_and(|kind| NO_ACCOUNT.iter().any(|end| kind.ends_with(end)))
}

fn not_offered() -> Error {
    Error::internal("The CA does not offer HTTP-01 for this name")
}

fn failure(error: instant_acme::Error) -> Error {
    match error {
        instant_acme::Error::Api(instant_acme::Problem { detail: Some(detail), .. }) => {
            Error::internal(format_args!("The CA reports: {detail}"))
        }
        instant_acme::Error::Json(error) => {
            Error::internal("The response is not that of an ACME server").caused_by(error)
        }
        other => Error::internal(other),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_pause_of_a_rate_limit_is_read_in_all_forms() {
        let hold = Hold::default();
        let time: Timestamp = "2025-03-04T05:06:07Z".parse().unwrap();

        hold.note_header("Tue, 04 Mar 2025 05:06:07 GMT");
        assert_eq!(hold.until(), time);

        hold.note_header("7200");
        assert!((119..=120).contains(&hold.until().duration_since(clock::now()).as_mins()));

        hold.note_message(
            "too many in the last 168h0m0s, retry after 2025-03-04 05:06:07 UTC: see",
        );
        assert_eq!(hold.until(), time);

        hold.note_header(&u32::MAX.to_string());
        assert!(hold.until() <= clock::now() + HOLD_MAX);
    }
}
