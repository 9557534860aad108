# A MongoDB replica set. Debian has no package of it: put `mongod` into PATH.
system: mongodb
about: a MongoDB replica set with journaled majority writes and linearizable reads
written-for: "8.3"
port: 27017

defaults: {nodes: 3, rate: 100, clients: 9, prefill: 64KiB, min_ops: 100, probe_every: 200ms, status_every: 200ms, fault_time_scale: 3}

settings:
  checkpoint.seconds: {default: 5, stock: 60, from: 1, to: 3600, means: interval-seconds, help: "time between two checkpoints (syncdelay)"}
  cache.gb: {default: "0.25", stock: about half of the memory, keep-default: true, help: "size of WiredTiger's cache"}
  oplog.mib: {default: 16, stock: 990, from: 1, to: 1024, help: size of the oplog}
  reads: {default: linearizable, stock: local, keep-default: true, one-of: [linearizable, majority, local], help: the read concern; the other two allow stale reads}
  w: {default: majority, one-of: [majority, 1], help: "the write concern; with 1, a failover may roll writes back"}

server:
  version: [mongod, --version]
  start:
    - mongod
    - --replSet=rs
    - --bind_ip={addr}
    - --port={port}
    - --dbpath={data}
    - --nounixsocket
    - --quiet
    - --oplogSize={set.oplog.mib}
    - --syncdelay={set.checkpoint.seconds}
    - --wiredTigerCacheSizeGB={set.cache.gb}
    - --setParameter=diagnosticDataCollectionEnabled=false
  lists:
    members: {each: "{peer:27017}"}
  bootstrap: {client: [initiate, "{members}"]}
  ready: {client: [status], ok: {json.role: [primary, secondary]}}
  status: {client: [status], is-leader: {json.role: primary}, reports: {term: json.term}}
  transfer: {client: [step-up, "{target}"]}
  startup-timeout: 30s
  slow-response-threshold: 1s

cluster: {clients: leader}

durability:
  may-lose:
    - when: {w: 1}
      at: [failover]
      again: true # A write that only the new primary has is rolled back at the next failover.
      keeps: key-prefix
      source: https://www.mongodb.com/docs/manual/core/replica-set-rollbacks/

# The manual's remedy for a member that has fallen off the oplog is a restart without data.
snapshots:
  installed: ["Initial sync done"]
  retains: "{set.oplog.mib}MiB"
  stranded: {logs: ["too stale"], repair: wipe}

wipe: {joins: false}

backup:
  full: {client: [dump, "{backup}/kv.json"]}
  load: {client: [load, "{backup}/kv.json"]}

logs:
  forbid: ["Invariant failure"]

client:
  program: [python3, -S, mongodb.py, "{set.reads}", "{set.w}"]
  operations: [read, write, cas, append, list]
  local-reads: [read, list]
