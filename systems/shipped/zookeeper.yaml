system: zookeeper
about: a coordination service on its own atomic broadcast
written-for: "3.8"
package: zookeeper default-jre-headless python3
port: 2181

settings:
  reads: {default: sync, stock: local, keep-default: true, one-of: [sync, local], help: "local: each server reads its own state, which may be stale; sync: it first catches up with its leader, which asks no quorum and may just have been replaced"}
  snap.count: {default: 1000, line: "snapCount={value}", from: 2, to: 10000000, help: "snapCount: a snapshot is written after half to all of this many log entries, at random", means: interval-entries}
  tick.ms: {default: 500, stock: 2000, from: 50, to: 60000, help: "tickTime: the unit of all timeouts"}
  init-limit: {default: 20, stock: 10, from: 1, to: 10000, help: "initLimit: ticks in which a follower must connect and catch up"}
  sync-limit: {default: 4, stock: 5, from: 1, to: 10000, help: "syncLimit: ticks without a response after which a leader or a follower is given up"}
  commit.log: {default: 500, from: 1, to: 10000000, help: entries that a leader keeps in memory for followers; ZooKeeper raises anything below 500 to 500}
  prealloc.kib: {default: 65536, from: 1, to: 1048576, draw: [64], help: "preAllocSize: the amount by which a log file is extended"}
  log-limit.kib: {default: "-1", draw: [128, "-1"], help: "txnLogSizeLimitInKb: the size at which a new log file begins; -1: none"}
  snapshot.size-factor: {default: "0.33", draw: ["0.33", "10"], help: "snapshotSizeFactor: a follower gets entries from the leader's files, up to this multiple of a snapshot's size"}
  async-sending: {default: false, one-of: [false, true], draw: [false, true], help: "learner.asyncSending: a follower sends from a thread of its own"}
  snapshot.compression: {default: "", one-of: ["", gz], draw: ["", gz], help: "snapshot.compression.method; a backup needs uncompressed snapshots"}
  flush-delay.ms: {default: 0, from: 0, to: 1000, draw: [0, 5], help: "flushDelay: how long a sync of the log waits for more entries"}
  batch.size: {default: 1000, from: 1, to: 100000, draw: [2, 1000], help: "maxBatchSize: maximum number of entries in one sync of the log"}
  local-sessions: {default: false, one-of: [false, true], draw: [false, true], help: "localSessionsEnabled: a session is replicated only once it creates an ephemeral node; a backup needs global ones"}
  admin-server: {default: false, one-of: [false, true], draw: [true], draw-since: "3.9", help: "admin.enableServer, for the task `snapshot` (3.9 and newer); it slows each start"}
  quorum-sasl: {default: false, one-of: [false, true], draw: [true], help: "quorum.auth.enableSasl: servers must authenticate to each other, with DIGEST-MD5"}
  observers: {default: false, one-of: [false, true], draw: [true], help: "enables the task `demote`, which makes a voter an observer for a while"}
  null-pointers: {default: allowed, one-of: [allowed, forbidden], help: "whether a server may log a NullPointerException that it has caught, in a run without `strict_logs`"}
  heap.mib: {default: 256, stock: 1000, from: 64, to: 1000000, help: heap size of each server}
  jit.tier: {default: 1, stock: 4, one-of: [1, 4], help: "highest tier of Java's compiler: 1 takes the least CPU time for each restart, and 4, Java's default, suits measurements"}
  gc: {default: Serial, stock: G1, one-of: [Serial, Parallel, G1], help: "Java's garbage collector: Serial starts fastest"}
  home: {default: /usr/share/java, help: "where Debian's package puts zookeeper.jar, or the directory of a release on this machine, with its lib/"}

