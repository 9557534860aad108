# Each node has a job manager, a task manager, and a member of the ZooKeeper that elects the leading job manager.
# The output is in {shared}, and by default the checkpoints too. The input stands for a queue in front of Flink, so no fault hits it.
system: flink
about: a stream processor; its job keeps registers and lists, and its output counts exactly once
written-for: "2.3"
package: default-jdk-headless python3
port: 8081

defaults: {nodes: 3, time: 120s, fault_time_scale: 8, rate: 20, clients: 30, min_ops: 100, prefill: 0B, status_every: 500ms}

settings:
  home: {default: /opt/flink, variable: FLINK_HOME, help: "the directory that contains Flink's lib/; FLINK_HOME if that is set"}
  guarantee:
    default: exactly-once
    one-of: [exactly-once, at-least-once, at-most-once]
    help: "at-least-once: output is written at once, not with a checkpoint; at-most-once: in addition, the input is not replayed after a failure"
  checkpoint.seconds: {default: 1, from: 1, to: 3600, means: interval-seconds, help: time between two checkpoints; exactly-once output waits for the next one}
  checkpoint.storage:
    default: directory
    one-of: [directory, bucket]
    help: "where checkpoints are kept; bucket needs Flink's opt/flink-s3-fs-presto-*.jar"
  backend: {default: hashmap, one-of: [hashmap, rocksdb], try: [rocksdb], help: where the state is kept}
  incremental: {default: false, one-of: [false, true], help: checkpoints of rocksdb hold only new files}
  heartbeat.ms: {default: 1000, stock: 10000, from: 100, to: 10000, help: "time between two heartbeats"}
  heartbeat-timeout.seconds: {default: 12, stock: 50, keep-default: true, from: 1, to: 3600, help: silence after which a task manager or a job manager counts as lost}
  session.seconds: {default: 10, stock: 60, keep-default: true, from: 1, to: 3600, help: "timeout of a job manager's session with ZooKeeper, after which another one takes over"}
  jit.tier: {default: 1, stock: 4, one-of: [1, 4], help: "highest tier of Java's compiler: 1 takes the least CPU time for each restart"}
  gc: {default: Serial, stock: G1, keep-default: true, one-of: [Serial, Parallel, G1], help: "Java's garbage collector: Serial starts fastest"}
  heap.mib: {default: 256, from: 256, to: 1000000, help: heap size of each job manager and task manager}
  backup.seconds: {default: 30, from: 1, to: 86400, help: "seconds between two backups; if it is set, backups are taken even without `lose-everything`"}

