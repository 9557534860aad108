# Describes how to run your store and how to send it requests. Validate it before the first test:
#   shakedown system try THIS-FILE
# then:
#   shakedown test --system THIS-FILE
# Names in braces are placeholders: {node} is n1, {addr} the node's address, {data} its data directory. Double a brace to
# escape it. docs/your-store.md is the guide, and docs/description.md has all fields.
# The faults `members`, `wipe` and `join` need the section `members` or `wipe` (docs/membership.md), and `lose-everything` needs
# `backup` (docs/backups.md).

system: mystore
about: what it is, in a few words

# For a container image: a name to pull, or an archive from `docker save`. `start` then follows its entry point.
# image: ./mystore.tar

# The port on which servers listen for clients.
port: 8080

# Settings for `--set NAME=VALUE`; {set.NAME} is the value. Remove this section if there are none.
settings:
  sync: {default: always, one-of: [always, never], help: when writes are synced}
  # `shakedown explore` lowers this interval, so that it can crash the store in a snapshot and leave a follower behind one.
  snapshot.entries: {default: 10000, from: 10, means: interval-entries, help: log entries between two snapshots}

# Most real bugs need more than reads and writes. These sections let `shakedown explore` do what your users and operators
# do (docs/operations.md). A setting with `draw: [VALUE, ...]` is varied too.
# maintenance:
#   compact: {target: any, servers: target, requests: {post: /admin/compact}}
# traffic:
#   lease: {draw: {id: {from: 1, to: 9}}, requests: {put: "/leases/{id}"}}
# digest:
#   state: {get: /admin/hash, value: json.hash}
# limits: {value-size: 1MiB, shutdown: 10s, failover: 15s}
# cluster: {quorum: majority}

server:
  # The program and its arguments: one server on each node. Paths are relative to this file's directory.
  start:
    - ./mystore
    - --listen={addr}:{port}
    - --data={data}
    - --peers={peers}
    - --sync={set.sync}
    - --snapshot-entries={set.snapshot.entries}
  # {peers} expands to one item per server, joined by commas. {peer:8081} is the address of that server's port 8081.
  lists:
    peers: {each: "{peer}={peer:8081}"}
