// node provider.js ISSUER: an OpenID Connect provider that logs everyone in as the same user.
// The working directory contains provider.crt and provider.key.

import { createHash, randomUUID } from "node:crypto";
import { readFileSync } from "node:fs";
import { createServer } from "node:https";
import { decodeJwt, exportJWK, generateKeyPair, SignJWT, UnsecuredJWT } from "jose";
import Provider from "oidc-provider";

const SCOPES = "openid email profile offline_access";
const AUDIENCE = "urn:lxd";
const ACCOUNT = "1001";
const CLAIMS = { email: "ops@example.com", email_verified: true, name: "ops", groups: ["staff"] };
const HEADER = { alg: "RS256", kid: "first", typ: "at+jwt" };

const issuer = new URL(process.argv[2]);
const { privateKey } = await generateKeyPair(HEADER.alg, { extractable: true });

const provider = new Provider(issuer.origin, {
  clients: [
    {
      client_id: "lxd",
      token_endpoint_auth_method: "none",
      grant_types: ["urn:ietf:params:oauth:grant-type:device_code", "refresh_token"],
      response_types: [],
    },
    {
      client_id: "console",
      client_secret: "console-secret",
      redirect_uris: ["https://10.0.0.1:8443/oidc/callback"],
    },
  ],
  claims: { email: ["email", "email_verified"], profile: ["name", "groups"] },
  cookies: { keys: [randomUUID()] },
  jwks: { keys: [{ ...(await exportJWK(privateKey)), kid: HEADER.kid }] },
  pkce: { required: () => true },
  findAccount: (_, sub) => ({ accountId: sub, claims: () => ({ sub, ...CLAIMS }) }),
  extraTokenClaims: () => CLAIMS,
  features: {
    devInteractions: { enabled: false },
    deviceFlow: { enabled: true },
    revocation: { enabled: true },
    // Access tokens are opaque unless the client names a resource.
    resourceIndicators: {
      getResourceServerInfo: () => ({ scope: "email", accessTokenFormat: "jwt" }),
    },
  },
});

/** @type {Record<string, (claims: import("jose").JWTPayload) => Promise<string>>} */
const VARIANTS = {
  unchanged: (claims) => sign(claims),
  expired: (claims) => sign({ ...claims, exp: Number(claims.iat) - 3600 }),
  "other-issuer": (claims) => sign({ ...claims, iss: `${claims.iss}/other` }),
  "other-audience": (claims) => sign({ ...claims, aud: "other", client_id: "other" }),
  "other-key": async (claims) => sign(claims, (await generateKeyPair(HEADER.alg)).privateKey),
  "other-subject": (claims) => sign({ ...claims, sub: "1002" }),
  unsigned: async (claims) => new UnsecuredJWT(claims).encode(),
  unverified: (claims) => sign({ ...claims, email_verified: false }),
};

provider.use(async (context, next) => {
  const [, route, name] = context.path.split("/");
  if (route === "interaction") {
    context.redirect(await logIn(context.req, context.res));
  } else if (route === "variant") {
    context.body = await VARIANTS[name](decodeJwt(String(context.query.token)));
  } else {
    await next();
  }
});

// Like Keycloak, this provider requires PKCE in the device flow of lxc.
const challenges = new Set();
provider.use(async (context, next) => {
  await next();
  const form = context.oidc?.body ?? {};
  if (form.code_challenge_method === "S256") {
    challenges.add(form.code_challenge);
  }
  if (form.device_code && context.get("user-agent").startsWith("lxc/")) {
    const digest = createHash("sha256").update(String(form.code_verifier)).digest("base64url");
    if (!challenges.has(digest)) {
      context.throw(400);
    }
  }
});

const tls = { cert: readFileSync("provider.crt"), key: readFileSync("provider.key") };
createServer(tls, provider.callback()).listen(Number(issuer.port), issuer.hostname);

/**
 * Replaces the forms for the password and the consent, and returns the next URL.
 * @param {import("node:http").IncomingMessage} request
 * @param {import("node:http").ServerResponse} response
 */
async function logIn(request, response) {
  const { params } = await provider.interactionDetails(request, response);
  const grant = new provider.Grant({ accountId: ACCOUNT, clientId: String(params.client_id) });
  grant.addOIDCScope(SCOPES);
  grant.addResourceScope(AUDIENCE, "email");

  const result = { login: { accountId: ACCOUNT }, consent: { grantId: await grant.save() } };
  return provider.interactionResult(request, response, result);
}

/** @param {import("jose").JWTPayload} claims */
function sign(claims, key = privateKey) {
  return new SignJWT(claims).setProtectedHeader(HEADER).sign(key);
}