server:
  jar: ["{set.home}/lib/flink-dist*.jar"]
  files:
    java.args: |
      -XX:+Use{set.gc}GC -XX:TieredStopAtLevel={set.jit.tier} -XX:-UsePerfData -Xms64m -Xmx{set.heap.mib}m
      "-Djava.io.tmpdir={dir}/tmp" -Dlog4j.configurationFile=log4j.properties
      --add-opens=java.base/java.lang=ALL-UNNAMED
      --add-opens=java.base/java.net=ALL-UNNAMED
      --add-opens=java.base/java.nio=ALL-UNNAMED
      --add-opens=java.base/java.util=ALL-UNNAMED
      --add-opens=java.base/java.util.concurrent=ALL-UNNAMED
    log4j.properties: |
      rootLogger = INFO, out
      appender.out.name = out
      appender.out.type = Console
      appender.out.layout.type = PatternLayout
      appender.out.layout.pattern = %d %p %c{{1}} %m%n
    zoo.cfg: |
      tickTime=1000
      initLimit=20
      syncLimit=5
      dataDir={data}/zookeeper
      clientPort=2181
      clientPortAddress={addr}
      admin.enableServer=false
      maxClientCnxns=0
      {members}
    conf/config.yaml: |
      jobmanager.rpc.address: {addr}
      jobmanager.bind-host: {addr}
      rest.address: {addr}
      rest.bind-address: {addr}
      rest.port: {port}
      web.submit.enable: false
      high-availability.type: zookeeper
      high-availability.storageDir: "file://{shared}/ha"
      high-availability.jobmanager.port: 6123
      high-availability.zookeeper.quorum: "{quorum}"
      high-availability.zookeeper.client.session-timeout: {set.session.seconds}s
      high-availability.zookeeper.client.retry-wait: 500ms
      high-availability.zookeeper.client.max-retry-attempts: 29
      high-availability.zookeeper.client.tolerate-suspended-connections: true
      taskmanager.host: {addr}
      taskmanager.bind-host: {addr}
      taskmanager.numberOfTaskSlots: 1
      taskmanager.cpu.cores: 1
      taskmanager.memory.framework.heap.size: 128m
      taskmanager.memory.framework.off-heap.size: 64m
      taskmanager.memory.task.heap.size: 128m
      taskmanager.memory.task.off-heap.size: 0m
      taskmanager.memory.managed.size: 64m
      taskmanager.memory.network.min: 16m
      taskmanager.memory.network.max: 16m
      taskmanager.memory.jvm-metaspace.size: 128m
      taskmanager.memory.jvm-overhead.min: 64m
      taskmanager.memory.jvm-overhead.max: 64m
      parallelism.default: {majority}
      pekko.ask.timeout: 30s
      cluster.registration.error-delay: 1s
      cluster.registration.refused-registration-delay: 1s
      heartbeat.interval: {set.heartbeat.ms}ms
      heartbeat.timeout: {set.heartbeat-timeout.seconds}s
      restart-strategy.type: fixed-delay
      restart-strategy.fixed-delay.delay: 1s
      restart-strategy.fixed-delay.attempts: 1000000
      state.backend.type: {set.backend}
      execution.checkpointing.interval: {set.checkpoint.seconds}s
      execution.checkpointing.incremental: {set.incremental}
      execution.checkpointing.timeout: 30s
    directory.yaml: |
      execution.checkpointing.dir: "file://{shared}/checkpoints"
    bucket.yaml: |
      execution.checkpointing.dir: "s3://{bucket.name}/checkpoints"
      # Smaller state is part of the metadata, where a backup reads the position of the source.
      execution.checkpointing.data-inline-threshold: 1kb
      s3.endpoint: "{bucket.url}"
      s3.access-key: "{bucket.access-key}"
      s3.secret-key: "{bucket.secret-key}"
      s3.path-style-access: true
      s3.use-instance-credentials: false
  lists:
    members: {each: "server.{peer.number}={peer:2888}:3888", join: "\n"}
    quorum: {each: "{peer:2181}"}
  environment:
    CLASSPATH: "{set.home}/lib/*:{dir}/job"
  prepare:
    - [mkdir, -p, tmp, "{data}/zookeeper", "{shared}/output"]
    - [sh, -c, 'grep -q checkpointing.dir conf/config.yaml || cat "$0.yaml" >> conf/config.yaml', "{set.checkpoint.storage}"]
    - [sh, -c, 'test -z "$0" || (mkdir -p plugins/s3 && ls "$1"/opt/flink-s3-fs-presto-*.jar && ln -sf "$1"/opt/flink-s3-fs-presto-*.jar plugins/s3)', "{bucket.url}", "{set.home}"]
    - [javac, "-J-XX:TieredStopAtLevel=1", "-J-XX:-UsePerfData", "-proc:none", -nowarn, -d, job, FlinkJob.java]
  start:
    - java
    - "@java.args"
    - org.apache.flink.container.entrypoint.StandaloneApplicationClusterEntryPoint
    - --configDir=conf
    - --job-classname=FlinkJob
    - "{shared}/../input"
    - "{shared}/output"
    - "{set.guarantee}"
  helpers:
    taskmanager: [java, "@java.args", org.apache.flink.runtime.taskexecutor.TaskManagerRunner, --configDir=conf]
    zookeeper: [java, "@java.args", org.apache.flink.runtime.zookeeper.FlinkZooKeeperQuorumPeer, --zkConfigFile, zoo.cfg, --peerId, "{number}"]
  ready:
    - {get: /overview, ok: {json.taskmanagers: "{count}", json.jobs-running: 1}}
    - {client: [ready]}
  status: {client: [status], is-leader: {json.leader: "{addr}"}, reports: {leader: json.leader}}
  startup-timeout: 5m
  slow-response-threshold: 4s

# ZooKeeper's data names the newest checkpoint.
bucket: {when: {checkpoint.storage: bucket}, needs-disks: true}

# A full backup is a savepoint. An increment is a copy of a checkpoint, without the shared files that earlier backups have, or
# another savepoint if the checkpoints are in the bucket.
# A restore replaces {shared} and empties the input queue, since a replay would rebuild the state even from a useless backup.
backup:
  full:
    - &running-job {get: /jobs, ok: {json.jobs.0.status: RUNNING}, value: json.jobs.0.id}
    - command: [python3, -S, flink.py, "{shared}/../input", "{shared}/output", back-up, "{addr:8081}", "{value}", "{backup}"]
  incremental:
    - *running-job
    - command: [python3, -S, flink.py, "{shared}/../input", "{shared}/output", back-up, "{addr:8081}", "{value}", "{backup}", "{base}"]
  restore:
    command: [python3, -S, flink.py, "{shared}/../input", "{shared}/output", restore, "{number}", "{dir}/conf/config.yaml", "{backup}"]

maintenance:
  full-checkpoint:
    every: 60s
    requests:
      - *running-job
      - {post: "/jobs/{value}/checkpoints", body: {checkpointType: FULL}}

client:
  program: [python3, -S, flink.py, "{shared}/../input", "{shared}/output"]
  operations: [read, write, cas, append, list]
  parallel: 1000
