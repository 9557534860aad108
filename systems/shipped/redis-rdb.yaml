# One Redis or Valkey server with its default kind of persistence: RDB snapshots, and no append-only file.
system: redis-rdb
about: one Redis server with RDB snapshots alone, for `tune`; a crash loses the writes since the last one
written-for: "7.0"
package: redis-server
port: 6379

defaults: {nodes: 1}

settings:
  save: {default: "10 1", stock: "60 10000 300 100 3600 1", line: "save {value}", help: "when a snapshot is written: SECONDS CHANGES, as in redis.conf; empty: never", means: interval-seconds-changes}
  rdbcompression: {default: "yes", one-of: ["yes", "no"], draw: ["no"], help: whether strings in a snapshot are compressed}

server:
  version: [redis-server, --version]
  files:
    redis.conf: |
      bind {addr}
      port 6379
      dir "{data}"
      protected-mode no
      appendonly no
      save "{set.save}"
      rdbcompression {set.rdbcompression}
      crash-memcheck-enabled no
  start: [redis-server, "{dir}/redis.conf"]
  ready: {redis: [INFO, persistence], ok: {field.loading: 0}}
  status: {redis: [INFO, replication], is-leader: {field.role: master}}

backup:
  full:
    - redis: [SAVE]
    - command: [cp, "{data}/dump.rdb", "{backup}"]
  restore: {command: [cp, "{backup}/dump.rdb", "{data}"]}

maintenance:
  save:
    requests: {redis: [BGSAVE, SCHEDULE], ok: {error: [null, ERR]}}
    settled: {redis: [INFO, persistence], ok: {field.rdb_bgsave_in_progress: 0}}

limits: {shutdown: 30s}

durability:
  may-lose:
    - at: [kill, power-loss]
      source: https://redis.io/docs/latest/operate/oss_and_stack/management/persistence/
  sync: {redis: [SAVE]}

tuning:
  checkpoint-files: dump.rdb
  backup-file: dump.rdb
  # DBSIZE would count only the first database.
  key-count:
    redis: [EVAL, "local n = 0 for keys in redis.call('INFO', 'keyspace'):gmatch(':keys=(%d+)') do n = n + keys end return n", 0]
    value: json
  batch: {size: 256, each: ["{key}", "{value}"], request: {redis: [MSET]}}

operations:
  read: {redis: [GET, "{key}"], value: json}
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
  append: {redis: [RPUSH, "{key}", "{value}"]}
  batch:
    redis: [EVAL, "redis.call('RPUSH', KEYS[1], ARGV[1]) return redis.call('RPUSH', KEYS[2], ARGV[1])", 2, "{key}", "{other}", "{value}"]
  list: {redis: [LRANGE, "{key}", 0, -1], value: json}

fail:
  error: [LOADING, MISCONF, WRONGTYPE, ERR, OOM]
