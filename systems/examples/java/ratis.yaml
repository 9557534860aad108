# Apache Ratis, with RatisStore.java around it. ../README.md says what to put into `lib`.
system: ratis
about: a Raft library in Java, with its segmented log and gRPC
written-for: "3.2, 3.3"
port: 8080

defaults: {nodes: 3, rate: 100, clients: 10, min_ops: 300, fault_time_scale: 2, prefill: 256KiB, probe_every: 100ms, status_every: 100ms}

settings:
  lib: {default: "{here}/lib/ratis", help: the directory with Ratis' archives and the compiled wrapper}
  snapshot.entries: {default: 100, from: 2, to: 1000000, means: interval-entries, help: entries between two snapshots}
  snapshot.in-place: {default: false, one-of: [false, true], draw: [true], help: "write snapshots under their final name, as Ratis' own examples do"}
  transport: {default: GRPC, one-of: [GRPC, NETTY], draw: [NETTY], help: the protocol between servers}
  chunk: {default: 16MB, one-of: [16MB, 16KB], draw: [16KB], help: maximum size of one request of a snapshot transfer}
  pre-vote: {default: true, one-of: [true, false], draw: [true, false], help: whether a server asks for votes before it raises its term}
  cached-segments: {default: 6, from: 2, to: 1000, draw: [2], help: number of log segments that stay in memory}
  batch.entries: {default: 0, from: 0, to: 100000, draw: [0, 2], help: "maximum number of entries in one request to a follower; 0: no limit"}

server:
  jar: ["{set.lib}/ratis-common-*.jar"]
  # The archives come first: a class-data archive, which shortens each start, cannot hold what follows a directory.
  environment: {CLASSPATH: "{set.lib}/*:{set.lib}"}
  files:
    # All servers must agree on this. A setting on the command line would also be changed for one server alone.
    cluster.options: -Draft.rpc.type={set.transport}
  start:
    - java
    - -Xmx192m
    - -XX:+UseSerialGC
    - -XX:TieredStopAtLevel=1
    - -XX:-UsePerfData
    - -Dsun.net.httpserver.nodelay=true
    - -Dorg.slf4j.simpleLogger.showDateTime=true
    - -Dorg.slf4j.simpleLogger.dateTimeFormat=HH:mm:ss.SSS
    - -Dsnapshot.in-place={set.snapshot.in-place}
    - -Dcluster.state={state}
    - "@{dir}/cluster.options"
    - RatisStore
    - "{node}"
    - "{addr}"
    - "{data}"
    - "{peers}"
    - raft.server.leaderelection.pre-vote={set.pre-vote}
    - raft.server.log.segment.cache.num.max={set.cached-segments}
    - raft.server.log.appender.buffer.element-limit={set.batch.entries}
    - raft.netty.server.host={addr}
    - raft.netty.server.port=9000
    - raft.server.read.option=LINEARIZABLE
    - raft.server.rpc.timeout.min=500ms
    - raft.server.rpc.timeout.max=1000ms
    - raft.server.snapshot.auto.trigger.enabled=true
    - raft.server.snapshot.auto.trigger.threshold={set.snapshot.entries}
    - raft.server.snapshot.creation.gap=1
    - raft.server.snapshot.retention.file.num=2
    - raft.server.log.purge.upto.snapshot.index=true
    - raft.server.log.purge.gap=1
    - raft.server.log.segment.size.max=8KB
    - raft.server.log.preallocated.size=8KB
    - raft.server.log.appender.snapshot.chunk.size.max={set.chunk}
  lists:
    peers: {each: "{peer}={peer:9000}"}
  ready: {post: /read/ready, ok: {status: [200, 409]}}
  status:
    post: /status
    is-leader: {json.leads: true}
    reports:
      leader: json.leader
      term: json.term
      commit: json.commit
      applied: json.applied
      first-index: json.first
      last-index: json.last
      snapshots-installed: json.received
      checkpoints-written: json.written
  transfer: {post: "/transfer/{target}", fail: {status: 409}}
  startup-timeout: 30s
  slow-response-threshold: 1s

# A new server first follows as a listener, which has no vote.
members:
  list: {post: /members, value: json}
  remove: {post: "/assign/{target}/none", body: "{target:9000}"}
  promote:
    - {post: "/assign/{target}/listener", body: "{target:9000}"}
    - {post: "/assign/{target}/voter", body: "{target:9000}"}

maintenance:
  snapshot: {target: any, servers: target, requests: {post: /snapshot}}

digest:
  state: {post: /own-digest, value: json}
  members: {post: /members, value: json}
cluster: {quorum: majority, single-server: true}

operations:
  read: {post: "/read/{key|url}", value: json}
  write: {post: "/write/{key|url}", body: "{value}"}
  cas: {post: "/cas/{key|url}/{from|url}", body: "{to}"}
  delete: {post: "/delete/{key|url}"}
  append: {post: "/append/{key|url}", body: "{value}"}
  list: {post: "/list/{key|url}", value: json}
local-reads:
  read: {post: "/own-read/{key|url}", value: json}
  list: {post: "/own-list/{key|url}", value: json}
fail: {status: 409}
