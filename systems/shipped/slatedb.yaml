# SlateDB, through its Python module: `python3 -m pip install slatedb`. Each write waits until it is durable.
system: slatedb
about: an embedded key-value store whose log-structured merge tree is in S3
written-for: "0.12, 0.17"
package: python3

# A zombie's response must arrive in time to count.
defaults: {rate: 40, clients: 8, prefill: 16KiB, status_every: 250ms, min_ops: 50, deadline: 15s}

settings:
  flush.ms: {default: 5, stock: 100, from: 1, to: 10000, help: "time between two uploads of the log"}
  memtable.bytes: {default: 65536, stock: 67108864, from: 1024, to: 10000000000, means: interval-bytes, help: "size at which the memtable is uploaded"}
  table.bytes: {default: 268435456, from: 1024, to: 10000000000, draw: [1024], help: maximum size of a compacted table}
  l0.tables: {default: 8, from: 5, to: 1000, draw: [5], help: number of tables in level 0 at which flushes wait for a compaction}
  filter.keys: {default: 1000, from: 0, to: 1000000, draw: [1], help: number of keys from which a table has a Bloom filter}
  lib: {default: "", variable: PYTHONPATH, help: "the directory that SlateDB is installed in; PYTHONPATH if that is set"}
  min-age.seconds: {default: 0, stock: 300, from: 0, to: 86400, help: age from which the collector deletes obsolete logs and manifests}

bucket:
  writers: fenced
  retention: {setting: min-age.seconds, store-default: 300}

library:
  program: [python3, "{dir}/slatedb_store.py", "{set.flush.ms}", "{set.memtable.bytes}", "{set.min-age.seconds}", "{set.table.bytes}", "{set.l0.tables}", "{set.filter.keys}"]
  operations: [read, write, cas, append, list, txn]

server:
  version: [python3, -c, "import importlib.metadata as m, sys; sys.path[:1] = sys.argv[1].split(':'); print('SlateDB', m.version('slatedb'))", "{set.lib}"]
  environment: {PYTHONPATH: "{set.lib}", CLOUD_PROVIDER: aws, NO_COLOR: "1", SLATEDB_UNIFFI_RUNTIME_THREADS: "2"}
  slow-response-threshold: 500ms

maintenance:
  flush: {requests: {client: [flush]}}

traffic:
  clone:
    draw: {open-as: [writer, reader]}
    requests: {client: [clone, "{open-as}"]}
  clone-range:
    # The range begins at this percentile of the keys, and has that many of them.
    draw: {start: {from: 0, to: 99}, keys: [0, 20]}
    requests: {client: [clone-range, writer, "{start}", "{keys}"]}
  reader:
    draw: {through: [reader, snapshot]}
    requests: {client: [read-apart, "{through}"]}

logs: {forbid: ["wrong clone:", "wrong read:"]}
