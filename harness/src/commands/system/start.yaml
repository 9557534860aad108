# Describes how to run your store and how to send it requests. Validate it before the first test:
#   shakedown system try mystore.yaml
# then:
#   shakedown test --system mystore.yaml
# Names in braces are placeholders: {node} is n1, {addr} the node's address, {data} its data directory. Double a brace to
# escape it. docs/your-store.md describes all fields.

system: mystore
about: what it is, in a few words

# For a container image: a name to pull, or an archive from `docker save`. `start` then follows its entry point.
# image: ./mystore.tar

# The port on which servers listen for clients.
port: 8080

# Settings for `--set NAME=VALUE`; {set.NAME} is the value. Remove this section if there are none.
settings:
  sync: {default: always, one-of: [always, never], help: when writes are synced}

server:
  # The program and its arguments: one server on each node. Paths are relative to this file's directory.
  start:
    - ./mystore
    - --listen={addr}:{port}
    - --data={data}
    - --peers={peers}
    - --sync={set.sync}
  # {peers} expands to one item per server, joined by commas. {peer:8081} is the address of that server's port 8081.
  lists:
    peers: {each: "{peer}={peer:8081}"}
  # Sent to each server until it responds with a status from 200 to 299.
  ready: {get: /health}
  # The server's status. Without it, faults cannot target the leader.
  status:
    get: /status
    is-leader: {json.role: leader}
    reports: {term: json.term, leader: json.leader}

# One request for each operation that your store supports. Workloads that need other operations are rejected. A response that
# matches neither `ok` nor `fail` has an unknown outcome. Use `fail` only if the operation did not take effect and never
# will.
operations:
  read:
    get: /kv/{key}
    ok: {status: [200, 404]}
    value: json.value                 # not there: the key holds nothing
  write:
    put: /kv/{key}
    body: {value: "{value}"}          # a string; {value|json} sends a number, but rules out the prefill
  cas:
    post: /kv/{key}/cas
    body: {from: "{from}", to: "{to}"}
    fail: {status: 409}               # it held another value

# For all operations.
fail:
  - {status: 400}

# The faults `members`, `wipe` and `join` need the section `members` or `wipe` (docs/membership.md), and `lose-everything` needs
# `backup` (docs/backups.md).
