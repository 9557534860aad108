# PySyncObj, with server.py around it. ../README.md says what to put into `lib`.
system: pysyncobj
about: a Raft library in Python, with its journal and full dump
written-for: "0.3.17"
port: 8080

defaults: {nodes: 3, rate: 100, clients: 10, min_ops: 300, probe_every: 100ms, status_every: 100ms}

settings:
  lib: {default: "{here}/lib", help: the directory that PySyncObj is installed in}
  snapshot.entries: {default: 100, from: 2, to: 1000000, means: interval-entries, help: length of the log at which it is compacted}

server:
  environment: {PYTHONPATH: "{set.lib}"}
  version: [python3, -S, -c, "import sys; sys.path[0] = sys.argv[1]; from pysyncobj.version import VERSION; print('PySyncObj', VERSION)", "{set.lib}"]
  addresses: shared
  start: [python3, -S, "{here}/server.py", "{addr}", "{data}", "{peers}", "{set.snapshot.entries}"]
  lists:
    peers: {of: others, each: "{peer:9000}"}
  ready: {post: /read/ready}
  status:
    post: /status
    is-leader: {json.leads: true}
    reports:
      term: json.term
      commit: json.commit
      applied: json.applied
      first-index: json.first
      last-index: json.last
      snapshots-installed: json.received
  slow-response-threshold: 500ms

maintenance:
  snapshot: {target: any, servers: target, requests: {post: /snapshot}}

digest:
  state: {post: /own-digest, value: json}
cluster: {quorum: majority}

operations:
  read: {post: "/read/{key|url}", value: json}
  write: {post: "/write/{key|url}", body: "{value}"}
  cas: {post: "/cas/{key|url}/{from|url}", body: "{to}"}
  delete: {post: "/delete/{key|url}"}
  append: {post: "/append/{key|url}", body: "{value}"}
  list: {post: "/list/{key|url}", value: json}
local-reads:
  read: {post: "/own-read/{key|url}", value: json}
  list: {post: "/own-list/{key|url}", value: json}
fail: {status: 409}
