# SQLite, through the module that comes with Python.
system: sqlite
about: an embedded SQL database
written-for: "3.40"
package: python3

defaults: {rate: 120, clients: 4, prefill: 16KiB, status_every: 250ms, min_ops: 100}

settings:
  journal_mode: {default: wal, one-of: [wal, truncate, persist, delete, memory, "off"], help: "with memory and off, a crash may corrupt the database"}
  synchronous: {default: full, one-of: [extra, full, normal, "off"], help: "normal: the WAL is synced only before a checkpoint; off: a power loss may corrupt the database"}
  wal_autocheckpoint: {default: 1000, line: "PRAGMA wal_autocheckpoint={value}", from: 1, to: 10000000, means: interval-entries, help: pages of WAL between two checkpoints}
  sync-at-start:
    default: true
    one-of: [true, false]
    help: "whether the program syncs the WAL before it opens it; SQLite does not, so an unacknowledged commit can be read after a crash and still be lost"
  on-error: {default: exit, one-of: [exit, continue], help: what the program does when the engine reports an error}

library:
  program:
    - python3
    - -S
    - "{dir}/sqlite_store.py"
    - "{data}/db"
    - synchronous={set.synchronous}
    - journal_mode={set.journal_mode}
    - wal_autocheckpoint={set.wal_autocheckpoint}
  operations: [read, write, cas, append, list, txn]

server:
  version: [python3, -S, -c, "import sqlite3; print('SQLite', sqlite3.sqlite_version)"]
  environment: {ON_ERROR: "{set.on-error}", SYNC_AT_START: "{set.sync-at-start}"}
  startup-timeout: 5s

durability:
  may-lose:
    - when: {journal_mode: wal, synchronous: normal}
      at: [power-loss]
      source: &synchronous https://sqlite.org/pragma.html#pragma_synchronous
    # In these modes a commit ends with an unsynced removal of the journal, which may return and roll it back.
    - {when: {journal_mode: delete, synchronous: full}, at: [power-loss], writes: 1, source: *synchronous}
    - {when: {journal_mode: delete, synchronous: normal}, at: [power-loss], writes: 1, source: *synchronous}
    - {when: {journal_mode: truncate, synchronous: normal}, at: [power-loss], writes: 1, source: *synchronous}
  sync: {client: [checkpoint]}

integrity: {client: [check], ok: {json: ok}}

maintenance:
  vacuum: {requests: {client: [sql, VACUUM]}}

backup:
  full: {client: [sql, "VACUUM INTO ?", "{backup}/db"]}
  restore: {command: [sh, -c, 'cp "$0/db" "$1" && sync "$1/db" "$1"', "{backup}", "{data}"]}
