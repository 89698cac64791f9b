# The objects that the parameters of paths name, with the bodies that create them. The name is `one` unless `name` or
# `listen_address` is given. Other parameters name the first object of their list.
objects:
  /1.0/storage-pools: {driver: dir}
  /1.0/storage-pools/one/volumes/custom: {}
  /1.0/storage-pools/one/volumes/custom/one/backups: {}
  /1.0/storage-pools/one/volumes/custom/one/snapshots: {}
  /1.0/networks: {config: {ipv4.address: 10.1.0.1/24, ipv6.address: none}}
  /1.0/networks/one/forwards:
    listen_address: 192.0.2.1
    ports: [{protocol: tcp, listen_port: "80", target_address: 10.1.0.2}]
  /1.0/networks/one/load-balancers:
    listen_address: 192.0.2.2
    backends: [{name: one, target_address: 10.1.0.2}]
    ports: [{protocol: tcp, listen_port: "80", target_backend: [one]}]
  /1.0/network-acls: {ingress: [{action: allow, state: enabled, protocol: tcp}]}
  /1.0/network-zones: {}
  /1.0/network-zones/one/records: {entries: [{type: TXT, value: text}]}
  /1.0/instances:
    source: {type: image, alias: one}
    devices: {root: {type: disk, path: /, pool: one}}
  /1.0/instances/one/backups: {compression_algorithm: none}
  /1.0/instances/one/snapshots: {}
  /1.0/ingresses: {}
  /1.0/ingresses/one/routes: {backends: [{instance: one, port: 80}]}
  /1.0/auth/groups: {permissions: [{entity_type: server, url: /1.0, entitlement: viewer}]}
  /1.0/auth/identities/bearer: {type: Client token bearer}
  /1.0/auth/identity-provider-groups: {}
  /1.0/backup-targets: {url: /var/backups, secrets: {password: the password of the test}}
  /1.0/cluster/groups: {}
  /1.0/cluster/links: {}
  /1.0/notification-targets: {type: webhook, config: {url: "http://127.0.0.1:9"}}
  /1.0/placement-groups: {config: {policy: spread, rigor: strict}}
  /1.0/profiles: {}
  /1.0/projects: {}
  /1.0/protection/policies: {}
  /1.0/replicators: {config: {cluster: one, schedule: "@never"}}

# Valid bodies by operationId, for the requests that neither create, replace nor rename one of these objects.
bodies:
  post_auth_identities_tls: {name: two, token: true}
  post_backup_targets: {name: two, url: /var/other-backups, secrets: {password: the password of the test}}
  post_backup_targets_name_backups: &subject {type: instance, name: one}
  post_backup_targets_name_download: {source: *subject, path: /etc/passwd}
  post_backup_targets_name_files: {source: *subject, path: /etc}
  post_backup_targets_name_restore: {source: *subject, name: restored}
  post_backup_targets_name_test: *subject
  post_certificates: {name: client, type: client, token: true}
  post_cluster_members: {server_name: node2}
  post_cluster_members_name: {server_name: node1}
  post_cluster_members_name_state: {action: restore}
  post_images: {source: {type: instance, name: one}, compression_algorithm: none}
  post_ingresses: {name: two, config: {http.port: "81", https.port: "444"}}
  post_ingresses_name: {member: node1}
  post_instances_name_exec: {command: ["true"]}
  post_instances_name_rebuild: {source: {type: image, alias: one}}
  post_instances_name_rebuild_check: {rebuilds: []}
  post_networks: {name: two, config: {ipv4.address: none, ipv6.address: none}}
  post_protection_failover: {instance: one}
  post_protection_suspend: {duration: 60}
  post_storage_pools_name_volumes: {name: two, type: custom}
  put_instances: {state: {action: stop}}
  put_instances_name_state: {action: restart, force: true}
  put_projects_name_state: {replica_mode: leader}
  put_replicators_name_state: {action: start}
  put_warnings_id: {status: acknowledged}
  patch_warnings_id: {status: acknowledged}

# The paths that need a running instance.
running:
  - /1.0/instances/{name}/console
  - /1.0/instances/{name}/exec
  - /1.0/instances/{name}/logs/exec-output/{file}
  - /1.0/instances/{name}/logs/{file}
  - /1.0/instances/{name}/state

# Valid queries by path.
queries:
  /1.0/instances/{name}/files: {path: /etc/group}
  /1.0/instances/{name}/metadata/templates: {path: hostname.tpl}
  /1.0/operations/{id}/wait: {timeout: 0}
  /1.0/protection/failover: {instance: one}

# The object in /1.0/metadata/configuration whose keys a request changes, by operationId.
keys:
  patch_cluster_members_name: cluster
  patch_instances_name: instance
  patch_networks_name: network-bridge
  patch_projects_name: project
  patch_server: server
  patch_storage_pools_name: storage-dir
  patch_storage_pools_name_volumes_type_volume: storage-dir
  post_storage_pools: storage-dir

# Valid devices, by their object in /1.0/metadata/configuration.
devices:
  device-disk: {type: disk, pool: one, source: one, path: /mnt}
  device-nic-bridged: {type: nic, network: one}
  device-proxy: {type: proxy, listen: "tcp:127.0.0.1:80", connect: "tcp:127.0.0.1:80"}
