# The same faults on every store that is installed (`shakedown doctor`), one page beside each other: availability, recovery
# time, lost writes. Each store keeps its own promises only: Redis loses writes, as documented, and so the suite ends as invalid.
name: stores
only_installed: true
reruns: 0
corpus: 0

defaults:
  nodes: 3
  time: 60s
  rate: 200
  clients: 10
  prefill: 0B
  min_ops: 200
  nemesis: [kill, pause]

vary:
  system: [strata, etcd, rqlite, postgresql, galera, zookeeper, nats, redis-sentinel, redis-cluster]
