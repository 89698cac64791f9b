# The summary of each public route, and the facts that its code does not show. notes.rs describes the fields.

/:
  get:
    summary: List the versions of the API
    returns: [Sync<Vec<String>>]

/.well-known/acme-challenge/{token}:
  get:
    summary: Answer an HTTP-01 challenge of ACME
    downloads: [text/plain]

/1.0:
  get:
    summary: Get the server
    description: Untrusted clients only receive the public fields.
    returns: ["Tagged<server::Server>", "Sync<server::ServerUntrusted>"]
  put:
    summary: Replace the settings of the server
  patch:
    summary: Change some settings of the server

/1.0/auth/groups:
  get:
    summary: List groups of identities
    lists: auth::AuthGroup
  post:
    summary: Create a group of identities
/1.0/auth/groups/{name}:
  get:
    summary: Get a group of identities
  put:
    summary: Replace the settings of a group of identities
  patch:
    summary: Add permissions to a group of identities
  post:
    summary: Rename a group of identities
  delete:
    summary: Delete a group of identities
/1.0/auth/identities:
  get:
    summary: List identities
    parameters: [recursion]
    lists: auth::Identity
/1.0/auth/identities/bearer:
  get:
    summary: List bearer identities
    parameters: [recursion]
    lists: auth::Identity
  post:
    summary: Create a bearer identity
/1.0/auth/identities/current:
  get:
    summary: Get the identity and permissions of the client
/1.0/auth/identities/oidc:
  get:
    summary: List OIDC identities
    parameters: [recursion]
    lists: auth::Identity
/1.0/auth/identities/tls:
  get:
    summary: List TLS identities
    parameters: [recursion]
    lists: auth::Identity
  post:
    summary: Create a TLS identity
    description: >-
      With `token`, the identity is pending, and the response has its token. An untrusted client redeems that in
      `trust_token`.
    returns: [Created, "Secret<certificates::AddToken>"]
/1.0/auth/identities/{method}/{name}:
  get:
    summary: Get an identity
  put:
    summary: Replace the settings of an identity
  patch:
    summary: Add an identity to groups
  delete:
    summary: Delete an identity
/1.0/auth/identities/{method}/{name}/reset:
  post:
    summary: Reset the password of a bearer identity
    description: Removes its password, one-time codes, sessions and token, and returns a new invitation.
/1.0/auth/identities/{method}/{name}/token:
  post:
    summary: Issue the token of a bearer identity
  delete:
    summary: Revoke the token of a bearer identity
/1.0/auth/identity-provider-groups:
  get:
    summary: List identity provider groups
    lists: auth::IdentityProviderGroup
  post:
    summary: Create an identity provider group
/1.0/auth/identity-provider-groups/{name}:
  get:
    summary: Get an identity provider group
  put:
    summary: Replace the settings of an identity provider group
  patch:
    summary: Map an identity provider group to more groups
  post:
    summary: Rename an identity provider group
  delete:
    summary: Delete an identity provider group
/1.0/auth/invitations:
  post:
    summary: Invite a colleague
    description: >-
      Creates a bearer identity with a role, and returns the secret for `/ui/#invitation=SECRET` (extension
      `auth_passwords`).
/1.0/auth/invitations/check:
  post:
    summary: Check an invitation without using it
/1.0/auth/login-links:
  post:
    summary: Create a login link for the web console
    description: Returns the secret for `/ui/#login=SECRET` (extension `web_console`).
/1.0/auth/oidc-sessions:
  get:
    summary: List OIDC sessions
    lists: auth::OidcSession
/1.0/auth/oidc-sessions/{id}:
  get:
    summary: Get an OIDC session
  delete:
    summary: Delete an OIDC session
/1.0/auth/password:
  put:
    summary: Change the password of the caller
/1.0/auth/permissions:
  get:
    summary: List the possible permissions
    description: With `recursion=1`, each permission lists the groups that have it.
    returns: ["Sync<Vec<auth::Permission>>", "Sync<Vec<auth::PermissionInfo>>"]
/1.0/auth/recovery-codes:
  post:
    summary: Replace the recovery codes of the caller
/1.0/auth/sessions:
  post:
    summary: Open a session
    description: >-
      Takes the `secret` of a login link, the `id_token` and `access_token` of the identity provider, an `invitation`
      with a new `password`, or a `name` with its `password`. If the identity needs a `code` and the request has none,
      the status is 400. Returns a bearer token.
