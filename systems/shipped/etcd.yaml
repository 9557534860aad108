# etcd, through its JSON gateway.
system: etcd
about: a key-value store on Raft, as Kubernetes uses it
written-for: "3.4, 3.5"
package: etcd-server
port: 2379

settings:
  snapshot.count:
    default: 1000
    from: 100
    to: 1000000
    help: log entries between two snapshots; etcd keeps 5,000 entries more, and from 3.6 on about 5,100 regardless of this setting
    means: interval-entries
  serializable:
    default: false
    one-of: [false, true]
    help: reads are served from each server's own state, which may be stale
  heartbeat.ms: {default: 50, stock: 100, from: 1, to: 10000, help: time between two heartbeats of the leader}
  election.ms: {default: 500, stock: 1000, from: 10, to: 50000, try: [1000], help: time without a heartbeat before a follower starts an election}
  quota.bytes: {default: 2147483648, from: 1048576, means: capacity-bytes, help: size of the database at which etcd refuses writes}
  # An empty value leaves these to etcd.
  pre-vote: {default: "", draw: [true, false], help: "whether a server asks for votes before it raises its term; on by default from 3.5"}
  batch.interval: {default: "", draw: [10ms, 2s], help: maximum time between two commits of the database}
  batch.limit: {default: "", draw: [10, 10000], help: maximum number of operations in one commit of the database}
  kept-files: {default: "", draw: [1, 5], help: number of old snapshots and log files to keep}
  feature-gates: {default: "", draw: ["LeaseCheckpoint=true,CompactHashCheck=true"], help: optional features of 3.6 and newer}
  auto-compaction: {default: "", draw: [3s], help: age at which etcd compacts old revisions by itself}
  compaction.batch: {default: "", draw: [10], draw-since: "3.6", help: maximum number of revisions that a compaction deletes in one commit}
  corruption-check: {default: "", draw: [2s], draw-since: "3.6", help: time between two comparisons of the members' hashes by the leader}
  start-defrag.mb: {default: "", draw: [1], draw-since: "3.6", help: free space from which a starting server defragments its database}
  freelist: {default: "", draw: [array], draw-since: "3.5", help: how the database keeps its free pages}

server:
  version: [etcd, --version]
  start:
    - etcd
    - --name={node}
    - --data-dir={data}
    - --listen-client-urls=http://{addr:2379}
    - --advertise-client-urls=http://{addr:2379}
    - --listen-peer-urls=http://{addr:2380}
    - --initial-advertise-peer-urls=http://{addr:2380}
    - --initial-cluster={members}
    - --initial-cluster-state={state}
    - --initial-cluster-token={run}
    - --snapshot-count={set.snapshot.count}
    - --heartbeat-interval={set.heartbeat.ms}
    - --election-timeout={set.election.ms}
    - --quota-backend-bytes={set.quota.bytes}
    - --logger=zap
    - --log-level=warn
  environment:
    ETCD_PRE_VOTE: "{set.pre-vote}"
    ETCD_BACKEND_BATCH_INTERVAL: "{set.batch.interval}"
    ETCD_BACKEND_BATCH_LIMIT: "{set.batch.limit}"
    ETCD_MAX_SNAPSHOTS: "{set.kept-files}"
    ETCD_MAX_WALS: "{set.kept-files}"
    ETCD_FEATURE_GATES: "{set.feature-gates}"
    ETCD_COMPACT_HASH_CHECK_TIME: 5s
    ETCD_AUTO_COMPACTION_RETENTION: "{set.auto-compaction}"
    ETCD_COMPACTION_BATCH_LIMIT: "{set.compaction.batch}"
    ETCD_CORRUPT_CHECK_TIME: "{set.corruption-check}"
    ETCD_BOOTSTRAP_DEFRAG_THRESHOLD_MEGABYTES: "{set.start-defrag.mb}"
    ETCD_BACKEND_BBOLT_FREELIST_TYPE: "{set.freelist}"
  lists:
    members: {each: "{peer}=http://{peer:2380}"}
  ready: {get: /health, ok: {json.health: "true"}}
  status:
    - post: /v3/maintenance/status
      body: {}
      is-leader: {json.header.member_id: "{json.leader}"}
      reports:
        id: json.header.member_id
        leader: json.leader
        term: json.raftTerm
        commit: json.raftIndex
        last-index: json.raftIndex
        applied: json.raftAppliedIndex
    - get: /metrics
      reports:
        # This metric appears with the first snapshot.
        snapshots-installed: metric.etcd_network_snapshot_receive_success|or-zero
        checkpoints-written: metric.etcd_debugging_snap_save_total_duration_seconds_count
  # etcd does not report its first log index. It keeps the 5,000 entries before a snapshot.
  retained-entries: [5000, "{set.snapshot.count}"]
  # Its in-memory log is then compacted every 100 entries.
  retained-entries-since: {"3.6": 5100}
  transfer:
    post: /v3/maintenance/transfer-leadership
    body: {targetID: "{target.id}"}

snapshots:
  retains: 5000 entries
  holds-log-for: 30s

# Replaces a member as the manual describes: remove it, add a learner, and promote the learner once it has caught up.
members:
  list: {post: /v3/cluster/member/list, body: {}, value: json.members.*.peerURLs.0}
  remove:
    post: /v3/cluster/member/remove
    body: {ID: "{target.id}"}
  add:
    post: /v3/cluster/member/add
    body: {peerURLs: ["http://{target:2380}"], isLearner: true}
    # The response to an earlier attempt may have been lost.
    ok: {json.message: [null, "*Peer URLs already exists"]}
  promote:
    post: /v3/cluster/member/promote
    body: {ID: "{target.id}"}
    ok: {json.message: [null, "*can only promote a learner member"]}

logs:
  # A removed server that is asked for its status while it shuts down panics (etcd #21966). In any other server, this exit
  # still fails the check `crashes`.
  allow: ["failed to find local ID in cluster members"]
  alarms: ["found different hash values", "same compact revision then hashes must match", "failed compaction hash check", '"alarm":"CORRUPT"']

backup:
  package: etcd-client
  full:
    # A snapshot holds what this server has applied. After a linearizable read, that is everything acknowledged so far.
    - {post: /v3/kv/range, body: {key: AA==}}
    - command: [etcdctl, "--endpoints=http://{addr:2379}", snapshot, save, "{backup}/snapshot.db"]
  restore:
    # Since 3.6, only etcdutl restores. Before 3.5, the data directory must not exist. Releases that can do so skip revisions, as
    # the manual recommends: a watcher that is ahead of the backup would otherwise miss events without an error.
    - command:
        - sh
        - -c
        - |
          tool=$(command -v etcdutl || command -v etcdctl)
          "$tool" snapshot restore --help | grep -q bump-revision && set -- "$@" --bump-revision=1000000000 --mark-compacted
          "$tool" snapshot restore "$@" --data-dir="$0/new" && mv "$0/new/member" "$0" && rmdir "$0/new"
        - "{data}"
        - "{backup}/snapshot.db"
        - --name={node}
        - --initial-advertise-peer-urls=http://{addr:2380}
        - --initial-cluster={members}
        - --initial-cluster-token={run}

# Far more often than in production (Kubernetes compacts every five minutes), as runs are short.
maintenance:
  compaction:
    every: 10s
    requests:
      - {post: /v3/maintenance/status, body: {}, value: json.header.revision}
      - {post: /v3/kv/compaction, body: {revision: "{value}"}}
  defragmentation:
    every: 60s
    servers: each
    requests: {post: /v3/maintenance/defragment, body: {}}
  backup:
    requests: {post: /v3/maintenance/snapshot, body: {}}
  defragment-one:
    target: any
    servers: target
    requests: {post: /v3/maintenance/defragment, body: {}}
  update-member:
    target: any
    requests: {post: /v3/cluster/member/update, body: {ID: "{target.id}", peerURLs: ["http://{target:2380}"]}}
  disarm-alarm:
    target: any
    requests: {post: /v3/maintenance/alarm, body: {action: DEACTIVATE, alarm: NOSPACE, memberID: "{target.id}"}}
  hash-and-watch:
    target: any
    servers: target
    requests:
      - {post: /v3/maintenance/hash, body: {}}
      - command: [etcdctl, "--endpoints=http://{addr:2379}", endpoint, hashkv]
      - {post: /v3/maintenance/status, body: {}, value: json.header.revision}
      # A watch does not end by itself. It begins in the past, so it has to catch up.
      - command:
          - sh
          - -c
          - '(echo watch --prefix "$1" t/; echo progress; sleep 1) | timeout 0.8 etcdctl "$0" watch -i > /dev/null; test $? = 124'
          - --endpoints=http://{addr:2379}
          - --rev={value}

# The keys begin with `t/`.
traffic:
  lease:
    draw: {id: {from: 1, to: 8}, key: [t/a, t/b, t/c, t/d]}
    requests:
      # No lease expires during a run, since that would change an idle cluster.
      - {post: /v3/lease/grant, body: {ID: "{id}", TTL: 86400}, ok: {json.message: [null, "*lease already exists"]}}
      - {post: /v3/kv/put, body: {key: "{key|base64}", lease: "{id}"}}
      - {post: /v3/lease/keepalive, body: {ID: "{id}"}}
      - {post: /v3/lease/timetolive, body: {ID: "{id}", keys: true}}
  revoke:
    draw: {id: {from: 1, to: 8}}
    requests: {post: /v3/lease/revoke, body: {ID: "{id}"}, ok: {json.message: [null, "*lease not found"]}}
  transaction:
    # It fails if the revision is compacted or in the future.
    draw: {key: [t/a, t/b, t/c, t/d], version: {from: 0, to: 3}, revision: [0, 1, 500, 1000000]}
    requests:
      post: /v3/kv/txn
      body:
        compare: [{key: "{key|base64}", target: VERSION, result: LESS, version: "{version}"}]
        success:
          - requestPut: {key: "{key|base64}", value: "{version|base64}"}
          - requestRange: {key: "{key|base64}", revision: "{revision}"}
        failure: [{requestDeleteRange: {key: "{key|base64}", range_end: dDA=}}]
      ok: {json.message: [null, "*required revision*"]}
  user:
    draw: {name: [ann, bob, eve], change: [add, delete]}
    requests:
      post: /v3/auth/user/{change}
      body: {name: "{name}", options: {no_password: true}}
      ok: {json.message: [null, "*user name*"]}
  role:
    draw: {name: [reader, writer], change: [add, delete]}
    requests:
      post: /v3/auth/role/{change}
      body: {name: "{name}", role: "{name}"}
      ok: {json.message: [null, "*role name*"]}
  grant:
    draw: {user: [ann, bob], role: [reader, writer], key: [t/a, t/b], permission: [READ, WRITE]}
    requests:
      - post: /v3/auth/role/grant
        body: {name: "{role}", perm: {permType: "{permission}", key: "{key|base64}"}}
        ok: {json.message: [null, "*name not found"]}
      - {post: /v3/auth/user/grant, body: {user: "{user}", role: "{role}"}, ok: {json.message: [null, "*name not found"]}}

digest:
  revision: {post: /v3/maintenance/status, body: {}, value: json.header.revision}
  key-count: {post: /v3/kv/range, body: {key: AA==, range_end: AA==, count_only: true, serializable: true}, value: json.count}
  keys: {post: /v3/kv/range, body: {key: dC8=, range_end: dDA=, serializable: true}, value: json.kvs}
  leases: {post: /v3/lease/leases, body: {}, value: json.leases}
  users: {post: /v3/auth/user/list, body: {}, value: json.users}
  roles: {post: /v3/auth/role/list, body: {}, value: json.roles}
  members: {post: /v3/cluster/member/list, body: {}, value: json.members.*.ID}
  learners: {post: /v3/cluster/member/list, body: {}, value: json.members.*.isLearner}
  addresses: {post: /v3/cluster/member/list, body: {}, value: json.members.*.peerURLs}
  grants: {post: /v3/auth/user/get, body: {name: ann}, ok: {json.message: [null, "*name not found"]}, value: json.roles|or-zero}
  permissions: {post: /v3/auth/role/get, body: {role: reader}, ok: {json.message: [null, "*name not found"]}, value: json.perm|or-zero}

# A build from the Go module has another main module. The proxies, the clients and the old API are in the program too.
functions:
  include: ["go.etcd.io/*"]
  exclude: ["*/proxy/*", "go.etcd.io/etcd/client*", "*/api/v2*", "*/v3client*", "*/v3election*", "*/v3lock*", "*/v3discovery*"]

# A request may have 1.5 MiB. etcd states no times, so these are many times what it needs.
limits: {value-size: 1MiB, shutdown: 30s, failover: 20s}
cluster:
  quorum: majority
  single-server: true
  failure-detection: {timeout: "{set.election.ms}ms", about: "--election-timeout, which each follower lengthens at random, up to twice that"}

tuning:
  store-defaults: {snapshot.count: 100000}
  store-defaults-since: {"3.6": {snapshot.count: 10000}}
  checkpoint-files: "member/snap/*-{index|hex}.snap"
  backup-file: snapshot.db
  # Without --mark-compacted, which discards the history. A start indexes every revision, so that would shorten it.
  restore:
    - command:
        - sh
        - -c
        - '"$(command -v etcdutl || command -v etcdctl)" snapshot restore "$@" --data-dir="$0/new" && mv "$0/new/member" "$0" && rmdir "$0/new"'
        - "{data}"
        - "{backup}/snapshot.db"
        - --name={node}
        - --initial-advertise-peer-urls=http://{addr:2380}
        - --initial-cluster={members}
        - --initial-cluster-token={run}
  # The gateway that the operations use would take most of a server's time.
  grpc:
    write: {method: /etcdserverpb.KV/Put, fields: {1: "{key}", 2: "{value}"}}
    # Each write is a `request_put` in the list `success`. A transaction may have 128.
    batch: {method: /etcdserverpb.KV/Txn, fields: {2: {2: {1: "{key}", 2: "{value}"}}}}
    batch-size: 128

operations:
  read:
    post: /v3/kv/range
    body: {key: "{key|base64}", serializable: "{set.serializable|json}"}
    value: json.kvs.0.value|unbase64
  write:
    post: /v3/kv/put
    body: {key: "{key|base64}", value: "{value|base64}"}
  cas:
    post: /v3/kv/txn
    body:
      compare: [{key: "{key|base64}", target: VALUE, result: EQUAL, value: "{from|base64}"}]
      success: [{requestPut: {key: "{key|base64}", value: "{to|base64}"}}]
    ok: {status: 200, json.succeeded: true}
    fail: {status: 200}
  delete:
    post: /v3/kv/deleterange
    body: {key: "{key|base64}"}
  # A stream is a range of keys, and its positions are revisions.
  publish:
    let: {element: "{key}/{value}"}
    post: /v3/kv/put
    body: {key: "{element|base64}"}
  unpublish:
    let: {element: "{key}/{value}"}
    post: /v3/kv/deleterange
    body: {key: "{element|base64}"}
  watch:
    let: {first: "{key}/", end: "{key}0"}
    post: /v3/watch
    body: {create_request: {key: "{first|base64}", range_end: "{end|base64}", start_revision: "{from}"}}
    ok: {status: 200, json.error: null}
    events:
      each: json.result.events
      position: json.kv.mod_revision
      value: json.kv.key|unbase64
      removed: {json.type: DELETE}
      compacted: json.result.compact_revision
      future-starts: true
  # The body has two messages: the first creates the watch, and the second requests a notification.
  watch-progress:
    let: {first: "{key}/", end: "{key}0"}
    post: /v3/watch
    body: '{{"create_request": {{"key": "{first|base64}", "range_end": "{end|base64}", "start_revision": "{from}"}}}} {{"progress_request": {{}}}}'
    ok: {status: 200, json.error: null}
    events:
      each: json.result.events
      position: json.kv.mod_revision
      value: json.kv.key|unbase64
      removed: {json.type: DELETE}
      compacted: json.result.compact_revision
      progress:
        if: {json.result.watch_id: "-1", json.result.created: null}
        position: json.result.header.revision
  # A key for each element, in the order of their creation: one request, and no read before the write.
  append:
    let: {element: "{key}/{value}"}
    post: /v3/kv/put
    body: {key: "{element|base64}", value: "{value|base64}"}
  list:
    let: {first: "{key}/", end: "{key}0"}
    post: /v3/kv/range
    body: {key: "{first|base64}", range_end: "{end|base64}", sort_target: CREATE, sort_order: ASCEND}
    value: json.kvs.*.value|unbase64

local-reads:
  read:
    post: /v3/kv/range
    body: {key: "{key|base64}", serializable: true}
    value: json.kvs.0.value|unbase64
  list:
    let: {first: "{key}/", end: "{key}0"}
    post: /v3/kv/range
    body: {key: "{first|base64}", range_end: "{end|base64}", sort_target: CREATE, sort_order: ASCEND, serializable: true}
    value: json.kvs.*.value|unbase64

fail:
  - {status: 400}
  - {json.message: ["etcdserver: too many requests", "etcdserver: unhealthy cluster"]}

cli-commands:
  write: etcdctl --endpoints {node}:{port} put {key} {value}
  append: etcdctl --endpoints {node}:{port} put {key}/{value} {value}
  list: etcdctl --endpoints {node}:{port} get --prefix {key}/ --sort-by CREATE
  publish: etcdctl --endpoints {node}:{port} put {key}/{value} ''
  unpublish: etcdctl --endpoints {node}:{port} del {key}/{value}
  watch: etcdctl --endpoints {node}:{port} watch --prefix {key}/ --rev {from}
