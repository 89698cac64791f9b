//! A small identity provider on loopback. Its authorization codes and opaque tokens are their claims in base64.

#[path = "../../control/src/auth/oidc/tests/signer.rs"]
mod signer;

pub(crate) use signer::Signer;

use std::sync::Arc;

use axum::extract::State;
use axum::http::{HeaderMap, StatusCode};
use axum::routing::{get, post};
use axum::{Json, Router};
use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use parking_lot::Mutex;
use serde_json::{Value, json};
use sha2::{Digest, Sha256};
use shared_api::token;
use tokio::net::TcpListener;
use tokio::task::JoinHandle;

use lxd_server::http::extract::Query;

/// A running provider.
pub(super) struct Provider {
    pub(super) issuer: String,
    pub(super) signer: Arc<Mutex<Signer>>,
    pub(super) server: JoinHandle<()>,
}

type Key = State<Arc<Mutex<Signer>>>;

impl Provider {
    pub(super) async fn start() -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let issuer = format!("http://{}", listener.local_addr().unwrap());
        let mut metadata = json!({"issuer": issuer, "jwks_uri": format!("{issuer}/keys")});
        for name in ["authorization", "token", "userinfo", "introspection"] {
            metadata[format!("{name}_endpoint")] = format!("{issuer}/{name}").into();
        }

        let signer = Arc::<Mutex<Signer>>::default();
        let router = Router::new()
            .route("/.well-known/openid-configuration", get(Json(metadata)))
            .route("/keys", get(keys))
            .route("/token", post(exchange))
            .route("/userinfo", get(user_info))
            .route("/introspection", post(introspect))
            .with_state(Arc::clone(&signer));
        let server = tokio::spawn(async { axum::serve(listener, router).await.unwrap() });
        Self { issuer, signer, server }
    }

    /// Returns the valid claims of a user, with some changes.
    pub(super) fn claims(&self, changes: Value) -> Value {
        let now = base::clock::now().as_second();
        let mut claims = json!({"iss": self.issuer, "aud": "lxd", "iat": now, "exp": now + 600,
            "sub": "1", "email": "ops@example.org"});
        claims.as_object_mut().unwrap().extend(changes.as_object().unwrap().clone());
        claims
    }

    pub(super) fn jwt(&self, changes: Value) -> String {
        self.signer.lock().sign(&self.claims(changes))
    }

    pub(super) fn opaque(&self, changes: Value) -> String {
        token::encode(&self.claims(changes))
    }
}

async fn keys(signer: Key) -> Json<Value> {
    Json(json!({"keys": [{"kty": "unknown"}, signer.lock().public()]}))
}

async fn exchange(signer: Key, form: String) -> Result<Json<Value>, StatusCode> {
    let code = field(&form, "code");
    let claims: Value = token::decode(&code).unwrap();
    if claims["challenge"] != URL_SAFE_NO_PAD.encode(Sha256::digest(field(&form, "code_verifier")))
    {
        return Err(StatusCode::BAD_REQUEST);
    }
    Ok(Json(json!({"id_token": signer.lock().sign(&claims), "access_token": code})))
}

async fn user_info(headers: HeaderMap) -> Result<Json<Value>, StatusCode> {
    let presented = headers["authorization"].to_str().unwrap().trim_start_matches("Bearer ");
    token::decode(presented).map(Json).map_err(|_| StatusCode::UNAUTHORIZED)
}

async fn introspect(form: String) -> Json<Value> {
    let claims: Value = token::decode(&field(&form, "token")).unwrap_or_default();
    Json(
        json!({"active": claims.is_object(), "client_id": claims["aud"], "sub": claims["sub"], "exp": claims["exp"]}),
    )
}

fn field(form: &str, name: &str) -> String {
    Query::of(&format!("/?{form}").parse().unwrap()).get(name).unwrap().to_owned()
}