/1.0/auth/sessions/current:
  delete:
    summary: End the session of the request
/1.0/auth/totp:
  put:
    summary: Switch the one-time codes of the caller on or off
    description: Switching them on returns new recovery codes, once all members support them.

/1.0/backup-targets:
  get:
    summary: List backup targets
    lists: backups::Target
  post:
    summary: Create a backup target
    description: Creates or opens a repository, and stores the target. Responses never contain its secrets.
/1.0/backup-targets/{name}:
  get:
    summary: Get a backup target
  put:
    summary: Replace the settings of a backup target
    description: Empty secrets keep their values.
  delete:
    summary: Delete a backup target
/1.0/backup-targets/{name}/backups:
  get:
    summary: List the backups in a target
    description: >-
      The oldest backup comes first. A backup has the subject `current` if its object was renamed or moved (extension
      `backup_identities`).
  post:
    summary: Create a backup in a target
    description: >-
      The body is `{"type":"instance","name":"web"}`, `{"type":"volume","pool":"local","name":"data"}` or
      `{"type":"database"}`. The operation has `transfer` with `done` and `total` in bytes. At the end, it has the id
      in `backup`, and lists its `warnings`.
    parameters: [target]
/1.0/backup-targets/{name}/backups/{id}:
  delete:
    summary: Delete a backup in a target
/1.0/backup-targets/{name}/certificates:
  post:
    summary: Restore the missing certificates of ingresses
    description: The plan for the restore of a whole cluster has this request instead of the keys.
/1.0/backup-targets/{name}/check:
  post:
    summary: Read all data of a backup target
    description: The operation fails if the repository is damaged (extension `backup_checks`).
/1.0/backup-targets/{name}/download:
  post:
    summary: Download a file or directory of a backup
    description: >-
      A directory is sent as a tarball. The response has the headers `X-LXD-type`, `X-LXD-mode`, `X-LXD-uid` and
      `X-LXD-gid`. Two more are percent-encoded: `X-LXD-prefix` has the beginning of the paths in the tarball, and
      `X-LXD-source` the chosen backup as JSON. A failure aborts the body.
    downloads: [application/octet-stream]
/1.0/backup-targets/{name}/files:
  post:
    summary: List a directory of a backup
/1.0/backup-targets/{name}/plan:
  get:
    summary: Plan the restore of a whole cluster
    description: Returns the requests that `lxc backup restore --all` sends.
/1.0/backup-targets/{name}/prune:
  post:
    summary: Apply the keep rules to a backup target
/1.0/backup-targets/{name}/restore:
  post:
    summary: Restore a backup
    description: >-
      Restores to the `project` and the `target` of the URL. The operation has the chosen backup in `source`, and at
      the end its `warnings`.
    parameters: [target]
/1.0/backup-targets/{name}/state:
  get:
    summary: Open a backup target on each member
/1.0/backup-targets/{name}/test:
  post:
    summary: Run a restore test
    parameters: [target]

/1.0/certificates:
  get:
    summary: List trusted certificates
    lists: certificates::Certificate
  post:
    summary: Trust a certificate, or create a token for one
    returns: [Created, Accepted]
/1.0/certificates/{fingerprint}:
  get:
    summary: Get a trusted certificate
  put:
    summary: Replace the settings of a trusted certificate
  patch:
    summary: Change some settings of a trusted certificate
  delete:
    summary: Delete a trusted certificate

/1.0/cluster:
  get:
    summary: Get the membership of the server
  put:
    summary: Create, join or leave a cluster
    description: An `Idempotency-Key` does not cover this request.
/1.0/cluster/backup:
  get:
    summary: Download a backup of the cluster database
    description: The backup contains private keys.
    downloads: [application/octet-stream]
/1.0/cluster/certificate:
  put:
    summary: Replace the cluster certificate
/1.0/cluster/doctor:
  get:
    summary: List the problems of the cluster and their remedies
/1.0/cluster/domain-certificate:
  get:
    summary: Get the domain certificate
  put:
    summary: Upload the domain certificate
  post:
    summary: Renew the domain certificate
/1.0/cluster/groups:
  get:
    summary: List cluster groups
    lists: cluster::ClusterGroup
  post:
    summary: Create a cluster group