server:
  jar: ["{set.home}/lib/zookeeper-3*.jar", "{set.home}/zookeeper-3*.jar", "{set.home}/zookeeper.jar"]
  files:
    zoo.cfg: |
      tickTime={set.tick.ms}
      initLimit={set.init-limit}
      syncLimit={set.sync-limit}
      dataDir={data}
      clientPort=2181
      clientPortAddress={addr}
      admin.enableServer={set.admin-server}
      admin.serverAddress={addr}
      admin.snapshot.enabled=true
      admin.rateLimiterIntervalInMS=0
      4lw.commands.whitelist=*
      maxClientCnxns=0
      reconfigEnabled=true
      standaloneEnabled=false
      localSessionsEnabled={set.local-sessions}
      localSessionsUpgradingEnabled=true
      quorum.auth.enableSasl={set.quorum-sasl}
      quorum.auth.learnerRequireSasl={set.quorum-sasl}
      quorum.auth.serverRequireSasl={set.quorum-sasl}
      {servers}
    jaas.conf: |
      QuorumServer {{ org.apache.zookeeper.server.auth.DigestLoginModule required user_peer="shakedown"; }};
      QuorumLearner {{ org.apache.zookeeper.server.auth.DigestLoginModule required username="peer" password="shakedown"; }};
    data/myid: "{number}"
    log-entries.py: |
      """Prints the number of transactions after the newest snapshot. Arguments: address, directory."""
      import os
      import socket
      import sys

      with socket.create_connection((sys.argv[1], 2181), timeout=5) as server:
          server.sendall(b"srvr")
          last = int(server.makefile().read().split("Zxid:")[1].split()[0], 16)
      snapshots = [int(name.split(".")[1], 16) for name in os.listdir(sys.argv[2]) if name.startswith("snapshot.")]
      # The upper half of a zxid is the epoch, and a leader begins each with a snapshot.
      print(max(0, last - max([last >> 32 << 32, *snapshots])))
    backup.py: |
      """Copies the newest complete snapshot and the committed transactions since. Arguments: address, source, destination."""
      import shutil
      import socket
      import struct
      import sys
      import time
      import zlib
      from pathlib import Path

      CLOSE_SESSION = -11
      SNAPSHOT_END = b"\0\0\0\1/"
      LOG_HEADER_BYTES = 16


      def request(server: socket.socket, data: bytes) -> bytes:
          server.sendall(struct.pack("!i", len(data)) + data)
          with server.makefile("rb") as response:
              length = response.read(4) or sys.exit("the server has no quorum")
              return response.read(int.from_bytes(length, "big"))


      def first_zxid(path: Path) -> int:
          return int(path.suffix[1:], 16)


      def is_complete(snapshot: Path) -> bool:
          with snapshot.open("rb") as file:
              file.seek(max(0, snapshot.stat().st_size - len(SNAPSHOT_END)))
              return file.read() == SNAPSHOT_END


      def copy_log(log: Path, destination: Path, last_zxid: int) -> bool:
          """Copies the intact records up to `last_zxid`, and returns whether that was among them."""
          with log.open("rb") as file, (destination / log.name).open("wb") as copy:
              copy.write(file.read(LOG_HEADER_BYTES))
              while len(head := file.read(12)) == 12:
                  checksum, length = struct.unpack("!qI", head)
                  record = file.read(length + 1)
                  if length == 0 or zlib.adler32(record[:-1]) != checksum:
                      break
                  copy.write(head + record)
                  if struct.unpack_from("!12xq", record)[0] == last_zxid:
                      return True
          return False


      def back_up(address: str, source: Path, destination: Path) -> None:
          # A quorum commits both the start and the end of a session. The connection breaks if the server resynchronizes in between.
          with socket.create_connection((address, 2181), timeout=5) as server:
              request(server, struct.pack("!iqiqi16x", 0, 0, 30000, 0, 16))
              snapshot = max(filter(is_complete, source.glob("snapshot.*")), key=first_zxid)
              last_zxid, error = struct.unpack("!4xqi", request(server, struct.pack("!ii", 1, CLOSE_SESSION)))
          if error:
              sys.exit("closing the session failed with error %d" % error)
          shutil.copy(snapshot, destination)
          # A server may apply a transaction before it has written it to its own log.
          deadline = time.monotonic() + 5
          while time.monotonic() < deadline:
              logs = sorted((log for log in source.glob("log.*") if first_zxid(log) <= last_zxid), key=first_zxid)
              older = sum(first_zxid(log) <= first_zxid(snapshot) for log in logs)
              if any(copy_log(log, destination, last_zxid) for log in logs[max(0, older - 1) :]):
                  return
              time.sleep(0.1)
          sys.exit("the log lacks transaction 0x%x" % last_zxid)


      back_up(sys.argv[1], Path(sys.argv[2]), Path(sys.argv[3]))
  lists:
    servers: {each: "server.{peer.number}={peer:2888}:3888", join: "\n"}
  addresses: shared
  start:
    - java
    - -Xmx{set.heap.mib}m
    - -XX:+Use{set.gc}GC
    - -XX:TieredStopAtLevel={set.jit.tier}
    - -XX:-UsePerfData
    - -Dzookeeper.snapCount={set.snap.count}
    - -Dzookeeper.commitLogCount={set.commit.log}
    - -Dzookeeper.preAllocSize={set.prealloc.kib}
    - -Dzookeeper.txnLogSizeLimitInKb={set.log-limit.kib}
    - -Dzookeeper.snapshotSizeFactor={set.snapshot.size-factor}
    - -Dzookeeper.learner.asyncSending={set.async-sending}
    - -Dzookeeper.snapshot.compression.method={set.snapshot.compression}
    - -Dzookeeper.flushDelay={set.flush-delay.ms}
    - -Dzookeeper.maxBatchSize={set.batch.size}
    - -Dznode.container.checkIntervalMs=1000
    # Only the superuser may change the members. This is the digest of super:shakedown.
    - -Dzookeeper.DigestAuthenticationProvider.superDigest=super:4/EpCOdKu1inxoGl9KAGwIyywd8=
    # For `quorum-sasl`. Newer releases refuse DIGEST-MD5 in FIPS mode, which is their default.
    - -Djava.security.auth.login.config={dir}/jaas.conf
    - -Dzookeeper.fips-mode=false
    # Without a binding for SLF4J, the server logs nothing, not even why it cannot start.
    - -Dorg.slf4j.simpleLogger.defaultLogLevel=warn
    # Otherwise a starting server spends its time on a stack trace for each client that it turns away.
    - -Dorg.slf4j.simpleLogger.log.org.apache.zookeeper.server.NIOServerCnxn=error
    # For `snapshots.installed` and `logs.transient`.
    - -Dorg.slf4j.simpleLogger.log.org.apache.zookeeper.server.quorum.Learner=info
    - -Dorg.slf4j.simpleLogger.log.org.apache.zookeeper.server.quorum.QuorumPeerMain=info
    - -Dorg.slf4j.simpleLogger.showDateTime=true
    - -Dorg.slf4j.simpleLogger.dateTimeFormat=HH:mm:ss.SSS
    - -cp
    # The directory comes last, because a class-data archive cannot hold the classes that follow one.
    - "/usr/share/java/slf4j-simple.jar:{set.home}/zookeeper.jar:{set.home}/lib/*:/etc/zookeeper/conf"
    - org.apache.zookeeper.server.quorum.QuorumPeerMain
    - "{dir}/zoo.cfg"
  ready: {tcp: srvr, ok: {field.Mode: [leader, follower, observer]}}
  status:
    - tcp: srvr
      ok: {field.Mode: [leader, follower, observer]}
      is-leader: {field.Mode: leader}
  startup-timeout: 30s

