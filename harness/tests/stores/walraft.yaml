system: walraft
port: 8080
defaults: {nodes: 3, rate: 100, clients: 10, prefill: 0B, min_ops: 100, probe_every: 100ms}

settings:
  snapshot.entries: {default: 200, from: 100, to: 100000, means: interval-entries, help: entries between snapshots}
  mistake:
    default: none
    help: the planted mistake to switch on
    one-of:
      - none
      - roll-skips-sync
      - vote-not-saved
      - snapshot-not-synced
      - torn-tail-kept
      - install-not-resumed
      - commit-old-term
      - read-before-noop
      - commit-past-match
      - reply-ignores-term
      - vote-by-length

server:
  start:
    - ./walraft.py
    - --name={node}
    - --data={data}
    - --http={addr:8080}
    - --raft={addr:8081}
    - --peers={peers}
    - --snapshot-entries={set.snapshot.entries}
    - --mistake={set.mistake}
  lists:
    peers: {of: others, each: "{peer}={peer:8081}"}
  ready: {post: /kv, body: {op: read, key: ready}}
  startup-timeout: 10s
  status:
    get: /status
    is-leader: {json.value.role: leader}
    reports:
      term: json.value.term
      commit: json.value.commit
      applied: json.value.applied
      first-index: json.value.first
      last-index: json.value.last
      snapshots-installed: json.value.installed

operations:
  read: {post: /kv, body: {op: read, key: "{key}"}, value: json.value}
  write: {post: /kv, body: {op: write, key: "{key}", value: "{value}"}}
  cas: {post: /kv, body: {op: cas, key: "{key}", old: "{from}", value: "{to}"}}
  append: {post: /kv, body: {op: append, key: "{key}", value: "{value}"}}
  list: {post: /kv, body: {op: list, key: "{key}"}, value: json.value}
fail: {status: 409}

local-reads:
  read: {post: /local, body: {op: read, key: "{key}"}, value: json.value}
  list: {post: /local, body: {op: list, key: "{key}"}, value: json.value}