/1.0/cluster/groups/{name}:
  get:
    summary: Get a cluster group
  put:
    summary: Replace the settings of a cluster group
  patch:
    summary: Change some settings of a cluster group
  post:
    summary: Rename a cluster group
  delete:
    summary: Delete a cluster group
/1.0/cluster/history:
  get:
    summary: List the latest changes
/1.0/cluster/keys:
  post:
    summary: Rotate the keys of the cluster
/1.0/cluster/links:
  get:
    summary: List cluster links
    lists: sites::ClusterLink
  post:
    summary: Create a cluster link
    description: Without `trust_token`, the response has the fields of the token for the other site.
    returns: ["Secret<sites::LinkToken>", Created]
/1.0/cluster/links/{name}:
  get:
    summary: Get a cluster link
  put:
    summary: Replace the settings of a cluster link
  patch:
    summary: Change some settings of a cluster link
  post:
    summary: Rename a cluster link
  delete:
    summary: Delete a cluster link
/1.0/cluster/links/{name}/state:
  get:
    summary: List the members at the other end of a link
/1.0/cluster/members:
  get:
    summary: List members
    lists: cluster::Member
  post:
    summary: Create a join token
/1.0/cluster/members/{name}:
  get:
    summary: Get a member
  put:
    summary: Replace the settings of a member
  patch:
    summary: Change some settings of a member
  post:
    summary: Rename a member
  delete:
    summary: Remove a member
/1.0/cluster/members/{name}/evacuation:
  get:
    summary: Plan the evacuation of a member
/1.0/cluster/members/{name}/state:
  get:
    summary: Get the state of a member
  post:
    summary: Evacuate, restore or reboot a member
/1.0/cluster/members/{name}/usage:
  get:
    summary: Get the usage of a member
    description: >-
      Returns the samples of a period, as far as the responding members have them.
/1.0/cluster/rebalance:
  get:
    summary: Plan the moves that balance the cluster
    description: >-
      The client requests each move. With `maintenance` in that request, `cluster.evacuate` decides whether a VM keeps
      running.
/1.0/cluster/roles:
  get:
    summary: Explain the database roles of the members
/1.0/cluster/tunnels:
  get:
    summary: Measure the tunnels between the members
/1.0/cluster/selftest:
  get:
    summary: Get the report of the latest self-test
    description: The result is null until a `POST` to this path has produced a report.
  post:
    summary: Run the self-test
    description: >-
      The finished operation has the output of `lxc cluster selftest --format json` in `report`. It also succeeds if
      checks have failed (extension `cluster_selftest`).
/1.0/cluster/upgrade:
  get:
    summary: Get the status of an upgrade

/1.0/events:
  get:
    summary: Listen to the events of all members
    description: |-
      Each text message has the schema `Event`. These lifecycle events are among the additions to those of LXD:

      - `backup-target-`, `ingress-`, `ingress-route-`, `notification-target-` and `protection-policy-`, each with `created`, `updated` or `deleted`.
      - `ingress-certificate-` with `updated`, `requested` or `deleted`, and `ingress-certificates-restored`.
      - `failover-suspended` and `failover-resumed`.
      - `instance-failed-over`, whose context has `from`, `to` and `loss`.
      - `offsite-backup-` with `created`, `restored` or `deleted`.
      - `offsite-backup-failed`, `offsite-test-failed`, `offsite-prune-failed` and `offsite-check-failed` for scheduled
        work. Their context has `type` and `name`.

      For an instance or volume, the source of an `offsite-` event ends in `?project=NAME`.
    upgrade: WebSocket

/1.0/image-catalog:
  get:
    summary: List the images of a simplestreams server
    description: >-
      The member fetches the catalogue, and returns the newest images for the architectures of the cluster. The caller
      must be allowed to create instances or images in the project (extension `image_catalog`).
/1.0/images:
  get:
    summary: List images
    lists: images::Image
  post:
    summary: Upload, download or publish an image
    description: >-
      JSON names a server, URL, instance or snapshot as the source. A file is a unified image. A form has the parts
      `metadata` and `rootfs`, or `rootfs.img` for a VM.
    parameters: [X-LXD-aliases, X-LXD-filename, X-LXD-fingerprint, X-LXD-profiles, X-LXD-properties, X-LXD-public]
    body: images::ImagesPost
    uploads: [application/octet-stream, multipart/form-data]
