# PostgreSQL with Patroni, which elects the primary by means of an etcd on each node.
system: postgresql
about: PostgreSQL with streaming replication, failed over by Patroni
written-for: "15, Patroni 3.0"
package: patroni postgresql etcd-server
port: 5432

settings:
  isolation: {default: serializable, one-of: [serializable, repeatable read, read committed], help: of all transactions}
  reads: {default: primary, one-of: [primary, any], help: "any: standbys answer too, from what they have received so far; not with isolation=serializable"}
  synchronous: {default: true, one-of: [true, false], help: a commit waits until a standby has it}
  checkpoint.seconds: {default: 30, from: 30, to: 86400, help: between two checkpoints, means: interval-seconds}

server:
  paths: ["/usr/lib/postgresql/*/bin"]
  version: [postgres, --version]
  user: ordinary
  files:
    patroni.yml: |
      scope: main
      name: {node}
      restapi: {{listen: "{addr:8008}", connect_address: "{addr:8008}"}}
      etcd3: {{hosts: "{stores}"}}
      bootstrap:
        dcs:
          ttl: 20
          loop_wait: 2
          retry_timeout: 4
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
        parameters: {{unix_socket_directories: ""}}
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
      - --initial-cluster-state=new
      - --initial-cluster-token={run}
      - --logger=zap
      - --log-level=warn
    # A crash during startup can leave an empty lock file, and PostgreSQL refuses to start until that is removed.
    unlock: [sh, -c, 'sleep 5; find "$0" -maxdepth 0 -empty -mmin +0.1 -delete 2> /dev/null; true', "{data}/postgresql/postmaster.pid"]
  ready: {port: 8008, get: /readiness}
  status:
    - port: 8008
      get: /patroni
      leads: {json.role: [master, primary]}
      tells: {term: json.timeline}
    - port: 8008
      get: /cluster
      tells: {leader: json.members.role=leader.name}
  # Patroni's lease has to run out before another server may lead.
  answers-within: 40s
  # Patroni chooses the successor: in synchronous mode it refuses all but the synchronous standby.
  transfer:
    port: 8008
    post: /switchover
    body: {leader: "{node}"}
    # For some seconds after a switchover there is none.
    fail: {status: 412}

# Checkpoints come by `checkpoint.seconds`. Standbys refuse a vacuum, so it runs on the primary.
upkeep:
  vacuum: {every: 30s, command: [psql, "--host={addr}", --username=postgres, --command=VACUUM]}

client:
  program: [python3, -S, postgresql.py, "{set.isolation}", "{set.reads}"]
  operations: [read, write, cas, append, list, txn]
  own: [read, list]
