# SQLite with Litestream beside it. Debian has no package: put `litestream` from a release in PATH.
system: litestream
about: replicates an SQLite database to S3
written-for: "0.5.10"

defaults: {rate: 30, clients: 10, prefill: 16KiB, status_every: 250ms, min_ops: 50, deadline: 6s}

settings:
  acknowledge:
    default: uploaded
    one-of: [uploaded, local]
    help: "uploaded: each response waits for the bucket, as `litestream sync -wait` does; local: it only waits for SQLite"
  replica:
    default: s3
    one-of: [s3, nats]
    draw: [s3, s3, nats] # Only S3 has crash points.
    draw-needs: [nats-server]
    help: "nats: the object store of a `nats-server` (2.10 or newer, in PATH) that runs on the same node and disk"
  upload.ms: {default: 100, stock: 1000, from: 50, to: 3600000, help: "time between two uploads of the log"}
  snapshot.seconds: {default: 86400, from: 1, to: 86400, means: interval-seconds, help: time between two snapshots}
  compaction.seconds: {default: 30, from: 1, to: 299, draw: [1, 30], help: time between two compactions of level 0}
  retention.seconds: {default: 86400, from: 1, to: 86400, draw: [4], help: age at which a snapshot and the files before it are deleted}
  l0-retention.seconds: {default: 300, from: 1, to: 86400, draw: [2], help: age at which a compacted file of level 0 is deleted}
  checkpoint.seconds: {default: 60, from: 1, to: 86400, draw: [1, 60], help: maximum time between two checkpoints of SQLite's log}
  checkpoint.pages: {default: 1000, from: 1, draw: [20, 1000], help: length of that log at which it is checkpointed}
  truncate.pages: {default: 121359, from: 1, draw: [100, 121359], help: length at which writers are blocked to truncate it}
  executable: {default: litestream, help: "Litestream's executable: a name in PATH, or an absolute path"}

# Nothing fences a second writer.
bucket: {when: {replica: s3}, upload-interval: upload.ms}

library:
  program: [python3, -S, "{dir}/litestream_store.py", "{data}/db", synchronous=full, journal_mode=wal]
  operations: [read, write, cas, append, list, txn]

server:
  version: ["{set.executable}", version]
  environment: {EXECUTABLE: "{set.executable}", ACKNOWLEDGE: "{set.acknowledge}", REPLICA: "{set.replica}", ADDRESS: "{addr}", SYNC_AT_START: "true"}
  files:
    litestream.yml: |
      socket: {{enabled: true, path: litestream.sock}}
      levels: [{{interval: {set.compaction.seconds}s}}, {{interval: 5m}}]
      snapshot: {{interval: {set.snapshot.seconds}s, retention: {set.retention.seconds}s}}
      l0-retention: {set.l0-retention.seconds}s
      x-replicas:
        - &s3 {{type: s3, endpoint: "{bucket.url}", region: "{bucket.region}", bucket: "{bucket.name}", path: db, force-path-style: true}}
        - &nats {{type: nats, url: "nats://{addr}:4222/db"}}
      dbs:
        - path: "{data}/db"
          # Each check of the database makes one file, which is then uploaded at once.
          monitor-interval: {set.upload.ms}ms
          checkpoint-interval: {set.checkpoint.seconds}s
          min-checkpoint-page-count: {set.checkpoint.pages}
          truncate-page-n: {set.truncate.pages}
          replica:
            <<: *{set.replica}
            sync-interval: 50ms
    nats.conf: |
      listen: "{addr}:4222"
      jetstream {{ store_dir: "{data}/nats", max_file: 1G, sync_interval: always }}

maintenance:
  vacuum: {requests: {client: [sql, VACUUM]}}
  checkpoint: {requests: {client: [sql, "PRAGMA wal_checkpoint(PASSIVE)"]}}
  restore-copy: {requests: {client: [restore-copy]}}

traffic:
  table:
    draw: {statement: ["CREATE TABLE IF NOT EXISTS other AS SELECT zeroblob(20000)", DROP TABLE IF EXISTS other]}
    requests: {client: [sql, "{statement}"]}

logs:
  forbid: ["wrong restore:"]
  background: [{failed: 'msg="compaction failed"', succeeded: 'msg="compaction complete"'}]

durability:
  may-lose:
    - when: {acknowledge: local}
      at: [lose-everything]
      source: https://litestream.io/tips/#data-loss-window

integrity: {client: [check], ok: {json: ok}}
