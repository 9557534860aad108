# Published bugs and documented trade-offs of unmodified releases: docs/evidence/famous-bugs.md has the results, and says how
# to get the releases. Each test must find its violation, and its control must be valid.
name: famous-bugs
only_installed: true
reruns: 0
corpus: 0
shrink: 0s

defaults:
  nodes: 3
  workloads: [ledger]
  time: 5s
  quiet_period: 1s
  rate: 60
  clients: 6
  prefill: 0B
  min_ops: 30
  nemesis: []
  # No recovery time is measured.
  probe_every: 500ms
  status_every: 500ms

tests:
  - name: etcd-20418
    bug: a deposed leader answers a linearizable read with a stale value
    by: Antithesis
    source: https://github.com/etcd-io/etcd/issues/20418
    from: famous/etcd-20418.yaml
    release: 3.4.23
    finds: linearizable
    control: {release: 3.5.30}
  - name: etcd-13766
    bug: members diverge after a crash under load
    by: a user
    source: https://github.com/etcd-io/etcd/issues/13766
    from: famous/etcd-13766.yaml
    release: 3.5.0
    finds: replicas
    control: {release: 3.5.5}
  - name: etcd-14370
    bug: a single member acknowledges a write before it is on disk
    by: a user
    source: https://github.com/etcd-io/etcd/issues/14370
    system: etcd
    release: 3.5.0
    nodes: 1
    time: 14s
    rate: 400
    settings: {heartbeat.ms: 10, election.ms: 50}
    schedule:
      - {kind: power-loss, target: all, start_ms: 1000, duration_ms: 100, pause_ms: 500}
      - {kind: power-loss, target: all, start_ms: 2500, duration_ms: 100, pause_ms: 500}
      - {kind: power-loss, target: all, start_ms: 4000, duration_ms: 100, pause_ms: 500}
      - {kind: power-loss, target: all, start_ms: 5500, duration_ms: 100, pause_ms: 500}
      - {kind: power-loss, target: all, start_ms: 7000, duration_ms: 100, pause_ms: 500}
      - {kind: power-loss, target: all, start_ms: 8500, duration_ms: 100, pause_ms: 500}
      - {kind: power-loss, target: all, start_ms: 10000, duration_ms: 100, pause_ms: 500}
      - {kind: power-loss, target: all, start_ms: 11500, duration_ms: 100, pause_ms: 500}
    finds: ledger
    control: {release: 3.5.5}
  - name: etcd-15271
    bug: a watch travels back in time after its member has received a snapshot
    by: etcd's robustness tests
    source: https://github.com/etcd-io/etcd/issues/15271
    system: etcd
    release: 3.4.23
    workloads: ["watch:resumes=0"]
    time: 20s
    rate: 30
    # etcd keeps 5,000 entries for followers.
    settings: {snapshot.count: 100}
    background: {rate: 600, clients: 32, value: 16B, keys: 1000}
    schedule: [{kind: lag, target: follower, start_ms: 1000, duration_ms: 100, pause_ms: 2000}]
    finds: watch
    control: {release: 3.5.30}
  - name: etcd-18089
    bug: a watch drops a deletion if the store was compacted at its revision
    by: etcd's robustness tests
    source: https://github.com/etcd-io/etcd/issues/18089
    system: etcd
    release: 3.4.23
    nodes: 1
    workloads: ["watch:removes=100:resumes=20"]
    # Every second compaction is at the revision of a deletion.
    maintenance: true
    time: 55s
    rate: 20
    probe_every: 4s
    status_every: 2s
    finds: watch
    control: {release: 3.5.30}
  - name: etcd-serializable
    trade_off: serializable reads may be stale
    source: https://etcd.io/docs/v3.5/learning/api_guarantees/
    system: etcd
    # All clients use one register, and the writes sent to a partitioned follower time out quickly.
    workloads: &together ["register:threads-per-key=6:cas=0"]
    deadline: 300ms
    schedule: &follower-away [{kind: partition, variant: one, target: follower, start_ms: 2000, duration_ms: 2500, pause_ms: 0}]
    settings: {serializable: true}
    finds: linearizable
    control: {settings: {serializable: false}}

  - name: nats-4320
    bug: two conditional writes on the same revision both succeed
    by: bruth
    source: https://github.com/nats-io/nats-server/issues/4320
    system: nats
    release: 2.9.10
    workloads: ["register:threads-per-key=6:cas=6"]
    time: 3s
    rate: 600
    finds: linearizable
    control: {release: 2.12.1}
  - name: nats-7567
    bug: one server loses power while others pause, and the replicas differ for good
    by: Jepsen
    source: https://github.com/nats-io/nats-server/issues/7567
    from: famous/nats-7567.yaml
    release: 2.12.1
    finds: replicas
    control: {settings: {sync: always}}
  - name: nats-power-loss
    trade_off: acknowledged writes are synced every two minutes, and lost if all servers lose power
    by: Jepsen
    source: https://github.com/nats-io/nats-server/issues/7564
    system: nats
    settings: {durability.check: strict}
    release: 2.12.1
    schedule: [{kind: power-loss, target: all, start_ms: 3000, duration_ms: 500, pause_ms: 1000}]
    finds: ledger
    control: {settings: {sync: always}}
  - name: nats-any
    trade_off: direct gets may be stale
    source: https://docs.nats.io/nats-concepts/jetstream
    system: nats
    workloads: *together
    schedule: &follower-late [{kind: slow-link, variant: delay, target: follower, start_ms: 1000, duration_ms: 3500, pause_ms: 0}]
    settings: {reads: any}
    finds: linearizable
    control: {settings: {reads: leader}}

  # No Sentinel setting prevents these two.
  - name: redis-failover
    trade_off: a failover loses acknowledged writes
    source: &sentinel https://redis.io/docs/latest/operate/oss_and_stack/management/sentinel/
    system: redis-sentinel
    # Long enough for the old master to be demoted.
    quiet_period: 13s
    schedule: [{kind: transfer, target: leader, start_ms: 1000, duration_ms: 1000, pause_ms: 1000}]
    finds: ledger
    control: {schedule: []}
  - name: redis-master-paused
    trade_off: a paused master wakes up and acknowledges writes that are then discarded
    source: *sentinel
    system: redis-sentinel
    time: 8s
    schedule: [{kind: pause, target: leader, start_ms: 1000, duration_ms: 4000, pause_ms: 1000}]
    finds: ledger
    control: {schedule: []}
  - name: redis-master-killed
    trade_off: a restarted master acknowledges writes until it is demoted
    source: *sentinel
    system: redis-sentinel
    time: 8s
    quiet_period: 13s
    schedule: [{kind: kill, target: leader, start_ms: 1000, duration_ms: 4000, pause_ms: 1000}]
    finds: ledger
    control: {settings: {min-replicas-to-write: 1}}
  - name: redis-power-loss
    trade_off: a power loss takes the last second of writes
    source: https://redis.io/docs/latest/operate/oss_and_stack/management/persistence/
    system: redis-sentinel
    settings: {durability.check: strict}
    nodes: 1
    # A power loss may come right after a sync and lose nothing, but rarely twice.
    schedule:
      - {kind: power-loss, target: all, start_ms: 1500, duration_ms: 200, pause_ms: 500}
      - {kind: power-loss, target: all, start_ms: 3500, duration_ms: 200, pause_ms: 500}
    finds: ledger
    control: {settings: {appendfsync: always}}
  - name: redis-cluster-cut-off
    trade_off: a master in the minority acknowledges writes until the node timeout
    source: https://redis.io/topics/cluster-spec/
    system: redis-cluster
    time: 9s
    schedule: [{kind: partition, variant: leader-alone, target: leader, start_ms: 2000, duration_ms: 5000, pause_ms: 1000}]
    finds: ledger
    control: {settings: {wait: 1}}

  - name: postgresql-repeatable-read
    trade_off: repeatable read is snapshot isolation, and allows write skew
    by: Kleppmann, Jepsen
    source: https://jepsen.io/analyses/postgresql-12.3
    system: postgresql
    nodes: 1
    workloads: ["list-append:keys=4"]
    time: 3s
    rate: 600
    settings: {isolation: repeatable read}
    finds: list-append
    control: {settings: {isolation: serializable}}
  - name: postgresql-standby
    trade_off: a standby answers from what it has replayed so far
    source: https://postgresql.org/docs/13/hot-standby.html
    system: postgresql
    nodes: 2
    workloads: *together
    deadline: 300ms
    schedule: *follower-away
    settings: {reads: any, isolation: repeatable read, synchronous: false}
    finds: linearizable
    control: {settings: {reads: primary}}

  - name: zookeeper-local
    trade_off: a read without sync may be stale
    source: https://zookeeper.apache.org/doc/r3.10.0/developer/programmers-guide/consistency-guarantees/
    system: zookeeper
    workloads: *together
    schedule: *follower-late
    settings: {reads: local}
    finds: linearizable
    control: {settings: {reads: sync}}

  - name: galera-lost-updates
    trade_off: InnoDB's repeatable read allows lost updates
    by: Kleppmann, Jepsen
    source: https://jepsen.io/analyses/mysql-8.0.34
    system: galera
    nodes: 2
    workloads: ["rw-register:keys=1"]
    time: 3s
    rate: 400
    settings: {snapshot-isolation: false}
    finds: rw-register
    control: {settings: {snapshot-isolation: true}}
  - name: galera-stale-reads
    trade_off: reads are stale without wsrep_sync_wait
    by: Jepsen
    source: &galera https://jepsen.io/blog/2026-03-16-mariadb-galera-cluster-12.1.2
    system: galera
    nodes: 2
    workloads: *together
    time: 3s
    rate: 600
    settings: {sync-wait: 0}
    finds: linearizable
    control: {settings: {sync-wait: 1}}
  - name: galera-crash
    trade_off: commits are lost if all servers crash and the log is flushed once a second
    by: Jepsen
    source: *galera
    system: galera
    nodes: 2
    schedule: [{kind: kill, target: all, start_ms: 3000, duration_ms: 500, pause_ms: 1000}]
    settings: {flush: 0}
    finds: ledger
    control: {settings: {flush: 1}}
