# SOFAJRaft, with JRaftStore.java around it. ../README.md says what to put into `lib`.
system: jraft
about: a Raft library in Java, with its log in RocksDB
written-for: "1.4"
port: 8080

defaults: {nodes: 3, rate: 100, clients: 10, min_ops: 300, fault_time_scale: 2, prefill: 256KiB, probe_every: 100ms, status_every: 100ms}

settings:
  lib: {default: "{here}/lib/jraft", help: the directory with SOFAJRaft's archives and the compiled wrapper}
  snapshot.seconds: {default: 2, from: 1, to: 86400, means: interval-seconds, help: time between two snapshots}

server:
  jar: ["{set.lib}/jraft-core-*.jar"]
  # RocksDB unpacks its native library at each start, and a killed process would leave it in /tmp.
  # The archives come first: a class-data archive, which shortens each start, cannot hold what follows a directory.
  environment: {CLASSPATH: "{set.lib}/*:{set.lib}", ROCKSDB_SHAREDLIB_DIR: "{dir}"}
  addresses: shared
  start:
    - java
    - -Xmx192m
    - -XX:+UseSerialGC
    - -XX:TieredStopAtLevel=1
    - -XX:-UsePerfData
    - -Dsun.net.httpserver.nodelay=true
    - -Dorg.slf4j.simpleLogger.showDateTime=true
    - -Dorg.slf4j.simpleLogger.dateTimeFormat=HH:mm:ss.SSS
    - -Dlogging.path={dir}/logs
    - --add-opens=java.base/java.nio=ALL-UNNAMED
    - --add-opens=java.base/sun.nio.ch=ALL-UNNAMED
    - JRaftStore
    - "{addr}"
    - "{data}"
    - "{peers}"
    - "{set.snapshot.seconds}"
  lists:
    peers: {each: "{peer:9000}"}
  ready: {post: /ready}
  status:
    post: /status
    is-leader: {json.leads: true}
    reports:
      id: json.id
      leader: json.leader
      commit: json.commit
      applied: json.applied
      last-index: json.last
      snapshots-installed: json.received
      checkpoints-written: json.written
  transfer: {post: "/transfer/{target.id}", fail: {status: 409}}
  startup-timeout: 30s
  slow-response-threshold: 1s

maintenance:
  snapshot: {target: any, servers: target, requests: {post: /snapshot}}

digest:
  state: {post: /own-digest, value: json}
limits: {value-size: 256KiB}
cluster: {quorum: majority}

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
