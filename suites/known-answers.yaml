# Stores with known anomalies, which a working harness must find. Each test has a control with a setting that must be valid.
# Systems that are not installed are skipped (see `shakedown doctor`).
name: known-answers
only_installed: true
seed: 20261220
reruns: 0
corpus: 0

defaults:
  nodes: 3
  time: 12s
  quiet_period: 2s
  rate: 200
  clients: 10
  prefill: 0B
  min_ops: 100
  nemesis: []

tests:
  # https://etcd.io/docs/v3.5/learning/api_guarantees: serializable reads may be stale.
  - name: etcd-serializable
    system: etcd
    # All clients work on one register, so that reads come soon after writes.
    workloads: [&together "register:threads-per-key=10"]
    rate: 1000
    time: 60s
    fail_fast: true
    settings: {serializable: true}
    finds: linearizable
  - name: etcd-linearizable
    system: etcd
    nemesis: [kill]

  # Replication is asynchronous, so a failover loses the last writes that the old master acknowledged.
  - name: redis-failover
    system: redis-sentinel
    workloads: [ledger]
    nemesis: [transfer]
    finds: ledger
  - name: redis-calm
    system: redis-sentinel
  # A pause or a kill of the master can lose writes as well, because replicas may lag behind it.
  - name: redis-master-paused
    system: redis-sentinel
    workloads: [ledger]
    schedule: [{kind: pause, target: leader, start_ms: 3000, duration_ms: 4000, pause_ms: 1000}]
    finds: ledger
  - name: redis-master-killed
    system: redis-sentinel
    workloads: [ledger]
    schedule: [{kind: kill, target: leader, start_ms: 3000, duration_ms: 4000, pause_ms: 1000}]
    finds: ledger

  # https://jepsen.io/analyses/postgresql-12.3: repeatable read is snapshot isolation, which allows write skew.
  - name: postgresql-repeatable-read
    system: postgresql
    workloads: [list-append]
    # Two concurrent transactions must each read what the other one writes.
    rate: 1000
    settings: {isolation: repeatable read}
    finds: list-append
  - name: postgresql-serializable
    system: postgresql
    workloads: [list-append]
    rate: 1000
  # A standby serves reads from the data that it has received so far.
  - name: postgresql-standby
    system: postgresql
    workloads: [*together]
    rate: 1000
    time: 60s
    fail_fast: true
    settings: {reads: any, isolation: repeatable read}
    finds: linearizable

  # https://zookeeper.apache.org/doc/r3.8.0/zookeeperInternals.html: a read without sync may be stale.
  # Without cas, which may never succeed when ten clients share a key on a busy machine.
  - name: zookeeper-local
    system: zookeeper
    workloads: [&no-cas "register:threads-per-key=10:cas=0"]
    rate: 1000
    time: 60s
    fail_fast: true
    settings: {reads: local}
    finds: linearizable
  - name: zookeeper-sync
    system: zookeeper
    workloads: [*no-cas]
    rate: 1000

  # https://github.com/hashicorp/consul/issues/9609: an install takes 4 s, and the leader keeps less than 2 s of its log.
  - name: consul-snapshot-loop
    system: consul
    workloads: [register]
    link: {bandwidth: 2MB}
    prefill: 8MiB
    bulk_writes: true
    background: {rate: 50, clients: 8}
    rate: 20
    min_ops: 50
    time: 20s
    probe_every: 500ms
    schedule: [{kind: kill, target: follower, start_ms: 2000, duration_ms: 5000}]
    settings: {snapshot.threshold: 50, trailing.logs: 30, raft.multiplier: 5}
    finds: recovery
  - name: consul-long-log
    system: consul
    workloads: [register]
    link: {bandwidth: 2MB}
    prefill: 8MiB
    bulk_writes: true
    background: {rate: 50, clients: 8}
    rate: 20
    min_ops: 50
    time: 20s
    probe_every: 500ms
    schedule: [{kind: kill, target: follower, start_ms: 2000, duration_ms: 5000}]
    settings: {snapshot.threshold: 50, trailing.logs: 10000, raft.multiplier: 5}

  # Without cas: https://github.com/nats-io/nats-server/issues/4320, both of two conditional writes may succeed.
  - name: nats-any
    system: nats
    workloads: [*no-cas]
    rate: 1000
    time: 60s
    fail_fast: true
    # Without a delay, a follower is rarely behind for long enough.
    schedule: [{kind: slow-link, variant: delay, target: follower, start_ms: 1000, duration_ms: 10000, pause_ms: 0}]
    settings: {reads: any}
    finds: linearizable
  - name: nats-leader
    system: nats
    workloads: ["register:cas=0"]

  # https://jepsen.io/analyses/nats-2.12.1: it acknowledges writes at once and syncs every 2 minutes. 2.10 added `sync: always`.
  - name: nats-power-loss
    system: nats
    settings: {durability.check: strict}
    workloads: [ledger]
    schedule: &power-loss [{kind: power-loss, target: all, start_ms: 5000, duration_ms: 500, pause_ms: 1000}]
    finds: ledger
  # With `appendfsync everysec`, the default, up to a second of writes is lost. A power loss may come right after a sync and
  # lose nothing, but rarely twice.
  - name: redis-power-loss
    system: redis-sentinel
    settings: {durability.check: strict}
    workloads: [ledger]
    time: 16s
    schedule:
      - {kind: power-loss, target: all, start_ms: 4000, duration_ms: 500, pause_ms: 1000}
      - {kind: power-loss, target: all, start_ms: 9000, duration_ms: 500, pause_ms: 1000}
    finds: ledger
  - name: etcd-power-loss
    system: etcd
    time: 15s
    schedule: *power-loss

  # https://redis.io/topics/cluster-spec: a master in a minority partition keeps acknowledging writes for a while.
  - name: redis-cluster-cut-off
    system: redis-cluster
    workloads: [ledger]
    schedule: &cut-off [{kind: partition, variant: leader-alone, target: leader, start_ms: 3000, duration_ms: 5000, pause_ms: 1000}]
    finds: ledger
  - name: redis-cluster-wait
    system: redis-cluster
    workloads: [ledger]
    settings: {wait: 1}
    schedule: *cut-off

  # Jepsen's analysis of MariaDB Galera Cluster 12.1.2: lost updates and stale reads, without any fault.
  - name: galera-lost-updates
    system: galera
    workloads: ["rw-register:keys=1"]
    settings: {snapshot-isolation: false}
    finds: rw-register
  - name: galera-snapshot-isolation
    system: galera
    workloads: ["rw-register:keys=1"]
  - name: galera-stale-reads
    system: galera
    workloads: [*together]
    rate: 1000
    time: 60s
    fail_fast: true
    settings: {sync-wait: 0}
    finds: linearizable

  # With `commitlog_sync: periodic`, the default, writes are acknowledged up to 10 s before they are synced.
  - name: cassandra-power-loss
    system: cassandra
    workloads: [ledger]
    rate: 50
    status_every: 500ms
    settings: {consistency: quorum, durability.check: strict}
    schedule: *power-loss
    finds: ledger
  - name: cassandra-batch
    system: cassandra
    workloads: [ledger]
    rate: 50
    status_every: 500ms
    settings: {consistency: quorum, sync: batch}
    schedule: *power-loss
  # Among plain writes, the later timestamp wins, and clients set the timestamps.
  - name: cassandra-clocks-apart
    system: cassandra
    workloads: ["register:cas=0"]
    rate: 50
    status_every: 500ms
    settings: {consistency: quorum}
    time: 30s
    nemesis: [client-clock]
    fault_time_scale: 1
    finds: linearizable
  - name: cassandra-transactions
    system: cassandra
    time: 90s
    rate: 50
    status_every: 500ms
    nemesis: [kill, partition]
    fault_time_scale: 5

  # A partitioned leader keeps acknowledging records by itself, and drops them when it rejoins.
  - name: kafka-acks-1
    system: kafka
    workloads: [kafka]
    time: 30s
    rate: 100
    status_every: 250ms
    settings: {acks: 1}
    schedule: &long-cut-off [{kind: partition, variant: leader-alone, target: leader, start_ms: 5000, duration_ms: 15000, pause_ms: 5000}]
    finds: kafka
  - name: kafka-acks-all
    system: kafka
    workloads: [kafka]
    time: 30s
    rate: 100
    status_every: 250ms
    schedule: *long-cut-off
  # Kafka relies on replicas instead of syncs.
  - name: kafka-power-loss
    system: kafka
    workloads: [ledger]
    settings: {durability.check: strict}
    status_every: 250ms
    schedule: *power-loss
    finds: ledger
  - name: kafka-synced
    system: kafka
    workloads: [ledger]
    status_every: 250ms
    settings: {sync.records: 1}
    schedule: *power-loss

  # A job restarts from its last checkpoint. Later updates are lost unless the input is replayed.
  - name: flink-at-most-once
    system: flink
    workloads: [ledger]
    time: 30s
    rate: 30
    status_every: 500ms
    settings: {guarantee: at-most-once, checkpoint.seconds: 10}
    schedule: &task-managers [{kind: kill, target: all/taskmanager, start_ms: 15000, duration_ms: 1000, pause_ms: 1000}]
    finds: ledger
  - name: flink-exactly-once
    system: flink
    workloads: [ledger]
    time: 30s
    clients: 30
    status_every: 500ms
    schedule: *task-managers

  - name: rabbitmq-killed
    system: rabbitmq
    workloads: [total-queue]
    schedule: [{kind: kill, target: leader, start_ms: 3000, duration_ms: 2000, pause_ms: 1000}]
