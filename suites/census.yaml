# Bugs that nobody selected: every second one of the ten latest recovery fixes of nine projects. docs/evidence/census.md has
# the results, and the bugs that have no test here.
#
# `signature` and `logged` only recognize the bug among the findings; the search does not see them. `without` leaves out the triggers of a release's
# other bugs. The suite fails, because some of these bugs are not found. Most bugs that the descriptions cannot reach have no test.
name: census
only_installed: true
reruns: 0
corpus: 0
shrink: 0s

tests:
  - name: etcd-21432
    bug: a transaction that also reads a compacted revision is applied on some members only
    source: https://github.com/etcd-io/etcd/pull/21432
    system: etcd
    release: 3.4.23
    explore: 20m
    finds: digest
    signature: [Digests differ]
    control: {release: 3.7.4}
  - name: etcd-21417
    bug: a deposed leader serves a stale read, because a read index request is reused
    source: https://github.com/etcd-io/etcd/pull/21417
    system: etcd
    release: 3.4.23
    explore: 20m
    without: [transaction]
    finds: linearizable
    signature: [could only have read]
    control: {release: 3.7.4}
  - name: nats-8488
    bug: a push consumer stalls after a change of leader, because of old flow control state
    source: https://github.com/nats-io/nats-server/pull/8488
    system: nats
    release: 2.14.4
    explore: 20m
    without: [disk-error, disk-full]
    finds: recovery
    signature: [but not its pending messages]
    control: {release: 2.14.6}
  - name: nats-8475
    bug: a compacted block is not synced, although every write should be
    source: https://github.com/nats-io/nats-server/pull/8475
    system: nats
    release: 2.14.4
    explore: 20m
    without: [move, scale, disk-error, disk-full]
    finds: linearizable
    signature: [read nil]
    control: {release: 2.14.6}
  - name: openraft-511f33c7
    bug: a late pre-vote makes a new leader campaign again
    source: https://github.com/databendlabs/openraft/commit/511f33c7
    system: ../systems/examples/openraft/openraft.yaml
    release: 0.10.0-alpha.30
    explore: 20m
    finds: crashes
    signature: [requires leadership to be relinquished]
    control: {release: 0.10.0-alpha.34}
  - name: openraft-d0e245a2
    bug: a snapshot that falls due during another is never written
    source: https://github.com/databendlabs/openraft/commit/d0e245a2
    system: ../systems/examples/openraft/openraft.yaml
    release: 0.10.0-alpha.27
    explore: 20m
    finds: digest
    signature: [snapshot-due]
    control: {release: 0.10.0-alpha.30}
  - name: openraft-cecb5de8
    bug: old acknowledgements after a follower has lost its log cause a panic
    source: https://github.com/databendlabs/openraft/commit/cecb5de8
    system: ../systems/examples/openraft/openraft.yaml
    release: 0.10.0-alpha.27
    explore: 20m
    finds: log-patterns
    signature: [no inflight data]
    control: {release: 0.10.0-alpha.34}
  - name: zookeeper-4886
    bug: an observer with a low id cannot join an authenticated quorum
    source: https://github.com/apache/zookeeper/pull/2211
    system: zookeeper
    release: 3.9.2
    explore: 20m
    without: [power-loss, disk-error, disk-full]
    finds: recovery
    signature: [demote, Failed to authenticate]
    control: {release: 3.9.4}
  - name: zookeeper-4872
    bug: a snapshot on request applies logged transactions to the live state
    source: https://github.com/apache/zookeeper/pull/2210
    system: zookeeper
    release: 3.9.2
    explore: 20m
    without: [power-loss, disk-error, disk-full]
    finds: log-patterns
    signature: [qtp, First digest mismatch on txn] # The admin server has the threads `qtp*`.
    control: {release: 3.9.4}
  - name: zookeeper-4394
    bug: a commit during synchronization causes an exception in the follower
    source: https://github.com/apache/zookeeper/pull/2152
    system: zookeeper
    release: 3.9.2
    explore: 20m
    without: [power-loss, disk-error, disk-full]
    finds: log-patterns
    signature: ['"pif" is null']
    control: {release: 3.9.4}
  - name: ratis-244
    bug: a snapshot without its checksum file is loaded
    source: https://github.com/apache/ratis/pull/1320
    system: ../systems/examples/java/ratis.yaml
    release: 3.2.2
    explore: 20m
    without: [power-loss]
    finds: recovery
    signature: [exits at every start, EOFException]
    control: {release: 3.3.0}
  - name: ratis-2499
    bug: replication to a follower is not restarted after an exception
    source: https://github.com/apache/ratis/pull/1425
    system: ../systems/examples/java/ratis.yaml
    release: 3.2.2
    explore: 20m
    without: [power-loss]
    finds: recovery
    signature: [while the others commit]
    logged: ["is not running: skipping restart"]
    control: {release: 3.3.0}
  - name: ratis-2605
    bug: the response to a heartbeat counts a divergent tail as matching
    source: https://github.com/apache/ratis/pull/1519
    system: ../systems/examples/java/ratis.yaml
    release: 3.2.1
    explore: 20m
    without: [power-loss]
    finds: ledger
    signature: [lost write]
    control: {release: 3.3.0}
  - name: slatedb-1984
    bug: a clone of a key range also gets other keys from the log
    source: https://github.com/slatedb/slatedb/pull/1984
    system: slatedb
    release: 0.14.1
    explore: 20m
    finds: log-patterns
    signature: [outside its range]
    control: {release: 0.16.0}
  - name: slatedb-1907
    bug: a reader cannot read a clone
    source: https://github.com/slatedb/slatedb/pull/1907
    system: slatedb
    release: 0.14.1
    explore: 20m
    finds: log-patterns
    signature: [the reader does not find]
    control: {release: 0.16.0}
  - name: slatedb-1887
    bug: cloning a key range that falls between two tables panics
    source: https://github.com/slatedb/slatedb/pull/1887
    system: slatedb
    release: 0.14.1
    explore: 20m
    finds: log-patterns
    signature: [panicked at slatedb/src/db_state.rs]
    control: {release: 0.16.0}
  - name: litestream-1361
    bug: after a failed first connection, the NATS back end is used uninitialized
    source: https://github.com/benbjohnson/litestream/pull/1361
    system: litestream
    release: 0.5.10
    explore: 20m
    finds: log-patterns
    signature: [nil pointer dereference]
    logged: [failed to initialize object store]
    control: {release: 0.5.16}