/1.0/images/aliases:
  get:
    summary: List image aliases
    lists: images::ImageAliasesEntry
  post:
    summary: Create an image alias
/1.0/images/aliases/{name}:
  get:
    summary: Get an image alias
  put:
    summary: Replace the settings of an image alias
  patch:
    summary: Change some settings of an image alias
  post:
    summary: Rename an image alias
  delete:
    summary: Delete an image alias
/1.0/images/{fingerprint}:
  get:
    summary: Get an image
  put:
    summary: Replace the settings of an image
  patch:
    summary: Change some settings of an image
  delete:
    summary: Delete an image
/1.0/images/{fingerprint}/export:
  get:
    summary: Download an image
    description: A split image is sent as a form.
    downloads: [application/octet-stream, multipart/form-data]
/1.0/images/{fingerprint}/refresh:
  post:
    summary: Update an image from its source
/1.0/images/{fingerprint}/secret:
  post:
    summary: Create a secret with which another server can read an image

/1.0/ingresses:
  get:
    summary: List ingresses
    description: >-
      Restricted clients only see the ingresses of their projects, with the keys that they need for routes. With `project`,
      the list only has the ingresses of that project.
    lists: ingress::Ingress
  post:
    summary: Create an ingress
    description: Only administrators may change ingresses. A change returns when the serving member has applied it.
/1.0/ingresses/{name}:
  get:
    summary: Get an ingress
    description: Secrets read as `(hidden)`, and this value keeps them in a change.
  put:
    summary: Replace the settings of an ingress
  patch:
    summary: Change some settings of an ingress
  post:
    summary: Give an ingress another address or member
  delete:
    summary: Delete an ingress without routes
/1.0/ingresses/{name}/certificates:
  get:
    summary: List the certificates of an ingress
    description: The list includes the hosts that wait for a certificate, and omits those that a wildcard serves.
    lists: ingress::IngressCertificate
/1.0/ingresses/{name}/certificates/{host}:
  get:
    summary: Get the certificate that serves a host
  put:
    summary: Upload a certificate for a host or a wildcard
  post:
    summary: Renew the certificate of a host
  delete:
    summary: Delete the certificate of a host
/1.0/ingresses/{name}/routes:
  get:
    summary: List the routes of an ingress
    lists: ingress::Route
  post:
    summary: Add a route
    description: The operators of a project may change its routes. A change returns when the serving member has applied it.
/1.0/ingresses/{name}/routes/{route}:
  get:
    summary: Get a route
    description: For clients that may not change it, `access.users` and `headers.request.*` read as `(hidden)`.
  put:
    summary: Replace the settings of a route
  patch:
    summary: Change some settings of a route
  delete:
    summary: Remove a route
/1.0/ingresses/{name}/state:
  get:
    summary: Get the state of an ingress and its routes

/1.0/instances:
  get:
    summary: List instances
    description: With `recursion=2`, the instances have their state and snapshots.
    lists: instances::Instance
    returns: ["Sync<Vec<instances::InstanceFull>>"]
  post:
    summary: Create an instance
    description: >-
      A copy receives the keys and devices of its original, except for `volatile.*` keys. Keys and devices of the
      request replace those with the same name, and an empty value removes a key. Without `profiles`, the copy has
      those of the original. An uploaded file is a backup. With `X-LXD-type: disk`, it is the disk of a new, stopped
      VM, which needs `X-LXD-name` (extension `instance_disk_import`). Invalid settings of that VM are rejected before
      the body is read. With the types `ova` and `vma`, the file is a whole VM, whose further disks become block
      volumes, and all three types can be compressed (extension `instance_machine_import`). The operation then lists the
      translated settings in `mapped`, and the dropped ones in `warnings`.
    parameters: [target, X-LXD-devices, X-LXD-name, X-LXD-overrides, X-LXD-pool, X-LXD-type]
    body: instances::InstancesPost
    uploads: [application/octet-stream]
  put:
    summary: Change the state of all instances
    description: >-
      Changes the instances of the project on all members. The operation fails, and names the instances, if one does not
      reach the state or its member does not respond. The others are still changed.
