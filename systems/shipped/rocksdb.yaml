# RocksDB, through the C API of its shared library.
system: rocksdb
about: an embedded key-value store on a log-structured merge tree
written-for: "7.8"
package: librocksdb-dev python3

defaults: {rate: 200, clients: 5, prefill: 64KiB, min_ops: 100}

settings:
  sync: {default: false, one-of: [false, true], help: "whether each write is synced (WriteOptions::sync)"}
  write_buffer_size: {default: 1048576, stock: 67108864, line: "write_buffer_size={value}", from: 65536, to: 10000000000, means: interval-bytes, help: "size at which a memtable is flushed"}
  options: {default: "", help: "further options, as in `wal_recovery_mode=kAbsoluteConsistency;max_manifest_file_size=4096`"}
  backup.method: {default: engine, one-of: [engine, checkpoint], help: whether BackupEngine or Checkpoint takes the backups}
  library: {default: "", help: "the path of librocksdb.so or of its installation prefix, if that is not /usr"}
  on-error: {default: exit, one-of: [exit, continue], help: what the program does when the engine reports an error}

library:
  program:
    - python3
    - -S
    - "{dir}/rocksdb_store.py"
    - "{set.library}"
    - "{data}"
    - "{set.sync}"
    - write_buffer_size={set.write_buffer_size};db_log_dir={dir}/info;keep_log_file_num=3;{set.options}
  operations: [read, write, cas, append, list, txn]

server:
  environment: {ON_ERROR: "{set.on-error}"}
  startup-timeout: 10s
  scratch: [info, staging]

durability:
  may-lose:
    - when: {sync: false}
      at: [power-loss]
      source: https://github.com/facebook/rocksdb/wiki/WAL-Recovery-Modes
  sync: {client: [sync]}

integrity: {client: [check], ok: {json: ok}}

maintenance:
  compact: {requests: {client: [compact]}}

backup:
  full: {client: [back-up, "{set.backup.method}", "{dir}/staging", "{backup}"]}
  incremental: {client: [back-up, "{set.backup.method}", "{dir}/staging", "{backup}", "{base}"]}
  restore: {command: [python3, -S, "{dir}/rocksdb_store.py", "{set.library}", "{data}", restore, "{backup}"]}
