system: checkpointer
about: "the store of checkpointer.py: one server with a write-ahead log, snapshots and a manifest"
port: 8080
defaults: {nodes: 1, rate: 200, min_ops: 100}
settings:
  snapshot.every: {default: 1000, from: 10, to: 1000000, means: interval-entries, help: "entries between two snapshots"}
  also: {default: none, help: a second mistake}
  mistake:
    default: none
    help: "which crash-safety mistake the server makes; checkpointer.py explains them"
    one-of:
      - none
      - manifest-in-place
      - log-removed-early
      - snapshot-removed-early
      - index-apart
      - leftover-trusted
      - recovery-rewrites-log
      - snapshot-error-ignored
      - sync-retried
      - snapshot-not-synced
      - manifest-not-synced
      - ack-before-sync
      - torn-tail-refused
      - torn-tail-kept
      - segment-dir-not-synced
      - rename-dir-not-synced
server:
  # -I and -S skip the site packages, which shortens the start.
  start: [python3, -I, -S, checkpointer.py, "{addr}", "{data}", "{set.snapshot.every}", "{set.mistake}", "{set.also}"]
  ready: {get: /status}
  status: {get: /status, is-leader: {json.role: leader}, reports: {applied: json.applied, checkpoints-written: json.snapshots}}
operations:
  read: {get: "/registers/{key}", value: json.value}
  write: {put: "/registers/{key}", body: {value: "{value|json}"}}
  cas: {put: "/registers/{key}", body: {from: "{from|json}", value: "{to|json}"}, fail: {status: 409}}
  append: {post: "/lists/{key}", body: {value: "{value|json}"}}
  list: {get: "/lists/{key}", value: json.value}