/1.0/instances/{name}:
  get:
    summary: Get an instance
    description: With `recursion=1`, the instance has its state and snapshots.
    returns: ["Tagged<instances::Instance>", "Tagged<instances::InstanceFull>"]
  put:
    summary: Replace the settings of an instance, or restore a snapshot
  patch:
    summary: Change some settings of an instance
  post:
    summary: Rename, move or migrate an instance
    description: >-
      An operation that waits for another cluster has one WebSocket, `control`, whose secret is only in the first
      response.
  delete:
    summary: Delete an instance
/1.0/instances/{name}/backups:
  get:
    summary: List the backups of an instance
    lists: exports::InstanceBackup
  post:
    summary: Create a backup of an instance
/1.0/instances/{name}/backups/{backup}:
  get:
    summary: Get a backup of an instance
  post:
    summary: Rename a backup of an instance
  delete:
    summary: Delete a backup of an instance
/1.0/instances/{name}/backups/{backup}/export:
  get:
    summary: Download a backup of an instance
    downloads: [application/octet-stream]
/1.0/instances/{name}/console:
  get:
    summary: Read the console log
    description: >-
      With `follow`, the body continues with new output until the instance is stopped and no start is pending. It ends
      early if the instance moves or its daemon stops. With `timestamps`, each line has the form `TIME STREAM TAG TEXT`,
      as in `2027-01-31T08:00:00.000000000Z stderr F failed`. The tag is `P` if the text continues in the next line of
      its stream, and an unknown time is in the year 1. With both, an empty line precedes the new output.
    downloads: [application/octet-stream, application/x-cri-log]
  post:
    summary: Attach to the console
    description: The type `vnc` opens the screen of a VM with the protocol RFB.
  delete:
    summary: Clear the console log
/1.0/instances/{name}/exec:
  post:
    summary: Run a command in an instance
/1.0/instances/{name}/export:
  get:
    summary: Stream a new backup of an instance
    description: If the body ends early, the operation in the header `Location` has the reason.
    downloads: [application/octet-stream]
/1.0/instances/{name}/files:
  get:
    summary: Read a file or link, or list a directory
    description: >-
      The attributes are in the headers `X-LXD-type`, `X-LXD-mode`, `X-LXD-uid`, `X-LXD-gid` and `X-LXD-modified`.
    required: [path]
    returns: [Sync<Vec<String>>]
    downloads: [application/octet-stream]
  head:
    summary: Get the attributes of a file
    description: >-
      The attributes are in the headers `X-LXD-type`, `X-LXD-mode`, `X-LXD-uid`, `X-LXD-gid` and `X-LXD-modified`.
    required: [path]
  post:
    summary: Write a file, or create a directory or link
    description: >-
      The header `X-LXD-type` is `file` (the default), `directory` or `symlink`. The body of a link is its target.
    parameters: [X-LXD-gid, X-LXD-mode, X-LXD-modify-perm, X-LXD-type, X-LXD-uid, X-LXD-write]
    required: [path]
    uploads: [application/octet-stream]
  delete:
    summary: Delete a file
    required: [path]
/1.0/instances/{name}/logs:
  get:
    summary: List the logs of an instance
/1.0/instances/{name}/logs/exec-output:
  get:
    summary: List the recorded output of commands
/1.0/instances/{name}/logs/exec-output/{file}:
  get:
    summary: Read the recorded output of a command
    downloads: [application/octet-stream]
  delete:
    summary: Delete the recorded output of a command
/1.0/instances/{name}/logs/{file}:
  get:
    summary: Read a log of an instance
    downloads: [application/octet-stream]
  delete:
    summary: Delete a log of an instance
/1.0/instances/{name}/metadata:
  get:
    summary: Get the image metadata of an instance
  put:
    summary: Replace the image metadata of an instance
  patch:
    summary: Change some of the image metadata of an instance
/1.0/instances/{name}/metadata/templates:
  get:
    summary: List the templates of an instance, or read one
    returns: [Sync<Vec<String>>]
    downloads: [application/octet-stream]
  post:
    summary: Write a template
    required: [path]
    uploads: [application/octet-stream]
  delete:
    summary: Delete a template
    required: [path]
/1.0/instances/{name}/rebuild:
  post:
    summary: Rebuild an instance
/1.0/instances/{name}/rebuild-check:
  post:
    summary: Check rebuilds while their instances run
/1.0/instances/{name}/sftp:
  get:
    summary: Open an SFTP session
    description: >-
      The request needs the header `Upgrade: sftp`.
    upgrade: SFTP
