# Redis or Valkey: one master, its replicas, and a Sentinel beside each server that watches over them.
# Reads go only to the master: they use GETEX and scripts that may write, which the possibly stale replicas reject.
system: redis-sentinel
about: Redis with replicas, failed over by Sentinel; replication is asynchronous, so a failover loses writes
written-for: "7.0, Valkey 9.1"
package: redis-server
port: 6379

settings:
  appendonly: {default: "yes", stock: "no", one-of: ["yes"], help: "the append-only file, which this description depends on; see redis-rdb for a server without it"}
  appendfsync: {default: everysec, one-of: [always, everysec, "no"], draw: [always], help: when the append-only file is synced}
  save: {default: "", stock: "3600 1 300 100 60 10000", help: "when an RDB snapshot is written: SECONDS CHANGES, as in redis.conf; empty: never", means: interval-seconds-changes}
  auto-aof-rewrite-percentage:
    default: 100
    from: 0
    to: 100000
    help: "growth of the append-only file, from which Redis starts, until it is rewritten; 0: never"
    means: interval-percent
  auto-aof-rewrite-min-size: {default: 8mb, stock: 64mb, draw: [16kb], help: "a smaller append-only file is not rewritten"}
  repl-backlog-size: {default: 1048576, from: 16384, to: 1073741824, draw: [16384], help: bytes of recent writes kept for replicas; one that misses more needs a full resynchronization}
  repl-diskless-load: {default: disabled, one-of: [disabled, on-empty-db, swapdb], draw: [on-empty-db, swapdb], help: "whether a replica loads a snapshot straight from the socket, which Redis calls experimental"}
  repl-diskless-sync: {default: "yes", one-of: ["yes", "no"], draw: ["yes", "no"], help: whether a master sends a snapshot without writing it to its disk}
  repl-diskless-sync-delay: {default: 0, stock: 5, from: 0, to: 600, help: seconds that a master waits for more replicas before it sends a snapshot}
  aof-use-rdb-preamble: {default: "yes", one-of: ["yes", "no"], draw: ["yes", "no"], help: whether a rewritten append-only file begins with an RDB snapshot}
  down-after.ms: {default: 1000, stock: 30000, from: 100, to: 600000, help: time without a response before a Sentinel considers a server down}
  failover-timeout.ms: {default: 5000, stock: 180000, from: 100, to: 3600000, help: time after which a Sentinel gives up a failover; it tries again after twice that}
  min-replicas-to-write:
    default: 0
    from: 0
    to: 8
    help: replicas that must have responded within a second, or the master refuses writes

server:
  version: [redis-server, --version]
  files:
    # A replica exits when its disk is full. The memory test that it runs first can end in a segmentation fault.
    redis.conf: |
      bind {addr}
      port 6379
      dir {data}
      protected-mode no
      appendonly {set.appendonly}
      appendfsync {set.appendfsync}
      auto-aof-rewrite-percentage {set.auto-aof-rewrite-percentage}
      auto-aof-rewrite-min-size {set.auto-aof-rewrite-min-size}
      save "{set.save}"
      repl-diskless-load {set.repl-diskless-load}
      aof-use-rdb-preamble {set.aof-use-rdb-preamble}
      repl-backlog-size {set.repl-backlog-size}
      repl-diskless-sync {set.repl-diskless-sync}
      repl-diskless-sync-delay {set.repl-diskless-sync-delay}
      crash-memcheck-enabled no
      replica-announce-ip {addr}
      min-replicas-to-write {set.min-replicas-to-write}
      min-replicas-max-lag 1
      {role}
    sentinel.conf: |
      bind {addr}
      port 26379
      dir {data}
      protected-mode no
      sentinel monitor main {first.addr} 6379 {majority}
      sentinel announce-ip {addr}
      sentinel down-after-milliseconds main {set.down-after.ms}
      sentinel failover-timeout main {set.failover-timeout.ms}
    backup.sh: |
      # Arguments: the number of replicas, and the directory of the backup.
      cli() {{ redis-cli -h {addr} "$@" 2>&1 | tr -d '\r'; }}
      fail() {{ echo "$*" >&2; exit 1; }}
      # A deposed master still accepts writes. If every replica acknowledges a message, none has been promoted.
      probe=$(printf 'PUBLISH backup probe\nWAIT %s 2000\nINFO replication\n' "$1" | cli)
      acks=$(echo "$probe" | sed -n 2p)
      [ "$acks" = "$1" ] || fail "cannot prove that this server is the master: WAIT for $1 replicas returned: $acks"
      replid=$(echo "$probe" | grep '^master_replid:') || fail "the server does not respond"
      # A save that is already running began too early.
      until reply=$(cli BGSAVE); [ "$reply" = "Background saving started" ]; do
        case $reply in *"in progress"* | *"child process"*) sleep 0.1 ;; *) fail "BGSAVE: $reply" ;; esac
      done
      while info=$(cli INFO); echo "$info" | grep -qx rdb_bgsave_in_progress:1; do sleep 0.1; done
      # A restart or a resynchronization aborts the save and leaves the status `ok`, but changes the replication id.
      echo "$info" | grep -qx "$replid" || fail "the server was restarted or demoted during BGSAVE"
      echo "$info" | grep -qx rdb_last_bgsave_status:ok || fail "BGSAVE failed"
      cp "{data}/dump.rdb" "$2"
  first-or-others:
    role: {first: "", others: "replicaof {first.addr} 6379"}
  start: [redis-server, "{dir}/redis.conf"]
  helpers:
    sentinel: [redis-server, "{dir}/sentinel.conf", --sentinel]
  ready:
    port: 26379
    redis: [INFO, sentinel]
    ok:
      # A Sentinel that was stalled for two seconds enters TILT mode and starts no failover for half a minute.
      field.sentinel_tilt: 0
      field.master0: "name=main,status=ok,address=*,slaves={others},sentinels={count}"
  status:
    - redis: [INFO, replication]
      reports: {applied: field.master_repl_offset}
    - port: 26379
      redis: [SENTINEL, GET-MASTER-ADDR-BY-NAME, main]
      is-leader: {json.0: "{addr}"}
      reports: {leader: json.0}
  transfer: {port: 26379, redis: [SENTINEL, FAILOVER, main]}

