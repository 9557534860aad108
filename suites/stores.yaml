# Injects the same kinds of fault into every installed store (see `shakedown doctor`), with the short timeouts of the tests. Redis
# loses writes, as documented, so the suite ends as invalid. To compare the stores' times, use `shakedown compare`.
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
