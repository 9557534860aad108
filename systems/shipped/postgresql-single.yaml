# One PostgreSQL server without replication. Its settings have PostgreSQL's own names and defaults.
system: postgresql-single
about: one PostgreSQL server, for its crash recovery and for `tune`
written-for: "15"
package: postgresql python3
port: 5432

defaults: {nodes: 1}

settings:
  max_wal_size: {default: 1073741824, line: "max_wal_size = {value|mib}MB", from: 33554432, to: 1000000000000, means: interval-bytes, whichever-first: true, help: bytes of WAL by which a checkpoint is complete}
  checkpoint_timeout: {default: 300, line: "checkpoint_timeout = {value}s", from: 30, to: 86400, means: interval-seconds, whichever-first: true, help: seconds between two checkpoints}
  shared_buffers: {default: 128MB, help: size of the buffer pool}
  synchronous_commit: {default: "on", one-of: ["on", "off"], help: whether a commit waits until its WAL is synced}
  isolation: {default: serializable, stock: read committed, keep-default: true, one-of: [serializable, repeatable read, read committed], help: isolation level of all transactions}

server:
  paths: ["/usr/lib/postgresql/*/bin"]
  version: [postgres, --version]
  user: unprivileged
  files:
    pg_hba.conf: host all all all trust
  prepare:
    - [initdb, "--pgdata={data}/postgresql", --username=postgres, --encoding=UTF8, --locale=C, --auth=trust]
  start:
    - postgres
    - -D
    - "{data}/postgresql"
    # The configuration in a directory of `tune --from` may name the original.
    - --data-directory={data}/postgresql
    - --listen-addresses={addr}
    - --unix-socket-directories=
    - --hba-file={dir}/pg_hba.conf
    - --max-connections=200
    # The default would leave files in /dev/shm after a kill.
    - --dynamic-shared-memory-type=sysv
    - --max-wal-size={set.max_wal_size}B
    - --checkpoint-timeout={set.checkpoint_timeout}
    - --shared-buffers={set.shared_buffers}
    - --synchronous-commit={set.synchronous_commit}
  ready: {client: [ping]}
  startup-timeout: 40s

maintenance:
  checkpoint: {every: 1h, command: [psql, "--host={addr}", --username=postgres, --no-psqlrc, --command=VACUUM, --command=CHECKPOINT]}

durability:
  may-lose:
    # Three times wal_writer_delay.
    - when: {synchronous_commit: "off"}
      at: [kill, power-loss]
      time: 600ms
      source: https://www.postgresql.org/docs/15/wal-async-commit.html
  sync: {command: [psql, "--host={addr}", --username=postgres, --no-psqlrc, --command=CHECKPOINT]}

tuning:
  store-defaults: {max_wal_size: 1073741824, checkpoint_timeout: 300}
  log-bytes:
    - psql
    - --host={addr}
    - --username=postgres
    - -XAtc
    - SELECT pg_current_wal_insert_lsn() - redo_lsn FROM pg_control_checkpoint()
  # The copy must not archive, log or wait for anything outside its directory. initdb names the superuser after whoever runs it,
  # so the clients' role may be missing. A statement that fails, because its object exists, does not end the session.
  prepare-copy:
    command:
      - sh
      - -ec
      - |
        cd "$0"
        rm -f postmaster.pid standby.signal recovery.signal
        touch postgresql.conf
        cat >> postgresql.auto.conf <<END

        port = {port}
        ssl = off
        archive_mode = off
        logging_collector = off
        external_pid_file = 'external.pid'
        synchronous_standby_names = ''
        END
        postgres --single -D "$0" --data-directory="$0" --shared-buffers="$1" --dynamic-shared-memory-type=sysv template1 <<END
        CREATE ROLE postgres
        ALTER ROLE postgres SUPERUSER LOGIN
        CREATE DATABASE postgres
        END
      - "{data}/postgresql"
      - "{set.shared_buffers}"
  batch: {size: 4000, each: ["{key}", "{value}"], request: {client: [write-batch, "{batch}"]}}

client:
  program: [python3, -S, postgresql.py, "{set.isolation}", primary]
  operations: [read, write, cas, append, list, txn]
