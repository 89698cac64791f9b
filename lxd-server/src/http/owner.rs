//! Finds the member that has to serve a request, as its route declares, and forwards the request to it.

use axum::body::Body;
use axum::extract::{FromRequestParts, Request, State};
use axum::http::request::Parts;
use axum::http::{Method, header};
use axum::middleware::Next;
use axum::response::{IntoResponse, Response};
use futures::future::BoxFuture;
use serde::de::DeserializeOwned;
use shared_api::volumes::VolumePost;

use super::authentication::FORWARDED_ADDRESS;
use super::extract::{self, Path, Query};
use super::forward::forward;
use super::routing::Rule;
use lxd_member::access::{Action, Caller, Entity};
use lxd_member::context::Context;
use lxd_member::error::{ErrorContext, Result};
use lxd_member::peers::lookup::{self, OtherMember};
use lxd_reports::metrics;
use lxd_resources::model::member;
use lxd_resources::owned;
use lxd_workloads::data::stored;
use lxd_workloads::volumes;
use lxd_workloads::volumes::NamedVolume;

/// The member that serves a route.
#[derive(Clone, Copy)]
pub enum Owner {
    /// The member that receives the request.
    Receiver,
    /// The member in `?target=`.
    Target,
    /// The member in `?target=`, also for callers that may only read metrics.
    MetricsTarget,
    /// The member in the path.
    Member,
    /// The leader.
    Leader,
    /// The owner of the instance in the path.
    Instance,
    /// The same, but the receiver serves reads and forced requests if the owner does not respond.
    InstanceIfUp,
    /// The member that the request names, or else the owner of the volume in the path.
    Volume,
    /// The member that runs the operation in the path.
    Operation,
    /// The member that runs the operation in the path, also for untrusted clients, which present a secret to it.
    OperationSocket,
    /// The member that a function next to the handler chooses.
    ///
    /// The handler cannot forward the request, because this member has claimed its `Idempotency-Key` by then.
    ChosenBy(fn(&mut Arrival) -> Choice<'_>),
}

/// The other member that has to serve a request, or `None` if it is this one.
pub(crate) type Choice<'a> = BoxFuture<'a, Result<Option<OtherMember>>>;

/// A request whose member is not chosen yet.
pub struct Arrival {
    pub(crate) ctx: Context,
    pub(crate) who: Caller,
    pub(crate) query: Query,
    pub(crate) parts: Parts,
    /// Lasts until the operation of the request has ended.
    pub(crate) reservation: Option<owned::Reservation>,
    body: Body,
}

/// Middleware: forwards a request to the member that has to serve it, unless this is the one.
pub(crate) async fn dispatch(State(ctx): State<Context>, request: Request, next: Next) -> Response {
    let rule = request.extensions().get::<Rule>().copied();
    let rule = rule.filter(|rule| !matches!(rule.owner, Owner::Receiver));
    let who = rule.and_then(|_| request.extensions().get::<Caller>().cloned());
    let (Some(rule), Some(who)) = (rule, who) else { return next.run(request).await };
    let (parts, body) = request.into_parts();
    let mut arrival =
        Arrival { ctx, who, query: Query::of(&parts.uri), parts, reservation: None, body };
    let member = arrival.destination(rule).await;
    let Arrival { ctx, who, parts, reservation, body, .. } = arrival;
    let request = Request::from_parts(parts, body);
    let response = match member {
        Ok(None) => next.run(request).await,
        Ok(Some(member)) => forward(&ctx, &who, &member, request).await.into_response(),
        Err(error) => error.into_response(),
    };
    if let Some(reservation) = reservation
        && let Some(operation) = operation_of(&response)
    {
        reservation.keep_during(&ctx, operation);
    }
    response
}

/// Returns the id of the operation that a response announces.
fn operation_of(response: &Response) -> Option<uuid::Uuid> {
    let url = response.headers().get(header::LOCATION)?.to_str().ok()?;
    url.rsplit('/').next()?.parse().ok()
}

/// Middleware: on a witness, rejects changes of objects that it does not have. Their use cases would change its host.
pub(crate) async fn reject_on_witness(
    State(ctx): State<Context>,
    request: Request,
    next: Next,
) -> Response {
    let is_hosted = request.extensions().get::<Rule>().is_some_and(|rule| rule.is_hosted);
    let is_change = is_hosted && !request.method().is_safe();
    if is_change && let Err(error) = member::reject_witness(&ctx).await {
        return error.into_response();
    }
    next.run(request).await
}

impl Arrival {
    /// Returns the first parameter of the path.
    pub(crate) async fn name(&mut self) -> Result<String> {
        self.names().await?.into_iter().next().context("find the name in the path")
    }