logs:
  alarms: ["== CRITICAL =="]
  background:
    - {failed: Background AOF rewrite terminated with error, succeeded: Background AOF rewrite finished successfully}
    - {failed: Background saving error, succeeded: Background saving terminated with success}

snapshots:
  # The line begins with MASTER in Redis, and with PRIMARY in Valkey.
  installed: ["<-> REPLICA sync: Finished with success"]
  retains: "{set.repl-backlog-size}"

# The files of a new node name the first server as the master. If that one started empty, its replicas would copy it.
wipe:
  prepare:
    - command: [sed, -i, -e, "$a replicaof {leader.addr} 6379", -e, /^replicaof/d, "{dir}/redis.conf"]
    - command: [sed, -i, "s/^sentinel monitor main [^ ]*/sentinel monitor main {leader.addr}/", "{dir}/sentinel.conf"]

backup:
  needs: [redis-cli]
  package: redis-tools
  full: {command: [sh, "{dir}/backup.sh", "{others}", "{backup}"]}
  # With `appendonly yes`, Redis ignores dump.rdb and starts empty. An RDB file is also a valid append-only file.
  restore: {command: [cp, "{backup}/dump.rdb", "{data}/appendonly.aof"]}

maintenance:
  # ERR: a rewrite is under way already.
  rewrite: {every: 60m, servers: each, requests: {redis: [BGREWRITEAOF], ok: {error: [null, ERR]}}}
  save: {target: any, servers: target, requests: {redis: [BGSAVE, SCHEDULE], ok: {error: [null, ERR]}}}
  disconnect-replicas: {target: leader, servers: target, requests: {redis: [CLIENT, KILL, TYPE, replica]}}

# Its keys begin with `t:`.
traffic:
  hash:
    draw: {field: {from: 1, to: 200}}
    requests: {redis: [HINCRBY, "t:hash", "{field}", 1]}
  sorted-set:
    draw: {member: {from: 1, to: 200}, score: {from: 1, to: 1000}}
    requests: [{redis: [ZADD, "t:scores", "{score}", "{member}"]}, {redis: [ZREMRANGEBYRANK, "t:scores", 150, -1]}]
  random-removal:
    draw: {member: {from: 1, to: 50}}
    requests: [{redis: [SADD, "t:set", "{member}", "-{member}"]}, {redis: [SPOP, "t:set"]}]
  expiry:
    # Nothing expires during a run, since that would change an idle cluster.
    draw: {seconds: {from: 86400, to: 99999}}
    requests: {redis: [SET, "t:expiring", "{seconds}", EX, "{seconds}"]}
  consumer-group:
    draw: {consumer: [a, b]}
    requests:
      - {redis: [XGROUP, CREATE, "t:stream", group, 0, MKSTREAM], ok: {error: [null, BUSYGROUP]}}
      - {redis: [XADD, "t:stream", MAXLEN, 20, "*", for, "{consumer}"]}
      - {redis: [XREADGROUP, GROUP, group, "{consumer}", COUNT, 1, STREAMS, "t:stream", ">"]}
  function:
    draw: {result: [1, 2]}
    requests: {redis: [FUNCTION, LOAD, REPLACE, "#!lua name=traffic\nredis.register_function('f', function() return {result} end)"]}
  script:
    # Half of them fail after their first writes, which stay. The hash must exist, or INCR would make it a string.
    draw: {key: ["t:counter", "t:hash"]}
    requests:
      redis: [EVAL, "redis.call('HSETNX', KEYS[3], 0, 0) redis.call('INCR', KEYS[1]) return redis.call('INCR', KEYS[2])", 3, "t:counter", "{key}", "t:hash"]
      ok: {error: [null, WRONGTYPE, ERR]}

