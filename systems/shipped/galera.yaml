# MariaDB with Galera: every server takes writes, and a commit is certified against those of the others.
system: galera
about: MariaDB with Galera, whose servers all take writes
written-for: "10.11, Galera 26.4"
package: mariadb-server galera-4 rsync lsof python3
port: 3306
# After a crash of all servers, the last primary component forms again only when all its members have returned.
cluster: {restart: all-nodes}

settings:
  snapshot-isolation:
    default: true
    # Before MariaDB 11.6.
    stock: false
    keep-default: true
    one-of: [true, false]
    help: "innodb_snapshot_isolation, which needs MariaDB 10.11.8 or newer; false: a transaction may overwrite what was committed after it had read; true: updates may still be lost between servers"
  sync-wait: {default: 1, stock: 0, keep-default: true, one-of: [0, 1], help: "wsrep_sync_wait; 0: reads don't wait for what other servers have committed"}
  flush: {default: 1, one-of: [0, 1, 2], help: "innodb_flush_log_at_trx_commit; 1: each commit is synced"}
  buffer-pool.mib: {default: 64, stock: 128, from: 8, to: 1000000, help: innodb_buffer_pool_size}
  redo-log.mib: {default: 16, stock: 96, from: 4, to: 1000000, help: innodb_log_file_size}
  gcache.mib: {default: 32, stock: 128, from: 1, to: 1000000, help: "gcache.size: recent writes that are kept for a returning server"}
  keepalive.seconds: {default: "0.3", stock: "1", help: "evs.keepalive_period: time between two heartbeats"}
  check.seconds: {default: "0.3", stock: "0.5", help: "evs.inactive_check_period: time between two checks for silent servers"}
  suspect.seconds: {default: 2, stock: 5, from: 1, to: 3600, help: "evs.suspect_timeout: silence after which a server is suspected"}
  inactive.seconds: {default: 4, stock: 15, from: 1, to: 3600, help: "evs.inactive_timeout: silence after which a server is removed, even if others still hear it"}

server:
  version: [mariadbd, --version]
  user: unprivileged
  needs: [mariadb-install-db, /usr/lib/galera/libgalera_smm.so, rsync, lsof, python3]
  files:
    my.cnf: |
      [mysqld]
      datadir={data}
      bind-address={addr}
      port=3306
      socket=socket
      pid-file={data}/pid
      skip-grant-tables
      skip-name-resolve
      max_connections=500
      binlog_format=ROW
      innodb_autoinc_lock_mode=2
      innodb_buffer_pool_size={set.buffer-pool.mib}M
      innodb_log_file_size={set.redo-log.mib}M
      innodb_flush_log_at_trx_commit={set.flush}
      innodb_snapshot_isolation={set.snapshot-isolation}
      wsrep_on=ON
      wsrep_provider=/usr/lib/galera/libgalera_smm.so
      wsrep_cluster_name=main
      wsrep_cluster_address=gcomm://{peers}
      wsrep_node_name={node}
      wsrep_node_address={addr}
      wsrep_sst_method=rsync
      wsrep_sync_wait={set.sync-wait}
      wsrep_notify_cmd={dir}/notify.sh
      wsrep_provider_options="gmcast.listen_addr=tcp://{addr:4567};ist.recv_addr={addr:4568};gcache.size={set.gcache.mib}M;evs.keepalive_period=PT{set.keepalive.seconds}S;evs.inactive_check_period=PT{set.check.seconds}S;evs.suspect_timeout=PT{set.suspect.seconds}S;evs.inactive_timeout=PT{set.inactive.seconds}S"
    # Starts as after a power loss of the cluster: the members reconnect, and all copy the data of the first, which alone has
    # any.
    data/gvwstate.dat: |
      my_uuid: 1000000{number}-0000-11ee-8000-00000000000{number}
      #vwbeg
      view_id: 3 10000001-0000-11ee-8000-000000000001 1
      bootstrap: 0
      {members}
      #vwend
    grastate.dat: |
      # GALERA saved state
      version: 2.1
      uuid: 00000000-0000-11ee-8000-000000000000
      seqno: 0
      safe_to_bootstrap: 0
    tables.sql: |
      CREATE TABLE test.kv (k bigint PRIMARY KEY, v mediumtext NOT NULL) ENGINE=InnoDB;
    # The server calls it when its own state changes, or the members of the cluster do.
    notify.sh: |
      #!/bin/sh
      while [ $# -gt 1 ]; do
        case $1 in
          --status) state=$2 ;;
          --members) members=$2 ;;
        esac
        shift 2
      done
      # Every active member reports the first member as the leader.
      case $state in synced | donor) first=${{members#*/}} ;; esac
      echo "first=${{first%%/*}}" > {dir}/state/next
      echo "members=$(echo "$members" | tr , '\n' | grep -c /)" >> {dir}/state/next
      case $state in disconnect*) echo "left=yes" >> {dir}/state/next ;; esac
      mv {dir}/state/next {dir}/state/now
  lists:
    members: {each: "member: 1000000{peer.number}-0000-11ee-8000-00000000000{peer.number} 0", join: "\n"}
    peers: {each: "{peer:4567}"}
  first-or-others:
    create:
      first: "mariadb-install-db --no-defaults --datadir={data} --extra-file={dir}/tables.sql && cp {dir}/grastate.dat {data}"
      others: "true"
  prepare:
    - [mkdir, -p, "{dir}/state"]
    - [chmod, +x, "{dir}/notify.sh"]
    - [sh, -c, "if [ {state} = new ]; then {create}; fi"]
  # The script first recovers the server's position. Without that, a killed server would count as empty.
  start: [mariadbd-safe, "--defaults-file={dir}/my.cnf", "--log-error={dir}/mariadb.log"]
  helpers:
    state: [sh, -c, "rm -f {dir}/state/now; exec python3 -m http.server 8080 --bind {addr} --directory {dir}/state"]
  ready: {port: 8080, get: /now, ok: {field.first: "n*", field.members: "{count}"}}
  # Galera has no leader. The first member is treated as one, so that faults can target it.
  status:
    port: 8080
    get: /now
    # A server that cannot apply a commit leaves the cluster until it is restarted, which happens only if its status fails.
    ok: {status: 200, field.left: null}
    is-leader: {field.first: "{node}"}
    reports: {leader: field.first}

snapshots:
  # A running server cannot receive a state snapshot transfer (SST) by rsync, and aborts if it needs one.
  absence: kill
  # The size of the gcache, from which a server gets an incremental transfer (IST) instead.
  retains: 32MiB
  log-file: mariadb.log
  installed: ["SST completed on joiner"]

# An empty server joins by itself and receives an SST. It must not claim to be a member of the initial view.
wipe:
  prepare: {command: [rm, -f, "{data}/gvwstate.dat"]}

backup:
  package: mariadb-client
  needs: [mariadb]
  full:
    # This read waits for all earlier commits, whatever `sync-wait` is, and fails outside the primary component.
    - command: [mariadb, --no-defaults, "--host={addr}", "--execute=SET wsrep_sync_wait = 1; SELECT 1 FROM test.kv LIMIT 0"]
    # Galera does not support LOCK TABLES.
    - command: [mariadb-dump, --no-defaults, "--host={addr}", --single-transaction, --skip-add-locks, "--result-file={backup}/test.sql", test]
  load:
    command: [sh, -c, 'mariadb --no-defaults --host={addr} test < "$0"', "{backup}/test.sql"]

client:
  program: [python3, -S, galera.py]
  operations: [read, write, cas, append, list, txn]
  local-reads: [read, list]