/1.0/instances/{name}/snapshots:
  get:
    summary: List the snapshots of an instance
    lists: instances::InstanceSnapshot
  post:
    summary: Create a snapshot of an instance
/1.0/instances/{name}/snapshots/{snapshot}:
  get:
    summary: Get a snapshot of an instance
  put:
    summary: Replace the settings of a snapshot of an instance
  patch:
    summary: Change some settings of a snapshot of an instance
  post:
    summary: Rename or migrate a snapshot of an instance
  delete:
    summary: Delete a snapshot of an instance
/1.0/instances/{name}/state:
  get:
    summary: Get the state of an instance
  put:
    summary: Start, stop, restart, freeze or unfreeze an instance
/1.0/instances/{name}/usage:
  get:
    summary: Get the usage of an instance
    description: >-
      Returns the samples of a period, as far as the responding members have them.

/1.0/metadata/configuration:
  get:
    summary: Describe all configuration keys and entitlements
    returns: ["Sync<config::metadata::Metadata>"]

/1.0/metrics:
  get:
    summary: Get the metrics of a member
    downloads: [text/plain, application/openmetrics-text]

/1.0/network-acls:
  get:
    summary: List network ACLs
    lists: networks::NetworkAcl
  post:
    summary: Create a network ACL
/1.0/network-acls/{name}:
  get:
    summary: Get a network ACL
  put:
    summary: Replace the settings of a network ACL
  patch:
    summary: Change some settings of a network ACL
  post:
    summary: Rename a network ACL
  delete:
    summary: Delete a network ACL
/1.0/network-acls/{name}/log:
  get:
    summary: Read the log of a network ACL
    description: Each packet has one line of JSON.
    downloads: [application/octet-stream]

/1.0/network-allocations:
  get:
    summary: List the addresses in use on all networks

/1.0/network-zones:
  get:
    summary: List DNS zones
    lists: zones::NetworkZone
  post:
    summary: Create a DNS zone
/1.0/network-zones/{name}:
  get:
    summary: Get a DNS zone
  put:
    summary: Replace the settings of a DNS zone
  patch:
    summary: Change some settings of a DNS zone
  delete:
    summary: Delete a DNS zone
/1.0/network-zones/{name}/records:
  get:
    summary: List DNS records
    lists: zones::NetworkZoneRecord
  post:
    summary: Create a DNS record
/1.0/network-zones/{name}/records/{record}:
  get:
    summary: Get a DNS record
  put:
    summary: Replace the settings of a DNS record
  patch:
    summary: Change some settings of a DNS record
  delete:
    summary: Delete a DNS record

/1.0/networks:
  get:
    summary: List networks
    lists: networks::Network
  post:
    summary: Create a network
/1.0/networks/{name}:
  get:
    summary: Get a network
  put:
    summary: Replace the settings of a network
  patch:
    summary: Change some settings of a network
  post:
    summary: Rename a network
  delete:
    summary: Delete a network
/1.0/networks/{name}/forwards:
  get:
    summary: List network forwards
    lists: networks::NetworkForward
  post:
    summary: Create a network forward
    description: Floating addresses have the extension `network_floating_addresses`.
/1.0/networks/{name}/forwards/{address}:
  get:
    summary: Get a network forward
  put:
    summary: Replace the settings of a network forward
  patch:
    summary: Change some settings of a network forward
  delete:
    summary: Delete a network forward
/1.0/networks/{name}/leases:
  get:
    summary: List the leases of a network
/1.0/networks/{name}/load-balancers:
  get:
    summary: List load balancers
    lists: load_balancers::NetworkLoadBalancer
  post:
    summary: Create a load balancer
/1.0/networks/{name}/load-balancers/{address}:
  get:
    summary: Get a load balancer
  put:
    summary: Replace the settings of a load balancer
  patch:
    summary: Change some settings of a load balancer
  delete:
    summary: Delete a load balancer
/1.0/networks/{name}/load-balancers/{address}/state:
  get:
    summary: Get the state of a load balancer
/1.0/networks/{name}/peers:
  get:
    summary: List network peers
    lists: networks::NetworkPeer
  post:
    summary: Create a network peer
/1.0/networks/{name}/peers/{peer}:
  get:
    summary: Get a network peer
  put:
    summary: Replace the settings of a network peer
  patch:
    summary: Change some settings of a network peer
  delete:
    summary: Delete a network peer
