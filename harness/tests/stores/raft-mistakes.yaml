system: raft-mistakes
about: "the store of raft_mistakes.py: the fixed toykv with switchable Raft mistakes"
port: 8080
defaults: {nodes: 3, rate: 100, clients: 10, prefill: 0B, min_ops: 100, probe_every: 100ms}

settings:
  snapshot.entries: {default: 200, from: 100, to: 100000, means: interval-entries, help: entries between snapshots}
  may-lose: {default: nothing, one-of: [nothing, unsynced], help: "what the store declares that a power loss may take"}
  also: {default: none, help: a second mistake}
  mistake:
    default: none
    help: "which Raft mistake the servers make; raft_mistakes.py explains them"
    one-of:
      - none
      - follower-append-not-synced
      - leader-append-not-synced
      - write-error-ignored
      - torn-tail-kept
      - recovered-log-not-synced
      - log-cleared-at-start
      - truncation-in-memory
      - truncation-in-place
      - installed-snapshot-not-stored
      - vote-not-stored
      - term-not-stored
      - vote-rename-not-synced
      - vote-by-log-length
      - vote-by-last-term
      - two-votes-in-term
      - stale-snapshot-accepted
      - append-always-truncates
      - previous-term-not-checked
      - stale-term-accepted
      - leader-reads-locally
      - lease-survives-pause
      - earlier-term-committed
      - response-matched-by-index
      - commit-without-majority

server:
  # -I and -S skip the site packages, which shortens the start. -X only names an import, so that evidence packs have it.
  start: [python3, -I, -S, -X, imports=../../../systems/examples/toykv/toykv.py, raft_mistakes.py,
          "{addr:8080}", "{data}", "{peers}", "{set.snapshot.entries}", "{set.mistake},{set.also}"]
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

durability:
  may-lose: {when: {may-lose: unsynced}, at: [power-loss], keeps: key-prefix}

local-reads:
  read: {post: /local, body: {key: "{key}"}, value: json.value}
  list: {post: /local, body: {key: "{key}"}, value: json.value}
