//! The middleware that all routes share.
//!
//! axum builds each layer of a router once for each route and method, and each layer clones all layers inside it for
//! each request. A [`Chain`] is built once, and its layers are shared.

use std::convert::Infallible;
use std::sync::Arc;
use std::task::{Context, Poll};

use axum::extract::{Request, State};
use axum::middleware::Next;
use axum::response::Response;
use futures::FutureExt;
use futures::future::BoxFuture;
use tower::{Layer, Service, ServiceExt};

type Responding = BoxFuture<'static, Result<Response, Infallible>>;

/// Layers of middleware around the handler of whichever route a request has.
#[derive(Clone)]
pub(crate) struct Chain(Arc<dyn Fn(Request) -> Responding + Send + Sync>);

impl Chain {
    /// Creates a chain that only calls the handler.
    pub(crate) fn new() -> Self {
        Self(Arc::new(|mut request: Request| {
            let handler = request.extensions_mut().remove::<Next>().expect("`enter` has added it");
            handler.run(request).map(Ok).boxed()
        }))
    }

    /// Adds a layer that receives requests before the present ones.
    pub(crate) fn layer<S>(self, layer: impl Layer<Self, Service = S>) -> Self
    where
        S: Service<Request, Response = Response, Error = Infallible, Future: Send>,
        S: Clone + Send + Sync + 'static,
    {
        let service = layer.layer(self);
        Self(Arc::new(move |request| service.clone().oneshot(request).boxed()))
    }
}

impl Service<Request> for Chain {
    type Response = Response;
    type Error = Infallible;
    type Future = Responding;

    fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<Result<(), Infallible>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, request: Request) -> Responding {
        (self.0)(request)
    }
}

/// The only middleware of a route. It passes the request through the chain to the route's handler.
pub(crate) async fn enter(
    State(chain): State<Chain>,
    mut request: Request,
    next: Next,
) -> Response {
    request.extensions_mut().insert(next);
    let Ok(response) = (chain.0)(request).await;
    response
}
