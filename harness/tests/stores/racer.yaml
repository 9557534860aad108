system: racer
about: "the store of racer.py: the fixed toykv, with a race between a snapshot installation and a maintenance task"
port: 8080
defaults: {nodes: 3, rate: 100, clients: 10, prefill: 0B, min_ops: 100, probe_every: 100ms}

settings:
  snapshot.entries: {default: 200, from: 100, to: 100000, means: interval-entries, help: entries between snapshots}
  mistake: {default: none, one-of: [none, cleanup-during-install], help: whether the task waits for an installation}

server:
  # -I and -S skip the site packages, which shortens the start. -X only names an import, so that evidence packs have it.
  start: [python3, -I, -S, -X, imports=../../../systems/examples/toykv/toykv.py, racer.py,
          "{addr:8080}", "{data}", "{peers}", "{set.snapshot.entries}", "{set.mistake}"]
  lists:
    peers: {of: others, each: "{peer:8080}"}
  ready: {post: /kv, body: {op: read, key: ready}}
  startup-timeout: 10s
  status:
    get: /status
    is-leader: {json.is_leader: true}
    reports:
      term: json.term
      commit: json.commit
      applied: json.applied
      first-index: json.first
      last-index: json.last
      snapshots-installed: json.installed

operations:
  read: {post: /kv, body: {op: read, key: "{key}"}, value: json.value}
  write: {post: /kv, body: {op: write, key: "{key}", value: "{value}"}}
  cas: {post: /kv, body: {op: cas, key: "{key}", old: "{from}", value: "{to}"}}
  append: {post: /kv, body: {op: append, key: "{key}", value: "{value}"}}
  list: {post: /kv, body: {op: read, key: "{key}"}, value: json.value}
fail: {status: 409}

maintenance:
  cleanup: {servers: each, requests: {post: /cleanup, body: {}}}

local-reads:
  read: {post: /local, body: {key: "{key}"}, value: json.value}
  list: {post: /local, body: {key: "{key}"}, value: json.value}
