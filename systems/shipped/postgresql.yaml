# PostgreSQL with Patroni, which elects the primary by means of an etcd on each node.
system: postgresql
about: PostgreSQL with streaming replication, failed over by Patroni
written-for: "15, Patroni 3.0"
package: patroni postgresql etcd-server
port: 5432

settings:
  isolation: {default: serializable, stock: read committed, keep-default: true, one-of: [serializable, repeatable read, read committed], help: isolation level of all transactions}
  reads: {default: primary, one-of: [primary, any], help: "any: standbys serve reads too, from what they have received so far; not with isolation=serializable"}
  synchronous: {default: true, stock: false, keep-default: true, one-of: [true, false], help: a commit waits until a standby has it}
  ttl.seconds: {default: 20, stock: 30, from: 1, to: 3600, help: time after which Patroni replaces a silent primary}
  loop-wait.seconds: {default: 2, stock: 10, from: 1, to: 3600, help: time between two checks by Patroni}
  retry-timeout.seconds: {default: 4, stock: 10, from: 1, to: 3600, help: time for which Patroni retries a request}
  checkpoint.seconds: {default: 30, stock: 300, from: 30, to: 86400, help: time between two checkpoints, means: interval-seconds}

server:
  paths: ["/usr/lib/postgresql/*/bin"]
  version: [postgres, --version]
  user: unprivileged
  files:
    patroni.yml: |
      scope: main
      name: {node}
      restapi: {{listen: "{addr:8008}", connect_address: "{addr:8008}"}}
      etcd3: {{hosts: "{stores}"}}
      bootstrap:
        dcs:
          ttl: {set.ttl.seconds}
          loop_wait: {set.loop-wait.seconds}
          retry_timeout: {set.retry-timeout.seconds}
          # Otherwise Patroni 4 keeps the slot of an absent replica, and so its WAL, for 30 minutes.
          member_slots_ttl: 0
          synchronous_mode: {set.synchronous}
          postgresql:
            # A deposed primary has WAL that the new one lacks, and rejoins only if it is rewound or cloned again.
            use_pg_rewind: true
            remove_data_directory_on_rewind_failure: true
            remove_data_directory_on_diverged_timelines: true
            parameters:
              max_connections: 200
              checkpoint_timeout: {set.checkpoint.seconds}s
        initdb: [{{encoding: UTF8}}, {{locale: C}}]
      postgresql:
        listen: "{addr:5432}"
        connect_address: "{addr:5432}"
        data_dir: {data}/postgresql
        # The default shared memory would leave files in /dev/shm after a kill.
        parameters: {{unix_socket_directories: "", dynamic_shared_memory_type: sysv}}
        pg_hba: [host all all all trust, host replication all all trust]
        authentication: {{superuser: {{username: postgres}}, replication: {{username: replicator}}}}
        create_replica_methods: [clone]
        clone: {{command: 'sh "{dir}/clone.sh"'}}
    # Patroni neither starts nor removes a half-copied data directory, so the copy gets its name when it is complete.
    clone.sh: |
      set -e
      for option; do
        case $option in --connstring=*) primary=${{option#*=}} ;; esac
      done
      cd "{data}"
      rm -rf clone
      pg_basebackup --pgdata=clone --wal-method=stream --checkpoint=fast --dbname="$primary"
      mv -T clone postgresql
      sync .
    recycle-wal.sh: |
      set -e
      sql() {{ psql --host={addr} --username=postgres --no-psqlrc --quiet --tuples-only --no-align --command="$1"; }}
      [ "$(sql 'SELECT pg_is_in_recovery()')" = f ] || exit 0
      # A replica's slot retains its WAL. Patroni drops the slot when the replica's lease expires.
      while [ "$(sql 'SELECT count(*) FROM pg_replication_slots WHERE NOT temporary')" -ge {others} ]; do sleep 1; done
      # Patroni's wal_keep_size retains eight more segments. A segment is only switched if it has a record.
      for segment in $(seq 10); do sql "SELECT pg_create_restore_point('lag'), pg_switch_wal()"; done
      # The slots of the other replicas retain these segments until they have received them.
      for second in $(seq 20); do
        [ "$(sql 'SELECT count(*) FROM pg_replication_slots WHERE pg_current_wal_lsn() - restart_lsn > 16777216')" = 0 ] && break
        sleep 1
      done
      sql CHECKPOINT
    # Each backup records the segment in which the next increment begins, and the target of its recovery.
    backup.sh: |
      set -e
      cd "$1"
      base=$2
      export PGHOST={addr} PGUSER=postgres
      sql() {{ psql --no-psqlrc --tuples-only --no-align --command="$1"; }}
      # This commit fails on a standby, and a deposed primary gets no confirmation from its synchronous standby.
      lsn=$(sql "SELECT pg_logical_emit_message(true, 'backup', '')")
      if [ -z "$base" ]; then
        pg_basebackup --pgdata=. --format=tar --wal-method=stream --checkpoint=fast
        tar -tf pg_wal.tar | grep -x '[0-9A-F]*' | sort | tail -n 1 > segment
        echo recovery_target=immediate > target
        exit
      fi
      sql "SELECT pg_walfile_name('$lsn')" > segment
      if ! cmp --silent --bytes=8 segment "$base/segment"; then
        echo "The timeline has changed, so a new base backup is needed."
        exit 1
      fi
      # pg_receivewal resumes at the start of a partial segment.
      mkdir wal
      touch "wal/$(cat "$base/segment").partial"
      pg_receivewal --directory=wal --endpos="$lsn" --no-loop
      for file in wal/*; do
        gzip --fast < "$file" > "${{file%.partial}}.gz"
        rm "$file"
      done
      echo "recovery_target_lsn=$lsn" > target
    # Recovery shuts down at its target. All nodes are then equal standbys, and Patroni promotes one of them.
    restore.sh: |
      set -e
      mkdir -m 700 "{data}/postgresql"
      cd "{data}/postgresql"
      tar -xf "$1/base.tar"
      tar -xf "$1/pg_wal.tar" -C pg_wal
      touch recovery.signal
      # The configuration in the backup has the address and paths of another node.
      postgres -D . --config-file=/dev/null --listen-addresses={addr} --unix-socket-directories= --hot-standby=off \
        --restore-command="gunzip < '$1/wal/%f.gz' > %p" --"$(cat "$1/target")" --recovery-target-action=shutdown
      mv recovery.signal standby.signal
  lists:
    stores: {each: "{peer:2379}"}
    members: {each: "{peer}=http://{peer:2380}"}
  start: [patroni, "{dir}/patroni.yml"]
  helpers:
    etcd:
      - etcd
      - --name={node}
      - --data-dir={data}/etcd
      - --listen-client-urls=http://{addr:2379}
      - --advertise-client-urls=http://{addr:2379}
      - --listen-peer-urls=http://{addr:2380}
      - --initial-advertise-peer-urls=http://{addr:2380}
      - --initial-cluster={members}
      - --initial-cluster-state={state}
      - --initial-cluster-token={run}
      - --logger=zap
      - --log-level=warn
    # A crash during startup can leave an empty lock file, and PostgreSQL refuses to start until that is removed.
    unlock: [sh, -c, 'sleep 5; find "$0" -maxdepth 0 -empty -mmin +0.1 -delete 2> /dev/null; true', "{data}/postgresql/postmaster.pid"]
  ready: {port: 8008, get: /readiness}
  status:
    - port: 8008
      get: /patroni
      is-leader: {json.role: [master, primary]}
      reports: {term: json.timeline}
    - port: 8008
      get: /cluster
      reports: {leader: json.members.role=leader.name}
  # Patroni's lease has to run out before another server may lead.
  startup-timeout: 40s
  # Patroni chooses the successor: in synchronous mode it refuses all but the synchronous standby.
  transfer:
    port: 8008
    post: /switchover
    body: {leader: "{node}"}
    # For some seconds after a switchover there is none.
    fail: {status: 412}

snapshots:
  take: {command: [sh, "{dir}/recycle-wal.sh"]}
  installed: ["replica has been created using clone"]
  # Patroni does not clone a replica again by itself. This request is what `patronictl reinit` sends.
  stranded:
    logs: ["has already been removed"]
    repair: {port: 8008, post: /reinitialize, body: {force: true}}

# Patroni clones an empty replica by itself, but the node's etcd has forgotten its votes and must become a new member.
members:
  list: {port: 2379, post: /v3/cluster/member/list, body: {}, value: json.members.*.peerURLs.0}
  remove:
    - port: 8008
      post: /switchover
      body: {leader: "{target}"}
      ok: {text: ["Successfully switched over*", "leader name does not match"]}
    - command:
        - sh
        - -c
        - 'members=$(etcdctl "$0" member list) && for id in $(echo "$members" | grep -F "$1" | cut -d, -f1); do etcdctl "$0" member remove "$id"; done'
        - --endpoints=http://{addr:2379}
        - http://{target:2380}
  add:
    port: 2379
    post: /v3/cluster/member/add
    body: {peerURLs: ["http://{target:2380}"]}
    # The response to an earlier attempt may have been lost.
    ok: {json.message: [null, "*Peer URLs already exists"]}

# An increment is the WAL since the previous backup. It is archived by pg_receivewal, so other runs need no `archive_mode`.
backup:
  needs: [psql, pg_basebackup, pg_receivewal, tar, gzip]
  full:
    - {port: 8008, get: /primary}
    - command: [sh, "{dir}/backup.sh", "{backup}"]
  incremental:
    - {port: 8008, get: /primary}
    - command: [sh, "{dir}/backup.sh", "{backup}", "{base}"]
  restore: {command: [sh, "{dir}/restore.sh", "{backup}"]}

# `checkpoint.seconds` triggers the checkpoints. Standbys reject a vacuum, so it runs on the primary.
maintenance:
  vacuum: {every: 30s, command: [psql, "--host={addr}", --username=postgres, --command=VACUUM]}

cluster:
  clients: leader
  failure-detection: {timeout: "{set.ttl.seconds}s", about: "Patroni's ttl"}

client:
  program: [python3, -S, postgresql.py, "{set.isolation}", "{set.reads}"]
  operations: [read, write, cas, append, list, txn]
  local-reads: [read, list]
