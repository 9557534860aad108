# Published bugs that an exploration must find without a schedule, each with its fixed release as the control.
# docs/evidence/findings.md has the results, and says how to get the releases.
name: blind-finds
only_installed: true
reruns: 0
corpus: 0
shrink: 0s

tests:
  - name: etcd-14370
    bug: a single member acknowledges a write before it is on disk
    by: a user
    source: https://github.com/etcd-io/etcd/issues/14370
    system: etcd
    release: 3.4.16
    nodes: 1
    explore: 3m
    # These find the next bug in both releases.
    without: [disk-error, disk-full]
    finds: ledger
    control: {release: 3.4.23}
  - name: etcd-18810
    bug: an I/O error during a defragmentation ends in a nil pointer dereference
    by: serathius
    source: https://github.com/etcd-io/etcd/issues/18810
    system: etcd
    release: 3.4.23
    nodes: 1
    explore: 10m
    finds: log-patterns
    control: {release: 3.7.4}
  - name: zookeeper-2332
    bug: a server that is killed after creating a transaction log never starts again
    by: a user
    source: https://github.com/apache/zookeeper/pull/2141
    system: zookeeper
    release: 3.9.2
    nodes: 1
    explore: 4m
    # After a power loss, the fixed release can fail in the same way.
    without: [power-loss, disk-error, disk-full]
    finds: recovery
    control: {release: 3.9.3}
  # The same bug in Debian 12's package, for `.ci/run`.
  - name: zookeeper-debian
    system: zookeeper
    release: 3.8.0
    nodes: 1
    explore: 10m
    without: [power-loss, disk-error, disk-full]
    finds: recovery
