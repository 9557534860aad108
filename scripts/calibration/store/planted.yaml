# A store whose times, bytes and losses are set by dials. scripts/calibrate compares shakedown's figures with them.
system: planted
about: a store that waits instead of computing, and logs what really happened
port: 6379

defaults: {nodes: 3, workloads: [register, ledger]}

settings:
  truth: {default: "", help: "a directory that all servers can reach; it holds their common log, and truth.jsonl"}
  followers: {default: forward, one-of: [forward, refuse], help: what a follower does with a write; it serves reads if it forwards}
  indexes: {default: "yes", one-of: ["yes", "no"], help: whether the status has log indexes}
  failover.ms: {default: 1000, from: 100, to: 100000, help: silence of the leader after which another server takes over}
  slow.percent: {default: 0, from: 0, to: 100, help: share of the failovers that take slow.ms instead}
  slow.ms: {default: 6000, from: 100, to: 100000, help: silence of the leader before such a failover}
  return.ms: {default: 0, from: 0, to: 100000, help: time for which the leader refuses writes when a replaced one returns}
  reachable: {default: "always", one-of: [always, network], help: "network: a leader sends heartbeats only while it can connect to a peer"}
  port: {default: late, one-of: [late, early], help: "early: a server accepts connections before it has recovered"}
  read-only.ms: {default: 0, from: 0, to: 100000, help: time after a restart in which a server serves only reads}
  load.ms: {default: 200, from: 0, to: 100000, help: time to load the checkpoint}
  replay.us: {default: 0, from: 0, to: 100000, help: time to replay one entry}
  quadratic.us: {default: 0, from: 0, to: 10000000, help: time that a replay takes in addition for the square of its thousands of entries}
  merge.every: {default: 1, from: 1, to: 1000, help: "checkpoints are incremental, and are merged when there are this many"}
  chain.ms: {default: 0, from: 0, to: 100000, help: time to load each incremental checkpoint}
  min.entries: {default: 0, from: 0, to: 100000000, help: "a shorter log gets no checkpoint, whatever the interval"}
  catch-up.ms: {default: 500, from: 0, to: 100000, help: time that a returning follower then needs}
  transfer.ms: {default: 0, from: 0, to: 100000, help: "time to install a snapshot; with 0, a follower needs none and takes catch-up.ms"}
  retain: {default: 0, from: 0, to: 100000000, help: entries that a leader keeps before its checkpoint}
  race: {default: harmless, one-of: [harmless, corrupts], help: what a checkpoint of the leader does to a snapshot in transit}
  timer.ms: {default: 0, from: 0, to: 1000000, help: "time after which a checkpoint is due anyway; 0: never"}
  spike.mib: {default: 0, from: 0, to: 10000, help: memory that a checkpoint takes for a moment}
  every: {default: 1000000, from: 100, to: 100000000, means: interval-entries, help: entries between two checkpoints}
  checkpoint.ms: {default: 300, from: 0, to: 100000, help: time that a checkpoint takes after its stall}
  checkpoint.kib: {default: 64, from: 1, to: 1000000, help: size of a checkpoint}
  stall.ms: {default: 0, from: 0, to: 100000, help: time for which the start of a checkpoint stops the server}
  keeps:
    default: all
    one-of: [all, synced, checkpoint, unsynced]
    help: what a single server keeps in a crash; with unsynced, each write syncs another file instead of the log
  rebuild.ms: {default: 0, from: 0, to: 100000, help: "time that a start takes in addition if the log has lost entries, with keeps=unsynced"}
  sync.ms: {default: 1000, from: 10, to: 100000, help: "time between two syncs of the log, with keeps=synced"}
  memory.mib: {default: 8, from: 1, to: 10000, help: memory that all workers hold together}
  workers: {default: 2, from: 1, to: 64, help: processes besides the server}
  rate: {default: 2000, from: 1, to: 1000000, help: maximum writes per second}

server:
  start:
    - python3
    - -S
    - "{here}/server.py"
    - node={node}
    - address={addr}
    - first={first.addr}
    - count={count}
    - run={run}
    - data={data}
    - truth={set.truth}
    - followers={set.followers}
    - indexes={set.indexes}
    - failover.ms={set.failover.ms}
    - load.ms={set.load.ms}
    - replay.us={set.replay.us}
    - quadratic.us={set.quadratic.us}
    - merge.every={set.merge.every}
    - chain.ms={set.chain.ms}
    - min.entries={set.min.entries}
    - catch-up.ms={set.catch-up.ms}
    - every={set.every}
    - checkpoint.ms={set.checkpoint.ms}
    - checkpoint.kib={set.checkpoint.kib}
    - stall.ms={set.stall.ms}
    - keeps={set.keeps}
    - rebuild.ms={set.rebuild.ms}
    - sync.ms={set.sync.ms}
    - memory.mib={set.memory.mib}
    - workers={set.workers}
    - rate={set.rate}
    - peers={peers}
    - slow.percent={set.slow.percent}
    - slow.ms={set.slow.ms}
    - return.ms={set.return.ms}
    - reachable={set.reachable}
    - port={set.port}
    - read-only.ms={set.read-only.ms}
    - transfer.ms={set.transfer.ms}
    - retain={set.retain}
    - race={set.race}
    - timer.ms={set.timer.ms}
    - spike.mib={set.spike.mib}
  lists:
    peers: {each: "{peer.addr}"}
  # The files that stand in for the network between the servers, and the truth.
  scratch: ["*.log", "*.heartbeat", "*/truth.jsonl"]
  ready: {redis: [INFO]}
  status:
    redis: [INFO]
    is-leader: {field.role: leader}
    reports: {term: field.term, commit: field.commit, applied: field.applied, snapshots-installed: field.installed}
  retained-entries: ["{set.retain}", "{set.every}"]

snapshots:
  absence: kill
  retains: "{set.retain} entries"

durability:
  may-lose:
    - {when: {keeps: checkpoint}, at: [kill, power-loss]}
    - {when: {keeps: synced}, at: [power-loss]}
    - {when: {keeps: unsynced}, at: [power-loss]}

tuning:
  checkpoint-files: "checkpoint-{index}"

# scripts/calibrate replaces the rest to reach the store through client.py.
operations:
  read: {redis: [GET, "{key}"], value: json}
  write: {redis: [SET, "{key}", "{value}"]}
  cas: {redis: [CAS, "{key}", "{from}", "{to}"], ok: {json: 1}, fail: {json: 0}}
  append: {redis: [RPUSH, "{key}", "{value}"]}
  list: {redis: [LRANGE, "{key}"], value: json}

local-reads:
  read: {redis: [LOCAL, GET, "{key}"], value: json}
  list: {redis: [LOCAL, LRANGE, "{key}"], value: json}

fail:
  error: [REFUSED]
