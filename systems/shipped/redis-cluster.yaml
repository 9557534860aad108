# Redis Cluster: keys are spread over the masters. Each node runs a master and a replica of the master before it.
system: redis-cluster
about: Redis with its keys spread over several masters; replication is asynchronous, so a failover loses writes
written-for: "7.0"
package: redis-server python3
port: 6379

settings:
  appendonly: {default: "yes", stock: "no", one-of: ["yes"], help: "the append-only file, which this description depends on; see redis-rdb for a server without it"}
  appendfsync: {default: everysec, one-of: [always, everysec, "no"], help: when the append-only file is synced}
  save: {default: "", stock: "3600 1 300 100 60 10000", keep-default: true, help: "when an RDB snapshot is written, besides the append-only file; empty: never"}
  node-timeout.ms: {default: 1000, stock: 15000, from: 100, to: 600000, help: time without a response before a server is considered down}
  repl-diskless-sync-delay: {default: 0, stock: 5, from: 0, to: 600, help: seconds that a master waits for more replicas before it sends a snapshot}
  wait: {default: 0, from: 0, to: 1, help: "replicas that must have a write before the client considers it successful, using WAIT"}

server:
  version: [redis-server, --version]
  files:
    # A replica exits when its disk is full. The memory test that it runs first can end in a segmentation fault.
    redis.conf: |
      bind {addr}
      protected-mode no
      appendonly {set.appendonly}
      appendfsync {set.appendfsync}
      save "{set.save}"
      repl-diskless-sync-delay {set.repl-diskless-sync-delay}
      crash-memcheck-enabled no
      cluster-enabled yes
      cluster-config-file nodes.conf
      cluster-node-timeout {set.node-timeout.ms}
      cluster-announce-ip {addr}
    # Each server finds the whole cluster in its configuration file, so no command has to form the cluster.
    cluster.sh: |
      set -e
      cd {data}
      mkdir -p master replica
      i=0
      for server in {servers}; do
        ip=${{server%:*}} before=$(( (i + {count} - 1) % {count} ))
        slots=$(( i * 16384 / {count} ))-$(( (i + 1) * 16384 / {count} - 1 ))
        printf "%040x $ip:6379@16379 master - 0 0 $((i + 1)) connected $slots\n" $((i + 1))
        printf "%040x $ip:6380@16380 slave %040x 0 0 $((before + 1)) connected\n" $((i + 4097)) $((before + 1))
        i=$((i + 1))
      done > all
      echo "vars currentEpoch {count} lastVoteEpoch 0" >> all
      sed "s/ {addr:6379}@16379 /&myself,/" all > master/nodes.conf
      sed "s/ {addr:6380}@16380 /&myself,/" all > replica/nodes.conf
  lists:
    servers: {each: "{peer:6379}", join: " "}
  prepare:
    - [sh, "{dir}/cluster.sh"]
  start: [redis-server, "{dir}/redis.conf", --port, 6379, --dir, "{data}/master"]
  helpers:
    replica: [redis-server, "{dir}/redis.conf", --port, 6380, --dir, "{data}/replica"]
  ready:
    - redis: [CLUSTER, INFO]
      ok: {field.cluster_state: ok}
    - redis: [INFO, replication]
      ok: {field.master_link_status: [up, null]}
    - port: 6380
      redis: [INFO, replication]
      ok: {field.master_link_status: [up, null]}
  # There are several masters. The one with the first slots is treated as the leader.
  status:
    - redis: [CLUSTER, SLOTS]
      is-leader: {json.0.2.0: "{addr}"}
      reports: {leader: json.0.2.0}
    - redis: [CLUSTER, INFO]
      reports: {term: field.cluster_current_epoch}

# A failover is not declared: a master that has been replaced goes on acknowledging writes, for no stated time.
durability:
  may-lose:
    # One second as a rule. While a sync is running, Redis keeps writes in memory for up to two.
    - when: {appendfsync: everysec}
      at: [kill, power-loss]
      servers: any # Each node runs a master.
      again: true
      time: 2s
      keeps: key-prefix
      source: &persistence https://redis.io/docs/latest/operate/oss_and_stack/management/persistence/
    - when: {appendfsync: "no"}
      at: [power-loss]
      servers: any
      again: true
      keeps: key-prefix
      source: *persistence

client:
  program: [python3, -S, redis-cluster.py, "{set.wait}"]
  operations: [read, write, cas, delete, concat, append, list, enqueue, dequeue, push, pop, generate]
