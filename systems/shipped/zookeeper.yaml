system: zookeeper
about: a coordination service on its own atomic broadcast
written-for: "3.8"
package: zookeeper default-jre-headless python3
port: 2181

settings:
  reads: {default: sync, one-of: [sync, local], help: "local: each server reads its own state, which may be old; sync: it first catches up with its leader, which asks no quorum and may just have been replaced"}
  snap.count: {default: 1000, from: 2, to: 10000000, help: log entries after which a snapshot is written, means: interval-entries}
  commit.log: {default: 500, from: 1, to: 10000000, help: entries that a leader keeps at hand for followers; ZooKeeper takes anything below 500 as 500}

server:
  files:
    zoo.cfg: |
      tickTime=500
      initLimit=20
      syncLimit=4
      dataDir={data}
      clientPort=2181
      clientPortAddress={addr}
      admin.enableServer=false
      4lw.commands.whitelist=*
      maxClientCnxns=0
      {servers}
    data/myid: "{number}"
  lists:
    servers: {each: "server.{peer.number}={peer:2888}:3888", join: "\n"}
  addresses: shared
  start:
    - java
    - -Xmx256m
    - -XX:+UseSerialGC
    - -Dzookeeper.snapCount={set.snap.count}
    - -Dzookeeper.commitLogCount={set.commit.log}
    # Without a binding for SLF4J, the server logs nothing, not even why it cannot start.
    - -Dorg.slf4j.simpleLogger.defaultLogLevel=warn
    - -Dorg.slf4j.simpleLogger.showDateTime=true
    - -Dorg.slf4j.simpleLogger.dateTimeFormat=HH:mm:ss.SSS
    - -cp
    - /etc/zookeeper/conf:/usr/share/java/slf4j-simple.jar:/usr/share/java/zookeeper.jar
    - org.apache.zookeeper.server.quorum.QuorumPeerMain
    - "{dir}/zoo.cfg"
  ready: {tcp: srvr, ok: {field.Mode: [leader, follower]}}
  status:
    - tcp: srvr
      ok: {field.Mode: [leader, follower]}
      leads: {field.Mode: leader}

client:
  program: [python3, -S, zookeeper.py, "{set.reads}"]
  operations: [read, write, cas, append, list]
  own: [read, list]