/1.0/networks/{name}/state:
  get:
    summary: Get the state of a network

/1.0/notification-targets:
  get:
    summary: List notification targets
    lists: notifications::Target
  post:
    summary: Create a notification target
    description: Only administrators may read or change notification targets.
/1.0/notification-targets/{name}:
  get:
    summary: Get a notification target
  put:
    summary: Replace the settings of a notification target
    description: Secrets read as `(hidden)`, and writing that value keeps them.
  delete:
    summary: Delete a notification target
/1.0/notification-targets/{name}/test:
  post:
    summary: Send a test notification
    description: A failed delivery has the status 400.

/1.0/operations:
  get:
    summary: List operations by status
    returns: ["Sync<BTreeMap<String, Vec<String>>>", "Sync<operations::ByStatus>"]
/1.0/operations/{id}:
  get:
    summary: Get an operation
  delete:
    summary: Cancel an operation
/1.0/operations/{id}/wait:
  get:
    summary: Wait for the end of an operation
/1.0/operations/{id}/websocket:
  get:
    summary: Connect to a WebSocket of an operation
    required: [secret]
    upgrade: WebSocket

/1.0/placement-groups:
  get:
    summary: List placement groups
    lists: placement::PlacementGroup
  post:
    summary: Create a placement group
/1.0/placement-groups/{name}:
  get:
    summary: Get a placement group
  put:
    summary: Replace the settings of a placement group
  patch:
    summary: Change some settings of a placement group
  post:
    summary: Rename a placement group
  delete:
    summary: Delete a placement group

/1.0/profiles:
  get:
    summary: List profiles
    lists: profiles::Profile
  post:
    summary: Create a profile
/1.0/profiles/{name}:
  get:
    summary: Get a profile
  put:
    summary: Replace the settings of a profile
  patch:
    summary: Change some settings of a profile
  post:
    summary: Rename a profile
  delete:
    summary: Delete a profile

/1.0/projects:
  get:
    summary: List projects
    lists: projects::Project
  post:
    summary: Create a project
/1.0/projects/{name}:
  get:
    summary: Get a project
  put:
    summary: Replace the settings of a project
  patch:
    summary: Change some settings of a project
  post:
    summary: Rename a project
  delete:
    summary: Delete a project
/1.0/projects/{name}/drill:
  post:
    summary: Test the copies of a standby project
/1.0/projects/{name}/state:
  get:
    summary: Get the usage, the limits and the replication of a project
  put:
    summary: Promote or demote a project, or end its replication

/1.0/protection:
  get:
    summary: List the protection status of instances, volumes and the database
    description: >-
      The field `assessment` has the conclusions that clients show. Ages, intervals and losses are in seconds.
      Restricted clients may only read this status and the policies.
/1.0/protection/failover:
  get:
    summary: Plan the failover of a member or an instance
  post:
    summary: Fail over a member or an instance
    description: >-
      The server does not ask whether the host is off. The finished operation has the outcome in `plan`, in which a
      failed start has both a `target` and a `reason`.
/1.0/protection/keep-running:
  post:
    summary: Run the instances of a member without a lease
/1.0/protection/originals:
  delete:
    summary: Delete the volumes that a member has kept after a failover
/1.0/protection/policies:
  get:
    summary: List protection policies
    lists: protection::Policy
  post:
    summary: Create a protection policy
/1.0/protection/policies/{name}:
  get:
    summary: Get a protection policy
  put:
    summary: Replace the settings of a protection policy
  delete:
    summary: Delete a protection policy
/1.0/protection/preview:
  post:
    summary: List the protection that a change would remove
    description: The change is neither validated nor stored (extension `protection_preview`).
/1.0/protection/resume:
  post:
    summary: Resume automatic failovers
/1.0/protection/suspend:
  post:
    summary: Suspend automatic failovers
    description: The protection status then has `suspended_until` (extension `failover_time`).

/1.0/replicators:
  get:
    summary: List replicators
    lists: sites::Replicator
  post:
    summary: Create a replicator
/1.0/replicators/{name}:
  get:
    summary: Get a replicator
  put:
    summary: Replace the settings of a replicator
  patch:
    summary: Change some settings of a replicator
  post:
    summary: Rename a replicator
  delete:
    summary: Delete a replicator
/1.0/replicators/{name}/state:
  get:
    summary: Get the result of a replicator's last run
  put:
    summary: Run a replicator