logs:
  alarms: [First digest mismatch on txn]
  # A snapshot from the leader already holds some of the transactions that follow it, so the digests differ until those are applied.
  transient:
    from: Getting a snapshot from leader
    until: [Learner received NEWLEADER, PeerState set to LOOKING, Starting quorum peer]
  forbid: [java.lang.NullPointerException]
  when: {null-pointers: forbidden}

snapshots:
  installed: ["Getting a snapshot from leader"]
  # The leader keeps a number of entries, and each write of `lag` has at least 1 KiB.
  retains: "{set.commit.log}KiB"

# A new server first follows the leader without a vote. A removed one cannot restart, since its configuration no longer lists it.
members:
  list: {client: [members], value: json}
  remove: {client: [remove-member, "{target.number}"]}
  promote: {client: [add-member, "{target}", "server.{target.number}={target:2888}:3888;{target:2181}"]}

# The manual's remedy for damaged files: while all other servers are up, delete the data and restart.
wipe: {}

backup:
  full: {command: [python3, -S, "{dir}/backup.py", "{addr}", "{data}/version-2", "{backup}"]}
  restore: {command: [cp, -R, "{backup}", "{data}/version-2"]}

maintenance:
  purge:
    target: any
    servers: target
    command: [java, -XX:TieredStopAtLevel=1, -XX:-UsePerfData, -cp, "{set.home}/zookeeper.jar:{set.home}/lib/*", org.apache.zookeeper.server.PurgeTxnLog, "{data}", -n, 3]
  snapshot:
    when: {admin-server: true}
    target: any
    servers: target
    requests: {port: 8080, get: "/commands/snapshot?streaming=false", headers: {authorization: "digest super:shakedown"}}
  demote:
    when: {observers: true}
    target: follower
    # A second demotion could leave one voter, which cannot promote an observer: that has no vote for the new quorum.
    if: {client: [check-other-voters, "server.{target.number}"]}
    requests: {client: [demote, "server.{target.number}={target:2888}:3888:observer;{target:2181}"]}
    settled: {client: [check-serving, "{target}"]}
    within: 30s
    undo: {client: [set-member, "server.{target.number}={target:2888}:3888:participant;{target:2181}"]}

