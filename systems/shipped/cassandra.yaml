system: cassandra
about: a wide-column store without a leader; Paxos for writes with a condition
written-for: "5.0"
package: openjdk-17-jre-headless python3
port: 9042

defaults: {nodes: 3, time: 90s, fault_time_scale: 5, rate: 50, clients: 10, min_ops: 200, prefill: 64KiB, status_every: 500ms}

settings:
  home: {default: /opt/cassandra, variable: CASSANDRA_HOME, help: "the directory that contains Cassandra's lib/; CASSANDRA_HOME if that is set"}
  consistency:
    default: serial
    one-of: [serial, quorum, one]
    help: "serial: lightweight transactions; else plain reads and writes, of which the latest timestamp wins (cas is always a transaction)"
  sync: {default: periodic, one-of: [periodic, batch], help: "the commit log is synced every 10 s, or before each acknowledgement"}
  commitlog.bytes: {default: 67108864, stock: 8589934592, from: 4194304, to: 68719476736, means: interval-bytes, whichever-first: true, help: size of the commit log at which memtables are flushed}
  segment.mib: {default: 2, stock: 32, from: 1, to: 2047, help: size of a segment of the commit log}
  flush.seconds: {default: 3600, stock: never, keep-default: true, from: 1, to: 86400, means: interval-seconds, whichever-first: true, help: seconds between two flushes of a table's memtable}
  jit.tier: {default: 1, stock: 4, one-of: [1, 4], help: "highest tier of Java's compiler: 1 takes the least CPU time for each restart"}
  gc: {default: Serial, stock: G1, keep-default: true, one-of: [Serial, Parallel, G1], help: "Java's garbage collector: Serial starts fastest"}
  heap.mib: {default: 512, stock: a share of the memory, keep-default: true, from: 256, to: 1000000, help: heap size of each server}
  # Each backup starts Java on every node, and each restore starts the cluster.
  backup.seconds: {default: 30, from: 1, to: 86400, help: "seconds between two backups; if it is set, backups are taken even without `lose-everything`"}
  backup.verify: {default: last, one-of: [all, last], help: "the backups that are restored after the run: all, or the last one and those that faults have used"}

server:
  jar: ["{set.home}/lib/apache-cassandra-*.jar", "{set.home}/lib/cassandra-all-*.jar"]
  files:
    conf/cassandra.yaml: |
      cluster_name: {run}
      listen_address: {addr}
      rpc_address: {addr}
      start_native_transport: true
      partitioner: Murmur3Partitioner
      num_tokens: 1
      initial_token: {number}000000000000000000
      endpoint_snitch: SimpleSnitch
      seed_provider:
        - class_name: org.apache.cassandra.locator.SimpleSeedProvider
          parameters:
            - seeds: "{seeds}"
      commitlog_segment_size: {set.segment.mib}MiB
      commitlog_total_space: {set.commitlog.bytes|mib}MiB
      commitlog_sync: {set.sync}
    conf/logback.xml: |
      <configuration>
        <appender name="out" class="ch.qos.logback.core.ConsoleAppender">
          <encoder><pattern>%date %level %logger{{0}} %message%n</pattern></encoder>
        </appender>
        <root level="INFO"><appender-ref ref="out"/></root>
      </configuration>
    java.args: |
      -XX:+Use{set.gc}GC -XX:TieredStopAtLevel={set.jit.tier} -XX:-UsePerfData -Xms128m -Xmx{set.heap.mib}m
      "-Djava.io.tmpdir={dir}/tmp" "-Duser.home={dir}/tmp" "-Djna.tmpdir={dir}/tmp"
      --add-exports=java.base/jdk.internal.misc=ALL-UNNAMED
      --add-exports=java.management.rmi/com.sun.jmx.remote.internal.rmi=ALL-UNNAMED
      --add-exports=java.rmi/sun.rmi.registry=ALL-UNNAMED
      --add-exports=java.rmi/sun.rmi.server=ALL-UNNAMED
      --add-opens=java.base/java.io=ALL-UNNAMED
      --add-opens=java.base/java.lang=ALL-UNNAMED
      --add-opens=java.base/java.lang.reflect=ALL-UNNAMED
      --add-opens=java.base/java.nio=ALL-UNNAMED
      --add-opens=java.base/java.util=ALL-UNNAMED
      --add-opens=java.base/java.util.concurrent=ALL-UNNAMED
      --add-opens=java.base/java.util.concurrent.atomic=ALL-UNNAMED
      --add-opens=java.base/jdk.internal.ref=ALL-UNNAMED
      --add-opens=java.base/sun.nio.ch=ALL-UNNAMED
      --add-opens=jdk.management/com.sun.management.internal=ALL-UNNAMED
    nodetool: |
      exec java @java.args org.apache.cassandra.tools.NodeTool -h 127.0.0.1 -p 1719{number} "$@"
    # Usage: collect SUBDIRECTORY BACKUP. Moves the SSTables in that subdirectory of each table into a backup.
    collect: |
      set -e
      cd "{data}/data"
      for toc in shakedown/*/"$1"/*-TOC.txt system_schema/*/"$1"/*-TOC.txt; do
        [ -e "$toc" ] || continue
        files=$(sed "s|^|${{toc%TOC.txt}}|" "$toc")
        # A later flush may still be creating its links. The next increment gets those.
        [ "$1" != backups ] || ls $files > /dev/null 2>&1 || continue
        table="$2/${{toc%%/"$1"/*}}"
        mkdir -p "$table"
        cp $files "$table"
        rm $files
      done
  lists:
    seeds: {each: "{peer.addr}"}
    other-seeds: {of: others, each: "{peer.addr}"}
  environment:
    CLASSPATH: "{dir}/conf:{set.home}/lib/*"
  prepare:
    - [mkdir, -p, tmp]
    # One mode needs a period, the other refuses it.
    - [sh, -c, "[ {set.sync} = batch ] || echo 'commitlog_sync_period: 10s' >> conf/cassandra.yaml"]
  start:
    - java
    - -Dcassandra-foreground=yes
    - -Dcassandra.storagedir={data}
    - -Dcassandra.jmx.local.port=1719{number}
    # These save most of a minute at each start: waits that are meant for large clusters, and a measurement of the heap.
    - -Dcassandra.ring_delay_ms=1000
    - -Dcassandra.skip_wait_for_gossip_to_settle=0
    - -Dcassandra.schema_pull_interval_ms=1000
    # After its first minute, a server postpones each attempt to pull a schema that it has missed by this time, by default a minute.
    - -Dcassandra.migration_delay_ms=1000
    - -Dcassandra.memtable.row_overhead_size=181
    # This comes last, so that `wipe` can override the above.
    - "@java.args"
    - org.apache.cassandra.service.CassandraDaemon
  bootstrap: {client: [form, "{set.flush.seconds}", "{count}"]}
  ready: {client: [ready, "{count}"]}
  status: {client: [status], reports: {uptime-ms: json.uptime_ms}}
  startup-timeout: 4m
  slow-response-threshold: 1s

# Replaces a dead node as the manual describes: its successor takes over the token and streams the data from the other
# replicas.
wipe:
  prepare:
    # A seed does not bootstrap.
    - command: [sed, -i, 's/- seeds: .*/- seeds: "{other-seeds}"/', conf/cassandra.yaml]
    # With the shorter delay, it may bootstrap before it has the schema, and stream nothing.
    - command: [sh, -c, "echo -Dcassandra.ring_delay_ms=10000 >> java.args"]
    # A node that joins late has never run, so it replaces no other node.
    - command: [sh, -c, "! grep -qs CassandraDaemon *.log || echo -Dcassandra.replace_address_first_boot={addr} >> java.args"]
  finish:
    - client: [ready, "{count}"]
    # A successor with the same address receives no writes while it bootstraps.
    - command: [sh, nodetool, repair, --full, shakedown]

backup:
  servers: each
  consistency: per-key
  full:
    # From now on, each new SSTable gets a link in its table's directory `backups`.
    - command: [sh, nodetool, enablebackup]
    - command: [sh, -c, 'rm -f "$0"/data/*/*/backups/*', "{data}"]
    - command: [sh, nodetool, snapshot, --tag, "backup-{backup.number}", shakedown, system_schema]
    - command: [sh, collect, "snapshots/backup-{backup.number}", "{backup}"]
    - command: [sh, -c, 'rm -r "$0"/data/*/*/snapshots/backup-*', "{data}"]
  incremental:
    - command: [sh, nodetool, flush, shakedown]
    # A restart disables the links, so that only a full backup is complete.
    - command: [sh, -c, "sh nodetool statusbackup | grep -x running"]
    - command: [sh, collect, backups, "{backup}"]
  restore:
    command: [cp, -R, "{backup}", "{data}/data"]
  # The nodes' backups were taken at different times, so the replicas differ.
  load:
    command: [sh, nodetool, repair, --full, shakedown]

maintenance:
  repair: {every: 60s, command: [sh, nodetool, repair, --full, shakedown]}

durability:
  may-lose:
    - when: {sync: periodic}
      at: [power-loss]
      servers: majority # A write is acknowledged by a quorum.
      again: true
      time: 15s # Writes block when a sync is half a period late.
      keeps: key-prefix
      source: https://cassandra.apache.org/doc/5.0/cassandra/architecture/storage-engine.html

client:
  program: [python3, -S, cassandra.py, "{set.consistency}"]
  timestamps: true
  operations: [read, write, cas, append, list]
