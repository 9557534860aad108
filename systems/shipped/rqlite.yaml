# rqlite, through its HTTP API. Debian has no package: put `rqlited` from a release in PATH.
system: rqlite
about: SQLite, replicated with HashiCorp's Raft library
written-for: "10.2"
port: 4001

defaults: {nodes: 3, rate: 200}

settings:
  snapshot.count:
    default: 64
    stock: 8192
    from: 4
    to: 1000000
    help: log entries between two snapshots; rqlite keeps 1.25 times as many
    means: interval-entries
  snapshot.check.ms: {default: 100, stock: 10000, from: 1, to: 3600000, help: time between two checks whether a snapshot is due}
  snapshot.wal.bytes: {default: 4194304, from: 1, draw: [65536, 4194304], help: size of SQLite's write-ahead log at which a snapshot is due}
  reads:
    default: strong
    stock: weak
    keep-default: true
    one-of: [strong, linearizable, weak, none]
    help: "strong: through the log; linearizable: the leader first contacts a quorum; weak (the leader's own state) and none (any server's) may be stale"
  forward.timeout.ms: {default: 30000, from: 1, to: 3600000, help: how long a follower waits for the leader to respond to a forwarded request}

server:
  version: [rqlited, -version]
  start:
    - rqlited
    - -node-id={node}
    - -http-addr={addr:4001}
    - -raft-addr={addr:4002}
    # A server first tries to join an existing cluster, so these also serve one that is added later.
    - -bootstrap-expect={count}
    - -join={peers}
    - -raft-snap={set.snapshot.count}
    - -raft-snap-int={set.snapshot.check.ms}ms
    - -raft-snap-wal-size={set.snapshot.wal.bytes}
    - -raft-log-level=INFO
    - "{data}"
  lists:
    peers: {each: "{peer:4002}"}
  bootstrap:
    post: /db/execute?transaction
    body:
      - CREATE TABLE IF NOT EXISTS registers (k TEXT PRIMARY KEY, v TEXT)
      - CREATE TABLE IF NOT EXISTS elements (position INTEGER PRIMARY KEY, k TEXT, v INTEGER)
      - CREATE INDEX IF NOT EXISTS elements_by_key ON elements (k)
    # SQL errors come with the status 200.
    ok: {status: 200, json.error: null, json.results.0.error: null, json.results.1.error: null, json.results.2.error: null}
  ready: {get: /readyz}
  status:
    - get: /status?key=store
      is-leader: {json.raft.state: Leader}
      reports:
        id: json.node_id
        leader: json.leader.node_id
        term: json.raft.term
        commit: json.raft.commit_index
        last-index: json.raft.last_log_index
        applied: json.raft.applied_index
    - get: /debug/vars?key=store
      reports:
        # This also counts a server's own snapshot, if it has to restore that when it starts.
        snapshots-installed: json.store.num_restores
        checkpoints-written: json.store.num_snapshots
  # The status lacks the first index. The log holds 1.25 intervals before the last snapshot, and a little over one after it.
  retained-entries: ["{set.snapshot.count}", "{set.snapshot.count}", "{set.snapshot.count}"]
  transfer: {post: "/leader?wait", body: {id: "{target}"}}

snapshots:
  installed: ["Installed remote snapshot"]

# Nothing is needed to add a server: it asks to join when it starts.
members:
  list: {get: "/status?key=store", value: json.nodes.*.id}
  remove: {delete: /remove, body: {id: "{target}"}}

backup:
  package: curl
  full:
    # A backup holds what this server has applied. After a strong read that it has not forwarded, that is everything
    # acknowledged so far.
    - {post: "/db/query?level=strong&redirect", body: [SELECT 1], ok: {status: 200, json.results.0.values.0.0: 1}}
    - command: [curl, -q, -fsS, --noproxy, "*", -o, "{backup}/db.sqlite", "http://{addr:4001}/db/backup?noleader"]
  load:
    - command: [curl, -q, -fsS, --noproxy, "*", -H, "Content-Type: application/octet-stream", --data-binary, "@{backup}/db.sqlite", "http://{addr:4001}/db/load"]

maintenance:
  snapshot: {servers: each, requests: {post: "/snapshot?trailing_logs=1"}}
  backup: {requests: {get: /db/backup}}
  vacuum: {requests: {post: /db/execute, body: [VACUUM], ok: {status: 200, json.results.0.error: null}}}

traffic:
  schema-change:
    # A statement that does not fit the schema fails.
    draw:
      statement:
        - CREATE TABLE t (id INTEGER PRIMARY KEY, n INTEGER UNIQUE)
        - ALTER TABLE t ADD COLUMN note TEXT DEFAULT 'none'
        - ALTER TABLE t DROP COLUMN note
        - CREATE INDEX t_by_n ON t (n)
        - DROP INDEX t_by_n
    requests: {post: /db/execute, body: ["{statement}"]}
  transaction:
    # It is rolled back if the second number is taken. rqlite replaces random() before it replicates a statement.
    draw: {n: {from: 1, to: 30}}
    requests:
      post: /db/execute?transaction
      body: ["INSERT INTO t (n) VALUES (random())", "INSERT INTO t (n) VALUES ({n})", "DELETE FROM t WHERE id % 31 = {n}"]

digest:
  schema: {post: "/db/query?level=none", body: [SELECT sql FROM sqlite_master], value: json.results.0.values}
  rows: {post: "/db/query?level=none", body: [SELECT * FROM t], value: json.results.0.values}
  sizes:
    post: /db/query?level=none
    body: ["SELECT count(*), total(length(v)), (SELECT count(*) FROM elements) FROM registers"]
    value: json.results.0.values
  members: {get: "/status?key=store", value: json.nodes.*.id}

# rqlite states no limits, so these are many times what it needs.
limits: {value-size: 1MiB, shutdown: 30s, failover: 30s}
cluster: {quorum: majority}
functions: {include: ["github.com/hashicorp/raft*"]}

operations:
  read:
    post: /db/query?level={set.reads}&timeout={set.forward.timeout.ms}ms
    body: [["SELECT v FROM registers WHERE k = ?", "{key}"]]
    ok: {status: 200, json.results.0.columns.0: v}
    value: json.results.0.values.0.0
  write:
    post: /db/execute?timeout={set.forward.timeout.ms}ms
    body: [["INSERT OR REPLACE INTO registers VALUES (?, ?)", "{key}", "{value}"]]
    ok: {status: 200, json.results.0.rows_affected: 1}
  cas:
    post: /db/execute?timeout={set.forward.timeout.ms}ms
    body: [["UPDATE registers SET v = ? WHERE k = ? AND v = ?", "{to}", "{key}", "{from}"]]
    ok: {status: 200, json.results.0.rows_affected: 1}
    fail: {status: 200, json.error: null, json.results.0.error: null}
  delete:
    post: /db/execute?timeout={set.forward.timeout.ms}ms
    body: [["DELETE FROM registers WHERE k = ?", "{key}"]]
    ok: {status: 200, json.error: null, json.results.0: "*", json.results.0.error: null}
  append:
    post: /db/execute?timeout={set.forward.timeout.ms}ms
    body: [["INSERT INTO elements (k, v) VALUES (?, ?)", "{key}", "{value|json}"]]
    ok: {status: 200, json.results.0.rows_affected: 1}
  list:
    post: /db/query?level={set.reads}&timeout={set.forward.timeout.ms}ms
    body: [["SELECT v FROM elements WHERE k = ? ORDER BY position", "{key}"]]
    ok: {status: 200, json.results.0.columns.0: v}
    value: json.results.0.values.*.0

local-reads:
  read:
    post: /db/query?level=none
    body: [["SELECT v FROM registers WHERE k = ?", "{key}"]]
    ok: {status: 200, json.results.0.columns.0: v}
    value: json.results.0.values.0.0
  list:
    post: /db/query?level=none
    body: [["SELECT v FROM elements WHERE k = ? ORDER BY position", "{key}"]]
    ok: {status: 200, json.results.0.columns.0: v}
    value: json.results.0.values.*.0

fail: {status: 503, text: "leader not found*"}

logs:
  forbid: ["database disk image is malformed"]