    /// Returns the JSON document in the body without consuming it, or the default if there is no valid one.
    pub(crate) async fn peek<T: DeserializeOwned + Default>(&mut self) -> Result<T> {
        let kind = self.parts.headers.get(header::CONTENT_TYPE);
        // A backup can be large.
        if kind.is_some_and(|kind| kind == "application/octet-stream") {
            return Ok(T::default());
        }
        let bytes = extract::bytes(Request::new(std::mem::take(&mut self.body))).await?;
        self.body = Body::from(bytes.clone());
        // The handler rejects invalid requests.
        Ok(extract::parse(&bytes).unwrap_or_default())
    }

    /// Discards the body of a request that fails, so that a client that is still sending it receives the error.
    pub(crate) fn discard_body(&mut self) {
        stored::discard(extract::stream(std::mem::take(&mut self.body)));
    }

    /// Returns the other member that has to serve the request, if there is one.
    async fn destination(&mut self, rule: Rule) -> Result<Option<OtherMember>> {
        if !self.may_be_forwarded(rule.owner).await {
            return Ok(None);
        }
        let ctx = &self.ctx.clone();
        match rule.owner {
            Owner::Receiver => Ok(None),
            Owner::Target | Owner::MetricsTarget => match self.query.target() {
                Some(name) if rule.is_hosted => lookup::by_target(ctx, name).await,
                Some(name) => lookup::by_name(ctx, name).await,
                None => Ok(None),
            },
            Owner::Member if rule.action.is_none() => Ok(None),
            Owner::Member => lookup::by_name(ctx, &self.name().await?).await,
            Owner::Leader => lookup::leader(ctx).await,
            Owner::InstanceIfUp if self.parts.method.is_safe() || self.query.is_set("force") => {
                let name = self.name().await?;
                owned::responding_owner(ctx, self.query.project(), &name).await
            }
            Owner::Instance | Owner::InstanceIfUp => {
                let name = self.name().await?;
                owned::instance_owner(ctx, self.query.project(), &name).await
            }
            Owner::Volume => self.volume_member().await,
            Owner::Operation | Owner::OperationSocket => {
                // The handler rejects invalid ids.
                let Ok(id) = self.name().await?.parse() else { return Ok(None) };
                owned::operation_owner(ctx, id).await
            }
            Owner::ChosenBy(choose) => choose(self).await,
        }
    }

    /// Returns whether this member forwards the request for its caller. Requests of members are served here.
    async fn may_be_forwarded(&mut self, owner: Owner) -> bool {
        match owner {
            Owner::OperationSocket => true,
            Owner::MetricsTarget if !self.who.may(Action::Inspect, Entity::Server) => {
                !self.parts.headers.contains_key(FORWARDED_ADDRESS)
                    && metrics::select(&self.ctx, &self.who, None).await.is_ok()
            }
            _ => self.who.is_direct_client(),
        }
    }

    async fn volume_member(&mut self) -> Result<Option<OtherMember>> {
        let names = self.names().await?;
        let is_change = self.parts.method == Method::POST;
        let moving = match names[..] {
            // The target of a move is the new member.
            [_, _, _] if is_change => self.peek::<VolumePost>().await?,
            _ => VolumePost::default(),
        };
        let ctx = &self.ctx;
        let who = &self.who;
        let query = &self.query;
        let location = Some(moving.source.location).filter(|location| !location.is_empty());
        match (location.as_deref().or(query.target()), &names[..]) {
            // Clients send the location of the source, which is this on a standalone server.
            (Some("none"), _) if !member::is_clustered(ctx) => Ok(None),
            (Some(member), [_, _, _, ..]) => lookup::by_target(ctx, member).await,
            (Some(member), _) if is_change => lookup::by_target(ctx, member).await,
            (None, [pool, kind, name, ..]) => {
                let subject = NamedVolume { who, project: query.project(), pool, kind, name };
                volumes::volume_owner(ctx, subject).await
            }
            _ => Ok(None),
        }
    }

    async fn names(&mut self) -> Result<Vec<String>> {
        let path = Path::<Vec<(String, String)>>::from_request_parts(&mut self.parts, &()).await?;
        Ok(path.0.into_iter().map(|(_, name)| name).collect())
    }
}
