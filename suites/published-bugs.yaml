# Published bugs that an exploration must find without a schedule, each with a fixed release as the control.
# This is no blind test: the search and the descriptions were partly adapted to these bugs. blind-finds.yaml is a link under the former name.
# docs/evidence/findings.md has the results, and says how to get the releases.
#
# `signature` only recognizes the bug among the findings; the search does not see it. `without` leaves out faults that expose other
# bugs of the same release, or that the store does not promise to survive.
name: published-bugs
only_installed: true
reruns: 0
corpus: 0
shrink: 0s

tests:
  - name: etcd-14370
    bug: a single member acknowledges a write before it is on disk
    source: https://github.com/etcd-io/etcd/issues/14370
    system: etcd
    release: 3.4.16
    nodes: 1
    explore: 10m
    without: [disk-error, disk-full, transaction]
    finds: ledger
    signature: [lost write, member/wal/]
    control: {release: 3.4.23}
  - name: etcd-18810
    bug: an I/O error during a defragmentation ends in a nil pointer dereference
    source: https://github.com/etcd-io/etcd/issues/18810
    system: etcd
    release: 3.4.23
    nodes: 1
    explore: 10m
    without: [transaction]
    finds: log-patterns
    signature: [nil pointer, maintenance, db.tmp]
    control: {release: 3.5.30}
  - name: etcd-14685
    bug: entries are applied twice after a crash during a defragmentation
    source: https://github.com/etcd-io/etcd/pull/14685
    system: etcd
    release: 3.5.5
    nodes: 1
    workloads: [watch]
    explore: 10m
    without: [disk-error, disk-full, transaction]
    finds: watch
    signature: [repeated or out-of-order, maintenance]
    control: {release: 3.5.6}
  - name: etcd-18089
    bug: a watch drops a deletion if the store was compacted at its revision
    source: https://github.com/etcd-io/etcd/issues/18089
    system: etcd
    release: 3.4.23
    nodes: 1
    workloads: ["watch:removes=100:resumes=20"]
    explore: 10m
    without: [disk-error, disk-full, transaction]
    finds: watch
    signature: [without the removal]
    control: {release: 3.5.30}
  - name: etcd-10219
    bug: a follower that crashes while it stores a received snapshot never starts again
    source: https://github.com/etcd-io/etcd/issues/10219
    system: etcd
    release: 3.4.7
    explore: 10m
    without: [disk-error, disk-full, transaction]
    finds: recovery
    signature: [state.commit, is out of range]
    control: {release: 3.4.9}
  - name: zookeeper-2332
    bug: a server that is killed after creating a transaction log never starts again
    source: https://github.com/apache/zookeeper/pull/2141
    system: zookeeper
    release: 3.9.2
    nodes: 1
    explore: 10m
    # After a power loss, the fixed release can fail in the same way.
    without: [power-loss, disk-error, disk-full]
    finds: recovery
    signature: [EOFException]
    control: {release: 3.9.3}
  - name: nats-4320
    bug: two conditional writes on the same revision both succeed
    source: https://github.com/nats-io/nats-server/issues/4320
    system: nats
    release: 2.9.10
    workloads: ["register:threads-per-key=6:cas=6"]
    # No release prevents stale reads of a deposed leader.
    nemesis: [kill]
    explore: 10m
    without: [power-loss, disk-error, disk-full, ask-deposed, beside-deposed, late-acknowledgement]
    finds: linearizable
    signature: [by cas, could only have succeeded from]
    control: {release: 2.12.1}
  - name: pysyncobj-202
    bug: a server forgets its term and its vote at a restart
    source: https://github.com/bakwc/PySyncObj/pull/202
    system: ../systems/examples/pysyncobj/pysyncobj.yaml
    release: 0.3.15
    explore: 10m
    without: [power-loss, disk-error, disk-full]
    finds: server-status
    signature: [went back from term]
    control: {release: 0.3.16}
  - name: rocksdb-6949
    bug: a table is deleted after a failed write or sync of the MANIFEST that refers to it
    source: https://github.com/facebook/rocksdb/pull/6949
    system: rocksdb
    release: 6.10.2
    # The C API of releases this old cannot sync the WAL on request.
    settings: {sync: true, on-error: continue}
    explore: 10m
    without: [power-loss, disk-slow]
    finds: recovery
    signature: [open a file for random read, MANIFEST-*]
    control: {release: 6.13.3}
  - name: rocksdb-8192
    bug: the new MANIFEST is deleted after an I/O error, although CURRENT already names it
    source: https://github.com/facebook/rocksdb/pull/8192
    system: rocksdb
    release: 6.13.3
    settings: {sync: true}
    explore: 10m
    without: [power-loss, disk-slow]
    finds: recovery
    signature: [data/MANIFEST, before sync-dir]
    control: {release: 6.29.5}
  - name: redis-10737
    bug: the directory is not synced after the AOF manifest is renamed, so a power loss takes synced writes
    source: https://github.com/redis/redis/pull/10737
    system: redis-sentinel
    release: 7.0.0
    nodes: 1
    # This release refuses a quoted value of `save`.
    settings: {appendfsync: always, auto-aof-rewrite-min-size: 64kb, save: ""}
    filesystem: posix
    explore: 10m
    without: [disk-error, disk-full]
    finds: ledger
    signature: [lost write, aof.manifest]
    control: {release: 7.0.4}
  - name: duckdb-8592
    bug: a torn last entry makes the recovery discard the whole WAL
    source: https://github.com/duckdb/duckdb/issues/8592
    system: duckdb
    release: 0.8.1
    explore: 10m
    finds: ledger
    signature: [lost write, torn-write at]
    # 0.9.2 has the fix, but loses writes by the next bug.
    control: {release: 2.0.1}
  - name: duckdb-14785
    bug: commits are appended behind a torn WAL entry, and cannot be replayed
    source: https://github.com/duckdb/duckdb/pull/14785
    system: duckdb
    release: 1.1.3
    explore: 10m
    finds: recovery
    # The fixed release also refuses a WAL of which only scattered sectors have survived.
    signature: [Corrupt WAL file, power-loss torn]
    # 1.2.0 has the fix, but truncates the WAL at a wrong offset.
    control: {release: 2.0.1}
  - name: pebble-1212
    bug: a Dragonboat server that is killed again during its recovery never starts
    source: https://github.com/cockroachdb/pebble/pull/1212
    system: ../systems/examples/go/dragonboat.yaml
    release: 3.3.8
    nodes: 1
    explore: 10m
    without: [power-loss, disk-error, disk-full]
    finds: recovery
    signature: [error when replaying WAL]
    # The same program, with that pull request applied to its Pebble.
    control: {release: 3.3.8-fixed}
  # ZOOKEEPER-2332 in Debian 12's package.
  - name: zookeeper-debian
    system: zookeeper
    release: 3.8.0
    nodes: 1
    explore: 10m
    without: [power-loss, disk-error, disk-full]
    finds: recovery
