// The everyday settings of the server.

export interface Setting {
  key: string;
  label: string;
  type: "text" | "secret" | "certificate" | "number" | "size" | "switch";
  hint?: string;
  /** The text for a missing value, if it is not the default of the key. */
  unset?: string;
  /** Matches the errors of the server, if they do not name the key. */
  about?: RegExp;
  min?: number;
  max?: number;
  needsCluster?: boolean;
}

export interface Topic {
  title: string;
  summary: string;
  /** The way in which a wrong value locks users out. */
  risk?: string;
  /** Whether its keys belong to the member that serves the page. */
  isMemberSpecific?: boolean;
  settings: Setting[];
}

export const TOPICS: Topic[] = [
  {
    title: "Failover",
    summary: "The reaction to a lost member.",
    settings: [
      {
        key: "cluster.failover_time",
        label: "Seconds until a failover",
        type: "number",
        hint: "With a longer time, instances outlast longer outages of the network, but stay down longer when a host fails.",
        min: 5,
        max: 300,
        needsCluster: true,
      },
      {
        key: "cluster.offline_threshold",
        label: "Seconds until a member is offline",
        type: "number",
        min: 11,
        needsCluster: true,
      },
      {
        key: "cluster.replicas_bandwidth",
        label: "Replication limit per second",
        type: "size",
        hint: "For each member.",
        unset: "No limit",
        needsCluster: true,
      },
    ],
  },
  {
    title: "Images",
    summary: "The images that were downloaded for a launch.",
    settings: [
      { key: "images.auto_update_cached", label: "Update automatically", type: "switch" },
      {
        key: "images.auto_update_interval",
        label: "Hours between updates",
        type: "number",
        hint: "0 turns all updates off.",
      },
      { key: "images.remote_cache_expiry", label: "Days to keep unused images", type: "number" },
      {
        key: "cluster.images_minimal_replica",
        label: "Copies of each image",
        type: "number",
        hint: "-1 keeps a copy on every member.",
        min: -1,
        needsCluster: true,
      },
    ],
  },
  {
    title: "Outgoing proxy",
    summary: "For the downloads of images, and for webhooks.",
    settings: [
      {
        key: "core.proxy_https",
        label: "Proxy for HTTPS",
        about: /proxy for https\b/,
        type: "text",
        hint: "Such as http://proxy.example.com:3128.",
      },
      { key: "core.proxy_http", label: "Proxy for HTTP", about: /proxy for http\b/, type: "text" },
      {
        key: "core.proxy_ignore_hosts",
        label: "Hosts without a proxy",
        type: "text",
        hint: "Separate several hosts with commas.",
      },
    ],
  },
  {
    title: "Domain certificate",
    summary: "A certificate from Let's Encrypt, which ends the warning of browsers.",
    settings: [
      {
        key: "acme.domain",
        label: "Domain name",
        type: "text",
        hint: "It has to point at a member or at a floating address.",
      },
      { key: "acme.email", label: "Contact email", type: "text" },
      {
        key: "acme.agree_tos",
        label: "Accept the terms and order",
        type: "switch",
        hint: "By default, the CA has to reach port 80 of the domain.",
      },
    ],
  },
  {
    title: "Single sign-on",
    summary: "Logins with an OpenID Connect provider.",
    risk: "A wrong value locks out everybody who uses single sign-on. Make sure that an administrator can also log in without it.",
    settings: [
      { key: "oidc.issuer", label: "URL of the provider", type: "text" },
      { key: "oidc.client.id", label: "Client ID", type: "text" },
      {
        key: "oidc.client.secret",
        label: "Client secret",
        type: "secret",
        hint: "Empty for a public client.",
      },
      { key: "oidc.groups.claim", label: "Claim with the groups", type: "text" },
      {
        key: "oidc.ca_cert",
        label: "CA certificate",
        type: "certificate",
        hint: "Only for a provider with a private CA, in the PEM format.",
      },
    ],
  },
  {
    title: "Address",
    summary: "The address of this console and of the API.",
    risk: "A wrong or empty address locks out this console and all remote clients. Only a shell on the host can then correct it. After a change, open the console at the new address and log in again.",
    isMemberSpecific: true,
    settings: [
      {
        key: "core.https_address",
        label: "Address and port",
        type: "text",
        hint: ":8443 listens on all addresses of the host.",
      },
    ],
  },
];
