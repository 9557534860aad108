# Consul as it is deployed: with certificates for clients and peers, and with a token. Export a UUID as CONSUL_HTTP_TOKEN first.
system: consul-tls
written-for: "1.7"
port: 8501
defaults: {nodes: 3, rate: 200, status_every: 100ms}
# Consul's servers accept each other only under this name.
tls: {names: [server.dc1.consul]}
headers: {X-Consul-Token: "{set.token}"}

settings:
  token: {default: "", variable: CONSUL_HTTP_TOKEN, secret: true, help: the token with all permissions}
  reads: {default: consistent, one-of: [consistent, stale], help: "with stale, each server reads its own state"}

server:
  version: [consul, version]
  startup-timeout: 60s
  start: [consul, agent, -server, "-node={node}", "-data-dir={data}", "-bind={addr}", "-client={addr}", "-config-file={dir}/consul.hcl"]
  files:
    consul.hcl: |
      bootstrap_expect = {count}
      retry_join = [{peers}]
      retry_interval = "1s"
      ca_file = "{tls.authority}"
      cert_file = "{tls.certificate}"
      key_file = "{tls.key}"
      verify_incoming = true
      verify_outgoing = true
      verify_server_hostname = true
      acl {{ enabled = true, default_policy = "deny", tokens {{ master = "{set.token}", agent = "{set.token}" }} }}
      ports {{ http = -1, https = 8501, dns = -1, serf_wan = -1 }}
      raft_snapshot_threshold = 500
      raft_snapshot_interval = "500ms"
      raft_trailing_logs = 500
      performance {{ raft_multiplier = 1 }}
      autopilot {{ cleanup_dead_servers = false }}
      limits {{ http_max_conns_per_client = 5000 }}
      disable_update_check = true
  environment: {CHECKPOINT_DISABLE: "1"}
  lists:
    peers: {each: '"{peer.addr}"'}
  # The token is known only once a leader has set up the ACLs.
  ready: {get: /v1/acl/token/self?consistent}
  status:
    get: /v1/agent/self
    is-leader: {json.Stats.raft.state: Leader}
    reports:
      leader: json.Stats.consul.leader_addr
      term: json.Stats.raft.term
      commit: json.Stats.raft.commit_index
      applied: json.Stats.raft.applied_index

snapshots:
  installed: ["Installed remote snapshot"]
  retains: 500 entries

operations:
  read: {get: "/v1/kv/{key}?{set.reads}&raw", ok: {status: [200, 404]}, value: text|absent=404}
  write: {put: "/v1/kv/{key}", body: "{value}", ok: {status: 200, json: true}}
  cas:
    - {get: "/v1/kv/{key}?consistent", ok: {status: 200, json.0.Value|unbase64: "{from}"}}
    - {put: "/v1/kv/{key}?cas={previous.json.0.ModifyIndex}", body: "{to}", ok: {status: 200, json: true}}

fail: {status: 403}