# Its nodes are below /traffic.
traffic:
  create:
    # The flag 2 makes a sequential node.
    draw: {path: [a, b, a/x, b/x], flags: [0, 2]}
    requests: {client: [create, "{path}", "{flags}"]}
  delete:
    draw: {path: [a, b, a/x, b/x]}
    requests: {client: [delete-node, "{path}"]}
  set-acl:
    draw: {path: [a, b], permissions: [31, 29]}
    requests: {client: [set-acl, "{path}", "{permissions}"]}
  multi:
    # It fails unless the version is right.
    draw: {path: [a, b], child: [x, y], version: [-1, 0, 1]}
    requests: {client: [multi, "{path}", "{child}", "{version}"]}
  ephemeral:
    # These go away by themselves, so they are outside the digest.
    draw: {container: [a, b]}
    requests: {client: [create-ephemeral, "{container}"]}

digest:
  tree: {client: [dump], value: json}
  members: {client: [members], value: json}

# A node may hold 1 MiB, but a leader keeps its last 500 entries on its heap. ZooKeeper states no times.
limits: {value-size: 64KiB, shutdown: 30s, failover: 45s}
cluster:
  quorum: majority
  single-server: true
  failure-detection: {timeout: "{set.tick.ms}ms", times: "{set.sync-limit}", about: "tickTime={set.tick.ms} times syncLimit={set.sync-limit}; a closed connection starts an election at once"}

trade-offs:
  stale-leader:
    about: "`sync` asks the leader and no quorum, so a read may be stale if that leader has just been replaced"
    source: https://zookeeper.apache.org/doc/current/zookeeperInternals.html#sc_consistency
    anomaly: stale-read
    during: [partition, pause, hold, slow-link]
    afterwards: 2s
    needs-leader: true

tuning:
  store-defaults: {snap.count: 100000}
  pipeline: {zookeeper: "/{key}"}
  log-entries: [python3, -S, "{dir}/log-entries.py", "{addr}", "{data}/version-2"]

client:
  program: [python3, -S, zookeeper.py, "{set.reads}"]
  operations: [read, write, cas, delete, append, list]
  local-reads: [read, list]
