# The key-value store of Consul's servers, through its HTTP API.
system: consul
about: a service catalog and key-value store on HashiCorp's Raft library
written-for: "1.7"
port: 8500
defaults: {nodes: 3, rate: 200, status_every: 100ms}

settings:
  snapshot.threshold:
    default: 500
    stock: 16384
    from: 10
    to: 10000000
    help: minimum number of log entries between two snapshots (raft_snapshot_threshold)
    means: interval-entries
  snapshot.interval.ms:
    default: 500
    stock: 30000
    from: 5
    to: 3600000
    help: time between two checks of that threshold, which Consul lengthens at random up to twice (raft_snapshot_interval)
  trailing.logs:
    default: 500
    stock: 10000
    from: 1
    to: 10000000
    try: [100000]
    help: log entries that a server keeps after a snapshot, for its followers (raft_trailing_logs)
  # A removed server returns as a non-voter, so the next fault would take the majority.
  cleanup-dead-servers:
    default: false
    stock: true
    keep-default: true
    one-of: [false, true]
    help: whether autopilot removes a server that has been away for about ten seconds
  raft.multiplier: {default: 1, stock: 5, from: 1, to: 10, help: factor of all Raft timeouts (raft_multiplier)}

server:
  version: [consul, version]
  startup-timeout: 60s
  start:
    - consul
    - agent
    - -server
    - -node={node}
    - -data-dir={data}
    - -bind={addr}
    - -client={addr}
    - -bootstrap-expect={count}
    - -hcl=retry_join=[{peers}]
    - -retry-interval=1s
    - -hcl=raft_snapshot_threshold={set.snapshot.threshold}
    - -hcl=raft_snapshot_interval="{set.snapshot.interval.ms}ms"
    - -hcl=raft_trailing_logs={set.trailing.logs}
    - -hcl=performance {{ raft_multiplier={set.raft.multiplier} }}
    - -hcl=autopilot {{ cleanup_dead_servers={set.cleanup-dead-servers} }}
    # The servers contact nothing outside the cluster.
    - -hcl=disable_update_check=true
    - -hcl=ports {{ dns=-1, serf_wan=-1 }}
    # All clients and probes have the controller's address.
    - -hcl=limits {{ http_max_conns_per_client=5000 }}
    - -hcl=telemetry {{ prometheus_retention_time="24h", disable_hostname=true }}
  environment: {CHECKPOINT_DISABLE: "1"}
  lists:
    peers: {each: '"{peer.addr}"'}
  # Only a leader can confirm that a key does not exist.
  ready: {get: "/v1/kv/ready?consistent", ok: {status: 404}}
  status:
    - get: /v1/agent/self
      is-leader: {json.Stats.raft.state: Leader}
      reports:
        leader: json.Stats.consul.leader_addr
        term: json.Stats.raft.term
        commit: json.Stats.raft.commit_index
        applied: json.Stats.raft.applied_index
        last-index: json.Stats.raft.last_log_index
    - get: /v1/agent/metrics?format=prometheus
      reports:
        snapshots-installed: metric.consul_raft_rpc_installSnapshot_count|or-zero
        checkpoints-written: metric.consul_raft_snapshot_takeSnapshot_count|or-zero
  # The log also has whatever is written until the next check of the threshold.
  retained-entries: ["{set.trailing.logs}", "{set.snapshot.threshold}"]

snapshots:
  installed: ["Installed remote snapshot"]
  retains: "{set.trailing.logs} entries"

cluster:
  quorum: majority
  failure-detection: {timeout: "{set.raft.multiplier}s", about: "raft_multiplier times 1 s, lengthened at random"}

tuning:
  backup-file: backup.snap
  checkpoint-files: "raft/snapshots/*-{index}-*"
  batch:
    # A transaction may have no more operations.
    size: 64
    each: {KV: {Verb: set, Key: "{key}", Value: "{value|base64}"}}
    request: {put: /v1/txn, body: "{batch|json}"}

operations:
  read: {get: "/v1/kv/{key}?consistent&raw", ok: {status: [200, 404]}, value: text|absent=404}
  write: {put: "/v1/kv/{key}", body: "{value}", ok: {status: 200, json: true}}
  delete: {delete: "/v1/kv/{key}"}
  # Consul compares the index of the last change, and not the value.
  cas:
    - get: /v1/kv/{key}?consistent
      ok: {status: 200, json.0.Value|unbase64: "{from}"}
    # A refusal is no certain failure: a server that retries a forwarded request can be refused because of its own first attempt.
    - put: /v1/kv/{key}?cas={previous.json.0.ModifyIndex}
      body: "{to}"
      ok: {status: 200, json: true}
  # A list is one value, to which an append adds a word if nobody has changed it meanwhile. The index 0 means that it must not exist.
  append:
    - {get: "/v1/kv/{key}?consistent", ok: {status: [200, 404]}}
    - put: /v1/kv/{key}?cas={previous.json.0.ModifyIndex|or-zero}
      body: "{previous.json.0.Value|unbase64} {value}"
      ok: {status: 200, json: true}
  list: {get: "/v1/kv/{key}?consistent&raw", ok: {status: [200, 404]}, value: text|absent=404|words}

local-reads:
  read: {get: "/v1/kv/{key}?stale&raw", ok: {status: [200, 404]}, value: text|absent=404}
  list: {get: "/v1/kv/{key}?stale&raw", ok: {status: [200, 404]}, value: text|absent=404|words}

backup:
  package: curl
  full:
    command: [curl, -q, -fsS, --noproxy, "*", -o, "{backup}/backup.snap", "http://{addr:8500}/v1/snapshot"]
  load:
    command: [curl, -q, -fsS, --noproxy, "*", -X, PUT, --data-binary, "@{backup}/backup.snap", "http://{addr:8500}/v1/snapshot"]