/1.0/resources:
  get:
    summary: Get the hardware of a member

/1.0/storage-pools:
  get:
    summary: List storage pools
    lists: storage::Pool
  post:
    summary: Create a storage pool
/1.0/storage-pools/{name}:
  get:
    summary: Get a storage pool
  put:
    summary: Replace the settings of a storage pool
  patch:
    summary: Change some settings of a storage pool
  delete:
    summary: Delete a storage pool
/1.0/storage-pools/{name}/disk:
  post:
    summary: Replace the failed disk of a storage pool
    description: Takes the changed keys, and returns the instances and volumes without data.
/1.0/storage-pools/{name}/resources:
  get:
    summary: Get the usage of a storage pool
    description: With `recursion=1`, it has the objects that use the space. Their files may have to be counted.
/1.0/storage-pools/{name}/volumes:
  get:
    summary: List the volumes in a pool
    lists: volumes::Volume
  post:
    summary: Create a volume
    description: >-
      An uploaded file is a backup, or with `X-LXD-type: iso` an ISO image. With the type `disk`, it is the disk of a
      new block volume (extension `instance_machine_import`).
    parameters: [X-LXD-name, X-LXD-type]
    body: volumes::VolumesPost
    uploads: [application/octet-stream]
    returns: [Empty, Accepted]
/1.0/storage-pools/{name}/volumes/{type}:
  get:
    summary: List the volumes of one type in a pool
    lists: volumes::Volume
  post:
    summary: Create a volume of the type in the path
    description: >-
      An uploaded file is a backup, or with `X-LXD-type: iso` an ISO image. With the type `disk`, it is the disk of a
      new block volume (extension `instance_machine_import`).
    parameters: [X-LXD-name, X-LXD-type]
    body: volumes::VolumesPost
    uploads: [application/octet-stream]
    returns: [Empty, Accepted]
/1.0/storage-pools/{name}/volumes/{type}/{volume}:
  get:
    summary: Get a volume
  put:
    summary: Replace the settings of a volume
  patch:
    summary: Change some settings of a volume
  post:
    summary: Rename, move or migrate a volume
    returns: [Created, Accepted]
  delete:
    summary: Delete a volume
/1.0/storage-pools/{name}/volumes/{type}/{volume}/backups:
  get:
    summary: List the backups of a volume
    lists: exports::VolumeBackup
  post:
    summary: Create a backup of a volume
/1.0/storage-pools/{name}/volumes/{type}/{volume}/backups/{backup}:
  get:
    summary: Get a backup of a volume
  post:
    summary: Rename a backup of a volume
  delete:
    summary: Delete a backup of a volume
/1.0/storage-pools/{name}/volumes/{type}/{volume}/backups/{backup}/export:
  get:
    summary: Download a backup of a volume
    downloads: [application/octet-stream]
/1.0/storage-pools/{name}/volumes/{type}/{volume}/export:
  get:
    summary: Stream a new backup of a volume
    description: If the body ends early, the operation in the header `Location` has the reason.
    downloads: [application/octet-stream]
/1.0/storage-pools/{name}/volumes/{type}/{volume}/snapshots:
  get:
    summary: List the snapshots of a volume
    lists: volumes::VolumeSnapshot
  post:
    summary: Create a snapshot of a volume
/1.0/storage-pools/{name}/volumes/{type}/{volume}/snapshots/{snapshot}:
  get:
    summary: Get a snapshot of a volume
  put:
    summary: Replace the settings of a snapshot of a volume
  patch:
    summary: Change some settings of a snapshot of a volume
  post:
    summary: Rename or migrate a snapshot of a volume
  delete:
    summary: Delete a snapshot of a volume
/1.0/storage-pools/{name}/volumes/{type}/{volume}/state:
  get:
    summary: Get the state of a volume

/1.0/storage-volumes:
  get:
    summary: List the volumes in all pools
    lists: volumes::Volume
/1.0/storage-volumes/{type}:
  get:
    summary: List the volumes of one type in all pools
    lists: volumes::Volume

/1.0/warnings:
  get:
    summary: List warnings
    lists: warnings::Warning
/1.0/warnings/{id}:
  get:
    summary: Get a warning
  put:
    summary: Set the status of a warning
  patch:
    summary: Set the status of a warning
  delete:
    summary: Delete a warning
