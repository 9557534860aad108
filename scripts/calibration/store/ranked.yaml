# The store of planted.yaml, with a dial for every row of a comparison. scripts/calibrate checks how three settings of it are ranked.
system: ranked
about: a store whose recoveries, losses, speed and costs are set by dials
port: 6379

settings:
  truth: {default: "", help: a directory that all servers can reach; it holds their common log}
  failover.ms: {default: 1000, from: 500, to: 100000, help: silence of the leader after which another server takes over}
  load.ms: {default: 200, from: 0, to: 100000, help: time that a restart takes}
  catch-up.ms: {default: 500, from: 0, to: 100000, help: time that a returning follower needs}
  lose: {default: 1, from: 1, to: 40, help: number of appends that a failover or a power loss takes}
  rate: {default: 1000, from: 1, to: 1000000, help: maximum writes per second}
  latency.ms: {default: 0, from: 0, to: 1000, help: time for which each write waits}
  cpu.percent: {default: 0, from: 0, to: 90, help: share of a core that the first server wastes}
  memory.mib: {default: 8, from: 1, to: 10000, help: memory that each server's worker holds}
  disk.mib: {default: 1, from: 1, to: 1000, help: size of a file that each server writes}

server:
  start:
    - python3
    - -S
    - -B
    - "{here}/ranked.py"
    - node={node}
    - address={addr}
    - first={first.addr}
    - peers={peers}
    - count={count}
    - run={run}
    - data={data}
    - truth={set.truth}
    - failover.ms={set.failover.ms}
    - load.ms={set.load.ms}
    - catch-up.ms={set.catch-up.ms}
    - lose={set.lose}
    - rate={set.rate}
    - latency.ms={set.latency.ms}
    - cpu.percent={set.cpu.percent}
    - memory.mib={set.memory.mib}
    - disk.mib={set.disk.mib}
    - followers=refuse
    - indexes=yes
    - replay.us=0
    - every=100000000
    - keeps=all
    - workers=1
    - merge.every=1
    - min.entries=0
    - slow.percent=0
    - reachable=always
    - retain=0
  lists:
    peers: {of: others, each: "{peer.addr}={peer:6379}"}
  # The files that stand in for the network between the servers, and the truth. The dial `lose` decides what a power loss takes.
  scratch: ["*.log", "*.heartbeat", "*/truth.jsonl"]
  ready: {redis: [INFO]}
  status:
    redis: [INFO]
    is-leader: {field.role: leader}
    reports: {term: field.term, commit: field.commit, applied: field.applied}

cluster:
  clients: leader
  failure-detection: {timeout: "{set.failover.ms}ms", about: failover.ms}

snapshots:
  installed: [installed a snapshot]

trade-offs:
  planted-loss: {about: A new leader lacks the last appends, source: ranked.py, anomaly: failover-loss}

durability:
  may-lose:
    - {at: [power-loss]}

operations:
  read: {redis: [GET, "{key}"], value: json}
  write: {redis: [SET, "{key}", "{value}"]}
  cas: {redis: [CAS, "{key}", "{from}", "{to}"], ok: {json: 1}, fail: {json: 0}}
  append: {redis: [RPUSH, "{key}", "{value}"]}
  list: {redis: [LRANGE, "{key}"], value: json}

fail:
  error: [REFUSED]