digest:
  key-count: {redis: [DBSIZE], value: json}
  hash: {redis: [HVALS, "t:hash"], value: json}
  sorted-set: {redis: [ZRANGE, "t:scores", 0, -1, WITHSCORES], value: json}
  set: {redis: [SMEMBERS, "t:set"], value: json}
  counter: {redis: [GET, "t:counter"], value: json}
  expiry: {redis: [PEXPIRETIME, "t:expiring"], ok: {error: [null, ERR]}, value: json}
  stream: {redis: [XRANGE, "t:stream", "-", "+"], value: json}
  functions: {redis: [FUNCTION, LIST, WITHCODE], ok: {error: [null, ERR]}, value: json}

# A master waits for up to 10 s for its replicas when it stops. A value may have 512 MiB.
limits: {value-size: 1MiB, shutdown: 30s}
cluster:
  single-server: true
  clients: leader
  # A Sentinel asks each server for its role every 10 s, and only then demotes an old master. By default, its full
  # synchronization begins 5 s later.
  failure-detection: {timeout: "{set.down-after.ms}ms", about: "Sentinel's down-after-milliseconds", demotion: 16s}

trade-offs:
  asynchronous-replication:
    about: A promoted replica may lack acknowledged writes, and the old master serves until a Sentinel demotes it
    source: https://redis.io/docs/latest/operate/oss_and_stack/management/sentinel/
    anomaly: failover-loss
    afterwards: 30s

# A failover is not declared here: a master that has been replaced goes on acknowledging writes, for no stated time.
durability:
  may-lose:
    # One second as a rule. While a sync is running, Redis keeps writes in memory for up to two.
    - when: {appendfsync: everysec}
      at: [kill, power-loss]
      servers: returning-leader # Its replicas then copy it. What a failover loses is not declared.
      again: true
      time: 2s
      source: &persistence https://redis.io/docs/latest/operate/oss_and_stack/management/persistence/
    - when: {appendfsync: "no"}
      at: [power-loss]
      servers: returning-leader
      again: true
      source: *persistence

tuning:
  store-defaults: {auto-aof-rewrite-percentage: 100}
  checkpoint-files: "appendonlydir/*.base.*"
  log-files: "appendonlydir/*.incr.aof"
  backup-file: dump.rdb
  # DBSIZE would count only the first database.
  key-count:
    redis: [EVAL, "local n = 0 for keys in redis.call('INFO', 'keyspace'):gmatch(':keys=(%d+)') do n = n + keys end return n", 0]
    value: json
  batch: {size: 256, each: ["{key}", "{value}"], request: {redis: [MSET]}}
  pipeline: {redis: [SET, "{key}", "{value}"]}

operations:
  read: {redis: [GETEX, "{key}"], value: json}
  write: {redis: [SET, "{key}", "{value}"]}
  cas:
    redis:
      - EVAL
      - if redis.call('GET', KEYS[1]) ~= ARGV[1] then return 0 end redis.call('SET', KEYS[1], ARGV[2]) return 1
      - 1
      - "{key}"
      - "{from}"
      - "{to}"
    ok: {json: 1}
    fail: {json: 0}
  delete: {redis: [DEL, "{key}"]}
  concat: {redis: [APPEND, "{key}", "{value}"]}
  append: {redis: [RPUSH, "{key}", "{value}"]}
  batch:
    redis: [EVAL, "redis.call('RPUSH', KEYS[1], ARGV[1]) return redis.call('RPUSH', KEYS[2], ARGV[1])", 2, "{key}", "{other}", "{value}"]
  list:
    redis: [EVAL, "#!lua\nreturn redis.call('LRANGE', KEYS[1], 0, -1)", 1, "{key}"]
    value: json
  add: {redis: [INCRBY, "{key}", "{value}"]}
  add-element: {redis: [SADD, "{key}", "{value}"]}
  remove-element: {redis: [SREM, "{key}", "{value}"]}
  elements:
    redis: [EVAL, "#!lua\nreturn redis.call('SMEMBERS', KEYS[1])", 1, "{key}"]
    value: json
  enqueue: {redis: [RPUSH, "{key}", "{value}"]}
  dequeue: {redis: [LPOP, "{key}"], value: json}
  push: {redis: [LPUSH, "{key}", "{value}"]}
  pop: {redis: [LPOP, "{key}"], value: json}
  publish: {redis: [XADD, "{key}", "0-*", value, "{value}"]}
  watch:
    redis: [XRANGE, "{key}", "0-{from}", +, COUNT, 1000]
    events: {each: json, position: json.0, value: json.1.1}
  generate: {redis: [INCR, "{key}"], value: json}

local-reads:
  read: {redis: [GET, "{key}"], value: json}
  list: {redis: [LRANGE, "{key}", 0, -1], value: json}
  elements: {redis: [SMEMBERS, "{key}"], value: json}

fail:
  error: [READONLY, NOREPLICAS, LOADING, MASTERDOWN, MISCONF, WRONGTYPE, ERR, OOM, NOAUTH, NOPERM]
