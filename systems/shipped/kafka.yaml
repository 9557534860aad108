# Each node is broker and controller (KRaft). All partitions prefer the same broker, so that there is a leader for faults to target.
system: kafka
about: a replicated log
written-for: "4.4"
package: default-jre-headless python3
port: 9092

defaults: {nodes: 3, workloads: [kafka, ledger], time: 90s, fault_time_scale: 6, rate: 100, clients: 10, min_ops: 300, prefill: 64KiB, status_every: 250ms}

settings:
  home: {default: /opt/kafka, variable: KAFKA_HOME, help: "the directory that contains Kafka's libs/; KAFKA_HOME if that is set"}
  acks: {default: all, one-of: [all, 1], help: "a record is acknowledged when all replicas in sync have it, a majority at least; or the leader alone"}
  unclean.election: {default: false, one-of: [false, true], help: a replica that is not in sync may become leader}
  log.segment.bytes: {default: 1073741824, from: 1048576, to: 2147483647, means: interval-bytes, help: "a full segment is synced, and is not checked again after a crash"}
  sync.records: {default: 1000000000, from: 1, to: 1000000000, means: interval-entries, help: "records of a partition between two syncs (log.flush.interval.messages); 1: each is synced"}
  recovery.threads: {default: 2, from: 1, to: 256, help: "threads that check logs after a crash, one partition each (num.recovery.threads.per.data.dir)"}
  metadata.snapshot.bytes: {default: 20971520, from: 65536, to: 10000000000, means: interval-bytes, help: "metadata log between two KRaft snapshots (metadata.log.max.record.bytes.between.snapshots)"}
  load: {default: partition, one-of: [partition, partitions, metadata], help: "where the prefill, the background load and probes write: to one partition, to all eight, or client quotas to the KRaft log"}
  session.ms: {default: 4000, stock: 9000, from: 1000, to: 600000, try: [9000], help: "silence after which a broker is fenced"}
  replica-lag.ms: {default: 4000, stock: 30000, from: 1000, to: 600000, help: "time after which a replica that has not caught up is out of sync (replica.lag.time.max.ms)"}
  heartbeat.ms: {default: 500, stock: 2000, from: 50, to: 600000, help: time between two heartbeats of a broker}
  jit.tier: {default: 1, stock: 4, one-of: [1, 4], help: "highest tier of Java's compiler: 1 takes the least CPU time for each restart"}
  gc: {default: Serial, stock: G1, keep-default: true, one-of: [Serial, Parallel, G1], help: "Java's garbage collector: Serial starts fastest"}
  heap.mib: {default: 256, stock: 1024, from: 128, to: 1000000, help: heap size of each server}

server:
  jar: ["{set.home}/libs/kafka_*.jar"]
  files:
    server.properties: |
      node.id={number}
      process.roles=broker,controller
      listeners=PLAINTEXT://{addr:9092},CONTROLLER://{addr:9093}
      controller.listener.names=CONTROLLER
      controller.quorum.voters={voters}
      log.dirs=data/logs
      log.segment.bytes={set.log.segment.bytes}
      log.flush.interval.messages={set.sync.records}
      num.recovery.threads.per.data.dir={set.recovery.threads}
      metadata.log.max.record.bytes.between.snapshots={set.metadata.snapshot.bytes}
      log.index.size.max.bytes=1048576
      log.cleaner.dedupe.buffer.size=4194304
      min.insync.replicas={majority}
      unclean.leader.election.enable={set.unclean.election}
      auto.create.topics.enable=false
      auto.leader.rebalance.enable=false
      broker.heartbeat.interval.ms={set.heartbeat.ms}
      broker.session.timeout.ms={set.session.ms}
      replica.lag.time.max.ms={set.replica-lag.ms}
      initial.broker.registration.timeout.ms=240000
    java.args: |
      -XX:+Use{set.gc}GC -XX:TieredStopAtLevel={set.jit.tier} -XX:-UsePerfData -Xms64m -Xmx{set.heap.mib}m
      -Dlog4j2.level=INFO -Dorg.slf4j.simpleLogger.showDateTime=true
  lists:
    voters: {each: "{peer.number}@{peer:9093}"}
  environment:
    CLASSPATH: "{set.home}/libs/*"
  prepare:
    - [java, "@java.args", kafka.tools.StorageTool, format, --cluster-id, c2hha2Vkb3duLWthZmthIQ, --config, server.properties]
  start: [java, "@java.args", kafka.Kafka, server.properties]
  bootstrap: {client: [form]}
  ready:
    - {client: [status], ok: {json.in_sync: "{count}"}}
    # A broker that was partitioned does not know yet that it is out of sync.
    - {client: [in-sync-at-leader], ok: {json: "{count}"}}
  status: {client: [status], is-leader: {json.leader: "{node}"}, reports: {leader: json.leader, term: json.epoch}}
  transfer: {client: [hand-over, "{target}"], ok: {json: done}, fail: {json: not in sync}}
  startup-timeout: 4m
  slow-response-threshold: 1s

# Partitions have no snapshots. A follower whose log ends before the leader's begins discards it, and copies all that the leader has.
snapshots:
  # As retention would, this moves the start of partition 0, which nothing reads.
  take: {client: [delete-records]}
  installed: ["Truncate fully and reset fetch offset for partition shakedown-0"]

# Rejoins as after a disk replacement: `prepare` formats the new disk with the same cluster id.
wipe:
  # Every node is also a controller. An empty one could help to elect a controller that lacks committed metadata.
  prepare: {client: [lagging-controllers, "{leader}"], ok: {json: 0}}
  # The list of controllers is static.
  joins: false

maintenance:
  preferred-leaders: {every: 60s, requests: {client: [elect]}}

durability:
  may-lose:
    # A broker recovers from its replicas, so only the loss of all that are in sync may take records. The copies that it then
    # fetches are unsynced too.
    - unless: {sync.records: 1}
      at: [power-loss]
      servers: all
      again: true
      keeps: key-prefix
      source: https://kafka.apache.org/documentation/#appvsosflush

client:
  program: [python3, -S, kafka.py, "{set.acks}", "{set.load}"]
  operations: [write, append, list, send, poll]
